import type { DeviceBatch } from '../../kv/core/reads/unseen-changes.js';
import type { Claimed } from '../../kv/feed/feed.js';
import type { Form } from '../../kv/machine/json-forms.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { PushedWrite } from '../protocol/messages.js';
import type { UnseenFields } from './unseen-fields.js';

/** A write of a device that is about to be stamped. */
export interface Arrival extends Pick<PushedWrite, 'had' | 'edits'> {
  /** For each part, the form that it saves. */
  readonly forms: readonly (Form | undefined)[];
  readonly state: Claimed;
  readonly now: number;
  readonly batch: DeviceBatch<KvOperation>;
  /** The time of day at which it was made; null if the device does not know. */
  readonly madeMs: number | null;
  /** The accept time at which the connection began to upload. */
  readonly uploadingSince: number;
  /** The put with which the same push overwrites a key afterwards. */
  readonly finalPutOn: (key: string) => KvOperation | undefined;
  readonly mayRead: (key: string) => boolean;
  readonly unseenOn: (key: string) => UnseenFields;
}

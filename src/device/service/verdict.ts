import type { BatchPart } from '../../kv/core/messages/messages.js';
import type { Write } from '../../kv/core/model/write.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { Entries } from './repeat-records.js';

/** What becomes of one part of a write. */
export interface Verdict extends BatchPart<KvOperation> {
  /** The operation as the validation hook must see it. Some fields of a valid patch may be invalid without the others. */
  readonly validated: KvOperation;
  /** The entries to record for the key (repeats.ts). */
  readonly repeats?: Entries;
  /** See `DeviceKnowledge`. */
  readonly absorbed?: readonly Write<KvOperation>[];
  /** The put or delete whose removal of a field the operation undoes. */
  readonly revives?: Write<KvOperation> | undefined;
}

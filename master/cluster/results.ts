import type { BatchPart } from '../../src/kv/core/messages/messages.js';
import type { Write } from '../../src/kv/core/model/write.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';

/** The reasons why a command that ran did not do what it was asked; undefined or empty if it did. */
export type Remarks = readonly string[] | undefined;

/** The result of a client's read. `ERR_CONN`: no linked replica responded. Only a device has `ERR_NOT_LOADED`. */
export type GetResult =
  | { readonly kind: 'found'; readonly value: Uint8Array }
  | { readonly kind: 'ERR_KEY' }
  | { readonly kind: 'ERR_DEP' }
  | { readonly kind: 'ERR_CONN' }
  | { readonly kind: 'ERR_NOT_LOADED' };

/**
 * The result of a client's write. `ERR_DEP`: no linked replica meets the session guarantees, so nothing was written.
 * Otherwise it was accepted, perhaps with remarks, such as why it has no effect.
 */
export type WriteResult = 'ERR_DEP' | Remarks;

/** A write in a replica's log. `isStable` is null unless the run tracks stability. */
export interface LogEntry {
  readonly write: Write<KvOperation>;
  readonly isStable: boolean | null;
}

/** A write of a device that did not take effect, or may not have. */
export interface DeviceProblem {
  readonly kind: 'refused' | 'lost' | 'unsure';
  readonly code: string;
  readonly parts: readonly BatchPart<KvOperation>[];
}

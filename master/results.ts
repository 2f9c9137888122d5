import type { BatchPart } from '../src/kv/core/messages/messages.js';
import type { KvOperation } from '../src/kv/machine/kv.js';

/** The result of a client's read. `ERR_CONN`: no linked replica responded. Only a device has `ERR_NOT_LOADED`. */
export type GetResult =
  | { readonly kind: 'found'; readonly value: Uint8Array }
  | { readonly kind: 'ERR_KEY' }
  | { readonly kind: 'ERR_DEP' }
  | { readonly kind: 'ERR_CONN' }
  | { readonly kind: 'ERR_NOT_LOADED' };

/** A write of a device that did not take effect, or may not have. */
export interface DeviceProblem {
  readonly kind: 'refused' | 'lost' | 'unsure';
  readonly code: string;
  readonly parts: readonly BatchPart<KvOperation>[];
}

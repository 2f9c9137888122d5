import { BaristaError } from '../base/errors.js';
import { type Done, fail } from '../base/outcome.js';
import type { Principal } from '../base/principal.js';
import { bool, type Codec, list, nullable, optional, recordOf, required } from './codec.js';
import { key, time } from './schema.js';

/* An erasure spans the store and the content of attachments, so the server answers this call itself. */

/** Asks which of some keys still have values in a replica's storage, including values that no read shows. */
export interface RemainsRequest {
  readonly keys: readonly string[];
  /** Also examines a page of the keys with this prefix, after the key `after`. */
  readonly prefix: string | null;
  readonly after: string | null;
  /** True to remove the attachment content of the examined keys of which nothing else remains. */
  readonly removesContent: boolean;
  /** Examines a page of the devices' marks after `after` instead, for reasons of refusals up to this accept time. */
  readonly reasonsUpTo?: number | undefined;
  /** True to write those marks again without their reasons. */
  readonly removesReasons?: boolean | undefined;
  /** True to remove some revisions of the examined keys that are deleted. */
  readonly removesRevisions?: boolean | undefined;
}

export interface RemainsReply {
  /** The keys that need a delete. */
  readonly present: readonly string[];
  /** The deleted keys that still have writes in the log, or conflicts. */
  readonly deleted: readonly string[];
  /** The last examined key of the prefix; null if none is left. */
  readonly upTo: string | null;
  /** The keys of which only a tombstone remains. A replica that omits both this field and the next is too old to erase all traces. */
  readonly tombstones?: readonly string[] | undefined;
  /** For `reasonsUpTo`: the number of marks with such a reason in the storage, and of those that were written again. */
  readonly reasons?: number | undefined;
  readonly reasonsRemoved?: number | undefined;
  /** For `removesRevisions`: their number. More may be left unless it is 0. */
  readonly revisionsRemoved?: number | undefined;
}

/** The most `keys` in a request, and the most keys of the prefix that it examines. */
export const REMAINS_KEYS_MAX = 250;

export type Remains = (request: RemainsRequest, done: Done<RemainsReply>, principal: Principal) => void;

export const remainsRequest: Codec<RemainsRequest> = recordOf<RemainsRequest>('RemainsRequest', {
  keys: required(1, list(key)),
  prefix: nullable(2, key),
  after: nullable(3, key),
  removesContent: required(4, bool),
  reasonsUpTo: optional(5, time),
  removesReasons: optional(6, bool),
  removesRevisions: optional(7, bool),
});

export const remainsReply: Codec<RemainsReply> = recordOf<RemainsReply>('RemainsReply', {
  present: required(1, list(key)),
  deleted: required(2, list(key)),
  upTo: nullable(3, key),
  tombstones: optional(4, list(key)),
  reasons: optional(5, time),
  reasonsRemoved: optional(6, time),
  revisionsRemoved: optional(7, time),
});

/** The handler of a server without a storage to search. */
export const NO_REMAINS: Remains = (_request, done) =>
  done(fail(new BaristaError('ERR_UNKNOWN_METHOD', 'this server does not erase keys')));

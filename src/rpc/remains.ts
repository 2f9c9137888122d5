import { BaristaError } from '../base/errors.js';
import { type Done, fail } from '../base/outcome.js';
import type { Principal } from '../base/principal.js';
import { bool, type Codec, list, nullable, recordOf, required } from './codec.js';
import { key } from './schema.js';

/* An erasure spans the store and the content of attachments, so the server answers this call itself. */

/** Asks which of some keys still have values in a replica's storage, including values that no read shows. */
export interface RemainsRequest {
  readonly keys: readonly string[];
  /** Also examines a page of the keys with this prefix, after the key `after`. */
  readonly prefix: string | null;
  readonly after: string | null;
  /** True to remove the attachment content of the examined keys of which nothing else remains. */
  readonly removesContent: boolean;
}

export interface RemainsReply {
  /** The keys that need a delete. */
  readonly present: readonly string[];
  /** The deleted keys that still have writes in the log, or conflicts. */
  readonly deleted: readonly string[];
  /** The last examined key of the prefix; null if none is left. */
  readonly upTo: string | null;
}

/** The most `keys` in a request, and the most keys of the prefix that it examines. */
export const REMAINS_KEYS_MAX = 250;

export type Remains = (request: RemainsRequest, done: Done<RemainsReply>, principal: Principal) => void;

export const remainsRequest: Codec<RemainsRequest> = recordOf<RemainsRequest>('RemainsRequest', {
  keys: required(1, list(key)),
  prefix: nullable(2, key),
  after: nullable(3, key),
  removesContent: required(4, bool),
});

export const remainsReply: Codec<RemainsReply> = recordOf<RemainsReply>('RemainsReply', {
  present: required(1, list(key)),
  deleted: required(2, list(key)),
  upTo: nullable(3, key),
});

/** The handler of a server without a storage to search. */
export const NO_REMAINS: Remains = (_request, done) =>
  done(fail(new BaristaError('ERR_UNKNOWN_METHOD', 'this server does not erase keys')));

import type { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp } from '../model/write.js';

/** The most ranges that one request asks for, and one reply has. */
export const RANGES_MAX = 1_024;

/** Requests digests of consecutive key ranges, to compare the replica with another. */
export interface DigestRequest {
  /** The first range begins after this key; null for no bound. */
  readonly after: string | null;
  /** The last range ends with this key; null for no bound. */
  readonly upTo: string | null;
  /** The last keys of the ranges before that, ascending. If there are none, the replica ends a range itself. */
  readonly ends: readonly string[];
  /** The number of stored keys after which the replica ends a range itself. */
  readonly keysMax: number;
  /** True to add details for ranges of one key (`keysMax` 1). */
  readonly details: boolean;
  /** Values that expire by this accept time, or by the replica's clock if that is later, are ignored. */
  readonly asOf: number;
}

/** The digest of a range of keys. */
export interface RangeDigest {
  /** The last key of the range; null: there is none after it. */
  readonly end: string | null;
  /** The number of keys with a value. */
  readonly keys: number;
  /** A hash of the keys, their values and their expiry times. */
  readonly digest: number;
  /** The details of the key `end`, if they were requested and the key is stored. */
  readonly only?: {
    /** The last write that changed the value; null if the key is absent. */
    readonly stamp: AcceptStamp | null;
    /** For each origin, the last of the writes that the replica has there. */
    readonly writes: VersionVector;
  };
}

export interface DigestReply {
  /** In the order of the keys. They may be fewer than were asked for, and the last one may end early. */
  readonly ranges: readonly RangeDigest[];
  /** The replica's version vector before it computed the digests. */
  readonly seen: VersionVector;
  /** The accept time against which expiry was judged. */
  readonly asOf: number;
}

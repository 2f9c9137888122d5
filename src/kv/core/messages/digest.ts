import type { VersionVector } from '../version-vector.js';
import type { AcceptStamp } from '../write.js';

/** The most ranges that one request asks for, and one reply has. */
export const RANGES_MAX = 1_024;

/**
 * Asks for digests of what the replica shows, range of keys by range, so that it can be compared with another one. Each
 * range begins after the end of the one before.
 */
export interface DigestRequest {
  /** The first range begins after this key; null: with the first key there is. */
  readonly after: string | null;
  /** The last range ends with this key; null: with the last key there is. */
  readonly upTo: string | null;
  /** The last keys of the ranges before that, ascending. If there are none, the replica ends a range itself. */
  readonly ends: readonly string[];
  /** The number of stored keys after which the replica ends a range itself. */
  readonly keysMax: number;
  /** True to say more of keys that make a range by themselves, with `keysMax` 1. */
  readonly details: boolean;
  /** The accept time by which values must not have expired. A replica whose clock shows more takes that. */
  readonly asOf: number;
}

/** The digest of a range of keys. */
export interface RangeDigest {
  /** The last key of the range; null: there is none after it. */
  readonly end: string | null;
  /** The number of keys with a value. */
  readonly keys: number;
  /** A number that depends on all of these keys, on their values and on the times at which these expire. */
  readonly digest: number;
  /** Says more of the key `end`, if that was asked for and something is stored there. */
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
  /** The writes that the replica could claim before it looked. */
  readonly seen: VersionVector;
  /** The highest accept time that a value is compared with, to see if it has expired. */
  readonly asOf: number;
}

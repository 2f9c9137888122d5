import type { Origin } from '../../../base/ids.js';
import type { VersionVector } from '../version-vector.js';
import type { AcceptStamp } from '../write.js';

/** The most keys that one request may name. */
export const READ_KEYS_MAX = 1_024;

/** Asks for several keys, all of one state. */
export interface ReadManyRequest {
  /** At most READ_KEYS_MAX. */
  readonly keys: readonly string[];
  /** The writes that the session needs for all of them; null if none. */
  readonly needs: VersionVector | null;
  /** As in a `ReadRequest`. */
  readonly asOf?: number;
}

export interface FoundValue<Value> {
  readonly value: Value;
  readonly stamp: AcceptStamp;
  /** As in a `ReadReply`. */
  readonly expires?: number;
  readonly endsAt?: number;
  readonly basis?: VersionVector;
}

export type ReadManyReply<Value> =
  /**
   * One value for each key, in the order of the request; null if the key is absent. `expired` is the highest accept
   * time at which one of them expired.
   */
  | { readonly kind: 'values'; readonly values: readonly (FoundValue<Value> | null)[]; readonly expired?: number }
  | { readonly kind: 'missing'; readonly missing: VersionVector };

/** A range of keys by code point, from `from` on and before `before`; null where there is no such bound. */
export interface KeyRange {
  readonly from: string | null;
  readonly before: string | null;
}

/** Asks for the next page of a range of keys. */
export interface ScanRequest {
  readonly range: KeyRange;
  /** True to begin with the last key. */
  readonly reverse: boolean;
  /** The last key that the page before spoke for; null for the first page. */
  readonly after: string | null;
  readonly entriesMax: number;
  /** True to have the following pages show the same state as this one. */
  readonly hold: boolean;
  /** The number that an earlier page gave its state; null for the present state. */
  readonly snapshot: number | null;
  /**
   * The writes that the session needs for the range; null if none. Ignored with a snapshot, which was taken under these
   * needs.
   */
  readonly needs: VersionVector | null;
  /** As in a `ReadRequest`. Ignored with a snapshot. */
  readonly asOf?: number;
}

export interface ScanEntry<Value> extends FoundValue<Value> {
  readonly key: string;
}

export type ScanReply<Value> =
  | {
      readonly kind: 'page';
      /** In the order that was asked for, all of one state. May be empty though keys are left. */
      readonly entries: readonly ScanEntry<Value>[];
      /** The last key the page speaks for; null if it speaks for all that are left. */
      readonly upTo: string | null;
      /** Names the state for the next page; null if it is not held, or no key is left. */
      readonly snapshot: number | null;
      /** The highest accept time at which a value expired that the page leaves out. */
      readonly expired?: number;
    }
  | { readonly kind: 'missing'; readonly missing: VersionVector };

/** Asks whether a replica holds some writes, and to wait until it does. */
export interface HoldsRequest {
  readonly needs: VersionVector;
  /** How many milliseconds the answer may wait for missing writes; 0 to be told at once. */
  readonly budgetMs: number;
}

export interface HoldsReply {
  /** The needs that the replica does not meet; null if it meets all. */
  readonly missing: VersionVector | null;
  /** The accept time that the replica's clock shows. Set if the request needs nothing. */
  readonly now?: number;
}

/** Asks how far a write has come, and to wait until it has come further. */
export interface WriteStateRequest {
  readonly stamp: AcceptStamp;
  /** Answer once this many replicas are known to hold the write; 0 not to wait for that. */
  readonly holders: number;
  /** Answer once the write is stable. */
  readonly stable: boolean;
  /** How many milliseconds the answer may wait; 0 to be told at once. */
  readonly budgetMs: number;
}

/**
 * How far a write has come, as far as the answering replica knows. It learns that from pulls, from surveys, and from
 * the members' reports.
 */
export interface WriteState {
  /** The replicas that hold it on disk, by id. */
  readonly holders: readonly Origin[];
  /** The members that are not known to hold it, by id. */
  readonly waitsFor: readonly Origin[];
  /** True if every member holds it. */
  readonly stable: boolean;
}

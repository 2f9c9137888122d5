import type { Origin } from '../../../base/ids.js';
import type { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp } from '../model/write.js';
import type { MissingReply } from './missing.js';

/** The most keys that one request may name. */
export const READ_KEYS_MAX = 1_024;

/** Reads several keys from one consistent state. */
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
  /** The stamp of the last write that changed the value. */
  readonly stamp: AcceptStamp;
  /** The date of that write; see `WriteName`. */
  readonly date?: number;
  /** The time of day at which the value expires, in the unit of accept times; absent if it does not. */
  readonly expires?: number;
  /** The same moment in UTC. Absent unless an earlier release has let the cluster's time skip ahead. */
  readonly endsAt?: number;
  /** For each origin, the last write that the value depends on; absent if that is only `stamp`. */
  readonly basis?: VersionVector;
}

/** A key that a read found absent, although it was written. */
export interface AbsentKey {
  readonly key: string;
  /** For each origin, the last write that the absence depends on. Usually that is one delete. */
  readonly basis: VersionVector;
}

/** The writes because of which a reply omits keys. The session depends on them. */
export interface Omissions {
  readonly absent?: readonly AbsentKey[];
  /** The basis of further absent keys, which may be any that the request covers. */
  readonly unnamed?: VersionVector;
}

export type ReadManyReply<Value> =
  /** The values in request order, null for absent keys. `expired` is the latest expiry among those. */
  | ({
      readonly kind: 'values';
      readonly values: readonly (FoundValue<Value> | null)[];
      readonly expired?: number;
    } & Omissions)
  | MissingReply;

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
  /** The last key that the previous page covered; null for the first page. */
  readonly after: string | null;
  readonly entriesMax: number;
  /** True to serve the following pages from the same snapshot. */
  readonly hold: boolean;
  /** The snapshot of an earlier page; null for the current state. */
  readonly snapshot: number | null;
  /** The writes that the session needs for the range; null if none. Ignored with a snapshot. */
  readonly needs: VersionVector | null;
  /** As in a `ReadRequest`. Ignored with a snapshot. */
  readonly asOf?: number;
  /** True to refuse a store that is known to be incomplete. Ignored with a snapshot. */
  readonly complete?: true;
}

export interface ScanEntry<Value> extends FoundValue<Value> {
  readonly key: string;
}

export type ScanReply<Value> =
  | ({
      readonly kind: 'page';
      /** In the requested order, from one consistent state. May be empty even though keys remain. */
      readonly entries: readonly ScanEntry<Value>[];
      /** The last key that the page covers; null on the last page. */
      readonly upTo: string | null;
      /** The snapshot for the next page; null if none is held, or no key remains. */
      readonly snapshot: number | null;
      /** The latest expiry of a value that the page leaves out. */
      readonly expired?: number;
    } & Omissions)
  | MissingReply;

/** Waits until the replica holds some writes. */
export interface HoldsRequest {
  readonly needs: VersionVector;
  /** How many milliseconds the reply may wait for missing writes; 0 to reply immediately. */
  readonly budgetMs: number;
}

export interface HoldsReply {
  /** The needs that the replica does not meet; null if it meets all. */
  readonly missing: VersionVector | null;
  /** The accept time that the replica's clock shows. Set if the request needs nothing. */
  readonly now?: number;
  /** True while the replica lacks much of the store. Set if the request needs nothing. */
  readonly isPartial?: true;
}

/** Waits until a write is sufficiently replicated. */
export interface WriteStateRequest {
  readonly stamp: AcceptStamp;
  /** Answer once this many replicas are known to hold the write; 0 not to wait for that. */
  readonly holders: number;
  /** Answer once the write is stable. */
  readonly stable: boolean;
  /** How many milliseconds the reply may wait; 0 to reply immediately. */
  readonly budgetMs: number;
}

/** The replication state of a write, as the replica knows it from pulls, surveys and reports. */
export interface WriteState {
  /** The replicas that hold it on disk, by id. */
  readonly holders: readonly Origin[];
  /** The replicas that hold it only in memory, by id. A replica that is in memory itself lists them in `holders`. */
  readonly inMemory?: readonly Origin[] | undefined;
  /** The members that are not known to hold it, by id, and then the replicas that only a restricted peer knows. */
  readonly waitsFor: readonly Origin[];
  /** True if every member holds it. */
  readonly stable: boolean;
}

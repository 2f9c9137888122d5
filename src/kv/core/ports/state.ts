import type { Origin } from '../../../base/ids.js';
import type { Gap } from '../messages/gap.js';
import type { ClockSkip, Correction, Fork, Horizon, Resume, SnapshotCursor } from '../messages/messages.js';
import type { VersionVector } from '../model/version-vector.js';
import type { AcceptClockState } from '../time/clock.js';
import type { TimeOfDayState } from '../time/time-of-day.js';

/** The metadata that a replica stores beside its writes and `seen`. */
export interface ReplicaState {
  /** Writes up to this accept time are compacted; 0 if none are. */
  readonly baseTime: number;
  /** For each origin, the highest compacted accept time. */
  readonly baseVector: VersionVector;
  /** Covers the former stamps of moved writes. */
  readonly formerStamps: VersionVector;
  /** The origins that were retired. */
  readonly retired: readonly Origin[];
  /** The replica issues no more stamps at or below this accept time. */
  readonly clock: number;
  /** The accept time up to which its own writes are known to have reached a peer; absent if that was not stored. */
  readonly delivered?: number;
  /** The members that are known to run edition 2 or later; absent: none. */
  readonly current?: readonly Origin[];
  /** The active or interrupted pull; null if there is none. */
  readonly resume: Resume | null;
  /** The position in a peer's snapshot; null unless a snapshot transfer is in progress. */
  readonly store: SnapshotCursor | null;
  /** Absent in the state of an earlier edition. */
  readonly compaction?: CompactionState;
}

/** It is stored as JSON, so its names are fixed. The optional fields are absent in the state of edition 3. */
export interface CompactionState extends Partial<ArchiveCounts> {
  readonly retention: RetentionState;
  /** The size of the trails that are kept for absent members. */
  readonly trailBytes?: number;
  /** Covers every delete whose tombstone was dropped. */
  readonly forgotten: VersionVector;
  readonly pages: SnapshotProgress | null;
  readonly awaited: AwaitedSnapshot | null;
  /** Covers the writes of the snapshots that were merged in full; null once all of them are claimed. */
  readonly snapshot: VersionVector | null;
  readonly corrections: readonly Correction[];
  readonly staged?: readonly StagedSnapshot[];
  readonly gaps?: readonly Gap[];
  readonly lineage?: TimelinesState;
  /** The last reading of the wall clock in edition 4 and the start of a doubted jump, with the offset of the skip. */
  readonly wall?: {
    readonly last?: number;
    readonly jump?: { readonly from: number } | null;
    readonly skip: ClockSkip | null;
  };
  /** Absent before edition 5. */
  readonly clocks?: ClocksState;
  /** See `ConflictIndex`. Absent before edition 5. */
  readonly judged?: VersionVector;
  /** True if a member may run edition 1 or 2. */
  readonly isMixed: boolean;
}

export interface ClocksState extends TimeOfDayState {
  readonly accept: AcceptClockState | null;
  /** See `DriftLimit.spentUpTo`. */
  readonly spentUpTo: number;
  /** See `PeerEditions.undated`. */
  readonly undated: readonly Origin[];
}

/** The staged entries of one snapshot transfer. */
export interface StagedSnapshot {
  /** The sender of the last page, and its vector. */
  readonly from: Origin;
  readonly target: VersionVector;
  /** Covers the compacted writes that every page reflects. */
  readonly vector: VersionVector;
  /** The numbers of its records, from `first` up to before `end`. */
  readonly first: number;
  readonly end: number;
  /** True once the last page has arrived. */
  readonly isComplete: boolean;
}

/** The part of the timelines that is stored with the replica's state. The starts are in the archive. */
export interface TimelinesState {
  readonly forks: readonly Fork[];
  /** The entries of `Timelines.reach` that are beyond `seen`. */
  readonly reach: VersionVector;
}

/** The number of entries in the archive, without conflicts. */
export interface ArchiveCounts {
  readonly tombstones: number;
  /** The tombstones that are those of expired values. */
  readonly expiries: number;
  /** The entries that are neither tombstones nor conflicts. */
  readonly records: number;
}

export interface SnapshotProgress extends SnapshotCursor {
  /** Covers the writes that all pages so far include. */
  readonly vector: VersionVector;
  /** The `seen` of the last reply. */
  readonly target: VersionVector;
}

/** Writes that came in the pages of `from`, and are not claimed yet. */
export interface AwaitedSnapshot {
  readonly from: Origin;
  readonly vector: VersionVector;
  /** True if the replica serves no session meanwhile. */
  readonly isBehind: boolean;
}

/** See `Retention`. */
export interface RetentionState {
  /** Set if the replica has compacted only on request or after the horizon, because it has met no other. */
  readonly isUnlinked?: true;
  readonly horizon: Horizon;
  readonly uptime: number;
  readonly recent: readonly ArrivalInterval[];
  readonly waiting: readonly ArrivalInterval[];
}

/** Writes with accept times from `time` on arrived in the interval that ends at the uptime `until`. */
export interface ArrivalInterval {
  until: number;
  time: number;
}

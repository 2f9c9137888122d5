import type { Origin } from '../../../base/ids.js';
import type { ClockSkip, Resume, SnapshotCursor } from '../messages/messages.js';
import type { VersionVector } from '../model/version-vector.js';
import type { CompactionState, ReplicaState } from './state.js';

/** The state as this or any earlier release has stored it. Only `upgradedState` interprets it. */
export interface StoredState extends Omit<ReplicaState, 'delivered' | 'compaction'> {
  readonly delivered?: number;
  /** The unfinished pull of release 0.6.0 or earlier, and its position in a peer's snapshot. */
  readonly resume?: Resume;
  readonly store?: SnapshotCursor;
  /** Absent in the state of release 0.1.0. */
  readonly compaction?: StoredCompaction;
}

export interface StoredCompaction extends Partial<Omit<CompactionState, 'wall'>> {
  /** Only in the state of releases 0.3.0 to 0.6.0. */
  readonly staged?: readonly InheritedPages[];
  /** Release 0.3.0 has the last reading of the wall clock here, and the start of a doubted jump. */
  readonly wall?: {
    readonly last?: number;
    readonly jump?: { readonly from: number } | null;
    readonly skip: ClockSkip | null;
  };
}

/** The entries that such a release has held back from the pages of one snapshot. */
export interface InheritedPages {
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

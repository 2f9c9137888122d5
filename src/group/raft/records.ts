import type { Entry, MemberNumber, SnapshotHead } from './entry.js';

/** Raft's persistent state, apart from the log. */
export interface MemberState {
  readonly epoch: number;
  /** The candidate that received this member's vote in `epoch`; null if none has. */
  readonly votedFor: MemberNumber | null;
}

/** A member's durable state, without the snapshot's data. */
export interface DurableState {
  readonly state: MemberState;
  readonly snapshot: SnapshotHead;
  readonly entries: readonly Entry[];
}

/** A member's durable state, including the snapshot's data. */
export interface GroupRecords extends DurableState {
  readonly data: Uint8Array;
}

import type { Entry, MemberNumber, Position, SnapshotHead } from './entry.js';

/** The messages between members. Each carries the sender's epoch, or the epoch that it campaigns for. */
export type Message =
  | VoteRequest
  | VoteResponse
  | Append
  | AppendResponse
  | CommitAnnouncement
  | Fetch
  | FetchResponse
  | SnapshotChunk
  | SnapshotChunkResponse
  | TimeoutNow
  | CommitRequest
  | Alive
  | Quiesce
  | Wake;

/** Raft's RequestVote. */
export interface VoteRequest {
  readonly kind: 'ask';
  readonly epoch: number;
  /** Pre-vote: no epoch changes. */
  readonly isPreVote: boolean;
  /** True if the leader is transferring leadership to the sender. */
  readonly isTransfer: boolean;
  readonly last: Position;
}

export interface VoteResponse {
  readonly kind: 'support';
  readonly epoch: number;
  readonly isPreVote: boolean;
  readonly isGranted: boolean;
  /** The end of the sender's log. */
  readonly last: Position;
}

/** Raft's AppendEntries. Without entries it is a heartbeat. */
export interface Append {
  readonly kind: 'append';
  readonly epoch: number;
  /** The position that precedes `entries` in the leader's log. */
  readonly before: Position;
  readonly entries: readonly Entry[];
  readonly commitIndex: number;
  /** The leader's latest read round. */
  readonly round: number;
}

export interface AppendResponse {
  readonly kind: 'appended';
  readonly epoch: number;
  /** False if the sender's log has no entry at the position `before`. */
  readonly isAccepted: boolean;
  /** If accepted, the index up to which the logs match. Otherwise the highest index at which they may. */
  readonly index: number;
  /** The index of `before` in the request. */
  readonly before: number;
  readonly round: number;
  /** True if a request at the follower is waiting for the commit index. */
  readonly isWaiting: boolean;
}

/** Asks the leader to send the commit index without delay. */
export interface CommitRequest {
  readonly kind: 'wait';
  readonly epoch: number;
}

/** Announces that the log is committed up to a position. It has no response. */
export interface CommitAnnouncement {
  readonly kind: 'agreed';
  readonly epoch: number;
  readonly position: Position;
}

/** Requests a voter's log, because the candidate's may lack committed entries. */
export interface Fetch {
  readonly kind: 'fetch';
  readonly epoch: number;
  readonly after: number;
}

/** The response to `Fetch`: the entries after a position. */
export interface FetchResponse {
  readonly kind: 'tail';
  readonly epoch: number;
  /** Null if that position has been compacted. */
  readonly before: Position | null;
  readonly entries: readonly Entry[];
}

/** Raft's InstallSnapshot: one chunk of a snapshot. The host fills in the bytes from `offset` on. */
export interface SnapshotChunk {
  readonly kind: 'piece';
  readonly epoch: number;
  readonly snapshot: SnapshotHead;
  readonly offset: number;
  readonly bytes: Uint8Array;
  readonly isLast: boolean;
}

export interface SnapshotChunkResponse {
  readonly kind: 'pieceTaken';
  readonly epoch: number;
  readonly index: number;
  /** The number of bytes received; -1 if the follower has the whole snapshot, or needs none. */
  readonly offset: number;
}

/** Makes the receiver campaign immediately, to transfer leadership. */
export interface TimeoutNow {
  readonly kind: 'handOver';
  readonly epoch: number;
}

/** Shows the leader that a follower is alive while its response waits for the disk. */
export interface Alive {
  readonly kind: 'alive';
  readonly epoch: number;
}

/** Follows a heartbeat of an idle leader, and announces that the next one comes after the quiet interval. */
export interface Quiesce {
  readonly kind: 'quiesce';
  readonly epoch: number;
}

/** Returns a quiet member to the usual heartbeats and election timeout. */
export interface Wake {
  readonly kind: 'wake';
  readonly epoch: number;
}

export interface Envelope {
  readonly to: MemberNumber;
  readonly message: Message;
}

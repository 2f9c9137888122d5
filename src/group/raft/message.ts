import type { Entry, MemberNumber, Position, SnapshotHead } from './entry.js';

/** The messages between members. Each message carries the epoch that its sender is in, or stands for. */
export type Message =
  | Ask
  | Support
  | Append
  | Appended
  | Agreed
  | Fetch
  | Tail
  | Piece
  | PieceTaken
  | HandOver
  | Wait
  | Alive;

/** Asks for support as the leader of an epoch. */
export interface Ask {
  readonly kind: 'ask';
  readonly epoch: number;
  /** True to hear who would give support: nobody changes its epoch for that. */
  readonly isTrial: boolean;
  /** True if the leader itself wants to be followed by the sender. */
  readonly isHandedOver: boolean;
  readonly last: Position;
}

export interface Support {
  readonly kind: 'support';
  readonly epoch: number;
  readonly isTrial: boolean;
  readonly isGiven: boolean;
  /** The end of the sender's log. */
  readonly last: Position;
}

/** Brings entries of the leader's log, or none as a sign of life. */
export interface Append {
  readonly kind: 'append';
  readonly epoch: number;
  /** The position in the leader's log before the first of `entries`. */
  readonly before: Position;
  readonly entries: readonly Entry[];
  /** The index up to which the entries are agreed. */
  readonly agreed: number;
  /** The leader's last round of confirmation. */
  readonly round: number;
}

export interface Appended {
  readonly kind: 'appended';
  readonly epoch: number;
  /** False if the sender's log has no entry at the position `before`. */
  readonly isTaken: boolean;
  /** Taken: the index up to which the logs are equal. Otherwise the last index where they may be. */
  readonly index: number;
  /** The index of `before` in the message that is answered. */
  readonly before: number;
  readonly round: number;
  /** True if somebody waits here for what is agreed. */
  readonly isWaiting: boolean;
}

/** Asks the leader to tell at once what is agreed. */
export interface Wait {
  readonly kind: 'wait';
  readonly epoch: number;
}

/** Says that the entry at a position is agreed, and so are all before it. It needs no answer. */
export interface Agreed {
  readonly kind: 'agreed';
  readonly epoch: number;
  readonly position: Position;
}

/** Asks a supporter for its log, as the sender's may lack agreed entries. */
export interface Fetch {
  readonly kind: 'fetch';
  readonly epoch: number;
  readonly after: number;
}

/** Answers `Fetch` with the entries after a position. */
export interface Tail {
  readonly kind: 'tail';
  readonly epoch: number;
  /** Null if a snapshot stands for the entry at this position. */
  readonly before: Position | null;
  readonly entries: readonly Entry[];
}

/** Brings a piece of a snapshot. Its sender fills in the bytes from `offset` on. */
export interface Piece {
  readonly kind: 'piece';
  readonly epoch: number;
  readonly snapshot: SnapshotHead;
  readonly offset: number;
  readonly bytes: Uint8Array;
  readonly isLast: boolean;
}

export interface PieceTaken {
  readonly kind: 'pieceTaken';
  readonly epoch: number;
  readonly index: number;
  /** The number of bytes that the sender has; -1 if it has the whole snapshot, or needs none. */
  readonly offset: number;
}

/** Has the receiver stand for the leadership at once. */
export interface HandOver {
  readonly kind: 'handOver';
  readonly epoch: number;
}

/** Tells the leader that a follower is there, whose answer waits for its disk. */
export interface Alive {
  readonly kind: 'alive';
  readonly epoch: number;
}

export interface Envelope {
  readonly to: MemberNumber;
  readonly message: Message;
}

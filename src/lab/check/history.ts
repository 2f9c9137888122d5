import type { GroupHistoryEvent } from './group/events.js';
import type { TransactionEvent } from './transactions/events.js';

/*
 * A recorded history: the requests of clients, their answers, and what replicas showed, as an observer wrote it down.
 * It has one JSON object per line: the header, then events in the order in which they ended.
 * docs/reference/formats/recorded-history.md describes the format.
 */

/** (accept time, replica id, incarnation). */
export type Stamp = readonly [acceptTime: number, replica: string, incarnation: number];

/** For each origin, its highest accept time. */
export type Vector = readonly Stamp[];

/**
 * Bounds for the accept time that a replica's clock showed in a step, as closely as the observer can tell. Values that
 * expire by then are gone.
 */
export type Reading = readonly [least: number, most: number];

export interface Header {
  readonly type: 'history';
  readonly version: 1;
  readonly tieBreak: 'higher' | 'lower';
  /** The retry window, in accept time. */
  readonly retryWindow: number;
  /** The number of tombstones that a replica keeps after compaction. Default: 100,000. */
  readonly tombstonesMax?: number;
}

export type GuaranteeName = 'read-your-writes' | 'monotonic-reads' | 'writes-follow-reads' | 'monotonic-writes';

/** Begins a session. It comes before the first operation of its client; a client has one session. */
export interface SessionEvent {
  readonly type: 'session';
  readonly client: string;
  readonly guarantees: readonly GuaranteeName[];
}

interface OperationEvent {
  readonly client: string;
  readonly key: string;
  /**
   * Milliseconds of the observer's clock. A client's operations do not overlap; `end` is null if it was never answered.
   */
  readonly begin: number;
  readonly end: number | null;
  /** The replica that answered; null if none did. */
  readonly replica: string | null;
  /** The error code, if `outcome` is `failed` or `unknown`. */
  readonly code?: string;
}

/** An operation whose result depends on the value before it. */
export type ChangeName = 'increment' | 'append' | 'setAdd' | 'setRemove' | 'putIfAbsent' | 'merge';

export interface WriteEvent extends OperationEvent {
  readonly type: 'write';
  readonly clientTime: number;
  /** The value that is put; null: a delete. */
  readonly value: string | null;
  /**
   * Set if the write is neither a put nor a delete. `value` is then the number, text, member or value that the
   * operation carries. For a merge it is JSON: `{"procedure": "highest@1", "value": "7", "expects": "5"}`. Without
   * `expects` the merge expects nothing in particular; null expects the key to be absent.
   */
  readonly change?: ChangeName;
  /** The time to live of a put or a putIfAbsent, in accept time after its stamp. */
  readonly ttl?: number;
  /**
   * `missing`: ERR_DEP, nothing was written. `failed`: refused, nothing was written. `unknown`: it may have been
   * accepted.
   */
  readonly outcome: 'accepted' | 'missing' | 'failed' | 'unknown';
  /** Set if it was accepted. */
  readonly stamp?: Stamp;
  /**
   * Set if the client sent the write again, to this or another replica, after an attempt without an answer. Several
   * replicas may then have accepted it, each under a stamp of its own.
   */
  readonly repeated?: true;
  /**
   * Set if the write is a part of a batch. Successive parts with the same client and client time are one write of
   * several keys.
   */
  readonly part?: true;
}

export interface ReadEvent extends OperationEvent {
  readonly type: 'read';
  readonly outcome: 'found' | 'absent' | 'missing' | 'failed';
  /** Set if it was found. */
  readonly value?: string;
  /** The stamp of the write that was found. */
  readonly stamp?: Stamp;
  /**
   * The accept time at which the value that was found expires; left out if it stays. If the key was absent: the highest
   * accept time at which a value that the client asked for had expired, as the replica told it.
   */
  readonly expires?: number;
  /** The replica's clock in the step that answered. Left out where the observer cannot tell. */
  readonly asOf?: Reading;
  /**
   * The vector that the replica claimed in the step that answered, where the observer could tell. Left out while the
   * replica takes over writes that it missed, since its claims have gaps then.
   */
  readonly seen?: Vector;
  /** Successive reads of one client with the same number are one read of several keys, all from one state. */
  readonly together?: number;
}

/** A write in a replica's log or base store. */
export interface LoggedWrite {
  readonly stamp: Stamp;
  readonly client: string;
  readonly clientTime: number;
  readonly key: string;
  /** Null: a delete. */
  readonly value: string | null;
  /**
   * As in `WriteEvent`, or `total`: the write stands for folded operations. It has the name of the last of them, and
   * sets `value`.
   */
  readonly change?: ChangeName | 'total';
  /** As in `WriteEvent`. */
  readonly ttl?: number;
  /**
   * The accept time at which the value expires. Set if the write has a time to live, or is a total of a write that had
   * one.
   */
  readonly expires?: number;
  /** Set if a replica of an earlier release gave the write a new stamp. It is judged by the one that its client got. */
  readonly resubmitted?: true;
  /** Set if it is a part of a batch. */
  readonly part?: true;
  /** Set if only the name of the write is left, because a later write replaced it for good. `value` is then null. */
  readonly replaced?: true;
}

/**
 * Everything that one replica showed in one step. It is recorded only when the replica has nothing left to flush, since
 * a crash could undo unflushed changes, and not while the replica takes over writes that it missed, since its claims
 * have gaps then.
 */
export interface StateEvent {
  readonly type: 'state';
  readonly at: number;
  readonly replica: string;
  readonly incarnation: number;
  readonly seen: Vector;
  /** The writes that each unfinished transfer has brought. Several may be in progress. */
  readonly received: readonly Vector[];
  /** Writes up to this accept time are folded; 0 if none are. */
  readonly base: number;
  /** Every member holds every write up to this accept time, as far as the replica knows; 0 if it cannot tell. */
  readonly stable: number;
  /** The live log, in the total order. */
  readonly log: readonly LoggedWrite[];
  /** The present keys, ascending, with the stamp of the write that set each, and when it expires, if it does. */
  readonly store: readonly (readonly [key: string, value: string, stamp: Stamp, expires?: number])[];
  /** The replica's clock in this step. Left out where the observer cannot tell. */
  readonly asOf?: Reading;
  /** True once the faults are over and the replicas have had time to converge and to fold their logs. */
  readonly final: boolean;
}

/** Records that a process began or ended, or that something was done to a replica. */
export interface LifeEvent {
  readonly type: 'life';
  readonly at: number;
  readonly replica: string;
  readonly incarnation: number;
  /**
   * `lost`: the replica's disk was wiped, or restored to an earlier state. Writes that only it held may be gone.
   * `absent`: others may compact without it, since they do not know it yet or it may stay away beyond the horizon.
   */
  readonly event: 'start' | 'end' | 'retired' | 'lost' | 'absent';
  /** Names the disk, if the replica ran on several; absent: its usual disk. */
  readonly disk?: string;
}

export type HistoryEvent =
  | SessionEvent
  | WriteEvent
  | ReadEvent
  | StateEvent
  | LifeEvent
  | GroupHistoryEvent
  | TransactionEvent;

export interface History {
  readonly header: Header;
  readonly events: Iterable<HistoryEvent>;
}

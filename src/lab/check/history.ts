import type { DeviceEvent } from './device/events.js';
import type { GroupHistoryEvent } from './group/events.js';
import type { TransactionEvent } from './transactions/events.js';

/*
 * A recorded history: the clients' requests, their results, and the observed states of replicas. It has one JSON object
 * per line: the header, then the events in the order in which they ended. docs/internals/formats/recorded-history.md
 * describes the format.
 */

/** (accept time, replica id, incarnation). */
export type Stamp = readonly [acceptTime: number, replica: string, incarnation: number];

/** For each origin, its highest accept time. */
export type Vector = readonly Stamp[];

/** The observer's bounds on a replica's clock during a step, in the unit of accept times. Values that expire by then are gone. */
export type Reading = readonly [least: number, most: number];

export interface Header {
  readonly type: 'history';
  readonly version: 1;
  /** Set if it is the history of a script's clients. Its anomalies are then named by their lines. */
  readonly script?: true;
  /** Set if the observer saw inside the replicas, and recorded every `InnerEvent`. */
  readonly complete?: true;
  /** Set if a complete history also has each `FoldEvent` and `DropEvent`. Release 0.3.0 did not record them. */
  readonly bases?: true;
  /** Set if values expire by the time of day, which may be far from the accept times. Retries then yield at any distance. */
  readonly dated?: true;
  readonly tieBreak: 'higher' | 'lower';
  /** The retry window, in accept time. */
  readonly retryWindow: number;
  /** The number of tombstones that a replica keeps after compaction. Default: 100,000. */
  readonly tombstonesMax?: number;
  /** The number of writes that a replica keeps uncompacted while it has never had a peer. Default: 65,536. */
  readonly aloneWritesMax?: number;
  /** The bytes of compacted operations that a replica can replay on one key. Default: no limit. */
  readonly trailBytesMax?: number;
}

export type GuaranteeName = 'read-your-writes' | 'monotonic-reads' | 'writes-follow-reads' | 'monotonic-writes';

/** Opens a session. It precedes its client's first operation; a client has one session. */
export interface SessionEvent {
  readonly type: 'session';
  readonly client: string;
  readonly guarantees: readonly GuaranteeName[];
}

interface OperationEvent {
  readonly client: string;
  readonly key: string;
  /** Milliseconds of the observer's clock. A client's operations do not overlap; `end` is null if no reply came. */
  readonly begin: number;
  readonly end: number | null;
  /** The replica that answered; null if none did. */
  readonly replica: string | null;
  /** The error code, if `outcome` is `failed` or `unknown`. */
  readonly code?: string;
  /** The line of the script that made the request. */
  readonly line?: number;
}

/** A read-modify-write operation. */
export type ChangeName = (typeof CHANGES)[number];

export const CHANGES = ['increment', 'append', 'setAdd', 'setRemove', 'putIfAbsent', 'merge'] as const;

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
  /** A vector that the accepting replica claimed at or after the acceptance, if known. */
  readonly seen?: Vector;
  /**
   * Set if the client retried the write, at any replica, after an attempt without a reply. Several replicas may then
   * have accepted it, each under its own stamp.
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
   * The accept time at which the value expires; absent: never. If the key was absent: the latest expiry that the
   * replica reported among the requested values.
   */
  readonly expires?: number;
  /** The replica's clock when it replied; absent: unknown. */
  readonly asOf?: Reading;
  /**
   * The vector that the replica claimed when it replied, if known. It is absent while the replica catches up on missed
   * writes, since its claims have gaps then.
   */
  readonly seen?: Vector;
  /** For each origin, the last write that the result depends on, if the replica reported that. */
  readonly basis?: Vector;
  /** Successive reads of one client with the same number form one multi-key read, from one state. */
  readonly together?: number;
}

/** A write in a replica's log or snapshot. */
export interface LoggedWrite {
  readonly stamp: Stamp;
  readonly client: string;
  readonly clientTime: number;
  readonly key: string;
  /** Null: a delete. */
  readonly value: string | null;
  /**
   * As in `WriteEvent`, or `total`: the write replaces compacted operations. It has the id of the last of them, and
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
  /** The time of day at which it was accepted; absent: its accept time. */
  readonly date?: number;
  /** Set if a replica of an earlier release restamped the write. The checks use the stamp that its client received. */
  readonly resubmitted?: true;
  /** Set if it is a part of a batch. */
  readonly part?: true;
  /** Set if the write was pruned, because a later one replaced it. Only its id remains, and `value` is null. */
  readonly replaced?: true;
}

/**
 * The complete state of one replica at one moment. It is recorded only when the replica has nothing left to flush,
 * since a crash could undo unflushed changes, and not while it catches up on missed writes, since its claims have gaps
 * then.
 */
export interface StateEvent {
  readonly type: 'state';
  readonly at: number;
  readonly replica: string;
  readonly incarnation: number;
  readonly seen: Vector;
  /** The writes received so far by each unfinished transfer. */
  readonly received: readonly Vector[];
  /** Writes up to this accept time are compacted; 0 if none are. */
  readonly base: number;
  /** Every member holds every write up to this accept time, as far as the replica knows; 0 if unknown. */
  readonly stable: number;
  /** The live log, in the total order. */
  readonly log: readonly LoggedWrite[];
  /** The present keys, ascending, with the stamp of the write that set each, and when it expires, if it does. */
  readonly store: readonly (readonly [key: string, value: string, stamp: Stamp, expires?: number])[];
  /** The replica's clock at that moment; absent: unknown. */
  readonly asOf?: Reading;
  /** The keys on which it lists conflicts; absent if that is unknown, or it has dropped some. */
  readonly conflicts?: readonly string[];
  /** Only release 0.3.0 records it. The checks ignore it. */
  readonly doubtsClock?: true;
  /** True once the faults are over and the replicas have had time to converge and to compact their logs. */
  readonly final: boolean;
}

/** A lifecycle event of a replica. */
export interface LifeEvent {
  readonly type: 'life';
  readonly at: number;
  readonly replica: string;
  readonly incarnation: number;
  /**
   * `lost`: the replica's disk was wiped, or restored to an earlier state. Writes that only it held may be gone.
   * `absent`: others may compact without it, since they do not know it yet or it may stay away beyond the horizon.
   * A complete history does not need it.
   */
  readonly event: 'start' | 'end' | 'retired' | 'lost' | 'absent';
  /** Names the disk, if the replica ran on several; absent: its usual disk. */
  readonly disk?: string;
}

/** A change of the link from one replica or client to another. `fast` ends `slow`. The checks ignore it. */
export interface FaultEvent {
  readonly type: 'fault';
  readonly at: number;
  readonly from: string;
  readonly to: string;
  readonly event: 'cut' | 'heal' | 'slow' | 'fast';
  /** Set for `slow`: the link's rate, and the delay of each message in milliseconds. */
  readonly bytesPerSecond?: number;
  readonly delayMs?: number;
}

/** A replica has accepted a write or batch, and a crash no longer undoes that. */
export interface AcceptEvent {
  readonly type: 'accept';
  readonly at: number;
  readonly stamp: Stamp;
  /** The parts on the keys of `write` and `read` lines. */
  readonly writes: readonly LoggedWrite[];
  /** The name of the `deviceWrite` that it is a copy of. */
  readonly write?: string;
}

/** A replica has compacted the writes up to the accept time `base` that `seen` covers. */
export interface CompactionEvent {
  readonly type: 'compaction';
  readonly at: number;
  readonly replica: string;
  readonly base: number;
  /** As in `StateEvent`. The replica expects no further write up to it. */
  readonly stable: number;
  readonly seen: Vector;
}

/** The operations on a key that `compacted` covers, and that precede `trail`, can no longer be replayed at a replica. */
export interface FoldEvent {
  readonly type: 'fold';
  readonly at: number;
  readonly replica: string;
  readonly key: string;
  readonly compacted: Vector;
  /** The first operation that is still in the trail, if there is one. */
  readonly trail?: Stamp;
}

/** A replica has dropped the tombstone of a key, which stood for the writes that `seen` covers up to the accept time `upTo`. */
export interface DropEvent {
  readonly type: 'drop';
  readonly at: number;
  readonly replica: string;
  readonly key: string;
  readonly upTo: number;
  readonly seen: Vector;
}

/** A replica has claimed the writes of an origin after `after`, although their transfer was never completed. */
export interface GapEvent {
  readonly type: 'gap';
  readonly at: number;
  readonly replica: string;
  readonly after: number;
  readonly upTo: Stamp;
  /** Set if they came in the pages of a snapshot, which the replica shows without a claim. */
  readonly unclaimed?: boolean;
}

/** A replica has withdrawn the stamps of one of its origins after `after`, and has given the writes another origin. */
export interface MoveEvent {
  readonly type: 'move';
  readonly at: number;
  readonly after: number;
  readonly upTo: Stamp;
  /** The writes under their new stamps. A pruned write gets none. */
  readonly writes: readonly LoggedWrite[];
}

/** A replica runs on a disk that went back in place, and keeps its origin. `last` is its last write on that disk. */
export interface RevertEvent {
  readonly type: 'revert';
  readonly at: number;
  readonly last: Stamp;
}

/** Replicas have renamed the branch of an origin that begins with the stamp `from`. That write now has the stamp `to`. */
export interface ForkEvent {
  readonly type: 'fork';
  readonly at: number;
  readonly from: Stamp;
  readonly to: Stamp;
}

/** The cluster must do without the data of a replica, for good or for a while. */
export interface LossEvent {
  readonly type: 'loss';
  readonly at: number;
  readonly replica: string;
  readonly incarnation: number;
  /** As in `LifeEvent`, or `superseded`: a later incarnation of its ID runs without its data. */
  readonly cause: 'lost' | 'retired' | 'superseded';
  /** The durable vectors of the other replicas. */
  readonly kept: readonly Vector[];
}

/** An operator has let the cluster's time skip ahead to `upTo`. Only release 0.3.0 records it. The checks ignore it. */
export interface SkipEvent {
  readonly type: 'skip';
  readonly at: number;
  readonly upTo: number;
}

/** The events that only a complete history has. */
export type InnerEvent =
  | AcceptEvent
  | CompactionEvent
  | FoldEvent
  | DropEvent
  | GapEvent
  | MoveEvent
  | LossEvent
  | RevertEvent
  | ForkEvent
  | SkipEvent;

/** A command of a script that the history omits, or shows only in part. */
export interface UnjudgedEvent {
  readonly type: 'unjudged';
  readonly line: number;
  readonly why: string;
}

export type HistoryEvent =
  | UnjudgedEvent
  | InnerEvent
  | SessionEvent
  | WriteEvent
  | ReadEvent
  | StateEvent
  | LifeEvent
  | FaultEvent
  | GroupHistoryEvent
  | TransactionEvent
  | DeviceEvent;

export interface History {
  readonly header: Header;
  readonly events: Iterable<HistoryEvent>;
}

import type { ClientId, Origin, ReplicaId } from '../../../base/ids.js';
import type { ClockKind } from '../clock.js';
import type { VersionVector } from '../version-vector.js';
import type { AcceptStamp, TieBreak, Write } from '../write.js';
import type { Conflict } from './conflict.js';
import type { SurveyNews } from './survey.js';

/** The terms that all replicas of a cluster share. Peers with other terms refuse each other. */
export interface ClusterTerms {
  readonly protocol: number;
  readonly cluster: string;
  readonly tieBreak: TieBreak;
  readonly clock: ClockKind;
  /**
   * How long after it first sent an operation a client may send it again, and have it take effect once. In
   * milliseconds; with a logical clock, in accept times. The log keeps writes for twice as long after they are stable.
   */
  readonly retryWindowMs: number;
  /** Absent: `pruned`. */
  readonly history?: HistoryKind;
}

/**
 * Says which writes the log keeps. With `whole` every write stays until it is folded, so that operations can read other
 * keys than the one they change. With `pruned` a write leaves once its own client has overwritten it, so that the log
 * stays short while members are away.
 */
export type HistoryKind = 'pruned' | 'whole';

/**
 * The version of the protocol. It is raised when an older replica could no longer understand the messages of a newer
 * one.
 */
export const PROTOCOL_VERSION = 5;

/**
 * The edition of the software within a protocol version. It is raised when replicas understand something that earlier
 * editions do not, such as an operation, or a write whose value was dropped. A replica sends that only if it knows that
 * the members understand it. Release 0.1.0 is edition 1, and does not name it.
 */
export const EDITION = 3;

export interface WriteRequest<Op> {
  readonly client: ClientId;
  readonly clientTime: number;
  readonly key: string;
  readonly operation: Op;
  /** The highest accept time that the client's session has read or written. The new write is stamped after it. */
  readonly after: number;
  /**
   * The writes that the replica must hold before it may take this one (writes-follow-reads, monotonic-writes); null if
   * none.
   */
  readonly needs: VersionVector | null;
}

/** One operation of a batch. */
export interface BatchPart<Op> {
  readonly key: string;
  readonly operation: Op;
}

/** Writes several keys atomically, under one stamp and one client time. */
export interface BatchRequest<Op> extends Pick<WriteRequest<Op>, 'client' | 'clientTime' | 'after' | 'needs'> {
  /** From 1 to BATCH_PARTS_MAX operations, each on a key of its own, of BATCH_BYTES_MAX bytes in all. */
  readonly parts: readonly BatchPart<Op>[];
}

export type WriteReply =
  | { readonly kind: 'accepted'; readonly stamp: AcceptStamp }
  /** ERR_DEP: the replica does not hold what the session needs; nothing was written. */
  | { readonly kind: 'missing'; readonly missing: VersionVector };

export interface ReadRequest {
  readonly key: string;
  /** The writes that the session needs for this key (read-your-writes, monotonic-reads); null if none. */
  readonly needs: VersionVector | null;
  /**
   * Values that expire by this accept time are gone for the session, even where the clock is behind. Absent if the
   * session was told of no expired value.
   */
  readonly asOf?: number;
}

export type ReadReply<Value> =
  | {
      readonly kind: 'found';
      readonly value: Value;
      /** The stamp of the last write that changed the value. */
      readonly stamp: AcceptStamp;
      /** The value is gone from this accept time on; absent if it stays. */
      readonly expires?: number;
      /**
       * The time that the replica's wall clock will show then, as an accept time. Absent if it is the same, since the
       * replica's own clock is not ahead.
       */
      readonly endsAt?: number;
      /** For each origin, the last write that the value rests on; absent if that is the one of `stamp` alone. */
      readonly basis?: VersionVector;
    }
  /** ERR_KEY. `expired` is the accept time at which the value expired, if that is why the key is absent. */
  | { readonly kind: 'absent'; readonly expired?: number }
  /** ERR_DEP, which is tested before ERR_KEY. */
  | { readonly kind: 'missing'; readonly missing: VersionVector };

/** The state of an interrupted transfer. `received` is meaningful only with a peer whose `seen` dominates `target`. */
export interface Resume {
  readonly received: VersionVector;
  /** The `seen` of the transfer's last reply. */
  readonly target: VersionVector;
}

/** The position in the transfer of a base store. */
export interface StoreCursor {
  /** Names the base store: the highest accept time that is folded into it. */
  readonly time: number;
  /** The last key that was taken; null if none was. */
  readonly after: string | null;
}

/** One step of a pull. It has all that the responder needs, so a responder keeps nothing between two steps. */
export interface PullRequest {
  readonly terms: ClusterTerms;
  readonly from: Origin;
  /** The replica that the requester means to ask. */
  readonly to: ReplicaId;
  readonly seen: VersionVector;
  readonly resume: Resume | null;
  /** Set while the requester copies a responder's base store. */
  readonly store: StoreCursor | null;
  /** True to ask for a report of what the members attest. */
  readonly report: boolean;
  /** How many hops further the request for reports is forwarded, since somebody waits for the answer; absent: none. */
  readonly reportHops?: number | undefined;
  /** The requester stamps nothing at or below this accept time any more; 0 if it does not say. */
  readonly clock: number;
  /**
   * The number of the requester's process, which grows with each start. Two processes that take turns run on copies of
   * one storage.
   */
  readonly life: number;
  /** Set by earlier editions while they rejoin. It is ignored. */
  readonly outside: boolean;
  /** The requester has compacted every write up to this accept time that it claims; absent: 0. */
  readonly compacted?: number | undefined;
  /** Asks for a digest with the last batch. */
  readonly compare?: CompareRequest | undefined;
  /**
   * The responder stops at the limit that it reaches first. It always sends one write if any is left, and does not
   * divide a batch.
   */
  readonly writesMax: number;
  readonly bytesMax: number;
  /** The requester's edition; absent: 1. */
  readonly edition?: number;
  /**
   * True to ask for the batch after the last one that the responder gave, which may still be on its way. All fields but
   * the limits are as in the request that follows from that batch.
   */
  readonly ahead?: boolean;
}

export interface PullBatch<Op> {
  readonly from: Origin;
  /** True if the batch goes on from `resume.received`; false if it starts from `seen`. */
  readonly resumed: boolean;
  /** In stamp order, and the parts of a batch by key. A batch is never divided. */
  readonly writes: readonly Write<Op>[];
  /** The responder's `seen`, fixed in the same step as `writes`. */
  readonly seen: VersionVector;
  /** True if writes are left after these. */
  readonly more: boolean;
  readonly standing: Standing;
  /** A page of the base store, if the requester lacks part of that. Then there are no writes, and `more` is true. */
  readonly store: StorePage<Op> | null;
  /** About how many writes, and keys of the base store, are left after this batch; null unless a transfer begins. */
  readonly left: number | null;
  /** Names the batch. Set if the next one may be asked for before this one has come. */
  readonly number?: number;
  /** The number of the batch that this one follows. Set if the request had `ahead`. */
  readonly follows?: number;
  /** Set if the request asked for it. */
  readonly report: Report | null;
  /**
   * The first stamps of moved writes, which the responder still answers for (`WriteLog.replaced`); absent if there are
   * none. They go with `seen`.
   */
  readonly replaced?: VersionVector;
  /** The responder's edition; absent: 1. */
  readonly edition?: number;
  /** Absent: the default of a new cluster. */
  readonly horizon?: Horizon | undefined;
  /** Absent: there are none. */
  readonly corrections?: readonly Correction[] | undefined;
  /** Set if the requester's clock is far ahead of the responder's wall clock. */
  readonly isAhead?: true | undefined;
  readonly comparison?: Comparison<Op> | undefined;
}

/** How long a write waits for absent members before it is compacted. The setting that was made last prevails. */
export interface Horizon {
  /** Null: for ever. */
  readonly ms: number | null;
  /** The wall clock when it was set, in milliseconds. */
  readonly setAt: number;
}

/** Says that the accept times of `origin` after `after`, up to `upTo`, were wrong. Its writes there have new stamps. */
export interface Correction {
  readonly origin: Origin;
  readonly after: number;
  readonly upTo: number;
  /** The wrong clock showed no lower accept time. A session with a lower one has it from another clock. */
  readonly least?: number;
}

/** Asks for the digest of the next keys after `after`, or from the first if that is null. */
export interface CompareRequest {
  readonly after: string | null;
  readonly keysMax: number;
}

export interface Comparison<Op> {
  /** The last key of the range; null if it reaches to the end. */
  readonly upTo: string | null;
  /** Null if the responder cannot tell a value in the range. */
  readonly digest: number | null;
  /** Values that expire by this accept time do not count. */
  readonly asOf: number;
  /** The bases and the writes of the range. Set if one key was asked for. */
  readonly page?: StorePage<Op> | undefined;
  readonly writes?: readonly Write<Op>[] | undefined;
}

/** The state of compaction at a responder, which replicas of earlier editions need. */
export interface Standing {
  /** Writes up to this accept time are folded into the responder's base store; 0 if none are. */
  readonly base: number;
  /** From an origin it does not know, a responder of an earlier edition takes writes only above this accept time. */
  readonly floor: number;
  /** The responder stamps nothing at or below this accept time any more. */
  readonly clock: number;
  /** How many members the responder knows, itself among them. */
  readonly members: number;
}

/** The next keys of a base store. It speaks for every key after `after` up to `upTo`. */
export interface StorePage<Op> {
  /** Names the base store: the highest accept time that is folded into it. */
  readonly time: number;
  /** For each origin, the highest accept time that is folded into the base store. */
  readonly vector: VersionVector;
  /** The key the page comes after; null if it is the first page. */
  readonly after: string | null;
  /** The bases and tombstones, ascending by key. */
  readonly entries: readonly Write<Op>[];
  /** The last key the page speaks for; null if it speaks for all that are left. */
  readonly upTo: string | null;
  /** Covers the deletes whose tombstones are gone; absent: `vector`. */
  readonly forgotten?: VersionVector | undefined;
  /** The conflicts on these keys that have left the log. */
  readonly lost?: readonly Conflict<Op>[] | undefined;
}

/** A member's statement about itself, which others pass on. The one with the higher `clock` is newer. */
export interface Attestation {
  readonly origin: Origin;
  /** The member stamps nothing at or below this accept time any more. */
  readonly clock: number;
  /** The member holds every write of every member up to this accept time, and always will; 0 if it cannot tell. */
  readonly held: number;
  /** A hash of the members that it counted. */
  readonly view: number;
  /** The member's edition. Absent if that is 1, or a replica of edition 1 passed the statement on. */
  readonly edition?: number;
}

/** A replica's knowledge of the members, beyond their writes. */
export interface Report {
  readonly attestations: readonly Attestation[];
  /** The origins that were retired. */
  readonly retired: readonly Origin[];
}

/**
 * An accept time that keeps a transfer waiting, since it is further ahead of this replica's wall clock than the replica
 * accepts.
 */
export interface Drift {
  /** The origin that gave the stamp. */
  readonly origin: Origin;
  /** How many milliseconds it was ahead at the last pull. */
  readonly aheadMs: number;
}

/** Tells a neighbour that there is something new to pull. */
export interface News {
  readonly terms: ClusterTerms;
  readonly from: Origin;
  /** The replica that the news is meant for. */
  readonly to: ReplicaId;
  /** The entries of the sender's `seen` that the recipient does not cover, as far as the sender knows. */
  readonly fresh: VersionVector;
  /**
   * The other neighbours that the sender notifies of all it holds, so that the recipient need not; absent: none are
   * named.
   */
  readonly told?: readonly ReplicaId[];
  /** The sender's knowledge of surveys that the recipient may lack; absent: none. */
  readonly surveys?: SurveyNews;
  /** Makes the notice a heartbeat: the recipient holds its answer this long, or until the sender should pull. */
  readonly budgetMs?: number;
}

/** The result of one step of a pull. */
export interface Integrated {
  readonly kind: 'integrated';
  /** True if there is a next step to take. */
  readonly more: boolean;
  /** True if the replica may now claim writes that it could not before. */
  readonly fresh: boolean;
}

/** The result of a step that took what it could. The rest waits until the wall clock has caught up. */
export interface DeferredPull extends Drift {
  readonly kind: 'deferred';
}

/** Says that the replica must take a new incarnation. It keeps all its data. */
export interface Renewal {
  readonly kind: 'renew';
  readonly message: string;
}

/** The requester asks again. It may claim nothing new yet. */
export const ASK_AGAIN: Integrated = { kind: 'integrated', more: true, fresh: false };

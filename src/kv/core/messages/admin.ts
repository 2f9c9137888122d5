import type { Address } from '../../../base/address.js';
import type { ErrorCode } from '../../../base/errors.js';
import type { Origin, ReplicaId } from '../../../base/ids.js';
import type { VersionVector } from '../version-vector.js';
import type { AcceptStamp, Write } from '../write.js';
import type { ClusterTerms, Drift, Horizon } from './messages.js';

export interface LinkRequest {
  readonly peer: ReplicaId;
  readonly address: Address;
  /** The peer's incarnation, null if it is not known. */
  readonly incarnation: number | null;
  /**
   * Says whether an operator asks for the link, or the peer, which has its own link already. Absent if the caller does
   * not say.
   */
  readonly by?: LinkAsker;
}

export type LinkAsker = 'operator' | 'peer';

/**
 * Says which of two linked replicas opens the connections if only one can: `out` is this replica, `in` the peer. That
 * one carries the writes of both.
 */
export type OneWay = 'out' | 'in';

export interface UnlinkRequest {
  readonly peer: ReplicaId;
}

/** Says that a replica will not return under its present incarnation, so that nobody waits for it any more. */
export interface RetireRequest {
  readonly id: ReplicaId;
}

/** The progress of a pull. */
export interface Progress {
  /** Writes, and keys of a base store, that were taken so far. */
  readonly done: number;
  /** About how many writes and keys there are in all. */
  readonly total: number;
  /** Writes and keys taken per second since the pull began. */
  readonly perSecond: number;
}

export interface LinkStatus {
  readonly peer: ReplicaId;
  readonly address: Address;
  /** The error code of the last pull; null if it succeeded or none was tried. */
  readonly lastError: ErrorCode | null;
  /**
   * The accept time ahead of this replica's wall clock that the transfer from the peer waits for; null if it does not
   * wait.
   */
  readonly drift: Drift | null;
  /** Null unless a pull of more than one batch is under way. */
  readonly progress: Progress | null;
  /** Absent if each side connects to the other, or if that is not known yet. */
  readonly oneWay?: OneWay;
}

export interface Status {
  readonly origin: Origin;
  readonly terms: ClusterTerms;
  readonly seen: VersionVector;
  /** Live writes in the log. */
  readonly writes: number;
  /** Writes up to this accept time have left the log for the base store; 0 if none have. */
  readonly base: number;
  /** Every member holds every write up to this accept time, as far as this replica knows; 0 if it cannot tell. */
  readonly stable: number;
  /** The members whose reports keep writes from being stable: those not heard from, or else those that hold least. */
  readonly waitsFor: readonly Origin[];
  /**
   * Linked peers that the replica has never heard from: by id, or by address if the id is not known. A replica that has
   * folded nothing yet does not begin to fold before it has heard from them.
   */
  readonly unmet: readonly string[];
  /** The origins that were retired. */
  readonly retired: readonly Origin[];
  readonly links: readonly LinkStatus[];
  /** The merge procedures that writes here need and the replica lacks, as `name@version`. */
  readonly lacks: readonly string[];
  /**
   * Texts for the operator: why writes that the replica has accepted do not reach others, or why it soon takes none, and
   * what to do. Absent: none.
   */
  readonly notices?: readonly string[];
  /** True if anyone who reaches the replica may read and write: it listens beyond its machine without certificates. */
  readonly open?: true;
  /** When the first of its certificates ends, in Unix milliseconds. Absent: it has none. */
  readonly certificatesEnd?: number;
  /** How long compaction waits for absent members. Absent if the replica runs an earlier version. */
  readonly horizon?: Horizon;
}

export interface StabilizeRequest {
  /** The neighbours to pull from; null for all that are linked. */
  readonly peers: readonly ReplicaId[] | null;
  /** The answer comes after about this many milliseconds, finished or not. */
  readonly budgetMs: number;
  /** True to ask for the reports of the members, and then to fold what is stable. */
  readonly compact: boolean;
}

/** How the pull from one neighbour ended. */
export interface PullOutcome {
  readonly peer: ReplicaId;
  /** True if the neighbour had nothing left to give. */
  readonly done: boolean;
  readonly error: { readonly code: ErrorCode; readonly message: string } | null;
}

export interface StabilizeReply {
  readonly outcomes: readonly PullOutcome[];
  /** The writes that the replica may claim to hold afterwards. */
  readonly seen: VersionVector;
}

export interface StoreRequest {
  /** The page begins after this key; null for the first page. */
  readonly after: string | null;
  readonly entriesMax: number;
}

export interface StoreReply<Value> {
  readonly entries: readonly { readonly key: string; readonly value: Value }[];
  readonly more: boolean;
}

export interface LogRequest {
  /** The page begins after this stamp; null for the first page. */
  readonly after: AcceptStamp | null;
  readonly writesMax: number;
}

export interface LogReply<Op> {
  readonly entries: readonly Write<Op>[];
  readonly more: boolean;
}

/** A page of the store or of the log ends at about this size, however many entries the request allows. */
export const PAGE_BYTES_MAX = 1024 * 1024;

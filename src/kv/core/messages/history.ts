import type { ClientId } from '../../../base/ids.js';
import type { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp } from '../model/write.js';
import type { Gap } from './gap.js';
import type { MissingReply } from './missing.js';

/** Asks for the writes on a key that a replica still holds. */
export interface HistoryRequest {
  readonly key: string;
  /** The page begins after this stamp; null for the first page. */
  readonly after: AcceptStamp | null;
  /** Return only the write with this stamp; null for all. */
  readonly only: AcceptStamp | null;
  /** The maximum number of writes to return, at least 1. */
  readonly writesMax: number;
  /** The writes that the session needs for the key; null if none. */
  readonly needs: VersionVector | null;
}

/**
 * The replication stage of a write. `received`: readable, but its transfer is unfinished. `accepted`: also served to
 * peers. `stable`: known to be held by every member.
 */
export type Stage = 'received' | 'accepted' | 'stable';

/** A write on a key, and its outcome. */
export interface PastWrite<Op> extends WriteName {
  readonly operation: Op;
  readonly fate: Fate;
  readonly stage: Stage;
  /** True if a replica of an earlier edition resubmitted it. */
  readonly resubmitted: boolean;
  /** Set if the write was knowingly overwritten and its value dropped. `operation` is then meaningless. */
  readonly replaced?: true;
  /** Set in the answer to `only` if the write is a conflict of the rule `late`, or was restored. It must not be repeated. */
  readonly late?: true;
  /** Set if the history of the key is kept. */
  readonly kept?: KeptWrite<Op>;
}

/** What the kept history adds to a write. The times are Unix milliseconds. */
export interface KeptWrite<Op> {
  readonly user?: string | undefined;
  readonly madeMs: number;
  readonly acceptedMs: number;
  /** The state after the write, as a total or a delete; absent if it is unknown. */
  readonly result?: Op | undefined;
}

/** The result of the compacted writes on a key, under the name of the last one that contributed to the value. */
export interface PastBase<Op> extends WriteName {
  /** Sets the value. It is a `total` if several writes contributed. */
  readonly operation: Op;
  readonly fate: Fate;
}

export type HistoryReply<Op> =
  | {
      readonly kind: 'history';
      /** Set on the first page, and in the reply to a request for its stamp, if the key has a base. */
      readonly base: PastBase<Op> | null;
      /** In the total order. */
      readonly writes: readonly PastWrite<Op>[];
      /** True if writes are left after these. */
      readonly more: boolean;
      /** As in `AbsentKey`, if the key is absent. No page shows a compacted delete. */
      readonly basis?: VersionVector;
      /** The ranges of the writes on which a session depends under their salvaged names; absent: none. */
      readonly gaps?: readonly Gap[];
    }
  | MissingReply;

/** A write, and the client that wrote it. */
export interface WriteName {
  readonly stamp: AcceptStamp;
  readonly client: ClientId;
  /** The time of day at which it was accepted, in the unit of accept times; absent if that is the accept time. */
  readonly date?: number;
}

/**
 * Why a write had no effect:
 * - `repeat`: the operation already took effect under another stamp, `by`;
 * - `outdated`: its client's later operation, `by`, precedes this retry;
 * - `anew`: a replica of an earlier edition resubmitted it, as `by`;
 * - `met`: the set that `by` left already satisfies the operation;
 * - `inapplicable`: it does not apply to the value that `by` left, or its merge procedure keeps that value.
 */
export type NoEffect = 'repeat' | 'outdated' | 'anew' | 'met' | 'inapplicable';

/** The outcome of a write on its key. */
export type Fate =
  /** The value of the key depends on it. */
  | { readonly kind: 'stands' }
  /** It took effect, and was overwritten by `by`, the next blind write that takes effect. */
  | { readonly kind: 'overwritten'; readonly by: WriteName }
  /** It took effect, and its value has expired since. */
  | { readonly kind: 'expired' }
  /** It changed nothing. `by` is null only if the key was never written before. */
  | { readonly kind: 'no-effect'; readonly rule: NoEffect; readonly by: WriteName | null }
  /** Unknown, because the write is or depends on a merge whose procedure, `lacks`, this replica does not have. */
  | { readonly kind: 'unknown'; readonly lacks: string };

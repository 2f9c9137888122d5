import type { ClientId } from '../../../base/ids.js';
import type { VersionVector } from '../version-vector.js';
import type { AcceptStamp } from '../write.js';

/** Asks for the writes on a key that a replica still holds. */
export interface HistoryRequest {
  readonly key: string;
  /** The page begins after this stamp; null for the first page. */
  readonly after: AcceptStamp | null;
  /** Return only the write with this stamp; null for all. */
  readonly only: AcceptStamp | null;
  /** The most writes to return, from 1. */
  readonly writesMax: number;
  /** The writes that the session needs for the key; null if none. */
  readonly needs: VersionVector | null;
}

/**
 * How far a write has come. `received`: a transfer that is under way brought it, and it can be read. `accepted`: the
 * replica also gives it to others. `stable`: every member holds it, as far as the replica knows.
 */
export type Stage = 'received' | 'accepted' | 'stable';

/** A write on a key, and its outcome. */
export interface PastWrite<Op> {
  readonly stamp: AcceptStamp;
  readonly client: ClientId;
  readonly operation: Op;
  readonly fate: Fate;
  readonly stage: Stage;
  /** True if a replica of an earlier edition resubmitted it. */
  readonly resubmitted: boolean;
  /** Set if a write that knew this one overwrote it, and its value was dropped: `operation` means nothing. */
  readonly replaced?: true;
  /** Set in the answer to `only` if the write is a conflict of the rule `late`. */
  readonly late?: true;
}

/** The result of the writes on a key that were folded and left the log. */
export interface PastBase<Op> {
  /** The stamp and the client of the last write that has a part in the value. */
  readonly stamp: AcceptStamp;
  readonly client: ClientId;
  /** Sets the value. It is a `total` if several writes have a part in that. */
  readonly operation: Op;
  readonly fate: Fate;
}

export type HistoryReply<Op> =
  | {
      readonly kind: 'history';
      /**
       * Null if the key has none, or it was not asked for. The first page has it, and the answer to a request for its
       * stamp.
       */
      readonly base: PastBase<Op> | null;
      /** In the total order. */
      readonly writes: readonly PastWrite<Op>[];
      /** True if writes are left after these. */
      readonly more: boolean;
    }
  | { readonly kind: 'missing'; readonly missing: VersionVector };

/** A write, and the client that wrote it. */
export interface WriteName {
  readonly stamp: AcceptStamp;
  readonly client: ClientId;
}

/**
 * Why a write changed nothing where it stands:
 *
 * - `repeat`: the operation already took effect under another stamp, `by`;
 * - `outdated`: its client overwrote it with a later operation, `by`, which stands before this retry;
 * - `anew`: a replica of an earlier edition resubmitted it, as `by`;
 * - `met`: the set is already as the operation wants it, as `by` left it;
 * - `inapplicable`: it does not apply to the value that `by` left, or its merge procedure leaves that value.
 */
export type NoEffect = 'repeat' | 'outdated' | 'anew' | 'met' | 'inapplicable';

/** The outcome of a write on its key. */
export type Fate =
  /** The value of the key rests on it. */
  | { readonly kind: 'stands' }
  /** It took effect, and was overwritten by `by`, the next blind write that takes effect. */
  | { readonly kind: 'overwritten'; readonly by: WriteName }
  /** It took effect, and its value has expired since. */
  | { readonly kind: 'expired' }
  /** It changed nothing. `by` is null only if the key was never written before. */
  | { readonly kind: 'no-effect'; readonly rule: NoEffect; readonly by: WriteName | null }
  /** This replica cannot tell: the write is, or rests on, a merge whose procedure it lacks. `lacks` names that. */
  | { readonly kind: 'unknown'; readonly lacks: string };

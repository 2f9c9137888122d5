import type { VersionVector } from '../version-vector.js';
import type { AcceptStamp } from '../write.js';
import type { WriteName } from './history.js';

/**
 * Says up to where conflicts were reported. The client keeps it, like the cursor of a watch, and a later request goes
 * on from it.
 */
export interface ConflictCursor {
  /** All conflicts among the writes that this covers were reported. */
  readonly told: VersionVector;
  /** Only a replica whose `seen` dominates this can go on. */
  readonly target: VersionVector;
  /**
   * Set if some conflicts among the writes that `target` covers were reported too: those whose losing write stands at
   * or before this stamp.
   */
  readonly after: AcceptStamp | null;
}

/** Where a report of conflicts begins, or goes on. */
export type ConflictsFrom =
  /** Report all conflicts that are kept. */
  | { readonly kind: 'start' }
  /** Report none of the present conflicts. */
  | { readonly kind: 'now' }
  /** Report conflicts that come of writes after the stamp, or of writes that are not claimed yet. */
  | { readonly kind: 'stamp'; readonly stamp: AcceptStamp }
  | { readonly kind: 'cursor'; readonly cursor: ConflictCursor };

/** Asks for the next conflicts under keys that begin with `prefix`. */
export interface ConflictsRequest {
  readonly prefix: string;
  readonly from: ConflictsFrom;
  /** The writes that the replica must hold before it answers; null if none. */
  readonly needs: VersionVector | null;
  /** The most conflicts to return, from 1. */
  readonly conflictsMax: number;
}

/**
 * The rule by which a write lost. `overwritten`: a later write of another client took its effect away. `inapplicable`:
 * the operation does not apply to the value that it finds. `late`: it arrived after later writes were compacted, and
 * was applied after them.
 */
export type LossRule = 'overwritten' | 'inapplicable' | 'late';

/**
 * Says whether two writes are concurrent: `yes` if the replica that accepted the later one did not hold the other, `no`
 * if it had accepted both, `unknown` if this replica cannot tell.
 */
export type Concurrent = 'yes' | 'no' | 'unknown';

/** A write that lost, and the write that it lost to. */
export interface Conflict<Op> {
  readonly key: string;
  readonly lost: WriteName;
  readonly operation: Op;
  readonly rule: LossRule;
  /** Null only if the operation did not apply to a key that was never written. */
  readonly winner: WriteName | null;
  readonly concurrent: Concurrent;
}

export type ConflictsReply<Op> =
  | {
      readonly kind: 'conflicts';
      /**
       * Ordered by the stamps of the losing writes. May be empty though more are left. Always empty unless the request
       * went on from a cursor.
       */
      readonly conflicts: readonly Conflict<Op>[];
      /** The next request goes on from here. */
      readonly cursor: ConflictCursor;
      /** True if more may be left. */
      readonly more: boolean;
    }
  | { readonly kind: 'missing'; readonly missing: VersionVector };

/**
 * The cursor after one conflict of a reply, the one whose losing write is `after`. The request was at `before`, and is
 * at `end` after all conflicts of the reply.
 */
export function cursorBehindLoser(before: ConflictCursor, end: ConflictCursor, after: AcceptStamp): ConflictCursor {
  return { told: before.told, target: end.after === null ? end.told : end.target, after };
}

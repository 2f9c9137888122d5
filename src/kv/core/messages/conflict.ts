import type { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp } from '../model/write.js';
import type { Gap } from './gap.js';
import type { WriteName } from './history.js';
import type { MissingReply } from './missing.js';

/** The position in a listing of conflicts. The client holds it, and resumes from it. */
export interface ConflictCursor {
  /** All conflicts among the writes that this covers were reported. */
  readonly told: VersionVector;
  /** Only a replica whose `seen` dominates this can resume. */
  readonly target: VersionVector;
  /** If set, the conflicts within `target` whose losing write is at or before this stamp were reported too. */
  readonly after: AcceptStamp | null;
  /** If set, the parts of the batch `after` were reported only up to this key. */
  readonly afterKey?: string;
}

/** Where a listing of conflicts starts or resumes. */
export type ConflictsFrom =
  /** Report all conflicts that are kept. */
  | { readonly kind: 'start' }
  /** Report none of the present conflicts. */
  | { readonly kind: 'now' }
  /** Report conflicts caused by writes after the stamp, or by writes that are not claimed yet. */
  | { readonly kind: 'stamp'; readonly stamp: AcceptStamp }
  | { readonly kind: 'cursor'; readonly cursor: ConflictCursor };

/** Asks for the next conflicts under keys that begin with `prefix`. */
export interface ConflictsRequest {
  readonly prefix: string;
  readonly from: ConflictsFrom;
  /** The writes that the replica must hold before it answers; null if none. */
  readonly needs: VersionVector | null;
  /** The maximum number of conflicts to return, at least 1. */
  readonly conflictsMax: number;
}

/**
 * Why a write lost. `overwritten`: by a later write of another client. `inapplicable`: the operation does not apply to
 * the value. `late`: it arrived after later writes were compacted, and was applied after them.
 */
export type LossRule = 'overwritten' | 'inapplicable' | 'late';

/** Whether two writes are concurrent: `yes` if the later one's replica did not hold the earlier one. */
export type Concurrent = 'yes' | 'no' | 'unknown';

/** A write that lost, and the write that it lost to. */
export interface Conflict<Op> {
  readonly key: string;
  readonly lost: WriteName;
  readonly operation: Op;
  readonly rule: LossRule;
  /** Null only if the operation did not apply to a key that was never written, or is late for a forgotten delete. */
  readonly winner: WriteName | null;
  readonly concurrent: Concurrent;
  /** If JSON objects compete, the fields that lost, as JSON Pointers. Only listings have them. */
  readonly fields?: readonly string[];
  /**
   * For each of some origins, the last of the earlier writes without which the write might not have lost. A cursor that covers
   * loser and winner, but not these, has yet to report the conflict. Only replicas exchange this field.
   */
  readonly causes?: readonly AcceptStamp[];
}

export type ConflictsReply<Op> =
  | {
      readonly kind: 'conflicts';
      /** Ordered by the losing write's stamp. May be empty even if more remain, and is empty without a cursor. */
      readonly conflicts: readonly Conflict<Op>[];
      /** The cursor for the next request. */
      readonly cursor: ConflictCursor;
      /** True if more may be left. */
      readonly more: boolean;
      /** The number of conflicts on this page and the following ones. Absent if it is not known yet. */
      readonly total?: number;
      /** The ranges of the writes on which a session depends under their salvaged names; absent: none. */
      readonly gaps?: readonly Gap[];
    }
  | MissingReply;

/**
 * The cursor just after the conflict whose losing write is `after`, in a reply from `before` to `end`. `afterKey` is its key,
 * if further parts of its batch follow.
 */
export function cursorBehindLoser(
  before: ConflictCursor,
  end: ConflictCursor,
  after: AcceptStamp,
  afterKey?: string,
): ConflictCursor {
  const cursor = { told: before.told, target: end.after === null ? end.told : end.target, after };
  return afterKey === undefined ? cursor : { ...cursor, afterKey };
}

import type { VersionVector } from '../model/version-vector.js';

/** The history of the keys with a prefix is kept for a period. Of several prefixes of a key, the longest applies. */
export interface KeptHistory {
  readonly prefix: string;
  readonly keepMs: number;
  /** The Unix time, in milliseconds, before which nothing was kept. */
  readonly sinceMs: number;
}

export interface KeepHistoryRequest {
  readonly prefix: string;
  /** The period; 0 to stop. Null changes nothing. */
  readonly keepMs: number | null;
}

export interface KeepHistoryReply {
  /** The settings that apply to some key with the prefix. */
  readonly kept: readonly KeptHistory[];
}

/** Asks for the value that results from the writes that replicas had accepted by a time. */
export interface ReadAsOfRequest {
  readonly key: string;
  /** Unix time in milliseconds. */
  readonly asOfMs: number;
  readonly needs: VersionVector | null;
}

/** Selects writes by their key, their user, and the Unix time at which they were made. Both bounds are inclusive. */
export interface UndoSelection {
  readonly prefix: string;
  readonly sinceMs: number;
  readonly untilMs: number | null;
  /** Null for the writes of all users, and those without one. */
  readonly user: string | null;
}

export interface UndoRequest extends UndoSelection {
  readonly dryRun: boolean;
  /** The `upTo` of the previous page; null for the first. */
  readonly after: string | null;
}

/**
 * What an undo does to a key with selected writes:
 * - `undone`: it gets the value that it would have without them.
 * - `partly-undone`: the same, except for some parts of batches, as in `batch`.
 * - `already-undone`: an earlier undo has covered them.
 * - `superseded`: nothing, because later writes decide the value, or the selected ones did not change it.
 * - `batch`: nothing, because they belong to batches of which another part cannot be undone.
 * - `unknown`: nothing, because the revisions do not account for the value.
 */
export type UndoOutcome = 'undone' | 'partly-undone' | 'already-undone' | 'superseded' | 'batch' | 'unknown';

export interface UndoneKey {
  readonly key: string;
  readonly outcome: UndoOutcome;
}

export interface UndoReply {
  /** The keys of a batch are handled together, so a later page may repeat a key. Its first report counts. */
  readonly keys: readonly UndoneKey[];
  /** The last examined key; null if none is left. */
  readonly upTo: string | null;
}

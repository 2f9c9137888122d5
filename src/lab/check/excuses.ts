import type { ShownValue } from './inexact-values.js';
import type { Claims, Operation, ReadStep, Served, StampedWrite } from './operation.js';
import type { Excuse } from './report.js';

/**
 * Decides whether a documented limit explains what would otherwise be a violation. A check asks only after it has found
 * one, so every excuse is counted. Each method returns null if nothing explains it.
 */
export interface Excuses {
  /** For a replica that covers the write at the time `at`, and holds neither it nor its replacement. */
  ofMissing(stamped: StampedWrite, seen: Claims, at: number): Excuse | null;
  /** For a value that differs from the replay of the writes on its key that a replica `holds` at the time `at`. */
  ofValue(shown: ShownValue, holds: (stamped: StampedWrite) => boolean, at: number): Excuse | null;
  /** Like `ofValue`, for one of several `keys` whose merges read each other. */
  ofGroup(
    shown: ShownValue,
    keys: ReadonlySet<string>,
    holds: (stamped: StampedWrite) => boolean,
    at: number,
  ): Excuse | null;
  /** For two replicas that hold the same writes and differ in a key. Other checks judge each of the two values. */
  ofDifference(key: string, holds: (stamped: StampedWrite) => boolean, at: number): Excuse | null;
  /** For an operation that takes effect at `again`, in addition to or instead of its lower stamp `first`. */
  ofRetry(first: StampedWrite, again: StampedWrite, at: number): Excuse | null;
  /** For a write that is visible although the `later` one has removed it. */
  ofOutliving(stamped: StampedWrite, later: Operation): Excuse | null;
  /** For a replica that no longer claims the writes after `time` of the origin with this index. */
  ofShrinking(index: number, time: number): Excuse | null;
  /** For a replica that serves a session, but does not cover the write that it depends on. `read` is null for a write. */
  ofUncovered(needed: StampedWrite, read: ReadStep | null, served: Served): Excuse | null;
  /** For a read that shows a value which is ordered before the write that its session depends on. */
  ofStale(needed: readonly StampedWrite[], read: ReadStep): Excuse | null;
}

/** The number of tombstones that a replica keeps, unless the header says otherwise. */
export const TOMBSTONES_MAX = 100_000;

/** True if the operation leaves a tombstone: it deletes its key, or its value expires. */
export function leavesTombstone({ value, ttl }: Operation): boolean {
  return value === null || ttl !== null;
}

/** True if a later put or delete of the write's client may have replaced it by the time `at`, and none is covered. */
export function lacksReplacement(
  { operation }: StampedWrite,
  onKey: readonly Operation[],
  isCovered: (stamped: StampedWrite) => boolean,
  at: number,
): boolean {
  if (operation?.change !== null) return false;
  const isReplacement = ({ client, clientTime, change, begin }: Operation): boolean =>
    client === operation.client && clientTime > operation.clientTime && change === null && begin <= at;
  const stamps = onKey.filter(isReplacement).flatMap(({ stampedWrites }) => stampedWrites);
  return stamps.length > 0 && !stamps.some(isCovered);
}

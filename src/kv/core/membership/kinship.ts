import { incarnationOf, isSameReplica, type Origin } from '../../../base/ids.js';
import type { VersionVector } from '../model/version-vector.js';
import { type ClockKind, HYBRID_TICKS_PER_MS } from '../time/clock.js';

/** An incarnation below this is no Unix time in milliseconds. It was counted, or its machine had lost the time. */
const DATED_MIN = 10 ** 11;

/** The most writers that a message names for one history. */
const NAMED_MAX = 3;

/**
 * What a history is to the one that was known in its place:
 * - `same`: it lists an origin that has writes in the known one, or that one has no writes.
 * - `replacement`: its replicas have known IDs, and none was created before its predecessor's last known write.
 * - `unrelated`: anything else.
 */
export type Kinship = 'same' | 'replacement' | 'unrelated';

/**
 * A vector identifies a history, because it never drops an origin, and an origin has the time at which its storage was
 * created. Retirement, restores and merges therefore all keep two vectors of one cluster overlapping.
 */
export function kinship(known: VersionVector, found: VersionVector, clock: ClockKind): Kinship {
  const before = [...known.entries()];
  if (known.highestTime() === 0 || before.some(([origin, time]) => time > 0 && found.has(origin))) return 'same';

  const isSuccessor = (origin: Origin): boolean => {
    const former = before.filter(([it]) => isSameReplica(it, origin));
    return former.length > 0 && isCreatedAfter(origin, former, clock);
  };
  // An origin that both list has no known writes, and is a member of both.
  return [...found.entries()].every(([origin]) => known.has(origin) || isSuccessor(origin))
    ? 'replacement'
    : 'unrelated';
}

/** False if the origin is known to be older than one of these origins, or than its last write. */
export function isCreatedAfter(
  origin: Origin,
  entries: readonly (readonly [Origin, number])[],
  clock: ClockKind,
): boolean {
  const createdAt = incarnationOf(origin);
  const msOf = (time: number): number => (clock === 'hybrid' ? Math.floor(time / HYBRID_TICKS_PER_MS) : 0);
  return createdAt < DATED_MIN || entries.every(([it, time]) => Math.max(incarnationOf(it), msOf(time)) <= createdAt);
}

/** Names a history in a message, by its first writers. */
export function describeHistory(seen: VersionVector): string {
  const writers = seen.sorted().flatMap(([origin, time]) => (time > 0 ? [origin] : []));
  const more = writers.length > NAMED_MAX ? ' and others' : '';
  return writers.length === 0 ? 'nobody' : writers.slice(0, NAMED_MAX).join(', ') + more;
}

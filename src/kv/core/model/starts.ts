import { ByteReader, ByteWriter } from '../../../base/byte-codec.js';
import { TIME_MAX } from '../../../base/limits.js';
import { countBefore } from '../../../base/maps.js';

/*
 * A vector entry says "every write of this origin up to here", which is true only while the origin has one history. A
 * disk that goes back begins a second one, and nothing on that disk shows it. So each run records where it began, and
 * replicas compare these starts before they trust each other's entries (invariant 9). PostgreSQL's timelines and
 * Couchbase's failover log work in the same way.
 */

/** The beginning of a run of an origin. The origin has no write in `(after, first)`. */
export interface Start {
  /** The accept time of the last write before the run; 0 if there is none. */
  readonly after: number;
  /** The accept time of the first write of the run. */
  readonly first: number;
  /** Tells apart two runs that began at the same place. `UNKNOWN` for writes that were relayed without their starts. */
  readonly id: number;
}

export const UNKNOWN = 0;

/** The history of an origin up to the accept time `reach`. The runs before the first start are unknown. */
export interface OriginTimeline {
  /** Ascending. */
  readonly starts: readonly Start[];
  readonly reach: number;
}

export function isSameStart(a: Start | undefined, b: Start): boolean {
  return a?.id === b.id && a.first === b.first;
}

/** The index of the last start at or before the accept time; -1 if there is none. */
export function indexAt(starts: readonly Start[], acceptTime: number): number {
  return countBefore(starts.length, (at) => (starts[at] as Start).first <= acceptTime) - 1;
}

/** The run that issued the accept time; undefined if it is not known. */
export function runAt(starts: readonly Start[], acceptTime: number): Start | undefined {
  const start = starts[indexAt(starts, acceptTime)];
  return start?.id === UNKNOWN ? undefined : start;
}

export function hasStart(starts: readonly Start[], start: Start): boolean {
  return isSameStart(starts[indexAt(starts, start.first)], start);
}

/** The start that bypassed the accept time, which must then be of another branch; undefined if none did. */
export function bypassing(starts: readonly Start[], acceptTime: number): Start | undefined {
  // This runs for each read, and most stamps are of the last run.
  if (acceptTime >= (starts.at(-1)?.first ?? 0)) return undefined;
  const next = starts[indexAt(starts, acceptTime) + 1];
  return next !== undefined && next.id !== UNKNOWN && next.after < acceptTime ? next : undefined;
}

/**
 * The start at which two timelines of one origin part, and whose branch must take another name; null if they agree.
 * The choice depends only on the branches, so every replica makes the same: a run that continued keeps the name, and
 * of two new runs the earlier. The renamed branch therefore always begins with a start, where shares can be divided.
 */
export function divergence(a: OriginTimeline, b: OriginTimeline): Start | null {
  const x = firstContradicted(a, b);
  const y = firstContradicted(b, a);
  if (x === null || y === null) return x ?? y;
  if (x.after !== y.after) return x.after < y.after ? x : y;
  return (x.first - y.first || x.id - y.id) > 0 ? x : y;
}

/** The first start of `own` where `other` goes on without it. */
function firstContradicted(own: OriginTimeline, other: OriginTimeline): Start | null {
  const byAfter = (acceptTime: number): number =>
    countBefore(other.starts.length, (at) => (other.starts[at] as Start).after <= acceptTime);
  for (const start of own.starts) {
    if (start.after >= other.reach) break;
    if (start.id === UNKNOWN || hasStart(other.starts, start)) continue;
    const next = byAfter(start.after);
    if ((other.starts[next - 1]?.id ?? UNKNOWN) !== UNKNOWN) return start;
    // The other run is unknown, so only a write where this start bypassed is proof. A replica that has withdrawn a
    // write may have lowered its vector to just before that, which proves nothing.
    const written = other.starts[next]?.after ?? other.reach;
    if (written < start.first - 1) return start;
  }
  return null;
}

/** Extends a timeline by another that agrees with it. Returns its own starts if there is nothing to add. */
export function extended(own: OriginTimeline, other: OriginTimeline): readonly Start[] {
  if (other.reach < own.reach) return own.starts;
  const later = other.starts.filter(({ after }) => after >= own.reach);
  const ours = runAt(own.starts, own.reach);
  const theirs = runAt(other.starts, own.reach);
  if (ours === undefined && theirs !== undefined) {
    return [...own.starts.filter(({ first }) => first <= theirs.after), theirs, ...later];
  }
  // The writes up to the next start may belong to runs that neither side knows of.
  const isOpen = ours !== undefined && theirs === undefined && (later[0]?.after ?? other.reach) > own.reach;
  if (isOpen) return [...own.starts, { after: own.reach, first: own.reach + 1, id: UNKNOWN }, ...later];
  return later.length === 0 ? own.starts : [...own.starts, ...later];
}

export function encodeStarts(starts: readonly Start[]): Uint8Array {
  const writer = new ByteWriter();
  let previous = 0;
  for (const { after, first, id } of starts) {
    for (const number of [after - previous, first - after - 1, id]) writer.number(number);
    previous = first;
  }
  return writer.take();
}

/** Throws a RangeError if the bytes are malformed. The encoding cannot express starts out of order. */
export function decodeStarts(bytes: Uint8Array): readonly Start[] {
  const reader = new ByteReader(bytes);
  const starts: Start[] = [];
  for (let first = 0; reader.remaining > 0;) {
    const after = first + reader.number();
    first = after + reader.number() + 1;
    if (first > TIME_MAX) throw new RangeError('a start is beyond the last accept time');
    starts.push({ after, first, id: reader.number() });
  }
  return starts;
}

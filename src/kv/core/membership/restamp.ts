import { isDeviceClient } from '../../../base/device-id.js';
import { hashText } from '../../../base/hash.js';
import { type Origin, originOf, quarantineIdOf, replicaIdOf } from '../../../base/ids.js';
import { TIME_MAX } from '../../../base/limits.js';
import { countBefore } from '../../../base/maps.js';
import { WRONG_MS } from '../clock.js';
import { iterable } from '../compaction/archive.js';
import { positionOf } from '../log/key-history.js';
import type { WriteLog } from '../log/write-log.js';
import type { Correction, RangeShift } from '../messages/messages.js';
import { type AcceptStamp, marked, type Write, withCausality, withOperation } from '../write.js';
import { skipping, UNKNOWN } from './starts.js';

/*
 * A write keeps its stamp unless the clock was wrong, the write was forbidden, or its run cannot be told from that of a
 * copy. Its own replica then moves it to a fresh origin. It keeps its client and client time, so a replica with both
 * versions applies one.
 */

/** A correction lists at most this many of its last runs. Every batch has all corrections. */
const RUNS_MAX = 32;
/** It lists at most this many shifts. It keeps the first, which peers compact first. */
const SHIFTS_MAX = 64;

/** How far a wrong clock is ahead at the accept time `now`, and the conversion of milliseconds to accept time. */
export interface Shift {
  readonly by: number;
  readonly now: number;
  readonly span: (ms: number) => number;
  /** The clock was right until this accept time, as far as known. */
  readonly floor?: number;
  /** For a clock that was behind, the accept time from which it was right. */
  readonly upTo?: number;
}

/** Moves the writes of an origin after an accept time to a new origin, with corrected stamps. Returns that. */
export type Move = (origin: Origin, after: number, shift: Shift) => Origin;

/** An origin for the writes of `origin` that no replica runs under. `salt` distinguishes it from that of a copy. */
export function freshOrigin(origin: Origin, salt: string): Origin {
  return originOf(quarantineIdOf(replicaIdOf(origin)), hashText(`${origin} ${salt}`) || 1);
}

/**
 * Moves the writes of `origin` after `after` to a new origin, and returns it. `salt` distinguishes this move from one
 * by a copy of the replica. Accept times are kept, unless `shift` is given.
 */
export function moveWrites<Op, Value>(
  log: WriteLog<Op, Value>,
  origin: Origin,
  after: number,
  salt: string,
  shift: Shift | null = null,
): Origin {
  const claimed = log.seen.get(origin);
  const apart = freshOrigin(origin, `${claimed} ${salt}`);
  const times = new Map<number, number>();
  const moved = (stamp: AcceptStamp): AcceptStamp => {
    if (stamp.origin !== origin || stamp.acceptTime <= after) return stamp;
    return { origin: apart, acceptTime: times.get(stamp.acceptTime) ?? stamp.acceptTime - (shift?.by ?? 0) };
  };
  let last = shift === null ? 0 : lastBefore(log, origin, after);
  const writes = dropWrites(log, origin, after);
  const errors = shift === null ? [] : clockErrors(writes, shift, Math.max(last, shift.floor ?? 0));
  for (const [i, write] of writes.entries()) {
    const known = [write.over ?? [], write.overToo ?? []].flat().map(moved);
    if (shift !== null && !times.has(write.acceptTime)) {
      // The write stays after those that it knew.
      const sound = known.map(({ acceptTime }) => acceptTime).filter((time) => time <= Math.max(after, shift.now));
      last = Math.max(write.acceptTime - (errors[i] as number), last + 1, ...sound.map((time) => time + 1));
      times.set(write.acceptTime, last);
    }
    const { acceptTime } = moved(write);
    let copy = restamped(write, moved);
    if (shift !== null) {
      copy = withOperation(
        copy,
        log.rules.machine.accepted(copy.operation, (ms) => acceptTime + shift.span(ms), true),
      );
    }
    log.insert(copy, positionOf(log.storage.history(copy.key), copy, log.order));
    log.raiseSeen(apart, acceptTime);
  }
  // Sessions need these writes by their first stamps.
  log.replaced.raise(origin, claimed);
  return apart;
}

/** Returns the write, without a summary, under the stamp that `moved` gives it. What it names must still precede it. */
export function restamped<Op>(write: Write<Op>, moved: (stamp: AcceptStamp) => AcceptStamp): Write<Op> {
  const { origin, acceptTime } = moved(write);
  const isSound = (stamp: AcceptStamp): boolean => stamp.acceptTime >= 1 && stamp.acceptTime < acceptTime;
  const overToo = (write.overToo ?? []).map(moved).filter(isSound);
  const over = write.over && moved(write.over);
  const shiftedAfter = isDeviceClient(write.client) ? acceptTime : 1;
  const copy = marked({ ...write, origin, acceptTime }, write.resubmitted === true, write.part === true);
  return withCausality(copy, {
    ...(write.after === undefined ? {} : { after: write.after < acceptTime ? write.after : shiftedAfter }),
    ...(over !== undefined && isSound(over) ? { over } : {}),
    ...(overToo.length === 0 ? {} : { overToo }),
    ...(write.replaced === true ? { replaced: true } : {}),
  });
}

/** Calls `move`, which restamps the writes of `origin` after `after`, and records which runs went where. */
export function recordingRuns<Op, Value>(
  log: WriteLog<Op, Value>,
  origin: Origin,
  after: number,
  shift: Shift,
  move: Move,
): Pick<Correction, 'moved'> {
  const timesOf = (of: Origin, from: number): readonly number[] => [
    ...new Set(Array.from(iterable(log.storage.run(of, from, Number.POSITIVE_INFINITY)), (it) => it.acceptTime)),
  ];
  const [starts, claimed, before] = [log.lineage.startsOf(origin), log.seen.get(origin), timesOf(origin, after)];
  const to = move(origin, after, shift);
  const moved = timesOf(to, 0);
  const runs = starts
    .map(({ id, first }, i) => {
      const last = starts[i + 1]?.after ?? claimed;
      const count = countBefore(before.length, (at) => (before[at] as number) <= last);
      return { id, first: Math.max(first, after + 1), last, upTo: moved[count - 1] ?? 0 };
    })
    .filter(({ first, last }) => first <= last);
  const isListed = claimed <= after || (before[0] ?? claimed) >= (runs[0]?.first ?? TIME_MAX);
  const isComplete = isListed && runs.every(({ id }) => id !== UNKNOWN);
  if (!isComplete) return {};
  const shifts = shift.by > 0 ? shiftsOf(before, moved, shift.by).slice(0, SHIFTS_MAX) : [];
  return { moved: { origin: to, at: shift.now, runs: runs.slice(-RUNS_MAX), ...(shifts.length > 0 && { shifts }) } };
}

/** The ranges of the accept times `before` that moved back by less than `usual`, to those in `after`. */
function shiftsOf(before: readonly number[], after: readonly number[], usual: number): readonly RangeShift[] {
  const ranges: { first: number; last: number; by: number }[] = [];
  for (const [i, time] of before.entries()) {
    const [by, range] = [time - (after[i] as number), ranges.at(-1)];
    if (range?.by === by) range.last = time;
    else ranges.push({ first: time, last: time, by });
  }
  return ranges.filter(({ by }) => by < usual);
}

/**
 * The accept time to which a correction has moved a wrong one. For an unlisted write it may be too early. A later
 * guess could be the stamp of another write, or make a base cover writes that it lacks.
 */
export function correctedTime({ by = 0, moved }: Correction, time: number): number {
  const range = moved?.shifts?.find(({ first, last }) => first <= time && time <= last);
  return Math.max(1, time - (range?.by ?? by));
}

/**
 * Estimates the clock's error at each write. A write that would move to well before the last correct one (`floor`) was
 * made under a smaller error. It is placed as late as possible, so that it still follows the writes that it had seen.
 */
function clockErrors(writes: readonly AcceptStamp[], { by, now, span, upTo }: Shift, floor: number): readonly number[] {
  if (upTo !== undefined) return writes.map(({ acceptTime }) => (acceptTime < upTo ? by : 0));
  let next = now;
  const errors = writes.toReversed().map(({ acceptTime }) => {
    if (acceptTime - by < floor - span(WRONG_MS)) by = acceptTime - next + 1;
    next = acceptTime - by;
    return by;
  });
  return errors.reverse();
}

function lastBefore<Op, Value>(log: WriteLog<Op, Value>, origin: Origin, upTo: number): number {
  let last = log.baseVector.get(origin);
  for (const { acceptTime } of iterable(log.storage.run(origin, 0, upTo))) last = acceptTime;
  return last;
}

/** Removes the writes of `origin` after the accept time `after` from the log and from the claims, and returns them. */
export function dropWrites<Op, Value>(log: WriteLog<Op, Value>, origin: Origin, after: number): readonly Write<Op>[] {
  const writes = [...iterable(log.storage.run(origin, after, Number.POSITIVE_INFINITY))];
  for (const write of writes) log.drop(write);
  // A vector that ends where a start skipped would look like another branch.
  const last = skipping(log.lineage.startsOf(origin), after)?.after ?? after;
  log.lineage.truncate(origin, last);
  log.lowerSeen(origin, last);
  return writes;
}

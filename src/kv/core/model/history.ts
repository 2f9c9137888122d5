import type { Write } from './write.js';

/**
 * The writes on a key, in stamp order, of which a storage may read only the requested ones. An array is a history too.
 * Two reads of one position may return different objects, so callers compare stamps or positions.
 */
export interface History<Op> {
  readonly length: number;
  /** A negative position counts from the end. */
  at(position: number): Write<Op> | undefined;
  /** The bounds must not be negative. */
  slice(from?: number, to?: number): Write<Op>[];
  /** See `countEarlier`. */
  countEarlier?(acceptTime: number): number;
}

/** Most searches in a long history are for one of this many last writes, which the processor still has in its cache. */
const RECENT_WRITES = 16;

/** The number of writes with a lower accept time. */
export function countEarlier<Op>(history: History<Op>, acceptTime: number): number {
  if (history.countEarlier !== undefined) return history.countEarlier(acceptTime);
  const recent = history.length - RECENT_WRITES;
  let low = recent > RECENT_WRITES && (history.at(recent) as Write<Op>).acceptTime < acceptTime ? recent + 1 : 0;
  for (let high = history.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((history.at(middle) as Write<Op>).acceptTime < acceptTime) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The number of writes up to an accept time; of all if that is undefined. */
export function countUpTo<Op>(history: History<Op>, acceptTime: number | undefined): number {
  const last = history.at(-1);
  if (last === undefined || acceptTime === undefined || acceptTime >= last.acceptTime) return history.length;
  // Most searches begin just before the newest write.
  if (acceptTime >= (history.at(-2)?.acceptTime ?? 0)) return history.length - 1;
  return acceptTime === 0 ? 0 : countEarlier(history, acceptTime + 1);
}

type Test<Op> = (write: Write<Op>, position: number) => boolean;

/** The position of the last write that passes the test; -1 if none does. The search begins at the accept time `upTo`. */
export function findLastPosition<Op>(history: History<Op>, test: Test<Op>, upTo?: number): number {
  let at = countUpTo(history, upTo) - 1;
  while (at >= 0 && !test(history.at(at) as Write<Op>, at)) at -= 1;
  return at;
}

/** Like `findLastPosition`, but returns the write. */
export function findLast<Op>(history: History<Op>, test: Test<Op>, upTo?: number): Write<Op> | undefined {
  const at = findLastPosition(history, test, upTo);
  return at < 0 ? undefined : history.at(at);
}

/** A view of the history without the positions in `[start, end)`. It is valid until the history changes. */
export function withoutRange<Op>(history: History<Op>, start: number, end = history.length): History<Op> {
  const gap = end - start;
  if (gap <= 0) return history;
  const length = history.length - gap;
  return {
    length,
    at: (position) => {
      const at = position < 0 ? position + length : position;
      return at < 0 ? undefined : history.at(at < start ? at : at + gap);
    },
    slice: (from = 0, to = length) =>
      history.slice(from, Math.min(to, start)).concat(history.slice(Math.max(from, start) + gap, to + gap)),
  };
}

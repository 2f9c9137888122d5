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

/** The number of writes with a lower accept time. */
export function countEarlier<Op>(history: History<Op>, acceptTime: number): number {
  if (history.countEarlier !== undefined) return history.countEarlier(acceptTime);
  let low = 0;
  for (let high = history.length; low < high; ) {
    const middle = (low + high) >>> 1;
    if ((history.at(middle) as Write<Op>).acceptTime < acceptTime) low = middle + 1;
    else high = middle;
  }
  return low;
}

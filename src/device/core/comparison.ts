import { RANGES_MAX } from '../protocol/limits.js';
import type { Entry, SyncRequest } from '../protocol/messages.js';
import { digestOf, withDigest } from '../protocol/values.js';

/** A comparison has ranges of at least this many keys, and at most this total length. */
const RANGE_KEYS_MIN = 16;
const RANGES_LENGTH_MAX = 256 * 1024;

export type Ranges = NonNullable<SyncRequest['ranges']>;

/**
 * Divides sorted entries into ranges. An empty one follows the last key, and the key `stoppedAt`. An interrupted download
 * continues there, and repeats neither the keys before it nor those after it.
 */
export function rangesOf(
  entries: readonly Entry[],
  stoppedAt: string,
  // The stop and the end add three ranges, and a server takes two more than the maximum.
  size = Math.max(RANGE_KEYS_MIN, Math.ceil(entries.length / (RANGES_MAX - 1))),
): Ranges {
  const ranges: [string, number][] = [['', 0]];
  let length = 0;
  const begin = (from: string): void => {
    if (from === ranges.at(-1)?.[0]) return;
    ranges.push([from, 0]);
    length += from.length + 20;
  };
  for (const [i, entry] of entries.entries()) {
    const range = ranges.at(-1) as [string, number];
    range[1] = withDigest(range[1], digestOf(entry));
    const next = entries[i + 1];
    const isStop = !next || entry[0] === stoppedAt;
    if (isStop) begin(`${entry[0]}\0`);
    if (next && (isStop || (i + 1) % size === 0)) begin(next[0]);
  }
  return length > RANGES_LENGTH_MAX ? rangesOf(entries, stoppedAt, 2 * size) : ranges;
}

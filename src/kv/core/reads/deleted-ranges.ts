import { compareKeys } from '../../../base/ids.js';
import { ARCHIVE_KEYS } from '../../../base/limits.js';
import { countBefore } from '../../../base/maps.js';
import { VersionVector } from '../model/version-vector.js';
import type { Deletion } from './absences.js';

/** The most ranges that are remembered. The least recently used one is dropped. */
const RANGES_MAX = 1_024;
/** The most memory of the changed keys in all ranges, and the overhead of each key, in bytes. */
const CHANGED_BYTES_MAX = 2 * 1024 * 1024;
const KEY_BYTES = 64;

/** No key strictly between `low` and `high` has a value, unless it has changed. */
interface DeletedRange {
  readonly low: string;
  readonly high: string;
  /** Covers the writes in the log on which these absences depend. */
  readonly basis: VersionVector;
  readonly changed: Set<string>;
  usedAt: number;
}

/** The next key that may have a value, and the writes that have deleted those before it. */
export interface Skip {
  readonly to: string;
  readonly basis: VersionVector;
}

interface RangesParts {
  /** Null unless the key stays absent from the time of day `asOf` on, until it changes. */
  readonly deletionOf: (key: string, asOf: number) => Deletion | null;
  /** False if the stamps of a basis may have been renamed or lost since it was recorded. */
  readonly isCurrent: (basis: VersionVector) => boolean;
}

/**
 * Remembers the ranges in which scans found many deleted or expired keys and no value. Such keys stay in the log for a while, and the
 * consumer of a queue would pass all of them each time it looks for the first job.
 */
export class DeletedRanges {
  readonly #parts: RangesParts;
  /** Ascending and disjoint. */
  readonly #ranges: DeletedRange[] = [];
  #changedBytes = 0;
  #uses = 0;
  /** The latest expiry of a key in the ranges. They hold only for scans from that time of day on. */
  #since = 0;

  constructor(parts: RangesParts) {
    this.#parts = parts;
  }

  /** Called before a key changes. Most such changes are compaction, and leave it absent, so the range is not split yet. */
  changing(key: string): void {
    const at = this.#indexBeyond(key, false);
    const range = at < 0 ? undefined : this.#ranges[at];
    if (range === undefined || range.low === key || range.changed.has(key)) return;
    range.changed.add(key);
    this.#changedBytes += bytesOf(key);
    if (this.#changedBytes <= CHANGED_BYTES_MAX) return;
    this.#dropLeast(({ changed }) => -changed.size);
  }

  /** Called before a scan. If the time of day has gone back, an expired value may show again, so the ranges are dropped. */
  scanning(asOf: number): void {
    if (asOf >= this.#since) return;
    this.#ranges.length = 0;
    this.#changedBytes = 0;
    this.#since = 0;
  }

  /** Notes a key that may become part of a range. */
  passed({ since }: Deletion): void {
    this.#since = Math.max(this.#since, since);
  }

  /** True if a scan that has passed this key may be able to skip. It reads nothing, so a walk may call it. */
  maySkip(after: string, reverse: boolean): boolean {
    return this.#indexBeyond(after, reverse) >= 0;
  }

  /** How far a scan that has passed this key can skip; null if it cannot. */
  skip(after: string, reverse: boolean): Skip | null {
    if (this.maySkip(after, reverse)) this.#verify(this.#indexBeyond(after, reverse));
    const range = this.#ranges[this.#indexBeyond(after, reverse)];
    if (range === undefined) return null;
    range.usedAt = ++this.#uses;
    return { to: reverse ? range.low : range.high, basis: range.basis };
  }

  /** Records that no key strictly between these two has a value. It absorbs the ranges that it overlaps. */
  add(one: string, other: string, basis: VersionVector): void {
    // Later scans read both ends as keys, and an end may be any bound that a client has sent.
    if ([one, other].some((end) => end === '' || end.startsWith(ARCHIVE_KEYS))) return;
    if (one === other || !this.#parts.isCurrent(basis)) return;
    const ranges = this.#ranges;
    let [low, high] = compareKeys(one, other) < 0 ? [one, other] : [other, one];
    const from = countBefore(ranges.length, (at) => compareKeys((ranges[at] as DeletedRange).high, low) <= 0);
    const to = countBefore(ranges.length, (at) => compareKeys((ranges[at] as DeletedRange).low, high) < 0);
    const joined = { basis: basis.clone(), changed: new Set<string>(), usedAt: ++this.#uses };
    for (const range of ranges.slice(from, to)) {
      if (compareKeys(range.low, low) < 0) low = range.low;
      if (compareKeys(range.high, high) > 0) high = range.high;
      joined.basis.merge(range.basis);
      for (const key of range.changed) joined.changed.add(key);
    }
    ranges.splice(from, to - from, { low, high, ...joined });
    if (ranges.length > RANGES_MAX) this.#dropLeast(({ usedAt }) => usedAt);
  }

  /** Reads the changed keys of a range, and splits it at those that are no longer deleted. */
  #verify(at: number): void {
    const { low, high, basis, changed } = this.#ranges[at] as DeletedRange;
    if (changed.size === 0 && this.#parts.isCurrent(basis)) return;
    this.#drop(at);
    const ends = [high];
    for (const key of changed) {
      const deletion = this.#parts.deletionOf(key, this.#since);
      if (deletion === null) ends.push(key);
      else basis.merge(deletion.basis);
    }
    for (const [i, end] of ends.sort(compareKeys).slice(0, RANGES_MAX).entries())
      this.add(ends[i - 1] ?? low, end, basis);
  }

  /** The index of the range that has the keys just beyond `after`; -1 if there is none. */
  #indexBeyond(after: string, reverse: boolean): number {
    const ranges = this.#ranges;
    if (ranges.length === 0) return -1;
    const isBelow = (key: string): boolean => (key === after ? !reverse : compareKeys(key, after) < 0);
    const at = countBefore(ranges.length, (i) => isBelow((ranges[i] as DeletedRange).high));
    return at < ranges.length && isBelow((ranges[at] as DeletedRange).low) ? at : -1;
  }

  #dropLeast(rankOf: (range: DeletedRange) => number): void {
    const ranks = this.#ranges.map(rankOf);
    this.#drop(ranks.indexOf(Math.min(...ranks)));
  }

  #drop(at: number): void {
    for (const key of this.#ranges.splice(at, 1)[0]?.changed ?? []) this.#changedBytes -= bytesOf(key);
  }
}

function bytesOf(key: string): number {
  return KEY_BYTES + 2 * key.length;
}

/** Follows the keys of one page, and records its long runs of deleted keys. */
export class RunRecorder {
  /** The first key that the page has passed. */
  first: string | null = null;
  hasSkipped = false;
  readonly #ranges: DeletedRanges;
  readonly #keysMax: number;
  /** The key before the current run, and the last key that was passed. */
  #from: string | null;
  #last: string | null = null;
  #keys = 0;
  #basis = new VersionVector();

  /** The page begins after `start`. A run of up to `keysMax` keys is not recorded. */
  constructor(ranges: DeletedRanges, start: string | null, keysMax: number) {
    this.#ranges = ranges;
    this.#from = start === '' ? null : start;
    this.#keysMax = keysMax;
  }

  skipped({ basis }: Skip): void {
    this.hasSkipped = true;
    this.#keys = Number.POSITIVE_INFINITY;
    this.#basis.merge(basis);
  }

  /** `deletion` is as in `deletionOf`. */
  passed(key: string, deletion: Deletion | null): void {
    this.first ??= key;
    this.#last = key;
    if (deletion === null || this.#from === null) return this.end();
    this.#keys += 1;
    this.#basis.merge(deletion.basis);
    this.#ranges.passed(deletion);
  }

  /** Ends the current run at the last key. */
  end(): void {
    if (this.#keys > this.#keysMax && this.#from !== null && this.#last !== null)
      this.#ranges.add(this.#from, this.#last, this.#basis);
    if (this.#keys > 0) this.#basis = new VersionVector();
    this.#keys = 0;
    this.#from = this.#last;
  }
}

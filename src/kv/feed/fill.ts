import { compareKeys } from '../../base/ids.js';
import { isReservedKey } from '../../base/reserved-keys.js';

/** A prefix that a follower has in part: its keys up to `upTo`, or none if that is null. */
export type Filling = readonly [prefix: string, upTo: string | null];

/** The progress of a prefix: the last key that the follower has, or true if it has all. */
export type Filled = readonly [prefix: string, upTo: string | true];

export interface FillRequest {
  /** Those of the feed's prefixes that the follower lacks, wholly or in part. */
  readonly prefixes: readonly Filling[];
  /** The prefixes that it has whole. They may be within the others. */
  readonly kept: readonly string[];
  /** True if the changes of a key must not wait for the fill to reach it. */
  readonly isUrgent: (key: string) => boolean;
}

/** Visits the keys of a prefix after `after`, or from the first if that is null, until `visit` returns false. */
type Walk<E> = (prefix: string, after: string | null, visit: (key: string, entry: E) => boolean) => void;

/**
 * The keys of new prefixes that a feed has yet to report. The feed reports them in order, at the end of whole states. So the
 * follower always holds one state of a growing set of keys, and its cursor alone resumes that.
 */
export class Fill {
  readonly #request: FillRequest;
  /** The last visited key of each incomplete prefix. The first has its turn, so that a small one soon ends. */
  readonly #positions: Map<string, string | null>;
  /** The keys beyond those positions whose changes are reported. */
  readonly #urgent = new Set<string>();

  constructor(request: FillRequest) {
    this.#request = request;
    this.#positions = new Map(request.prefixes);
  }

  get isDone(): boolean {
    return this.#positions.size === 0;
  }

  /** True if the follower has the key, or knows that it is absent. */
  holds(key: string): boolean {
    for (const [prefix, position] of this.#positions) {
      if (key.startsWith(prefix)) return (position !== null && compareKeys(key, position) <= 0) || this.#isKept(key);
    }
    return true;
  }

  holdsNothingOf(prefix: string): boolean {
    return this.#positions.get(prefix) === null && !this.#request.kept.some((kept) => kept.startsWith(prefix));
  }

  /** True if a change of the key must be reported. Once that was so, it stays so. */
  reports(key: string): boolean {
    if (this.holds(key) || this.#urgent.has(key)) return true;
    const isUrgent = this.#request.isUrgent(key);
    if (isUrgent) this.#urgent.add(key);
    return isUrgent;
  }

  /** Visits the next keys until the page is full. `visit` gets null in place of the entry of a key to skip. */
  advance<E>(walk: Walk<E>, visit: (key: string, entry: E | null) => void, isFull: () => boolean): readonly Filled[] {
    const filled: Filled[] = [];
    for (const [prefix, after] of [...this.#positions]) {
      if (isFull()) break;
      let pausedAt: string | null = null;
      walk(prefix, after, (key, entry) => {
        visit(key, isReservedKey(key) || this.#isKept(key) ? null : entry);
        if (isFull()) pausedAt = key;
        return pausedAt === null;
      });
      this.#positions.delete(prefix);
      if (pausedAt === null) filled.push([prefix, true]);
      else {
        this.#positions.set(prefix, pausedAt);
        // The follower must not learn the name of a reserved key.
        if (!isReservedKey(pausedAt)) filled.push([prefix, pausedAt]);
      }
    }
    if (this.isDone) this.#urgent.clear();
    return filled;
  }

  #isKept(key: string): boolean {
    return this.#request.kept.some((prefix) => key.startsWith(prefix));
  }
}

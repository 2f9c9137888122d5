import type { Origin } from '../../../base/ids.js';
import type { History } from '../model/history.js';
import { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';

/**
 * The claimed writes of a long history that also has hidden ones. A cut transfer may leave those for weeks, while a busy
 * counter grows after them. Each read then examines only the writes that were appended since the last.
 */
export class ClaimedHistory<Op> {
  readonly writes: Write<Op>[] = [];
  /** The number of examined writes of the whole history. A change before this position invalidates the object. */
  examined = 0;
  readonly #lastClaimed = new VersionVector();
  readonly #firstHidden = new Map<Origin, number>();

  /** True if `seen` covers exactly those examined writes that are in `writes`. */
  matches(seen: VersionVector): boolean {
    for (const [origin, acceptTime] of this.#firstHidden) if (seen.covers(origin, acceptTime)) return false;
    return seen.dominates(this.#lastClaimed);
  }

  /** Examines the rest of the history, and calls `added` for each write that joins `writes`. */
  extend(history: History<Op>, seen: VersionVector, added: (write: Write<Op>, position: number) => void): void {
    for (const write of history.slice(this.examined)) {
      if (seen.includes(write)) {
        this.#lastClaimed.raise(write.origin, write.acceptTime);
        added(write, this.writes.push(write) - 1);
      } else if (!this.#firstHidden.has(write.origin)) this.#firstHidden.set(write.origin, write.acceptTime);
    }
    this.examined = history.length;
  }
}

import type { Origin } from '../../../base/ids.js';
import { type Refused, refused } from '../../../base/outcome.js';
import { RunMerge } from '../anti-entropy/batch.js';
import { VersionVector } from '../version-vector.js';
import type { AcceptStamp } from '../write.js';
import type { WriteLog } from './write-log.js';

const LOST = refused('ERR_FOLDED', 'what was told is lost with the replica that told it, or has a new stamp');

/**
 * Goes through the claimed writes for a client that asks again and again, from a cursor that the client keeps. It says
 * whether this replica can go on from the cursor, and finds the writes beyond it. The replica keeps nothing about the
 * client.
 */
export class LogWalk<Op, Value> {
  readonly #log: WriteLog<Op, Value>;
  readonly #isGone: (origin: Origin) => boolean;

  /**
   * `isGone` is true if no member known here will claim more of the origin: it has ended, and every member was heard
   * from since.
   */
  constructor(log: WriteLog<Op, Value>, isGone: (origin: Origin) => boolean) {
    this.#log = log;
    this.#isGone = isGone;
  }

  /** Says why this replica cannot go on for a client that was told of all that `target` covers; null if it can. */
  lacking(target: VersionVector): { readonly kind: 'missing'; readonly missing: VersionVector } | Refused | null {
    const missing = this.#log.seen.missing(target);
    if (missing === null) return null;
    return this.#isInVain(missing) ? LOST : { kind: 'missing', missing };
  }

  /** The claims of this replica, up to the stamp. */
  behind(stamp: AcceptStamp): VersionVector {
    const told = new VersionVector();
    for (const [origin, time] of this.#log.seen.entries()) {
      const isBefore = this.#log.order({ origin, acceptTime: stamp.acceptTime }, stamp) <= 0;
      told.raise(origin, Math.min(time, isBefore ? stamp.acceptTime : stamp.acceptTime - 1));
    }
    return told;
  }

  /** The writes that `target` covers and `told` does not, in stamp order. This replica must claim all of `target`. */
  beyond(told: VersionVector, target: VersionVector): RunMerge<Op> {
    const merge = new RunMerge<Op>(this.#log.order);
    for (const [origin, time] of target.entries()) {
      const known = told.get(origin);
      if (known < time) merge.add(this.#log.storage.run(origin, known, time));
    }
    return merge;
  }

  /** Refuses to go on, since some writes that the client was not told of are in the base store. */
  folded(what: string): Refused {
    const { baseTime } = this.#log;
    return refused('ERR_FOLDED', `${what} was folded, up to ${baseTime}: what was deleted there has left no trace`);
  }

  /**
   * True if only replicas that have lost the missing writes ever told of them. The client cannot go on without these
   * writes: of two groups that meet later, one may have them after all.
   */
  #isInVain(missing: VersionVector): boolean {
    for (const [origin] of missing.entries()) if (!this.#isGone(origin)) return false;
    return true;
  }
}

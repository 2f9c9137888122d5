import type { Origin } from '../../../base/ids.js';
import { type Refused, refused } from '../../../base/outcome.js';
import type { WriteLog } from '../log/write-log.js';
import { RunMerge } from '../model/run-merge.js';
import { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp } from '../model/write.js';

const LOST = refused(
  'ERR_FOLDED',
  'cannot resume: the cursor depends on writes that were lost with their replica, or restamped',
);

/** Iterates over the claimed writes from a cursor that the client holds, without per-client state. */
export class LogWalk<Op, Value> {
  readonly #log: WriteLog<Op, Value>;
  readonly #isGone: (origin: Origin, acceptTime: number) => boolean;

  /** `isGone` is true if the origin has ended or lost the write, and every member has since reported without it. */
  constructor(log: WriteLog<Op, Value>, isGone: (origin: Origin, acceptTime: number) => boolean) {
    this.#log = log;
    this.#isGone = isGone;
  }

  /** The reason why this replica cannot resume from the vector `target`; null if it can. */
  refusal(target: VersionVector): { readonly kind: 'missing'; readonly missing: VersionVector } | Refused | null {
    const missing = this.#log.timelines.missing(target);
    if (missing === null) return null;
    return this.#isLost(missing) ? LOST : { kind: 'missing', missing };
  }

  /** Returns a cursor in terms of the present origins. See `OriginTimelines.rebased`. */
  rebased<Cursor extends { readonly told: VersionVector; readonly target: VersionVector }>(cursor: Cursor): Cursor {
    const { timelines } = this.#log;
    if (timelines.forks.length === 0) return cursor;
    return { ...cursor, told: timelines.rebased(cursor.told), target: timelines.rebased(cursor.target) };
  }

  /** The claims of this replica, up to the stamp. */
  upTo(stamp: AcceptStamp): VersionVector {
    const delivered = new VersionVector();
    for (const [origin, time] of this.#log.seen.entries()) {
      const isBefore = this.#log.order({ origin, acceptTime: stamp.acceptTime }, stamp) <= 0;
      delivered.raise(origin, Math.min(time, isBefore ? stamp.acceptTime : stamp.acceptTime - 1));
    }
    return delivered;
  }

  /** The writes that `target` covers and `delivered` does not, in stamp order. This replica must claim all of `target`. */
  beyond(delivered: VersionVector, target: VersionVector): RunMerge<Op> {
    const merge = new RunMerge<Op>(this.#log.order);
    for (const [origin, time] of target.entries()) {
      const known = delivered.get(origin);
      if (known < time) merge.add(this.#log.storage.run(origin, known, time));
    }
    return merge;
  }

  /** True if the missing writes are lost with their replicas. The client cannot skip them: they may still turn up. */
  #isLost(missing: VersionVector): boolean {
    for (const [origin, time] of missing.entries()) if (!this.#isGone(origin, time)) return false;
    return true;
  }
}

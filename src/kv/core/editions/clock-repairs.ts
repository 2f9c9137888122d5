import type { Origin } from '../../../base/ids.js';
import type { Membership } from '../membership/membership.js';
import type { PullBatch } from '../messages/messages.js';
import type { ReplicaRestrictions } from '../restricted/trust.js';
import type { AcceptClock } from '../time/clock.js';
import type { CorrectedTransfers, Corrections } from './corrections.js';
import type { Skips } from './skips.js';

interface ClockRepairsParts<Op, Value> {
  readonly clock: AcceptClock;
  readonly members: Membership;
  readonly corrections: Corrections<Op, Value>;
  readonly skips: Skips<Op, Value>;
  readonly save: () => void;
}

/**
 * The steps of a pull that the clock repairs of releases 0.2.0 and 0.3.0 make necessary. No migration can replace them: a
 * member that was absent still holds the original writes, and learns of their repair only from a peer.
 */
export class ClockRepairs<Op, Value> {
  readonly #parts: ClockRepairsParts<Op, Value>;

  constructor(parts: ClockRepairsParts<Op, Value>) {
    this.#parts = parts;
  }

  /** Follows the skips and corrections that a batch announces. True if there was a new one, which outdates the batch. */
  adoptRepairs(
    { skip, corrections: theirs = [] }: PullBatch<Op>,
    restrictions: ReplicaRestrictions | null,
    transfers: CorrectedTransfers,
    now: number,
  ): boolean {
    const { clock, members, corrections, skips, save } = this.#parts;
    if (skip === undefined && theirs.length === 0) return false;
    const isSkipped = restrictions === null && skip !== undefined && skips.adopt(skip, now);
    const isCorrected = corrections.adopt(theirs, restrictions, transfers, now);
    // The writes that were dropped may have pulled the clock ahead.
    if (isCorrected && corrections.isWrong(clock.latest, now))
      clock.reset(Math.max(corrections.highestTime, members.attested));
    if (isSkipped || isCorrected) save();
    return isSkipped || isCorrected;
  }

  /** Returns the batch as its sender would have built it with the repairs that this replica knows of. */
  repaired(batch: PullBatch<Op>, isTrusted: boolean, compacted: (origin: Origin) => number): PullBatch<Op> {
    const { corrections, skips } = this.#parts;
    return skips.applyTo(corrections.applyTo(batch, isTrusted, compacted));
  }
}

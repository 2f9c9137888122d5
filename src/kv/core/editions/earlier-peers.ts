import type { Origin } from '../../../base/ids.js';
import { type Refused, refused } from '../../../base/outcome.js';
import type { Membership } from '../membership/membership.js';
import type { Horizon, PullBatch, PullRequest } from '../messages/messages.js';
import type { VersionVector } from '../model/version-vector.js';
import type { ReplicaRestrictions } from '../restricted/trust.js';
import type { AcceptClock } from '../time/clock.js';
import type { CorrectedTransfers, Corrections } from './corrections.js';
import type { PeerEditions } from './peer-editions.js';
import type { Skips } from './skips.js';
import { INHERITED_HORIZON } from './stored-state.js';

interface EarlierPeersParts<Op, Value> {
  readonly self: Origin;
  readonly clock: AcceptClock;
  readonly members: Membership;
  readonly editions: PeerEditions;
  readonly corrections: Corrections<Op, Value>;
  readonly skips: Skips<Op, Value>;
  readonly save: () => void;
}

/** The steps of a pull that only a peer of an earlier edition, or the clock repairs of one, make necessary. */
export class EarlierPeers<Op, Value> {
  readonly #parts: EarlierPeersParts<Op, Value>;

  constructor(parts: EarlierPeersParts<Op, Value>) {
    this.#parts = parts;
  }

  /** Records the edition of the sender of a request or batch. */
  heardFrom({ from, edition }: { readonly from: Origin; readonly edition?: number }): void {
    if (this.#parts.editions.note(from, edition)) this.#parts.save();
  }

  /** Refuses an ended incarnation of edition 1 or 2. It may resubmit its writes, which would then count twice. */
  refusalOf({ from, edition = 1 }: PullBatch<Op>): Refused | null {
    const { members } = this.#parts;
    if (edition >= 3) return null;
    if (members.isRetired(from)) return refused('ERR_BEHIND', `${from} was retired, but does not know that yet`);
    const successor = members.successorOf(from);
    if (successor === null) return null;
    return refused('ERR_IDENTITY', `the reply is from ${from}, which ${successor} has superseded`);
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

  /**
   * Reads the upgrades in the report of a batch that is beyond the drift limit. That limit may apply only because member C
   * was of an earlier edition. C has been upgraded, but only peer B's reports say so, and they would be refused for ever.
   */
  noteUpgrades({ report }: PullBatch<Op>, restrictions: ReplicaRestrictions | null): void {
    const { editions, save } = this.#parts;
    for (const { origin, edition = 1 } of report?.attestations ?? []) {
      if (edition >= 5 && restrictions?.isTrustedFor(origin) !== false && editions.note(origin, edition)) save();
    }
  }

  /** A peer of edition 1 or 2 admits a new origin only once that has promised to issue no stamp up to `admitsAfter`. */
  promiseIfAsked({ seen, standing: { admitsAfter } }: PullBatch<Op>, limit: number): void {
    const { self, clock, members, save } = this.#parts;
    if (admitsAfter <= members.attested || admitsAfter > limit || seen.has(self)) return;
    clock.observe(admitsAfter);
    members.promise(clock.latest);
    save();
  }

  /** True if such a peer has not admitted this replica, but would on the next request. `seen` is this replica's vector. */
  mayEnter(request: PullRequest, batch: PullBatch<Op>, seen: VersionVector): boolean {
    const { self, members } = this.#parts;
    const { admitsAfter } = batch.standing;
    const hasPromisedSince = request.clock < admitsAfter && admitsAfter <= members.attested;
    return hasPromisedSince && seen.get(self) === 0 && !batch.seen.has(self);
  }
}

/** The horizon that a batch announces. Editions 1 and 2 wait for absent members without limit, and do not say so. */
export function horizonOf({ horizon, edition = 1 }: PullBatch<unknown>): Horizon | undefined {
  return horizon ?? (edition < 3 ? INHERITED_HORIZON : undefined);
}

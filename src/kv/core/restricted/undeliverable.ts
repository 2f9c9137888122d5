import { REVISION_KEYS } from '../../../base/history-keys.js';
import type { Origin } from '../../../base/ids.js';
import { nameOf } from '../keys/outcomes.js';
import type { WriteLog } from '../log/write-log.js';
import type { Delivery } from '../membership/delivery.js';
import type { Membership } from '../membership/membership.js';
import { iterable } from '../model/sequences.js';
import type { AcceptStamp, Write } from '../model/write.js';
import type { Stranded } from './stranded.js';
import type { Trust } from './trust.js';

interface UndeliverableParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly members: Membership;
  readonly delivery: Delivery;
  readonly trust: Trust<Op> | null;
  /** Discards the progress of pulls. */
  readonly resetPulls: () => void;
}

/**
 * Finds the writes that this replica accepted before it learned that its restrictions forbid them. Those that never left
 * it are removed from the log and listed as conflicts. The others stay, since a peer that had them may have lost them.
 */
export class Undeliverable<Op, Value> {
  readonly #parts: UndeliverableParts<Op, Value>;
  readonly #stranded: Stranded<Op, Value>;

  constructor(parts: UndeliverableParts<Op, Value>, stranded: Stranded<Op, Value>) {
    this.#parts = parts;
    this.#stranded = stranded;
  }

  /** The first forbidden write of this origin that no trusted peer has; null if there is none. Pulls stop before it. */
  get first(): AcceptStamp | null {
    const { self, log, trust } = this.#parts;
    const restrictions = trust?.own() ?? null;
    if (restrictions === null) return null;
    const run = log.storage.run(self, this.#replicated, Number.POSITIVE_INFINITY);
    for (const write of iterable(run)) if (!restrictions.mayWrite(write.key)) return write;
    return null;
  }

  /** Drops the forbidden writes that never left. Returns the accept time after which the rest must move; null if none do. */
  drop(): number | null {
    const { self, log, trust, delivery } = this.#parts;
    const restrictions = trust?.own() ?? null;
    if (restrictions === null) return null;
    const after = Math.max(this.#replicated, delivery.upTo, log.baseVector.get(self));
    const own = [...iterable(log.storage.run(self, after, Number.POSITIVE_INFINITY))];
    const times = new Set(own.filter(({ key }) => !restrictions.mayWrite(key)).map(({ acceptTime }) => acceptTime));
    if (times.size === 0) return null;
    this.#dropped(own.filter((write) => times.has(write.acceptTime) && log.drop(write)));
    // They may have pruned earlier writes, so everything that is not known to be replicated moves.
    // The claim to the replicated ones stays, and repair restores any that were pruned. Otherwise this replica would
    // pass `formerStamps` on without them, and peers that lack them would serve the sessions that need them.
    return after;
  }

  /** The accept time up to which some trusted peer has the writes of this origin. */
  get #replicated(): number {
    return Math.max(0, ...this.#stranded.vectors.map((seen) => seen.get(this.#parts.self)));
  }

  /**
   * Lists the dropped writes. A put or delete among them may have pruned writes of any origin before the restriction
   * began. This replica would claim those without having them or their replacement, so it pulls the log again.
   */
  #dropped(writes: readonly Write<Op>[]): void {
    const { log, members, resetPulls, trust } = this.#parts;
    const rest = { rule: 'inapplicable', winner: null, concurrent: 'unknown' } as const;
    for (const write of writes.filter(({ key }) => !key.startsWith(REVISION_KEYS)))
      log.ledger.add({ key: write.key, lost: nameOf(write), operation: write.operation, ...rest });
    // A transfer in progress may have delivered writes that a dropped one pruned on arrival, and would claim them at its end.
    resetPulls();
    if (!writes.some(({ operation }) => log.rules.machine.isBlind(operation))) return;
    for (const [origin, time] of [...log.seen.entries()]) {
      // Its own writes and those of its downstream replicas come from here, so no peer could restore such a claim. Nor
      // could it restore the claim to stranded writes. Those claims stay, and background repair restores what was pruned.
      const isElsewhere = this.#stranded.vectors.some((seen) => seen.covers(origin, time));
      const comesFromHere = trust?.own()?.isTrustedFor(origin) !== false;
      if (!comesFromHere && (isElsewhere || !members.hasEnded(origin)))
        log.lowerSeen(origin, log.baseVector.get(origin));
    }
    members.forgetAttestations();
  }
}

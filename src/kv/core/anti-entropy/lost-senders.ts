import { type Origin, replicaIdOf } from '../../../base/ids.js';
import type { Retention } from '../compaction/retention.js';
import type { Membership } from '../membership/membership.js';
import type { AcceptClock } from '../time/clock.js';
import type { Transfers } from './transfers.js';

/** How long the members have to complete the transfer of a sender that has ended, unless all have reported by then. */
const ENDED_WAIT_MS = 30_000;

interface LostSendersParts {
  readonly members: Membership;
  readonly clock: AcceptClock;
  readonly retention: Retention;
  readonly transfers: Transfers;
}

/** Decides when the rest of an interrupted transfer can no longer be expected. */
export class LostSenders {
  readonly #parts: LostSendersParts;
  /** The uptime at which each sender was first found ended in this run. */
  readonly #endedAt = new Map<Origin, number>();

  /** `stored` are the senders of the transfers on disk. A replica that runs only briefly must not begin their wait anew. */
  constructor(parts: LostSendersParts, stored: readonly Origin[]) {
    this.#parts = parts;
    for (const sender of stored) this.#hasLongEnded(sender);
  }

  /** True if the sender was retired or replaced, or the horizon has passed since its last batch arrived at this uptime. */
  isLost(sender: Origin, arrivedAt: number): boolean {
    const { retention } = this.#parts;
    return retention.uptime - arrivedAt >= (retention.horizon.ms ?? Number.POSITIVE_INFINITY) || this.hasEnded(sender);
  }

  /** True if the sender was retired or replaced, and the other members have had the time to complete its transfer. */
  hasEnded(sender: Origin): boolean {
    const { members, clock } = this.#parts;
    return this.#hasLongEnded(sender) || (members.hasEnded(sender) && members.stable(clock.latest) > 0);
  }

  /** True if all peers that have sent the hidden writes of this origin have ended, or the origin is gone for good. */
  hasLostSources(origin: Origin): boolean {
    const { members, transfers } = this.#parts;
    if (!members.hasMember(replicaIdOf(origin)) && this.#hasLongEnded(origin)) return true;
    const senders = transfers.unfinished.filter(({ received }) => received.has(origin)).map(({ from }) => from);
    return (senders.length > 0 ? senders : [origin]).every((sender) => this.#hasLongEnded(sender));
  }

  /**
   * An absent member may have the rest of the transfer, but the received writes would stay hidden for as long as it is away.
   * A successor that still has the data continues the transfer, and is its sender from then on.
   */
  #hasLongEnded(sender: Origin): boolean {
    const { members, retention } = this.#parts;
    if (!members.hasEnded(sender)) return false;
    const since = this.#endedAt.get(sender) ?? retention.uptime;
    this.#endedAt.set(sender, since);
    return retention.uptime - since >= ENDED_WAIT_MS;
  }
}

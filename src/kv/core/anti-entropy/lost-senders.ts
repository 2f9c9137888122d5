import { type Origin, replicaIdOf } from '../../../base/ids.js';
import type { Membership } from '../membership/membership.js';

/** How long the members have to complete the transfer of a retired sender, unless all have reported by then. */
const RETIRED_WAIT_MS = 30_000;

interface LostSendersParts {
  readonly members: Membership;
  /** True if every member has reported under the current view. */
  readonly haveAllReported: () => boolean;
  readonly uptime: () => number;
}

/** Decides when the rest of an interrupted transfer can no longer be expected, because its sender has ended. */
export class LostSenders {
  readonly #parts: LostSendersParts;
  /** For each origin, the peer that last sent its writes without completing the transfer. It is not stored. */
  readonly #senders = new Map<Origin, Origin>();
  /** The uptime at which each retired sender was first asked about. */
  readonly #retiredAt = new Map<Origin, number>();

  constructor(parts: LostSendersParts) {
    this.#parts = parts;
  }

  /** Records that a batch with writes of `origin` came from `sender`. */
  received(origin: Origin, sender: Origin): void {
    this.#senders.set(origin, sender);
  }

  isLost(sender: Origin): boolean {
    const { members, haveAllReported } = this.#parts;
    return (members.hasEnded(sender) && haveAllReported()) || this.#isLongRetired(sender);
  }

  /** True if the origin, or the peer that relayed its writes, has been retired for a while. */
  isRetiredSourceOf(origin: Origin): boolean {
    return this.#isLongRetired(origin) || this.#isLongRetired(this.#senders.get(origin) ?? origin);
  }

  /**
   * An absent member may have the rest of the transfer, but the received writes would stay hidden for as long as it is away.
   * A retired replica that has returned completes the transfer itself.
   */
  #isLongRetired(sender: Origin): boolean {
    const { members, uptime } = this.#parts;
    if (!members.isRetired(sender) || members.hasMember(replicaIdOf(sender))) return false;
    const since = this.#retiredAt.get(sender) ?? uptime();
    this.#retiredAt.set(sender, since);
    return uptime() - since >= RETIRED_WAIT_MS;
  }
}

import type { ReplicaId } from '../../../base/ids.js';
import type { Peers } from '../log/milestones.js';
import type { Membership } from './membership.js';

/** While writes continue, a replica pulls from each peer more often than this. */
const CURRENT_MS = 300_000;

interface CurrentPeersParts {
  readonly members: Membership;
  /** See `ReplicaConfig.peers`. */
  readonly linked: Iterable<string>;
  readonly uptime: () => number;
}

/** Tracks whether the peers keep up with this replica's writes. Such peers have no use for milestones. */
export class CurrentPeers {
  readonly #parts: CurrentPeersParts;
  /** The uptime at which each peer was last found current; null if it has lagged since. */
  readonly #currentAt = new Map<string, number | null>();

  constructor(parts: CurrentPeersParts) {
    this.#parts = parts;
  }

  /** Records that the peer has, or is about to get, all of this replica's writes. */
  caughtUp(peer: ReplicaId): void {
    this.#currentAt.set(peer, this.#parts.uptime());
  }

  /** Records that the peer has answered. It may lack the last few writes, which says nothing on a busy replica. */
  answered(peer: ReplicaId): void {
    if (this.#currentAt.get(peer) !== null) this.caughtUp(peer);
  }

  /** Records that the peer is unreachable, or needs more than one batch. */
  lags(peer: ReplicaId): void {
    this.#currentAt.set(peer, null);
  }

  get standing(): Peers {
    const uptime = this.#parts.uptime();
    const heardAt = Math.min(this.#heardAt(this.#parts.linked), this.#heardAt(this.#currentAt.keys()));
    if (heardAt === Number.POSITIVE_INFINITY) return { pace: 'none', heardAt, uptime };
    return { pace: heardAt > uptime - CURRENT_MS ? 'current' : 'lagging', heardAt, uptime };
  }

  /** The uptime since which all of these peers have been found current, except retired ones. Infinite without any. */
  #heardAt(peers: Iterable<string>): number {
    const { members } = this.#parts;
    let heardAt = Number.POSITIVE_INFINITY;
    for (const peer of peers) {
      const isRetired = members.latestOf(peer as ReplicaId) > 0 && !members.hasMember(peer as ReplicaId);
      if (!isRetired) heardAt = Math.min(heardAt, this.#currentAt.get(peer) ?? Number.NEGATIVE_INFINITY);
    }
    return heardAt;
  }
}

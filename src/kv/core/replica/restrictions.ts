import { type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import { type Refused, refused } from '../../../base/outcome.js';
import type { UpdateNotice } from '../messages/messages.js';
import type { VersionVector } from '../model/version-vector.js';
import type { RestrictedPeers } from '../restricted/restricted-peers.js';
import type { Stranded } from '../restricted/stranded.js';
import { newsWithin, partOf, type ReplicaRestrictions } from '../restricted/trust.js';

/** The writes that a restriction keeps apart from one of two neighbours. */
export interface Blocked {
  /** The numbers of stranded writes that this replica has and the peer lacks, and the other way round. */
  readonly strandedHere: number;
  readonly strandedThere: number;
  /** The replicas whose writes the peer has, and that reach this replica by no other link. */
  readonly cutOff: readonly ReplicaId[];
}

interface RestrictionsParts<Op, Value> {
  readonly restricted: RestrictedPeers<Op>;
  readonly stranded: Stranded<Op, Value>;
  /** Discards the progress of the pulls from a peer. */
  readonly forget: (peer: ReplicaId) => void;
  readonly isReceiving: () => boolean;
  readonly observe: (now: number) => void;
}

/** Tells the driver how far each peer is trusted, and what a restriction holds back. */
export class Restrictions<Op, Value> {
  readonly #parts: RestrictionsParts<Op, Value>;

  constructor(parts: RestrictionsParts<Op, Value>) {
    this.#parts = parts;
  }

  /** The restrictions of another replica; null if it is fully trusted. */
  of(peer: ReplicaId): ReplicaRestrictions | null {
    return this.#parts.restricted.restrictionsOf(peer);
  }

  /** True unless this replica's own restrictions forbid the key. */
  mayWrite(key: string): boolean {
    return this.#parts.restricted.own?.mayWrite(key) !== false;
  }

  /** Trusts a restricted peer fully until one pull from it is complete, so that its stranded writes arrive. */
  acceptFrom(peer: ReplicaId, now: number): void {
    const { restricted, observe, forget } = this.#parts;
    observe(now);
    // It is null for a peer that is unrestricted, or accepted already.
    if (this.of(peer)?.isRevoked !== false) return;
    restricted.accept(peer);
    forget(peer);
  }

  /** The peers whose writes are being accepted. */
  get accepted(): readonly ReplicaId[] {
    return this.#parts.restricted.accepted;
  }

  /** What a restriction keeps from this replica, or from the peer. */
  blockedWith(peer: ReplicaId, now: number): Blocked {
    const { restricted, stranded, observe, isReceiving } = this.#parts;
    observe(now);
    const cutOff = isReceiving() ? [] : restricted.cutOffBy(peer);
    return { strandedHere: stranded.countFor(peer), strandedThere: restricted.strandedAt(peer), cutOff };
  }

  /** The refusal for a peer whose permissions were revoked; null if they were not. */
  revoked(peer: ReplicaId): Refused | null {
    if (this.of(peer)?.isRevoked !== true) return null;
    return refused('ERR_DENIED', `the permissions of replica ${peer} were revoked`);
  }

  /** Keeps the origins for which the peer is trusted. */
  trusted(peer: ReplicaId, claims: VersionVector): VersionVector {
    const restrictions = this.of(peer);
    return restrictions === null ? claims : partOf(claims, restrictions);
  }

  /** Keeps the part of an update notice for which the peer is trusted. */
  trustedNews(news: UpdateNotice): UpdateNotice {
    const restrictions = this.of(replicaIdOf(news.from));
    if (restrictions === null) return news;
    this.#parts.restricted.hearNews(replicaIdOf(news.from), news.fresh);
    return newsWithin(news, restrictions);
  }
}

import { isQuarantineId, isSameReplica, type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import { ORIGINS_MAX } from '../../../base/limits.js';
import { beforeGaps } from '../log/gaps.js';
import { type Membership, newestOf } from '../membership/membership.js';
import type { Gap } from '../messages/gap.js';
import type { PullRequest } from '../messages/messages.js';
import { VersionVector } from '../model/version-vector.js';
import type { ReplicaRestrictions, Trust } from './trust.js';

/** How long an acceptance waits for its pull, in milliseconds of uptime. */
export const ACCEPTANCE_MS = 3_600_000;
/** How long writes that a restricted peer has shown may take to arrive by another link. */
const DETOUR_MS = 10_000;

interface RestrictedPeersParts<Op> {
  readonly trust: Trust<Op> | null;
  readonly self: Origin;
  readonly seen: () => VersionVector;
  readonly members: () => Membership;
  readonly uptime: () => number;
}

interface Heard {
  /** The peer's whole vector. None of it is believed, beyond what the peer is trusted for. */
  readonly vector: VersionVector;
  /** The number of stranded writes that it has reported. */
  readonly stranded: number;
  /** The writes that it had and this replica lacked, at the uptime `at`; null if there were none. */
  readonly ahead: { readonly vector: VersionVector; readonly at: number } | null;
}

interface Acceptance {
  /** The uptime at which it ends. */
  readonly until: number;
  /** The number of records on the peer. A later one, such as a revocation, ends the acceptance. */
  readonly records: number;
  /** True to fetch everything. See `heldBefore`. */
  readonly fetchesAll: boolean;
}

/** True if the vector has no origin but the requester's, as `heldBefore` has for an acceptance that fetches everything. */
export function holdsOnlyOwn(held: VersionVector, requester: Origin): boolean {
  return held.size <= Number(held.has(requester));
}

/** True for a request of such an acceptance, up to the end of its snapshot. */
export function asksForEverything({ from, seen, resume }: PullRequest): boolean {
  return resume?.target.size === 0 && holdsOnlyOwn(resume.received, from) && !holdsOnlyOwn(seen, from);
}

/** What this replica's restricted peers hold beyond what it takes from them, and whose writes the CA has accepted. */
export class RestrictedPeers<Op> {
  readonly #parts: RestrictedPeersParts<Op>;
  readonly #heard = new Map<ReplicaId, Heard>();
  /** The peers that are fully trusted for one pull. */
  readonly #accepted = new Map<ReplicaId, Acceptance>();

  constructor(parts: RestrictedPeersParts<Op>) {
    this.#parts = parts;
  }

  /** The restrictions that apply to a peer now; null if it is fully trusted. */
  restrictionsOf(peer: ReplicaId): ReplicaRestrictions | null {
    const restrictions = this.#parts.trust?.restrictionsOf(peer) ?? null;
    return restrictions?.isRevoked === false && this.isAccepted(peer) ? null : restrictions;
  }

  /** True if the peer is restricted, whether or not its writes are being accepted. */
  has(peer: ReplicaId): boolean {
    return this.#parts.trust?.restrictionsOf(peer) != null;
  }

  /** The restrictions of this replica; null if it has none. */
  get own(): ReplicaRestrictions | null {
    return this.#parts.trust?.own() ?? null;
  }

  /** True if peers believe what this replica says about the origin. */
  speaksFor(origin: Origin): boolean {
    return this.#parts.trust?.own()?.isTrustedFor(origin) !== false;
  }

  accept(peer: ReplicaId): void {
    const { trust, seen, uptime } = this.#parts;
    const { vector = new VersionVector(), stranded = 0 } = this.#heard.get(peer) ?? {};
    const others = vector.filtered((origin) => trust?.restrictionsOf(peer)?.isTrustedFor(origin) === false);
    const fetchesAll = stranded > 0 && seen().dominates(others);
    this.#accepted.set(peer, { until: uptime() + ACCEPTANCE_MS, records: this.#recordsOn(peer), fetchesAll });
  }

  /**
   * The writes that a pull from the peer need not deliver. An accepted pull also fetches those in gaps, and everything if
   * the peer has stranded writes although this replica covers its vector. Any other pull fetches those in `refilled`.
   */
  heldBefore(peer: ReplicaId, gaps: readonly Gap[], refilled: readonly Gap[]): VersionVector {
    const { self, seen } = this.#parts;
    if (!this.isAccepted(peer)) return beforeGaps(seen(), refilled);
    if (this.#accepted.get(peer)?.fetchesAll !== true) return beforeGaps(seen(), gaps);
    return seen().filtered((origin) => origin === self);
  }

  isAccepted(peer: ReplicaId): boolean {
    const acceptance = this.#accepted.get(peer);
    return (
      acceptance !== undefined &&
      acceptance.until > this.#parts.uptime() &&
      acceptance.records === this.#recordsOn(peer)
    );
  }

  #recordsOn(peer: ReplicaId): number {
    return this.#parts.trust?.records?.on(peer).length ?? 0;
  }

  get accepted(): readonly ReplicaId[] {
    return [...this.#accepted.keys()].filter((peer) => this.isAccepted(peer));
  }

  /** Ends an acceptance, because all writes of the peer are claimed. */
  complete(peer: ReplicaId): void {
    this.#accepted.delete(peer);
    this.#heard.delete(peer);
  }

  /** Records the vector of a batch, with its count of stranded writes. */
  hear(peer: ReplicaId, vector: VersionVector, stranded: number): void {
    const ahead = this.#heard.get(peer)?.ahead ?? null;
    // The peer may have lost its disk since.
    const earlier = ahead && { ...ahead, vector: ahead.vector.meet(vector) };
    const isLacking = earlier !== null && this.#unreached(peer, earlier.vector).length > 0;
    this.#heard.set(peer, { vector, stranded, ahead: isLacking ? earlier : { vector, at: this.#parts.uptime() } });
  }

  /** Records the entries of an update notice. No pull follows one that has only writes of other origins. */
  hearNews(peer: ReplicaId, fresh: VersionVector): void {
    const { vector = new VersionVector(), stranded = 0 } = this.#heard.get(peer) ?? {};
    if (vector.sizeWith(fresh) <= ORIGINS_MAX) this.hear(peer, vector.join(fresh), stranded);
  }

  /** The origins that the peer is known to have. */
  originsOf(peer: ReplicaId): readonly Origin[] {
    return Array.from(this.#heard.get(peer)?.vector.entries() ?? [], ([origin]) => origin);
  }

  /** The possible members that only restricted peers have reported, as after the loss of the local disk. */
  get strangers(): readonly Origin[] {
    const { members, self } = this.#parts;
    const isStranger = (origin: Origin): boolean =>
      members().latestOf(replicaIdOf(origin)) === 0 && !isQuarantineId(replicaIdOf(origin));
    const known = [...this.#heard.keys()].filter((peer) => this.restrictionsOf(peer)?.isRevoked === false);
    const origins = known.flatMap((peer) => this.originsOf(peer)).filter(isStranger);
    const all = new VersionVector(origins.map((origin) => [origin, 0]));
    return [...newestOf(self, all).values()].filter((origin) => origin !== self);
  }

  /** The number of writes that the peer has reported as stranded there. */
  strandedAt(peer: ReplicaId): number {
    return this.#parts.trust?.restrictionsOf(peer)?.isRevoked === false ? (this.#heard.get(peer)?.stranded ?? 0) : 0;
  }

  /** The replicas whose writes the peer has had for a while, and that no other link has delivered. */
  cutOffBy(peer: ReplicaId): readonly ReplicaId[] {
    const ahead = this.#heard.get(peer)?.ahead ?? null;
    if (ahead === null || this.#parts.uptime() - ahead.at < DETOUR_MS) return [];
    return this.#unreached(peer, ahead.vector);
  }

  #unreached(peer: ReplicaId, vector: VersionVector): readonly ReplicaId[] {
    const { self, seen, members } = this.#parts;
    const restrictions = this.restrictionsOf(peer);
    const lacking = Array.from(seen().missing(vector)?.entries() ?? [], ([origin]) => origin);
    // The writes of an ended origin are stranded instead.
    const isLive = (origin: Origin): boolean =>
      !members().hasEnded(origin) && !isQuarantineId(replicaIdOf(origin)) && !isSameReplica(origin, self);
    const others = lacking.filter((origin) => restrictions?.isTrustedFor(origin) === false && isLive(origin));
    return [...new Set(others.map(replicaIdOf))];
  }
}

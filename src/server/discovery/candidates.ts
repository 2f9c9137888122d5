import { type Address, formatAddress, isSameAddress } from '../../base/address.js';
import { BaristaError, messageOf } from '../../base/errors.js';
import { incarnationOf, type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import type { Log } from '../../base/log.js';
import { type Done, promised } from '../../base/outcome.js';
import { printable } from '../../base/printable.js';
import { backoffMs } from '../../base/retry/backoff.js';
import type { Clock, Timers } from '../../base/time.js';
import { retiredPeersOf } from '../../kv/core/membership/retired-peers.js';
import type { LinkRequest, Status } from '../../kv/core/messages/admin.js';
import type { ReachedPeer } from '../../kv/driver/link-keeper.js';

/** Discovery adds no link at a replica that has this many, apart from those to retired replicas. */
export const DISCOVERY_LINKS_MAX = 32;
/** The most announced addresses that are remembered, in all and from one machine. */
export const CANDIDATES_MAX = 256;
export const CANDIDATES_PER_HOST_MAX = 16;
/** The most candidates that are examined concurrently. One machine gets one of these at a time. */
export const PROBES_MAX = 8;
const TIMEOUT_MS = 3_000;
/** For how long the announcements of a candidate that failed are ignored. It doubles each time, up to the maximum. */
const RETRY_MS = 500;
const RETRY_MS_MAX = 60_000;
/** The shortest time between two warnings about candidates, which anyone on the network can cause. */
const WARNING_MS_MIN = 10_000;
/** For how long the status reports that a replica was not linked because of the limit. */
const NOTICE_MS = 180_000;

/** A replica's links, as discovery needs them. */
export interface DiscoveryLinks {
  /** The number of links, apart from those to retired replicas. */
  count(): number;
  /** A link that has not been used yet is not failing. */
  to(peer: ReplicaId): { readonly address: Address; readonly isFailing: boolean } | undefined;
  /** True if the peer was unlinked by an operator, retired or revoked. */
  isExcluded(peer: ReplicaId): boolean;
  /** See `LinkKeeper.isCopy`. */
  readonly isCopy?: boolean;
  /** See `Driver.knows`. */
  knows(origin: Origin): boolean;
  /** Returns why the peer's data must not mix with this replica's; null if it may. */
  refusalOf(theirs: Status): BaristaError | null;
  /** Links the peer, or changes the address of its link. */
  add(request: LinkRequest, done: Done<void>): void;
}

export interface CandidatesParts {
  readonly cluster: string;
  readonly origin: () => Origin;
  readonly links: DiscoveryLinks;
  /** Connects to an address. Calls fail unless the certificate there is from the CA, and names `id`. */
  readonly reach: (address: Address, id: ReplicaId) => ReachedPeer;
  /** Finds the address under which a peer at `peer` can reach this replica. */
  readonly reachedFrom: (peer: Address, done: Done<Address>) => void;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
}

interface Candidate {
  readonly id: ReplicaId;
  readonly address: Address;
  state: 'waiting' | 'probing' | 'failed';
  failures: number;
  retryAt: number;
}

/** Examines the announced addresses, and links the replicas that their certificates prove to be there. */
export class Candidates {
  readonly #parts: CandidatesParts;
  /** In the order of their first announcements. */
  readonly #all = new Map<string, Candidate>();
  readonly #open = new Set<ReachedPeer>();
  #warnedAt = Number.NEGATIVE_INFINITY;
  #fullAt = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  constructor(parts: CandidatesParts) {
    this.#parts = parts;
  }

  get notices(): readonly string[] {
    if (this.#parts.clock.now() - this.#fullAt > NOTICE_MS) return [];
    return [
      `discovery links no more replicas, because this replica has ${DISCOVERY_LINKS_MAX} links. Retire the replicas that are gone, or link others with barista link`,
    ];
  }

  heard(id: ReplicaId, address: Address): void {
    if (!this.#isWanted(id, address)) return;
    const key = keyOf(id, address);
    const known = this.#all.get(key);
    if (known === undefined) {
      if (this.#makeRoom(address.host)) this.#all.set(key, { id, address, state: 'waiting', failures: 0, retryAt: 0 });
    } else if (known.state === 'failed' && this.#parts.clock.now() >= known.retryAt) known.state = 'waiting';
    this.#probeNext();
  }

  close(): void {
    this.#isClosed = true;
    for (const reached of this.#open) reached.close();
  }

  #isWanted(id: ReplicaId, address: Address): boolean {
    const { links, origin } = this.#parts;
    if (this.#isClosed || id === replicaIdOf(origin()) || links.isExcluded(id)) return false;
    const link = links.to(id);
    return link === undefined || link.isFailing || !isSameAddress(link.address, address);
  }

  /** Forgets the oldest candidate if a limit is reached, so that false announcements do not block later true ones. */
  #makeRoom(host: string): boolean {
    const all = [...this.#all.values()];
    const ofHost = all.filter(({ address }) => address.host === host);
    const among = ofHost.length >= CANDIDATES_PER_HOST_MAX ? ofHost : all.length >= CANDIDATES_MAX ? all : null;
    if (among === null) return true;
    const oldest = among.find(({ state }) => state === 'failed') ?? among.find(({ state }) => state === 'waiting');
    return oldest !== undefined && this.#all.delete(keyOf(oldest.id, oldest.address));
  }

  #probeNext(): void {
    const all = [...this.#all.values()];
    const busy = new Set(all.filter(({ state }) => state === 'probing').map(({ address }) => address.host));
    for (const candidate of all) {
      if (this.#isClosed || busy.size >= PROBES_MAX) return;
      if (candidate.state !== 'waiting' || busy.has(candidate.address.host)) continue;
      busy.add(candidate.address.host);
      candidate.state = 'probing';
      void this.#probe(candidate)
        .then(
          () => this.#all.delete(keyOf(candidate.id, candidate.address)),
          (thrown) => this.#failed(candidate, thrown),
        )
        .then(() => this.#probeNext());
    }
  }

  async #probe({ id, address }: Candidate): Promise<void> {
    const { links, origin, reachedFrom, log } = this.#parts;
    if (!this.#isWanted(id, address) || (await this.#isAtLinkedAddress(id))) return;
    await this.#withPeer(id, address, async (reached, status) => {
      this.#checkLinkable(id, status);
      const [own, at] = [origin(), await promised<Address>((done) => reachedFrom(address, done))];
      // The peer links first. It refuses if its operator has unlinked this replica, and then neither has a link.
      const back = { peer: replicaIdOf(own), address: at, incarnation: incarnationOf(own), by: 'peer' } as const;
      await promised<void>((done) =>
        reached.link({ ...back, ...(links.knows(status.origin) && { knowsRecipient: true }) }, TIMEOUT_MS, done),
      );
      if (!this.#isWanted(id, address)) return;
      // Other probes may have added links meanwhile.
      this.#checkLinkable(id, status);
      await promised<void>((done) => links.add({ peer: id, address, incarnation: incarnationOf(status.origin) }, done));
      log.info({ peer: id }, `discovered replica ${printable(id)} at ${formatAddress(address)}, and linked it`);
    });
  }

  /**
   * True if a link that seems to work does. A peer with two addresses announces both, but one that lost power and
   * returned at another address has left a connection that fails only at its next use.
   */
  async #isAtLinkedAddress(id: ReplicaId): Promise<boolean> {
    const link = this.#parts.links.to(id);
    return link?.isFailing === false && this.#withPeer(id, link.address, async () => true).catch(() => false);
  }

  async #withPeer<T>(
    id: ReplicaId,
    at: Address,
    work: (reached: ReachedPeer, status: Status) => Promise<T>,
  ): Promise<T> {
    if (this.#isClosed) throw new BaristaError('ERR_CLOSED', 'the replica was closed');
    const reached = this.#parts.reach(at, id);
    this.#open.add(reached);
    try {
      const status = await promised<Status>((done) => reached.status(TIMEOUT_MS, done));
      const found = replicaIdOf(status.origin);
      if (found !== id) throw BaristaError.of('ERR_IDENTITY', `the replica there is ${found}`);
      return await work(reached, status);
    } finally {
      this.#open.delete(reached);
      reached.close();
    }
  }

  #checkLinkable(id: ReplicaId, theirs: Status): void {
    const { links, origin, clock } = this.#parts;
    const own = replicaIdOf(origin());
    const retired = retiredPeersOf(theirs);
    if (retired.has(own)) throw new BaristaError('ERR_NOT_LINKED', `replica ${own} was retired`);
    if (links.isCopy === true && links.to(id) === undefined && !theirs.seen.has(origin()))
      throw new BaristaError(
        'ERR_NOT_LINKED',
        `replica ${own} is a copy under a new ID, so an operator must name its first peer`,
      );
    const refusal = links.refusalOf(theirs);
    if (refusal !== null) throw refusal;
    const others = theirs.links.filter(({ peer }) => peer !== own && !retired.has(peer));
    const isFull = links.to(id) === undefined && links.count() >= DISCOVERY_LINKS_MAX;
    const isTheirsFull = others.length >= DISCOVERY_LINKS_MAX && !theirs.links.some(({ peer }) => peer === own);
    if (isFull) this.#fullAt = clock.now();
    if (!isFull && !isTheirsFull) return;
    throw new BaristaError('ERR_OVERLOADED', `replica ${isFull ? own : id} has ${DISCOVERY_LINKS_MAX} links`);
  }

  #failed(candidate: Candidate, thrown: unknown): void {
    const { clock, log } = this.#parts;
    const now = clock.now();
    candidate.state = 'failed';
    candidate.retryAt = now + backoffMs(RETRY_MS, candidate.failures, RETRY_MS_MAX);
    candidate.failures += 1;
    if (this.#isClosed || candidate.failures > 1 || now - this.#warnedAt < WARNING_MS_MIN) return;
    this.#warnedAt = now;
    const peer = formatAddress(candidate.address);
    log.warn({ peer }, printable(`replica ${candidate.id}, announced at ${peer}, is not linked: ${messageOf(thrown)}`));
  }
}

function keyOf(id: ReplicaId, address: Address): string {
  return `${formatAddress(address)} ${id}`;
}

import { type Address, isSameAddress } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { type Origin, originOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { LinkRequest, ThrottleRequest } from '../core/messages/admin.js';
import { VersionVector } from '../core/model/version-vector.js';
import type { KvOperation } from '../machine/kv.js';
import type { Link } from './link/link.js';
import { heldBy, isRetiredPeer } from './observation.js';
import type { StepContext } from './step-context.js';

interface NeighboursParts extends StepContext {
  /** No other part changes this map. */
  readonly links: Map<ReplicaId, Link<KvOperation>>;
  /** See `Driver.peers`. */
  readonly peers: Set<string>;
  readonly openLink: (peer: ReplicaId, address: Address) => Link<KvOperation>;
  /** Called before a link to the peer opens, when any former one has closed. */
  readonly onLinking: (peer: ReplicaId) => void;
  readonly onUnlinked: (peer: ReplicaId) => void;
}

/** Opens and closes the links to the replica's neighbours. */
export class Neighbours {
  readonly #parts: NeighboursParts;
  #members: readonly Origin[] = [];
  /** The members at the last `noteLosses`. */
  #holders: readonly Origin[];

  constructor(parts: NeighboursParts) {
    this.#parts = parts;
    this.#holders = parts.current.replica.status.members;
  }

  /** Links a peer, or moves its link to another address. Answers once the new member is durable. */
  link({ peer, address, incarnation }: LinkRequest, done: Done<void>): void {
    const { current, links, peers, settings, outage, gate } = this.#parts;
    if (peer === current.replica.id) {
      const advice = 'Name another replica.';
      return done(fail(new BaristaError('ERR_IDENTITY', `replica ${peer} cannot be its own peer`, { advice })));
    }
    const old = links.get(peer);
    if (old === undefined && links.size >= settings.linksMax) {
      const details = { advice: 'Remove a link first: barista unlink.', reason: 'limit-reached' } as const;
      return done(
        fail(new BaristaError('ERR_OVERLOADED', `a replica has at most ${settings.linksMax} links`, details)),
      );
    }
    // The storage cannot record a member until it has rolled back.
    if (incarnation !== null && outage.ofReads !== null) return done(fail(outage.ofReads));
    // A failing disk cannot record the member, and needs the link all the more. A later sync records it.
    if (incarnation !== null && !outage.isRecent) current.replica.meet(originOf(peer, incarnation));
    gate.changed('claims');
    if (old === undefined || !isSameAddress(old.address, address)) {
      links.delete(peer);
      old?.close();
      this.#parts.onLinking(peer);
      peers.add(peer);
      links.set(peer, this.#parts.openLink(peer, address));
    } else old.schedule.retry();
    gate.answer(done, succeed(undefined));
  }

  unlink(peer: ReplicaId): void {
    const { links, peers, onUnlinked } = this.#parts;
    const link = links.get(peer);
    links.delete(peer);
    peers.delete(peer);
    onUnlinked(peer);
    link?.close();
  }

  /** Changes the throttle of a link, or of that to the hub. The throttle of a former link can still be lifted. */
  throttle({ peer, ...change }: ThrottleRequest): Outcome<void> {
    const { limits, links, peers, current } = this.#parts;
    if (limits === undefined) return fail(new BaristaError('ERR_UNKNOWN_METHOD', 'this replica has no throttles'));
    if (peer !== null && !peers.has(peer) && limits.of(peer)?.isSet !== true) {
      const advice = 'Name a replica that `barista status` lists as a link.';
      return fail(
        new BaristaError('ERR_NOT_LINKED', `replica ${current.replica.id} has no link to replica ${peer}`, { advice }),
      );
    }
    const link = peer === null ? undefined : links.get(peer);
    const wasPaused = link?.contact.refusal != null;
    const outcome = limits.change(peer, change);
    if (link !== undefined && wasPaused !== (link.contact.refusal !== null)) link.pauseChanged();
    return outcome;
  }

  close(): void {
    const links = [...this.#parts.links.values()];
    this.#parts.links.clear();
    for (const link of links) link.close();
  }

  /** Makes idle links pull again. */
  wake(): void {
    for (const link of this.#parts.links.values()) link.schedule.wake();
  }

  /** Wakes idle links if the membership has changed. */
  noteMembers(): void {
    const { current } = this.#parts;
    this.noteLosses();
    if (this.#members !== current.replica.status.members) this.wake();
    this.#members = current.replica.status.members;
  }

  /** A neighbour that was retired, emptied or restored may have had the only other copy of this replica's writes. */
  noteLosses(): void {
    const { current, links, outage } = this.#parts;
    const core = current.replica;
    const before = this.#holders;
    if (before === core.status.members || outage.isRecent) return;
    this.#holders = core.status.members;
    if (!before.some((member) => links.has(replicaIdOf(member)) && core.membership.hasEnded(member))) return;
    core.recountDelivery(heldBy(core, links.values()).reduce((all, held) => all.join(held), new VersionVector()));
  }

  /** See `LinkSteps.isRevoked`. */
  isRevoked(peer: ReplicaId): boolean {
    return this.#parts.current.replica.restrictions.revoked(peer) !== null;
  }

  /** See `LinkSteps.isRetired`. */
  isRetired(peer: ReplicaId): boolean {
    return isRetiredPeer(this.#parts.current.replica, peer);
  }

  /** The link to `peer`, or the error that there is none. */
  linkTo(peer: ReplicaId): Link<KvOperation> | BaristaError {
    const { links, current } = this.#parts;
    const link = links.get(peer);
    return link ?? new BaristaError('ERR_NOT_LINKED', `replica ${current.replica.id} has no link to replica ${peer}`);
  }
}

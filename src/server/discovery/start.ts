import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { retiredPeersOf } from '../../kv/core/membership/retired-peers.js';
import type { Status } from '../../kv/core/messages/admin.js';
import type { Driver } from '../../kv/driver/driver.js';
import type { LinkKeeper } from '../../kv/driver/link-keeper.js';
import { reachedFrom } from '../reached-from.js';
import { NAME_BYTES_MAX } from './announcements.js';
import type { CandidatesParts, DiscoveryLinks } from './candidates.js';
import { Discovery } from './discovery.js';

interface Checked {
  readonly id: string;
  readonly cluster: string;
  readonly listen: Address | null;
  readonly tls?: object | null;
}

interface ReplicaParts extends Omit<CandidatesParts, 'links' | 'reachedFrom'> {
  readonly driver: Driver;
  readonly keeper: LinkKeeper;
  readonly isRevoked: (peer: ReplicaId) => boolean;
}

/** Throws ERR_OPTION if a replica with these options cannot use discovery. */
export function checkDiscovery({ id, cluster, listen, tls }: Checked): void {
  if (tls == null) {
    const advice = 'Start it with --join FILE or --tls-cert FILE (library: join or tls).';
    const message = 'discovery requires certificates, because anyone on the network can send an announcement';
    throw new BaristaError('ERR_OPTION', message, { advice });
  }
  if (listen === null) throw new BaristaError('ERR_OPTION', 'discover requires listen: peers connect to this replica');
  if (Math.max(Buffer.byteLength(id), Buffer.byteLength(cluster)) > NAME_BYTES_MAX) {
    throw new BaristaError(
      'ERR_OPTION',
      `discovery requires an ID and a cluster name of at most ${NAME_BYTES_MAX} bytes`,
    );
  }
}

/** Returns why discovery must not link the replica with this status; null if it may. */
export function refusalOfDiscovered(driver: Driver, theirs: Status): BaristaError | null {
  return driver.unrelated.check(theirs, { isDiscovered: true }) ?? splitError(driver, theirs);
}

/**
 * Refuses a replica that has never synced with this one, if either has retired a member of the other. A site that
 * `barista hub restore` has made has retired the lost replicas, and they may still be running.
 */
function splitError(driver: Driver, theirs: Status): BaristaError | null {
  if (driver.knows(theirs.origin) || theirs.seen.has(driver.feeds.core.origin)) return null;
  const retired = retiredPeersOf(theirs);
  const ids = theirs.seen.sorted().map(([origin]) => replicaIdOf(origin));
  const disputed = ids.find((id) => (retired.has(id) ? driver.hasMember(id) : driver.isRetired(id)));
  if (disputed === undefined) return null;
  const message = `only one of the two has retired replica ${disputed}, as after \`barista hub restore\`. To merge them, run barista link`;
  return new BaristaError('ERR_NOT_LINKED', message);
}

/** Starts discovery for a replica that listens on `listening`. */
export function startDiscovery(listening: Address, { driver, keeper, isRevoked, ...parts }: ReplicaParts): Discovery {
  const links: DiscoveryLinks = {
    count: () => keeper.peers.filter((peer) => !driver.isRetired(peer)).length,
    to: (peer) => {
      const link = driver.linkTo(peer);
      if (link === undefined) return undefined;
      // A peer that pushes its writes cannot be reached at the link's address.
      return { address: link.address, isFailing: link.contact.lastError !== null || link.contact.oneWay === 'in' };
    },
    isExcluded: (peer) => keeper.isUnlinked(peer) || driver.isRetired(peer) || isRevoked(peer),
    isCopy: keeper.isCopy,
    knows: (origin) => driver.knows(origin),
    refusalOf: (theirs) => refusalOfDiscovered(driver, theirs),
    add: (request, done) => keeper.linkDiscovered(request, done),
  };
  // An advertised address is for peers elsewhere, such as beyond a forwarded port.
  return new Discovery(listening, { ...parts, links, reachedFrom: (peer, done) => reachedFrom(peer, listening, done) });
}

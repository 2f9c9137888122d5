import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import type { ReplicaId } from '../../base/ids.js';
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
    add: (request, done) => keeper.linkDiscovered(request, done),
  };
  // An advertised address is for peers elsewhere, such as beyond a forwarded port.
  return new Discovery(listening, { ...parts, links, reachedFrom: (peer, done) => reachedFrom(peer, listening, done) });
}

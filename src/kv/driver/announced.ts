import type { ReplicaId } from '../../base/ids.js';
import type { VersionVector } from '../core/version-vector.js';
import type { Link } from './link.js';

type Announcer = Pick<Link<never>, 'announced' | 'pulling' | 'expects' | 'forgetAnnounced' | 'pull'>;

/** Pulls announced writes, unless a pull in flight from another neighbour should deliver the same ones. */
export function pullAnnounced(
  links: ReadonlyMap<ReplicaId, Announcer>,
  missing: (vector: VersionVector) => VersionVector | null,
): void {
  for (const link of links.values()) {
    if (link.announced === null || link.pulling) continue;
    const lacking = missing(link.announced);
    if (lacking === null) link.forgetAnnounced();
    else if (!isExpected(links, lacking)) link.pull(() => undefined);
  }
}

function isExpected(links: ReadonlyMap<ReplicaId, Announcer>, vector: VersionVector): boolean {
  for (const link of links.values()) if (link.expects(vector)) return true;
  return false;
}

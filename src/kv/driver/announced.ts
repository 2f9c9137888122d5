import type { ReplicaId } from '../../base/ids.js';
import type { VersionVector } from '../core/version-vector.js';

/** The part of a `Link` that deals with announced writes. */
interface Announcer {
  readonly announced: VersionVector | null;
  readonly pulling: boolean;
  expects(vector: VersionVector): boolean;
  forgetAnnounced(): void;
  pull(done: () => void): void;
}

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

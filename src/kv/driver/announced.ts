import type { ReplicaId } from '../../base/ids.js';
import type { VersionVector } from '../core/model/version-vector.js';
import type { Pulls } from './link/pulls.js';

interface Announcer {
  readonly pulls: Pick<Pulls<never>, 'announced' | 'isRunning' | 'expects' | 'forgetAnnounced' | 'pull'>;
}

/** Pulls announced writes, unless a pull in flight from another neighbour should deliver the same ones. */
export function pullAnnounced(
  links: ReadonlyMap<ReplicaId, Announcer>,
  missing: (vector: VersionVector) => VersionVector | null,
): void {
  for (const { pulls } of links.values()) {
    if (pulls.announced === null || pulls.isRunning) continue;
    const lacking = missing(pulls.announced);
    if (lacking === null) pulls.forgetAnnounced();
    else if (!isExpected(links, lacking)) pulls.pull(() => undefined);
  }
}

function isExpected(links: ReadonlyMap<ReplicaId, Announcer>, vector: VersionVector): boolean {
  for (const { pulls } of links.values()) if (pulls.expects(vector)) return true;
  return false;
}

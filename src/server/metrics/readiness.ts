import type { Observation, PeerObservation } from '../../kv/driver/observation.js';
import { type DiskRoom, diskFault } from './disk.js';

/** The number of writes that a replica which serves may lack, as far as it knows. */
const LACKING_MAX = 10_000;

/**
 * Says why clients are better off with another replica; null if this one serves them well. A replica that reaches no
 * peer is ready: it serves alone.
 */
export function unreadiness({ refusal, isBehind, peers }: Observation, disk: DiskRoom | null): string | null {
  if (refusal !== null) return `it takes no writes: ${refusal}`;
  const fault = disk === null ? null : diskFault(disk);
  if (fault !== null) return fault;
  if (isBehind) return `it fetches what it missed${from(peers.find(({ left }) => left > 0))}`;
  const far = peers.find(({ left }) => left > LACKING_MAX);
  if (far !== undefined) return `it fetches what it missed${from(far)}`;
  const untried = peers.find(({ isTried }) => !isTried);
  if (untried !== undefined && peers.every(({ currentAgoMs }) => currentAgoMs === null)) {
    return `it has just started, and asks ${untried.peer} what it missed`;
  }
  return null;
}

function from(peer: PeerObservation | undefined): string {
  return peer === undefined ? '' : `: about ${peer.left} more writes of replica ${peer.peer}`;
}

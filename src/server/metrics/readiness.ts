import type { Observation, PeerObservation } from '../../kv/driver/observation.js';
import { type DiskSpace, diskFault } from './disk.js';

/** The maximum number of writes that a ready replica may be known to be missing. */
const LAG_WRITES_MAX = 10_000;

/**
 * Returns why clients should prefer another replica; null if this one is ready. A replica that reaches no peer is
 * ready, since it can serve on its own.
 */
export function notReadyReason(
  { refusal, isCatchingUp, takesTraffic, peers }: Observation,
  disk: DiskSpace | null,
): string | null {
  if (refusal !== null) return `it rejects writes: ${refusal}`;
  const fault = disk === null ? null : diskFault(disk);
  if (fault !== null) return fault;
  if (!takesTraffic) return `it is catching up${from(peers.find(({ left }) => left > 0))}`;
  // The caller has asked a new replica to serve during its first sync.
  if (isCatchingUp) return null;
  const far = peers.find(({ left }) => left > LAG_WRITES_MAX);
  if (far !== undefined) return `it is catching up${from(far)}`;
  const untried = peers.find(({ isTried }) => !isTried);
  if (untried !== undefined && peers.every(({ currentAgoMs }) => currentAgoMs === null)) {
    return `it has just started, and has not synced with ${untried.peer} yet`;
  }
  return null;
}

function from(peer: PeerObservation | undefined): string {
  return peer === undefined ? '' : `: about ${peer.left} writes left from replica ${peer.peer}`;
}

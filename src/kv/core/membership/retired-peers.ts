import { compareOrigins, type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import type { Status } from '../messages/admin.js';

/**
 * The replicas that were retired and have not returned. A replica returns under a later incarnation, so it counts as
 * retired only while no incarnation in `known` is later than a retired one.
 */
export function retiredPeers(retired: Iterable<Origin>, known: Iterable<Origin>): ReadonlySet<ReplicaId> {
  const last = new Map<ReplicaId, Origin>();
  const isLatest = (origin: Origin): boolean => compareOrigins(origin, last.get(replicaIdOf(origin)) ?? origin) >= 0;
  for (const origin of retired) if (isLatest(origin)) last.set(replicaIdOf(origin), origin);
  for (const origin of known) {
    const id = replicaIdOf(origin);
    if (last.get(id) !== origin && isLatest(origin)) last.delete(id);
  }
  return new Set(last.keys());
}

/** The retired replicas according to one replica's status. */
export function retiredPeersOf({ retired, seen }: Status): ReadonlySet<ReplicaId> {
  const known = seen.sorted().map(([member]) => member);
  return retiredPeers(retired, known);
}

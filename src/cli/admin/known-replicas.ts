import { baseIdOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { promised } from '../../base/outcome.js';
import { printable } from '../../base/printable.js';
import type { Status } from '../../kv/core/messages/admin.js';
import type { ReplicaConnection } from '../../rpc/client.js';

/** The replicas that a replica's store knows as members, links or retired replicas. */
export interface KnownReplicas {
  readonly own: ReplicaId;
  readonly ids: readonly ReplicaId[];
}

export async function knownReplicas(replica: ReplicaConnection, timeoutMs: number): Promise<KnownReplicas> {
  const { origin, seen, links, retired } = await promised<Status>((done) => replica.status(timeoutMs, done));
  const ids = [
    ...[...seen.entries()].map(([one]) => replicaIdOf(one)),
    ...retired.map(replicaIdOf),
    ...links.map(({ peer }) => peer),
  ];
  return { own: replicaIdOf(origin), ids };
}

export function isKnown({ ids }: KnownReplicas, id: string): boolean {
  return ids.some((one) => one === id || baseIdOf(one) === id);
}

/** Returns a warning if the id is not known; otherwise null. */
export function unknownReplicaNote(known: KnownReplicas, id: string): string | null {
  if (isKnown(known, id)) return null;
  const { own, ids } = known;
  const others = [...new Set(ids.map(baseIdOf))].filter((name) => name !== baseIdOf(own)).sort();
  return printable(
    `replica ${own} does not know replica ${id}, only ${others.length === 0 ? 'itself' : others.join(', ')}`,
  );
}

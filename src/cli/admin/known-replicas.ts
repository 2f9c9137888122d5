import { baseIdOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { promised } from '../../base/outcome.js';
import { printable } from '../../base/printable.js';
import type { Status } from '../../kv/core/messages/admin.js';
import type { ReplicaConnection } from '../../rpc/client.js';

/** Returns a warning if the replica does not know the id as a member, a link or a retired replica; otherwise null. */
export async function unknownReplicaNote(
  replica: ReplicaConnection,
  timeoutMs: number,
  id: string,
): Promise<string | null> {
  const { origin, seen, links, retired } = await promised<Status>((done) => replica.status(timeoutMs, done));
  const known = new Set([
    ...[...seen.entries()].map(([one]) => replicaIdOf(one)),
    ...retired.map(replicaIdOf),
    ...links.map(({ peer }) => peer),
  ]);
  const names = new Set([...known].map(baseIdOf));
  if (known.has(id as ReplicaId) || names.has(id)) return null;
  const own = replicaIdOf(origin);
  const others = [...names].filter((name) => name !== baseIdOf(own)).sort();
  return printable(
    `replica ${own} does not know replica ${id}, only ${others.length === 0 ? 'itself' : others.join(', ')}`,
  );
}

import { BaristaError } from '../../base/errors.js';
import { promised } from '../../base/outcome.js';
import { printable } from '../../base/printable.js';
import type { GroupStatus } from '../../group/host/calls.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import { isKnown, type KnownReplicas, knownReplicas, unknownReplicaNote } from './known-replicas.js';

/* Warnings about where a change of permissions has no effect. */

/** What a replica knows of other replicas. */
export interface Surroundings {
  /** Null if the replica denies access to its status. */
  readonly known: KnownReplicas | null;
  /** Null if the replica reports no group. */
  readonly group: GroupStatus | null;
}

export async function surroundingsOf(replica: ReplicaConnection, timeoutMs: number): Promise<Surroundings> {
  const known = await knownReplicas(replica, timeoutMs).catch((thrown) => {
    // The holder of the CA key must be able to change limits even if this name was revoked.
    if (thrown instanceof BaristaError && thrown.code === 'ERR_DENIED') return null;
    throw thrown;
  });
  const group = await promised<GroupStatus>((done) => replica.call('groupState', undefined, timeoutMs, done)).catch(
    () => null,
  );
  return { known, group };
}

const isMember = (group: GroupStatus | null, id: string): group is GroupStatus =>
  group?.members.some((member) => member.replica === id) === true;

/** Warns of an id that neither the store nor the group knows. */
export function unknownIdWarning({ known, group }: Surroundings, id: string): string | null {
  return known === null || isMember(group, id) ? null : unknownReplicaNote(known, id);
}

/** Warns that limits do not restrict a member within its group. */
export function membershipWarning({ group }: Surroundings, id: string, prefixes: readonly string[]): string | null {
  if (prefixes.includes('') || !isMember(group, id)) return null;
  const effect = prefixes.length === 0 ? 'it still counts toward the quorum' : 'limits do not restrict it there';
  return printable(
    `replica ${id} is a member of group ${group.group}, and ${effect}. To remove it: barista group remove ${id}`,
  );
}

/** Warns of members that a change does not reach. Permissions replicate with the store, and a group creates no links. */
export function unlinkedMembersWarning({ known, group }: Surroundings): string | null {
  if (known === null || group === null) return null;
  const unlinked = group.members.map(({ replica }) => replica).filter((id) => id !== known.own && !isKnown(known, id));
  if (unlinked.length === 0) return null;
  return printable(
    `the change does not reach these members of group ${group.group}, because replica ${known.own} has not synced with them: ` +
      `${unlinked.join(', ')}. Link the replicas with barista link, or repeat this command at each`,
  );
}

import { randomUUID } from 'node:crypto';
import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { baseIdOf, replicaIdOf } from '../../base/ids.js';
import type { Done } from '../../base/outcome.js';
import {
  fencedError,
  type GroupCallName,
  type GroupCalls,
  type GroupMember,
  type GroupStatus,
} from '../../group/host/calls.js';
import { joinError } from '../../group/host/joining.js';
import type { Status } from '../../kv/core/messages/admin.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import type { Deadline } from '../session/deadline.js';
import { resumeGroup } from './resume-group.js';

export interface ConnectedReplica {
  readonly address: Address;
  readonly connection: ReplicaConnection;
}

/**
 * Initializes a group from replicas that were started for it, and returns its name. Completes an interrupted earlier
 * attempt. If replicas have dormant data, the group resumes from it. The election policy is the one that a replica was
 * started with, or else `orderDefault`.
 */
export async function initGroup(
  replicas: readonly ConnectedReplica[],
  deadline: Deadline,
  orderDefault: GroupStatus['order'] = 'raft',
): Promise<string> {
  const ask = <Name extends GroupCallName>(
    { connection }: ConnectedReplica,
    name: Name,
    request: GroupCalls[Name][0],
  ): Promise<GroupCalls[Name][1]> =>
    deadline.run('found', (done) => connection.call(name, request, deadline.leftMs, done as Done<never>));
  const states = await Promise.all(replicas.map((replica) => ask(replica, 'groupState', undefined)));
  const members = await Promise.all(
    replicas.map(async ({ address, connection }, i): Promise<GroupMember> => {
      const { origin } = await deadline.run<Status>('found', (done) => connection.status(deadline.leftMs, done));
      return { number: i + 1, part: 'voter', replica: baseIdOf(replicaIdOf(origin)), address };
    }),
  );
  const names = [...new Set(states.map(({ group }) => group))];
  const [group = ''] = names;
  if (names.length > 1) {
    const message = `the replicas were started for different groups: ${names.join(', ')}`;
    throw new BaristaError('ERR_GROUP', message, { advice: 'Start each with the same --group.' });
  }
  const ids = [...new Set(states.map(({ id }) => id).filter((id) => id !== null))];
  const initialized = states.filter(({ id }) => id !== null).length;
  const hasDormant = states.some(({ dormant }) => dormant !== undefined);
  // Empty members could outvote a group that may have committed entries: one that has a quorum, or other members.
  const isOther = ({ id, members: known, last = 0 }: GroupStatus): boolean =>
    id !== null && (hasDormant || last > 0 || known.length !== replicas.length);
  if (ids.length > 1 || initialized > replicas.length / 2 || states.some(isOther)) {
    const message = `group ${group} is already initialized`;
    throw new BaristaError('ERR_GROUP', message, {
      advice: 'To change its members, use barista group add or barista group replace.',
    });
  }
  if (hasDormant) {
    const initialMembers = replicas.map((replica, i) => ({
      ...replica,
      replica: members[i]?.replica ?? '',
      status: states[i] as GroupStatus,
    }));
    await resumeGroup(initialMembers, deadline);
    return group;
  }
  const fenced = states.findIndex(({ fencedBy }) => fencedBy !== undefined);
  if (fenced >= 0) throw fencedError(group, `replica ${members[fenced]?.replica}`);
  const order = states.find((state) => state.order !== undefined)?.order ?? orderDefault;
  for (const [i, state] of states.entries()) {
    const error = joinError({ group, order }, state, `replica ${members[i]?.replica}`);
    if (error !== null) throw error;
  }
  const id = ids[0] ?? randomUUID();
  for (const [i, replica] of replicas.entries())
    await ask(replica, 'found', { group, id, number: i + 1, members, order });
  return group;
}

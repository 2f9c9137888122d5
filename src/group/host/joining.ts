import { BaristaError } from '../../base/errors.js';
import type { GroupStatus } from './calls.js';

/** Returns why a replica cannot join a group; null if it can. `name` names the replica in the error. */
export function joinError(
  { group, order = 'raft', requiredVersion = 1 }: Pick<GroupStatus, 'group' | 'order' | 'requiredVersion'>,
  replica: GroupStatus,
  name: string,
): BaristaError | null {
  const refuse = (message: string, advice: string): BaristaError =>
    new BaristaError('ERR_GROUP', message, { advice: `Nothing was changed. ${advice}` });
  const { version = 1 } = replica;
  if (version === 1 && order !== 'raft') {
    return refuse(`group ${group} uses --order ${order}, but ${name} supports only raft`, 'Upgrade that replica.');
  }
  if (version < requiredVersion) {
    return refuse(`${name} is too old to read the log of group ${group}`, 'Upgrade that replica.');
  }
  if (replica.order !== undefined && replica.order !== order) {
    const message = `group ${group} uses --order ${order}, but ${name} uses ${replica.order}`;
    return refuse(message, `Start that replica with --order ${order}, or without --order.`);
  }
  return null;
}

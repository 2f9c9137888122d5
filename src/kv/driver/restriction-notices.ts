import { formatAddress } from '../../base/address.js';
import { baseIdOf, type ReplicaId } from '../../base/ids.js';
import { formatCount } from '../../base/printable.js';
import { STRANDED_AT } from '../core/messages/admin.js';
import type { Replica } from '../core/replica/replica.js';
import type { Link } from './link/link.js';

/** The most replicas that a notice names. */
const NAMED_MAX = 8;

/** The notices, by topic, for writes that a restriction keeps from one side of a link. */
export function restrictionNotices<Op>(
  core: Replica<Op, unknown>,
  { peer, address, contact: { lastError } }: Link<Op>,
  now: number,
): readonly (readonly [topic: string, text: string])[] {
  const { strandedHere, strandedThere, cutOff } = core.restrictions.blockedWith(peer, now);
  const acceptHere = `run \`${acceptance(peer)}\` against replica ${core.id}`;
  const notices: (readonly [string, string])[] = [];
  if (strandedHere > 0) {
    const command = `${acceptance(core.id)} --at ${formatAddress(address)}`;
    notices.push([
      `stranded for ${peer}`,
      `${writes(strandedHere)} stranded here: replica ${peer} lacks them, and does not take them from a restricted replica. They are kept. To pass them on, run \`${command}\``,
    ]);
  }
  if (strandedThere > 0) {
    notices.push([
      `stranded at ${peer}`,
      `${writes(strandedThere)} ${STRANDED_AT} ${peer}: this replica lacks them, and does not take them from a restricted replica. They are kept there. If you trust its data, ${acceptHere}`,
    ]);
  }
  if (cutOff.length > 0) {
    const names = cutOff.slice(0, NAMED_MAX).join(', ');
    notices.push([
      `cut off by ${peer}`,
      `writes of ${names} do not reach this replica: replica ${peer} has them, but is restricted, and no other link delivers them. Link this replica to them, or to an unrestricted replica that has their writes`,
    ]);
  }
  if ((lastError === 'ERR_RETIRED' || lastError === 'ERR_IDENTITY') && core.restrictions.of(peer) !== null) {
    notices.push([
      `ended at ${peer}`,
      `replica ${peer} refuses this replica with ${lastError}, but is restricted, so it cannot make it take a new incarnation. If its address is right, sync with an unrestricted replica, or ${acceptHere}`,
    ]);
  }
  return notices;
}

function acceptance(replica: ReplicaId): string {
  return `barista limit ${baseIdOf(replica)} --accept --authority DIR`;
}

function writes(count: number): string {
  return count === 1 ? '1 write is' : `${formatCount(count)} writes are`;
}

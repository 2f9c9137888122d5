import { formatMember } from '../../../master/output/format.js';
import { BaristaError } from '../../base/errors.js';
import { baseIdOf, type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { promised } from '../../base/outcome.js';
import { printable } from '../../base/printable.js';
import { askFleet } from '../../client/ask-fleet.js';
import type { Status } from '../../kv/core/messages/admin.js';
import { timeText } from '../../net/tls/expiry.js';
import type { FleetMember } from '../../rpc/fleet.js';
import type { ClientRequest } from '../kv/client-request.js';
import { withReplica } from '../kv/connections.js';
import { printMessage } from '../print-message.js';

/** `force` gives up the data that only the retired replica is known to have. */
export async function handleRetire(
  request: ClientRequest,
  id: string,
  { force }: { readonly force?: true },
): Promise<number> {
  const { timeoutMs } = request;
  const say = (line: string): void => printMessage(printable(line));
  return withReplica(request, async (replica) => {
    const status = await promised<Status>((done) => replica.status(timeoutMs, done));
    const members = otherMembersOf(status);
    const matched = members.findLast((origin) => replicaIdOf(origin) === id);
    const name = matched === undefined ? id : formatMember(matched);

    // Without a match, the replica says why it refuses.
    if (matched !== undefined) {
      // A restricted replica has no list of the fleet.
      const member = (await askFleet(replica, timeoutMs).catch(() => [])).find((it) => it.id === id);
      say(`${id} matches the member ${name} of cluster ${status.terms.cluster}${contactOf(member)}`);
      for (const { text } of member?.notices ?? []) say(`notice ${id}: ${text}`);
      const missing = missingOf(status, id, member);
      if (missing !== null && !force) {
        const advice = `Start ${id}, and wait until its \`barista status\` has no unsent line. If its machine is gone, add --force to give that data up.`;
        throw new BaristaError('ERR_UNSENT', `${id} was not retired: ${missing}`, { advice });
      }
      if (missing !== null) say(`warning: ${missing}. Keep its data directory, if that still exists`);
    }

    await promised<void>((done) => replica.retire({ id: id as ReplicaId }, timeoutMs, done));
    say(`retired ${name}`);
    const copies = new Set(members.map(replicaIdOf).filter((it) => it !== id && baseIdOf(it) === id));
    if (copies.size > 0) say(`not retired, although started under the same ID: ${[...copies].join(', ')}`);
  });
}

/** The latest incarnation of each other replica, unless that is retired. */
function otherMembersOf({ origin, seen, retired }: Status): readonly Origin[] {
  const latest = new Map(seen.sorted().map(([member]) => [replicaIdOf(member), member]));
  latest.delete(replicaIdOf(origin));
  return [...latest.values()].filter((member) => !retired.includes(member));
}

/** Describes the data that may exist only at the member; null if the replica knows of none. */
function missingOf({ origin, links, awaitsContentOf = [] }: Status, id: string, member?: FleetMember): string | null {
  const left = links.find(({ peer }) => peer === id)?.backlog?.left ?? 0;
  // Without an estimate from the peer, a backlog counts as one write.
  const writes = left === 1 ? 'at least 1 write' : `about ${left} writes`;
  const lacked = [
    ...(left > 0 ? [writes] : []),
    ...(awaitsContentOf.includes(id as ReplicaId) ? ['the content of attachments'] : []),
  ];
  if (lacked.length > 0) return `${id} has ${lacked.join(' and ')} that ${replicaIdOf(origin)} has not received`;
  return member?.notices.some(({ code }) => code === 'unsent') ? `${id} has last reported unsent data` : null;
}

function contactOf(member: FleetMember | undefined): string {
  if (member?.state === 'connected' || member?.state === 'throttled' || member?.state === 'paused')
    return ', which is still connected. If it keeps running, it joins again';
  return member?.heardAt == null ? '' : `, which was last heard at ${timeText(member.heardAt)}`;
}

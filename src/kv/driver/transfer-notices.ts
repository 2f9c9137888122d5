import { type Origin, replicaIdOf } from '../../base/ids.js';
import { AWAITS_SNAPSHOT } from '../../base/snapshot-notice.js';
import { isWithheld } from '../core/log/gaps.js';
import { CATCHING_UP } from '../core/messages/admin.js';
import type { Core } from './watch-handler.js';

/** The most replicas that a notice names. */
const NAMED_MAX = 8;

/** The notices of unfinished transfers, by topic. */
export function transferNotices(core: Core): Readonly<Record<string, string | null>> {
  return {
    behind: behindNotice(core),
    held: heldNotice(core),
    unclaimed: unclaimedNotice(core),
    gaps: gapsNotice(core),
  };
}

function names(origins: readonly Origin[]): string {
  return [...new Set(origins.map(replicaIdOf))].slice(0, NAMED_MAX).join(', ');
}

/** The notice for snapshots that are in memory. One that is arriving is worth a notice only at a new replica. */
function heldNotice({ status }: Core): string | null {
  const isFirst = status.isCatchingUp && !status.isBehind;
  const held = status.held.filter(({ state }) => isFirst || state === 'interrupted' || state === 'stale');
  if (held.length === 0) return null;
  const senders = names(held.map(({ from }) => from));
  const count = held.reduce((sum, it) => sum + it.count, 0);
  const state = isFirst ? `${CATCHING_UP}, and shows only its own writes` : 'a sync was interrupted';
  return `${state}: ${AWAITS_SNAPSHOT} from replica ${senders}. The keys and writes received so far (${count}) are hidden, and a restart discards them. If that replica is lost for good, run \`barista retire\` for it to keep them`;
}

/** The notice for a snapshot that is merged as it arrives, since it could not be held. */
function behindNotice({ id, status: { awaitedSource, isBehind } }: Core): string | null {
  if (awaitedSource === null) return null;
  const state = isBehind
    ? `${CATCHING_UP}, and serves only single-key reads`
    : 'this replica refuses devices and queries, and may refuse scans and repeated reads';
  const source = replicaIdOf(awaitedSource);
  // An earlier edition did not record the source of its snapshot.
  if (source === id) return `${state}: it waits for the rest of a snapshot. Link it with a peer`;
  return `${state}: it waits for the rest of a snapshot from replica ${source}. If that replica is lost, sync with another one, or run \`barista retire ${source}\` against this replica to end the wait without the keys of that snapshot`;
}

/** The notice for writes that an interrupted transfer has left. A replica that is catching up has its own. */
function unclaimedNotice(core: Core): string | null {
  const unclaimed = core.status.isBehind || core.status.isReceiving ? null : core.status.unclaimed;
  if (unclaimed === null) return null;
  const origins = unclaimed.sorted().map(([origin]) => origin);
  const awaited = origins.filter((origin) => !core.membership.hasEnded(origin));
  const remedy =
    awaited.length > 0
      ? `Restore the link to a replica that has all of them. If ${names(awaited)} is lost for good, run \`barista retire\` for it`
      : 'They are passed on once every member has reported, or at the latest when a later write is compacted here';
  const { hidden } = core.status;
  const what = hidden === 0 ? 'shows writes' : `hides ${hidden === 1 ? '1 write' : `${hidden} writes`}`;
  return `a sync was interrupted, so this replica ${what} of ${names(origins)} that it does not pass on to peers, devices, the hub or backups. ${remedy}`;
}

/** Only a gap whose replica may return is worth a notice: nothing can be done about the others. */
function gapsNotice({ status, membership }: Core): string | null {
  const origins = status.gaps.filter((gap) => !isWithheld(gap)).map(({ origin }) => origin);
  const awaited = new Set(origins.filter((origin) => membership.isMember(origin)));
  if (awaited.size === 0) return null;
  return `a sync of the writes of ${[...awaited].map(replicaIdOf).join(', ')} was never completed, so some values may be outdated. Bring that replica back, or retire it`;
}

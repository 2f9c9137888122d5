import { type Origin, replicaIdOf } from '../../base/ids.js';
import { AWAITS_SNAPSHOT } from '../../base/snapshot-notice.js';
import type { FirstSyncStage } from '../core/anti-entropy/first-sync.js';
import { isWithheld } from '../core/log/gaps.js';
import { CATCHING_UP } from '../core/messages/admin.js';
import type { Core } from './watch-handler.js';

/** The most replicas that a notice names. */
const NAMED_MAX = 8;

/** The notices of unfinished transfers, by topic. */
export function transferNotices(core: Core): Readonly<Record<string, string | null>> {
  return {
    first: firstSyncNotice(core),
    behind: behindNotice(core),
    held: stagedNotice(core),
    unclaimed: unclaimedNotice(core),
    gaps: gapsNotice(core),
  };
}

function names(origins: readonly Origin[]): string {
  return [...new Set(origins.map(replicaIdOf))].slice(0, NAMED_MAX).join(', ');
}

/** What the users of a replica get in each stage of its first sync. */
const SERVICE: Readonly<Record<FirstSyncStage, string>> = {
  empty: 'serves only the keys that it has',
  partial: 'shows only a part of the store, and refuses checks, devices and queries',
  interrupted: 'serves a part of the store, and refuses checks of the keys that it lacks',
  unguarded: 'serves a part of the store as if it were all',
};

function firstSyncNotice({ status: { firstSync }, membership, restrictions }: Core): string | null {
  if (firstSync === undefined) return null;
  const state = `${CATCHING_UP}, and ${SERVICE[firstSync.stage]}`;
  if (firstSync.from === null) {
    const unmet = membership.unmet.slice(0, NAMED_MAX).join(', ');
    const why = unmet === '' ? 'no whole replica has answered yet' : `${unmet} has never been reachable`;
    return `${state}: it waits for its first sync, and ${why}. If it is the first replica of its cluster, start it with --first-sync auto`;
  }
  const sender = replicaIdOf(firstSync.from);
  if (restrictions.of(sender) !== null)
    return `${state}: its first sync is unfinished, and replica ${sender} is restricted. Sync it with an unrestricted replica`;
  return `${state}: its first sync, from replica ${sender}, is unfinished. If that replica is lost for good, sync with another one, or run \`barista retire ${sender}\``;
}

/** The notice for snapshots that are on disk. One that is arriving needs none. */
function stagedNotice({ status }: Core): string | null {
  const staged = status.staged.filter(({ from }) => !status.isReceivingFrom(replicaIdOf(from)));
  if (staged.length === 0) return null;
  const senders = names(staged.map(({ from }) => from));
  if (status.isInstalling)
    return `this replica is installing a snapshot from replica ${senders}. Some reads wait for that`;
  const count = staged.reduce((sum, it) => sum + it.count, 0);
  return `a sync was interrupted: ${AWAITS_SNAPSHOT} from replica ${senders}. The keys and writes received so far (${count}) are stored, but hidden. If that replica is lost for good, run \`barista retire\` for it to show them`;
}

/** The notice for a snapshot that an earlier release has merged in part. */
function behindNotice({ id, status: { awaitedSource, isBehind, isInstalling } }: Core): string | null {
  if (awaitedSource === null || isInstalling) return null;
  const state = isBehind
    ? `${CATCHING_UP}, and serves only single-key reads`
    : 'this replica refuses devices and queries, and may refuse scans and repeated reads';
  const source = replicaIdOf(awaitedSource);
  // An earlier edition did not record the source of its snapshot.
  if (source === id) return `${state}: ${AWAITS_SNAPSHOT}. Link it with a peer`;
  return `${state}: ${AWAITS_SNAPSHOT} from replica ${source}. If that replica is lost, sync with another one, or run \`barista retire ${source}\` against this replica to end the wait without the keys of that snapshot`;
}

/** The notice for the writes that an interrupted transfer has left, unless a running one is delivering their origin. */
function unclaimedNotice({ status, membership }: Core): string | null {
  const unclaimed = status.isBehind || status.isInstalling ? null : status.unclaimed;
  const running = status.unfinished.filter(({ from }) => status.isReceivingFrom(replicaIdOf(from)));
  const isArriving = (origin: Origin): boolean => running.some(({ received }) => received.has(origin));
  const origins = (unclaimed?.sorted() ?? []).map(([origin]) => origin).filter((origin) => !isArriving(origin));
  if (origins.length === 0) return null;
  const awaited = origins.filter((origin) => !membership.hasEnded(origin));
  const remedy =
    awaited.length > 0
      ? `Restore the link to a replica that has all of them. If ${names(awaited)} is lost for good, run \`barista retire\` for it`
      : 'They are passed on once every member has reported, or at the latest when a later write is compacted here';
  const hidden = status.hiddenOf(origins);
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

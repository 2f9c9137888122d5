import type { Origin } from '../../../base/ids.js';
import { TIME_MAX } from '../../../base/limits.js';
import type { Retention } from '../compaction/retention.js';
import type { Gaps } from '../log/gaps.js';
import type { WriteLog } from '../log/write-log.js';
import type { Membership } from '../membership/membership.js';
import { iterable } from '../model/sequences.js';
import { VersionVector } from '../model/version-vector.js';
import type { IncomingSnapshot } from './incoming-snapshot.js';
import type { LostSenders } from './lost-senders.js';
import type { Transfers } from './transfers.js';

/*
 * A transfer that stops leaves writes that are received, but not claimed. Normally the next pull completes it. If their
 * origin is lost meanwhile, this replica has the only copies, and serves them to nobody until it claims them.
 */

interface OrphansParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly members: Membership;
  readonly gaps: Gaps;
  readonly retention: Retention;
  readonly transfers: Transfers;
  readonly incoming: IncomingSnapshot<Op, Value>;
  readonly senders: LostSenders;
  readonly save: () => void;
}

/** The accept times that are stable and overdue, and the origins of a staged transfer that was just abandoned. */
export interface Abandonment {
  readonly stable: number;
  readonly overdue: number;
  readonly origins?: VersionVector;
}

/** Claims the writes of interrupted transfers that no peer will complete. */
export function claimOrphans<Op, Value>(
  parts: OrphansParts<Op, Value>,
  { stable, overdue, origins }: Abandonment,
): void {
  const { self, log, members, transfers, retention, gaps, incoming, senders, save } = parts;
  // The snapshot of that transfer may still lack earlier writes.
  if (incoming.awaited !== null) return;
  const orphans = new VersionVector();
  const paged = [...(incoming.merged?.entries() ?? [])].map(([origin]) => origin);
  for (const origin of new Set([...log.storage.origins(), ...paged])) {
    const claimed = log.seen.get(origin);
    const inSnapshot = incoming.merged?.get(origin) ?? 0;
    const first = log.first(origin, claimed)?.acceptTime ?? inSnapshot;
    if (first <= claimed || origin === self) continue;
    // Every member attests a later time without these writes, or has reported since their origin ended.
    const isAbandoned = first <= stable || (stable > 0 && members.hasEnded(origin)) || origins?.has(origin);
    if (!isAbandoned && !senders.hasLostSources(origin)) {
      const hasArrivedWithinHorizon = first > overdue || log.first(origin, overdue) !== undefined;
      if (hasArrivedWithinHorizon) continue;
    }
    if (transfers.isDelivering(origin)) continue;
    const writes = [...iterable(log.storage.run(origin, claimed, Number.POSITIVE_INFINITY))];
    orphans.raise(origin, Math.max(writes.at(-1)?.acceptTime ?? 0, inSnapshot));
    retention.arrived(first);
  }
  if (orphans.size === 0) return;
  const before = log.seen.clone();
  incoming.claim(orphans);
  transfers.dropClaimed();
  // The sender may have omitted writes in favour of those that never arrived. The whole history omits none.
  const { awaited } = log.timelines;
  if (awaited !== null && !log.options.keepsHistory) {
    for (const [origin, upTo] of orphans.entries()) gaps.add({ origin, after: before.get(origin), upTo, awaited });
  }
  save();
}

/**
 * The accept time of the first write that an interrupted transfer has left unclaimed. This replica may have the only
 * copy, so the others must not compact beyond it. It is claimed once `stable` reaches it, so the limit includes it.
 */
export function firstOrphan<Op, Value>({
  self,
  log,
  incoming,
}: Pick<OrphansParts<Op, Value>, 'self' | 'log' | 'incoming'>): number {
  // An unfinished snapshot is given up only once `stable` has passed it. Two such replicas would wait for each other.
  if (incoming.awaited !== null) return TIME_MAX;
  let first = TIME_MAX;
  for (const origin of log.storage.origins()) {
    if (origin !== self) first = Math.min(first, log.first(origin, log.seen.get(origin))?.acceptTime ?? TIME_MAX);
  }
  return first;
}

import { isSameReplica } from '../../../base/ids.js';
import type { Integration } from '../anti-entropy/integration.js';
import type { CoreParts } from '../parts.js';
import { VersionVector } from '../version-vector.js';
import type { AcceptStamp, Write } from '../write.js';
import { iterable } from './archive.js';
import { compactLog, hasExpired, type KeepsExpired } from './compact.js';

/** Reasons outside compaction to keep writes in the log. */
interface Holds<Op> {
  /** The first write that this replica may yet have to withdraw. */
  readonly undeliverable: () => AcceptStamp | null;
  /** Values that expire after this time of day are not dropped. */
  readonly expiredUpTo: number;
  readonly keepsExpired: KeepsExpired<Op>;
}

/** Compacts some of the writes that are stable, or older than the horizon. True if more are left. */
export function compactDue<Op, Value>(
  parts: CoreParts<Op, Value>,
  integration: Integration<Op, Value>,
  { undeliverable, expiredUpTo: held, keepsExpired }: Holds<Op>,
  now: number,
): boolean {
  const { self, log, clock, members, retention, trust, save } = parts;
  const isShort = log.storage.size <= log.limits.aloneWritesMax;
  if (members.alone) clock.advance(now);
  const isNew = log.baseTime === 0 && members.retired.every((origin) => isSameReplica(origin, self));
  // A replica that has met no other may yet be linked, and its writes merge exactly only while they are in the log.
  const isUnlinked = isNew && members.alone && isShort;
  // Peers take only a part of a restricted replica's snapshot, so it keeps its writes until they are replicated.
  const overdue = trust?.own() || isUnlinked ? 0 : Math.min(retention.overdue, clock.reading(now));
  const stable = isUnlinked ? 0 : members.stable(clock.latest);
  claimOrphans(parts, integration, stable, overdue);
  // Every retry that could yield to a write must have arrived before that write is compacted. That holds however far
  // the accept time jumps: a member that attests to hold a write has sent its own copy, and makes no other, because it
  // retains the write for two retry windows of uptime.
  const sure = stable - 2 * log.rules.retryWindow;
  const upTo = Math.min(
    Math.max(sure, Math.min(overdue, clock.reading(now) - 2 * log.rules.retryWindow)),
    retention.retained,
    (undeliverable()?.acceptTime ?? Number.POSITIVE_INFINITY) - 1,
  );
  // An operation that is still to be compacted may be dated before an expiry, and read the value.
  const expiredUpTo = Math.min(held, upTo > 0 ? upTo - clock.lead(now) : 0);
  const heldBytes = log.trails.bytes;
  const isFolding = log.trails.fold(Math.min(sure, upTo));
  if (upTo <= log.emptyUpTo && !hasExpired(log, expiredUpTo, keepsExpired)) {
    if (heldBytes !== log.trails.bytes) save();
    return isFolding;
  }
  const { isBlind, reads, effectOf } = log.rules.machine;
  // An unreachable majority of an earlier edition may compact too, and its bases have no trails to merge.
  const isOutvoted = (members.isMixed || members.lacksTrails) && !members.haveMostPassed(upTo);
  // What a trail cannot hold is compacted last: it stays in the log for an absent member until the log is full.
  const waits = ({ key, acceptTime, operation }: Write<Op>): boolean =>
    isShort &&
    acceptTime > sure &&
    !isBlind(operation) &&
    (reads(operation).length > 0 || log.trails.isFull(key) || (isOutvoted && effectOf(operation) === 'other'));
  const more = compactLog(log, { upTo, settled: log.trails.isSpent ? upTo : sure, waits, expiredUpTo, keepsExpired });
  // The horizon follows the reading of the clock, which may go back with the machine's clock.
  clock.observe(log.baseTime);
  save();
  return more || isFolding || log.archive.isOverfull(log.limits.tombstonesMax);
}

/**
 * Claims the writes of an interrupted transfer once no peer will complete it: their origin has ended and every member
 * has reported since, or it attests a later time without them, or none has arrived within the horizon.
 */
function claimOrphans<Op, Value>(
  { self, log, members, transfers, retention, gaps, save }: CoreParts<Op, Value>,
  integration: Integration<Op, Value>,
  stable: number,
  overdue: number,
): void {
  // The snapshot of that transfer may still lack earlier writes.
  if (integration.awaited !== null) return;
  const orphans = new VersionVector();
  const paged = [...(integration.snapshot?.entries() ?? [])].map(([origin]) => origin);
  for (const origin of new Set([...log.storage.origins(), ...paged])) {
    const claimed = log.seen.get(origin);
    const inSnapshot = integration.snapshot?.get(origin) ?? 0;
    const first = log.first(origin, claimed)?.acceptTime ?? inSnapshot;
    if (first <= claimed || origin === self) continue;
    const isAbandoned = first <= stable || (stable > 0 && members.hasEnded(origin));
    if (!isAbandoned && (first > overdue || log.first(origin, overdue) !== undefined)) continue;
    if (transfers.isDelivering(origin, log.seen)) continue;
    const writes = [...iterable(log.storage.run(origin, claimed, Number.POSITIVE_INFINITY))];
    orphans.raise(origin, Math.max(writes.at(-1)?.acceptTime ?? 0, inSnapshot));
    retention.arrived(first);
  }
  if (orphans.size === 0) return;
  const before = log.seen.clone();
  integration.claim(orphans);
  // The sender may have omitted writes in favour of those that never arrived. The whole history omits none.
  const { awaited } = log.lineage;
  if (awaited !== null && !log.options.isWhole) {
    for (const [origin, upTo] of orphans.entries()) gaps.add({ origin, after: before.get(origin), upTo, awaited });
  }
  save();
}

import { isDeviceClient } from '../../../base/device-id.js';
import { isSameReplica } from '../../../base/ids.js';
import type { Integration } from '../anti-entropy/integration.js';
import type { CoreParts } from '../parts.js';
import { VersionVector } from '../version-vector.js';
import type { AcceptStamp, Write } from '../write.js';
import { iterable } from './archive.js';
import { compactLog, hasExpired } from './compact.js';

/** Reasons outside compaction to keep writes in the log. */
interface Holds {
  /** The accept time up to which this replica's clock is known to be right. */
  readonly plausible: number;
  readonly undeliverable: () => readonly AcceptStamp[];
}

/** Compacts some of the writes that are stable, or older than the horizon. True if more are left. */
export function compactDue<Op, Value>(
  parts: CoreParts<Op, Value>,
  integration: Integration<Op, Value>,
  { plausible, undeliverable }: Holds,
  now: number,
): boolean {
  const { self, log, clock, members, stamps, retention, trust, save } = parts;
  const isShort = log.storage.size <= log.limits.aloneWritesMax;
  if (members.alone) clock.advance(now);
  // No peer accepts a snapshot from a restricted replica, so it keeps its writes until they are replicated.
  const overdue = trust?.own() ? 0 : Math.min(retention.overdue, isShort ? plausible : clock.reading(now));
  const isNew = log.baseTime === 0 && members.retired.every((origin) => isSameReplica(origin, self));
  const stable = isNew && members.alone && isShort ? 0 : members.stable(clock.latest);
  claimOrphans(parts, integration, stable, overdue, now);
  // Every retry that could yield to a write must have arrived before that write is compacted.
  const sure = stable - 2 * log.rules.retryWindow;
  const upTo = Math.min(
    Math.max(sure, Math.min(overdue, clock.reading(now) - 2 * log.rules.retryWindow)),
    retention.retained(now),
    ...undeliverable().map(({ acceptTime }) => acceptTime - 1),
  );
  if (upTo <= log.emptyUpTo && !hasExpired(log, upTo)) return false;
  // An unreachable majority may compact too, and then only increments, puts and deletes can be merged. It may also
  // have its own copy of a device's increment.
  const { isBlind, effectOf } = log.rules.machine;
  const isCautious = isShort && upTo > sure && (members.alone || !members.haveMostPassed(upTo));
  // After an undetected disk rollback, this origin's share would replace the one that a peer has.
  const unchecked = members.alone ? Number.POSITIVE_INFINITY : stamps.uncheckedAfter;
  const waits = ({ origin, acceptTime, client, operation }: Write<Op>): boolean =>
    isCautious &&
    acceptTime > sure &&
    !isBlind(operation) &&
    (effectOf(operation) === 'other' || isDeviceClient(client) || (origin === self && acceptTime > unchecked));
  const more = compactLog(log, upTo, log.limits.compactionWrites, waits);
  save();
  return more || log.archive.tombstones > log.limits.tombstonesMax;
}

/**
 * Claims the writes of an interrupted transfer once no peer will complete it: their origin has ended and every member
 * has reported since, or it attests a later time without them, or none has arrived within the horizon.
 */
function claimOrphans<Op, Value>(
  { self, log, members, transfers, retention, save }: CoreParts<Op, Value>,
  integration: Integration<Op, Value>,
  stable: number,
  overdue: number,
  now: number,
): void {
  for (const origin of [...log.storage.origins()]) {
    const first = log.first(origin, log.seen.get(origin));
    if (first === undefined || origin === self) continue;
    const isAbandoned = first.acceptTime <= stable || (stable > 0 && members.hasEnded(origin));
    if (!isAbandoned && (first.acceptTime > overdue || log.first(origin, overdue) !== undefined)) continue;
    // The snapshot of that transfer may still lack earlier writes.
    if (integration.awaited !== null || transfers.isDelivering(origin, log.seen)) continue;
    const orphans = [...iterable(log.storage.run(origin, log.seen.get(origin), Number.POSITIVE_INFINITY))];
    integration.claim(new VersionVector([[origin, (orphans.at(-1) ?? first).acceptTime]]));
    retention.arrived(first.acceptTime, now);
    save();
  }
}

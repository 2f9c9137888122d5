import { TIME_MAX } from '../../../base/limits.js';
import type { IncomingSnapshot } from '../anti-entropy/incoming-snapshot.js';
import type { Installation } from '../anti-entropy/installation.js';
import type { SnapshotPin } from '../anti-entropy/snapshot-pin.js';
import type { Staging } from '../anti-entropy/staging.js';
import { hasExpired, type KeepsExpired } from '../compaction/compact.js';
import type { CompactionPolicy } from '../compaction/policy.js';
import type { WriteLog } from '../log/write-log.js';
import type { AcceptClock } from '../time/clock.js';
import type { DriftLimit } from '../time/drift-limit.js';
import type { TimeOfDay } from '../time/time-of-day.js';
import type { StateStore } from './state-store.js';

interface UpkeepParts<Op, Value> {
  readonly log: WriteLog<Op, Value>;
  readonly clock: AcceptClock;
  readonly day: TimeOfDay;
  readonly drift: DriftLimit;
  readonly incoming: IncomingSnapshot<Op, Value>;
  readonly staging: Staging<Op, Value>;
  readonly installation: Installation<Op, Value>;
  readonly policy: CompactionPolicy<Op, Value>;
  readonly pin: SnapshotPin;
  readonly state: StateStore<Op, Value>;
}

/** The background work of a replica, in steps of bounded length: compaction, and what depends on it. */
export class Upkeep<Op, Value> {
  readonly #parts: UpkeepParts<Op, Value>;

  constructor(parts: UpkeepParts<Op, Value>) {
    this.#parts = parts;
  }

  /** True if more work remains. */
  step(now: number, keepsExpired: KeepsExpired<Op>, isAsked: boolean): boolean {
    const { log, clock, day, drift, incoming, staging, installation, policy, pin, state } = this.#parts;
    const save = (): void => state.save();
    const droppable = clock.kind === 'hybrid' ? clock.ticksOf(day.droppable(now)) : TIME_MAX;
    drift.check(now);
    log.ledger.expire();
    state.saveIfDue();
    installation.abandonLost();
    // The bases must stay as they are while a snapshot is merged, or while a peer or a watch reads this one.
    if (incoming.isBehind || staging.installing !== undefined || pin.holds(now)) return false;
    const { tombstones } = log.archive;
    const isSweeping = log.archive.sweep(log.limits.tombstonesMax, log.limits.compactionWrites, log.baseTime);
    if (tombstones !== log.archive.tombstones) save();
    if (this.hasToCompact(now) && policy.step(droppable, keepsExpired, now, isAsked)) return true;
    return isSweeping || log.conflicts.step(save);
  }

  /** True if there are writes to compact, or expired values to drop, once they are stable. */
  hasToCompact(now: number): boolean {
    const { log, clock, incoming, staging } = this.#parts;
    if (log.storage.size + log.trails.bytes + staging.all.length > 0 || incoming.merged !== null) return true;
    return hasExpired(log, clock.timeOfDay(now) - 2 * log.rules.retryWindow);
  }
}

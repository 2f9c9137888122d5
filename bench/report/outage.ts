import type { Status } from '../../src/kv/core/messages/admin.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { Fleet, type FleetSpec } from './fleet.js';
import { quantile } from './propagation.js';
import { noObservations, Visitors, type VisitorsSpec } from './visitors.js';

export interface OutageSpec {
  readonly fleet: FleetSpec;
  readonly visitors: VisitorsSpec;
  /** The links that go down. */
  readonly cut: readonly (readonly [number, number])[];
  /** The replicas whose clients are watched; null: all. */
  readonly watched: readonly number[] | null;
  readonly beforeMs: number;
  readonly downMs: number;
  readonly afterMs: number;
  readonly windowMs: number;
}

/** The measurements of one time window. */
export interface Window {
  /** The end of the window, in milliseconds after the link went down; negative before that. */
  readonly endMs: number;
  readonly reads: number;
  readonly writes: number;
  /** The share of stale reads, and the share of operations that a replica could not serve. */
  readonly stale: number;
  readonly missing: number;
  /** The median and the 99th percentile of staleness: for how long the value of a read had not been the newest. */
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly bytesPerSecond: number;
}

export interface Outage {
  readonly windows: readonly Window[];
  /**
   * Milliseconds from the moment at which the link was up again until every replica held all writes accepted by then;
   * null if that did not happen in time.
   */
  readonly caughtUpMs: number | null;
}

const POLL_MS = 50;

/** Takes links down and up again while clients continue. */
export function outage({ fleet: spec, visitors, cut, watched, ...times }: OutageSpec): Outage {
  const fleet = new Fleet(spec);
  const clients = new Visitors(fleet, visitors, watched === null ? null : new Set(watched));
  const downAt = fleet.now + times.beforeMs;
  const upAt = downAt + times.downMs;
  const windows: Window[] = [];
  const watchUntil = (end: number): void => {
    while (fleet.now < end) {
      const { bytes } = fleet.traffic;
      clients.observations = noObservations();
      fleet.runUntil(Math.min(end, fleet.now + times.windowMs));
      const { reads, writes, stale, missing, stalenessMs } = clients.observations;
      windows.push({
        endMs: fleet.now - downAt,
        reads,
        writes,
        stale: stale / Math.max(1, reads),
        missing: missing / Math.max(1, reads + writes),
        medianMs: quantile(stalenessMs, 0.5),
        p99Ms: quantile(stalenessMs, 0.99),
        bytesPerSecond: ((fleet.traffic.bytes - bytes) / times.windowMs) * 1_000,
      });
    }
  };
  watchUntil(downAt);
  fleet.setDown(cut, true);
  watchUntil(upAt);
  fleet.setDown(cut, false);
  const due = new VersionVector();
  for (const seen of vectorsOf(fleet)) due.merge(seen);
  let caughtUpMs: number | null = null;
  const poll = (): void => {
    if (vectorsOf(fleet).every((seen) => seen.dominates(due))) caughtUpMs = fleet.now - upAt;
    else fleet.scheduler.after(POLL_MS, poll);
  };
  poll();
  watchUntil(upAt + times.afterMs);
  return { windows, caughtUpMs };
}

function vectorsOf(fleet: Fleet): VersionVector[] {
  return fleet.drivers.map((driver) => {
    const statuses: Status[] = [];
    driver.status((outcome) => {
      if (outcome.ok) statuses.push(outcome.value);
    });
    return (statuses[0] as Status).seen;
  });
}

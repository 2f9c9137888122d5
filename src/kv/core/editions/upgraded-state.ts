import type { Origin } from '../../../base/ids.js';
import { CLOCK_ERROR_MS, DEFAULT_HORIZON_MS, TIME_MAX } from '../../../base/limits.js';
import { EDITION_MIN } from '../../../base/release.js';
import type { Horizon } from '../messages/messages.js';
import { VersionVector, writersIn } from '../model/version-vector.js';
import type { FirstSyncState, ReplicaState, RetentionState } from '../ports/state.js';
import type { ReplicaStorage } from '../ports/storage.js';
import type { InheritedPages, StoredCompaction, StoredState } from '../ports/stored-state.js';
import type { TimeOfDayState } from '../time/time-of-day.js';

/** The horizon of a cluster that release 0.1.0 created. It overrides the default of a new replica. */
export const INHERITED_HORIZON: Horizon = { ms: null, setAt: 1 };

const NEW_RETENTION: RetentionState = {
  horizon: { ms: DEFAULT_HORIZON_MS, setAt: 0 },
  uptime: 0,
  recent: [],
  waiting: [],
};

/** All writes of release 0.1.0 count as having arrived at the upgrade. */
const INHERITED_RETENTION: RetentionState = {
  ...NEW_RETENTION,
  horizon: INHERITED_HORIZON,
  waiting: [{ until: 0, time: 0 }],
};

export interface UpgradedState {
  readonly state: ReplicaState;
  /** The snapshots whose records `stageInherited` has yet to rewrite. */
  readonly inheritedPages: readonly InheritedPages[];
}

/** Reads the state of a new storage, or of one that any release has written, in the form that this release stores. */
export function upgradedState(
  self: Origin,
  storage: Pick<ReplicaStorage<unknown>, 'loadState' | 'loadSeen' | 'highestTime'>,
): UpgradedState {
  const kept = storage.loadState();
  const seen = storage.loadSeen();
  const none = (): VersionVector => new VersionVector();
  const { baseTime = 0, baseVector = none(), formerStamps = none(), retired = [], clock = 0 } = kept ?? {};
  const { staged = [], wall, ...stored }: StoredCompaction = kept?.compaction ?? {};

  // The first release stored a state only once it had compacted.
  const isOfFirstRelease = kept?.compaction === undefined && (kept !== null || storage.highestTime > 0);
  const retention = stored.retention ?? (isOfFirstRelease ? INHERITED_RETENTION : NEW_RETENTION);
  // It may have stopped within a snapshot, whose source it did not record.
  const isHalfMerged = isOfFirstRelease && (kept?.store !== undefined || !seen.dominates(baseVector));
  // Each member runs the release that this replica has left, or an earlier one, until it reports another.
  const others = Array.from(seen.entries(), ([origin]) => origin).filter((origin) => origin !== self);

  const compaction = {
    retention,
    tombstones: stored.tombstones ?? 0,
    expiries: stored.expiries ?? 0,
    records: stored.records ?? 0,
    trailBytes: stored.trailBytes ?? 0,
    // Unless the state says which tombstones were dropped, any compacted delete may have lost its own.
    forgotten: stored.forgotten ?? baseVector,
    awaited: isHalfMerged ? { from: self, vector: baseVector.clone(), isBehind: true } : (stored.awaited ?? null),
    snapshot: stored.snapshot ?? null,
    corrections: stored.corrections ?? [],
    snapshots: stored.snapshots ?? [],
    unfinished: stored.unfinished ?? (kept?.resume === undefined ? [] : [{ from: self, ...kept.resume }]),
    firstSync: stored.firstSync === undefined ? firstSyncOf(self, seen, kept, retention.uptime) : stored.firstSync,
    delivery: stored.delivery ?? { origin: self, former: none() },
    gaps: stored.gaps ?? [],
    lineage: stored.lineage ?? { forks: [], reach: none() },
    wall: { skip: wall?.skip ?? null },
    clocks: {
      ...{ known: 0, swept: 0, accept: null, spentUpTo: retention.uptime - CLOCK_ERROR_MS },
      ...stored.clocks,
      ...dayOf(wall),
    },
    judged: stored.judged ?? none(),
    gate: stored.gate ?? {
      required: EDITION_MIN,
      editions: kept === null && !isOfFirstRelease ? [] : others.map((origin) => [origin, EDITION_MIN] as const),
    },
  };
  const delivered = kept?.delivered ?? TIME_MAX;
  return {
    state: { baseTime, baseVector, formerStamps, retired, clock, delivered, compaction },
    inheritedPages: staged,
  };
}

/** Infers how far a first sync has come, for a release that did not record it. */
function firstSyncOf(
  self: Origin,
  seen: VersionVector,
  kept: StoredState | null,
  uptime: number,
): FirstSyncState | null {
  const hasSynced = writersIn(seen).some((origin) => origin !== self) || (seen.get(self) > 0 && seen.size > 1);
  if (hasSynced) return null;
  // The sender is unknown. The received writes appear if their origin is lost, so that stands in for it.
  const target = kept?.resume?.target ?? null;
  const [from] = writersIn((target && seen.missing(target)) ?? new VersionVector());
  return from === undefined
    ? { synced: [] }
    : { synced: [], begun: { from, arrivedAt: uptime, target, isShown: false } };
}

/** Release 0.3.0 stored only the last reading of the wall clock. Null for the others. */
function dayOf(wall: StoredCompaction['wall']): TimeOfDayState | null {
  if (wall?.last === undefined) return null;
  const offsetMs = wall.skip?.offsetMs ?? 0;
  return { known: wall.last - offsetMs, swept: (wall.jump?.from ?? wall.last) - offsetMs };
}

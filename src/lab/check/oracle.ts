import { countBefore } from '../../base/maps.js';
import { describeRead, describeWrite } from './describe.js';
import type { Excuses } from './excuses.js';
import { type Moment, momentOf } from './expiry.js';
import type { ReadStep } from './operation.js';
import { type Claims, nameStamp, type Origin, type StampedWrite } from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import type { Recording } from './recording.js';
import type { Excuse, Findings } from './report.js';
import { describeState, type State } from './state.js';

/** The value that a replica showed for a key, and the vector that it claimed then. */
interface Shown {
  readonly key: string;
  /** Null: the key was absent. */
  readonly stamped: StampedWrite | null;
  readonly seen: Claims;
  readonly when: Moment;
  describe(): string;
}

/**
 * Checks that a replica shows for each key the fold of all writes that it claims (invariant 6), also after pruning,
 * truncation, resumed transfers and restarts. So it claims no write that is ordered after the one that it shows. If it
 * claims such a delete, a deleted value has been resurrected (invariant 8).
 */
export function checkOracle(recording: Recording, stamps: PossibleStamps, excuses: Excuses, findings: Findings): void {
  const oracle = new Oracle(recording, stamps, excuses, findings);
  for (const state of recording.states) oracle.checkState(state);
  for (const { steps } of recording.clients.values()) {
    for (const step of steps) if (step.kind === 'read') oracle.checkRead(step);
  }
}

/** Writes that the replica claims and does not show. */
interface Wrong {
  put: StampedWrite | null;
  deleted: StampedWrite | null;
  /** Set if a further such write is excused. */
  excuse: Excuse | null;
}

class Oracle {
  readonly #recording: Recording;
  readonly #stamps: PossibleStamps;
  readonly #excuses: Excuses;
  readonly #findings: Findings;
  /** The writes on each key, grouped by origin and sorted by accept time. */
  readonly #runs = new Map<string, readonly (readonly StampedWrite[])[]>();
  /** The keys that were ever deleted. */
  readonly #deleted = new Set<string>();

  constructor(recording: Recording, stamps: PossibleStamps, excuses: Excuses, findings: Findings) {
    this.#recording = recording;
    this.#stamps = stamps;
    this.#excuses = excuses;
    this.#findings = findings;
    for (const [key, { stampedWrites }] of recording.keys) {
      const runs = new Map<number, StampedWrite[]>();
      for (const stamped of stampedWrites) {
        const run = runs.get(stamped.origin.index);
        if (run === undefined) runs.set(stamped.origin.index, [stamped]);
        else run.push(stamped);
      }
      for (const run of runs.values()) run.sort((a, b) => a.time - b.time);
      if (stampedWrites.some(({ value }) => value === null)) this.#deleted.add(key);
      this.#runs.set(key, [...runs.values()]);
    }
  }

  checkState(state: State): void {
    const store = new Map(state.store.map((stamped) => [stamped.key, stamped]));
    const keepsAll = (origin: Origin): boolean => state.final && this.#stamps.areMovedKept(origin);
    const seen = this.#recording.origins.all.map((it) =>
      keepsAll(it) ? Number.POSITIVE_INFINITY : (state.seen[it.index] ?? 0),
    );
    const when = { by: state.at, asOf: state.asOf[1] };
    for (const key of this.#runs.keys()) {
      const describe = () => describeState(state);
      this.#check({ key, stamped: store.get(key) ?? null, seen, when, describe });
    }
  }

  checkRead(read: ReadStep): void {
    const { key, found: stamped, seen } = read;
    if (seen === null) return;
    this.#check({ key, stamped, seen, when: momentOf(read), describe: () => describeRead(read) });
  }

  #check(shown: Shown): void {
    // `checkChanges` covers keys with read-modify-write operations.
    if (this.#recording.keys.get(shown.key)?.isChanged === true) return;
    this.#findings.looked('oracle');
    if (this.#deleted.has(shown.key)) this.#findings.looked('deletes');
    const wrong: Wrong = { put: null, deleted: null, excuse: null };
    for (const run of this.#runs.get(shown.key) ?? []) {
      const index = run[0]?.origin.index ?? 0;
      const claimed = shown.seen[index] ?? 0;
      const count = countBefore(run.length, (at) => (run[at] as StampedWrite).time <= claimed);
      if (shown.stamped === null) this.#findNotDeleted(run, count, shown, wrong);
      else this.#findAfter(run, count, shown.stamped, shown, wrong);
    }
    const messageFor = (stamped: StampedWrite) => (): string => {
      const what = shown.stamped === null ? `no ${shown.key}` : describeWrite(shown.stamped);
      return `${shown.describe()} shows ${what}, but claims to hold ${describeWrite(stamped)}`;
    };
    if (wrong.excuse !== null) this.#findings.excused('oracle', wrong.excuse);
    if (wrong.put !== null) this.#findings.violated('oracle', messageFor(wrong.put));
    if (wrong.deleted !== null) this.#findings.violated('deletes', messageFor(wrong.deleted));
  }

  /**
   * Searches the first `count` writes of the run for a put and for a delete that take effect and are ordered after
   * `shown`.
   */
  #findAfter(
    run: readonly StampedWrite[],
    count: number,
    shown: StampedWrite,
    { seen, when }: Shown,
    wrong: Wrong,
  ): void {
    for (let at = count - 1; at >= 0; at--) {
      const stamped = run[at] as StampedWrite;
      if (this.#stamps.order(stamped, shown) <= 0) return;
      const { operation } = stamped;
      if (operation === null || !this.#stamps.isSure(operation) || !this.#stamps.isBefore(shown, operation)) continue;
      const outliving = this.#mayHaveEnded(shown) ? this.#excuses.ofOutliving(shown, operation) : null;
      const excuse = outliving ?? this.#excuses.ofMissing(stamped, seen, when.by);
      if (excuse !== null) wrong.excuse = excuse;
      else if (operation.value !== null) wrong.put ??= stamped;
      else wrong.deleted ??= stamped;
      if (wrong.put !== null && wrong.deleted !== null) return;
    }
  }

  /** Examines the last of the first `count` writes of the run: a put whose value must still be there is wrong. */
  #findNotDeleted(run: readonly StampedWrite[], count: number, { seen, when }: Shown, wrong: Wrong): void {
    const stamped = run[count - 1];
    const operation = stamped?.operation ?? null;
    if (stamped === undefined || operation === null || operation.value === null) return;
    if (!this.#stamps.isSure(operation) || this.#stamps.mayBeGone(operation, when)) return;
    const excuse = this.#excuses.ofMissing(stamped, seen, when.by);
    if (excuse === null) wrong.put ??= stamped;
    else wrong.excuse = excuse;
  }

  /** True if a delete or an expiry may have removed the key after this write. */
  #mayHaveEnded({ operation }: StampedWrite): boolean {
    const ever = Number.POSITIVE_INFINITY;
    return operation === null || this.#stamps.mayBeGone(operation, { by: ever, asOf: ever });
  }
}

/** The number of writes that a replica without peers keeps uncompacted, unless the header says otherwise. */
const ALONE_WRITES_MAX = 65_536;

/** Checks that a tombstone is freed once it has been stable for long enough (invariant 8). */
export function checkTombstones({ states, header }: Recording, findings: Findings): void {
  for (const state of states) {
    if (!state.final || state.stable === 0) continue;
    // A replica that has never had a peer compacts only on request or after the horizon, so that it can join a cluster exactly.
    if (state.isAlone && state.log.length <= (header.aloneWritesMax ?? ALONE_WRITES_MAX)) continue;
    // Compaction lags by two retry windows and runs at intervals. A tombstone that is one more window older is overdue.
    const limit = state.stable - 3 * header.retryWindow;
    for (const stamped of state.log) {
      if (stamped.value !== null || stamped.change !== null) continue;
      findings.looked('deletes');
      if (stamped.time > limit) continue;
      findings.violated('deletes', () => {
        return `${describeState(state)} still has the tombstone ${nameStamp(stamped)} of ${stamped.key}, though the log is stable up to ${state.stable}`;
      });
    }
  }
}

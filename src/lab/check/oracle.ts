import { countBefore } from '../../base/maps.js';
import { describePlace, describeRead } from './describe.js';
import { type Moment, momentOf } from './expiry.js';
import type { LateWrites } from './late-writes.js';
import type { ReadStep } from './operation.js';
import { type Claims, namePlace, type Origin, type Place } from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import type { Recording } from './recording.js';
import type { Findings } from './report.js';
import { describeState, type State } from './state.js';

/** The value that a replica showed for a key, and the vector that it claimed then. */
interface Shown {
  readonly key: string;
  /** Null: the key was absent. */
  readonly place: Place | null;
  readonly seen: Claims;
  readonly when: Moment;
  describe(): string;
}

/**
 * Checks that a replica shows for each key the fold of all writes that it claims (invariant 6), also after pruning,
 * truncation, resumed transfers and restarts. So it claims no write that is ordered after the one that it shows. If it
 * claims such a delete, a deleted value has been resurrected (invariant 8).
 */
export function checkOracle(recording: Recording, stamps: PossibleStamps, late: LateWrites, findings: Findings): void {
  const oracle = new Oracle(recording, stamps, late, findings);
  for (const state of recording.states) oracle.checkState(state);
  for (const { steps } of recording.clients.values()) {
    for (const step of steps) if (step.kind === 'read') oracle.checkRead(step);
  }
}

/** Writes that the replica claims and does not show. */
interface Wrong {
  put: Place | null;
  deleted: Place | null;
}

class Oracle {
  readonly #recording: Recording;
  readonly #stamps: PossibleStamps;
  readonly #late: LateWrites;
  readonly #findings: Findings;
  /** The writes on each key, grouped by origin and sorted by accept time. */
  readonly #runs = new Map<string, readonly (readonly Place[])[]>();
  /** The keys that were ever deleted. */
  readonly #deleted = new Set<string>();

  constructor(recording: Recording, stamps: PossibleStamps, late: LateWrites, findings: Findings) {
    this.#recording = recording;
    this.#stamps = stamps;
    this.#late = late;
    this.#findings = findings;
    for (const [key, { places }] of recording.keys) {
      const runs = new Map<number, Place[]>();
      for (const place of places) {
        const run = runs.get(place.origin.index);
        if (run === undefined) runs.set(place.origin.index, [place]);
        else run.push(place);
      }
      for (const run of runs.values()) run.sort((a, b) => a.time - b.time);
      if (places.some(({ value }) => value === null)) this.#deleted.add(key);
      this.#runs.set(key, [...runs.values()]);
    }
  }

  checkState(state: State): void {
    const store = new Map(state.store.map((place) => [place.key, place]));
    const isWhole = (origin: Origin): boolean => state.final && this.#stamps.areMovedKept(origin);
    const seen = this.#recording.origins.all.map((it) =>
      isWhole(it) ? Number.POSITIVE_INFINITY : (state.seen[it.index] ?? 0),
    );
    const when = { by: state.at, asOf: state.asOf[1] };
    for (const key of this.#runs.keys()) {
      const describe = () => describeState(state);
      this.#check({ key, place: store.get(key) ?? null, seen, when, describe });
    }
  }

  checkRead(read: ReadStep): void {
    const { key, found: place, seen } = read;
    if (seen === null) return;
    this.#check({ key, place, seen, when: momentOf(read), describe: () => describeRead(read) });
  }

  #check(shown: Shown): void {
    // `checkChanges` covers keys with read-modify-write operations.
    if (this.#recording.keys.get(shown.key)?.isChanged === true) return;
    this.#findings.looked('oracle');
    if (this.#deleted.has(shown.key)) this.#findings.looked('deletes');
    const wrong: Wrong = { put: null, deleted: null };
    for (const run of this.#runs.get(shown.key) ?? []) {
      const index = run[0]?.origin.index ?? 0;
      const claimed = shown.seen[index] ?? 0;
      const count = countBefore(run.length, (at) => (run[at] as Place).time <= claimed);
      if (shown.place === null) wrong.put ??= this.#notDeleted(run, count, shown);
      else this.#findAfter(run, count, shown.place, wrong);
    }
    const tell = (place: Place) => (): string => {
      const what = shown.place === null ? `no ${shown.key}` : describePlace(shown.place);
      return `${shown.describe()} shows ${what}, but claims to hold ${describePlace(place)}`;
    };
    if (wrong.put !== null) this.#findings.violated('oracle', tell(wrong.put));
    if (wrong.deleted !== null) this.#findings.violated('deletes', tell(wrong.deleted));
  }

  /**
   * Searches the first `count` writes of the run for a put and for a delete that take effect and are ordered after
   * `shown`.
   */
  #findAfter(run: readonly Place[], count: number, shown: Place, wrong: Wrong): void {
    for (let at = count - 1; at >= 0; at--) {
      const place = run[at] as Place;
      if (this.#stamps.order(place, shown) <= 0) return;
      const { operation } = place;
      if (operation === null || !this.#stamps.isSure(operation) || !this.#stamps.isBefore(shown, operation)) continue;
      if (this.#late.mayOutlive(shown, operation) && this.#mayHaveEnded(shown)) continue;
      if (operation.value !== null) wrong.put ??= place;
      else wrong.deleted ??= place;
      if (wrong.put !== null && wrong.deleted !== null) return;
    }
  }

  /**
   * Returns the last of the first `count` writes of the run, if it is a put whose value must still be there; else null.
   */
  #notDeleted(run: readonly Place[], count: number, { when }: Shown): Place | null {
    const place = run[count - 1];
    const operation = place?.operation ?? null;
    if (place === undefined || operation === null || operation.value === null || !this.#stamps.isSure(operation))
      return null;
    return this.#stamps.mayBeGone(operation, when) ? null : place;
  }

  /** True if a delete or an expiry may have removed the key after this write. */
  #mayHaveEnded({ operation }: Place): boolean {
    const ever = Number.POSITIVE_INFINITY;
    return operation === null || this.#stamps.mayBeGone(operation, { by: ever, asOf: ever });
  }
}

/** Checks that a tombstone is freed once it has been stable for long enough (invariant 8). */
export function checkTombstones({ states, header }: Recording, findings: Findings): void {
  for (const state of states) {
    if (!state.final || state.stable === 0) continue;
    // Compaction lags by two retry windows and runs at intervals. A tombstone that is one more window older is overdue.
    const limit = state.stable - 3 * header.retryWindow;
    for (const place of state.log) {
      if (place.value !== null || place.change !== null) continue;
      findings.looked('deletes');
      if (place.time > limit) continue;
      findings.violated('deletes', () => {
        return `${describeState(state)} still has the tombstone ${namePlace(place)} of ${place.key}, though the log is stable up to ${state.stable}`;
      });
    }
  }
}

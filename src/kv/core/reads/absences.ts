import { isRefused, type Refused } from '../../../base/outcome.js';
import { basisOfAbsence, vectorOf } from '../keys/absence.js';
import { setsValue } from '../keys/effects.js';
import { type Folded, viewOf } from '../keys/key-history.js';
import { latestOf, stampsOf } from '../keys/summary.js';
import type { Gaps } from '../log/gaps.js';
import type { WriteLog } from '../log/write-log.js';
import type { AbsentKey, FoundValue, Omissions } from '../messages/read.js';
import { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';
import type { KeyEntry } from '../ports/storage.js';

/** A key without a value. `absence` is its basis; null if no write hides a value. */
interface Absent {
  readonly absence: VersionVector | null;
}

/** A key that is deleted or has expired. `since` is the time of day from which it is absent. */
export interface Deletion {
  readonly basis: VersionVector;
  readonly since: number;
}

export const NEVER_WRITTEN: Absent = { absence: null };

/** The result of reading a key. */
export type Lookup<Value> = FoundValue<Value> | Absent;

export function isAbsent<Value>(lookup: Lookup<Value>): lookup is Absent {
  return 'absence' in lookup;
}

interface AbsencesParts<Op, Value> {
  readonly log: WriteLog<Op, Value>;
  readonly gaps: Gaps;
  /** Covers the writes that came in snapshot pages, and are not claimed yet; null if there are none. */
  readonly awaited: () => VersionVector | null;
}

/** The keys that a page covers, in the order in which it visits them. */
interface Span {
  /** The span begins after this key; null to begin with the first key. */
  readonly after: string | null;
  readonly reverse: boolean;
  /** False for the keys beyond the end. */
  readonly reaches: (key: string) => boolean;
}

/**
 * Finds the writes on which the absence of a key depends. A session that has found the key absent needs them, as it
 * needs the put of a value that it has read. Otherwise a replica that lacks the delete would show it the value again.
 */
export class Absences<Op, Value> {
  readonly #parts: AbsencesParts<Op, Value>;

  constructor(parts: AbsencesParts<Op, Value>) {
    this.#parts = parts;
  }

  /**
   * The basis of a key that the read finds absent; null if it was never written. `expired` is its value if it has one,
   * and `isShown` selects the writes that the read includes. A caller that has the key's `entry` saves a lookup.
   */
  of(
    key: string,
    expired: Folded<Op, Value> | null,
    isShown?: (write: Write<Op>) => boolean,
    entry?: KeyEntry<Op>,
  ): VersionVector | null {
    const { log, gaps } = this.#parts;
    // An expired value has overwritten the earlier ones, like a delete.
    if (expired !== null) return gaps.salvaged(this.ofValue(key, expired) ?? vectorOf([expired.last]));
    const stored = entry ?? log.entryOf(key);
    const rules = isShown !== undefined && log.readsOthers(key) ? log.rulesUnder(isShown) : log.rules;
    const base = stored.base ?? log.archive.tombstone(key);
    const history = this.#deciding(key, stored, base, isShown);
    const basis = basisOfAbsence({ base, history }, rules);
    // A dropped tombstone may have been of this key, unless the key's last write is a later delete.
    const { forgotten } = log.archive;
    const last = history.at(-1) ?? base;
    const isRecent =
      last !== null && rules.machine.isDelete(last.operation) && last.acceptTime > forgotten.highestTime();
    const all = forgotten.size === 0 || isRecent ? basis : this.#servable(forgotten).join(basis);
    return all === null || all.size === 0 ? null : gaps.salvaged(all);
  }

  /** The writes that an absence depends on. Of a long history that ends with an effective delete, that is the only one. */
  #deciding(
    key: string,
    entry: KeyEntry<Op>,
    base: Write<Op> | null,
    isShown?: (write: Write<Op>) => boolean,
  ): readonly Write<Op>[] {
    const { rules, order, limits, histories } = this.#parts.log;
    const view = viewOf(entry);
    const last = view.length < limits.longWritesMin ? undefined : view.at(-1);
    if (last !== undefined && setsValue(last, rules) && rules.machine.isDelete(last.operation)) {
      const followsBase = base === null || order(last, latestOf(base, order)) > 0;
      if (followsBase && isShown?.(last) !== false && histories.takesEffect(key, view.length - 1)) return [last];
    }
    return isShown === undefined ? entry.history : entry.history.filter(isShown);
  }

  /** The basis of a value. A counter or a set that was recreated also depends on the compacted delete before it. */
  ofValue(key: string, { last, basis }: Folded<Op, Value>): VersionVector | null {
    const { archive, storage, rules } = this.#parts.log;
    if (archive.tombstones === 0 || rules.machine.isBlind(last.operation) || storage.base(key) !== null) return basis;
    const tombstone = archive.tombstone(key);
    return tombstone === null ? basis : vectorOf([last, ...stampsOf(tombstone)]).join(basis);
  }

  /** Null unless the lookup's key stays absent until it changes, whatever the claims, as long as time moves forward. */
  deletionOf(key: string, found: Lookup<Value> | Refused, known?: KeyEntry<Op>): Deletion | null {
    if (isRefused(found) || !isAbsent(found)) return null;
    const { log } = this.#parts;
    const entry = known ?? log.entryOf(key);
    if (log.readsOthers(key) || log.histories.beyond(key, viewOf(entry), log.seen).length > 0) return null;
    const value = log.histories.readEntry(key, entry);
    if (value?.kind === 'unknown' || value?.expires === null) return null;
    return { basis: found.absence ?? new VersionVector(), since: value?.expires ?? 0 };
  }

  /** True if the replica holds the writes of a basis under these stamps. */
  isHeld(basis: VersionVector): boolean {
    const { log, gaps } = this.#parts;
    return gaps.within(basis) === null && log.missing(basis) === null;
  }

  /** Begins the omissions of a reply. */
  list(): OmissionList {
    return new OmissionList(this.#parts.log.limits.absentKeysMax);
  }

  /**
   * Adds the compacted deletes in a span, which a walk of the stored keys does not visit. Returns the first key beyond
   * `keysMax` of them; null if there are no more.
   */
  addCompacted(
    list: OmissionList,
    { after, reverse, reaches }: Span,
    keysMax = this.#parts.log.limits.absentKeysMax,
  ): string | null {
    const { log, gaps, awaited } = this.#parts;
    const { archive, storage } = log;
    list.addUnnamed(gaps.salvaged(this.#servable(archive.forgotten)));
    let left = keysMax;
    let beyond: string | null = null;
    archive.walkDeleted(after, reverse, (key, tombstone) => {
      if (!reaches(key)) return false;
      if (left === 0) {
        // A page must not take longer the more keys were deleted in its range. These writes include all those deletes.
        list.addUnnamed(gaps.salvaged(this.#servable(log.baseVector.join(awaited()))));
        beyond = key;
        return false;
      }
      left -= 1;
      const isStored = storage.base(key) !== null || storage.view(key).length > 0;
      if (!isStored) list.add(key, gaps.salvaged(vectorOf(stampsOf(tombstone))));
      return true;
    });
    return beyond;
  }

  /** Lowers a bound to the writes that this replica holds or awaits. Others may exist nowhere, and block a session. */
  #servable(bound: VersionVector): VersionVector {
    const { log, awaited } = this.#parts;
    if (bound.size === 0 || awaited() !== null) return bound.clone();
    const claimed = bound.meet(log.seen);
    const missing = log.missing(claimed);
    return claimed.filtered((origin) => claimed.get(origin) > 0 && missing?.has(origin) !== true);
  }
}

/** Gathers the absent keys of one reply. Beyond a limit it merges their bases, so that the reply stays small. */
export class OmissionList {
  readonly #absent: AbsentKey[] = [];
  readonly #unnamed = new VersionVector();
  /** The number of vector entries that the named keys may still have. */
  #room: number;

  constructor(room: number) {
    this.#room = room;
  }

  add(key: string, basis: VersionVector | null): void {
    if (basis === null) return;
    this.#room -= basis.size;
    if (this.#room >= 0) this.#absent.push({ key, basis });
    else this.addUnnamed(basis);
  }

  addUnnamed(basis: VersionVector): void {
    this.#unnamed.merge(basis);
  }

  /** The fields of the reply. */
  get omissions(): Omissions {
    return {
      ...(this.#absent.length === 0 ? {} : { absent: this.#absent }),
      ...(this.#unnamed.size === 0 ? {} : { unnamed: this.#unnamed }),
    };
  }
}

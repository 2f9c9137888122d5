import { expiryOf } from './expiry.js';
import { asOf, effective, type Fold, fold, foldOne, foldTogether, NOTHING, readsOf } from './fold.js';
import type { StampedWrite } from './operation.js';
import type { Recording } from './recording.js';
import { type Placed, searchReplays } from './replays.js';
import type { Excuse } from './report.js';

/** The value of a key that a replica shows. */
export interface ShownValue {
  readonly key: string;
  readonly value: string | null;
  /** True if a replica whose writes give this result may show the value. */
  matches(folded: Fold): boolean;
}

/** What the recorded events have done to the writes that one replica holds at one moment. */
export interface Touches {
  /** Returns the writes on the key that the replica holds, in total order. */
  heldOn(key: string): readonly StampedWrite[];
  /** True if a replica without the write has folded a later operation on its key. */
  isLate(stamped: StampedWrite): boolean;
  /** Returns the highest accept time that a replica without the write has compacted; its own if that is higher. */
  passedUpTo(stamped: StampedWrite): number;
  /** True if the write lies in a gap or a moved range, or was folded while an earlier write would have given it an effect. */
  mayBeMissing(stamped: StampedWrite): boolean;
  /** True if a replica has folded one of these copies of an operation without the other. */
  areApart(first: StampedWrite, again: StampedWrite): boolean;
  /** True if a replica has dropped the tombstone that stood for the write, while it lacked a write that this removes. */
  isForgotten(stamped: StampedWrite): boolean;
  /** True if the write may follow a later delete or expiry, whose tombstone a replica without the write has dropped. */
  mayOutlive(stamped: StampedWrite): boolean;
  /** True if a replica has compacted one of a merge and a write on a key that it reads without the other. */
  isMisread(merge: StampedWrite, read: StampedWrite): boolean;
}

/** Decides whether the writes that events touched explain a value, with all other writes applied once and in order. */
export class InexactValues {
  readonly #recording: Recording;
  readonly #touches: Touches;
  readonly #placed = new Map<string, readonly Placed<StampedWrite>[]>();
  readonly #reads = new Map<StampedWrite, readonly Reads[]>();

  constructor(recording: Recording, touches: Touches) {
    this.#recording = recording;
    this.#touches = touches;
  }

  /** Returns `cause` if a replay yields the value. A search that is abandoned excuses nothing. */
  excuse(shown: ShownValue, cause: Excuse): Excuse | null {
    const placed = this.#placedOn(shown.key);
    const onlyGrows = placed.every(({ write }) => write.change === 'append');
    // A late append that the value lacks was skipped. Trying each moment for that would multiply the replays.
    const isSkipped = ({ write, late, mayBeLost }: Placed<StampedWrite>): boolean =>
      late !== null && mayBeLost && shown.value?.includes(write.value ?? '') === false;
    const candidates = onlyGrows ? placed.filter((it) => !isSkipped(it)) : placed;
    const result = searchReplays<StampedWrite, Fold>(candidates, {
      start: NOTHING,
      apply: (before, write) =>
        this.#outcomes(before, write).filter(({ value }) => !onlyGrows || shown.value?.startsWith(value ?? '')),
      isShown: (folded) => shown.matches(folded),
      name: ({ value, expires }) => `${expires} ${value === null ? '' : `=${value}`}`,
    });
    return result === 'found' ? cause : null;
  }

  #outcomes(before: Fold, write: StampedWrite): readonly Fold[] {
    const { merges } = this.#recording;
    return this.#readsBy(write).map((reads) => foldOne(before, write, merges, (key) => reads.get(key) ?? null));
  }

  #placedOn(key: string): readonly Placed<StampedWrite>[] {
    const placed = this.#placed.get(key) ?? place(this.#touches.heldOn(key), this.#touches, this.#recording);
    this.#placed.set(key, placed);
    return placed;
  }

  /** Returns the combinations of values that the write may have read under other keys. */
  #readsBy(write: StampedWrite): readonly Reads[] {
    let combinations = this.#reads.get(write);
    if (combinations !== undefined) return combinations;
    combinations = [new Map()];
    for (const key of readsOf(write)) {
      const values = this.#mayMisread(write, key) ? this.#misreadValues(write, key) : [this.#valueBefore(write, key)];
      combinations = combinations.flatMap((reads) => values.map((value) => new Map([...reads, [key, value]])));
    }
    this.#reads.set(write, combinations);
    return combinations;
  }

  /** True if the merge was compacted apart from a write on the key, or if the key was inexact at its position. */
  #mayMisread(merge: StampedWrite, key: string): boolean {
    if (this.#touches.heldOn(key).some((it) => this.#touches.isMisread(merge, it))) return true;
    const earlier = this.#placedOn(key).filter(({ write }) => this.#recording.order(write, merge) < 0);
    for (const it of earlier.toReversed()) {
      if (it.late !== null || it.mayBeLost || it.mayRepeat || this.#readsBy(it.write).length > 1) return true;
      if (it.isBlind && it.write.operation?.stampedWrites.length === 1) break;
    }
    return false;
  }

  /**
   * Returns the values that a misread may find: the result of a write on the key, alone or in order. It finds nothing from
   * before the last put or delete that no event touched, and no later write unless that was compacted without the merge.
   */
  #misreadValues(merge: StampedWrite, key: string): readonly (string | null)[] {
    const { merges, order } = this.#recording;
    const held = this.#touches.heldOn(key);
    const isMisread = (it: StampedWrite): boolean => this.#touches.isMisread(merge, it);
    const isFirm = ({ write, isBlind, late, mayBeLost }: Placed<StampedWrite>): boolean =>
      isBlind && late === null && !mayBeLost && write.operation?.stampedWrites.length === 1 && !isMisread(write);
    const firm = this.#placedOn(key).findLast((it) => order(it.write, merge) < 0 && isFirm(it));
    const first = firm === undefined ? 0 : held.indexOf(firm.write);
    const last = held.findLastIndex((it) => order(it, merge) < 0 || isMisread(it));
    const found = held.slice(first, last + 1);
    const values = found.flatMap((write, at) => [
      fold(held.slice(0, first + at + 1), merges).value,
      foldOne(NOTHING, write, merges, () => '').value,
      foldOne(NOTHING, write, merges).value,
    ]);
    const mayBeAbsent = firm === undefined || found.some((it) => expiryOf(it) !== null);
    return [...new Set(mayBeAbsent ? [null, ...values] : values)];
  }

  #valueBefore(merge: StampedWrite, key: string): string | null {
    const { order, merges, retryDistance } = this.#recording;
    const keys = new Set([key]);
    const writes: StampedWrite[] = [];
    for (const it of keys) {
      const earlier = effective(this.#touches.heldOn(it), retryDistance).filter((write) => order(write, merge) < 0);
      for (const read of earlier.flatMap(readsOf)) keys.add(read);
      writes.push(...earlier);
    }
    return asOf(foldTogether(writes.sort(order), merges).get(key) ?? NOTHING, merge.date ?? merge.time).value;
  }
}

type Reads = ReadonlyMap<string, string | null>;

/** Returns the writes on one key that may take effect, with their allowances. */
function place(held: readonly StampedWrite[], touches: Touches, { retryDistance }: Recording): Placed<StampedWrite>[] {
  const taken = new Set(effective(held, retryDistance));
  const isLate = (it: StampedWrite): boolean => touches.isLate(it) || touches.mayOutlive(it);
  const lost = new Set(held.filter((it) => isLate(it) || touches.mayBeMissing(it) || touches.isForgotten(it)));
  return held.flatMap((write, at) => {
    const isCopy = (it: StampedWrite): boolean =>
      it.operation === write.operation && Math.abs(it.time - write.time) < retryDistance;
    const earlier = held.slice(0, at);
    const firsts = earlier.filter(isCopy);
    const mayGiveWay = held.slice(at + 1).some((again) => isCopy(again) && touches.areApart(write, again));
    const mayRepeat = mayGiveWay || firsts.some((first) => touches.areApart(first, write));
    // A write that yields to another may take effect if that one is missing.
    const mayStandIn =
      !taken.has(write) && earlier.some((it) => lost.has(it) && effective([it, write], retryDistance).length === 1);
    if (!taken.has(write) && !mayRepeat && !mayStandIn) return [];
    const isOverruled = !taken.has(write) && !firsts.some((it) => taken.has(it));
    return {
      write,
      operation: firsts[0] ?? write,
      time: write.time,
      late: isLate(write) ? { origin: `${write.origin.index}`, upTo: touches.passedUpTo(write) } : null,
      mayBeLost: lost.has(write) || mayGiveWay || mayStandIn || isOverruled,
      mayRepeat,
      isBlind: write.change === null,
    };
  });
}

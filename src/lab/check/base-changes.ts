import type { DropEvent, FoldEvent } from './history.js';
import { type Claims, covers, type Position } from './operation.js';
import type { Origins } from './origins.js';

interface Fold {
  readonly at: number;
  readonly compacted: Claims;
  /** The first operation that stayed in the trail. */
  readonly trail: Position | null;
}

interface Drop {
  readonly at: number;
  readonly upTo: number;
  readonly seen: Claims;
}

/**
 * Tells which operations have left the trail of a key, and which tombstones were dropped. If the history does not record
 * that, any may have.
 */
export class BaseChanges {
  readonly #origins: Origins;
  readonly #areRecorded: boolean;
  readonly #folds = new Map<string, Fold[]>();
  readonly #drops = new Map<string, Drop[]>();
  /** The folds of a key without one write, for each write that was asked about. */
  readonly #without = new Map<string, readonly Fold[]>();

  constructor(origins: Origins, areRecorded: boolean) {
    this.#origins = origins;
    this.#areRecorded = areRecorded;
  }

  take(event: FoldEvent | DropEvent): void {
    const origins = this.#origins;
    const { at, key } = event;
    if (event.type === 'drop') {
      listIn(this.#drops, key).push({ at, upTo: event.upTo, seen: origins.claims(event.seen) });
      return;
    }
    const trail = event.trail === undefined ? null : { origin: origins.issuerOf(event.trail), time: event.trail[0] };
    listIn(this.#folds, key).push({ at, compacted: origins.claims(event.compacted), trail });
  }

  /** True if an operation had left a trail by the time `at`, in a base without `late`. */
  wasFolded(key: string, operation: Position, late: Position, at: number): boolean {
    if (!this.#areRecorded) return true;
    const isFolded = (fold: Fold): boolean => covers(fold.compacted, operation) && precedes(operation, fold.trail);
    return this.#foldsWithout(key, late).some((fold) => fold.at <= at && isFolded(fold));
  }

  /** True if a replica without `late` had dropped the tombstone of a delete or an expiry by the time `at`. */
  wasDropped(key: string, removal: Position, late: Position, at: number): boolean {
    const isDropped = (drop: Drop): boolean => removal.time <= drop.upTo && covers(drop.seen, removal);
    const isWithout = (drop: Drop): boolean => drop.at <= at && !covers(drop.seen, late) && isDropped(drop);
    return !this.#areRecorded || (this.#drops.get(key) ?? []).some(isWithout);
  }

  #foldsWithout(key: string, late: Position): readonly Fold[] {
    const name = `${late.origin.index} ${late.time} ${key}`;
    const folds = this.#without.get(name) ?? (this.#folds.get(key) ?? []).filter((it) => !covers(it.compacted, late));
    this.#without.set(name, folds);
    return folds;
  }
}

/** Another operation with the same accept time counts as earlier, because renaming a branch changes the order of ties. */
function precedes({ origin, time }: Position, first: Position | null): boolean {
  return first === null || time < first.time || (time === first.time && origin !== first.origin);
}

function listIn<T>(lists: Map<string, T[]>, key: string): T[] {
  const list = lists.get(key) ?? [];
  lists.set(key, list);
  return list;
}

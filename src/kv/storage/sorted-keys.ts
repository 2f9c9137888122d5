import { compareKeys } from '../../base/ids.js';
import { SortedMap } from '../../base/maps.js';
import { STORAGE_LIMITS, type StorageLimits } from '../../disk/limits.js';

interface KeyedMap {
  readonly size: number;
  has(key: string): boolean;
  keys(): Iterable<string>;
}

/**
 * Keeps the keys of a map in order. New keys are inserted lazily, by binary search, and removed keys are skipped. So
 * neither a change nor a read scans all keys.
 */
export class SortedKeys {
  readonly #map: KeyedMap;
  readonly #has: (key: string) => boolean;
  readonly #limits: StorageLimits;
  #sorted: SortedMap<string, null>;
  /** Keys that were added to the map but not yet to `#sorted`. Some may have been removed since. */
  #unsorted: string[] = [];

  /** With `isGrowing`, the map never loses a key, which saves a lookup for each key that is read. */
  constructor(map: KeyedMap, limits = STORAGE_LIMITS, { isGrowing = false } = {}) {
    this.#has = isGrowing ? () => true : (key) => map.has(key);
    this.#map = map;
    this.#limits = limits;
    this.#sorted = new SortedMap(compareKeys, limits.chunkLengthMax);
  }

  /** Records that `key` was added to the map. */
  add(key: string): void {
    this.#unsorted.push(key);
    // Most of these keys were added and removed with no ordered read in between.
    if (this.#unsorted.length > this.#limits.removedKeysMax + 2 * this.#map.size) this.#rebuild();
  }

  /**
   * The keys after `after`, or all if it is undefined. Stays valid while keys are added and removed, but may leave out
   * new ones.
   */
  *after(after: string | undefined): Generator<string, undefined> {
    this.#sort();
    const cursor = this.#sorted.cursor(after);
    for (let key = cursor.key(); key !== undefined; key = cursor.key()) {
      cursor.take();
      if (this.#has(key)) yield key;
    }
    return undefined;
  }

  /**
   * The keys beyond `after`, or all if it is null; in descending order if `reverse` is true. Changing the map
   * invalidates it.
   */
  beyond(after: string | null, reverse: boolean): Generator<string, undefined> {
    return reverse ? this.#before(after ?? undefined) : this.after(after ?? undefined);
  }

  *#before(before: string | undefined): Generator<string, undefined> {
    this.#sort();
    for (const key of this.#sorted.keysDescending(before)) if (this.#has(key)) yield key;
    return undefined;
  }

  #sort(): void {
    if (this.#sorted.size > this.#limits.removedKeysMax + 2 * this.#map.size) this.#rebuild();
    // Sorted keys are all added at the end of an empty map, which is fast.
    if (this.#sorted.size === 0) this.#unsorted.sort(compareKeys);
    for (const key of this.#unsorted) this.#sorted.set(key, null);
    this.#unsorted = [];
  }

  #rebuild(): void {
    this.#sorted = new SortedMap(compareKeys, this.#limits.chunkLengthMax);
    this.#unsorted = [...this.#map.keys()];
  }
}

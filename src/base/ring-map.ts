const SLOTS_MIN = 64;

/**
 * An allocation-free map for short-lived entries with ascending keys, such as calls in flight. Under this pattern a
 * `Map` keeps replacing its table, and each old table keeps its entries alive until a full collection, so everything
 * they refer to is promoted to the old generation.
 */
export class RingMap<V> {
  #keys: number[];
  #values: (V | undefined)[];
  /** Long-lived entries whose slots were taken by newer ones. */
  readonly #old = new Map<number, V>();
  #count = 0;

  /** `slotsMin` is the initial capacity. */
  constructor(slotsMin = SLOTS_MIN) {
    this.#keys = new Array(slotsMin).fill(0);
    this.#values = new Array(slotsMin).fill(undefined);
  }

  get size(): number {
    return this.#count + this.#old.size;
  }

  /** The key must be an integer that is not in the map. */
  add(key: number, value: V): void {
    const slots = this.#values.length;
    const slot = key % slots;
    const there = this.#values[slot];
    if (there !== undefined) {
      if (this.#count > slots / 2) {
        this.#grow();
        return this.add(key, value);
      }
      this.#old.set(this.#keys[slot] as number, there);
    } else this.#count += 1;
    this.#keys[slot] = key;
    this.#values[slot] = value;
  }

  get(key: number): V | undefined {
    const slot = key % this.#values.length;
    const there = this.#values[slot];
    if (there !== undefined && this.#keys[slot] === key) return there;
    return this.#old.size > 0 ? this.#old.get(key) : undefined;
  }

  /** Removes the value of a key and returns it; undefined if there is none. */
  take(key: number): V | undefined {
    const slot = key % this.#values.length;
    const there = this.#values[slot];
    if (there !== undefined && this.#keys[slot] === key) {
      this.#values[slot] = undefined;
      this.#count -= 1;
      return there;
    }
    const old = this.#old.size > 0 ? this.#old.get(key) : undefined;
    if (old !== undefined) this.#old.delete(key);
    return old;
  }

  /** The entries by ascending key. */
  entries(): [key: number, value: V][] {
    const all: [number, V][] = [...this.#old];
    this.#values.forEach((value, slot) => {
      if (value !== undefined) all.push([this.#keys[slot] as number, value]);
    });
    return all.sort(([a], [b]) => a - b);
  }

  clear(): void {
    this.#old.clear();
    this.#values.fill(undefined);
    this.#count = 0;
  }

  #grow(): void {
    const all = this.entries();
    const slots = 2 * this.#values.length;
    this.clear();
    this.#keys = new Array(slots).fill(0);
    this.#values = new Array(slots).fill(undefined);
    for (const [key, value] of all) this.add(key, value);
  }
}

/** The share of its capacity to which a full cache is reduced. Finding the oldest key of a `Map` is slow after removals. */
const EVICTED_TO = 7 / 8;

/** A cache with a capacity in bytes. It evicts the least recently used values, but never the most recent one. */
export class LruCache<K, V> {
  readonly #bytesMax: number;
  /** Least recently used first. */
  readonly #items = new Map<K, { value: V; bytes: number }>();
  #newest: K | undefined;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  keys(): Iterable<K> {
    return this.#items.keys();
  }

  /** Like `get`, but does not count as a use. */
  peek(key: K): V | undefined {
    // Hashing a new string is slow, so an empty map is not searched.
    return this.#items.size === 0 ? undefined : this.#items.get(key)?.value;
  }

  get(key: K): V | undefined {
    const item = this.#items.size === 0 ? undefined : this.#items.get(key);
    if (item !== undefined && key !== this.#newest) {
      this.#items.delete(key);
      this.#items.set(key, item);
      this.#newest = key;
    }
    return item?.value;
  }

  set(key: K, value: V, bytes: number): void {
    this.delete(key);
    this.#items.set(key, { value, bytes: 0 });
    this.#newest = key;
    this.resize(key, bytes);
  }

  /** Records the new size of a value, if it is cached. */
  resize(key: K, bytes: number): void {
    const item = this.#items.get(key);
    if (item === undefined) return;
    this.#bytes += bytes - item.bytes;
    item.bytes = bytes;
    if (this.#bytes <= this.#bytesMax) return;
    for (const oldest of this.#items.keys()) {
      if (this.#bytes <= EVICTED_TO * this.#bytesMax || this.#items.size === 1) return;
      this.delete(oldest);
    }
  }

  delete(key: K): void {
    this.#bytes -= this.#items.get(key)?.bytes ?? 0;
    this.#items.delete(key);
  }
}

interface Item<K, V> {
  readonly key: K;
  readonly value: V;
  bytes: number;
  older: Item<K, V> | null;
  newer: Item<K, V> | null;
}

/**
 * A cache with a capacity in bytes. It evicts the least recently used values, but never the most recent one.
 *
 * A linked list keeps the order of use. A `Map` could keep it too, but a key that is deleted and added again with each
 * use gets slower to find until the map is rehashed.
 */
export class LruCache<K, V> {
  readonly #bytesMax: number;
  readonly #items = new Map<K, Item<K, V>>();
  #oldest: Item<K, V> | null = null;
  #newest: Item<K, V> | null = null;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The keys, in no meaningful order. */
  keys(): Iterable<K> {
    return this.#items.keys();
  }

  /** Like `get`, but does not count as a use. */
  peek(key: K): V | undefined {
    return this.#find(key)?.value;
  }

  get(key: K): V | undefined {
    const item = this.#find(key);
    if (item !== undefined && item !== this.#newest) {
      this.#unlink(item);
      this.#append(item);
    }
    return item?.value;
  }

  set(key: K, value: V, bytes: number): void {
    this.delete(key);
    const item: Item<K, V> = { key, value, bytes: 0, older: null, newer: null };
    this.#items.set(key, item);
    this.#append(item);
    this.resize(key, bytes);
  }

  /** Records the new size of a value, if it is cached. */
  resize(key: K, bytes: number): void {
    const item = this.#find(key);
    if (item === undefined) return;
    this.#bytes += bytes - item.bytes;
    item.bytes = bytes;

    while (this.#bytes > this.#bytesMax && this.#oldest !== null && this.#oldest !== this.#newest)
      this.delete(this.#oldest.key);
  }

  delete(key: K): void {
    const item = this.#find(key);
    if (item === undefined) return;
    this.#bytes -= item.bytes;
    this.#items.delete(key);
    this.#unlink(item);
  }

  #find(key: K): Item<K, V> | undefined {
    // One step uses the same key many times. Hashing a new string is slow, so an empty map is not searched either.
    if (this.#newest === null) return undefined;
    return this.#newest.key === key ? this.#newest : this.#items.get(key);
  }

  #append(item: Item<K, V>): void {
    item.older = this.#newest;
    item.newer = null;
    if (this.#newest === null) this.#oldest = item;
    else this.#newest.newer = item;
    this.#newest = item;
  }

  #unlink({ older, newer }: Item<K, V>): void {
    if (older === null) this.#oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
  }
}

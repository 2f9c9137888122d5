/*
 * Collections for large numbers of entries, where a `Map` is slow: it is copied as it grows, has poor locality, and is
 * unsorted.
 */

/** The default length above which a chunk of a sorted map is split. */
export const CHUNK_LENGTH_MAX = 512;

/** The default initial number of slots of a `KeyTable`; a power of two. */
export const SLOTS_MIN = 2 ** 10;

/** Counts the leading items for which `isBefore` holds, by binary search. They must come before all others. */
export function countBefore(length: number, isBefore: (index: number) => boolean): number {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

interface Chunk<K, V> {
  readonly keys: K[];
  readonly values: V[];
}

/**
 * A map sorted by key. Entries are stored in chunks, so an insertion or removal shifts only part of one chunk. Most
 * entries are appended in order, which shifts nothing.
 */
export class SortedMap<K, V> {
  readonly #compare: (a: K, b: K) => number;
  readonly #chunkLengthMax: number;
  /** No chunk is empty. */
  readonly #chunks: Chunk<K, V>[] = [];
  #size = 0;
  /** Counts the changes that shifted entries, so that cursors know when to seek again. */
  #moves = 0;

  constructor(compare: (a: K, b: K) => number, chunkLengthMax = CHUNK_LENGTH_MAX) {
    this.#compare = compare;
    this.#chunkLengthMax = chunkLengthMax;
  }

  get size(): number {
    return this.#size;
  }

  get(key: K): V | undefined {
    const last = this.#chunks.at(-1);
    // Most lookups precede an append.
    if (last === undefined || this.#compare(key, last.keys.at(-1) as K) > 0) return undefined;
    const chunk = this.#chunks[this.#chunkOf(key)] as Chunk<K, V>;
    const at = this.#firstFrom(chunk, key);
    return this.#isAt(chunk, at, key) ? chunk.values[at] : undefined;
  }

  set(key: K, value: V): void {
    const chunks = this.#chunks;
    const last = chunks.at(-1);
    if (last === undefined || this.#compare(key, last.keys.at(-1) as K) > 0) {
      this.#size += 1;
      if (last !== undefined && last.keys.length < this.#chunkLengthMax) {
        last.keys.push(key);
        last.values.push(value);
      } else {
        chunks.push({ keys: [key], values: [value] });
      }
      return;
    }
    const index = this.#chunkOf(key);
    const chunk = chunks[index] as Chunk<K, V>;
    const at = this.#firstFrom(chunk, key);
    if (this.#isAt(chunk, at, key)) {
      chunk.values[at] = value;
      return;
    }
    chunk.keys.splice(at, 0, key);
    chunk.values.splice(at, 0, value);
    if (chunk.keys.length > this.#chunkLengthMax) {
      const half = this.#chunkLengthMax >>> 1;
      chunks.splice(index + 1, 0, { keys: chunk.keys.splice(half), values: chunk.values.splice(half) });
    }
    this.#size += 1;
    this.#moves += 1;
  }

  /** Returns false if the key was absent. */
  delete(key: K): boolean {
    const index = this.#chunkOf(key);
    const chunk = this.#chunks[index];
    if (chunk === undefined) return false;
    const at = this.#firstFrom(chunk, key);
    if (!this.#isAt(chunk, at, key)) return false;
    if (at === 0) {
      // Old entries are removed first, and `shift` does not move the rest.
      chunk.keys.shift();
      chunk.values.shift();
    } else {
      chunk.keys.splice(at, 1);
      chunk.values.splice(at, 1);
    }
    if (chunk.keys.length === 0) this.#chunks.splice(index, 1);
    this.#size -= 1;
    this.#moves += 1;
    return true;
  }

  /** The number of keys above `after`, up to `upTo`. */
  count(after: K, upTo: K): number {
    return Math.max(0, this.#countUpTo(upTo) - this.#countUpTo(after));
  }

  /**
   * Iterates in ascending order from the first key above `after`, or from the start. Stays valid while entries are
   * added and removed.
   */
  cursor(after?: K): SortedCursor<K, V> {
    let passed = after;
    let moves = -1;
    let index = 0;
    let at = 0;
    /** Seeks to the first unconsumed entry; undefined if there is none. */
    const find = (): Chunk<K, V> | undefined => {
      if (moves !== this.#moves) {
        moves = this.#moves;
        index = passed === undefined ? 0 : this.#chunkOf(passed);
        const chunk = this.#chunks[index];
        at = chunk === undefined || passed === undefined ? 0 : this.#firstAbove(chunk, passed);
      }
      for (;;) {
        const chunk = this.#chunks[index];
        if (chunk === undefined || at < chunk.keys.length) return chunk;
        // The next entry may still be added to this chunk.
        if (index === this.#chunks.length - 1) return undefined;
        index += 1;
        at = 0;
      }
    };
    return {
      key: () => find()?.keys[at],
      take: () => {
        const chunk = find();
        if (chunk === undefined) return undefined;
        passed = chunk.keys[at] as K;
        const value = chunk.values[at] as V;
        at += 1;
        return value;
      },
    };
  }

  /** Iterates in descending order from the last key below `before`, or from the end. Any change invalidates it. */
  *keysDescending(before?: K): Generator<K, undefined> {
    let index = before === undefined ? this.#chunks.length - 1 : this.#chunkOf(before);
    let chunk = this.#chunks[index];
    let at = chunk === undefined ? 0 : before === undefined ? chunk.keys.length : this.#firstFrom(chunk, before);
    while (chunk !== undefined) {
      while (at > 0) yield chunk.keys[--at] as K;
      chunk = this.#chunks[--index];
      at = chunk?.keys.length ?? 0;
    }
    return undefined;
  }

  *entries(): Generator<readonly [key: K, value: V], undefined> {
    for (const { keys, values } of this.#chunks) {
      for (let at = 0; at < keys.length; at++) yield [keys[at] as K, values[at] as V];
    }
    return undefined;
  }

  /** The index of the chunk that contains `key`, or would contain it; 0 if there are no chunks. */
  #chunkOf(key: K): number {
    const chunks = this.#chunks;
    if (chunks.length < 2) return 0;
    if (this.#compare(key, chunks.at(-1)?.keys[0] as K) >= 0) return chunks.length - 1;
    return Math.max(0, countBefore(chunks.length, (at) => this.#compare(chunks[at]?.keys[0] as K, key) <= 0) - 1);
  }

  #firstFrom({ keys }: Chunk<K, V>, key: K): number {
    return countBefore(keys.length, (at) => this.#compare(keys[at] as K, key) < 0);
  }

  #firstAbove({ keys }: Chunk<K, V>, key: K): number {
    const { length } = keys;
    if (this.#compare(keys[length - 1] as K, key) <= 0) return length;
    return countBefore(length, (at) => this.#compare(keys[at] as K, key) <= 0);
  }

  #isAt({ keys }: Chunk<K, V>, at: number, key: K): boolean {
    return at < keys.length && this.#compare(keys[at] as K, key) === 0;
  }

  #countUpTo(key: K): number {
    const index = this.#chunkOf(key);
    const chunk = this.#chunks[index];
    if (chunk === undefined) return 0;
    let count = this.#firstAbove(chunk, key);
    for (let before = 0; before < index; before++) count += this.#chunks[before]?.keys.length ?? 0;
    return count;
  }
}

export interface SortedCursor<K, V> {
  /** The key of the next entry; undefined if there is none. */
  key(): K | undefined;
  /** Returns the value of the next entry and advances; undefined at the end. */
  take(): V | undefined;
}

export function byNumber(a: number, b: number): number {
  return a - b;
}

/** The maximum probe length. Half of the slots are free, so it is reached only if the keys were chosen to collide. */
const PROBES_MAX = 512;

/**
 * An insert-only, open-addressing hash table for tens of thousands of keys. Its index is one typed array, whereas a Map
 * is copied as it grows and has poor locality. Falls back to a Map on excessive collisions, which users can provoke.
 */
export class KeyTable<V> {
  /** Preallocated: may be longer than `#size`. */
  readonly #keys: string[];
  readonly #values: V[];
  #size = 0;
  /** Each slot holds the 1-based index of its key in `#keys` (0 if free), followed by the key's hash. */
  #slots: Int32Array;
  /** The fallback index after excessive collisions; otherwise null. */
  #fallback: Map<string, number> | null = null;

  /** `expected` is the approximate number of keys, for preallocation. */
  constructor(expected = 0, slotsMin = SLOTS_MIN) {
    this.#keys = new Array<string>(expected);
    this.#values = new Array<V>(expected);
    let slots = slotsMin;
    while (slots < 2 * expected) slots *= 2;
    this.#slots = new Int32Array(2 * slots);
  }

  get size(): number {
    return this.#size;
  }

  /** The keys in insertion order. */
  keys(): readonly string[] {
    if (this.#keys.length > this.#size) this.#keys.length = this.#size;
    return this.#keys;
  }

  /** The value at this 0-based position in insertion order. */
  valueAt(index: number): V | undefined {
    return this.#values[index];
  }

  has(key: string): boolean {
    return this.#find(key) !== undefined;
  }

  get(key: string): V | undefined {
    const index = this.#find(key);
    return index === undefined ? undefined : this.#values[index];
  }

  set(key: string, value: V): void {
    const index = this.#find(key);
    if (index === undefined) this.add(key, value);
    else this.#values[index] = value;
  }

  /** The key must be absent. */
  add(key: string, value: V): void {
    const index = this.#size++;
    this.#keys[index] = key;
    this.#values[index] = value;
    if (this.#fallback !== null) {
      this.#fallback.set(key, index);
      return;
    }
    if (4 * index >= this.#slots.length) this.#grow();
    else this.#put(hashOf(key), index);
  }

  #find(key: string): number | undefined {
    if (this.#fallback !== null) return this.#fallback.get(key);
    const slots = this.#slots;
    const hash = hashOf(key);
    const last = slots.length - 2;
    for (let slot = (2 * hash) & last; ; slot = (slot + 2) & last) {
      const index = (slots[slot] as number) - 1;
      if (index < 0) return undefined;
      if (slots[slot + 1] === hash && this.#keys[index] === key) return index;
    }
  }

  #put(hash: number, index: number): void {
    const slots = this.#slots;
    const last = slots.length - 2;
    let slot = (2 * hash) & last;
    for (let probes = 0; slots[slot] !== 0; probes++) {
      slot = (slot + 2) & last;
      if (probes === PROBES_MAX) {
        this.#fallback = new Map(this.keys().map((key, at) => [key, at]));
        return;
      }
    }
    slots[slot] = index + 1;
    slots[slot + 1] = hash;
  }

  #grow(): void {
    this.#slots = new Int32Array(2 * this.#slots.length);
    for (let index = 0; index < this.#size && this.#fallback === null; index++) {
      this.#put(hashOf(this.#keys[index] as string), index);
    }
  }
}

const HASHED_CHARACTERS = 32;

/** Caches the last hash: one key is hashed several times in a row, for several lookups and its insertion. */
let lastKey = '';
let lastHash = 0;

/** Hashes up to 32 evenly spaced characters of the key, and mixes the bits. */
export function hashOf(key: string): number {
  if (key === lastKey) return lastHash;
  const { length } = key;
  const step = Math.ceil(length / HASHED_CHARACTERS);
  let hash = length;
  // Starts at the end, where keys differ most.
  for (let at = length - 1; at >= 0; at -= step) hash = (Math.imul(hash, 31) + key.charCodeAt(at)) | 0;
  hash = Math.imul(hash ^ (hash >>> 16), 0x45d9f3b);
  lastKey = key;
  lastHash = hash ^ (hash >>> 15);
  return lastHash;
}

/** The filter's bits per key of the first layer, and its capacity in such layers. A key sets two bits. */
const BITS_PER_KEY = 16;
const LAYERS = 16;
const BITS_MIN = 2 ** 16;
const BITS_MAX = 2 ** 24;

/**
 * A Bloom filter (Bloom 1970) of all keys added since the first checkpoint began, which saves the lookup for most new
 * keys. It works only if the table was empty when the storage was opened. Far beyond its capacity it degrades until it
 * recognizes no key as new.
 */
export class BloomFilter {
  /** Null before the first checkpoint, and once the filter is saturated. */
  #bits: Int32Array | null = null;
  #count = 0;
  #isTableEmpty: boolean;

  constructor(isTableEmpty: boolean) {
    this.#isTableEmpty = isTableEmpty;
  }

  /** True if the table was empty and no layer has been frozen to be committed to it. */
  get isTableEmpty(): boolean {
    return this.#isTableEmpty;
  }

  /** True if the key was certainly never added. */
  isNew(key: string): boolean {
    const bits = this.#bits;
    if (bits === null) return false;
    const hash = hashOf(key);
    return !has(bits, hash) || !has(bits, second(hash));
  }

  add(key: string): void {
    const bits = this.#bits;
    if (bits === null) return;
    const hash = hashOf(key);
    set(bits, hash);
    set(bits, second(hash));
    this.#count += 1;
    if (this.#count > bits.length * 32) this.#bits = null;
  }

  /** Initializes the filter with the keys of the first frozen layer. */
  initialize(keys: readonly string[]): void {
    if (!this.#isTableEmpty || keys.length === 0) return;
    this.#isTableEmpty = false;
    this.#bits = new Int32Array(sizeFor(keys.length) / 32);
    for (const key of keys) this.add(key);
  }
}

function sizeFor(keys: number): number {
  let size = BITS_MIN;
  while (size < Math.min(keys * BITS_PER_KEY * LAYERS, BITS_MAX)) size *= 2;
  return size;
}

function has(bits: Int32Array, hash: number): boolean {
  return ((bits[(hash >>> 5) & (bits.length - 1)] as number) & (1 << (hash & 31))) !== 0;
}

function set(bits: Int32Array, hash: number): void {
  const at = (hash >>> 5) & (bits.length - 1);
  bits[at] = (bits[at] as number) | (1 << (hash & 31));
}

function second(hash: number): number {
  return Math.imul(hash, 0x2c1b3c6d) ^ (hash >>> 12);
}

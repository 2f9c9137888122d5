import { hashOf } from '../../base/maps.js';
import { STORAGE_LIMITS, type StorageLimits } from '../../disk/limits.js';
import type { HeldEntry } from './paged-entry.js';
import { DECODED_WRITE_BYTES, noEntry } from './record-format.js';

/** The result for a key without data. It is never changed. */
export const NOTHING: Found<never> = { key: '', entry: noEntry(), in: 'bytes', bytes: 0 };

/**
 * The entry of a key and where it was found: as an object in a layer, decoded from the bytes of a layer or the table,
 * or in a cache. A cached entry shares no memory with data that is not kept. A key without data has an empty entry of
 * no bytes.
 */
export interface Found<Op> {
  readonly key: string;
  readonly entry: HeldEntry<Op>;
  readonly in: 'live layer' | 'frozen layer' | 'bytes' | 'kept';
  /** The number of bytes that were read from the table, or that the frozen layer is committing to it. */
  readonly bytes: number;
}

/** Larger entries are not cached: one would evict many others, and the lookup is a small part of its cost. */
const ENTRY_BYTES_MAX = 16 * 1024;

/** The on-disk size of an entry, plus the memory of its further writes. The number of keys bounds that of the first. */
function weightOf({ bytes, entry }: Found<unknown>): number {
  return bytes + DECODED_WRITE_BYTES * Math.max(entry.history.length - 1, 0);
}

interface Keys {
  readonly size: number;
  keys(): Iterable<string>;
  has(key: string): boolean;
}

/**
 * Caches decoded table entries for keys that are looked up more than once. So a scan of a store larger than the cache
 * costs nothing here, and evicts nothing that is in use.
 *
 * Two halves approximate LRU without ordering the entries. When the younger half is full, it replaces the older one. A
 * hit in the older half is copied to the younger one.
 *
 * The owner must call `forget` for keys whose table entries change.
 */
export class EntryCache<Op> {
  #younger = new Map<string, Found<Op>>();
  #youngerBytes = 0;
  #older = new Map<string, Found<Op>>();
  /** The hashes of the keys that were looked up; null before the first lookup. */
  #lookedUp: Int32Array | null = null;
  readonly #limits: StorageLimits;

  constructor(limits = STORAGE_LIMITS) {
    this.#limits = limits;
  }

  get(key: string): Found<Op> | undefined {
    const young = this.#younger.get(key);
    if (young !== undefined || this.#older.size === 0) return young;
    const old = this.#older.get(key);
    if (old !== undefined) this.keep(old);
    return old;
  }

  /** True if the key was looked up before, so that its entry should be cached. Remembers this lookup. */
  wants({ key, bytes }: Found<Op>): boolean {
    if (bytes > ENTRY_BYTES_MAX) return false;
    const hash = hashOf(key);
    this.#lookedUp ??= new Int32Array(this.#limits.rememberedKeys);
    const slot = (hash ^ (hash >>> 15)) & (this.#lookedUp.length - 1);
    if (this.#lookedUp[slot] === hash) return true;
    this.#lookedUp[slot] = hash;
    return false;
  }

  /** Caches an entry, which must not share memory with data that is not kept. */
  keep(found: Found<Op>): void {
    if (
      this.#younger.size >= this.#limits.cachedKeysMax ||
      this.#youngerBytes + weightOf(found) > this.#limits.cachedBytesMax
    ) {
      this.#older = this.#younger;
      this.#younger = new Map();
      this.#youngerBytes = 0;
    }
    this.#younger.set(found.key, found);
    this.#youngerBytes += weightOf(found);
  }

  /** Invalidates the keys in `changed`, iterating over the smaller of the two sets. */
  forget(changed: Keys): void {
    const size = this.#younger.size + this.#older.size;
    if (size === 0) return;
    const keys = changed.size < size ? changed.keys() : [...this.#younger.keys(), ...this.#older.keys()];
    for (const key of keys) {
      if (!changed.has(key)) continue;
      this.#youngerBytes -= weightOf(this.#younger.get(key) ?? NOTHING);
      this.#younger.delete(key);
      this.#older.delete(key);
    }
  }
}

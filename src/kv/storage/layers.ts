import { type BytesPart, Slab } from '../../base/byte-codec.js';
import type { Origin } from '../../base/ids.js';
import { BloomFilter, countBefore, hashOf, KeyTable, type SortedCursor, SortedMap } from '../../base/maps.js';
import { STORAGE_LIMITS, type StorageLimits } from '../../disk/limits.js';
import { isEmpty } from '../core/keys/key-history.js';
import { afterTime, compareRunPositions, type RunPosition, type Write } from '../core/model/write.js';
import { EntryArena } from './entry-arena.js';
import { type Entry, entryOfFirst, noEntry, type RecordFormat } from './record-format.js';
import { SortedKeys } from './sorted-keys.js';
import type { RunChanges, Table } from './table.js';

/** The maximum total on-disk size of the cached long entries. */
const LONG_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Looks up keys in three levels: the live layer with the changes since the last checkpoint, the frozen layer while one
 * is being committed, and the table.
 */
export class Layers<Op> {
  readonly #format: RecordFormat<Op>;
  readonly #table: Table;
  readonly #limits: StorageLimits;
  #live: Layer<Op>;
  /** The layer that is being committed; null if there is none. */
  #frozen: Layer<Op> | null = null;
  /** The number of times that the data below the live layer has changed. */
  #generation = 0;
  /** The last lookup. One step typically reads a key's snapshot value and history, and then changes the key. */
  #last: Found<Op> | null = null;
  /** The last key that was looked up, if there is no data for it. */
  #lastAbsent: string | null = null;
  /** The write that was added last, if it is the first of its key and the key was not looked up since. */
  #lastAdded: Write<Op> | null = null;
  /**
   * Caches table entries. Layers are searched first, so the cache may be stale for their keys until they are committed.
   */
  readonly #cache: EntryCache<Op>;
  /** Caches long entries of the table, because decoding them takes long. */
  readonly #long = new Map<string, Found<Op>>();
  #longBytes = 0;
  readonly #known: BloomFilter;

  /**
   * `isTablePartial` is true if the table already has some of the changes that will be replayed into the live layer.
   */
  constructor(
    format: RecordFormat<Op>,
    table: Table,
    isTableEmpty: boolean,
    isTablePartial: boolean,
    limits: StorageLimits,
  ) {
    this.#format = format;
    this.#limits = limits;
    this.#cache = new EntryCache(limits);
    this.#table = table;
    this.#live = new Layer(limits, isTablePartial);
    this.#known = new BloomFilter(isTableEmpty);
  }

  /** The layer that receives changes. */
  get live(): Layer<Op> {
    return this.#live;
  }

  get frozen(): Layer<Op> | null {
    return this.#frozen;
  }

  get generation(): number {
    return this.#generation;
  }

  find(key: string): Found<Op> {
    if (key === this.#lastAbsent) return NOTHING;
    if (this.#last !== null && this.#last.key === key) return this.#last;
    const added = this.#lastAdded;
    const found: Found<Op> | null =
      added !== null && added.key === key
        ? { key, entry: { base: null, history: [added] }, in: 'bytes', bytes: 0 }
        : this.#lookUp(key);
    this.#noteLast(found, found === null ? key : null, null);
    return found ?? NOTHING;
  }

  /** True if there is no data for the key, and no entry for it in the live layer. */
  isFirst(key: string): boolean {
    const found = this.find(key);
    return found.in !== 'live layer' && isEmpty(found.entry);
  }

  /** Finds the key's write with this stamp. Meant for scans that visit each key once, so it does not fill the cache. */
  writeAt(key: string, origin: Origin, acceptTime: number): Write<Op> | null {
    const entry = (this.#inLayers(key) ?? this.#long.get(key))?.entry;
    const stored = entry === undefined ? this.#table.entry(key) : undefined;
    // Most keys have one write and nothing else.
    const only = stored === undefined ? null : this.#format.decodeOnly(key, stored);
    if (only !== null) return only.acceptTime === acceptTime && only.origin === origin ? only : null;
    const found = entry === undefined ? this.#inTable(key) : null;
    const isLong = found !== null && found.entry.history.length >= this.#limits.longWritesMin;
    const { base, history } = entry ?? (isLong ? this.#keepLong(found) : (found ?? NOTHING)).entry;
    if (origin === EXPIRING) return base;
    const isIt = (write: Write<Op> | undefined): boolean => write?.acceptTime === acceptTime && write.origin === origin;
    // Binary search finds the write if the history is ordered by accept time.
    const at = countBefore(history.length, (position) => (history[position] as Write<Op>).acceptTime < acceptTime);
    return (isIt(history[at]) ? history[at] : history.find(isIt)) ?? null;
  }

  /** Caches a long entry. It will be needed again, by a reader of the key or by a run that reaches its next write. */
  #keepLong(found: Found<Op>): Found<Op> {
    const kept = this.#toKeep(found);
    if (this.#long.size >= this.#limits.longKeysMax || this.#longBytes + found.bytes > LONG_BYTES_MAX) {
      this.#long.clear();
      this.#longBytes = 0;
    }
    this.#long.set(found.key, kept);
    this.#longBytes += found.bytes;
    return kept;
  }

  #toKeep(found: Found<Op>): Found<Op> {
    return { ...found, in: 'kept', entry: this.#format.detached(found.entry) };
  }

  #noteLast(found: Found<Op> | null, absent: string | null, added: Write<Op> | null): void {
    this.#last = found;
    this.#lastAbsent = absent;
    this.#lastAdded = added;
  }

  /** Adds the first write of a key that has no data. Returns the encoded change for the log. */
  addFirst(write: Write<Op>): BytesPart {
    const { key } = write;
    const { encoded } = this.#live;
    const number = this.#format.encodeFirst(write, encoded);
    this.#live.addEntry(key, number);
    this.#known.add(key);
    this.#noteLast(null, null, write);
    return encoded.at(number);
  }

  /** Returns the key's entry in the live layer, and copies it there if necessary. */
  toChange(key: string): Entry<Op> {
    const found = this.find(key);
    if (found.in === 'live layer') return found.entry;
    const entry = this.#copyOf(found);
    this.#live.setEntry(key, entry);
    this.#known.add(key);
    this.#noteLast({ key, entry, in: 'live layer', bytes: 0 }, null, null);
    return entry;
  }

  /** Freezes the live layer and begins a new one. Returns the frozen layer, which is to be committed. */
  freeze(): Layer<Op> {
    const layer = this.#live;
    this.#frozen = layer;
    this.#known.initialize(layer.entries.keys());
    this.#live = new Layer(this.#limits, false, layer.entries.size);
    this.#changedBelow();
    return layer;
  }

  /** Drops the frozen layer, because the table has its changes. */
  dropFrozen(): void {
    // Entries of other keys are unchanged in the table.
    if (this.#frozen !== null) this.#forget(this.#frozen.entries);
    this.#frozen = null;
    this.#changedBelow();
  }

  #forget(changed: Layer<Op>['entries']): void {
    this.#cache.forget(changed);
    for (const [key, { bytes }] of this.#long) {
      if (!changed.has(key)) continue;
      this.#long.delete(key);
      this.#longBytes -= bytes;
    }
  }

  /** Merges the live layer into the frozen one, which becomes the live layer again. */
  unfreeze(): void {
    const layer = this.#frozen;
    this.#frozen = null;
    if (layer === null) return;
    layer.absorb(this.#live);
    this.#live = layer;
    this.#changedBelow();
  }

  /** Copies an entry, so that it can be changed and kept. */
  #copyOf({ entry, in: position, bytes }: Found<Op>): Entry<Op> {
    if (isEmpty(entry)) return noEntry();
    this.#live.copiedBytes += bytes;
    this.#live.copiedBytesMax = Math.max(this.#live.copiedBytesMax, bytes);
    this.#live.decodedWrites += entry.history.length;
    this.#live.copiedWritesMax = Math.max(this.#live.copiedWritesMax, entry.history.length);
    if (position === 'bytes') return this.#format.detached(entry, this.#live.values);
    return { base: entry.base, history: [...entry.history] };
  }

  /** Finds the entry of a key; null if there is none. */
  #lookUp(key: string): Found<Op> | null {
    if (this.#known.isNew(key)) return null;
    const changed = this.#inLayers(key);
    if (changed !== null || this.#known.isTableEmpty) return changed;
    const cached = this.#cache.get(key) ?? this.#long.get(key);
    if (cached !== undefined) return cached;
    const found = this.#inTable(key);
    if (found === null || found.entry.history.length >= this.#limits.longWritesMin)
      return found && this.#keepLong(found);
    if (!this.#cache.wants(found)) return found;
    const kept = this.#toKeep(found);
    this.#cache.keep(kept);
    return kept;
  }

  #inLayers(key: string): Found<Op> | null {
    const live = this.#live.entries.get(key);
    if (live !== undefined) return this.#inLayer(this.#live, key, live, 'live layer');
    const frozen = this.#frozen?.entries.get(key);
    if (this.#frozen === null || frozen === undefined) return null;
    return this.#inLayer(this.#frozen, key, frozen, 'frozen layer');
  }

  #inTable(key: string): Found<Op> | null {
    const stored = this.#table.entry(key);
    if (stored === undefined) return null;
    return { key, entry: this.#format.decodeEntry(key, stored), in: 'bytes', bytes: stored.end - stored.start };
  }

  #inLayer(layer: Layer<Op>, key: string, entry: Entry<Op> | number, position: Found<Op>['in']): Found<Op> {
    if (typeof entry !== 'number') return { key, entry, in: position, bytes: 0 };
    const encoded = layer.encodedEntry(entry);
    // A client may delete a large value while a checkpoint commits it. Its size must count towards the next checkpoint,
    // as if it came from the table. Otherwise its space would stay in use until enough other data changes.
    const bytes = layer === this.#frozen ? encoded.end - encoded.start : 0;
    return { key, entry: this.#format.decodeEntry(key, encoded), in: 'bytes', bytes };
  }

  /** Records that the data below the live layer has changed, so that earlier results may be outdated. */
  #changedBelow(): void {
    this.#generation += 1;
    this.#noteLast(null, null, null);
  }
}

/** The result for a key without data. It is never changed. */
const NOTHING: Found<never> = { key: '', entry: noEntry(), in: 'bytes', bytes: 0 };

/**
 * The entry of a key and where it was found: as an object in a layer, decoded from the bytes of a layer or the table,
 * or in a cache. A cached entry shares no memory with data that is not kept. A key without data has an empty entry of
 * no bytes.
 */
export interface Found<Op> {
  readonly key: string;
  readonly entry: Entry<Op>;
  readonly in: 'live layer' | 'frozen layer' | 'bytes' | 'kept';
  /** The number of bytes that were read from the table, or that the frozen layer is committing to it. */
  readonly bytes: number;
}

/**
 * The pseudo-origin of snapshot values that expire. Their run is ordered by expiry. It cannot collide with a real
 * origin, whose name includes an incarnation.
 */
export const EXPIRING = 'expiring' as Origin;

/** Placeholder for a write that is stored in its key's entry. */
export const IN_ENTRY = 'in entry';

/** A write in a layer; null is a tombstone for the write at that position in a lower level. */
type LayerWrite<Op> = Write<Op> | typeof IN_ENTRY | null;

/** The changes to the writes of one origin in a layer. */
class LayerRun<Op> {
  readonly #sorted: SortedMap<RunPosition, LayerWrite<Op>>;
  /**
   * Fast path for most writes: those appended in order after all of `#sorted`, and not read yet. They are stored in
   * their keys' entries.
   */
  #times: number[] = [];
  #keys: string[] = [];
  /** The positions at which a write of this layer replaces one in a lower level. */
  readonly #replacing = new Set<string>();
  /** True if the data below this layer may already have some of these writes. */
  isPartlyStored: boolean;

  constructor(isPartlyStored: boolean, chunkLengthMax: number) {
    this.isPartlyStored = isPartlyStored;
    this.#sorted = new SortedMap(compareRunPositions, chunkLengthMax);
  }

  /**
   * The writes by accept time and key. A caller that keeps the map sees later writes only after it has read `writes`
   * again.
   */
  get writes(): SortedMap<RunPosition, LayerWrite<Op>> {
    if (this.#times.length > 0) {
      const times = this.#times;
      const keys = this.#keys;
      this.#times = [];
      this.#keys = [];
      for (let at = 0; at < times.length; at++) {
        this.#sorted.set({ acceptTime: times[at] as number, key: keys[at] as string }, IN_ENTRY);
      }
    }
    return this.#sorted;
  }

  /** Iterates in ascending order from the first write after `after`. Stays valid while writes are added and removed. */
  cursor(after: RunPosition): SortedCursor<RunPosition, LayerWrite<Op>> {
    const cursor = this.writes.cursor(after);
    return {
      key: () => {
        void this.writes;
        return cursor.key();
      },
      take: () => {
        void this.writes;
        return cursor.take();
      },
    };
  }

  /** All changes, for the table. */
  changes(): RunChanges {
    if (this.#sorted.size === 0) return { times: this.#times, keys: this.#keys, present: null };
    const changes = { times: [] as number[], keys: [] as string[], present: [] as boolean[] };
    for (const [{ acceptTime, key }, write] of this.writes.entries()) {
      changes.times.push(acceptTime);
      changes.keys.push(key ?? '');
      changes.present.push(write !== null);
    }
    return changes;
  }

  /** Adds a write that is stored in its key's entry. */
  insertInEntry(write: Write<Op>): void {
    const { acceptTime, key } = write;
    const last = this.#times.at(-1);
    const isNext = last === undefined ? this.#sorted.isAfterLast(write) : acceptTime > last;
    if (!isNext) return this.insert(write, IN_ENTRY);
    this.#times.push(acceptTime);
    this.#keys.push(key);
  }

  insert({ acceptTime, key }: RunPosition, write: Write<Op> | typeof IN_ENTRY): void {
    // Copy the position: using the write itself would keep its value in memory after its removal.
    const position = { acceptTime, key };
    const { writes } = this;
    // The core exchanges a write by removing it and inserting another with the same stamp, which overwrites the
    // tombstone. If that write is removed too, the tombstone must return, or the table's run would keep the position.
    if (writes.get(position) === null) this.#replacing.add(nameOf(position));
    writes.set(position, write);
  }

  remove({ acceptTime, key }: RunPosition): void {
    // Copy the position: comparisons are much faster if all positions have the same shape.
    const position = { acceptTime, key };
    const write = this.writes.get(position);
    const isBelow = write === undefined || (this.#replacing.size > 0 && this.#replacing.delete(nameOf(position)));
    // A write that this layer added normally needs no tombstone. But a checkpoint that failed, or that a crash
    // interrupted, may have stored it in the table's run already. Without a tombstone it would stay there for ever.
    if (isBelow || this.isPartlyStored) this.writes.set(position, null);
    else if (write !== null) this.writes.delete(position);
  }

  /** Applies the changes of the layer above to this one. */
  absorb(above: LayerRun<Op>): void {
    for (const [position, write] of above.writes.entries()) {
      if (write === null) {
        this.remove(position);
      } else {
        // The core exchanged a write during a checkpoint that then failed. If this layer does not have that position,
        // the former write is in the table, and a later removal still needs a tombstone.
        const isReplacing = above.#replacing.size > 0 && above.#replacing.has(nameOf(position));
        if (isReplacing && this.writes.get(position) === undefined) this.#replacing.add(nameOf(position));
        this.insert(position, write);
      }
    }
  }

  /**
   * The number of writes after `after`, up to `upTo`, that this layer adds to the data below it. It is negative if the
   * layer removes more than it adds.
   */
  added(after: number, upTo: number): number {
    let added = 0;
    const cursor = this.cursor(afterTime(after));
    for (let position = cursor.key(); position !== undefined && position.acceptTime <= upTo; position = cursor.key()) {
      if (cursor.take() === null) added -= 1;
      else if (this.#replacing.size === 0 || !this.#replacing.has(nameOf(position))) added += 1;
    }
    return added;
  }
}

function nameOf({ acceptTime, key }: RunPosition): string {
  return `${acceptTime} ${key}`;
}

/** The changes since a checkpoint: whole entries by key, and the writes that were added and removed, by origin. */
export class Layer<Op> {
  /**
   * The changed entries. An empty entry means that the key has no data any more. A number means that `encoded` holds
   * the change that inserted the only write of the key.
   */
  readonly entries: KeyTable<Entry<Op> | number>;
  readonly encoded: EntryArena;
  readonly runs = new Map<Origin, LayerRun<Op>>();
  /** The total size of the entries copied from the table. */
  copiedBytes = 0;
  /** The size of the largest of them. */
  copiedBytesMax = 0;
  /** The number of writes that the entries hold as objects. Each takes several times the memory of its encoding. */
  decodedWrites = 0;
  /** The length of the longest history that was copied into this layer. */
  copiedWritesMax = 0;
  /** Holds the values of the copied entries, which are released together. */
  readonly values = new Slab();
  #isPartlyStored: boolean;
  readonly #chunkLengthMax: number;
  readonly #sortedKeys: SortedKeys;
  /** The number of keys, in insertion order, that were already added to `#sortedKeys`. */
  #sorted = 0;

  /**
   * `isPartlyStored` is true if the data below already has a part of this layer. `expected` is the approximate number of
   * keys.
   */
  constructor(limits: StorageLimits, isPartlyStored = false, expected = 0) {
    this.#chunkLengthMax = limits.chunkLengthMax;
    this.encoded = new EntryArena(limits.arenaBytes);
    this.#isPartlyStored = isPartlyStored;
    this.entries = new KeyTable(expected, limits.slotsMin);
    this.#sortedKeys = new SortedKeys(this.entries, limits);
  }

  /** The encoded entry of a key whose entry is a number. */
  encodedEntry(number: number): BytesPart {
    return entryOfFirst(this.encoded.at(number));
  }

  setEntry(key: string, entry: Entry<Op> | number): void {
    if (this.entries.has(key)) this.entries.set(key, entry);
    else this.addEntry(key, entry);
  }

  /** Adds the entry of a key that has none in this layer. */
  addEntry(key: string, entry: Entry<Op> | number): void {
    this.entries.add(key, entry);
  }

  /** The changes to the writes of this origin. */
  run(origin: Origin): LayerRun<Op> {
    let run = this.runs.get(origin);
    if (run === undefined) {
      run = new LayerRun(this.#isPartlyStored, this.#chunkLengthMax);
      this.runs.set(origin, run);
    }
    return run;
  }

  /** Records that a part of the layer was stored in the data below it. */
  notePartlyStored(): void {
    this.#isPartlyStored = true;
    for (const run of this.runs.values()) run.isPartlyStored = true;
  }

  /** Applies the changes of the layer above to this one. */
  absorb(above: Layer<Op>): void {
    this.copiedBytes += above.copiedBytes;
    this.copiedBytesMax = Math.max(this.copiedBytesMax, above.copiedBytesMax);
    this.decodedWrites += above.decodedWrites;
    this.copiedWritesMax = Math.max(this.copiedWritesMax, above.copiedWritesMax);
    const moved = this.encoded.absorb(above.encoded);
    for (const key of above.entries.keys()) {
      const entry = above.entries.get(key) as Entry<Op> | number;
      this.setEntry(key, typeof entry === 'number' ? entry + moved : entry);
    }
    for (const [origin, run] of above.runs) this.run(origin).absorb(run);
  }

  /** The changed keys after `after`, in ascending order. */
  keys(after?: string): Generator<string> {
    this.#sort();
    return this.#sortedKeys.after(after);
  }

  /** The changed keys beyond `after`, or all if it is null. They descend if `reverse` is true. */
  keysBeyond(after: string | null, reverse: boolean): Generator<string> {
    this.#sort();
    return this.#sortedKeys.beyond(after, reverse);
  }

  #sort(): void {
    const keys = this.entries.keys();
    while (this.#sorted < keys.length) this.#sortedKeys.add(keys[this.#sorted++] as string);
  }
}

/** The maximum size of the entries in each half of the cache, as `weightOf` counts it. */
const BYTES_MAX = 4 * 1024 * 1024;
/** The approximate memory of a decoded write, without its key and value. */
const DECODED_WRITE_BYTES = 512;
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
    if (this.#younger.size >= this.#limits.cachedKeysMax || this.#youngerBytes + weightOf(found) > BYTES_MAX) {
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

import type { BytesPart } from '../../base/byte-codec.js';
import type { Origin } from '../../base/ids.js';
import { LruCache } from '../../base/lru-cache.js';
import { BloomFilter } from '../../base/maps.js';
import type { StorageLimits } from '../../disk/limits.js';
import { isEmpty } from '../core/keys/key-history.js';
import type { Write } from '../core/model/write.js';
import { EntryCache, type Found, NOTHING } from './entry-cache.js';
import { EXPIRING, Layer } from './layer.js';
import { PageStore } from './page-store.js';
import { findIn, type HeldEntry, PagedEntry, spliceAll } from './paged-entry.js';
import { hasPages, memoryOf, noEntry, type RecordFormat } from './record-format.js';
import type { Table } from './table.js';

/** The memory of a cached long entry without its writes, and of each item in its list of pages. */
const LONG_ENTRY_BYTES = 1_536;
const LISTED_PAGE_BYTES = 32;
/** An entry up to this size is searched for one write without being decoded. A larger one may have a long history. */
const SEARCHED_BYTES_MAX = 4_096;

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
  readonly #long: LruCache<string, Found<Op>>;
  readonly #pages: PageStore<Op>;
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
    this.#long = new LruCache(limits.longBytesMax);
    this.#pages = new PageStore(table, format, limits.longBytesMax);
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
    const stamp = { origin, acceptTime };
    let found = this.#inLayers(key) ?? this.#long.get(key);
    if (found === undefined) {
      const stored = this.#table.entry(key);
      if (stored === undefined) return null;
      const isShort = !hasPages(stored) && stored.end - stored.start <= SEARCHED_BYTES_MAX;
      if (isShort && origin !== EXPIRING) return this.#format.findWrite(key, stored, stamp);
      found = this.#decode(key, stored);
    }
    const { entry } = found;
    if (origin === EXPIRING) return entry.base;
    return entry instanceof PagedEntry ? entry.find(stamp) : findIn(entry.history, stamp);
  }

  /** The entry for bytes that a walk has found in the table. */
  entryOf(key: string, stored: BytesPart): HeldEntry<Op> {
    return (this.#long.get(key) ?? this.#decode(key, stored)).entry;
  }

  /**
   * Decodes an entry of the table, and caches it if it is long. It will be needed again, by a reader of the key or by a
   * run that reaches its next write.
   */
  #decode(key: string, stored: BytesPart): Found<Op> {
    const bytes = stored.end - stored.start;
    const decoded = this.#format.decodeEntry(key, stored);
    const { history, pages } = decoded;
    // Releases up to 0.4.0 stored long histories without pages.
    if (pages === undefined && history.length < this.#limits.longWritesMin)
      return { key, entry: decoded, in: 'bytes', bytes };
    const own = this.#format.detached(decoded);
    const entry = pages === undefined ? own : new PagedEntry(key, this.#pages, { pages, ...own });
    const kept: Found<Op> = { key, entry, in: 'kept', bytes };
    const listBytes = LISTED_PAGE_BYTES * (pages?.ids.length ?? 0);
    this.#long.set(key, kept, LONG_ENTRY_BYTES + key.length + listBytes + memoryOf(history, bytes));
    return kept;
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
  toChange(key: string): HeldEntry<Op> {
    const found = this.find(key);
    if (found.in === 'live layer') return found.entry;
    const entry = this.#copyOf(found);
    this.#live.setEntry(key, entry);
    this.#known.add(key);
    this.#noteLast({ key, entry, in: 'live layer', bytes: 0 }, null, null);
    return entry;
  }

  /** Replaces `count` writes from `position` on by `added`, in an entry of the live layer. Returns those writes. */
  splice(entry: HeldEntry<Op>, position: number, count: number, added: Write<Op>[]): readonly Write<Op>[] {
    if (entry instanceof PagedEntry) return entry.splice(position, count, added, this.#live);
    const { history } = entry;
    if (position < history.length) return spliceAll(history, position, count, added);
    // Inserting into an empty array would over-allocate, and most keys have one write.
    if (history.length === 0) entry.history = added;
    else for (const write of added) history.push(write);
    return [];
  }

  /** Freezes the live layer and begins a new one. Returns the frozen layer, which is to be committed. */
  freeze(): Layer<Op> {
    const layer = this.#live;
    this.#seal(layer);
    this.#frozen = layer;
    this.#known.initialize(layer.entries.keys());
    this.#live = new Layer(this.#limits, false, layer.entries.size);
    this.#changedBelow();
    return layer;
  }

  /** Cuts the long histories of a layer into pages. The next layer then copies only their lists and tails. */
  #seal(layer: Layer<Op>): void {
    const { entries } = layer;
    const keys = entries.keys();
    for (let at = 0; at < keys.length; at++) {
      const entry = entries.valueAt(at);
      if (typeof entry !== 'object') continue;
      if (entry instanceof PagedEntry) entry.seal(this.#limits, layer);
      else if (entry.history.length >= this.#limits.longWritesMin) {
        const paged = new PagedEntry(keys[at] as string, this.#pages, entry);
        paged.seal(this.#limits, layer);
        entries.set(keys[at] as string, paged);
      }
    }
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
    for (const key of this.#long.keys()) if (changed.has(key)) this.#long.delete(key);
    this.#pages.stored(changed);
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
  #copyOf({ key, entry: held, in: position, bytes }: Found<Op>): HeldEntry<Op> {
    if (isEmpty(held)) return noEntry();
    const entry = held instanceof PagedEntry ? held.sealed : held;
    this.#live.copiedBytes += bytes;
    this.#live.copiedBytesMax = Math.max(this.#live.copiedBytesMax, bytes);
    this.#live.decodedWrites += entry.history.length;
    this.#live.copiedWritesMax = Math.max(this.#live.copiedWritesMax, entry.history.length);
    if (held instanceof PagedEntry) return new PagedEntry(key, this.#pages, entry);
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
    const stored = this.#table.entry(key);
    if (stored === undefined) return null;
    const found = this.#decode(key, stored);
    if (found.in === 'kept' || !this.#cache.wants(found)) return found;
    const kept: Found<Op> = { ...found, in: 'kept', entry: this.#format.detached(found.entry) };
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

  #inLayer(layer: Layer<Op>, key: string, entry: HeldEntry<Op> | number, position: Found<Op>['in']): Found<Op> {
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

import { type BytesPart, Slab } from '../../base/byte-codec.js';
import type { Origin } from '../../base/ids.js';
import { KeyTable, type SortedCursor } from '../../base/maps.js';
import type { StorageLimits } from '../../disk/limits.js';
import type { RunPosition, Write } from '../core/model/write.js';
import { EntryArena } from './entry-arena.js';
import type { Page } from './page-store.js';
import type { HeldEntry, PageChanges } from './paged-entry.js';
import { entryOfFirst } from './record-format.js';
import { RunMap } from './run-map.js';
import { SortedKeys } from './sorted-keys.js';
import type { RunChanges } from './table.js';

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
  readonly #writes: RunMap<LayerWrite<Op>>;
  /** The positions at which a write of this layer replaces one in a lower level. */
  readonly #replacing: RunMap<true>;
  /** True if the data below this layer may already have some of these writes. */
  isPartlyStored: boolean;

  constructor(isPartlyStored: boolean, chunkLengthMax: number) {
    this.isPartlyStored = isPartlyStored;
    this.#writes = new RunMap(chunkLengthMax);
    this.#replacing = new RunMap(chunkLengthMax);
  }

  /** Iterates in ascending order from the first write after `after`. Stays valid while writes are added and removed. */
  cursor(after: RunPosition): SortedCursor<RunPosition, LayerWrite<Op>> {
    return this.#writes.cursor(after);
  }

  /** All changes, for the table. */
  changes(): RunChanges {
    const times: number[] = [];
    const keys: string[] = [];
    const present: boolean[] = [];
    this.#writes.visit(-1, Number.POSITIVE_INFINITY, (time, key, write) => {
      times.push(time);
      keys.push(key);
      present.push(write !== null);
    });
    return { times, keys, present: present.includes(false) ? present : null };
  }

  insert(time: number, key: string, write: Write<Op> | typeof IN_ENTRY): void {
    // A replay exchanges a write by removing it and inserting another with the same stamp, which overwrites the
    // tombstone. If that write is removed too, the tombstone must return, or the table's run would keep the position.
    if (this.#writes.set(time, key, write) === null) this.#replacing.set(time, key, true);
  }

  remove(time: number, key: string): void {
    const write = this.#writes.set(time, key, null);
    const isBelow = write === undefined || this.#replacing.delete(time, key);
    // A write that this layer added normally needs no tombstone. But a checkpoint that failed, or that a crash
    // interrupted, may have stored it in the table's run already. Without a tombstone it would stay there for ever.
    if (isBelow || this.isPartlyStored) return;
    if (write !== null) this.#writes.delete(time, key);
  }

  /** Like `remove` and `insert` at one position. If a lower level may have it, a later removal needs a tombstone. */
  exchange(write: Write<Op>): void {
    const { acceptTime, key } = write;
    const former = this.#writes.set(acceptTime, key, write);
    if (former === undefined || this.isPartlyStored) this.#replacing.set(acceptTime, key, true);
  }

  /** Applies the changes of the layer above to this one. */
  absorb(above: LayerRun<Op>): void {
    above.#writes.visit(-1, Number.POSITIVE_INFINITY, (time, key, write) => {
      if (write === null) return this.remove(time, key);
      // The core exchanged a write during a checkpoint that then failed. If this layer does not have that position,
      // the former write is in the table, and a later removal still needs a tombstone.
      if (above.#replacing.has(time, key) && !this.#writes.has(time, key)) this.#replacing.set(time, key, true);
      this.insert(time, key, write);
    });
  }

  /**
   * The number of writes after `after`, up to `upTo`, that this layer adds to the data below it. It is negative if the
   * layer removes more than it adds.
   */
  added(after: number, upTo: number): number {
    let added = 0;
    this.#writes.visit(after, upTo, (time, key, write) => {
      if (write === null) added -= 1;
      else if (!this.#replacing.has(time, key)) added += 1;
    });
    return added;
  }
}

/** The changes since a checkpoint: whole entries by key, and the writes that were added and removed, by origin. */
export class Layer<Op> implements PageChanges<Op> {
  /**
   * The changed entries. An empty entry means that the key has no data any more. A number means that `encoded` holds
   * the change that inserted the only write of the key.
   */
  readonly entries: KeyTable<HeldEntry<Op> | number>;
  readonly encoded: EntryArena;
  readonly runs = new Map<Origin, LayerRun<Op>>();
  /** By key and ID, the new pages; null for those to remove. */
  readonly pages = new Map<string, Map<number, readonly Write<Op>[] | null>>();
  /** The total size of the entries and pages copied from the table. */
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
    this.#sortedKeys = new SortedKeys(this.entries, limits, { isGrowing: true });
  }

  /** The encoded entry of a key whose entry is a number. */
  encodedEntry(number: number): BytesPart {
    return entryOfFirst(this.encoded.at(number));
  }

  setEntry(key: string, entry: HeldEntry<Op> | number): void {
    if (this.entries.has(key)) this.entries.set(key, entry);
    else this.addEntry(key, entry);
  }

  /** Adds the entry of a key that has none in this layer. */
  addEntry(key: string, entry: HeldEntry<Op> | number): void {
    this.entries.add(key, entry);
  }

  pageAdded(key: string, id: number, writes: readonly Write<Op>[]): void {
    this.#setPage(key, id, writes);
  }

  pageOpened(key: string, id: number, { writes, bytes }: Page<Op>): void {
    this.#setPage(key, id, null);
    this.copiedBytes += bytes;
    this.copiedBytesMax = Math.max(this.copiedBytesMax, bytes);
    this.decodedWrites += writes.length;
  }

  #setPage(key: string, id: number, writes: readonly Write<Op>[] | null): void {
    this.pages.set(key, (this.pages.get(key) ?? new Map()).set(id, writes));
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
      const entry = above.entries.get(key) as HeldEntry<Op> | number;
      this.setEntry(key, typeof entry === 'number' ? entry + moved : entry);
    }
    for (const [key, pages] of above.pages) for (const [id, writes] of pages) this.#setPage(key, id, writes);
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

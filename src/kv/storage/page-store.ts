import type { BytesPart } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { LruCache } from '../../base/lru-cache.js';
import { type AcceptStamp, hasSameStamp, type Write } from '../core/model/write.js';
import { memoryOf, type RecordFormat } from './record-format.js';
import type { Table } from './table.js';

/** Consecutive writes of one history. A page never changes: one with another ID replaces it. */
export interface Page<Op> {
  readonly writes: readonly Write<Op>[];
  /** Its size in the table; 0 until it is stored. */
  readonly bytes: number;
}

/** Reads and caches the pages of long histories (paged-entry.ts). */
export class PageStore<Op> {
  /** By key, the histories that a caller has needed as one array. */
  readonly wholes: LruCache<string, Write<Op>[]>;
  readonly #table: Table;
  readonly #format: RecordFormat<Op>;
  readonly #cache: LruCache<number, Page<Op>>;
  /** The pages that wait for a checkpoint to succeed. */
  readonly #unstored = new Map<number, Page<Op>>();
  #lastId: number;

  /** Each of the two caches may take `bytesMax`. */
  constructor(table: Table, format: RecordFormat<Op>, bytesMax: number) {
    this.#table = table;
    this.#format = format;
    this.#cache = new LruCache(bytesMax);
    this.wholes = new LruCache(bytesMax);
    this.#lastId = table.lastPage();
  }

  /** Creates a page for the next checkpoint, and returns its ID. */
  add(writes: readonly Write<Op>[]): number {
    this.#lastId += 1;
    this.#unstored.set(this.#lastId, { writes, bytes: 0 });
    return this.#lastId;
  }

  /**
   * Notes that the table has all pages, and the entries of the `changed` keys. Their writes do not stay cached, because
   * their values may retain network buffers.
   */
  stored(changed: { has(key: string): boolean }): void {
    for (const key of this.wholes.keys()) if (changed.has(key)) this.wholes.delete(key);
    this.#unstored.clear();
  }

  /** Reads a page of `count` writes, and caches it if `isKept`. Throws ERR_CORRUPT. */
  read(key: string, id: number, count: number, isKept: boolean): Page<Op> {
    const known = this.#cache.get(id) ?? this.#unstored.get(id);
    if (known !== undefined) return known;
    const stored = this.#bytesOf(key, id);
    const page = { writes: this.#format.decodePage(key, stored, count), bytes: stored.end - stored.start };
    if (isKept) this.#cache.set(id, page, memoryOf(page.writes, page.bytes));
    return page;
  }

  /** Finds one write without decoding the others. A sync visits the pages of all keys in turn, and would thrash the cache. */
  find(key: string, id: number, stamp: AcceptStamp): Write<Op> | null {
    const known = this.#cache.peek(id) ?? this.#unstored.get(id);
    if (known === undefined) return this.#format.findWrite(key, this.#bytesOf(key, id), stamp);
    return known.writes.find((write) => hasSameStamp(write, stamp)) ?? null;
  }

  /** Frees the memory of a page that was replaced. */
  forget(id: number): void {
    this.#cache.delete(id);
  }

  #bytesOf(key: string, id: number): BytesPart {
    const stored = this.#table.page(id);
    if (stored !== undefined) return stored;
    throw new BaristaError('ERR_CORRUPT', `page ${id} of the history of key ${JSON.stringify(key)} is missing`);
  }
}

import type { BytesPart } from '../../../base/byte-codec.js';
import { type LmdbEnvironment, PAGE_HEADER_BYTES } from './lmdb-environment.js';

/*
 * An entry longer than half a page gets its own overflow pages, the last of which may be mostly empty: 4,150 bytes
 * would take 8,192. So this remainder, the tail, is stored in the database `tails` under the same key. The head then
 * fills its pages exactly, which indicates that it may have a tail.
 */

/** The largest tail, as a fraction of a page. A longer remainder stays with the entry. */
const TAIL_SHARE = 1 / 3;

/** The number of bytes of an entry that are stored under its key in `entries`. The rest is its tail. */
export function headLength(length: number, pageBytes: number): number {
  const pages = Math.ceil((length + PAGE_HEADER_BYTES) / pageBytes);
  const head = (pages - 1) * pageBytes - PAGE_HEADER_BYTES;
  return pages > 1 && length - head <= pageBytes * TAIL_SHARE ? head : length;
}

/** True if a record of this length may have a tail. */
export function mayHaveTail(length: number, pageBytes: number): boolean {
  return length > PAGE_HEADER_BYTES && (length + PAGE_HEADER_BYTES) % pageBytes === 0;
}

/** The space that a record of this length takes in the file, without its key. */
export function spaceOf(length: number, pageBytes: number): number {
  if (2 * length < pageBytes - PAGE_HEADER_BYTES) return length;
  return Math.ceil((length + PAGE_HEADER_BYTES) / pageBytes) * pageBytes;
}

/** Joins entries with their tails. Each result is valid until the next call. */
export class EntryJoiner {
  #joined = Buffer.alloc(0);
  readonly #found: { bytes: Uint8Array; start: number; end: number } = { bytes: this.#joined, start: 0, end: 0 };

  /** Returns the entry whose record was found in `entries`. */
  join({ tails, pageBytes }: LmdbEnvironment, key: string | Buffer, head: Uint8Array): BytesPart {
    const { length } = head;
    if (tails === null || !mayHaveTail(length, pageBytes)) return this.#give(head, length);
    // The head is copied before the next read overwrites it.
    if (this.#joined.length < length + pageBytes) this.#joined = Buffer.allocUnsafe(2 * (length + pageBytes));
    this.#joined.set(head.subarray(0, length));
    const tail = tails.getBinaryFast(key);
    if (tail !== undefined) this.#joined.set(tail.subarray(0, tail.length), length);
    return this.#give(this.#joined, length + (tail?.length ?? 0));
  }

  #give(bytes: Uint8Array, end: number): BytesPart {
    this.#found.bytes = bytes;
    this.#found.end = end;
    return this.#found;
  }
}

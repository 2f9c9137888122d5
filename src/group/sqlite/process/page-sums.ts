import {
  closeSync,
  constants,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  readSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { crc32 } from 'node:zlib';
import { writeWhole } from '../../../disk/node/write-whole.js';

const SUM_BYTES = 4;
/** The number of pages per read when a whole file is verified. */
const PAGES_AT_ONCE = 256;
/**
 * Up to this size, a file is verified whenever it is opened, and gets missing checksums at once. In a larger one, each page
 * gets its own when it changes.
 */
export const SUMMED_BYTES_MAX = 256 * 1024 * 1024;

/** Call it when a database file is replaced. */
export function removeSums(path: string): void {
  rmSync(`${path}-sums`, { force: true });
}

/** Returns the checksums of whole pages, as the file stores them. */
export function sumsOf(pages: Uint8Array, pageBytes: number): Uint8Array {
  const sums = Buffer.alloc(Math.floor(pages.length / pageBytes) * SUM_BYTES);
  for (let page = 0; page < sums.length / SUM_BYTES; page++)
    sums.writeUInt32LE(crc32(pages.subarray(page * pageBytes, (page + 1) * pageBytes)), page * SUM_BYTES);
  return sums;
}

/** Durably stores the checksums of a database file that no process has open. */
export function writeSums(path: string, sums: Uint8Array): void {
  writeFileSync(`${path}-sums`, sums, { mode: 0o600, flush: true });
}

/**
 * The checksum of each page of a database file as of the last checkpoint, in a file that ends with `-sums`. A checksum
 * of 0 is unknown. After a crash, only those of pages that the log rewrites can be wrong.
 */
export class PageSums {
  readonly #file: number;
  readonly #data: number;
  readonly #sum = Buffer.alloc(SUM_BYTES);
  readonly #page: Buffer;

  /** `data` is the open database file, which has `count` pages. */
  constructor(path: string, data: number, count: number, pageBytes: number) {
    this.#file = openSync(`${path}-sums`, constants.O_RDWR | constants.O_CREAT, 0o600);
    this.#data = data;
    this.#page = Buffer.alloc(pageBytes);
    if (count === 0 || count * pageBytes > SUMMED_BYTES_MAX || fstatSync(this.#file).size > 0) return;
    this.record(
      Array.from({ length: count }, (_, at) => at + 1),
      count,
    );
  }

  /** False if this content, read from the database file, is not what was written there. */
  matches(page: number, content: Buffer): boolean {
    if (readSync(this.#file, this.#sum, 0, SUM_BYTES, (page - 1) * SUM_BYTES) < SUM_BYTES) return true;
    const sum = this.#sum.readUInt32LE(0);
    return sum === 0 || sum === crc32(content);
  }

  /** Reads a page from the database file, and checks it. */
  isIntact(page: number): boolean {
    return !this.#read(page) || this.matches(page, this.#page);
  }

  /** Returns the pages up to `count` that fail their checksums in the open `file`: the database file, or a copy of it. */
  failing(count: number, file = this.#data): readonly number[] {
    const { length } = this.#page;
    const pages = Buffer.alloc(PAGES_AT_ONCE * length);
    const sums = Buffer.alloc(PAGES_AT_ONCE * SUM_BYTES);
    const failing: number[] = [];
    for (let first = 0; first < count; first += PAGES_AT_ONCE) {
      const read = readSync(file, pages, 0, pages.length, first * length);
      const known = Math.floor(readSync(this.#file, sums, 0, sums.length, first * SUM_BYTES) / SUM_BYTES);
      for (let at = 0; at < Math.min(known, count - first); at++) {
        const sum = sums.readUInt32LE(at * SUM_BYTES);
        const page = pages.subarray(at * length, Math.min((at + 1) * length, read));
        if (sum !== 0 && sum !== crc32(page)) failing.push(first + at + 1);
      }
    }
    return failing;
  }

  /** Durably stores the checksums of pages that were just written to a database of `count` pages, or are accepted. */
  record(pages: Iterable<number>, count: number): void {
    for (const page of pages) {
      if (page > count) continue;
      this.#sum.writeUInt32LE(this.#read(page) ? crc32(this.#page) : 0);
      writeWhole(this.#file, this.#sum, 0, SUM_BYTES, (page - 1) * SUM_BYTES);
    }
    ftruncateSync(this.#file, count * SUM_BYTES);
    fsyncSync(this.#file);
  }

  close(): void {
    closeSync(this.#file);
  }

  #read(page: number): boolean {
    const { length } = this.#page;
    return readSync(this.#data, this.#page, 0, length, (page - 1) * length) === length;
  }
}

import { closeSync, constants, fstatSync, fsyncSync, ftruncateSync, openSync, readSync, rmSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { writeWhole } from '../../../disk/node/write-whole.js';

const SUM_BYTES = 4;
/** A file without checksums gets them at once up to this size. In a larger one, each page gets its own when it changes. */
const SUMMED_BYTES_MAX = 256 * 1024 * 1024;

/** Call it when a database file is replaced, or is accepted as it is. */
export function removeSums(path: string): void {
  rmSync(`${path}-sums`, { force: true });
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

  /** Durably stores the checksums of pages that were just written to a database of `count` pages. */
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

import { fstatSync, ftruncateSync, readSync } from 'node:fs';
import { assert } from '../../../base/outcome.js';
import { writeWhole } from '../../../disk/node/write-whole.js';

/*
 * The index of SQLite's write-ahead log, in the file `-shm` (https://www.sqlite.org/walformat.html, section 2). It is in
 * the byte order of the machine. Blocks of 32 KiB each have the page numbers of some frames, and a hash table that finds
 * the last frame of a page. The first block begins with two copies of the header.
 */

const BLOCK_BYTES = 32 * 1024;
const HASH_AT = 16 * 1024;
const HASH_SLOTS = 8 * 1024;
const HASH_BYTES = 2 * HASH_SLOTS;
const HASH_FACTOR = 383;
/** The frames in a block. The first one has less room, since it has the headers too. */
const FRAMES = 4096;
const HEADERS_BYTES = 136;
const FIRST_FRAMES = FRAMES - HEADERS_BYTES / 4;

const HEADER_BYTES = 48;
const VERSION = 3_007_000;

/** The state of the write-ahead log that the next reader sees. */
export interface WalState {
  /** The number of valid frames. */
  readonly frames: number;
  /** The commit counter, which continues across WAL restarts. */
  readonly commits: number;
  /** The page count of the database. */
  readonly pages: number;
  /** The salt in the WAL's header and frames. It changes when the WAL restarts. */
  readonly salt: Buffer;
  /** The checksum of the last frame, which seeds that of the next. */
  readonly checksum: readonly [number, number];
}

/** Extends a WAL checksum with words in this machine's byte order. */
export function addToChecksum([first, second]: readonly [number, number], bytes: Buffer): readonly [number, number] {
  assert(bytes.length % 8 === 0 && bytes.byteOffset % 4 === 0, 'a checksum takes pairs of whole words');
  const words = new Int32Array(bytes.buffer, bytes.byteOffset, bytes.length / 4);
  let [a, b] = [first | 0, second | 0];
  for (let i = 0; i < words.length; i += 2) {
    a = (a + (words[i] as number) + b) | 0;
    b = (b + (words[i + 1] as number) + a) | 0;
  }
  return [a >>> 0, b >>> 0];
}

export class WalIndex {
  readonly #file: number;
  readonly #header = Buffer.alloc(HEADER_BYTES);
  /** The hash table of the block at `#hashOf`, as it is after `#hashedUpTo` frames of the log with this salt. */
  readonly #hash = new Uint16Array(HASH_SLOTS);
  #hashOf = -1;
  #hashedUpTo = -1;
  #salt: Buffer = Buffer.alloc(0);

  constructor(file: number) {
    this.#file = file;
  }

  read(): WalState {
    readSync(this.#file, this.#header, 0, HEADER_BYTES, 0);
    const words = wordsOf(this.#header);
    return {
      commits: words[2] as number,
      frames: words[4] as number,
      pages: words[5] as number,
      salt: Buffer.from(this.#header.subarray(32, 40)),
      checksum: [words[6] as number, words[7] as number],
    };
  }

  /** Indexes frames after the valid ones, which makes them visible to readers. The caller holds the write lock. */
  append(
    before: WalState,
    numbers: readonly number[],
    after: Pick<WalState, 'pages' | 'commits' | 'checksum'>,
    pageBytes: number,
  ): void {
    // SQLite has appended frames or restarted the WAL meanwhile.
    if (this.#hashedUpTo !== before.frames || !this.#salt.equals(before.salt)) this.#hashOf = -1;
    for (let at = 0; at < numbers.length;) at += this.#add(before.frames + 1 + at, numbers.slice(at));
    this.#hashedUpTo = before.frames + numbers.length;
    this.#salt = before.salt;
    const header = this.#header;
    readSync(this.#file, header, 0, HEADER_BYTES, 0);
    const words = wordsOf(header);
    words[0] = VERSION;
    words[2] = after.commits;
    header[12] = 1;
    header[13] = isBigEndian() ? 1 : 0;
    new Uint16Array(header.buffer, header.byteOffset + 14, 1)[0] = (pageBytes & 0xff00) | (pageBytes >>> 16);
    words[4] = before.frames + numbers.length;
    words[5] = after.pages;
    [words[6], words[7]] = after.checksum;
    [words[10], words[11]] = addToChecksum([0, 0], header.subarray(0, 40));
    // Readers accept the header once both copies match.
    writeWhole(this.#file, header, 0, HEADER_BYTES, HEADER_BYTES);
    writeWhole(this.#file, header, 0, HEADER_BYTES, 0);
  }

  /** Returns the pages that the frames from `first` to `last` hold. */
  pagesOf(first: number, last: number): readonly number[] {
    const pages: number[] = [];
    for (let next = first; next <= last; next = first + pages.length) {
      const { numbersAt, position, frames } = blockOf(next);
      const count = Math.min(last - next + 1, frames - position + 1);
      const numbers = new Uint32Array(count);
      readSync(this.#file, numbers, 0, 4 * count, numbersAt + 4 * (position - 1));
      for (const number of numbers) pages.push(number);
    }
    return pages;
  }

  /** Adds frames to the block of the first one, as many as it has room for. Returns their number. */
  #add(frame: number, pages: readonly number[]): number {
    const { begin, numbersAt, position, frames } = blockOf(frame);
    if (position === 1) this.#clear(numbersAt, begin + BLOCK_BYTES);
    if (this.#hashOf !== begin) {
      this.#hashOf = begin;
      readSync(this.#file, this.#hash, 0, HASH_BYTES, begin + HASH_AT);
    }
    const added = Uint32Array.from(pages.slice(0, frames - position + 1));
    writeWhole(this.#file, added, 0, added.byteLength, numbersAt + 4 * (position - 1));
    let [lowest, highest] = [HASH_SLOTS, 0];
    for (const [i, page] of added.entries()) {
      let slot = (page * HASH_FACTOR) % HASH_SLOTS;
      while (this.#hash[slot] !== 0) slot = (slot + 1) % HASH_SLOTS;
      this.#hash[slot] = position + i;
      lowest = Math.min(lowest, slot);
      highest = Math.max(highest, slot);
    }
    // Unchanged slots in this range are rewritten too.
    const changed = this.#hash.subarray(lowest, highest + 1);
    writeWhole(this.#file, changed, 0, changed.byteLength, begin + HASH_AT + 2 * lowest);
    return added.length;
  }

  #clear(from: number, to: number): void {
    if (fstatSync(this.#file).size < to) ftruncateSync(this.#file, to);
    writeWhole(this.#file, Buffer.alloc(to - from), 0, to - from, from);
  }
}

/** Locates a frame: the offsets of its block and of the block's page numbers, and its 1-based position among them. */
function blockOf(frame: number) {
  if (frame <= FIRST_FRAMES) return { begin: 0, numbersAt: HEADERS_BYTES, position: frame, frames: FIRST_FRAMES };
  const block = 1 + Math.floor((frame - FIRST_FRAMES - 1) / FRAMES);
  const begin = block * BLOCK_BYTES;
  return { begin, numbersAt: begin, position: frame - FIRST_FRAMES - (block - 1) * FRAMES, frames: FRAMES };
}

function wordsOf(header: Buffer): Uint32Array {
  return new Uint32Array(header.buffer, header.byteOffset, HEADER_BYTES / 4);
}

function wordBytes(word: number): Uint8Array {
  return new Uint8Array(Uint32Array.of(word).buffer);
}

function isBigEndian(): boolean {
  return wordBytes(1)[0] === 0;
}

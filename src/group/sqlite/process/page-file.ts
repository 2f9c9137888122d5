import {
  closeSync,
  constants,
  copyFileSync,
  fstatSync,
  ftruncateSync,
  openSync,
  readSync,
  writeFileSync,
} from 'node:fs';
import { writeWhole } from '../../../disk/node/write-whole.js';
import { addToChecksum, WalIndex, type WalState } from './wal-index.js';

/** The size of a page. All databases of groups have it. */
export const PAGE_BYTES = 4096;
/** The place in the first page at which a database has the number of its pages. */
export const PAGES_AT = 28;

const WAL_HEADER_BYTES = 32;
const FRAME_HEADER_BYTES = 24;
const FRAME_BYTES = FRAME_HEADER_BYTES + PAGE_BYTES;
/** The checksums of the log are in the byte order of this machine, as the last bit says. */
const MAGIC = 0x377f0682 + (new Uint8Array(Uint32Array.of(1).buffer)[0] === 0 ? 1 : 0);
const VERSION = 3_007_000;
/** Where the tree of the schema begins in the first page, and how an empty one does. */
const TREE_AT = 100;
const EMPTY_LEAF = 13;
/** The most pages of a commit that are gathered in memory. */
const GATHERED_MAX = 4096;
/** The frames that are read or written at once. */
const FRAMES_AT_ONCE = 64;
/** The pages of which the last content is kept in memory, since the next commit mostly changes the same ones. */
const KEPT_PAGES = 4096;

/** Flushes an open file, as `fsync` does. */
export type FlushFile = (file: number, done: (error: Error | null) => void) => void;

/**
 * The pages of an SQLite database in WAL mode, beside SQLite itself. It reads the pages that a commit has changed, and
 * adds commits that were made elsewhere, so that readers see them as those of any other connection. Its files are never
 * closed while SQLite has them open: that would release SQLite's locks.
 */
export class PageFile {
  readonly #path: string;
  readonly #data: number;
  readonly #wal: number;
  readonly #shm: number;
  readonly #index: WalIndex;
  /** By page, the frame of the log that has its last content. */
  readonly #frames = new Map<number, number>();
  /** The number of frames at the start of the log that the database file has. */
  #checkpointed = 0;
  readonly #before = Buffer.alloc(PAGE_BYTES);
  /** Frames that were read together, or are to be written together. */
  readonly #together = Buffer.alloc(FRAMES_AT_ONCE * FRAME_BYTES);
  /** The last content of some pages, each at the place that its number gives, and the numbers of these pages. */
  readonly #kept = Buffer.alloc(KEPT_PAGES * PAGE_BYTES);
  readonly #keptPages = new Uint32Array(KEPT_PAGES);
  #seen: WalState;
  /** The pages of a commit that is being added; then those that are written already, and the frames of these. */
  readonly #gathered = new Map<number, Buffer>();
  /** The memory of pages that are gathered no more, for the next ones. */
  readonly #spare: Buffer[] = [];
  #written: number[] = [];
  readonly #writtenAt = new Map<number, number>();
  #checksum: readonly [number, number] = [0, 0];

  /** Takes the files of a database that SQLite has open in WAL mode, and that has `count` pages if its log is empty. */
  constructor(path: string, count: number) {
    this.#path = path;
    this.#data = openSync(path, 'r');
    this.#wal = openSync(`${path}-wal`, 'r+');
    this.#shm = openSync(`${path}-shm`, 'r+');
    this.#index = new WalIndex(this.#shm);
    const state = this.#index.read();
    this.#seen = state.frames === 0 ? { ...state, pages: count } : state;
    this.#note(this.#index.pagesOf(1, this.#seen.frames), 1);
  }

  /** The number of commits that were taken or added, and of those that SQLite has made. */
  get commits(): number {
    return this.#seen.commits;
  }

  /** The number of pages that the database has. */
  get count(): number {
    return this.#seen.pages;
  }

  /** The number of frames in the log that the database file lacks. */
  get backlog(): number {
    return this.#seen.frames - this.#checkpointed;
  }

  /** The number of frames for which the file of the log has room. */
  get capacity(): number {
    return Math.floor(fstatSync(this.#wal).size / FRAME_BYTES);
  }

  /**
   * Calls `each` for every page that SQLite has changed since the last call, with its old content and its new one, which
   * are valid until `each` returns. The old content is null for a page that the database did not have. Returns false if
   * there is none.
   */
  take(each: (page: number, before: Buffer | null, after: Buffer) => void): boolean {
    const state = this.#index.read();
    const first = this.#follow(state);
    if (state.frames < first) return false;
    const pages = this.#index.pagesOf(first, state.frames);
    const last = new Map<number, number>();
    for (const [i, page] of pages.entries()) last.set(page, first + i);
    if (state.pages < this.#seen.pages) this.forgetKept();
    for (const [i, page] of pages.entries()) {
      const place = i % FRAMES_AT_ONCE;
      if (place === 0) this.#readFrames(first + i, Math.min(pages.length - i, FRAMES_AT_ONCE));
      if (last.get(page) !== first + i || page > state.pages) continue;
      const after = this.#contentAt(place);
      each(page, this.#keptContent(page) ?? this.read(page, this.#before), after);
      this.keep(page, after);
    }
    this.#note(pages, first);
    this.#seen = state;
    return true;
  }

  #readFrames(first: number, count: number): void {
    readSync(this.#wal, this.#together, 0, count * FRAME_BYTES, placeOf(first));
  }

  /** The page in one of the frames that were read together. */
  #contentAt(place: number): Buffer {
    const begin = place * FRAME_BYTES + FRAME_HEADER_BYTES;
    return this.#together.subarray(begin, begin + PAGE_BYTES);
  }

  /** Forgets what is in memory, so that the next pages come from the files, which may be damaged. */
  forgetKept(): void {
    this.#keptPages.fill(0);
  }

  /** Has the next changes of a page rest on this content, whatever the files have. */
  keep(page: number, content: Buffer): void {
    const place = page % KEPT_PAGES;
    this.#keptPages[place] = page;
    content.copy(this.#kept, place * PAGE_BYTES);
  }

  /** Reads a page into `content` as the commit that is being added has it. Null if there is no such page. */
  read(page: number, content: Buffer): Buffer | null {
    const gathered = this.#gathered.get(page);
    const written = this.#writtenAt.get(page);
    if (gathered !== undefined) gathered.copy(content);
    else if (written !== undefined) this.#readFrame(written, content);
    else return this.readCommitted(page, content);
    return content;
  }

  /** Reads a page into `content` as the last commit left it. Null if the database does not have the page. */
  readCommitted(page: number, content: Buffer): Buffer | null {
    const frame = this.#frames.get(page);
    if (page > this.#seen.pages) return null;
    const kept = this.#keptContent(page);
    if (kept !== null) content.set(kept);
    else if (frame !== undefined) this.#readFrame(frame, content);
    else if (readSync(this.#data, content, 0, PAGE_BYTES, (page - 1) * PAGE_BYTES) < PAGE_BYTES) return null;
    return content;
  }

  /** A page as the last commit left it, where it is in memory; null if it is not. */
  #keptContent(page: number): Buffer | null {
    const place = page % KEPT_PAGES;
    if (this.#keptPages[place] !== page || page > this.#seen.pages) return null;
    return this.#kept.subarray(place * PAGE_BYTES, (place + 1) * PAGE_BYTES);
  }

  /** Adds a page to the next commit. The content is kept. */
  put(page: number, content: Buffer): void {
    if (this.#gathered.size >= GATHERED_MAX && !this.#gathered.has(page)) this.#write(0);
    this.#gathered.set(page, content);
  }

  /**
   * Adds a page to the next commit, and returns its content for the caller to change in place, until it calls another
   * method. A page that the database does not have is empty.
   */
  edit(page: number): Buffer {
    const gathered = this.#gathered.get(page);
    if (gathered !== undefined) return gathered;
    const content = this.#spare.pop() ?? Buffer.alloc(PAGE_BYTES);
    if (this.read(page, content) === null) content.fill(0);
    this.put(page, content);
    return content;
  }

  /** Makes the pages that were put visible to readers. The caller holds the lock of a writer. */
  commit(count: number): void {
    if (this.#gathered.size === 0) return;
    if (count < this.#seen.pages) this.forgetKept();
    // A large commit has written pages before, which are kept no longer.
    for (const page of this.#written) this.#keptPages[page % KEPT_PAGES] = 0;
    for (const [page, content] of this.#gathered) if (page <= count) this.keep(page, content);
    this.#write(count);
    const before = this.#seen;
    const pages = this.#written;
    this.#forget();
    this.#index.append(before, pages, { pages: count, checksum: this.#checksum }, PAGE_BYTES);
    this.#note(pages, before.frames + 1);
    this.#seen = this.#index.read();
  }

  /** Drops the pages that were put since the last commit. */
  abandon(): void {
    if (this.#gathered.size === 0 && this.#written.length === 0) return;
    this.#ungather();
    this.#forget();
  }

  #ungather(): void {
    for (const content of this.#gathered.values()) if (this.#spare.length < GATHERED_MAX) this.#spare.push(content);
    this.#gathered.clear();
  }

  #forget(): void {
    this.#written = [];
    this.#writtenAt.clear();
  }

  /** Flushes the database file. */
  flush(flush: FlushFile, done: (error: Error | null) => void): void {
    flush(this.#data, done);
  }

  close(): void {
    for (const file of [this.#data, this.#wal, this.#shm]) closeSync(file);
  }

  /** Writes the database as it is to another file. */
  copyTo(path: string): void {
    copyFileSync(this.#path, path, constants.COPYFILE_FICLONE);
    const copy = openSync(path, 'r+');
    try {
      ftruncateSync(copy, this.count * PAGE_BYTES);
      for (const page of this.#frames.keys()) {
        const content = this.readCommitted(page, this.#before);
        if (content !== null) writeWhole(copy, content, 0, PAGE_BYTES, (page - 1) * PAGE_BYTES);
      }
    } finally {
      closeSync(copy);
    }
  }

  /** Notes that the database file has all of the log. SQLite may overwrite the log from here on. */
  checkpointed(): void {
    this.#follow(this.#index.read());
    this.#frames.clear();
    this.#checkpointed = this.#seen.frames;
  }

  /** Returns the first frame that is not known. */
  #follow(state: WalState): number {
    if (!state.salt.equals(this.#seen.salt) || state.frames < this.#seen.frames) {
      this.#frames.clear();
      this.#checkpointed = 0;
      this.#seen = { ...state, frames: 0, pages: this.#seen.pages };
    }
    return this.#seen.frames + 1;
  }

  #note(pages: readonly number[], first: number): void {
    for (const [i, page] of pages.entries()) this.#frames.set(page, first + i);
  }

  #readFrame(frame: number, content: Buffer): void {
    readSync(this.#wal, content, 0, PAGE_BYTES, placeOf(frame) + FRAME_HEADER_BYTES);
  }

  /** Writes the gathered pages behind the frames that count. `count` is 0 if the commit goes on. */
  #write(count: number): void {
    if (this.#written.length === 0) this.#begin();
    let left = this.#gathered.size;
    let place = 0;
    const together = this.#together;
    const write = (): void => {
      const first = this.#seen.frames + this.#written.length - place + 1;
      writeWhole(this.#wal, together, 0, place * FRAME_BYTES, placeOf(first));
      place = 0;
    };
    for (const [page, content] of this.#gathered) {
      left -= 1;
      const frame = together.subarray(place * FRAME_BYTES, (place + 1) * FRAME_BYTES);
      frame.writeUInt32BE(page, 0);
      frame.writeUInt32BE(left === 0 ? count : 0, 4);
      this.#seen.salt.copy(frame, 8);
      content.copy(frame, FRAME_HEADER_BYTES);
      this.#checksum = addToChecksum(this.#checksum, frame.subarray(0, 8));
      this.#checksum = addToChecksum(this.#checksum, frame.subarray(FRAME_HEADER_BYTES));
      frame.writeUInt32BE(this.#checksum[0], 16);
      frame.writeUInt32BE(this.#checksum[1], 20);
      this.#written.push(page);
      this.#writtenAt.set(page, this.#seen.frames + this.#written.length);
      place += 1;
      if (place === FRAMES_AT_ONCE) write();
    }
    if (place > 0) write();
    this.#ungather();
  }

  #begin(): void {
    const state = this.#index.read();
    this.#follow(state);
    this.#seen = { ...state, pages: this.#seen.pages };
    this.#checksum = state.checksum;
    if (state.frames > 0) return;
    const { header, checksum } = logHeader(state.salt);
    this.#checksum = checksum;
    writeWhole(this.#wal, header, 0, WAL_HEADER_BYTES, 0);
  }
}

/**
 * Begins the log of a database whose file a crash has torn with a first page that has no tables, so that SQLite opens it.
 * Returns the page as the file has it, on which later changes rest; null if there is none.
 */
export function hideFirstPage(path: string, pages: number): Buffer | null {
  const torn = Buffer.alloc(PAGE_BYTES);
  const data = openSync(path, 'r');
  const isThere = readSync(data, torn, 0, PAGE_BYTES, 0) === PAGE_BYTES;
  closeSync(data);
  if (!isThere) return null;
  const page = Buffer.alloc(PAGE_BYTES);
  torn.copy(page, 0, 0, TREE_AT);
  page.writeUInt32BE(pages, PAGES_AT);
  page[TREE_AT] = EMPTY_LEAF;
  page.writeUInt16BE(PAGE_BYTES, TREE_AT + 5);
  const { header, checksum: before } = logHeader(Buffer.alloc(8));
  const frame = Buffer.alloc(FRAME_HEADER_BYTES);
  frame.writeUInt32BE(1, 0);
  frame.writeUInt32BE(pages, 4);
  const checksum = addToChecksum(addToChecksum(before, frame.subarray(0, 8)), page);
  frame.writeUInt32BE(checksum[0], 16);
  frame.writeUInt32BE(checksum[1], 20);
  writeFileSync(`${path}-wal`, Buffer.concat([header, frame, page]));
  return torn;
}

/** Returns the header of a log, and the checksum from which that of its frames goes on. */
function logHeader(salt: Buffer): { readonly header: Buffer; readonly checksum: readonly [number, number] } {
  const header = Buffer.alloc(WAL_HEADER_BYTES);
  for (const [i, word] of [MAGIC, VERSION, PAGE_BYTES, 0].entries()) header.writeUInt32BE(word, 4 * i);
  salt.copy(header, 16);
  const checksum = addToChecksum([0, 0], header.subarray(0, 24));
  header.writeUInt32BE(checksum[0], 24);
  header.writeUInt32BE(checksum[1], 28);
  return { header, checksum };
}

function placeOf(frame: number): number {
  return WAL_HEADER_BYTES + (frame - 1) * FRAME_BYTES;
}

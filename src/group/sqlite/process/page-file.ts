import {
  closeSync,
  constants,
  copyFileSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  readSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { writeWhole } from '../../../disk/node/write-whole.js';
import { DamagedFile } from './damage.js';
import { PageSums } from './page-sums.js';
import { addToChecksum, WalIndex, type WalState } from './wal-index.js';

/** The page size of every database in a group. */
export const PAGE_BYTES = 4096;
/** The offset of the page count in the database header. */
export const PAGES_AT = 28;

const WAL_HEADER_BYTES = 32;
const FRAME_HEADER_BYTES = 24;
const FRAME_BYTES = FRAME_HEADER_BYTES + PAGE_BYTES;
/** The last bit declares that the WAL checksums use this machine's byte order. */
const MAGIC = 0x377f0682 + (new Uint8Array(Uint32Array.of(1).buffer)[0] === 0 ? 1 : 0);
const VERSION = 3_007_000;
/** The offset of the schema's b-tree in the first page, and the type byte of an empty leaf. */
const TREE_AT = 100;
const EMPTY_LEAF = 13;
/** The most pages of a commit that are staged in memory. */
const STAGED_MAX = 4096;
/** The number of frames per read or write. */
const FRAMES_AT_ONCE = 64;
/** The size of the page cache. Consecutive commits mostly change the same pages. */
const CACHED_PAGES = 4096;

/** The page of a barrier frame. It is beyond the end of every database, so no query reads it and no checkpoint writes it. */
const BARRIER_PAGE = 0x7fff_ffff;
/** The offset of the salt in a frame's header. */
const SALT_AT = 8;

/** Flushes an open file, as `fsync` does. */
export type FlushFile = (file: number, done: (error: Error | null) => void) => void;

/**
 * Direct access to the pages of an SQLite database in WAL mode. It reads the pages that a commit has changed, and
 * appends replicated commits so that readers see them like those of any other connection. Its files are never closed
 * while SQLite has them open: that would release SQLite's locks.
 */
export class PageFile {
  /** Set when a page that is read from the database file is not what was written there. */
  hasReadDamage = false;
  readonly #sums: PageSums;
  readonly #path: string;
  readonly #data: number;
  readonly #wal: number;
  readonly #shm: number;
  readonly #index: WalIndex;
  /** The latest WAL frame of each page. */
  readonly #frames = new Map<number, number>();
  /** The number of WAL frames that are checkpointed. */
  #checkpointed = 0;
  readonly #before = Buffer.alloc(PAGE_BYTES);
  /** The buffer for batched frame reads and writes. */
  readonly #frameBuffer = Buffer.alloc(FRAMES_AT_ONCE * FRAME_BYTES);
  /** A direct-mapped cache of page contents, and the page number in each slot. */
  readonly #cache = Buffer.alloc(CACHED_PAGES * PAGE_BYTES);
  readonly #cachedPages = new Uint32Array(CACHED_PAGES);
  #seen: WalState;
  /**
   * The staged pages of the commit being appended. `#written` and `#writtenAt` have those already in the WAL, and their
   * frames.
   */
  readonly #staged = new Map<number, Buffer>();
  /** Page buffers for reuse. */
  readonly #spare: Buffer[] = [];
  #written: number[] = [];
  readonly #writtenAt = new Map<number, number>();
  #checksum: readonly [number, number] = [0, 0];
  /** The frame that hides all later ones from other programs; null if there is none. */
  #barrier: number | null = null;
  /** When the database file was last changed, as far as this process knows. Unlike `mtime`, no program can set it. */
  #changedAt: number;

  /** SQLite must have the database open in WAL mode. `count` is its page count if the WAL is empty. */
  constructor(path: string, count: number) {
    this.#path = path;
    this.#data = openSync(path, 'r');
    this.#wal = openSync(`${path}-wal`, 'r+');
    this.#shm = openSync(`${path}-shm`, 'r+');
    this.#changedAt = fstatSync(this.#data).ctimeMs;
    this.#index = new WalIndex(this.#shm);
    this.#sums = new PageSums(path, this.#data, count, PAGE_BYTES);
    const state = this.#index.read();
    this.#seen = state.frames === 0 ? { ...state, pages: count } : state;
    this.#note(this.#index.pagesOf(1, this.#seen.frames), 1);
  }

  /** The commit counter of the WAL index, as of the last commit that was read or appended. */
  get commits(): number {
    return this.#seen.commits;
  }

  get count(): number {
    return this.#seen.pages;
  }

  /** The number of WAL frames that are not checkpointed. */
  get backlog(): number {
    return this.#seen.frames - this.#checkpointed;
  }

  /** True between `hide` and `reveal`. */
  get isHiding(): boolean {
    return this.#barrier !== null;
  }

  /**
   * Hides the following commits from a program that opens the database after a crash, and would checkpoint them although
   * the group may never commit them. It appends a frame with a wrong salt. SQLite's recovery ends at that frame, whereas
   * connections that share the WAL index never check a salt. The caller holds the write lock.
   */
  hide(): void {
    this.#staged.set(BARRIER_PAGE, Buffer.alloc(PAGE_BYTES));
    this.#write(0);
    const before = this.#seen;
    this.#forget();
    // SQLite has written the first page of a new database.
    const after = { pages: Math.max(before.pages, 1), commits: before.commits, checksum: this.#checksum };
    this.#index.append(before, [BARRIER_PAGE], after, PAGE_BYTES);
    this.#seen = { ...this.#index.read(), pages: before.pages };
    this.#barrier = this.#seen.frames;
  }

  /** Makes the frame of `hide` valid. The group must have committed everything in the WAL. */
  reveal(): void {
    if (this.#barrier === null) return;
    const { salt } = this.#seen;
    writeWhole(this.#wal, salt, 0, salt.length, offsetOf(this.#barrier) + SALT_AT);
    this.#barrier = null;
  }

  /**
   * Calls `each` for every page that SQLite has changed since the last call, with its old and new content. Both are
   * valid until `each` returns; the old one is null for a new page. Returns false if nothing has changed. Throws
   * `DamagedFile` if SQLite may have derived a page from a damaged one.
   */
  take(each: (page: number, before: Buffer | null, after: Buffer) => void): boolean {
    const state = this.#index.read();
    const first = this.#follow(state);
    if (state.frames < first) return false;
    this.#verifyIfChanged();
    const pages = this.#index.pagesOf(first, state.frames);
    const last = new Map<number, number>();
    for (const [i, page] of pages.entries()) last.set(page, first + i);
    if (state.pages < this.#seen.pages) this.clearCache();
    for (const [i, page] of pages.entries()) {
      const slot = i % FRAMES_AT_ONCE;
      if (slot === 0) this.#readFrames(first + i, Math.min(pages.length - i, FRAMES_AT_ONCE));
      if (last.get(page) !== first + i || page > state.pages) continue;
      if (page <= this.#seen.pages && !this.#frames.has(page) && !this.#sums.isIntact(page))
        throw new DamagedFile(`page ${page} does not match its checksum`);
      const after = this.#contentAt(slot);
      each(page, this.#cachedContent(page) ?? this.read(page, this.#before), after);
      this.cache(page, after);
    }
    this.#note(pages, first);
    this.#seen = state;
    return true;
  }

  /** SQLite does not say which pages it has read, so all are verified once another program has touched the file. */
  #verifyIfChanged(): void {
    const { ctimeMs } = fstatSync(this.#data);
    if (ctimeMs === this.#changedAt) return;
    const [page] = this.failingPages();
    if (page !== undefined) throw new DamagedFile(`page ${page} does not match its checksum`);
    this.#changedAt = ctimeMs;
  }

  /** Runs SQLite's checkpoint, which is the only change of the database file that needs no verification. */
  checkpointing<Result>(checkpoint: () => Result): Result {
    this.verifyLog();
    this.reveal();
    const isKnown = fstatSync(this.#data).ctimeMs === this.#changedAt;
    const result = checkpoint();
    if (isKnown) this.#changedAt = fstatSync(this.#data).ctimeMs;
    return result;
  }

  #readFrames(first: number, count: number): void {
    readSync(this.#wal, this.#frameBuffer, 0, count * FRAME_BYTES, offsetOf(first));
  }

  /** The page in a slot of the frame buffer. */
  #contentAt(slot: number): Buffer {
    const begin = slot * FRAME_BYTES + FRAME_HEADER_BYTES;
    return this.#frameBuffer.subarray(begin, begin + PAGE_BYTES);
  }

  /** Clears the cache, so that the next reads come from the files and reveal any damage. */
  clearCache(): void {
    this.#cachedPages.fill(0);
  }

  /** Caches this content as the base for the page's next changes, whatever the files contain. */
  cache(page: number, content: Buffer): void {
    const slot = page % CACHED_PAGES;
    this.#cachedPages[slot] = page;
    content.copy(this.#cache, slot * PAGE_BYTES);
  }

  /** Reads a page into `content`, including staged changes. Returns null if there is no such page. */
  read(page: number, content: Buffer): Buffer | null {
    const staged = this.#staged.get(page);
    const written = this.#writtenAt.get(page);
    if (staged !== undefined) staged.copy(content);
    else if (written !== undefined) this.#readFrame(written, content);
    else return this.readCommitted(page, content);
    return content;
  }

  /** Reads a page into `content` as of the last commit. Returns null if there is no such page. */
  readCommitted(page: number, content: Buffer): Buffer | null {
    const frame = this.#frames.get(page);
    if (page > this.#seen.pages) return null;
    const kept = this.#cachedContent(page);
    if (kept !== null) content.set(kept);
    else if (frame !== undefined) this.#readFrame(frame, content);
    else {
      const bytes = readSync(this.#data, content, 0, PAGE_BYTES, (page - 1) * PAGE_BYTES);
      this.hasReadDamage ||= !this.#sums.matches(page, content.subarray(0, bytes));
      if (bytes < PAGE_BYTES) return null;
    }
    return content;
  }

  /** A page as of the last commit, from the cache; null on a miss. */
  #cachedContent(page: number): Buffer | null {
    const slot = page % CACHED_PAGES;
    if (this.#cachedPages[slot] !== page || page > this.#seen.pages) return null;
    return this.#cache.subarray(slot * PAGE_BYTES, (slot + 1) * PAGE_BYTES);
  }

  /** Stages a page for the next commit, and takes ownership of `content`. */
  put(page: number, content: Buffer): void {
    if (this.#staged.size >= STAGED_MAX && !this.#staged.has(page)) this.#write(0);
    this.#staged.set(page, content);
  }

  /**
   * Stages a page, and returns its content for the caller to change in place until it calls another method. A new page
   * is zeroed.
   */
  edit(page: number): Buffer {
    const staged = this.#staged.get(page);
    if (staged !== undefined) return staged;
    const content = this.#spare.pop() ?? Buffer.alloc(PAGE_BYTES);
    if (this.read(page, content) === null) content.fill(0);
    this.put(page, content);
    return content;
  }

  /** Makes the staged pages visible to readers. The caller holds the write lock. */
  commit(count: number): void {
    if (this.#staged.size === 0) return;
    if (count < this.#seen.pages) this.clearCache();
    // The cache is stale for the pages that a large commit has already written.
    for (const page of this.#written) this.#cachedPages[page % CACHED_PAGES] = 0;
    for (const [page, content] of this.#staged) if (page <= count) this.cache(page, content);
    this.#write(count);
    const before = this.#seen;
    const pages = this.#written;
    this.#forget();
    this.#index.append(
      before,
      pages,
      { pages: count, commits: before.commits + 1, checksum: this.#checksum },
      PAGE_BYTES,
    );
    this.#note(pages, before.frames + 1);
    this.#seen = this.#index.read();
  }

  /** Discards the pages staged since the last commit. */
  abandon(): void {
    if (this.#staged.size === 0 && this.#written.length === 0) return;
    this.#releaseStaged();
    this.#forget();
  }

  #releaseStaged(): void {
    for (const content of this.#staged.values()) if (this.#spare.length < STAGED_MAX) this.#spare.push(content);
    this.#staged.clear();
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
    this.#sums.close();
  }

  /** Throws `DamagedFile` if another program has reset the WAL, so that the pages are no longer where they were. */
  verifyLog(): void {
    this.#follow(this.#index.read());
  }

  /** The pages in use that fail their checksums. The WAL supersedes the file's version of a page. */
  failingPages(file = this.#data): readonly number[] {
    return this.#sums.failing(this.count, file).filter((page) => !this.#frames.has(page));
  }

  /** Takes the failing pages as they are. */
  accept(): void {
    this.#sums.record(this.failingPages(), this.count);
  }

  /** Copies the current database to another file. Returns false if a page of the copy fails its checksum. */
  copyTo(path: string): boolean {
    this.verifyLog();
    copyFileSync(this.#path, path, constants.COPYFILE_FICLONE);
    const copy = openSync(path, 'r+');
    try {
      ftruncateSync(copy, this.count * PAGE_BYTES);
      for (const page of this.#frames.keys()) {
        const content = this.readCommitted(page, this.#before);
        if (content !== null) writeWhole(copy, content, 0, PAGE_BYTES, (page - 1) * PAGE_BYTES);
      }
      return this.failingPages(copy).length === 0;
    } finally {
      closeSync(copy);
    }
  }

  /** Records that the whole WAL is checkpointed. SQLite may overwrite it from now on. */
  checkpointed(): void {
    // A power failure must not leave the beginning of the WAL, whose older pages another program would checkpoint again.
    fsyncSync(this.#wal);
    this.#sums.record(this.#frames.keys(), this.count);
    this.#frames.clear();
    this.#follow(this.#index.read());
    this.#checkpointed = this.#seen.frames;
  }

  /** Detects a WAL restart, and returns the first unread frame. */
  #follow(state: WalState): number {
    if (!state.salt.equals(this.#seen.salt) || state.frames < this.#seen.frames) {
      // These pages have reached the file without their checksums, and perhaps without being committed.
      if (this.#frames.size > 0 || this.isHiding) {
        // Its absence tells the next process that the disk is not the cause.
        rmSync(`${this.#path}-wal`, { force: true });
        throw new DamagedFile('another program has checkpointed the database');
      }
      this.#checkpointed = 0;
      this.#seen = { ...state, frames: 0, pages: this.#seen.pages };
    }
    return this.#seen.frames + 1;
  }

  #note(pages: readonly number[], first: number): void {
    for (const [i, page] of pages.entries()) this.#frames.set(page, first + i);
  }

  #readFrame(frame: number, content: Buffer): void {
    readSync(this.#wal, content, 0, PAGE_BYTES, offsetOf(frame) + FRAME_HEADER_BYTES);
  }

  /**
   * Writes the staged pages after the valid frames. `count` is the page count after the commit, or 0 if more pages
   * follow.
   */
  #write(count: number): void {
    if (this.#written.length === 0) this.#begin();
    let left = this.#staged.size;
    let slot = 0;
    const together = this.#frameBuffer;
    const write = (): void => {
      const first = this.#seen.frames + this.#written.length - slot + 1;
      writeWhole(this.#wal, together, 0, slot * FRAME_BYTES, offsetOf(first));
      slot = 0;
    };
    for (const [page, content] of this.#staged) {
      left -= 1;
      const frame = together.subarray(slot * FRAME_BYTES, (slot + 1) * FRAME_BYTES);
      frame.writeUInt32BE(page, 0);
      frame.writeUInt32BE(left === 0 ? count : 0, 4);
      this.#seen.salt.copy(frame, SALT_AT);
      if (page === BARRIER_PAGE) frame.writeInt32BE(~frame.readInt32BE(SALT_AT), SALT_AT);
      content.copy(frame, FRAME_HEADER_BYTES);
      this.#checksum = addToChecksum(this.#checksum, frame.subarray(0, 8));
      this.#checksum = addToChecksum(this.#checksum, frame.subarray(FRAME_HEADER_BYTES));
      frame.writeUInt32BE(this.#checksum[0], 16);
      frame.writeUInt32BE(this.#checksum[1], 20);
      this.#written.push(page);
      this.#writtenAt.set(page, this.#seen.frames + this.#written.length);
      slot += 1;
      if (slot === FRAMES_AT_ONCE) write();
    }
    if (slot > 0) write();
    this.#releaseStaged();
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
 * Starts the WAL of a torn database with a first page that has no tables, so that SQLite opens it. Returns the file's
 * own first page, which later changes are based on; null if there is none.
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

/** Returns a WAL header, and the checksum that seeds those of its frames. */
function logHeader(salt: Buffer): { readonly header: Buffer; readonly checksum: readonly [number, number] } {
  const header = Buffer.alloc(WAL_HEADER_BYTES);
  for (const [i, word] of [MAGIC, VERSION, PAGE_BYTES, 0].entries()) header.writeUInt32BE(word, 4 * i);
  salt.copy(header, 16);
  const checksum = addToChecksum([0, 0], header.subarray(0, 24));
  header.writeUInt32BE(checksum[0], 24);
  header.writeUInt32BE(checksum[1], 28);
  return { header, checksum };
}

function offsetOf(frame: number): number {
  return WAL_HEADER_BYTES + (frame - 1) * FRAME_BYTES;
}

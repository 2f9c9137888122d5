import { createHash } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { BytesPart } from '../../../base/byte-codec.js';
import { BaristaError } from '../../../base/errors.js';
import { compareKeys, compareKeysDescending } from '../../../base/ids.js';
import { type Done, fail, succeed } from '../../../base/outcome.js';
import { syncDirectory } from '../../../disk/node/directory.js';
import { fileFailure } from '../../../disk/node/file-failure.js';
import { freeBytes } from '../../../disk/node/free-bytes.js';
import { removeLeftover } from '../../../disk/node/remove-leftover.js';
import {
  EMPTY_TABLE,
  type PageChange,
  type RunChanges,
  type RunWrites,
  type Table,
  type TableChanges,
} from '../table.js';
import { EntryJoiner, headLength, mayHaveTail, spaceOf } from './lmdb-entries.js';
import {
  closeSynchronously,
  DATA_FILE,
  DIRECT_KEY_BYTES_MAX,
  type EnvironmentOptions,
  LEAST_KEY,
  type LmdbEnvironment,
  openEnvironment,
  openHistories,
  openTails,
  openToRead,
  putLast,
  spaceIn,
  transact,
} from './lmdb-environment.js';
import {
  AWAITED_BYTES_MAX,
  AWAITED_ENTRIES_MAX,
  BLOAT_MAX_AT_END,
  BLOAT_MAX_IN_USE,
  ChangedEntries,
  FREE_BYTES_MIN,
  hasManyFreePages,
  REPACKED_BYTES_MIN,
  Repacking,
} from './lmdb-repacking.js';
import { LmdbRuns } from './lmdb-runs.js';

const DIGEST_BYTES = 32;
const PAGE_ID_BYTES = 6;
/**
 * The number of keys per read. Iterators are drained immediately, because an open one would prevent the reuse of
 * replaced pages.
 */
const KEYS_READ = 256;

/** The overhead of a commit for branch pages and the free list. */
const COMMIT_OVERHEAD_BYTES = 64 * 1024;

/** The disk space that repacking must leave free. */
const RESERVED_BYTES = 32 * 1024 * 1024;

const META = 'meta';
/** The name prefix of the temporary directories for repacking. */
const REPACKED = 'repacked-';

/**
 * Stores checkpoints in LMDB: several databases in one file. Each commit is one synced transaction on a separate
 * thread.
 *
 * `entries`: key -> encoded entry (for a long key, preceded by the key's length and text). `runs`: see LmdbRuns.
 * `meta`: the checkpoint metadata. `tails`: see lmdb-entries.ts. `histories`: page ID -> page of a long history.
 */
export class LmdbTable implements Table {
  readonly #path: string;
  readonly #repackedBytesMin: number;
  readonly #options: EnvironmentOptions;
  /** The open file; null if it was closed after a failed commit and could not be opened again yet. */
  #opened: LmdbEnvironment | null;
  #runs: LmdbRuns;
  readonly #joiner = new EntryJoiner();
  readonly #found: { bytes: Uint8Array; start: number; end: number } = { bytes: new Uint8Array(), start: 0, end: 0 };
  #changed = new ChangedEntries();
  /** An upper bound on the keys of the table; null if unknown. */
  #greatest: string | null;
  #repacking: { readonly work: Repacking; readonly ended: Promise<void>; readonly isPurge: boolean } | null = null;
  /** The callers of `purge` that wait for the next repacking to begin. */
  readonly #purges: Done<void>[] = [];
  /** The number of repackings started. */
  #repackings = 0;
  /**
   * The amount of free pages that triggers repacking. An unfinished attempt raises it. It is infinite until the table
   * is known to be intact, so that a corrupt file is left untouched.
   */
  #freeBytesMin = Number.POSITIVE_INFINITY;
  /** True while the rename of the repacked file may not be durable yet. */
  #isUnsynced = false;
  #isCommitting = false;
  #isClosed = false;
  #onRepackFailure: (error: BaristaError) => void = () => undefined;

  /**
   * `path` is a directory, which is created if necessary. A bloated file of at least `repackedBytesMin` bytes is
   * repacked. With `toRead`, a read-only environment opened from `path`, nothing is modified. Throws ERR_CORRUPT
   * without changing anything.
   */
  constructor(path: string, repackedBytesMin = REPACKED_BYTES_MIN, noReadAhead = false, toRead?: LmdbEnvironment) {
    this.#options = { noReadAhead };
    this.#path = path;
    this.#repackedBytesMin = repackedBytesMin;
    this.#opened = toRead ?? openFile(path, this.#options);
    this.#runs = new LmdbRuns(this.#opened.runs);
    const [last = ''] = this.#opened.entries.getKeys({ reverse: true, end: LEAST_KEY, inclusiveEnd: true, limit: 1 });
    this.#greatest = typeof last === 'string' ? last : null;
    if (toRead !== undefined) return;
    for (const name of readdirSync(path)) {
      if (name.startsWith(REPACKED)) removeLeftover(join(path, name));
    }
  }

  /** Opens the table read-only. Nothing may be committed. Throws ERR_CORRUPT. */
  static toRead(path: string): Table {
    const environment = openToRead(path);
    return environment === null ? EMPTY_TABLE : new LmdbTable(path, REPACKED_BYTES_MIN, false, environment);
  }

  /**
   * Returns the space of free pages to the file system, from now on and in the background. `onFailure` is called when a
   * repacking fails. The table keeps its contents.
   */
  reclaimSpace(onFailure: (error: BaristaError) => void): void {
    this.#onRepackFailure = onFailure;
    this.#freeBytesMin = FREE_BYTES_MIN;
    this.#repackIfBloated(BLOAT_MAX_IN_USE);
  }

  get #environment(): LmdbEnvironment {
    return this.#opened ?? this.#open();
  }

  /** Throws ERR_STORAGE if the table cannot be opened. */
  #open(): LmdbEnvironment {
    if (this.#isClosed) throw new BaristaError('ERR_CLOSED', 'the table is closed');
    return this.#take(openFile(this.#path, this.#options));
  }

  #take(environment: LmdbEnvironment): LmdbEnvironment {
    this.#opened = environment;
    this.#runs = new LmdbRuns(environment.runs);
    return environment;
  }

  /**
   * Returns the environment for a read. A failed commit may leave LMDB unable to read, even before the failure is
   * reported.
   */
  #toRead(): LmdbEnvironment {
    if (this.#isCommitting && this.#opened !== null) {
      try {
        this.#opened.meta.getBinaryFast(META);
      } catch {
        this.#reopen();
      }
    }
    return this.#environment;
  }

  #closeFile(): void {
    if (this.#opened !== null) closeSynchronously(this.#opened.root);
    this.#opened = null;
  }

  /** Reopens the table after a failed commit, or after a repacking. */
  #reopen(): void {
    this.#closeFile();
    try {
      this.#open();
    } catch {
      // The next read tries again, and reports the failure.
    }
  }

  entry(key: string): BytesPart | undefined {
    const long = longKey(key);
    const at = long === null ? key : digestKey(long);
    const environment = this.#toRead();
    // The record is in LMDB's own buffer, which the next read overwrites.
    const record = environment.entries.getBinaryFast(at);
    if (record === undefined) return undefined;
    const { bytes, end } = this.#joiner.join(environment, at, record);
    const found = this.#found;
    found.bytes = bytes;
    found.start = long === null ? 0 : 4 + long.length;
    found.end = end;
    return found;
  }

  page(id: number): BytesPart | undefined {
    const bytes = this.#toRead().histories?.getBinaryFast(pageKey(id));
    return bytes && { bytes, start: 0, end: bytes.length };
  }

  lastPage(): number {
    const [last] = this.#toRead().histories?.getKeys({ reverse: true, end: LEAST_KEY, limit: 1 }) ?? [];
    return last?.readUIntBE(0, PAGE_ID_BYTES) ?? 0;
  }

  *keys(after?: string): Generator<string, undefined> {
    for (const key of this.#inOrder(this.#read(after === undefined ? LEAST_KEY : prefixStart(after)))) {
      if (after === undefined || compareKeys(key, after) > 0) yield key;
    }
    return undefined;
  }

  walk(after: string | null, reverse: boolean, visit: (key: string, found: BytesPart) => boolean): void {
    const compare = reverse ? compareKeysDescending : compareKeys;
    let isBeyond = after === null;
    const give = (key: string, found: BytesPart | undefined): boolean => {
      isBeyond ||= compare(key, after as string) > 0;
      return !isBeyond || found === undefined || visit(key, found);
    };
    let samePrefix: Buffer[] = [];
    const visitSamePrefix = (): boolean => {
      const keys = samePrefix.map((key) => this.#textOf(key)).sort(compare);
      samePrefix = [];
      return keys.every((key) => give(key, this.entry(key)));
    };
    const range = reverse
      ? { reverse, end: LEAST_KEY, inclusiveEnd: true, ...(after === null ? {} : { start: prefixEnd(after) }) }
      : { start: after === null ? LEAST_KEY : prefixStart(after) };
    const { walked, tails, pageBytes } = this.#toRead();
    for (const { key, value } of walked.getRange(range)) {
      const isInParts = tails !== null && mayHaveTail(value.end, pageBytes) && typeof key === 'string';
      let found = isInParts ? this.entry(key) : value;
      if (samePrefix.length > 0 && (typeof key === 'string' || !haveSamePrefix(key, samePrefix[0] as Buffer))) {
        if (!visitSamePrefix()) return;
        // Reading those entries has overwritten the current one.
        if (typeof key === 'string') found = this.entry(key);
      }
      if (typeof key !== 'string') samePrefix.push(key);
      else if (!give(key, found)) return;
    }
    visitSamePrefix();
  }

  run(ordinal: number, after: number, upTo: number): Iterator<RunWrites> {
    this.#toRead();
    return this.#runs.run(ordinal, after, upTo);
  }

  count(ordinal: number, after: number, upTo: number): number {
    this.#toRead();
    return this.#runs.count(ordinal, after, upTo);
  }

  meta(): Uint8Array | undefined {
    return this.#toRead().meta.getBinary(META);
  }

  commit({ entries, pages = [], runs, meta }: TableChanges, done: Done<void>): void {
    const commit = async (): Promise<void> => {
      const { work, ended, isPurge } = this.#repacking ?? {};
      // A repacking in progress may already have copied the keys that this commit changes. Its file would then replace
      // the table without them, after their log was dropped. So the commit waits for it, or abandons a long one.
      if (work !== undefined && !isPurge && this.#isLarge()) {
        work.isAbandoned = true;
      } else {
        await ended;
      }
      // A repacking renamed its file, but failed to sync the directory. A power loss could bring back the old file,
      // without this commit and after its log was dropped.
      if (this.#isUnsynced) this.#sync();
      // Build the records before the transaction: if an error were thrown inside it, LMDB would commit the puts so far.
      const records = recordsOf(entries, this.#environment.pageBytes);
      const changedRuns = [...runs];
      if (records.some(({ tail }) => tail !== null)) this.#needTails();
      if (pages.length > 0) this.#needHistories();
      this.#checkSpace(records, pages, changedRuns);
      committed = this.#environment;
      await transact(committed.root, () => {
        for (const [ordinal, changes] of changedRuns) this.#runs.change(ordinal, changes);
        for (const record of records) this.#put(record);
        for (const page of pages) this.#putPage(page);
        void this.#environment.meta.put(META, Buffer.from(meta));
      });
    };
    let committed: LmdbEnvironment | null = null;
    this.#isCommitting = true;
    commit().then(
      () => {
        this.#isCommitting = false;
        done(succeed(undefined));
        this.#repackIfBloated(BLOAT_MAX_IN_USE);
      },
      (cause: unknown) => {
        this.#isCommitting = false;
        // After a failed transaction, LMDB may reject every call until the file is reopened. A read may have noticed
        // the failure first and reopened it already (`#toRead`).
        if (committed === null || committed === this.#opened) this.#reopen();
        const failure = fail<void>(fileFailure(cause, 'write a checkpoint to', join(this.#path, DATA_FILE)));
        for (const next of [done, ...this.#purges.splice(0)]) next(failure);
      },
    );
  }

  /** Repacks the file, because LMDB leaves old records in its free pages. */
  purge(done: Done<void>): void {
    this.#purges.push(done);
    this.#repackIfBloated(BLOAT_MAX_IN_USE);
  }

  /** Closes the table. Repacks a bloated file first, unless that would take long. */
  close(done: Done<void>): void {
    if (this.#opened !== null) {
      if (!this.#isLarge()) this.#repackIfBloated(BLOAT_MAX_AT_END);
      else if (this.#repacking !== null) this.#repacking.work.isAbandoned = true;
    }
    this.#isClosed = true;
    const close = async (): Promise<void> => {
      const opened = this.#opened;
      this.#opened = null;
      await opened?.root.close();
    };
    // Close immediately if possible: LMDB opens a file only once per process, and the next user may need other options.
    const closed = this.#repacking === null ? close() : this.#repacking.ended.then(close);
    closed.then(
      () => done(succeed(undefined)),
      (cause: unknown) => done(fail(new BaristaError('ERR_STORAGE', 'cannot close the table', { cause }))),
    );
  }

  /**
   * Repacks a file that is bloated or must be purged, unless a commit is in flight: the callback of the last commit may
   * have started the next.
   */
  #repackIfBloated(bloatMax: number): void {
    if (this.#isCommitting || this.#repacking !== null) return;
    const purges = this.#purges.splice(0);
    const isPurge = purges.length > 0;
    const answer = (error: BaristaError | null): void => {
      for (const done of purges) done(error === null ? succeed(undefined) : fail(error));
    };
    if (this.#isClosed || this.#opened === null)
      return answer(new BaristaError('ERR_STORAGE', 'the table is not open'));
    const environment = this.#opened;
    const isSparse = hasManyFreePages(environment, this.#freeBytesMin);
    if (!isPurge && !isSparse && !this.#changed.showBloat(environment, this.#repackedBytesMin, bloatMax)) return;
    const { free } = spaceIn(environment);
    // If the disk has no room for the copy, or the copy fails, the file stays sparse. `end` checks again immediately,
    // and with the same threshold it would retry in an endless loop.
    if (isSparse) this.#freeBytesMin = free + Math.max(free / 4, FREE_BYTES_MIN);
    this.#repackings += 1;
    const work = new Repacking(this.#path, `${REPACKED}${this.#repackings}`);
    // Whether this succeeds or not, the next repacking begins only after as many changes again.
    this.#changed = new ChangedEntries();
    const end = (): void => {
      // After a failure the table is unchanged. A new file that stays now is removed when the table is next opened.
      work.cleanUp();
      this.#repacking = null;
      this.#repackIfBloated(BLOAT_MAX_IN_USE);
    };
    const report = (cause: unknown): void => {
      const error = fileFailure(cause, 'reclaim the free space in', join(this.#path, DATA_FILE));
      answer(error);
      this.#onRepackFailure(error);
    };
    const repacked = this.#repack(work, isPurge).then(() => answer(null), report);
    this.#repacking = { work, isPurge, ended: repacked.then(end, end) };
  }

  /** Gives up silently if there is no room or the work is abandoned, unless it `isRequired`. */
  async #repack(work: Repacking, isRequired: boolean): Promise<void> {
    const old = this.#environment;
    const { file, free } = spaceIn(old);
    // The copy must not use up the disk space that the log needs.
    if (freeBytes(this.#path) < file - free + Math.min(file - free, RESERVED_BYTES)) {
      if (isRequired) throw noSpace();
      return;
    }
    await work.copy(old);
    if (work.isAbandoned && isRequired) throw new BaristaError('ERR_CLOSED', 'the table was closed during its rewrite');
    if (work.isAbandoned) return;
    // Nothing is awaited until the file is replaced and open again, so no commit or read can interleave.
    this.#closeFile();
    try {
      work.replaceOriginal();
      this.#isUnsynced = true;
    } finally {
      this.#reopen();
    }
    if (Number.isFinite(this.#freeBytesMin)) this.#freeBytesMin = FREE_BYTES_MIN;
    this.#sync();
  }

  /** True if repacking takes too long to wait for. */
  #isLarge(): boolean {
    const { entryCount } = this.#environment.entries.getStats() as { entryCount: number };
    const { file, free } = spaceIn(this.#environment);
    return entryCount > AWAITED_ENTRIES_MAX || file - free > AWAITED_BYTES_MAX;
  }

  /** Syncs the replacement of the file, before anything is committed to the new one. */
  #sync(): void {
    syncDirectory(this.#path);
    this.#isUnsynced = false;
  }

  /**
   * Returns the keys as strings, in order. Long keys with the same prefix are stored in digest order, so they are
   * sorted here.
   */
  *#inOrder(stored: Iterable<string | Buffer>): Generator<string> {
    let samePrefix: string[] = [];
    let last: Buffer | null = null;
    for (const key of stored) {
      if (last !== null && (typeof key === 'string' || !haveSamePrefix(key, last))) {
        yield* samePrefix.sort(compareKeys);
        samePrefix = [];
      }
      last = typeof key === 'string' ? null : key;
      if (typeof key === 'string') yield key;
      else samePrefix.push(this.#textOf(key));
    }
    yield* samePrefix.sort(compareKeys);
  }

  /** Reads the keys from `start` on, a few hundred at a time. */
  *#read(start: string | Buffer): Generator<string | Buffer> {
    let keys = [...this.#toRead().entries.getKeys({ start, limit: KEYS_READ })];
    while (keys.length > 0) {
      yield* keys;
      if (keys.length < KEYS_READ) return;
      const range = { start: keys.at(-1) as string | Buffer, exclusiveStart: true, limit: KEYS_READ };
      keys = [...this.#environment.entries.getKeys(range)];
    }
  }

  #textOf(longKey: Buffer): string {
    const bytes = this.#environment.entries.getBinary(longKey) as Buffer;
    return bytes.toString('utf8', 4, 4 + bytes.readUInt32BE(0));
  }

  #needTails(): void {
    const environment = this.#environment;
    if (environment.tails === null) this.#opened = { ...environment, tails: openTails(environment.root) };
  }

  #needHistories(): void {
    const environment = this.#environment;
    if (environment.histories === null) this.#opened = { ...environment, histories: openHistories(environment.root) };
  }

  #putPage([id, page]: PageChange): void {
    const { histories } = this.#environment;
    if (page === null) void histories?.remove(pageKey(id));
    else void histories?.put(pageKey(id), ranged(page));
  }

  /**
   * Throws if the disk lacks space for the commit. LMDB would notice only halfway through, and may then abort the
   * process.
   */
  #checkSpace(
    records: readonly EntryRecord[],
    pages: readonly PageChange[],
    runs: readonly (readonly [number, RunChanges])[],
  ): void {
    const left = freeBytes(this.#path) + spaceIn(this.#environment).free;
    if (left < spaceFor(this.#environment, records, runs) + spaceForPages(this.#environment, pages)) {
      throw noSpace();
    }
  }

  #put({ key, head, tail }: EntryRecord): void {
    const { entries, tails } = this.#environment;
    // The key's previous entry may have had a tail. If the new one happens to fill its pages exactly, a read would
    // append that stale tail to it.
    if (tail !== null) void tails?.put(key, ranged(tail));
    else void tails?.remove(key);
    if (head === null) {
      void entries.remove(key);
      this.#changed.removed();
      return;
    }
    // A long key is stored as a prefix and a digest, and may become the last key. A later key could then exceed
    // `#greatest` without being last. LMDB silently drops such an append, so the entry would be lost.
    if (typeof key !== 'string') this.#greatest = null;
    if (typeof key === 'string' && this.#greatest !== null && compareKeys(key, this.#greatest) > 0) {
      this.#greatest = key;
      putLast(entries, key, ranged(head));
    } else {
      void entries.put(key, ranged(head));
    }
    const tailBytes = tail === null ? 0 : key.length + tail.end - tail.start;
    this.#changed.wrote(key.length + spaceOf(head.end - head.start, this.#environment.pageBytes) + tailBytes);
  }
}

/** A record to be put under a key of LMDB. */
interface EntryRecord {
  readonly key: string | Buffer;
  /** Null if the key has no data any more. */
  readonly head: BytesPart | null;
  readonly tail: BytesPart | null;
}

function recordsOf(entries: TableChanges['entries'], pageBytes: number): EntryRecord[] {
  const records: EntryRecord[] = [];
  entries((text, entry) => {
    const long = longKey(text);
    const key = long === null ? text : digestKey(long);
    if (entry === null) {
      records.push({ key, head: null, tail: null });
      return;
    }
    const { bytes, start, end } = entry;
    if (long === null) {
      const middle = start + headLength(end - start, pageBytes);
      const tail = middle === end ? null : { bytes, start: middle, end };
      records.push({ key, head: { bytes, start, end: middle }, tail });
      return;
    }
    const before = Buffer.alloc(4);
    before.writeUInt32BE(long.length);
    const whole = Buffer.concat([before, long, bytes.subarray(start, end)]);
    records.push({ key, head: { bytes: whole, start: 0, end: whole.length }, tail: null });
  });
  return records;
}

/** Estimates an upper bound on the size of a commit: LMDB copies each page that it changes. */
function spaceFor(
  { entries, runs, pageBytes }: LmdbEnvironment,
  records: readonly EntryRecord[],
  changes: readonly (readonly [number, RunChanges])[],
): number {
  const leavesOf = (database: { getStats(): unknown }): number =>
    (database.getStats() as { treeLeafPageCount: number }).treeLeafPageCount;
  let bytes = COMMIT_OVERHEAD_BYTES;
  for (const { key, head, tail } of records) {
    if (head !== null) bytes += 2 * key.length + spaceOf(head.end - head.start, pageBytes);
    if (tail !== null) bytes += 2 * (tail.end - tail.start);
  }
  let writes = 0;
  for (const [, { keys }] of changes) {
    writes += keys.length;
    for (const key of keys) bytes += 2 * key.length;
  }
  const pages = Math.min(records.length, leavesOf(entries)) + Math.min(writes, leavesOf(runs));
  return bytes + pages * pageBytes;
}

/** Like `spaceFor`, for the pages of histories. Each may change another leaf. */
function spaceForPages({ pageBytes }: LmdbEnvironment, pages: readonly PageChange[]): number {
  return pages.reduce((sum, [, page]) => sum + pageBytes + (page === null ? 0 : page.end - page.start), 0);
}

function noSpace(): Error {
  return Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
}

function pageKey(id: number): Buffer {
  const key = Buffer.allocUnsafe(PAGE_ID_BYTES);
  key.writeUIntBE(id, 0, PAGE_ID_BYTES);
  return key;
}

/** Throws ERR_CORRUPT, or ERR_STORAGE if the file cannot be opened. */
function openFile(path: string, options: EnvironmentOptions): LmdbEnvironment {
  try {
    return openEnvironment(path, options);
  } catch (thrown) {
    throw fileFailure(thrown, 'open', join(path, DATA_FILE));
  }
}

/** A range of bytes in the form in which lmdb's own encoders pass it, without a view for each value. */
type RangedBytes = Buffer & { start: number; end: number };

/**
 * Sets the range that LMDB should store. LMDB keeps the bytes until they are written, and counts the range from the
 * start of their buffer.
 */
function ranged({ bytes, start, end }: BytesPart): Buffer {
  const part = bytes as RangedBytes;
  part.start = bytes.byteOffset + start;
  part.end = bytes.byteOffset + end;
  return part;
}

/** The bytes of a key that is too long for LMDB; null if LMDB takes the key as it is. */
function longKey(key: string): Buffer | null {
  // A character takes at most 3 bytes for each of its UTF-16 units.
  if (3 * key.length <= DIRECT_KEY_BYTES_MAX) return null;
  const bytes = Buffer.from(key);
  return bytes.length <= DIRECT_KEY_BYTES_MAX ? null : bytes;
}

function digestKey(key: Buffer): Buffer {
  const digest = createHash('sha256').update(key).digest().subarray(0, DIGEST_BYTES);
  return Buffer.concat([key.subarray(0, DIRECT_KEY_BYTES_MAX), digest]);
}

/** True if two long keys have the same stored prefix. */
function haveSamePrefix(a: Buffer, b: Buffer): boolean {
  return a.compare(b, 0, DIRECT_KEY_BYTES_MAX, 0, DIRECT_KEY_BYTES_MAX) === 0;
}

/** The position of a key, or of the first long key with the same prefix. */
function prefixStart(key: string): string | Buffer {
  return longKey(key)?.subarray(0, DIRECT_KEY_BYTES_MAX) ?? key;
}

/** The position of a key, or the end of the long keys with the same prefix. */
function prefixEnd(key: string): string | Buffer {
  const first = prefixStart(key);
  return typeof first === 'string' ? first : Buffer.concat([first, Buffer.alloc(DIGEST_BYTES + 1, 0xff)]);
}

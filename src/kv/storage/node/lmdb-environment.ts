import { closeSync, constants, fstatSync, ftruncateSync, mkdirSync, openSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { type Database, open, type RootDatabase, type RootDatabaseOptions } from 'lmdb';
import type { BytesPart } from '../../../base/byte-codec.js';
import { BaristaError } from '../../../base/errors.js';
import { writeWhole } from '../../../disk/node/write-whole.js';

/** The name that LMDB gives the file in its directory. */
export const DATA_FILE = 'data.mdb';
const LOCK_FILE = 'lock.mdb';
/** The approximate initial size of a new file. */
const FIRST_BYTES = 16 * 1024;

/**
 * The address space that is reserved for a file, which on Linux takes neither memory nor disk. A file that outgrows its
 * mapping gets another one, and the pages of both count as resident.
 */
const MAP_BYTES_MIN = 256 * 1024 * 1024;

/**
 * The longest key that is stored verbatim. LMDB allows 1,978 bytes, and ours have up to 4 KiB. A longer key is stored
 * as a prefix and a digest.
 */
export const DIRECT_KEY_BYTES_MAX = 1_900;

/**
 * The smallest possible key. Every range must be bounded by it or by a caller's key, because by default LMDB's adapter
 * skips keys whose first byte is below 5.
 */
export const LEAST_KEY = Buffer.of(0);

/** The length up to which a loop copies ASCII faster than a call. */
const SHORT_KEY_MAX = 64;

/** Converts directly between LMDB keys and strings. */
const keyEncoder = {
  writeKey(key: string | Buffer, target: Buffer, start: number): number {
    if (typeof key !== 'string') return start + key.copy(target, start);
    const { length } = key;
    if (length > SHORT_KEY_MAX) return start + target.write(key, start);
    for (let at = 0; at < length; at++) {
      const unit = key.charCodeAt(at);
      if (unit >= 0x80) return start + target.write(key, start);
      target[start + at] = unit;
    }
    return start + length;
  },
  /** Returns a long key as bytes, because it is only a prefix and a digest. */
  readKey(source: Buffer, start: number, end: number): string | Buffer {
    if (end - start <= DIRECT_KEY_BYTES_MAX) return source.toString('utf8', start, end);
    return Buffer.from(source.subarray(start, end));
  },
};

/** The size of the header of an LMDB page. */
export const PAGE_HEADER_BYTES = 24;

/** The databases of a table, in one file. */
export interface LmdbEnvironment {
  readonly root: RootDatabase;
  readonly entries: Database<Buffer, string | Buffer>;
  /** A second handle on `entries` for scans. Its values point into LMDB's memory, and are valid until the next read. */
  readonly walked: Database<BytesPart, string | Buffer>;
  readonly runs: Database<Buffer, Buffer>;
  readonly meta: Database<Buffer, string>;
  /**
   * The tails of entries (lmdb-entries.ts). Null until an entry needs it, because earlier versions refuse a file that
   * has this database.
   */
  readonly tails: Database<Buffer, string | Buffer> | null;
  /** The pages of long histories, by ID. Null until a history needs it, for the same reason. */
  readonly histories: Database<Buffer, Buffer> | null;
  readonly pageBytes: number;
}

const REQUIRED = ['entries', 'runs', 'meta'] as const;
const NAMES = [...REQUIRED, 'tails', 'histories'] as const;

export interface EnvironmentOptions {
  /** True to complete a commit before it is on disk. */
  readonly noSync?: boolean;
  /**
   * True to read only the page that is needed. If the file exceeds the page cache, the pages that the kernel reads ahead
   * for a random lookup evict those in use.
   */
  readonly noReadAhead?: boolean;
}

/**
 * Opens or creates the table in the directory `path`. Throws ERR_CORRUPT, without changing anything, if the file has
 * lost a database.
 */
export function openEnvironment(path: string, options: EnvironmentOptions = {}): LmdbEnvironment {
  tryFiles(path);
  return databasesOf(openRoot(path, options));
}

/**
 * Checks that LMDB will have enough descriptors for its files and disk space for their first pages, because LMDB may
 * abort the process on such a failure. Throws system errors.
 */
function tryFiles(path: string): void {
  mkdirSync(path, { recursive: true, mode: 0o700 });
  const names = [DATA_FILE, DATA_FILE, LOCK_FILE];
  const opened: number[] = [];
  try {
    for (const name of names) opened.push(openSync(join(path, name), constants.O_RDWR | constants.O_CREAT, 0o600));
    for (const file of opened.slice(1)) {
      const { size } = fstatSync(file);
      if (size > 0) continue;
      writeWhole(file, new Uint8Array(FIRST_BYTES), 0, FIRST_BYTES, 0);
      ftruncateSync(file, 0);
    }
  } finally {
    for (const file of opened) closeSync(file);
  }
}

/**
 * Opens the table read-only; even a corrupt file is never modified. Null if the file does not exist or was never fully
 * initialized. Throws ERR_CORRUPT if it has lost a database.
 */
export function openToRead(path: string): LmdbEnvironment | null {
  // LMDB cannot open an empty file for reading.
  if ((statSync(join(path, DATA_FILE), { throwIfNoEntry: false })?.size ?? 0) === 0) return null;
  const opened = openRoot(path, { readOnly: true });
  if (opened.isFinished) return databasesOf(opened);
  void opened.root.close();
  return null;
}

interface OpenedRoot {
  readonly root: RootDatabase;
  /** True if all required databases exist. */
  readonly isFinished: boolean;
  readonly known: readonly (typeof NAMES)[number][];
}

/**
 * Opens the file and checks its databases. LMDB creates a database that it does not find by its name, so a lost one
 * must be detected before that.
 */
function openRoot(path: string, options: RootDatabaseOptions): OpenedRoot {
  const root = open({
    path,
    noSubdir: false,
    maxDbs: NAMES.length,
    ...(process.platform === 'linux' ? { mapSize: MAP_BYTES_MIN } : {}),
    overlappingSync: false,
    // If enabled, each batch has a second promise, whose rejection on a failed commit cannot be handled.
    eventTurnBatching: false,
    keyEncoding: 'binary',
    ...options,
  }) as RootDatabase<Buffer, Buffer>;
  try {
    const names = [...root.getKeys({ start: LEAST_KEY })].map((name) => name.toString());
    // LMDB stores names NUL-terminated.
    const known = NAMES.filter((name) => names.includes(`${name}\0`));
    // Some are missing after a crash during their creation, in which case they never held data.
    if (known.length === names.length) {
      return { root, isFinished: REQUIRED.every((name) => known.includes(name)), known };
    }
    const what = `only ${known.length} of ${names.length} databases have known names`;
    throw new BaristaError('ERR_CORRUPT', `${join(path, DATA_FILE)}: ${what}`);
  } catch (thrown) {
    void root.close();
    throw thrown;
  }
}

const OPTIONS = { encoding: 'binary', keyEncoder } as const;

function databasesOf({ root, known }: OpenedRoot): LmdbEnvironment {
  const options = OPTIONS;
  // The adapter's types omit encoders.
  const walked = { name: 'entries', ...options, encoder: zeroCopyEncoder() };
  return {
    root,
    entries: root.openDB({ name: 'entries', ...options }),
    walked: root.openDB(walked),
    runs: root.openDB({ name: 'runs', encoding: 'binary', keyEncoding: 'binary' }),
    meta: root.openDB({ name: 'meta', ...options }),
    tails: known.includes('tails') ? openTails(root) : null,
    histories: known.includes('histories') ? openHistories(root) : null,
    pageBytes: (root.getStats() as { pageSize: number }).pageSize,
  };
}

/** Opens the database of tails, and creates it if it does not exist. */
export function openTails(root: RootDatabase): Database<Buffer, string | Buffer> {
  return root.openDB({ name: 'tails', ...OPTIONS });
}

/** Opens the database of the pages of long histories, and creates it if it does not exist. */
export function openHistories(root: RootDatabase): Database<Buffer, Buffer> {
  return root.openDB({ name: 'histories', encoding: 'binary', keyEncoding: 'binary' });
}

/** The size of the file, and of the unused pages in it, in bytes. */
export function spaceIn({ root, entries, runs, meta, tails, histories }: LmdbEnvironment): {
  readonly file: number;
  readonly free: number;
} {
  const { pageSize, lastPageNumber, free } = root.getStats() as Stats;
  const databases = [root, entries, runs, meta, tails, histories].map(
    (database) => (database?.getStats() ?? null) as Tree | null,
  );
  let used = 2;
  for (const tree of [free, ...databases]) {
    if (tree !== null) used += tree.treeBranchPageCount + tree.treeLeafPageCount + tree.overflowPages;
  }
  return { file: (lastPageNumber + 1) * pageSize, free: Math.max(0, lastPageNumber + 1 - used) * pageSize };
}

export interface Tree {
  readonly treeBranchPageCount: number;
  readonly treeLeafPageCount: number;
  readonly overflowPages: number;
}

interface Stats extends Tree {
  readonly pageSize: number;
  readonly lastPageNumber: number;
  readonly free: Tree;
}

/** Creates a zero-copy decoder, which returns LMDB's memory in one shared object. */
function zeroCopyEncoder() {
  const found: { bytes: Uint8Array; start: number; end: number } = { bytes: new Uint8Array(), start: 0, end: 0 };
  const decode = (bytes: Uint8Array, length: number): BytesPart => {
    found.bytes = bytes;
    found.end = length;
    return found;
  };
  return { encode: <T>(value: T) => value, decode };
}

/**
 * Runs a transaction, which is on disk when this resolves. On failure it rejects with the system error, and stores
 * nothing. LMDB may then reject every read and write until the table is reopened.
 */
export async function transact(root: RootDatabase, change: () => void): Promise<void> {
  try {
    await root.batch(change);
    await root.flushed;
  } catch (thrown) {
    throw await reasonOf(thrown);
  }
}

/**
 * Puts a key that is greater than every other key of the database. LMDB then fills each page before it begins the next,
 * which it does in no other case.
 */
export function putLast<K extends string | Buffer>(database: Database<Buffer, K>, key: K, value: Buffer): void {
  // The types allow only a number here. Such a put has a promise of its own, beside that of its transaction.
  const options = { append: true } as unknown as number;
  database.put(key, value, options).catch(() => undefined);
}

/**
 * Returns the cause of a failed commit. It comes as a separate promise, whose rejection would otherwise be unhandled
 * and terminate the process.
 */
function reasonOf(thrown: unknown): Promise<unknown> {
  const { commitError } = thrown as { readonly commitError?: Promise<never> };
  return Promise.resolve(commitError).then(
    () => thrown,
    (reason: unknown) => reason,
  );
}

/** Synchronously closes a table with no commit in flight, so that the same file can be reopened. */
export function closeSynchronously(root: RootDatabase): void {
  // Otherwise `close` first awaits long-finished commits, and nothing could be read meanwhile. The method is private, so
  // package.json pins the library's version.
  Object.assign(root, { _endWrites: undefined });
  void root.close();
}

import { closeSync, constants, fstatSync, ftruncateSync, mkdirSync, openSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { type Database, open, type RootDatabase, type RootDatabaseOptions } from 'lmdb';
import type { BytesPart } from '../../../base/byte-codec.js';
import { BaristaError } from '../../../base/errors.js';
import { writeWhole } from '../../../disk/node/write-whole.js';

/** The name that LMDB gives the file in its directory. */
export const DATA_FILE = 'data.mdb';
const LOCK_FILE = 'lock.mdb';
/** The approximate size with which a new file begins, in bytes. */
const FIRST_BYTES = 16 * 1024;

/**
 * The longest key that is stored as it is, in bytes. LMDB takes keys of up to 1,978 bytes, and ours have up to 4 KiB. A
 * longer key is stored as its beginning and a digest.
 */
export const DIRECT_KEY_BYTES_MAX = 1_900;

/**
 * The least possible key. Every range over a table begins here or at a key of the caller, or ends there in reverse: by
 * default LMDB's adapter leaves out keys whose first byte is below 5.
 */
export const LEAST_KEY = Buffer.of(0);

/** The length up to which a loop copies ASCII faster than a call. */
const SHORT_KEY_MAX = 64;

/** Passes keys between LMDB and texts directly. */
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
  /** Returns a long key as bytes, because it is not the text of a whole key. */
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
  /** The entries once more, for going through them. Their values are LMDB's own memory, valid until the next read. */
  readonly walked: Database<BytesPart, string | Buffer>;
  readonly runs: Database<Buffer, Buffer>;
  readonly meta: Database<Buffer, string>;
  /**
   * The tails of entries (lmdb-entries.ts). Null until an entry needs it, because earlier versions refuse a file that
   * has this database.
   */
  readonly tails: Database<Buffer, string | Buffer> | null;
  readonly pageBytes: number;
}

const REQUIRED = ['entries', 'runs', 'meta'] as const;
const NAMES = [...REQUIRED, 'tails'] as const;

/**
 * Opens the table in the directory `path`, and creates what does not exist. A commit answers when it is on disk, unless
 * `noSync` is set. Throws ERR_CORRUPT, and changes nothing, if the file has lost a database.
 */
export function openEnvironment(path: string, noSync = false): LmdbEnvironment {
  tryFiles(path);
  return databasesOf(openRoot(path, { noSync }));
}

/**
 * Opens and closes the files that LMDB is about to open, with as many descriptors, and checks that there is room for
 * their first pages. LMDB may end the process if it meets such a failure itself. Throws the errors of the system.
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
 * Opens the table for reading, without changing any byte of the file, whatever is wrong with it. Null if the file does
 * not exist or was never finished. Throws ERR_CORRUPT if it has lost a database.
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
  readonly hasTails: boolean;
}

/**
 * Opens the file and checks its databases. LMDB creates a database that it does not find by its name, so a lost one
 * must be detected before that.
 */
function openRoot(path: string, options: RootDatabaseOptions): OpenedRoot {
  const root = open({
    path,
    noSubdir: false,
    maxDbs: 4,
    overlappingSync: false,
    // With this option, each batch has a second promise, which nobody can handle when a commit fails.
    eventTurnBatching: false,
    keyEncoding: 'binary',
    ...options,
  }) as RootDatabase<Buffer, Buffer>;
  try {
    const names = [...root.getKeys({ start: LEAST_KEY })].map((name) => name.toString());
    // LMDB stores names with a zero at the end.
    const known = NAMES.filter((name) => names.includes(`${name}\0`));
    // Some are missing if a crash came while they were created. Then nothing was ever stored in them.
    if (known.length === names.length) {
      return { root, isFinished: REQUIRED.every((name) => known.includes(name)), hasTails: known.includes('tails') };
    }
    const what = `of ${names.length} databases only ${known.length} are known by their names`;
    throw new BaristaError('ERR_CORRUPT', `${join(path, DATA_FILE)}: ${what}`);
  } catch (thrown) {
    void root.close();
    throw thrown;
  }
}

const OPTIONS = { encoding: 'binary', keyEncoder } as const;

function databasesOf({ root, hasTails }: OpenedRoot): LmdbEnvironment {
  const options = OPTIONS;
  // The types of the adapter do not know encoders.
  const walked = { name: 'entries', ...options, encoder: passing() };
  return {
    root,
    entries: root.openDB({ name: 'entries', ...options }),
    walked: root.openDB(walked),
    runs: root.openDB({ name: 'runs', encoding: 'binary', keyEncoding: 'binary' }),
    meta: root.openDB({ name: 'meta', ...options }),
    tails: hasTails ? openTails(root) : null,
    pageBytes: (root.getStats() as { pageSize: number }).pageSize,
  };
}

/** Opens the database of tails, and creates it if it does not exist. */
export function openTails(root: RootDatabase): Database<Buffer, string | Buffer> {
  return root.openDB({ name: 'tails', ...OPTIONS });
}

/** The size of the file, and of the unused pages in it, in bytes. */
export function spaceIn({ root, entries, runs, meta, tails }: LmdbEnvironment): {
  readonly file: number;
  readonly free: number;
} {
  const { pageSize, lastPageNumber, free } = root.getStats() as Stats;
  const databases = [root, entries, runs, meta, tails].map((database) => (database?.getStats() ?? null) as Tree | null);
  let used = 2;
  for (const tree of [free, ...databases]) {
    if (tree !== null) used += tree.treeBranchPageCount + tree.treeLeafPageCount + tree.overflowPages;
  }
  return { file: (lastPageNumber + 1) * pageSize, free: Math.max(0, lastPageNumber + 1 - used) * pageSize };
}

interface Tree {
  readonly treeBranchPageCount: number;
  readonly treeLeafPageCount: number;
  readonly overflowPages: number;
}

interface Stats extends Tree {
  readonly pageSize: number;
  readonly lastPageNumber: number;
  readonly free: Tree;
}

/** Makes a decoder that returns LMDB's own memory in one shared object, without a copy. */
function passing() {
  const found: { bytes: Uint8Array; start: number; end: number } = { bytes: new Uint8Array(), start: 0, end: 0 };
  const decode = (bytes: Uint8Array, length: number): BytesPart => {
    found.bytes = bytes;
    found.end = length;
    return found;
  };
  return { encode: <T>(value: T) => value, decode };
}

/**
 * Runs a transaction, which is on disk when this resolves. If it fails, this rejects with the system's error, and
 * nothing of the transaction is stored. LMDB may then refuse every read and write until the table is opened again.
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
 * Returns the reason of a failed commit. It comes as a promise of its own, which ends the process if nobody awaits it.
 */
function reasonOf(thrown: unknown): Promise<unknown> {
  const { commitError } = thrown as { readonly commitError?: Promise<never> };
  return Promise.resolve(commitError).then(
    () => thrown,
    (reason: unknown) => reason,
  );
}

/** Closes a table without a commit under way, before this returns, so that the same file can be opened next. */
export function closeAtOnce(root: RootDatabase): void {
  // Otherwise `close` first waits for commits that ended long ago, and nothing could be read meanwhile.
  Object.assign(root, { _endWrites: undefined });
  void root.close();
}

import { closeSync, constants, openSync } from 'node:fs';
import { createRequire } from 'node:module';
import { constants as system } from 'node:os';
import { dirname, join } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { messageOf } from '../../base/errors.js';
import { codeOf } from './file-failure.js';

/** The addon of `fs-native-extensions`: thin wrappers of system calls. A length of 0 means the whole file. */
interface NativeLocks {
  tryLock(descriptor: number, offset: number, length: number, isExclusive: boolean): void;
  unlock(descriptor: number, offset: number, length: number): void;
}

/** A lock that the OS releases when its holder exits, for whatever reason. */
export interface FileLock {
  readonly kind: 'locked';
  /** True if the OS also releases it when other code in this process closes a descriptor of the file. */
  readonly isFragile: boolean;
  /** The open file, if the lock has one. On Windows, no other descriptor can read or write a locked file. */
  readonly descriptor?: number;
  release(): void;
}

/** `held`: the file is already locked. `unavailable`: this platform or file system has no lock that excludes others. */
export type LockAttempt =
  | FileLock
  | { readonly kind: 'held' }
  | {
      readonly kind: 'unavailable';
      readonly reason: string;
      /** Set if the file system fails every lock, so that LMDB and SQLite cannot use it either. */
      readonly isRefused?: true;
    };

const HELD: LockAttempt = { kind: 'held' };
/** The errors of a file system without locks. libuv has no name for ENOLCK. */
const REFUSED = ['ENOLCK', `Unknown system error -${system.errno.ENOLCK}`, 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'];
/** SQLite's text for `SQLITE_BUSY`. Errors in Deno do not have that code. */
const SQLITE_BUSY = 'database is locked';

const require = createRequire(import.meta.url);

/** The addon, or why it cannot be loaded; undefined before the first use. */
let native: NativeLocks | string | undefined;

/**
 * Loads the addon without its package's loader, which looks for a build for musl on Alpine and finds none. The build for
 * glibc calls only functions that musl has too.
 */
function loadNative(): NativeLocks | string {
  // Deno lacks a function of libuv that the module calls, and the process would die without an exception.
  if ('deno' in process.versions) return 'fs-native-extensions does not run in Deno';
  try {
    const folder = dirname(require.resolve('fs-native-extensions'));
    return require(join(folder, 'prebuilds', `${process.platform}-${process.arch}`, 'fs-native-extensions.node'));
  } catch (thrown) {
    return `cannot load fs-native-extensions: ${firstLineOf(thrown)}`;
  }
}

/** Locks a file against every other thread, process and container, creating it if necessary. Throws system errors. */
export function lockFile(path: string): LockAttempt {
  native ??= loadNative();
  if (typeof native === 'string') return { kind: 'unavailable', reason: native };
  const lock = lockNatively(native, path);
  if (lock.kind !== 'locked') return lock;
  // Some shared folders of virtual machines grant every lock.
  try {
    const second = lockNatively(native, path);
    if (second.kind === 'held') return lock;
    if (second.kind === 'locked') second.release();
  } catch (thrown) {
    lock.release();
    throw thrown;
  }
  lock.release();
  return { kind: 'unavailable', reason: 'its file system ignores locks' };
}

/** Like `lockFile`, for a file that stays empty. Where the addon cannot be loaded, SQLite locks the file. */
export function lockEmptyFile(path: string): LockAttempt {
  const first = lockFile(path);
  if (first.kind !== 'unavailable' || typeof native !== 'string') return first;
  const lock = lockWithSqlite(path);
  return lock.kind === 'unavailable' ? { kind: 'unavailable', reason: `${first.reason}; ${lock.reason}` } : lock;
}

function lockNatively(locks: NativeLocks, path: string): LockAttempt {
  const descriptor = openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600);
  try {
    locks.tryLock(descriptor, 0, 0, true);
  } catch (thrown) {
    closeSync(descriptor);
    const code = codeOf(thrown);
    if (code === 'EAGAIN' || code === 'EBUSY') return HELD;
    if (REFUSED.includes(code)) return { kind: 'unavailable', reason: 'its file system has no locks', isRefused: true };
    if (code === 'EINVAL') return { kind: 'unavailable', reason: 'the kernel lacks open file description locks' };
    throw thrown;
  }
  const release = (): void => {
    // A child process that is just starting may share the descriptor for a moment, so closing it is not enough.
    locks.unlock(descriptor, 0, 0);
    closeSync(descriptor);
  };
  return { kind: 'locked', isFragile: false, descriptor, release };
}

/** The connections that hold a lock. The garbage collector would close them. */
const holders = new Set<DatabaseSync>();

/** Holds a transaction open, which writes nothing. SQLite locks a range of the file, so the addon's lock conflicts with it. */
function lockWithSqlite(path: string): LockAttempt {
  try {
    // An existing file must not be opened here: closing it would release a lock that this process holds.
    closeSync(openSync(path, 'wx', 0o600));
  } catch (thrown) {
    if (codeOf(thrown) !== 'EEXIST') throw thrown;
  }
  let database: DatabaseSync | undefined;
  try {
    const sqlite = require('node:sqlite') as { readonly DatabaseSync: typeof DatabaseSync };
    database = new sqlite.DatabaseSync(path);
    database.exec('pragma journal_mode = memory; begin exclusive');
  } catch (thrown) {
    database?.close();
    if (messageOf(thrown).includes(SQLITE_BUSY)) return HELD;
    return { kind: 'unavailable', reason: `cannot lock with SQLite: ${firstLineOf(thrown)}` };
  }
  const holder = database;
  holders.add(holder);
  const release = (): void => {
    holders.delete(holder);
    holder.close();
  };
  return { kind: 'locked', isFragile: true, release };
}

function firstLineOf(thrown: unknown): string {
  return messageOf(thrown).replace(/\n.*/s, '');
}

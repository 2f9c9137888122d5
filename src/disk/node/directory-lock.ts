import {
  closeSync,
  existsSync,
  fstatSync,
  ftruncateSync,
  linkSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  unlinkSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { codeOf, fileFailure, isFull } from './file-failure.js';
import { type FileLock, lockEmptyFile, lockFile } from './file-lock.js';

/*
 * An exclusive lock on a directory, held as an OS lock on the file `lock`. It is released exactly when the thread,
 * process or container that took it exits, for whatever reason (file-lock.ts).
 *
 * The file `lock.<generation>` with the highest generation identifies the holder. It is used for error messages, and by
 * earlier versions of Barista, for which it is the only lock. They acquire a directory if that file is marked as
 * released or its process is gone, by hard-linking a complete file as the next generation, which only one process can
 * do. Such a holder is detected by its process or, across pid namespaces, by its lock on the database.
 *
 * A pid means nothing in another container, so the generations alone do not exclude every process. Where OS locks are
 * unavailable, a directory is therefore refused unless the user has declared it private.
 *
 * Pids are reused, so on Linux the process start time and the boot id are compared too. The file also records its own
 * inode. A mismatch means that the directory was copied, and the lock is free.
 */

export interface DirectoryLock {
  release(): void;
}

interface Holder {
  readonly pid: number;
  /** The start time in clock ticks since boot; null if unavailable. */
  readonly startTime: string | null;
  readonly bootId: string | null;
  /** The inode of the lock file; null if not recorded. */
  readonly inode: string | null;
  /** True if the holder has an OS lock that it cannot lose, so this file is only informational. */
  readonly isGuarded: boolean;
}

const ATTEMPTS_MAX = 100;
const NAME = /^lock\.(\d{1,15})$/;
const RELEASED = 'released\n';

const GUARD = 'lock';
/** The files that LMDB and SQLite keep locked while the database of a replica or a device is open. */
const DATABASE_LOCKS = [join('table', 'lock.mdb'), 'device.sqlite'];

/** The environment variable with which a user declares that no other container or machine uses a data directory. */
const PRIVATE = 'BARISTA_PRIVATE_DATA_DIR';

/** Makes temporary file names unique within this process. */
let taken = 0;

/** Throws ERR_LOCKED, naming the process that holds the lock, or ERR_STORAGE. */
export function lockDirectory(path: string): DirectoryLock {
  try {
    const guard = takeGuard(path);
    try {
      const own = takeGeneration(path, guard);
      return { release: () => release(own, guard) };
    } catch (thrown) {
      guard?.release();
      throw thrown;
    }
  } catch (thrown) {
    throw fileFailure(thrown, 'lock', path);
  }
}

/** Returns null if the directory is private, and has no OS lock. */
function takeGuard(path: string): FileLock | null {
  const guard = lockEmptyFile(join(path, GUARD));
  if (guard.kind === 'locked') return guard;
  if (guard.kind === 'held') throw lockedBy(path, readHolder(generationFile(path, generations(path).at(-1) ?? 0)));
  if (/^(?:true|yes|1)$/i.test(process.env[PRIVATE] ?? '')) return null;
  const advice = guard.isRefused
    ? 'Choose a directory on a local disk.'
    : `Without a lock, a second process could destroy the data. Choose a directory on a local disk, or install the package again. If no other container or machine can use this directory, set ${PRIVATE}=true.`;
  throw new BaristaError('ERR_STORAGE', `cannot lock ${path}: ${guard.reason}`, { advice });
}

function lockedBy(path: string, holder: Holder | null): BaristaError {
  const isKnown = holder !== null && isAlive(holder);
  if (isKnown && holder.pid === process.pid) {
    const advice = 'Use the replica that is already open, or close it first.';
    return new BaristaError('ERR_LOCKED', `${path} is locked by this process`, { advice });
  }
  const who = isKnown ? `process ${holder.pid}` : 'another container or thread';
  return new BaristaError('ERR_LOCKED', `${path} is locked by ${who}`);
}

/** Creates the file that names this process as the holder, and returns its path. */
function takeGeneration(path: string, guard: FileLock | null): string {
  const isGuarded = guard?.isFragile === false;
  const temporary = join(path, `lock-${process.pid}-${taken++}.new`);
  try {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const highest = generations(path).at(-1) ?? 0;
      const last = generationFile(path, highest);
      const holder = readHolder(last);
      if (isInUse(path, last, holder, guard)) throw lockedBy(path, holder);
      const own = generationFile(path, highest + 1);
      try {
        if (attempt === 0) writeHolder(openSync(temporary, 'w'), isGuarded);
        linkSync(temporary, own);
      } catch (thrown) {
        if (codeOf(thrown) === 'EEXIST') continue;
        // The disk is full. The OS lock excludes other processes of this version, so overwrite the existing file.
        if (guard === null || !isFull(thrown) || highest === 0) throw thrown;
        writeHolder(openSync(last, 'r+'), isGuarded);
        return last;
      }
      const found = generations(path);
      // Other processes acquired and released the lock meanwhile, so this generation is already stale.
      if (found.at(-1) !== highest + 1) {
        removeIfExists(own);
        continue;
      }
      for (const generation of found.slice(0, -1)) removeIfExists(generationFile(path, generation));
      removeLeftovers(path);
      return own;
    }
    throw new BaristaError('ERR_LOCKED', `${path} is locked: other processes keep acquiring the lock`);
  } finally {
    removeIfExists(temporary);
  }
}

/**
 * True if a process uses the directory although `guard` was granted. That process has no OS lock, as under an earlier
 * version, or its lock files were deleted while it ran. It may be in another pid namespace.
 */
function isInUse(path: string, last: string, holder: Holder | null, guard: FileLock | null): boolean {
  if (holder === null) return !existsSync(last) && isDatabaseOpen(path);
  if (!isAlive(holder)) return isDatabaseOpen(path);
  // A thread that has exited has lost its OS lock, but its process lives on and may still have the database open.
  return !holder.isGuarded || guard === null || (holder.pid !== process.pid && isDatabaseOpen(path));
}

function isDatabaseOpen(path: string): boolean {
  return DATABASE_LOCKS.some((name) => {
    const lock = existsSync(join(path, name)) ? lockFile(join(path, name)) : null;
    if (lock?.kind === 'locked') lock.release();
    return lock?.kind === 'held';
  });
}

/** Marks the file as released instead of removing it, so that generation numbers never restart. */
function release(own: string, guard: FileLock | null): void {
  try {
    writeFileSync(`${own}.new`, RELEASED);
    renameSync(`${own}.new`, own);
  } catch (thrown) {
    if (guard === null) throw fileFailure(thrown, 'release', own);
    // An earlier version considers the lock held until this process exits.
  }
  guard?.release();
}

/** Writes this process as the holder to an open file, and closes the file. */
function writeHolder(descriptor: number, isGuarded: boolean): void {
  try {
    const { ino } = fstatSync(descriptor, { bigint: true });
    const text = `${JSON.stringify({ ...thisProcess(), inode: `${ino}`, isGuarded })}\n`;
    for (let from = 0; from < text.length;) from += writeSync(descriptor, text.slice(from), from);
    ftruncateSync(descriptor, text.length);
  } finally {
    closeSync(descriptor);
  }
}

function generationFile(path: string, generation: number): string {
  return join(path, `lock.${generation}`);
}

/** The existing generations, in ascending order. */
function generations(path: string): number[] {
  return readdirSync(path)
    .map((name) => NAME.exec(name)?.[1])
    .filter((generation) => generation !== undefined)
    .map(Number)
    .sort((a, b) => a - b);
}

/** Null if the lock was released, the file is a copy, or a power loss left it unreadable. */
function readHolder(file: string): Holder | null {
  let text: string;
  let own: string;
  try {
    text = readFileSync(file, 'utf8');
    own = `${statSync(file, { bigint: true }).ino}`;
  } catch (thrown) {
    if (codeOf(thrown) === 'ENOENT') return null;
    throw thrown;
  }
  try {
    const holder: unknown = JSON.parse(text);
    if (typeof holder !== 'object' || holder === null || !('pid' in holder)) return null;
    const { pid, startTime, bootId, inode, isGuarded } = holder as Record<keyof Holder, unknown>;
    if (!Number.isSafeInteger(pid) || (pid as number) <= 0) return null;
    if (typeof inode === 'string' && inode !== own) return null;
    return {
      pid: pid as number,
      startTime: typeof startTime === 'string' ? startTime : null,
      bootId: typeof bootId === 'string' ? bootId : null,
      inode: typeof inode === 'string' ? inode : null,
      isGuarded: isGuarded === true,
    };
  } catch {
    return null;
  }
}

function thisProcess(): Omit<Holder, 'inode' | 'isGuarded'> {
  return { pid: process.pid, startTime: processState(process.pid)?.startTime ?? null, bootId: bootId() };
}

function isAlive(holder: Omit<Holder, 'inode' | 'isGuarded'>): boolean {
  const boot = bootId();
  if (holder.bootId !== null && boot !== null && holder.bootId !== boot) return false;
  if (process.platform !== 'linux') return isSignalled(holder.pid);
  const state = processState(holder.pid);
  // A zombie has closed its files.
  if (state === null || state.state === 'Z' || state.state === 'X') return false;
  return holder.startTime === null || holder.startTime === state.startTime;
}

function isSignalled(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (thrown) {
    return codeOf(thrown) === 'EPERM';
  }
}

/** Null if there is no such process, or /proc is unavailable. */
function processState(pid: number): { readonly state: string; readonly startTime: string } | null {
  const text = readIfExists(`/proc/${pid}/stat`);
  if (text === null) return null;
  // The second field is the program name in parentheses, which may contain anything. Fields 3 and 22 come after it.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const [state, startTime] = [fields[0], fields[19]];
  return state === undefined || startTime === undefined ? null : { state, startTime };
}

function bootId(): string | null {
  return readIfExists('/proc/sys/kernel/random/boot_id')?.trim() ?? null;
}

function readIfExists(file: string): string | null {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return null;
  }
}

function removeIfExists(file: string): void {
  try {
    unlinkSync(file);
  } catch (thrown) {
    if (codeOf(thrown) !== 'ENOENT') throw thrown;
  }
}

/** Removes the temporary files of dead processes. */
function removeLeftovers(path: string): void {
  for (const name of readdirSync(path)) {
    const pid = /^lock-(\d+)-\d+\.new$/.exec(name)?.[1];
    if (pid === undefined || isAlive({ pid: Number(pid), startTime: null, bootId: null })) continue;
    removeIfExists(join(path, name));
  }
}

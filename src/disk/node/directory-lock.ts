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
import { type FileLock, lockFile } from './file-lock.js';

/*
 * Lets one user at a time have a directory. The operating system holds the lock, on the file `lock`. So the lock is
 * free as soon as the thread, process or container that took it is gone, in whatever way, and not before
 * (file-lock.ts).
 *
 * The file `lock.<generation>` with the highest generation names the process that holds the lock. It serves error
 * messages, and earlier versions of Barista, which know no other lock. They take a directory if that file says that it
 * was released, or if its process is gone. Then they create the next generation as a link to a finished file, which
 * only one process can do. If such a version holds the directory, its process shows that, or, in another container with
 * pids of its own, its lock on the table. Where Node cannot ask for locks of the system, the generations are the only
 * lock.
 *
 * A pid alone does not identify a process, because pids are reused. On Linux the start time of the process and the id
 * of the boot are compared too. The file also records its own inode. If that is another, the file was copied with its
 * directory, and nobody holds the lock.
 */

export interface DirectoryLock {
  /** Lets another user take the lock. */
  release(): void;
}

interface Holder {
  readonly pid: number;
  /** The start time in clock ticks since boot; null where the system does not tell it. */
  readonly startTime: string | null;
  readonly bootId: string | null;
  /** The inode of the lock's file; null where the file does not say it. */
  readonly inode: string | null;
  /** True if the system holds the lock, so that this file only names the holder. */
  readonly isGuarded: boolean;
}

const ATTEMPTS_MAX = 100;
const NAME = /^lock\.(\d{1,15})$/;
const RELEASED = 'released\n';

const GUARD = 'lock';
/** The file that LMDB keeps locked while a table is open. */
const TABLE_LOCK = join('table', 'lock.mdb');

/** Makes the names of temporary files differ between the locks that this process takes. */
let taken = 0;

/** Throws ERR_LOCKED, naming the process that holds the lock, or ERR_STORAGE. */
export function lockDirectory(path: string): DirectoryLock {
  try {
    const guard = lockFile(join(path, GUARD));
    if (guard === 'held') throw lockedBy(path, readHolder(generationFile(path, generations(path).at(-1) ?? 0)));
    try {
      const own = takeGeneration(path, guard !== 'unknown');
      return { release: () => release(own, guard) };
    } catch (thrown) {
      if (guard !== 'unknown') guard.release();
      throw thrown;
    }
  } catch (thrown) {
    throw fileFailure(thrown, 'lock', path);
  }
}

function lockedBy(path: string, holder: Holder | null): BaristaError {
  const isKnown = holder !== null && isAlive(holder);
  if (isKnown && holder.pid === process.pid) {
    const advice = 'Go on with the replica that is open, or close it first.';
    return new BaristaError('ERR_LOCKED', `${path} is locked: this process already uses it`, { advice });
  }
  const who = isKnown ? `process ${holder.pid} uses it` : 'another container or thread uses it';
  return new BaristaError('ERR_LOCKED', `${path} is locked: ${who}`);
}

/** Creates the file that names this process as the holder, and returns its path. */
function takeGeneration(path: string, isGuarded: boolean): string {
  const temporary = join(path, `lock-${process.pid}-${taken++}.new`);
  try {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const highest = generations(path).at(-1) ?? 0;
      const last = generationFile(path, highest);
      const holder = readHolder(last);
      if (holder !== null && (!holder.isGuarded || !isGuarded) && (isAlive(holder) || isTableOpen(path, isGuarded))) {
        throw lockedBy(path, holder);
      }
      const own = generationFile(path, highest + 1);
      try {
        if (attempt === 0) writeHolder(openSync(temporary, 'w'), isGuarded);
        linkSync(temporary, own);
      } catch (thrown) {
        if (codeOf(thrown) === 'EEXIST') continue;
        // No other process of this version can be here, and the existing file has room for the text.
        if (!isGuarded || !isFull(thrown) || highest === 0) throw thrown;
        writeHolder(openSync(last, 'r+'), isGuarded);
        return last;
      }
      const found = generations(path);
      // Others took and released the lock meanwhile, so this generation was outdated when it was created.
      if (found.at(-1) !== highest + 1) {
        removeIfThere(own);
        continue;
      }
      for (const generation of found.slice(0, -1)) removeIfThere(generationFile(path, generation));
      removeLeftovers(path);
      return own;
    }
    throw new BaristaError('ERR_LOCKED', `${path} is locked: others keep taking it`);
  } finally {
    removeIfThere(temporary);
  }
}

/** True if a process has the table open. It runs an earlier version, and its pid may mean nothing here. */
function isTableOpen(path: string, isGuarded: boolean): boolean {
  const file = join(path, TABLE_LOCK);
  if (!isGuarded || !existsSync(file)) return false;
  const lock = lockFile(file);
  if (typeof lock !== 'string') lock.release();
  return lock === 'held';
}

/**
 * Marks the file as released instead of removing it. The highest generation stays, so that the numbers never begin
 * again.
 */
function release(own: string, guard: FileLock | 'unknown'): void {
  try {
    writeFileSync(`${own}.new`, RELEASED);
    renameSync(`${own}.new`, own);
  } catch (thrown) {
    if (guard === 'unknown') throw fileFailure(thrown, 'release', own);
    // An earlier version takes the lock for held until this process ends.
  }
  if (guard !== 'unknown') guard.release();
}

/** Writes this process as the holder to an open file, and closes the file. */
function writeHolder(descriptor: number, isGuarded: boolean): void {
  try {
    const { ino } = fstatSync(descriptor, { bigint: true });
    const text = `${JSON.stringify({ ...thisProcess(), inode: `${ino}`, isGuarded })}\n`;
    for (let from = 0; from < text.length; ) from += writeSync(descriptor, text.slice(from), from);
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

/**
 * The process that the file names. Null if the lock was released, if the file is a copy, or if it cannot be read
 * because power was lost before it was stored.
 */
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

/** The state of a process; null if there is no such process, or the system does not tell it. */
function processState(pid: number): { readonly state: string; readonly startTime: string } | null {
  const text = readIfThere(`/proc/${pid}/stat`);
  if (text === null) return null;
  // The second field is the program's name in parentheses, which may hold anything. The third and the 22nd field follow
  // it.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const [state, startTime] = [fields[0], fields[19]];
  return state === undefined || startTime === undefined ? null : { state, startTime };
}

function bootId(): string | null {
  return readIfThere('/proc/sys/kernel/random/boot_id')?.trim() ?? null;
}

function readIfThere(file: string): string | null {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return null;
  }
}

function removeIfThere(file: string): void {
  try {
    unlinkSync(file);
  } catch (thrown) {
    if (codeOf(thrown) !== 'ENOENT') throw thrown;
  }
}

/** Removes the temporary files of processes that are gone. */
function removeLeftovers(path: string): void {
  for (const name of readdirSync(path)) {
    const pid = /^lock-(\d+)-\d+\.new$/.exec(name)?.[1];
    if (pid === undefined || isAlive({ pid: Number(pid), startTime: null, bootId: null })) continue;
    removeIfThere(join(path, name));
  }
}

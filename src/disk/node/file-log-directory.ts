import {
  close,
  closeSync,
  constants,
  fdatasync,
  fdatasyncSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  unlinkSync,
  write,
  writeSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { assert, type Done, fail, succeed } from '../../base/outcome.js';
import type { LogDirectory, LogFile } from '../log-directory.js';
import { makeDirectory, syncDirectory } from './directory.js';
import { codeOf, fileFailure } from './file-failure.js';
import { writeWhole } from './write-whole.js';

const REWRITE_CHUNK_BYTES = 1024 * 1024;

/**
 * The maximum number of bytes written and synced on the calling thread on a fast disk, where a handoff to the thread
 * pool would take longer.
 */
const BLOCKING_BYTES_MAX = 64 * 1024;
/**
 * Bounds on the zeros preallocated after a file's data; within them, there are as many zeros as data. A sync that
 * leaves the file length unchanged skips the metadata write, which takes about as long as the data write.
 */
const PREALLOCATED_BYTES_MIN = 64 * 1024;
const PREALLOCATED_BYTES_MAX = 1024 * 1024;
const ZEROS = new Uint8Array(PREALLOCATED_BYTES_MAX);

/**
 * A log directory on the file system. Every failure is ERR_STORAGE, and names the file and the system error. A file
 * that is open for appending has preallocated zeros after its data, which are never returned.
 */
export class FileLogDirectory implements LogDirectory {
  readonly #path: string;
  readonly #policy = new SyncPolicy();

  /** Durably creates the directory if it does not exist. */
  constructor(path: string) {
    this.#path = resolve(path);
    attempt('create directory', this.#path, () => makeDirectory(this.#path));
  }

  list(): readonly string[] {
    return attempt('list', this.#path, () =>
      readdirSync(this.#path, { withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map((entry) => entry.name),
    );
  }

  read(name: string): Uint8Array {
    const path = join(this.#path, name);
    return attempt('read', path, () => {
      const bytes = readFileSync(path);
      // Views of a plain array are cheaper than those of a Buffer, and the replay makes one for each record.
      return new Uint8Array(bytes.buffer, bytes.byteOffset, endOf(bytes));
    });
  }

  open(name: string): LogFile {
    const path = join(this.#path, name);
    return attempt('open', path, () => {
      const descriptor = openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600);
      try {
        const length = lengthOf(descriptor);
        // An existing file needs this too: its creator may have crashed before syncing the directory.
        syncDirectory(this.#path);
        return new AppendedFile(path, descriptor, length, this.#policy);
      } catch (thrown) {
        closeSync(descriptor);
        throw thrown;
      }
    });
  }

  /**
   * Truncates a file and rewrites the remaining data in place. A sync alone is not enough: after a failed write-back,
   * the kernel may mark pages as clean that never reached the disk, and return them to readers.
   */
  truncate(name: string, length: number): void {
    const path = join(this.#path, name);
    attempt('truncate', path, () => {
      const descriptor = openSync(path, 'r+');
      try {
        ftruncateSync(descriptor, length);
        const chunk = new Uint8Array(Math.min(length, REWRITE_CHUNK_BYTES));
        for (let at = 0; at < length;) {
          const read = readSync(descriptor, chunk, 0, Math.min(chunk.length, length - at), at);
          assert(read > 0, `${path} is shorter than the ${length} bytes it was truncated to`);
          writeWhole(descriptor, chunk, 0, read, at);
          at += read;
        }
        fsyncSync(descriptor);
      } finally {
        closeSync(descriptor);
      }
    });
  }

  remove(name: string): void {
    const path = join(this.#path, name);
    attempt('remove', path, () => {
      try {
        // The last close frees the file's space, which takes milliseconds. Doing it in the thread pool avoids blocking.
        const descriptor = openSync(path, 'r');
        try {
          unlinkSync(path);
        } finally {
          close(descriptor, () => undefined);
        }
      } catch (thrown) {
        if (codeOf(thrown) === 'ENOENT') return;
        throw thrown;
      }
      syncDirectory(this.#path);
    });
  }
}

class AppendedFile implements LogFile {
  readonly #path: string;
  readonly #descriptor: number;
  readonly #policy: SyncPolicy;
  /** The length of the appended data. */
  #length: number;
  /** The length of the file, including preallocated zeros. */
  #allocated: number;
  /** The number of bytes, including zeros, that were written since the last sync began. */
  #unsynced = 0;
  /** True while I/O is in flight. Closing then could redirect the I/O to another file that reuses the descriptor. */
  #isBusy = false;
  #isClosed = false;

  constructor(path: string, descriptor: number, length: number, policy: SyncPolicy) {
    this.#path = path;
    this.#descriptor = descriptor;
    this.#policy = policy;
    this.#length = length;
    this.#allocated = length;
  }

  get length(): number {
    return this.#length;
  }

  append(bytes: Uint8Array, done: Done<void>): void {
    this.#begin();
    if (bytes.length > BLOCKING_BYTES_MAX) return this.#write(bytes, 0, done);
    try {
      for (let from = 0; from < bytes.length;) {
        const taken = writeSync(this.#descriptor, bytes, from, bytes.length - from, this.#length);
        this.#wrote(taken);
        from += taken;
      }
    } catch (thrown) {
      return this.#end(thrown, 'append to', done);
    }
    if (this.#length > this.#allocated) this.#preallocate();
    this.#end(null, 'append to', done);
  }

  #preallocate(): void {
    const bytes = Math.min(Math.max(this.#length, PREALLOCATED_BYTES_MIN), PREALLOCATED_BYTES_MAX);
    this.#allocated = this.#length;
    // If preallocation fails, a later append reports the full disk.
    ignoreFailure(() => {
      this.#allocated += writeSync(this.#descriptor, ZEROS, 0, bytes, this.#length);
      this.#unsynced += bytes;
    });
  }

  #wrote(bytes: number): void {
    this.#length += bytes;
    this.#unsynced += bytes;
  }

  /** Writes the remaining bytes, continuing after short writes. */
  #write(bytes: Uint8Array, from: number, done: Done<void>): void {
    if (from === bytes.length) return this.#end(null, 'append to', done);
    write(this.#descriptor, bytes, from, bytes.length - from, this.#length, (error, taken) => {
      if (error !== null) return this.#end(error, 'append to', done);
      this.#wrote(taken);
      this.#write(bytes, from + taken, done);
    });
  }

  sync(done: Done<void>, isAwaited: boolean): void {
    this.#begin();
    const end = (error: unknown): void => this.#end(error, 'sync', done);
    const bytes = this.#unsynced;
    this.#unsynced = 0;
    if (!isAwaited || bytes > BLOCKING_BYTES_MAX || !this.#policy.blocks()) return fdatasync(this.#descriptor, end);
    const start = performance.now();
    try {
      fdatasyncSync(this.#descriptor);
    } catch (thrown) {
      return end(thrown);
    }
    this.#policy.took(performance.now() - start);
    end(null);
  }

  close(): void {
    assert(!this.#isClosed && !this.#isBusy, `${this.#path} closed twice, or with I/O in flight`);
    this.#isClosed = true;
    // All acknowledged data is synced, so a failure to truncate the zeros or close the file loses nothing.
    if (this.#allocated > this.#length) ignoreFailure(() => ftruncateSync(this.#descriptor, this.#length));
    ignoreFailure(() => closeSync(this.#descriptor));
  }

  #begin(): void {
    assert(!this.#isClosed && !this.#isBusy, `concurrent call on ${this.#path}, or call after close`);
    this.#isBusy = true;
  }

  #end(error: unknown, action: string, done: Done<void>): void {
    this.#isBusy = false;
    done(error === null ? succeed(undefined) : fail(fileFailure(error, action, this.#path)));
  }
}

/** The length without trailing zeros. */
function endOf(bytes: Uint8Array): number {
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end -= 1;
  return end;
}

/** The length of a file without trailing zeros. */
function lengthOf(descriptor: number): number {
  const chunk = new Uint8Array(PREALLOCATED_BYTES_MIN);
  let length = fstatSync(descriptor).size;
  while (length > 0) {
    const from = Math.max(0, length - chunk.length);
    const end = endOf(chunk.subarray(0, readSync(descriptor, chunk, 0, length - from, from)));
    if (end > 0) return from + end;
    length = from;
  }
  return 0;
}

function ignoreFailure(call: () => void): void {
  try {
    call();
  } catch {
    // Best effort.
  }
}

function attempt<T>(action: string, path: string, call: () => T): T {
  try {
    return call();
  } catch (thrown) {
    throw fileFailure(thrown, action, path);
  }
}

/** The longest sync of a fast disk, in milliseconds. */
export const QUICK_SYNC_MS = 1;
/** The number of syncs offloaded to the thread pool after a slow one. */
const OFFLOADED_MIN = 4;
/** That number doubles up to this limit while blocking syncs stay slow. */
const OFFLOADED_MAX = 256;

/**
 * Decides whether a sync blocks the caller or is offloaded to the thread pool. On a fast disk, a sync is quicker than
 * two thread switches; on a slow disk it must not block the event loop. An occasional slow sync offloads only the next
 * few. A consistently slow disk is probed with one blocking sync in a few hundred.
 */
export class SyncPolicy {
  /** The remaining number of syncs to offload. */
  #left = 0;
  #offloaded = 0;

  /** True if the next sync should block. The caller then reports its duration to `took`. */
  blocks(): boolean {
    if (this.#left === 0) return true;
    this.#left -= 1;
    return false;
  }

  took(ms: number): void {
    if (ms <= QUICK_SYNC_MS) this.#offloaded = 0;
    else this.#offloaded = Math.min(Math.max(2 * this.#offloaded, OFFLOADED_MIN), OFFLOADED_MAX);
    this.#left = this.#offloaded;
  }
}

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
 * The largest amount of data, in bytes, that the caller writes and syncs itself on a fast disk. Handing it to another
 * thread would take longer.
 */
const BLOCKING_BYTES_MAX = 64 * 1024;
/**
 * The limits of the zeros that follow the data in a file. They keep the file longer than its data: a sync that finds
 * the length of the file unchanged need not store it, which takes about as long as storing the data. Within these
 * limits there are as many zeros as data.
 */
const ROOM_BYTES_MIN = 64 * 1024;
const ROOM_BYTES_MAX = 1024 * 1024;
const ZEROS = new Uint8Array(ROOM_BYTES_MAX);

/**
 * Keeps a log in a directory of the file system. Every failure is ERR_STORAGE, and names the file and the reason that
 * the system gave. A file that is being appended to has zeros after its data, which are never returned.
 */
export class FileLogDirectory implements LogDirectory {
  readonly #path: string;
  readonly #pace = new DiskPace();

  /** Makes the directory, durably, if it does not exist. */
  constructor(path: string) {
    this.#path = resolve(path);
    attempt('make the directory', this.#path, () => makeDirectory(this.#path));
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
      return bytes.subarray(0, endOf(bytes));
    });
  }

  open(name: string): LogFile {
    const path = join(this.#path, name);
    return attempt('open', path, () => {
      const descriptor = openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600);
      try {
        const length = lengthOf(descriptor);
        // An existing file needs this too: the process that created it may have ended before it synced the directory.
        syncDirectory(this.#path);
        return new AppendedFile(path, descriptor, length, this.#pace);
      } catch (thrown) {
        closeSync(descriptor);
        throw thrown;
      }
    });
  }

  /**
   * Cuts a file and writes the remaining data once more, in place. A sync alone is not enough: after a failed
   * write-back, the system may regard data as written that never reached the disk, and return it to readers.
   */
  truncate(name: string, length: number): void {
    const path = join(this.#path, name);
    attempt('cut', path, () => {
      const descriptor = openSync(path, 'r+');
      try {
        ftruncateSync(descriptor, length);
        const chunk = new Uint8Array(Math.min(length, REWRITE_CHUNK_BYTES));
        for (let at = 0; at < length; ) {
          const read = readSync(descriptor, chunk, 0, Math.min(chunk.length, length - at), at);
          assert(read > 0, `${path} is shorter than the ${length} bytes it was cut to`);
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
        // The space of a file is freed when nobody has it open any more, which takes milliseconds. Closing it last, on
        // another thread, keeps this one free.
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
  readonly #pace: DiskPace;
  /** The length of the appended data. */
  #length: number;
  /** The length of the file, with the zeros after the data. */
  #room: number;
  /** The number of bytes, including zeros, that were written since the last sync began. */
  #unsynced = 0;
  /**
   * True while the system works on the file. Closing it then could affect another file that got the same descriptor.
   */
  #isBusy = false;
  #isClosed = false;

  constructor(path: string, descriptor: number, length: number, pace: DiskPace) {
    this.#path = path;
    this.#descriptor = descriptor;
    this.#pace = pace;
    this.#length = length;
    this.#room = length;
  }

  get length(): number {
    return this.#length;
  }

  append(bytes: Uint8Array, done: Done<void>): void {
    this.#begin();
    if (bytes.length > BLOCKING_BYTES_MAX) return this.#write(bytes, 0, done);
    try {
      for (let from = 0; from < bytes.length; ) {
        const taken = writeSync(this.#descriptor, bytes, from, bytes.length - from, this.#length);
        this.#took(taken);
        from += taken;
      }
    } catch (thrown) {
      return this.#end(thrown, 'append to', done);
    }
    if (this.#length > this.#room) this.#makeRoom();
    this.#end(null, 'append to', done);
  }

  #makeRoom(): void {
    const bytes = Math.min(Math.max(this.#length, ROOM_BYTES_MIN), ROOM_BYTES_MAX);
    this.#room = this.#length;
    // If this fails, a later append shows whether there is room.
    ignoreFailure(() => {
      this.#room += writeSync(this.#descriptor, ZEROS, 0, bytes, this.#length);
      this.#unsynced += bytes;
    });
  }

  #took(bytes: number): void {
    this.#length += bytes;
    this.#unsynced += bytes;
  }

  /** Writes the rest of the bytes, because the system may take fewer than it was given. */
  #write(bytes: Uint8Array, from: number, done: Done<void>): void {
    if (from === bytes.length) return this.#end(null, 'append to', done);
    write(this.#descriptor, bytes, from, bytes.length - from, this.#length, (error, taken) => {
      if (error !== null) return this.#end(error, 'append to', done);
      this.#took(taken);
      this.#write(bytes, from + taken, done);
    });
  }

  sync(done: Done<void>, isAwaited: boolean): void {
    this.#begin();
    const end = (error: unknown): void => this.#end(error, 'sync', done);
    const bytes = this.#unsynced;
    this.#unsynced = 0;
    if (!isAwaited || bytes > BLOCKING_BYTES_MAX || !this.#pace.blocks()) return fdatasync(this.#descriptor, end);
    const start = performance.now();
    try {
      fdatasyncSync(this.#descriptor);
    } catch (thrown) {
      return end(thrown);
    }
    this.#pace.took(performance.now() - start);
    end(null);
  }

  close(): void {
    assert(!this.#isClosed && !this.#isBusy, `close ${this.#path} once, and when nothing is under way`);
    this.#isClosed = true;
    // All acknowledged data is synced, so a failure to close the file or to cut the zeros off loses nothing.
    if (this.#room > this.#length) ignoreFailure(() => ftruncateSync(this.#descriptor, this.#length));
    ignoreFailure(() => closeSync(this.#descriptor));
  }

  #begin(): void {
    assert(!this.#isClosed && !this.#isBusy, `one call at a time on ${this.#path}`);
    this.#isBusy = true;
  }

  #end(error: unknown, doing: string, done: Done<void>): void {
    this.#isBusy = false;
    done(error === null ? succeed(undefined) : fail(fileFailure(error, doing, this.#path)));
  }
}

/** The length of the bytes without the zeros at their end. */
function endOf(bytes: Uint8Array): number {
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end -= 1;
  return end;
}

/** The length of a file without the zeros at its end. */
function lengthOf(descriptor: number): number {
  const chunk = new Uint8Array(ROOM_BYTES_MIN);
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
    // Nothing depends on the success of the call.
  }
}

function attempt<T>(doing: string, path: string, call: () => T): T {
  try {
    return call();
  } catch (thrown) {
    throw fileFailure(thrown, doing, path);
  }
}

/** The longest sync of a fast disk, in milliseconds. */
export const QUICK_SYNC_MS = 1;
/** The number of syncs that are handed to another thread after a sync that took longer. */
const HANDED_OVER_MIN = 4;
/** The largest such number. It doubles each time that the next blocking sync is slow too. */
const HANDED_OVER_MAX = 256;

/**
 * Decides whether the caller waits for a sync itself or hands it to another thread. On a fast disk, a sync takes less
 * time than switching to another thread and back. On a slow disk it must not block everything else. Any disk is slow
 * now and then, which costs a few syncs that are handed over. A slow disk blocks the caller once in a few hundred
 * syncs, to show whether it still is slow.
 */
export class DiskPace {
  /** The number of syncs that are still to be handed over. */
  #left = 0;
  #handedOver = 0;

  /** True if the next sync should block the caller, who then reports its duration to `took`. */
  blocks(): boolean {
    if (this.#left === 0) return true;
    this.#left -= 1;
    return false;
  }

  took(ms: number): void {
    if (ms <= QUICK_SYNC_MS) this.#handedOver = 0;
    else this.#handedOver = Math.min(Math.max(2 * this.#handedOver, HANDED_OVER_MIN), HANDED_OVER_MAX);
    this.#left = this.#handedOver;
  }
}

import {
  closeSync,
  constants,
  fchmodSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  renameSync,
  statSync,
  writeSync,
} from 'node:fs';
import { BaristaError } from '../base/errors.js';
import { newFileError } from '../base/file-error.js';
import { type LockAttempt, lockFile } from '../disk/node/file-lock.js';
import { flushName } from '../disk/node/flush-output.js';

/** The file that a dump writes. Its methods throw ERR_OUTPUT. */
export class DumpFile {
  readonly #path: string;
  readonly #lock: LockAttempt | null;
  readonly #descriptor: number;
  /** The number of bytes written. */
  bytes = 0;
  /** True while a descriptor is open that the lock does not own. */
  #isOpen: boolean;

  /** Opens or creates the file. Throws if another dump is writing it. */
  static open(path: string): DumpFile {
    const lock = lockOf(path);
    if (lock?.kind === 'unavailable')
      process.emitWarning(
        `do not start a second dump to ${path}, which cannot be locked: ${lock.reason}`,
        'BaristaWarning',
      );
    if (lock?.kind !== 'held') return new DumpFile(path, lock);
    throw new BaristaError('ERR_OUTPUT', `another dump is writing ${path}`, {
      advice: 'Wait for it to finish, or choose another file.',
    });
  }

  private constructor(path: string, lock: LockAttempt | null) {
    this.#path = path;
    this.#lock = lock;
    const locked = lock?.kind === 'locked' ? lock.descriptor : undefined;
    this.#isOpen = locked === undefined;
    this.#descriptor = locked ?? trying(path, () => openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600));
  }

  get size(): number {
    return fstatSync(this.#descriptor).size;
  }

  truncate(bytes: number): void {
    trying(this.#path, () => ftruncateSync(this.#descriptor, bytes));
    this.bytes = bytes;
  }

  write(text: string): void {
    const chunk = Buffer.from(text);
    for (let at = 0; at < chunk.length;) {
      const written = trying(this.#path, () => writeSync(this.#descriptor, chunk, at, chunk.length - at, this.bytes));
      at += written;
      this.bytes += written;
    }
  }

  sync(): void {
    trying(this.#path, () => fsyncSync(this.#descriptor));
  }

  end(target: string): void {
    this.sync();
    trying(this.#path, () => {
      // A file that is replaced keeps the mode that the user gave it.
      const mode = statSync(target, { throwIfNoEntry: false })?.mode ?? 0o600;
      fchmodSync(this.#descriptor, mode & 0o777);
      this.#close();
      renameSync(this.#path, target);
      flushName(target);
    });
  }

  #close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    closeSync(this.#descriptor);
  }

  [Symbol.dispose](): void {
    this.#close();
    if (this.#lock?.kind === 'locked') this.#lock.release();
  }
}

/** Locks the file, if its file system has locks. Returns null if it cannot be opened at all: the next step reports that. */
function lockOf(path: string): LockAttempt | null {
  try {
    return lockFile(path);
  } catch {
    return null;
  }
}

function trying<T>(path: string, work: () => T): T {
  try {
    return work();
  } catch (thrown) {
    throw newFileError('ERR_OUTPUT', thrown, path);
  }
}

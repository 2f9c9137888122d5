import type { Done } from '../base/outcome.js';

/**
 * The directory of append-only files that holds the segments of a write-ahead log. It is a port, so that tests can
 * lose, tear and reorder unsynced data, fail a sync, or fill the disk. Synchronous calls throw system errors. Appended
 * data must end with a non-zero byte, because trailing zeros of a file need not be returned.
 */
export interface LogDirectory {
  /** The names of the files, in no particular order. */
  list(): readonly string[];
  read(name: string): Uint8Array;
  /**
   * Opens a file to append to, and creates it if it does not exist. The existence of the file is durable when this
   * returns.
   */
  open(name: string): LogFile;
  /** The truncation and the remaining data are durable when this returns, even after earlier failures. */
  truncate(name: string, length: number): void;
  /** Removes a file if it exists. */
  remove(name: string): void;
}

export interface LogFile {
  /** The number of bytes that were appended so far, synced or not. */
  readonly length: number;
  /** Completes when the kernel has the bytes. A machine crash may still lose them. */
  append(bytes: Uint8Array, done: Done<void>): void;
  /**
   * Completes when all earlier appends are durable (fdatasync). If `isAwaited` is true, a caller is waiting, so it may
   * block this thread to minimize latency. Otherwise it must not block.
   */
  sync(done: Done<void>, isAwaited: boolean): void;
  close(): void;
}

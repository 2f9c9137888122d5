import type { Done } from '../base/outcome.js';

/**
 * The directory of append-only files in which a write-ahead log keeps its segments. It is a port, so that tests can
 * lose, tear and reorder data that was not synced, fail a sync, or fill the disk. Synchronous calls throw the errors of
 * the system. Appended data must end with a byte that is not zero, because zeros at the end of a file need not be
 * returned.
 */
export interface LogDirectory {
  /** The names of the files, in no particular order. */
  list(): readonly string[];
  /** Reads the whole file. */
  read(name: string): Uint8Array;
  /**
   * Opens a file to append to, and creates it if it does not exist. The existence of the file is durable when this
   * returns.
   */
  open(name: string): LogFile;
  /**
   * Cuts a file to `length` bytes. The cut and the remaining data are durable when this returns, whatever failed
   * before.
   */
  truncate(name: string, length: number): void;
  /** Removes a file if it exists. */
  remove(name: string): void;
}

export interface LogFile {
  /** The number of bytes that were appended so far, synced or not. */
  readonly length: number;
  /** Answers when the system has taken the bytes. A crash of the machine may still lose them. */
  append(bytes: Uint8Array, done: Done<void>): void;
  /**
   * Answers when everything appended before is durable (fdatasync). If `isAwaited` is true, a caller waits for it: then
   * it should be done soon, and may block this thread. Otherwise it must not block.
   */
  sync(done: Done<void>, isAwaited: boolean): void;
  close(): void;
}

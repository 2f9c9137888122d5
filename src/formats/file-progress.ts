import { closeSync, fsyncSync, openSync, renameSync, rmSync, writeSync } from 'node:fs';
import { readLimited } from '../net/tls/limited-file.js';

/** Milliseconds between saves of the state. After an interruption the work since the last one is repeated. */
const SAVE_INTERVAL_MS = 1_000;
/** A larger progress file counts as corrupt. */
const STATE_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Saves a command's progress beside the file that it works on, so that the same command can resume after an
 * interruption. Nothing is saved without a file, or in a read-only directory.
 */
export class FileProgress<State> {
  readonly #path: string | null;
  #nextMs = performance.now() + SAVE_INTERVAL_MS;

  constructor(file: string | null) {
    this.#path = file === null ? null : `${file}.progress`;
  }

  /** Reads the saved state; null if it is missing or corrupt. */
  read(isState: (read: unknown) => read is State): State | null {
    if (this.#path === null) return null;
    try {
      const read: unknown = JSON.parse(readLimited(this.#path, STATE_BYTES_MAX).toString());
      return isState(read) ? read : null;
    } catch {
      return null;
    }
  }

  /** Saves the state, unless it was saved less than a second ago. */
  saveIfDue(state: () => State): void {
    if (this.#path === null || performance.now() < this.#nextMs) return;
    this.save(state());
  }

  /** Saves the state immediately. Returns false if that fails. */
  save(state: State): boolean {
    this.#nextMs = performance.now() + SAVE_INTERVAL_MS;
    if (this.#path === null) return false;
    try {
      const descriptor = openSync(`${this.#path}.new`, 'w', 0o600);
      try {
        writeSync(descriptor, `${JSON.stringify(state)}\n`);
        fsyncSync(descriptor);
      } finally {
        closeSync(descriptor);
      }
      renameSync(`${this.#path}.new`, this.#path);
      return true;
    } catch {
      return false;
    }
  }

  remove(): void {
    if (this.#path !== null) rmSync(this.#path, { force: true });
  }
}

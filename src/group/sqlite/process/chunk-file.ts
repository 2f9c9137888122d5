import { closeSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { freeBytes } from '../../../disk/node/free-bytes.js';
import type { Done } from './messages.js';

/** The disk space that results must leave free for the Raft log. */
const FREE_BYTES_MIN = 1024 * 1024 * 1024;
/** The number of chunks between two checks of the free space. */
const SPACE_CHECK_CHUNKS = 64;

/** Reports a result, or a chunk of one. */
type Notify = (done: Done) => void;

/**
 * Delivers a result that may be large. A small one goes directly to the member. The chunks of a large one go to a file,
 * each after a 4-byte length, and the member is notified of each. So a slow client ties up neither the database nor the
 * member's memory, and chunks are available while the statement still runs.
 */
export class ChunkFile {
  readonly #path: string;
  readonly #id: number;
  readonly #notify: Notify;
  #count = 0;
  #file: number | null = null;

  constructor(path: string, id: number, notify: Notify) {
    this.#path = path;
    this.#id = id;
    this.#notify = notify;
  }

  /** Writes a chunk other than the last. */
  readonly add = (chunk: Uint8Array): void => {
    if (this.#count % SPACE_CHECK_CHUNKS === 0 && freeBytes(dirname(this.#path)) < FREE_BYTES_MIN) {
      throw new Error('the member has too little disk space for this result');
    }
    if (this.#file === null) {
      // A killed member leaves its files behind.
      rmSync(this.#path, { force: true });
      this.#file = openSync(this.#path, 'wx', 0o600);
    }
    this.#write(this.#file, chunk, true);
  };

  /** Writes the last chunk. */
  end(chunk: Uint8Array): void {
    if (this.#file === null) return this.#notify({ id: this.#id, answer: chunk });
    this.#write(this.#file, chunk, false);
    closeSync(this.#file);
  }

  #write(file: number, chunk: Uint8Array, isPart: boolean): void {
    writeFileSync(
      file,
      Uint8Array.from([24, 16, 8, 0], (shift) => chunk.length >>> shift),
    );
    writeFileSync(file, chunk);
    this.#count += 1;
    this.#notify({ id: this.#id, answer: new Uint8Array(), isPart });
  }
}

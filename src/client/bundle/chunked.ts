import { type Done, type Outcome, succeed } from '../../base/outcome.js';
import type { BundleBytes } from './format.js';

/** Bytes that are read by whole chunks, each of which is checked. */
export abstract class ChunkedBytes implements BundleBytes {
  abstract readonly size: number;
  readonly #chunkBytes: number;
  /** The chunk that was read last: blocks are read one after the other. */
  #last: { readonly number: number; readonly content: Buffer } | null = null;

  constructor(chunkBytes: number) {
    this.#chunkBytes = chunkBytes;
  }

  /** Reads a chunk, and fails unless it is what it was. All but the last have `chunkBytes`. */
  protected abstract readChunk(number: number, done: Done<Buffer>): void;

  read(at: number, length: number, done: Done<Buffer>): void {
    const parts: Buffer[] = [];
    const readOn = (from: number, left: number): void => {
      if (left === 0) return done(succeed(parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts)));
      this.#open(Math.floor(from / this.#chunkBytes), (outcome) => {
        if (!outcome.ok) return done(outcome);
        const start = from % this.#chunkBytes;
        const part = outcome.value.subarray(start, start + left);
        parts.push(part);
        readOn(from + part.length, left - part.length);
      });
    };
    readOn(at, length);
  }

  #open(number: number, done: Done<Buffer>): void {
    const last = this.#last;
    // Answers later, as a file does: a chunk may have thousands of small blocks, and each is read by the one before.
    if (last?.number === number) return queueMicrotask(() => done(succeed(last.content)));
    this.readChunk(number, (outcome: Outcome<Buffer>) => {
      if (outcome.ok) this.#last = { number, content: outcome.value };
      done(outcome);
    });
  }
}

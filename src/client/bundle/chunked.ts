import { type Done, type Outcome, succeed } from '../../base/outcome.js';
import type { BundleBytes } from './format.js';

/** Bytes that are read and verified in whole chunks. */
export abstract class ChunkedBytes implements BundleBytes {
  abstract readonly size: number;
  readonly #chunkBytes: number;
  /** Caches the last chunk, since blocks are read sequentially. */
  #last: { readonly number: number; readonly content: Buffer } | null = null;

  constructor(chunkBytes: number) {
    this.#chunkBytes = chunkBytes;
  }

  /** Reads and verifies a chunk. All chunks but the last are `chunkBytes` long. */
  protected abstract readChunk(number: number, done: Done<Buffer>): void;

  read(at: number, length: number, done: Done<Buffer>): void {
    const parts: Buffer[] = [];
    const readFrom = (from: number, left: number): void => {
      if (left === 0) return done(succeed(parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts)));
      this.#open(Math.floor(from / this.#chunkBytes), (outcome) => {
        if (!outcome.ok) return done(outcome);
        const start = from % this.#chunkBytes;
        const part = outcome.value.subarray(start, start + left);
        parts.push(part);
        readFrom(from + part.length, left - part.length);
      });
    };
    readFrom(at, length);
  }

  #open(number: number, done: Done<Buffer>): void {
    const last = this.#last;
    // Calls back asynchronously to bound the stack: a chunk may hold thousands of small blocks, each read from the
    // previous one's callback.
    if (last?.number === number) return queueMicrotask(() => done(succeed(last.content)));
    this.readChunk(number, (outcome: Outcome<Buffer>) => {
      if (outcome.ok) this.#last = { number, content: outcome.value };
      done(outcome);
    });
  }
}

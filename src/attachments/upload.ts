import { BaristaError } from '../base/errors.js';
import type { Pace } from './pace.js';

/** The first piece is small, because the receiver may already have more than the sender knows. */
const FIRST_BYTES_MAX = 4096;

/** Sends the bytes from `start` to `end` of an upload. */
export interface Upload {
  readonly pace: Pace;
  readonly start: number;
  readonly end: number;
  /** Returns at most `length` bytes from `offset`, and at least one unless `length` is 0. */
  read(offset: number, length: number): Promise<Uint8Array> | Uint8Array;
  /** Returns the number of bytes that the receiver has. It ignores a piece that does not continue them. */
  send(offset: number, bytes: Uint8Array): Promise<number>;
  /** Receives that number after each piece. Returns false to pause the upload. */
  onProgress(received: number): boolean;
}

/** Sends pieces from wherever the receiver is. Resolves to true once it has all of them, and to false at a pause. */
export async function upload({ pace, start, end, read, send, onProgress }: Upload): Promise<boolean> {
  for (let offset = start, limit = start === 0 ? FIRST_BYTES_MAX : end; ; limit = end) {
    const received = await pace.run(async (bytesMax) => {
      const bytes = await read(offset, Math.min(end - offset, bytesMax, limit));
      return [await send(offset, bytes), bytes.length];
    });
    if (received < start || (received === offset && offset < end)) {
      throw new BaristaError('ERR_CONN', 'the replica lost the beginning of the upload');
    }
    const continues = onProgress(received);
    if (received >= end || !continues) return received >= end;
    offset = received;
  }
}

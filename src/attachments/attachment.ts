import { concatBytes } from '../base/byte-codec.js';
import { BaristaError } from '../base/errors.js';
import { blobOf } from './blobs.js';
import { CHUNK_BYTES, Hasher } from './hashing.js';
import type { AttachmentReference } from './reference.js';

/** The options of a call that transfers content. */
export interface TransferOptions {
  /** Milliseconds without progress after which the transfer fails. Default: the timeout of other calls. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  /** Called with the number of bytes transferred so far. */
  readonly onProgress?: (bytes: number) => void;
}

/** The options for reading content. */
export interface ContentOptions extends TransferOptions {
  /** The offset of the first byte. Default: 0. */
  readonly start?: number;
  /** The offset after the last byte, as in `Blob.slice`. Default: the size. */
  readonly end?: number;
}

/** An attachment. Its content is fetched only when it is read, and never changes. */
export interface Attachment extends AttachmentReference {
  /** Streams the content, or a range of it, in bounded memory. */
  stream(options?: ContentOptions): ReadableStream<Uint8Array>;
  /** Reads the content, or a range of it, into memory. */
  bytes(options?: ContentOptions): Promise<Uint8Array>;
  /**
   * Reads the content, or a range of it, into a `Blob` of its media type. On a device, a type that a browser might run,
   * such as HTML or SVG, becomes `application/octet-stream`.
   */
  blob(options?: ContentOptions): Promise<Blob>;
}

/** Yields the bytes of a range that is not empty, in pieces of any size. */
export type ReadRange = (start: number, end: number, options: TransferOptions) => AsyncIterable<Uint8Array>;

/** `discard` removes a local copy that did not match the hash. */
export function attachmentOf(
  reference: AttachmentReference,
  read: ReadRange,
  discard?: () => Promise<void>,
): Attachment {
  const all = async (options?: ContentOptions): Promise<Uint8Array<ArrayBuffer>[]> => {
    const pieces: Uint8Array<ArrayBuffer>[] = [];
    for await (const piece of verified(reference, read, discard, options))
      pieces.push(piece as Uint8Array<ArrayBuffer>);
    return pieces;
  };
  return {
    ...reference,
    stream: (options) => {
      if (typeof ReadableStream !== 'function') {
        const advice = "Import 'web-streams-polyfill/polyfill' at the top of the entry file, or call bytes().";
        throw new BaristaError('ERR_OPTION', 'ReadableStream is missing; install the package web-streams-polyfill', {
          advice,
        });
      }
      const pieces = verified(reference, read, discard, options);
      const source = {
        pull: async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
          const next = await pieces.next();
          if (next.done) controller.close();
          else controller.enqueue(next.value);
        },
        cancel: (): void => void pieces.return(undefined).catch(() => undefined),
      };
      return new ReadableStream(source, { highWaterMark: 0 });
    },
    bytes: async (options) => concatBytes(await all(options)),
    blob: async (options) => blobOf(await all(options), reference.type),
  };
}

/** Reads a range. If that is the whole content, its last piece is withheld unless the hash matches. */
async function* verified(
  { hash, size }: AttachmentReference,
  read: ReadRange,
  discard: (() => Promise<void>) | undefined,
  { start = 0, end = size, ...options }: ContentOptions = {},
): AsyncGenerator<Uint8Array> {
  if (![start, end].every((offset) => Number.isInteger(offset) && offset >= 0)) {
    throw new BaristaError('ERR_OPTION', 'start and end must be integers from 0');
  }
  const length = Math.min(end, size) - start;
  if (length <= 0) return;
  const hasher = length === size ? new Hasher() : null;
  const chunk = new Uint8Array(hasher === null ? 0 : Math.min(size, CHUNK_BYTES));
  let done = 0;
  for await (const piece of read(start, start + length, options)) {
    for (let at = 0; hasher !== null && at < piece.length;) {
      const filled = (done + at) % CHUNK_BYTES;
      const part = piece.subarray(at, at + CHUNK_BYTES - filled);
      chunk.set(part, filled);
      at += part.length;
      if (filled + part.length === chunk.length || done + at === size) {
        await hasher.add(chunk.subarray(0, filled + part.length));
      }
    }
    done += piece.length;
    if (hasher !== null && done >= size && (await hasher.content()).hash !== hash) {
      await discard?.();
      throw mismatch();
    }
    options.onProgress?.(done);
    yield piece;
  }
}

export function mismatch(): BaristaError {
  return new BaristaError('ERR_CONTENT_MISMATCH', 'the content of the attachment does not match its hash');
}

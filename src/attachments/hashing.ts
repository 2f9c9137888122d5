import { concatBytes, isBytes } from '../base/byte-codec.js';
import { BaristaError } from '../base/errors.js';
import { bytesOfBlob, isBlob } from './blobs.js';
import { ATTACHMENT_BYTES_MAX, type Content } from './reference.js';
import { sha256 } from './sha256.js';

/** Content is hashed in chunks, because WebCrypto cannot hash a stream, and so that a range can be verified. */
export const CHUNK_BYTES = 256 * 1024;

/** The most content that a transfer holds in one buffer, or sends in one request. A multiple of `CHUNK_BYTES`. */
export const BLOCK_BYTES = 4 * CHUNK_BYTES;

/** The bytes to store: a `Blob` or `File`, bytes, a web stream, or a stream of Node.js. */
export type AttachmentSource = Blob | Uint8Array | ArrayBuffer | ReadableStream<Uint8Array> | AsyncIterable<Uint8Array>;

export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** Computes the hash of content that arrives in order. */
export class Hasher {
  readonly digests: Uint8Array[] = [];
  size = 0;

  /** Adds whole chunks. Only the last call may end in a shorter one. */
  async add(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
      this.digests.push(await sha256(bytes.subarray(at, at + CHUNK_BYTES)));
    }
    this.size += bytes.length;
  }

  async content(): Promise<Content> {
    return { hash: hexOf(await sha256(concatBytes(this.digests))), size: this.size };
  }
}

export function checkSize(size: number): void {
  if (size <= ATTACHMENT_BYTES_MAX) return;
  const advice = 'Nothing was written. Split the file into several attachments.';
  throw new BaristaError('ERR_INVALID_VALUE', `an attachment has at most ${ATTACHMENT_BYTES_MAX} bytes`, { advice });
}

/** Reads a source in new buffers of `BLOCK_BYTES`, of which the last may be shorter. Ending early cancels a stream. */
export async function* blocksOf(source: AttachmentSource): AsyncGenerator<Uint8Array> {
  let block = new Uint8Array(BLOCK_BYTES);
  let size = 0;
  for await (const piece of piecesOf(source)) {
    if (!isBytes(piece)) throw notBytes();
    checkSize(size + piece.length);
    for (let at = 0; at < piece.length;) {
      const part = piece.subarray(at, at + BLOCK_BYTES - (size % BLOCK_BYTES));
      block.set(part, size % BLOCK_BYTES);
      at += part.length;
      size += part.length;
      if (size % BLOCK_BYTES > 0) continue;
      yield block;
      block = new Uint8Array(BLOCK_BYTES);
    }
  }
  if (size % BLOCK_BYTES > 0) yield block.slice(0, size % BLOCK_BYTES);
}

async function* piecesOf(source: AttachmentSource): AsyncGenerator<unknown> {
  if (isBytes(source)) yield source;
  else if (source instanceof ArrayBuffer) yield new Uint8Array(source);
  else if (isBlob(source)) {
    const { size } = source;
    checkSize(size);
    // The `slice` of a library's class may need a global `Blob` that takes bytes.
    const step = source instanceof Blob ? BLOCK_BYTES : size;
    for (let at = 0; at < size; at += step) {
      yield await bytesOfBlob(step >= size ? source : source.slice(at, at + step));
    }
  } else if (typeof ReadableStream === 'function' && source instanceof ReadableStream) {
    // The streams of Safari are not iterable.
    const reader = source.getReader();
    try {
      for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
    } finally {
      reader.cancel().catch(() => undefined);
    }
  } else if (Symbol.asyncIterator in Object(source)) yield* source;
  else throw notBytes();
}

function notBytes(): BaristaError {
  const advice = 'For a string, pass new Blob([text]). For a file in Node.js, pass await fs.openAsBlob(path).';
  return new BaristaError('ERR_INVALID_VALUE', 'an attachment must be a Blob, bytes or a stream of bytes', { advice });
}

import { closeSync, openSync, readSync } from 'node:fs';
import { BaristaError } from '../../base/errors.js';

const CHUNK_BYTES = 64 * 1024;

/**
 * Reads a whole file of at most `bytesMax` bytes. Throws ERR_OPTION for a larger one, and the system's error if it cannot
 * be read. The limit applies while reading, because pipes and devices report no size.
 */
export function readLimited(path: string, bytesMax: number): Buffer {
  // Standard input cannot be opened by name if it is a socket, or on Windows.
  const file = path === '/dev/stdin' ? 0 : openSync(path, 'r');
  try {
    const buffer = Buffer.allocUnsafe(CHUNK_BYTES);
    const chunks: Buffer[] = [];
    for (let total = 0; total <= bytesMax;) {
      const count = readSync(file, buffer);
      if (count === 0) return Buffer.concat(chunks);
      chunks.push(Buffer.from(buffer.subarray(0, count)));
      total += count;
    }
    throw fileTooLarge(path, bytesMax);
  } finally {
    if (file !== 0) closeSync(file);
  }
}

export function fileTooLarge(path: string, bytesMax: number): BaristaError {
  const message = `${path} is larger than ${bytesMax} bytes, the limit for this kind of file`;
  return new BaristaError('ERR_OPTION', message, { advice: 'Check that this is the intended file.' });
}

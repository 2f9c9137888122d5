import { writeSync } from 'node:fs';
import { systemCodeOf } from '../../base/file-error.js';

/** Writes to an open file or a standard stream, from code that cannot wait asynchronously. */
export function writeAll(descriptor: number, text: string): void {
  const bytes = Buffer.from(text);
  for (let at = 0; at < bytes.length;) {
    try {
      at += writeSync(descriptor, bytes, at);
    } catch (thrown) {
      // Standard output may be a non-blocking pipe.
      if (systemCodeOf(thrown) !== 'EAGAIN') throw thrown;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
    }
  }
}

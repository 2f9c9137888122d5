import { Buffer } from 'buffer/index.js';
import { deflateSync, inflateSync } from 'fflate';

/* Replaces, in a browser, the parts of Node.js that the simulated master and its option parser import. */

export { crc32 } from '../base/crc32.js';
export { Buffer };

const STRICT = /* @__PURE__ */ new TextDecoder('utf-8', { fatal: true });

export function isUtf8(bytes: Uint8Array): boolean {
  try {
    STRICT.decode(bytes);
    return true;
  } catch {
    return false;
  }
}

export function deflateRawSync(bytes: Uint8Array): Buffer {
  return Buffer.from(deflateSync(bytes));
}

/** Returns what Node.js does with the option `info`. */
export function inflateRawSync(bytes: Uint8Array): object {
  return { buffer: Buffer.from(inflateSync(bytes)), engine: { bytesWritten: bytes.length } };
}

/** The worker has nothing else to do during a run, and is stopped from outside, so it need not yield. */
export async function setImmediate(): Promise<void> {}

export function resolve(_folder: string, path: string): string {
  return path;
}

/** The option parser measures its help with this. A page's help has no colours. */
export function stripVTControlCharacters(text: string): string {
  return text;
}

/** The option parser imports whole modules for files and processes, and needs nothing of them to parse. */
export default {};

function absent(): never {
  throw new Error('a page has no files and no processes');
}

export {
  absent as pathToFileURL,
  absent as ProcessWorld,
  absent as readFile,
  absent as readFileSync,
  absent as stat,
  absent as statSync,
};

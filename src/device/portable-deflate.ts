import { deflateSync, inflateSync } from 'fflate';
import type { Deflate } from './protocol/packing.js';

/** A browser's own compression takes no dictionary, and React Native has none. */
export const PORTABLE_DEFLATE: Deflate = {
  deflate: (bytes, dictionary) => deflateSync(bytes, { level: 3, dictionary }),
  inflate: (bytes, dictionary, size) => inflateSync(bytes, { dictionary, out: new Uint8Array(size + 1) }),
};

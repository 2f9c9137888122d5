import { deflateRawSync, inflateRawSync } from 'node:zlib';

/** Higher levels take several times as long, and save a few percent more. */
const LEVEL = 3;
/** Up to this size a message gets small tables, which take less time to clear. */
const SMALL_BYTES = 4_096;
const SMALL = { windowBits: 13, memLevel: 4, chunkSize: 1_024 };

/** Raw DEFLATE with a preset dictionary, for the messages of devices. */
export const ZLIB_DEFLATE = {
  deflate: (bytes: Uint8Array, dictionary: Uint8Array): Uint8Array =>
    deflateRawSync(bytes, { level: LEVEL, dictionary, ...(bytes.length <= SMALL_BYTES && SMALL) }),
  inflate: (bytes: Uint8Array, dictionary: Uint8Array, size: number): Uint8Array =>
    inflateRawSync(bytes, { dictionary, maxOutputLength: size, chunkSize: size + SMALL.chunkSize }),
};

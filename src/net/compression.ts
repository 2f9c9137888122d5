import { deflateRawSync, type InflateRaw, inflateRawSync } from 'node:zlib';
import { isError } from '../base/errors.js';
import { malformed } from './field-error.js';
import { DEFLATED_BYTES_MIN, FRAME_BYTES_MAX } from './limits.js';

/** The compression level. Higher levels take several times as long and save only a few percent more. */
const LEVEL = 1;

/** The size of the sample that is compressed first, to see whether compression is worthwhile. */
const SAMPLE_BYTES = 16 * 1024;

/** The largest compression ratio that is worthwhile. */
const WORTH_PART = 0.8;

const CHUNK_BYTES = 64 * 1024;

/** Compresses bytes; null if that is not worthwhile. */
export function deflated(bytes: Uint8Array): Buffer | null {
  if (bytes.length < DEFLATED_BYTES_MIN) return null;
  const sample = deflatedIfWorth(bytes.subarray(0, SAMPLE_BYTES));
  return sample === null || bytes.length <= SAMPLE_BYTES ? sample : deflatedIfWorth(bytes);
}

function deflatedIfWorth(bytes: Uint8Array): Buffer | null {
  const deflated = deflateRawSync(bytes, { level: LEVEL, chunkSize: CHUNK_BYTES });
  return deflated.length <= bytes.length * WORTH_PART ? deflated : null;
}

/** Inflates bytes, up to the maximum frame size. */
export function inflated(bytes: Uint8Array): Buffer {
  let result: { readonly buffer: Buffer; readonly engine: InflateRaw };
  try {
    // With `info` the result is this pair, which the published types leave out.
    result = inflateRawSync(bytes, {
      maxOutputLength: FRAME_BYTES_MAX,
      chunkSize: CHUNK_BYTES,
      info: true,
    }) as unknown as typeof result;
  } catch (thrown) {
    if (!(isError(thrown) && 'code' in thrown)) throw thrown;
    if (thrown.code === 'ERR_BUFFER_TOO_LARGE') {
      throw malformed(`the compressed data inflates to more than ${FRAME_BYTES_MAX} bytes`);
    }
    throw malformed(`cannot inflate the compressed data: ${thrown.message}`);
  }
  if (result.engine.bytesWritten !== bytes.length) throw malformed('trailing bytes after the compressed data');
  return result.buffer;
}

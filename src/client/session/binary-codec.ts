import { markAsUntransferable } from 'node:worker_threads';
import { Slab } from '../../base/byte-codec.js';
import { binaryCodec } from './codecs.js';
import type { ValueCodec } from './value-codec.js';

/**
 * Values share buffers. Marking these as untransferable makes a transfer to another thread copy them, so that the other
 * values keep their bytes.
 */
const slab = new Slab(markAsUntransferable);

/**
 * Stores bytes unchanged, copying them on write and on read. Short values that are read share a buffer, as with
 * `Buffer.from`, so take `byteOffset` into account.
 */
export const binary: ValueCodec<Uint8Array> = binaryCodec((bytes) => slab.copyOf(bytes));

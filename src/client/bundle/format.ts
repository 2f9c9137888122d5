import { crc32, deflateRawSync } from 'node:zlib';
import { BaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import { inflated } from '../../net/compression.js';
import { FieldError } from '../../net/field-error.js';
import { FRAME_BYTES_MAX } from '../../net/limits.js';

/*
 * A bundle is the nine bytes of MAGIC, followed by blocks: a head, any number of parts, and an end. A block has:
 *
 * - its kind, one byte
 * - the length of its deflated content, four bytes
 * - a checksum, four bytes
 * - its content: a struct of barista.thrift in the binary protocol, as one raw deflate stream
 *
 * Numbers are big-endian, as in Thrift. The checksum is a CRC-32 of the block without the checksum field, seeded with
 * the previous block's checksum. This detects a block that is missing, repeated or from another bundle.
 */

/** Starts with a byte that no text file starts with, and ends with the format version. */
const MAGIC: Buffer = Buffer.from([0x89, ...Buffer.from('BARISTA'), 1]);
const VERSION_AT = MAGIC.length - 1;

const HEAD_BYTES = 9;
const SUMMED_BYTES = 5;

/** The deflate level, as on the wire. Higher levels take several times as long to save a few percent. */
const LEVEL = 1;

/** Allows for content that deflate makes a little longer. */
const CONTENT_BYTES_MAX = FRAME_BYTES_MAX + 64 * 1024;

const KINDS = ['head', 'part', 'end'] as const;

export type BlockKind = (typeof KINDS)[number];

/** A position between two blocks of a bundle. */
export interface BlockPosition {
  readonly at: number;
  /** The checksum of everything before `at`. */
  readonly checksum: number;
}

export interface Block {
  readonly kind: BlockKind;
  /** The content, inflated. */
  readonly content: Buffer;
  /** The position of the next block. */
  readonly next: BlockPosition;
}

/** Random access to the bytes of a bundle. */
export interface BundleBytes {
  readonly size: number;
  /** Reads `length` bytes from offset `at`. The range must lie within `size`. */
  read(at: number, length: number, done: Done<Buffer>): void;
}

/** The first bytes of every bundle, and the position of its first block. */
export const START: { readonly bytes: Buffer; readonly next: BlockPosition } = {
  bytes: MAGIC,
  next: { at: MAGIC.length, checksum: crc32(MAGIC) },
};

/** Encodes a block for a position. Returns it with the position of the next block. */
export function makeBlock(
  kind: BlockKind,
  content: Buffer,
  position: BlockPosition,
): { readonly bytes: Buffer; readonly next: BlockPosition } {
  const deflated = deflateRawSync(content, { level: LEVEL });
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUInt8(KINDS.indexOf(kind) + 1, 0);
  head.writeUInt32BE(deflated.length, 1);
  const checksum = checksumOf(head, deflated, position);
  head.writeUInt32BE(checksum, SUMMED_BYTES);
  const bytes = Buffer.concat([head, deflated]);
  return { bytes, next: { at: position.at + bytes.length, checksum } };
}

/** Checks the magic bytes, and returns the position of the first block. */
export function readStart(bytes: BundleBytes, done: Done<BlockPosition>): void {
  if (bytes.size < MAGIC.length)
    return done(fail(notABundle(bytes.size === 0 ? 'the file is empty' : 'the file is not a bundle, or is truncated')));
  bytes.read(0, MAGIC.length, (outcome) => {
    if (!outcome.ok) return done(outcome);
    if (outcome.value.equals(MAGIC)) return done(succeed(START.next));
    const isKnown = outcome.value.subarray(0, VERSION_AT).equals(MAGIC.subarray(0, VERSION_AT));
    if (isKnown)
      return done(
        fail(damaged(0, `it has format version ${outcome.value[VERSION_AT]}, but only version 1 is supported`)),
      );
    done(fail(notABundle('the file is not a bundle')));
  });
}

/** Reads the block at a position and verifies its checksum. */
export function readBlock(bytes: BundleBytes, position: BlockPosition, done: Done<Block>): void {
  const { at } = position;
  if (at + HEAD_BYTES > bytes.size) return done(fail(damaged(at, 'it is truncated')));
  bytes.read(at, HEAD_BYTES, (head) => {
    if (!head.ok) return done(head);
    const kind = KINDS[head.value.readUInt8(0) - 1];
    const length = head.value.readUInt32BE(1);
    if (kind === undefined || length > CONTENT_BYTES_MAX) return done(fail(damaged(at, 'the block header is invalid')));
    if (at + HEAD_BYTES + length > bytes.size) return done(fail(damaged(at, 'it is truncated')));
    bytes.read(at + HEAD_BYTES, length, (deflated) => {
      if (!deflated.ok) return done(deflated);
      const checksum = checksumOf(head.value, deflated.value, position);
      if (checksum !== head.value.readUInt32BE(SUMMED_BYTES)) {
        return done(fail(damaged(at, 'the checksum of a block does not match')));
      }
      const content = inflate(deflated.value);
      if (typeof content === 'string') return done(fail(damaged(at, content)));
      done(succeed({ kind, content, next: { at: at + HEAD_BYTES + length, checksum } }));
    });
  });
}

/** Finds the end block by the headers of the blocks, without reading their content. */
export function findEnd(bytes: BundleBytes, position: BlockPosition, done: Done<BlockPosition>): void {
  const { at } = position;
  if (at + HEAD_BYTES > bytes.size) return done(fail(damaged(at, 'it is truncated')));
  bytes.read(at, HEAD_BYTES, (head) => {
    if (!head.ok) return done(head);
    const kind = KINDS[head.value.readUInt8(0) - 1];
    if (kind === undefined) return done(fail(damaged(at, 'the block header is invalid')));
    if (kind === 'end') return done(succeed(position));
    const next = { at: at + HEAD_BYTES + head.value.readUInt32BE(1), checksum: head.value.readUInt32BE(SUMMED_BYTES) };
    // A chunk in memory is read synchronously, and a bundle may have more blocks than the stack has frames.
    queueMicrotask(() => findEnd(bytes, next, done));
  });
}

function notABundle(message: string): BaristaError {
  return new BaristaError('ERR_BUNDLE', message, {
    advice: 'Specify a file created by `barista backup` or `barista export`. For CSV or JSON, use `barista load`.',
  });
}

export function damaged(at: number, what: string): BaristaError {
  const message = `the bundle is invalid at byte ${at}: ${what}`;
  return new BaristaError('ERR_BUNDLE', message, {
    advice: 'Nothing was imported. Copy the file again, or export a new bundle.',
  });
}

function checksumOf(head: Buffer, deflated: Buffer, { checksum }: BlockPosition): number {
  return crc32(deflated, crc32(head.subarray(0, SUMMED_BYTES), checksum));
}

function inflate(deflated: Buffer): Buffer | string {
  try {
    return inflated(deflated);
  } catch (thrown) {
    if (thrown instanceof FieldError) return thrown.message;
    throw thrown;
  }
}

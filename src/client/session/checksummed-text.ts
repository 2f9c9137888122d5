import { fromBase64, toBase64 } from '../../base/base64.js';
import { ByteReader, textOf } from '../../base/byte-codec.js';
import { crc32 } from '../../base/crc32.js';
import { BaristaError } from '../../base/errors.js';

/** Allows for a token with as many origins as a vector can have, and the longest ids. */
const CHARS_MAX = 8 * 1024 * 1024;

/** The first byte of each kind of string, so that one kind is not mistaken for another. */
const KINDS = { token: 0x73, cursor: 0x63, 'watch cursor': 0x77, 'conflict cursor': 0x78 } as const;

export type Kind = keyof typeof KINDS;

const CHECKSUM_BYTES = 4;

/** Returns the kind given by the first byte; null if it is unknown. */
export function kindOf(text: string): Kind | null {
  const first = fromBase64Url(text.slice(0, 4))?.[0];
  return (Object.keys(KINDS) as Kind[]).find((kind) => KINDS[kind] === first) ?? null;
}

/** Encodes the kind, the bytes and a CRC-32 of both as URL-safe base64. */
export function toChecksummedText(kind: Kind, content: Uint8Array): string {
  const bytes = new Uint8Array(1 + content.length + CHECKSUM_BYTES);
  bytes[0] = KINDS[kind];
  bytes.set(content, 1);
  const end = bytes.length - CHECKSUM_BYTES;
  new DataView(bytes.buffer).setUint32(end, crc32(bytes.subarray(0, end)));
  return toBase64Url(bytes);
}

/**
 * Decodes the output of `toChecksummedText`. `read` must consume all bytes. Throws ERR_TOKEN if the string is corrupt,
 * is of another kind, or has invalid content.
 */
export function fromChecksummedText<T>(kind: Kind, text: string, read: (bytes: ByteReader) => T): T {
  const wrong = (why: string, cause?: unknown): BaristaError =>
    new BaristaError('ERR_TOKEN', `the ${kind} ${why}`, { cause });
  if (typeof text !== 'string' || text.length > CHARS_MAX) throw wrong('is not a string, or is too long');
  const bytes = fromBase64Url(text);
  if (bytes === null || bytes.length <= CHECKSUM_BYTES) throw wrong('is truncated, or is not URL-safe base64');
  const body = bytes.subarray(0, -CHECKSUM_BYTES);
  if (new DataView(bytes.buffer).getUint32(body.length) !== crc32(body)) {
    throw wrong('is corrupt: its checksum does not match');
  }
  if (body[0] !== KINDS[kind]) throw wrong('is a different kind of token or cursor');
  const reader = new ByteReader(body.subarray(1));
  try {
    const value = read(reader);
    if (reader.remaining > 0) throw new RangeError('trailing bytes');
    return value;
  } catch (thrown) {
    throw thrown instanceof BaristaError ? thrown : wrong('has invalid content', thrown);
  }
}

/** Reads a non-empty string. Throws a RangeError if it is longer than `bytesMax` bytes, or is not UTF-8. */
export function readText(reader: ByteReader, bytesMax: number): string {
  const bytes = reader.bytes();
  const text = bytes.length > bytesMax ? null : textOf(bytes);
  if (text === null || text === '') throw new RangeError('invalid string length or encoding');
  return text;
}

/** Reads a length-prefixed list. Throws a RangeError if it has more than `countMax` elements. */
export function readList<T>(reader: ByteReader, countMax: number, element: () => T): T[] {
  const count = reader.number();
  if (count > countMax || count > reader.remaining) throw new RangeError('invalid list length');
  return Array.from({ length: count }, element);
}

/** Encodes bytes as URL-safe base64 without padding. */
function toBase64Url(bytes: Uint8Array): string {
  return toBase64(bytes).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
}

/** Decodes the output of `toBase64Url`; null for any other string. */
function fromBase64Url(text: string): Uint8Array | null {
  if (/[^\w-]/.test(text) || text.length % 4 === 1) return null;
  const bytes = fromBase64(text.replaceAll('-', '+').replaceAll('_', '/'));
  // The last digit has unused bits, which the checksum does not cover.
  return toBase64Url(bytes) === text ? bytes : null;
}

import { JSON_DEPTH_MAX } from '../limits.js';

/* Each function takes the offset of its token, and returns the offset after it, or FAILED. */

const FAILED = -1;
const DIGITS_MAX = 100;
const QUOTE = 0x22;
const COMMA = 0x2c;
const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;
const COLON = 0x3a;
const BACKSLASH = 0x5c;
const ARRAY = 0x5b;
const OBJECT = 0x7b;
/** The distance from an opening bracket to its closing one. */
const TO_CLOSING = 2;
const ESCAPED = [...Buffer.from('"\\/bfnrt')];
const LITERALS = ['true', 'false', 'null'].map((word) => [...Buffer.from(word)]);

/**
 * A fast path for `isStorableJson`, which allocates nothing. True if the bytes are storable JSON in ASCII, without
 * whitespace, exponents or `\u` escapes. False says nothing.
 */
export function isSimpleJson(bytes: Uint8Array): boolean {
  return afterValue(bytes, 0, 0) === bytes.length;
}

function afterValue(bytes: Uint8Array, at: number, depth: number): number {
  const first = bytes[at] ?? 0;
  if (first === QUOTE) return afterString(bytes, at);
  if (first === ARRAY || first === OBJECT) return depth < JSON_DEPTH_MAX ? afterItems(bytes, at, depth + 1) : FAILED;
  if (first < COLON) return afterNumber(bytes, first === MINUS ? at + 1 : at);
  return afterLiteral(bytes, at);
}

function afterItems(bytes: Uint8Array, start: number, depth: number): number {
  const opening = bytes[start] as number;
  if (bytes[start + 1] === opening + TO_CLOSING) return start + 2;
  let at = start;
  do {
    if (opening === OBJECT) {
      at = bytes[at + 1] === QUOTE ? afterString(bytes, at + 1) : FAILED;
      if (at === FAILED || bytes[at] !== COLON) return FAILED;
    }
    at = afterValue(bytes, at + 1, depth);
    if (at === FAILED) return FAILED;
  } while (bytes[at] === COMMA);
  return bytes[at] === opening + TO_CLOSING ? at + 1 : FAILED;
}

function afterString(bytes: Uint8Array, start: number): number {
  for (let at = start + 1; at < bytes.length; at++) {
    const byte = bytes[at] as number;
    if (byte === QUOTE) return at + 1;
    if (byte < 0x20 || byte > 0x7f || (byte === BACKSLASH && !ESCAPED.includes(bytes[++at] ?? 0))) return FAILED;
  }
  return FAILED;
}

function afterNumber(bytes: Uint8Array, start: number): number {
  const at = bytes[start] === ZERO ? start + 1 : afterDigits(bytes, start);
  return at !== FAILED && bytes[at] === POINT ? afterDigits(bytes, at + 1) : at;
}

function afterDigits(bytes: Uint8Array, start: number): number {
  let at = start;
  while (at < bytes.length && (bytes[at] as number) >= ZERO && (bytes[at] as number) < ZERO + 10) at += 1;
  return at === start || at - start > DIGITS_MAX ? FAILED : at;
}

function afterLiteral(bytes: Uint8Array, at: number): number {
  for (const word of LITERALS) {
    let length = 0;
    while (length < word.length && bytes[at + length] === word[length]) length += 1;
    if (length === word.length) return at + length;
  }
  return FAILED;
}

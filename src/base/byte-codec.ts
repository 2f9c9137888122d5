import { TextCache } from './text-cache.js';

/** The APIs used here that Node and browsers share. This module compiles without the types of either. */
declare class TextEncoder {
  encode(text: string): Uint8Array;
  encodeInto(text: string, to: Uint8Array): { readonly read: number; readonly written: number };
}
declare class TextDecoder {
  constructor(encoding: 'utf-8', options: { readonly fatal: boolean; readonly ignoreBOM: true });
  decode(bytes: Uint8Array): string;
}

// They are created on first use, because React Native may get them from a polyfill after this module has loaded.
let encoder: TextEncoder | undefined;
let decoder: TextDecoder | undefined;
let strictDecoder: TextDecoder | undefined;

/** Encodes a string as UTF-8. It must not contain a lone surrogate. */
export function bytesOf(text: string): Uint8Array {
  encoder ??= new TextEncoder();
  return encoder.encode(text);
}

/** Encodes a number in decimal digits. `bytesOf` would allocate outside the heap, which takes microseconds. */
export function digitsOf(number: number): Uint8Array {
  const text = String(number);
  const digits = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) digits[at] = text.charCodeAt(at);
  return digits;
}

/** Writes an ASCII string to a buffer of the same length. If it is not ASCII, returns false and leaves garbage. */
function writeAscii(text: string, to: Uint8Array): boolean {
  encoder ??= new TextEncoder();
  const { read, written } = encoder.encodeInto(text, to);
  return read === text.length && written === text.length;
}

function strict(): TextDecoder {
  strictDecoder ??= new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  return strictDecoder;
}

/** Decodes UTF-8. Throws a TypeError if the bytes are not UTF-8. */
export function strictTextOf(bytes: Uint8Array): string {
  return strict().decode(bytes);
}

/** Decodes UTF-8; null if the bytes are not UTF-8. */
export function textOf(bytes: Uint8Array): string | null {
  // A missing decoder must not pass for invalid bytes.
  const own = strict();
  try {
    return own.decode(bytes);
  } catch {
    return null;
  }
}

/** Decodes UTF-8, replacing invalid sequences with U+FFFD. */
export function lossyTextOf(bytes: Uint8Array): string {
  decoder ??= new TextDecoder('utf-8', { fatal: false, ignoreBOM: true });
  return decoder.decode(bytes);
}

/** True if the string has no lone surrogate, and so can be encoded as UTF-8. Older browsers lack the method. */
export function isWellFormed(text: string): boolean {
  return (text as { isWellFormed?(): boolean }).isWellFormed?.() ?? utf8Length(text) >= 0;
}

/** The length of `text` in UTF-8, or -1 if it holds a lone surrogate and so has no UTF-8 form. */
export function utf8Length(text: string): number {
  let bytes = 0;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit < 0x80) bytes += 1;
    else if (unit < 0x800) bytes += 2;
    else if (unit < 0xd800 || unit > 0xdfff) bytes += 3;
    else {
      const next = text.charCodeAt(++i);
      if (unit > 0xdbff || !(next >= 0xdc00 && next <= 0xdfff)) return -1;
      bytes += 4;
    }
  }
  return bytes;
}

/**
 * The size of the buffers that short byte arrays share. One such buffer is cheaper to allocate than many small ones.
 */
const SLAB_BYTES = 8 * 1024;
const SHARE_BYTES_MAX = 1024;
/** The length in bytes up to which a loop copies faster than a call. */
const LOOP_BYTES_MAX = 40;
/** The alignment of each copy, so that numbers of any size can be read from its start. */
const ALIGNED_BYTES = 8;

/** Copies bytes. Short copies share a buffer. */
export class Slab {
  readonly #make: () => ArrayBuffer;
  #buffer = new ArrayBuffer(0);
  #used = 0;

  /** `prepare` is called with each newly allocated shared buffer. */
  constructor(prepare: (buffer: ArrayBuffer) => void = () => undefined) {
    this.#make = () => {
      const buffer = new ArrayBuffer(SLAB_BYTES);
      prepare(buffer);
      return buffer;
    };
  }

  copyOf(bytes: Uint8Array, start = 0, length = bytes.length): Uint8Array {
    const copy = this.#allocate(length);
    if (length <= LOOP_BYTES_MAX) for (let at = 0; at < length; at++) copy[at] = bytes[start + at] as number;
    else copy.set(length === bytes.length ? bytes : bytes.subarray(start, start + length));
    return copy;
  }

  #allocate(length: number): Uint8Array {
    if (length > SHARE_BYTES_MAX) return new Uint8Array(length);
    if (this.#used + length > this.#buffer.byteLength) {
      this.#buffer = this.#make();
      this.#used = 0;
    }
    const share = new Uint8Array(this.#buffer, this.#used, length);
    this.#used += Math.ceil(length / ALIGNED_BYTES) * ALIGNED_BYTES;
    return share;
  }
}

const INITIAL_BYTES = 64;
/** The number of slots in a reader's cache of short strings, which is indexed by hash. */
const TEXT_CACHE_SLOTS = 256;
const CACHED_TEXT_BYTES_MAX = 64;

/** The length above which a string is encoded directly into the buffer. */
const LONG_TEXT = 16 * 1024;

const TIME_BYTES = 7;
const LOW_BITS = 2 ** 32;

/** A range of a byte array. */
export interface BytesPart {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** Appends numbers, strings and bytes to a growing buffer, in the encoding used by tokens and files on disk. */
export class ByteWriter {
  readonly #bytesMin: number;
  #buffer: Uint8Array;
  /** Where the data begins. The bytes before it were handed out by `cut` or `pass`. */
  #start = 0;
  #end = 0;

  /** `bytesMin` is the minimum size of an allocation. */
  constructor(bytesMin = INITIAL_BYTES) {
    this.#bytesMin = bytesMin;
    this.#buffer = new Uint8Array(bytesMin);
  }

  get length(): number {
    return this.#end - this.#start;
  }

  get buffer(): Uint8Array {
    return this.#buffer;
  }

  /** Writes 4 bytes, little-endian. */
  word(value: number): void {
    this.#reserve(4);
    for (let i = 0, rest = value; i < 4; i++, rest >>>= 8) this.#buffer[this.#end++] = rest & 0xff;
  }

  /** Writes an integer from 0 to 2^53 - 1 as a varint: 7 bits per byte, lowest first. For mostly small numbers. */
  number(value: number): void {
    this.#reserve(8);
    const buffer = this.#buffer;
    let end = this.#end;
    let large = value;
    // A bitwise operator takes the low 32 bits of any integer, and is much faster than `%` on a float.
    for (; large > 0x7fff_ffff; large = Math.floor(large / 0x80)) buffer[end++] = large | 0x80;
    let rest = large | 0;
    for (; rest >= 0x80; rest >>= 7) buffer[end++] = rest | 0x80;
    buffer[end++] = rest;
    this.#end = end;
  }

  /** Writes an integer from 0 to 2^53 - 1 in 7 bytes. For mostly large numbers. */
  time(value: number): void {
    this.#reserve(TIME_BYTES);
    const buffer = this.#buffer;
    let low = value >>> 0;
    let high = (value - low) / LOW_BITS;
    for (let i = 0; i < 4; i++, low >>>= 8) buffer[this.#end++] = low & 0xff;
    for (let i = 0; i < 3; i++, high >>>= 8) buffer[this.#end++] = high & 0xff;
  }

  text(text: string): void {
    // Most strings are ASCII, for which a loop is faster than a native call.
    const { length } = text;
    if (length < 0x80) {
      this.#reserve(1 + length);
      const buffer = this.#buffer;
      const start = this.#end + 1;
      let at = 0;
      for (; at < length; at++) {
        const unit = text.charCodeAt(at);
        if (unit >= 0x80) break;
        buffer[start + at] = unit;
      }
      if (at === length) {
        buffer[start - 1] = length;
        this.#end = start + length;
        return;
      }
    } else if (length > LONG_TEXT) {
      // Avoids a temporary copy, whose allocation would dominate the cost.
      this.#reserve(8 + length);
      const before = this.#end;
      this.number(length);
      if (writeAscii(text, this.#buffer.subarray(this.#end, this.#end + length))) {
        this.#end += length;
        return;
      }
      this.#end = before;
    }
    this.bytes(bytesOf(text));
  }

  bytes(bytes: Uint8Array): void {
    this.number(bytes.length);
    this.raw(bytes);
  }

  /** Writes bytes without their length. */
  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#buffer.set(bytes, this.#end);
    this.#end += bytes.length;
  }

  /** Returns the written data and empties the writer. The result is valid until the next write. */
  take(): Uint8Array {
    const taken = this.#buffer.subarray(this.#start, this.#end);
    this.#end = this.#start;
    return taken;
  }

  /** Returns the written data, which stays valid: later data is written after it. */
  cut(): Uint8Array {
    const cut = this.#buffer.subarray(this.#start, this.#end);
    this.#start = this.#end;
    return cut;
  }

  /** Like `cut`, but allocates no view. Returns the offset of the data in `buffer`. */
  pass(): number {
    const start = this.#start;
    this.#start = this.#end;
    return start;
  }

  #reserve(bytes: number): void {
    if (this.#end + bytes <= this.#buffer.length) return;
    const { length } = this;
    // Data returned by `cut` stays in the old buffer.
    const wanted = this.#start === 0 ? 2 * this.#buffer.length : this.#bytesMin;
    // Leaves headroom after large data, which the next write would otherwise copy again.
    const grown = new Uint8Array(Math.max(wanted, length + bytes + this.#bytesMin));
    grown.set(this.#buffer.subarray(this.#start, this.#end));
    this.#buffer = grown;
    this.#start = 0;
    this.#end = length;
  }
}

const NO_BYTES = /* @__PURE__ */ new Uint8Array();

/** The length in bytes up to which building an ASCII string in JavaScript is faster than a call into the runtime. */
const SHORT_TEXT_BYTES = 32;
/** A reusable array of each of these lengths. */
const CHAR_CODES = /* @__PURE__ */ arraysUpTo(SHORT_TEXT_BYTES);

function arraysUpTo(lengthMax: number): number[][] {
  return Array.from({ length: lengthMax + 1 }, (_, length) => Array.from({ length }, () => 0));
}

/** Decodes a short ASCII string; null if the bytes are too many, or not ASCII. */
function shortAsciiAt(bytes: Uint8Array, start: number, length: number): string | null {
  if (length > SHORT_TEXT_BYTES) return null;
  const codes = CHAR_CODES[length] as number[];
  for (let at = 0; at < length; at++) {
    const code = bytes[start + at] as number;
    if (code > 0x7f) return null;
    codes[at] = code;
  }
  return String.fromCharCode(...codes);
}

/** The cache and slab shared by single-use readers, for which allocating their own would cost more than the read. */
const SHARED = { texts: /* @__PURE__ */ new TextCache(TEXT_CACHE_SLOTS), slab: /* @__PURE__ */ new Slab() };

/** Reads data that a ByteWriter wrote. Throws a RangeError beyond the end. */
export class ByteReader {
  readonly #texts: TextCache;
  #bytes: Uint8Array = NO_BYTES;
  #at = 0;
  #end = 0;
  readonly #slab: Slab;

  /** Without `bytes`, creates a reusable reader (see `open`) with its own cache and slab. */
  constructor(bytes?: Uint8Array) {
    const { texts, slab } = bytes === undefined ? { texts: new TextCache(TEXT_CACHE_SLOTS), slab: new Slab() } : SHARED;
    this.#texts = texts;
    this.#slab = slab;
    if (bytes !== undefined) this.open(bytes);
  }

  /** Points the reader at a new range of bytes. */
  open(bytes: Uint8Array, start = 0, end = bytes.length): void {
    this.#bytes = bytes;
    this.#at = start;
    this.#end = end;
  }

  get remaining(): number {
    return this.#end - this.#at;
  }

  number(): number {
    const bytes = this.#bytes;
    // Up to four bytes fit a small integer, which avoids arithmetic on floats.
    for (let at = this.#at, shift = 0, small = 0; shift < 28 && at < this.#end; shift += 7) {
      const byte = bytes[at++] as number;
      small |= (byte & 0x7f) << shift;
      if (byte >= 0x80) continue;
      this.#at = at;
      return small;
    }
    let value = 0;
    for (let factor = 1; ; factor *= 0x80) {
      if (this.#at >= this.#end || factor > 2 ** 49) throw new RangeError('unterminated varint');
      const byte = bytes[this.#at++] as number;
      if (factor === 2 ** 49 && byte > 0x0f) throw new RangeError('number exceeds 2^53 - 1');
      if (byte < 0x80) return value + byte * factor;
      value += (byte - 0x80) * factor;
    }
  }

  /** Reads 4 bytes, little-endian. */
  word(): number {
    const at = this.#take(4);
    const bytes = this.#bytes;
    const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8) | ((bytes[at + 2] as number) << 16);
    return (low | ((bytes[at + 3] as number) << 24)) >>> 0;
  }

  /** Copies the next `length` bytes into `bytes` at offset `start`. */
  into(bytes: Uint8Array, start: number, length: number): void {
    const from = this.#take(length);
    bytes.set(this.#bytes.subarray(from, from + length), start);
  }

  time(): number {
    const at = this.#take(TIME_BYTES);
    const bytes = this.#bytes;
    const low =
      ((bytes[at] as number) |
        ((bytes[at + 1] as number) << 8) |
        ((bytes[at + 2] as number) << 16) |
        ((bytes[at + 3] as number) << 24)) >>>
      0;
    const high = (bytes[at + 4] as number) | ((bytes[at + 5] as number) << 8) | ((bytes[at + 6] as number) << 16);
    if (high >= 2 ** 21) throw new RangeError('timestamp exceeds 2^53');
    return high * LOW_BITS + low;
  }

  text(): string {
    const length = this.number();
    const start = this.#take(length);
    if (length > CACHED_TEXT_BYTES_MAX) return this.#textAt(start);
    const known = this.#texts.find(this.#bytes, start, length);
    if (known !== undefined) return known;

    const text = this.#textAt(start);
    this.#texts.add(text, length);
    return text;
  }

  /** Reads a string, bypassing the cache. */
  uncachedText(): string {
    const start = this.#take(this.number());
    return this.#textAt(start);
  }

  /** Skips a string. Returns the offset after it. */
  skipText(): number {
    this.#take(this.number());
    return this.#at;
  }

  /** Reads bytes into a copy, which may share its buffer with others. */
  bytes(): Uint8Array {
    const length = this.number();
    const start = this.#take(length);
    return length === 0 ? NO_BYTES : this.#slab.copyOf(this.#bytes, start, length);
  }

  /** Reads bytes without copying them. */
  view(): Uint8Array {
    const length = this.number();
    const start = this.#take(length);
    return this.#bytes.subarray(start, start + length);
  }

  #textAt(start: number): string {
    const short = shortAsciiAt(this.#bytes, start, this.#at - start);
    if (short !== null) return short;
    const { buffer, byteOffset } = this.#bytes;
    return lossyTextOf(new Uint8Array(buffer, byteOffset + start, this.#at - start));
  }

  /** Skips `length` bytes, and returns where they begin. */
  #take(length: number): number {
    const start = this.#at;
    if (length > this.#end - start) throw new RangeError('length exceeds the remaining data');
    this.#at += length;
    return start;
  }
}

/** True if both hold the same bytes, or both are undefined. */
export function sameBytes(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Concatenates the parts. A single part is returned without copying. */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  const [only] = parts;
  if (only !== undefined && parts.length === 1) return only;
  const bytes = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/** Unlike `instanceof`, this also holds for the arrays of another realm. Under jsdom, those include every `Buffer`. */
export function isBytes(value: unknown): value is Uint8Array {
  return ArrayBuffer.isView(value) && (value as Uint8Array)[Symbol.toStringTag] === 'Uint8Array';
}

/** True if the bytes begin like a JSON object. */
export function beginsObject(bytes: Uint8Array): boolean {
  return bytes[0] === 0x7b;
}

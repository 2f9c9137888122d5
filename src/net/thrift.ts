import { isUtf8 } from 'node:buffer';
import { isWellFormed, utf8Length } from '../base/byte-codec.js';
import { BaristaError } from '../base/errors.js';
import { ThriftInput } from '../base/thrift-input.js';
import { bytesMinOf, STOP } from '../base/thrift-types.js';
import { malformed } from './field-error.js';
import { LIST_SIZE_MAX } from './limits.js';
import type { OriginTable } from './origin-table.js';

/*
 * Thrift's binary protocol, as specified in Apache Thrift's doc/specs/thrift-binary-protocol.md: constants, the message
 * header, and a reader and writer of values.
 */

export const MessageType = { call: 1, reply: 2, exception: 3, oneway: 4 } as const;

/** The high half of a message's first word: "strict" encoding, version 1. */
export const VERSION_1 = 0x8001;

/**
 * A flag in the third byte of a message's first word, which Thrift leaves unused and its libraries ignore. In a call,
 * it requests progress reports while the frame arrives. In a reply, it says that the server supports them.
 */
export const REPORTS_PROGRESS = 1;

/** A flag of a call over TLS: the link has proved fast, so the server can send full-size records. */
export const IS_QUICK = 2;

/** A flag of a call: the caller can read replies with `HAS_DELTAS`. */
export const ACCEPTS_DELTAS = 4;

/** A flag of a call or a reply: the frame ends with a trailer of deltas (deltas.ts). */
export const HAS_DELTAS = 8;

/** A flag of a call: the caller asks for packed frames (frame-history.ts). */
export const ASKS_FOR_PACKED = 16;

/** The errors that a TApplicationException can report. */
export const ExceptionType = {
  unknownMethod: 1,
  invalidMessageType: 2,
  internalError: 6,
  protocolError: 7,
} as const;

/** An upper bound on the length of a method name. */
const NAME_BYTES_MAX = 256;

/** The beginning of every message: its type, the method, and the sequence id that pairs a reply with its call. */
export class MessageHeader {
  type = 0;
  /** Any of `REPORTS_PROGRESS`, `IS_QUICK`, `ACCEPTS_DELTAS`, `HAS_DELTAS` and `ASKS_FOR_PACKED`. */
  flags = 0;
  sequenceId = 0;
  #nameAt = 0;
  #nameLength = 0;

  /** Reads the next header into this object, which is reused to avoid an allocation per message. */
  read(reader: BinaryReader): void {
    const word = reader.i32();
    if (word >>> 16 !== VERSION_1)
      throw malformed('missing binary protocol version: use TBinaryProtocol, with strict writes');
    this.type = word & 0xff;
    this.flags = (word >>> 8) & 0xff;
    this.#nameLength = reader.length();
    if (this.#nameLength > NAME_BYTES_MAX) throw malformed(`method name too long: ${this.#nameLength} bytes`);
    this.#nameAt = reader.position;
    reader.pass(this.#nameLength);
    this.sequenceId = reader.i32();
  }

  /** Compares the name as bytes, to avoid creating a string. */
  isNamed(reader: BinaryReader, name: Uint8Array): boolean {
    return name.length === this.#nameLength && reader.isAt(this.#nameAt, name);
  }

  /** The name as it was sent, without its service. Thrift's clients look up methods by it. */
  methodIn(reader: BinaryReader): Uint8Array {
    const name = reader.viewAt(this.#nameAt, this.#nameLength);
    return name.subarray(name.indexOf(':') + 1);
  }

  nameIn(reader: BinaryReader): string {
    return reader.textAt(this.#nameAt, this.#nameLength);
  }
}

/** The offset of the flags in a message. */
export const FLAGS_AT = 2;

/** The bytes of a message before its sequence id. */
export function messageHead(type: number, name: Uint8Array, flags = 0): Uint8Array {
  const head = Buffer.alloc(8 + name.length);
  head.writeUInt16BE(VERSION_1, 0);
  head.writeUInt8(flags, FLAGS_AT);
  head.writeUInt8(type, 3);
  head.writeInt32BE(name.length, 4);
  head.set(name, 8);
  return head;
}

const EMPTY = Buffer.alloc(0);

/** The length up to which copying byte by byte is faster than a call into the runtime. */
const SHORT_BYTES = 48;

/**
 * Reads the values of one frame in place. Every read is checked against the end of the frame. Apart from views, no
 * result points into the frame, so its memory may be reused as soon as the message is decoded.
 */
export class BinaryReader extends ThriftInput<Buffer> {
  /** True once the message said that its sender can inflate compressed data. */
  senderInflates = false;
  /** The tables of the frame's trailer, each null once it is used; null if the frame has no trailer. */
  tables: (OriginTable | null)[] | null = null;
  /** The number of rows in the tables of the trailer. */
  tableRows = 0;

  constructor() {
    super(EMPTY);
  }

  protected malformed(message: string): Error {
    return malformed(message);
  }

  /** Points the reader at a new range of bytes. */
  reset(bytes: Buffer, start: number, end: number): void {
    this.source = bytes;
    this.at = start;
    this.end = end;
    this.senderInflates = false;
    this.tables = null;
    this.tableRows = 0;
  }

  /** Releases the frame. */
  clear(): void {
    this.reset(EMPTY, 0, 0);
  }

  bool(): boolean {
    const byte = this.byte();
    if (byte > 1) throw malformed(`${byte} is not a boolean`);
    return byte === 1;
  }

  /** An integer, exact within ±(2^53 - 1) and NaN outside. */
  i64(): number {
    const value = this.i32() * 0x1_0000_0000 + (this.i32() >>> 0);
    return Number.isSafeInteger(value) ? value : Number.NaN;
  }

  /** Reads `length` bytes as text; null if they are not UTF-8. */
  text(length: number): string | null {
    const at = this.take(length);
    const end = at + length;
    if (this.#isAscii(at, end)) return this.source.toString('latin1', at, end);
    return isUtf8(this.source.subarray(at, end)) ? this.source.toString('utf8', at, end) : null;
  }

  /** Copies `length` bytes, so that a kept value does not keep the frame in memory. */
  bytes(length: number): Uint8Array {
    return this.bytesAt(this.take(length), length);
  }

  /** Copies bytes that were read or skipped before. */
  bytesAt(at: number, length: number): Uint8Array {
    const copy = new Uint8Array(length);
    if (length <= SHORT_BYTES) {
      for (let i = 0; i < length; i++) copy[i] = this.source[at + i] as number;
    } else {
      this.source.copy(copy, 0, at, at + length);
    }
    return copy;
  }

  /** Returns `length` bytes without copying them, for codecs that need them only until they return. */
  view(length: number): Buffer {
    const at = this.take(length);
    return this.source.subarray(at, at + length);
  }

  /** Removes the last `length` bytes from the frame, and returns them without copying them. */
  takeLast(length: number): Buffer {
    if (length > this.remaining) throw malformed(`invalid trailer length ${length} with ${this.remaining} bytes left`);
    this.end -= length;
    return this.viewAt(this.end, length);
  }

  /** The position of the next value, for `textAt` and `isAt`. */
  get position(): number {
    return this.at;
  }

  /** Skips `length` bytes. */
  pass(length: number): void {
    this.take(length);
  }

  /** True if `expected` is at `position`, which was read before. */
  isAt(position: number, expected: Uint8Array): boolean {
    for (let i = 0; i < expected.length; i++) if (this.source[position + i] !== expected[i]) return false;
    return true;
  }

  /** Skips `expected` and returns true if it comes next; otherwise reads nothing. */
  skipIfNext(expected: Uint8Array): boolean {
    if (expected.length > this.end - this.at || !this.isAt(this.at, expected)) return false;
    this.at += expected.length;
    return true;
  }

  /** Returns bytes that were read before, without copying them, for immediate use. */
  viewAt(position: number, length: number): Buffer {
    return this.source.subarray(position, position + length);
  }

  /** Decodes bytes for an error or log message, replacing invalid UTF-8. */
  textAt(position: number, length: number): string {
    return this.source.toString('utf8', position, position + length);
  }

  /**
   * Reads the header of a list of `elementType`, and returns its size after checking it against the remaining bytes.
   */
  list(elementType: number, sizeMax = LIST_SIZE_MAX): number {
    const type = this.byte();
    const size = this.i32();
    // An empty list may have any element type; some writers leave it at 0.
    if (size === 0) return 0;
    if (type !== elementType) throw malformed(`a list of wire type ${type}, expected ${elementType}`);
    if (size > sizeMax) throw malformed(`list too long: ${size} elements (limit ${sizeMax})`);
    this.checkSize(size, bytesMinOf(type));
    return size;
  }

  #isAscii(at: number, end: number): boolean {
    // Long strings are left to the runtime, which checks many bytes at a time.
    if (end - at > 4 * SHORT_BYTES) return false;
    for (let i = at; i < end; i++) if ((this.source[i] as number) > 0x7f) return false;
    return true;
  }
}

const CAPACITY_MIN = 4 * 1024;

/** The maximum size of a buffer that is reused for later messages. */
const CAPACITY_KEPT_MAX = 64 * 1024;

/** The length above which the runtime measures a string faster than a loop does. */
const LONG_TEXT = 1_000;

/** The length of a string in UTF-8, or -1 if it has a lone surrogate. */
function lengthOf(text: string): number {
  if (text.length <= LONG_TEXT) return utf8Length(text);
  return isWellFormed(text) ? Buffer.byteLength(text) : -1;
}

/**
 * Writes consecutive framed messages into a reused buffer. A message that cannot be encoded is removed entirely, so
 * that it affects no other.
 */
export class BinaryWriter {
  /** True if the next messages should be compressed where worthwhile. */
  deflates = false;
  /** False if the replies to the next requests should not be compressed. */
  asksForDeflate = true;
  /** Collects the tables for the trailer of the current message; null if the message must have none. */
  tables: OriginTable[] | null = null;
  /** Collects the offset and length of each text and binary of the current message that may be users' data. */
  content: number[] | null = null;
  readonly #frameBytesMax: number;
  #bytes = Buffer.allocUnsafeSlow(CAPACITY_MIN);
  #at = 0;
  #frameStart = 0;

  constructor(frameBytesMax: number) {
    this.#frameBytesMax = frameBytesMax;
  }

  /** The size of the whole frames that wait to be sent, in bytes. */
  get length(): number {
    return this.#at;
  }

  /** Begins a message. `head` is everything up to the sequence id (`messageHead`). */
  begin(head: Uint8Array, sequenceId: number): void {
    this.#frameStart = this.#at;
    this.#reserve(head.length + 8);
    this.#at += 4;
    this.raw(head);
    this.i32(sequenceId);
  }

  /** Sets a flag in the header of the last message. */
  flag(flag: number): void {
    const at = this.#frameStart + 4 + FLAGS_AT;
    this.#bytes[at] = (this.#bytes[at] as number) | flag;
  }

  /** Ends the last message. */
  end(): void {
    const length = this.#at - this.#frameStart - 4;
    if (length > this.#frameBytesMax) throw this.#tooLarge();
    this.#putI32(this.#frameStart, length);
  }

  /** The last message, for immediate use. */
  get message(): Buffer {
    return this.#bytes.subarray(this.#frameStart + 4, this.#at);
  }

  /** Replaces the last message, which has ended, by a shorter form. */
  replace(message: Uint8Array): void {
    this.#at = this.#frameStart + 4;
    this.raw(message);
    this.end();
  }

  /** Removes the last message, after encoding or ending it threw. */
  abandon(): void {
    this.#at = this.#frameStart;
  }

  /** The frames written so far. The caller must `release` them before it writes more. */
  frames(): Buffer {
    return this.#bytes.subarray(0, this.#at);
  }

  /** Drops the frames. Their memory is reused unless it is `stillHeld`. */
  release(stillHeld: boolean): void {
    this.#at = 0;
    this.#frameStart = 0;
    if (stillHeld || this.#bytes.length > CAPACITY_KEPT_MAX) this.#bytes = Buffer.allocUnsafeSlow(CAPACITY_MIN);
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#bytes[this.#at++] = value;
  }

  bool(value: boolean): void {
    this.byte(value ? 1 : 0);
  }

  i32(value: number): void {
    this.#reserve(4);
    this.#putI32(this.#at, value);
    this.#at += 4;
  }

  /** `value` must be a safe integer. */
  i64(value: number): void {
    this.#reserve(8);
    this.#putI32(this.#at, Math.floor(value / 0x1_0000_0000));
    this.#putI32(this.#at + 4, value | 0);
    this.#at += 8;
  }

  field(type: number, id: number): void {
    this.#reserve(3);
    const at = this.#at;
    this.#bytes[at] = type;
    this.#bytes[at + 1] = id >> 8;
    this.#bytes[at + 2] = id;
    this.#at = at + 3;
  }

  stop(): void {
    this.byte(STOP);
  }

  list(elementType: number, size: number, sizeMax = LIST_SIZE_MAX): void {
    if (size > sizeMax) throw malformed(`list too long: ${size} elements (limit ${sizeMax})`);
    this.byte(elementType);
    this.i32(size);
  }

  /** `bytes` is the length of the text in UTF-8. The name of a replica, client or cluster is not `content`. */
  text(text: string, bytes = lengthOf(text), isContent = true): void {
    if (bytes < 0) throw malformed('a lone surrogate cannot be encoded as UTF-8');
    this.i32(bytes);
    this.#reserve(bytes);
    if (isContent) this.content?.push(this.#at - this.#frameStart - 4, bytes);
    if (bytes !== text.length) this.#bytes.write(text, this.#at, bytes, 'utf8');
    else if (bytes > SHORT_BYTES) this.#bytes.write(text, this.#at, bytes, 'latin1');
    else for (let i = 0; i < bytes; i++) this.#bytes[this.#at + i] = text.charCodeAt(i);
    this.#at += bytes;
  }

  /** The bytes before `contentAt` are not `content`. */
  bytes(value: Uint8Array, contentAt = 0): void {
    this.i32(value.length);
    if (contentAt < value.length)
      this.content?.push(this.#at - this.#frameStart - 4 + contentAt, value.length - contentAt);
    this.raw(value);
  }

  /** Writes bytes as they are, without their length. */
  raw(value: Uint8Array): void {
    const length = value.length;
    this.#reserve(length);
    if (length > SHORT_BYTES) this.#bytes.set(value, this.#at);
    else for (let i = 0; i < length; i++) this.#bytes[this.#at + i] = value[i] as number;
    this.#at += length;
  }

  /** Returns the bytes written since `length` had this value, without copying them, for immediate use. */
  since(length: number): Uint8Array {
    return this.#bytes.subarray(length, this.#at);
  }

  #reserve(bytes: number): void {
    if (this.#at + bytes > this.#bytes.length) this.#grow(this.#at + bytes);
  }

  #grow(needed: number): void {
    if (needed - this.#frameStart - 4 > this.#frameBytesMax) throw this.#tooLarge();
    // Leave headroom for the fields that follow a large value.
    const larger = Buffer.allocUnsafeSlow(Math.max(needed + CAPACITY_MIN, this.#bytes.length * 2));
    this.#bytes.copy(larger, 0, 0, this.#at);
    this.#bytes = larger;
  }

  #putI32(at: number, value: number): void {
    const bytes = this.#bytes;
    bytes[at] = value >>> 24;
    bytes[at + 1] = value >>> 16;
    bytes[at + 2] = value >>> 8;
    bytes[at + 3] = value;
  }

  #tooLarge(): BaristaError {
    const message = `the message exceeds the frame limit of ${this.#frameBytesMax} bytes`;
    return new BaristaError('ERR_FRAME_TOO_LARGE', message, { advice: 'Send or request less data at a time.' });
  }
}

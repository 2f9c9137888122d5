import { bytesMinOf, SKIP_DEPTH_MAX, STOP, WireType } from '../../base/thrift-types.js';
import type { CallSplitter } from '../../net/call-listener.js';
import { malformed } from '../../net/field-error.js';

/** The maximum message size. With a larger one, the first byte of a frame would not be 0. */
export const MESSAGE_BYTES_MAX = 16 * 1024 * 1024 - 1;

const BINARY = 0x80;
const OPEN_LIST = '['.charCodeAt(0);
const OPENING = [...Buffer.from('[{')];
const CLOSING = [...Buffer.from(']}')];
const QUOTE = '"'.charCodeAt(0);
const BACKSLASH = '\\'.charCodeAt(0);
const SPACES = [...Buffer.from(' \r\n\t')];
/** A frame begins with its length. If that is within the limit, the first byte is 0. */
const FRAMED_MAX = 0x1f;
const LENGTH_BYTES = 4;
/** JSON wraps each nested struct in a list or object that names its type. */
const JSON_DEPTH_MAX = 3 * SKIP_DEPTH_MAX;

/** The protocol and framing of a message, which its reply must match. */
export interface Encoding {
  readonly isFramed: boolean;
  readonly isJson: boolean;
}

export interface Message {
  readonly encoding: Encoding;
  /** The message without its frame. Valid until the splitter advances. */
  readonly bytes: Buffer;
}

/**
 * Splits a stream into Thrift messages. The first byte distinguishes binary from JSON, and framed from unframed. The
 * end of an unframed message is found by parsing it.
 */
export class MessageSplitter implements CallSplitter<Message> {
  readonly #bytesMax: number;
  #held: Buffer = Buffer.alloc(0);
  #filled = 0;
  /** The offset up to which the message has been scanned. */
  #at = 0;
  #scan: Generator<void, Message> | null = null;
  /** The start of the current message, after its length prefix. */
  #start = 0;
  #encoding: Encoding | null = null;

  constructor(bytesMax = MESSAGE_BYTES_MAX) {
    this.#bytesMax = bytesMax;
  }

  get heldBytes(): number {
    return this.#filled;
  }

  /** The received part of the current message; null until its encoding is known. */
  get partial(): Message | null {
    return this.#encoding === null
      ? null
      : { encoding: this.#encoding, bytes: this.#held.subarray(this.#start, this.#filled) };
  }

  *split(chunk: Buffer): Generator<Message> {
    this.#hold(chunk);
    while (this.#filled > 0) {
      this.#scan ??= this.#message();
      const { done, value } = this.#scan.next();
      if (done !== true) return;
      yield value;
      this.#held = this.#held.subarray(this.#at, this.#filled);
      this.#filled = this.#held.length;
      this.#at = 0;
      this.#scan = null;
    }
  }

  #hold(chunk: Buffer): void {
    const end = this.#filled + chunk.length;
    if (this.#filled === 0) this.#held = chunk;
    else if (end <= this.#held.length) chunk.copy(this.#held, this.#filled);
    else {
      // Doubling keeps byte-by-byte arrival cheap, and allocates nothing for a length that is only claimed.
      const grown = Buffer.allocUnsafe(Math.max(end, 2 * this.#filled));
      this.#held.copy(grown, 0, 0, this.#filled);
      chunk.copy(grown, this.#filled);
      this.#held = grown;
    }
    this.#filled = end;
  }

  /** Scans to the end of the next message. Yields when it needs more data. */
  *#message(): Generator<void, Message> {
    let first = yield* this.#byte();
    while (SPACES.includes(first)) first = yield* this.#byte();
    this.#encoding = null;
    const isFramed = first <= FRAMED_MAX;
    this.#start = this.#at - 1;
    let length = 0;
    if (isFramed) {
      yield* this.#take(LENGTH_BYTES - 1);
      length = this.#held.readUInt32BE(this.#start);
      if (length === 0) throw malformed('an empty frame');
      this.#start = this.#at;
      first = yield* this.#byte();
    }
    const isJson = first === OPEN_LIST;
    // Fail early: a client of another protocol, such as psql, may wait for a reply and never complete the apparent
    // frame.
    if (!isJson && first !== BINARY) throw malformed('this is neither the binary protocol of Thrift nor its JSON');
    const encoding = { isFramed, isJson };
    this.#encoding = encoding;
    if (isFramed) yield* this.#take(length - 1);
    else if (isJson) yield* this.#json();
    else yield* this.#binary();
    return { encoding, bytes: this.#held.subarray(this.#start, this.#at) };
  }

  /** Consumes `bytes` of the message, and returns their offset. */
  *#take(bytes: number): Generator<void, number> {
    const at = this.#at;
    if (at + bytes > this.#bytesMax) throw malformed(`a message of more than ${this.#bytesMax} bytes`);
    while (this.#filled < at + bytes) yield;
    this.#at += bytes;
    return at;
  }

  *#byte(): Generator<void, number> {
    // The buffer may be reallocated while waiting for data.
    const at = yield* this.#take(1);
    return this.#held[at] as number;
  }

  *#binary(): Generator<void, void> {
    yield* this.#take(3);
    yield* this.#value(WireType.string, 0);
    yield* this.#take(4);
    yield* this.#value(WireType.struct, 0);
  }

  *#value(type: number, depth: number): Generator<void, void> {
    if (depth > SKIP_DEPTH_MAX) throw malformed(`nested deeper than ${SKIP_DEPTH_MAX}`);
    switch (type) {
      case WireType.string: {
        yield* this.#take(yield* this.#length());
        return;
      }
      case WireType.struct:
        for (;;) {
          const fieldType = yield* this.#byte();
          if (fieldType === STOP) return;
          yield* this.#take(2);
          yield* this.#value(fieldType, depth + 1);
        }
      case WireType.list:
      case WireType.set:
      case WireType.map: {
        const at = yield* this.#take(type === WireType.map ? 2 : 1);
        const types = [...this.#held.subarray(at, this.#at)];
        for (let left = yield* this.#length(); left > 0; left--) {
          for (const part of types) yield* this.#value(part, depth + 1);
        }
        return;
      }
      default: {
        const bytes = bytesMinOf(type);
        if (bytes === 0) throw malformed(`${type} is not a wire type`);
        yield* this.#take(bytes);
      }
    }
  }

  *#length(): Generator<void, number> {
    const at = yield* this.#take(LENGTH_BYTES);
    const length = this.#held.readInt32BE(at);
    if (length < 0) throw malformed(`a length of ${length}`);
    return length;
  }

  /** Consumes the rest of a JSON array. */
  *#json(): Generator<void, void> {
    let isText = false;
    for (let depth = 1; depth > 0;) {
      while (this.#at === this.#filled) {
        yield* this.#take(1);
        this.#at -= 1;
      }
      const byte = this.#held[this.#at++] as number;
      if (isText) {
        if (byte === BACKSLASH) yield* this.#take(1);
        else if (byte === QUOTE) isText = false;
      } else if (byte === QUOTE) isText = true;
      else if (OPENING.includes(byte)) depth += 1;
      else if (CLOSING.includes(byte)) depth -= 1;
      if (depth > JSON_DEPTH_MAX) throw malformed(`nested deeper than ${JSON_DEPTH_MAX}`);
    }
  }
}

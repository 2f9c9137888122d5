import { bytesOf, lossyTextOf } from '../../base/byte-codec.js';
import { ThriftInput } from '../../base/thrift-input.js';
import { STOP } from '../../base/thrift-types.js';

/*
 * Thrift's binary protocol for SQL values. It is separate from net/thrift.ts, which uses Node's Buffer, and its rules
 * differ: here integers have all 64 bits, and invalid UTF-8 is replaced instead of rejected.
 */

const BYTES_MIN = 4 * 1024;
/** A buffer up to this size is reused. */
const BYTES_KEPT_MAX = 1024 * 1024;
/** The length up to which a loop is faster than a call. */
const SHORT = 48;

export class ThriftWriter {
  #bytes = new Uint8Array(BYTES_MIN);
  #view = new DataView(this.#bytes.buffer);
  #at = 0;

  get length(): number {
    return this.#at;
  }

  /** Resets the writer. */
  begin(): this {
    this.#at = 0;
    if (this.#bytes.length > BYTES_KEPT_MAX) this.#allocate(BYTES_MIN);
    return this;
  }

  /** Returns a copy of what was written. */
  take(): Uint8Array {
    return this.#bytes.slice(0, this.#at);
  }

  field(type: number, id: number): void {
    this.#reserve(3);
    this.#bytes[this.#at] = type;
    this.#bytes[this.#at + 1] = 0;
    this.#bytes[this.#at + 2] = id;
    this.#at += 3;
  }

  stop(): void {
    this.#reserve(1);
    this.#bytes[this.#at++] = STOP;
  }

  /** Starts a list. Returns the offset for `setCount`. */
  list(type: number, count: number): number {
    this.#reserve(5);
    this.#bytes[this.#at] = type;
    this.#view.setInt32(this.#at + 1, count);
    this.#at += 5;
    return this.#at - 4;
  }

  setCount(offset: number, count: number): void {
    this.#view.setInt32(offset, count);
  }

  i32(value: number): void {
    this.#reserve(4);
    this.#view.setInt32(this.#at, value);
    this.#at += 4;
  }

  i64(value: bigint): void {
    this.#reserve(8);
    this.#view.setBigInt64(this.#at, value);
    this.#at += 8;
  }

  double(value: number): void {
    this.#reserve(8);
    this.#view.setFloat64(this.#at, value);
    this.#at += 8;
  }

  text(text: string): void {
    const { length } = text;
    if (length <= SHORT) {
      this.#reserve(4 + length);
      const start = this.#at + 4;
      let at = 0;
      for (; at < length; at++) {
        const unit = text.charCodeAt(at);
        if (unit >= 0x80) break;
        this.#bytes[start + at] = unit;
      }
      if (at === length) {
        this.#view.setInt32(this.#at, length);
        this.#at = start + length;
        return;
      }
    }
    this.bytes(bytesOf(text));
  }

  bytes(bytes: Uint8Array): void {
    this.#reserve(4 + bytes.length);
    this.#view.setInt32(this.#at, bytes.length);
    this.#bytes.set(bytes, this.#at + 4);
    this.#at += 4 + bytes.length;
  }

  #reserve(bytes: number): void {
    if (this.#at + bytes <= this.#bytes.length) return;
    const before = this.#bytes.subarray(0, this.#at);
    this.#allocate(Math.max(2 * this.#bytes.length, this.#at + bytes));
    this.#bytes.set(before);
  }

  #allocate(length: number): void {
    this.#bytes = new Uint8Array(length);
    this.#view = new DataView(this.#bytes.buffer);
  }
}

/** Scratch space for numbers. Creating a view of the input would take longer than decoding a short result. */
const EIGHT = new DataView(new ArrayBuffer(8));

/** Validates only lengths and wire types: throws a RangeError for an invalid one. */
export class ThriftReader extends ThriftInput<Uint8Array> {
  protected malformed(message: string): Error {
    return new RangeError(message);
  }

  /** Returns another reader at the same position. */
  fork(): ThriftReader {
    return new ThriftReader(this.source.subarray(this.at));
  }

  /** Reads the fields of a struct. `read` consumes the field with an id, or returns false to skip it. */
  fields(read: (id: number) => boolean): void {
    for (let type = this.byte(); type !== STOP; type = this.byte()) {
      if (!read(this.i16())) this.skip(type);
    }
  }

  /** Returns the count of a list. */
  list(): number {
    this.take(1);
    return this.i32();
  }

  /** An integer, as a number if it is safe. */
  i64(): number | bigint {
    const view = this.#eight();
    const value = view.getInt32(0) * 0x1_0000_0000 + view.getUint32(4);
    return Number.isSafeInteger(value) ? value : view.getBigInt64(0);
  }

  double(): number {
    return this.#eight().getFloat64(0);
  }

  #eight(): DataView {
    EIGHT.setInt32(0, this.i32());
    EIGHT.setInt32(4, this.i32());
    return EIGHT;
  }

  text(): string {
    const length = this.length();
    const at = this.take(length);
    if (length <= SHORT) {
      let text = '';
      let i = at;
      for (; i < at + length; i++) {
        const byte = this.source[i] as number;
        if (byte >= 0x80) break;
        text += String.fromCharCode(byte);
      }
      if (i === at + length) return text;
    }
    return lossyTextOf(this.source.subarray(at, at + length));
  }

  bytes(): Uint8Array {
    const length = this.length();
    const at = this.take(length);
    return this.source.slice(at, at + length);
  }
}

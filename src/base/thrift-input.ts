import { bytesMinOf, SKIP_DEPTH_MAX, STOP, WireType } from './thrift-types.js';

/**
 * Reads Thrift's binary protocol from a range of bytes, and checks every read against its end. Subclasses decode strings
 * and 64-bit numbers, for which messages (net/thrift.ts) and SQL values (group/machine/thrift-bytes.ts) have different rules.
 */
export abstract class ThriftInput<Bytes extends Uint8Array> {
  protected source: Bytes;
  protected at = 0;
  protected end: number;

  constructor(source: Bytes) {
    this.source = source;
    this.end = source.length;
  }

  /** Returns the error to throw for invalid input. */
  protected abstract malformed(message: string): Error;

  get remaining(): number {
    return this.end - this.at;
  }

  byte(): number {
    return this.source[this.take(1)] as number;
  }

  i16(): number {
    const at = this.take(2);
    const bytes = this.source;
    return (((bytes[at] as number) << 24) >> 16) | (bytes[at + 1] as number);
  }

  i32(): number {
    const at = this.take(4);
    const bytes = this.source;
    return (
      ((bytes[at] as number) << 24) |
      ((bytes[at + 1] as number) << 16) |
      ((bytes[at + 2] as number) << 8) |
      (bytes[at + 3] as number)
    );
  }

  /** The length of the string or binary that follows. All of its bytes are in the range. */
  length(): number {
    const length = this.i32();
    if (length < 0 || length > this.remaining) {
      throw this.malformed(`invalid length ${length} with ${this.remaining} bytes left`);
    }
    return length;
  }

  /** Skips an unknown value, in linear time and without allocating. */
  skip(type: number, depth = 0): void {
    if (depth > SKIP_DEPTH_MAX) throw this.malformed(`nested deeper than ${SKIP_DEPTH_MAX}`);
    switch (type) {
      case WireType.string:
        this.take(this.length());
        return;
      case WireType.struct:
        for (let fieldType = this.byte(); fieldType !== STOP; fieldType = this.byte()) {
          this.take(2);
          this.skip(fieldType, depth + 1);
        }
        return;
      case WireType.list:
      case WireType.set: {
        const elementType = this.byte();
        const size = this.i32();
        this.checkSize(size, bytesMinOf(elementType));
        for (let i = 0; i < size; i++) this.skip(elementType, depth + 1);
        return;
      }
      case WireType.map: {
        const keyType = this.byte();
        const valueType = this.byte();
        const size = this.i32();
        this.checkSize(size, bytesMinOf(keyType) + bytesMinOf(valueType));
        for (let i = 0; i < size; i++) {
          this.skip(keyType, depth + 1);
          this.skip(valueType, depth + 1);
        }
        return;
      }
      default: {
        const bytes = bytesMinOf(type);
        if (bytes === 0) throw this.malformed(`${type} is not a wire type`);
        this.take(bytes);
      }
    }
  }

  /** Advances by `bytes`, and returns the position before them. */
  protected take(bytes: number): number {
    const at = this.at;
    if (bytes > this.end - at) throw this.malformed('the frame ends in the middle of a value');
    this.at = at + bytes;
    return at;
  }

  protected checkSize(size: number, elementBytesMin: number): void {
    if (size < 0 || size * Math.max(elementBytesMin, 1) > this.remaining) {
      throw this.malformed(`invalid size ${size} with ${this.remaining} bytes left`);
    }
  }
}

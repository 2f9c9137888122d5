import { lossyTextOf } from '../../base/byte-codec.js';

/* A table-driven codec for the subset of Protocol Buffers (proto3) that ReSqlite uses. */

/** The types of fields, by their numbers in descriptors. */
const TYPES = { int64: 3, int32: 5, bool: 8, string: 9, message: 11, bytes: 12, uint32: 13 } as const;
type TypeName = Exclude<keyof typeof TYPES, 'message'>;

export interface Field {
  readonly number: number;
  /** A scalar type, or the message that the field holds. */
  readonly type: TypeName | Message;
  readonly isRepeated?: boolean;
  /** The name of the `oneof` that the field belongs to. */
  readonly oneof?: string;
}

export interface Message {
  /** The full name, with its package. */
  readonly name: string;
  readonly fields: Readonly<Record<string, Field>>;
}

/** The content of a message, by the names of its fields. A field that is absent has the default of its type. */
export interface Content {
  readonly [name: string]: Value | readonly Value[] | undefined;
}
type Value = number | string | boolean | Uint8Array | Content;

const VARINT = 0;
const FIXED_64 = 1;
const DELIMITED = 2;
const FIXED_32 = 5;

/** Thrown for a malformed message. */
export class ProtobufError extends Error {}

export function numberOf({ type }: Field): number {
  return TYPES[typeof type === 'string' ? type : 'message'];
}

export function encode({ fields }: Message, content: Content): Buffer {
  const parts: Uint8Array[] = [];
  for (const [name, field] of Object.entries(fields)) {
    const given = content[name];
    if (given === undefined) continue;
    const values = Array.isArray(given) ? (given as readonly Value[]) : [given as Value];
    for (const value of values) {
      if (typeof value === 'number' || typeof value === 'boolean') {
        parts.push(varint((field.number << 3) | VARINT), varint(Number(value)));
        continue;
      }
      const bytes =
        typeof field.type === 'string' ? Buffer.from(value as string) : encode(field.type, value as Content);
      parts.push(varint((field.number << 3) | DELIMITED), varint(bytes.length), bytes);
    }
  }
  return Buffer.concat(parts);
}

/** Decodes a message, skipping unknown fields. */
export function decode({ fields }: Message, bytes: Uint8Array): Content {
  const content: Record<string, Value | readonly Value[]> = {};
  const byNumber = new Map(Object.entries(fields).map(([name, field]) => [field.number, { name, field }]));
  const reader = new Reader(bytes);
  while (!reader.isAtEnd) {
    const tag = reader.varint();
    const [form, known] = [tag & 7, byNumber.get(Math.floor(tag / 8))];
    const value = readValue(reader, form, known?.field.type);
    if (known === undefined) continue;
    if (value === null) throw new ProtobufError(`the field ${known.name} has another type`);
    const before = content[known.name];
    content[known.name] = known.field.isRepeated ? [...((before as readonly Value[]) ?? []), value] : value;
  }
  return content;
}

/** Reads the value of a field. Returns null on a type mismatch. */
function readValue(reader: Reader, form: number, type: Field['type'] | undefined): Value | null {
  switch (form) {
    case VARINT: {
      const value = reader.varint();
      if (type === 'bool') return value !== 0;
      return type === 'int32' || type === 'int64' || type === 'uint32' ? value : null;
    }
    case DELIMITED: {
      const bytes = reader.take(reader.varint());
      if (type === 'string') return lossyTextOf(bytes);
      if (type === 'bytes') return bytes;
      return typeof type === 'object' ? decode(type, bytes) : null;
    }
    case FIXED_64:
    case FIXED_32:
      reader.take(form === FIXED_64 ? 8 : 4);
      return null;
    default:
      throw new ProtobufError(`the message has a field of the unknown form ${form}`);
  }
}

function varint(number: number): Uint8Array {
  const bytes: number[] = [];
  // Negative numbers are written as 64 bits.
  for (let left = BigInt.asUintN(64, BigInt(number)); ; left >>= 7n) {
    if (left < 128n) return Uint8Array.of(...bytes, Number(left));
    bytes.push(Number(left & 127n) | 128);
  }
}

class Reader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  varint(): number {
    let value = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const byte = this.take(1)[0] as number;
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return Number(BigInt.asIntN(64, value));
    }
    throw new ProtobufError('the message has a number of more than 64 bits');
  }

  take(length: number): Uint8Array {
    if (length < 0 || length > this.#bytes.length - this.#at) throw new ProtobufError('the message ends too early');
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at);
  }
}

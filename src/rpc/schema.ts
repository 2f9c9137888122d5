import { utf8Length } from '../base/byte-codec.js';
import { hasControlCharacter } from '../base/checks.js';
import { type ErrorCode, isErrorCode } from '../base/errors.js';
import { type ClientId, incarnationOf, type Origin, originOf, type ReplicaId, replicaIdOf } from '../base/ids.js';
import { ARCHIVE_KEYS, DEFAULT_LIMITS } from '../base/limits.js';
import { assert } from '../base/outcome.js';
import { type AcceptStamp, VersionVector } from '../kv/core/write.js';
import { LIST_SIZE_MAX } from '../net/limits.js';
import { type BinaryReader, type BinaryWriter, FieldError, located, malformed, STOP, WireType } from '../net/thrift.js';
import { tabular } from './table-codec.js';

/** Encodes one type of value. In both directions it throws a FieldError for anything that is not such a value. */
export interface Codec<T> {
  /** The type in barista.thrift. Tests compare the two. */
  readonly shape: Shape;
  readonly wireType: number;
  read(reader: BinaryReader): T;
  write(writer: BinaryWriter, value: T): void;
}

export type Shape =
  | { readonly kind: 'bool' | 'i32' | 'i64' | 'double' | 'string' | 'binary' }
  | { readonly kind: 'enum'; readonly name: string; readonly members: Readonly<Record<string, number>> }
  | { readonly kind: 'list'; readonly of: Shape }
  | { readonly kind: 'struct' | 'union'; readonly name: string; readonly fields: readonly FieldShape[] };

export interface FieldShape {
  readonly id: number;
  readonly name: string;
  readonly required: boolean;
  readonly shape: Shape;
}

export const bool: Codec<boolean> = {
  shape: { kind: 'bool' },
  wireType: WireType.bool,
  read: (reader) => reader.bool(),
  write: (writer, value) => writer.bool(value),
};

/** A codec for another type that is encoded as `inner` is. */
export function mapped<Inner, T>(
  inner: Codec<Inner>,
  decode: (value: Inner) => T,
  encode: (value: T) => Inner,
): Codec<T> {
  return {
    shape: inner.shape,
    wireType: inner.wireType,
    read: (reader) => decode(inner.read(reader)),
    write: (writer, value) => inner.write(writer, encode(value)),
  };
}

export function list<T>(element: Codec<T>, sizeMax?: number): Codec<readonly T[]> {
  return {
    shape: { kind: 'list', of: element.shape },
    wireType: WireType.list,
    read: (reader) => {
      const size = reader.list(element.wireType, sizeMax);
      const values: T[] = [];
      try {
        while (values.length < size) values.push(element.read(reader));
      } catch (thrown) {
        throw located(thrown, `[${values.length}]`);
      }
      return values;
    },
    write: (writer, values) => {
      writer.list(element.wireType, values.length, sizeMax);
      let index = 0;
      try {
        for (; index < values.length; index++) element.write(writer, values[index] as T);
      } catch (thrown) {
        throw located(thrown, `[${index}]`);
      }
    },
  };
}

/** An enum of barista.thrift. `members` maps each of our words to its name and number there. */
export function enumeration<T extends string>(
  name: string,
  members: Readonly<Record<T, readonly [name: string, value: number]>>,
): Codec<T> {
  const words = new Map<number, T>();
  const numbers = new Map<T, number>();
  const shape: Record<string, number> = {};
  for (const word of Object.keys(members) as T[]) {
    const [member, value] = members[word];
    words.set(value, word);
    numbers.set(word, value);
    shape[member] = value;
  }
  return {
    shape: { kind: 'enum', name, members: shape },
    wireType: WireType.i32,
    read: (reader) => {
      const value = reader.i32();
      const word = words.get(value);
      if (word === undefined) throw malformed(`${value} is not a ${name}`);
      return word;
    },
    write: (writer, word) => {
      const value = numbers.get(word);
      assert(value !== undefined, `${word} is not a ${name}`);
      writer.i32(value);
    },
  };
}

interface Field<T> {
  readonly id: number;
  readonly name: string;
  readonly required: boolean;
  readonly codec: Codec<unknown>;
  /** Returns the field's value in a T; null if it is not set. */
  readonly get: (value: T) => unknown;
}

/**
 * Describes a struct field by field, in the order of barista.thrift: the encoding of each field, and its place in our
 * type. `build` makes our value from the fields directly, without an object in between.
 */
export function structOf<T>(name: string): StructBuilder<T, []> {
  return new StructBuilder(name, []);
}

class StructBuilder<T, Values extends readonly unknown[]> {
  readonly #name: string;
  readonly #fields: readonly Field<T>[];

  constructor(name: string, fields: readonly Field<T>[]) {
    this.#name = name;
    this.#fields = fields;
  }

  required<V>(id: number, name: string, codec: Codec<V>, get: (value: T) => V): StructBuilder<T, [...Values, V]> {
    return this.#with({ id, name, required: true, codec, get });
  }

  /** Adds a field that is null if it is not set. */
  optional<V>(
    id: number,
    name: string,
    codec: Codec<V>,
    get: (value: T) => V | null,
  ): StructBuilder<T, [...Values, V | null]> {
    return this.#with({ id, name, required: false, codec, get });
  }

  build(make: (...values: Values) => T): Codec<T> {
    return struct(this.#name, this.#fields, make as (...values: readonly unknown[]) => T);
  }

  #with<Next extends readonly unknown[]>(field: Field<T>): StructBuilder<T, Next> {
    return new StructBuilder(this.#name, [...this.#fields, field]);
  }
}

function struct<T>(name: string, fields: readonly Field<T>[], make: (...values: readonly unknown[]) => T): Codec<T> {
  const count = fields.length;
  const unset: readonly unknown[] = fields.map(() => null);
  assert(count < 32, `${name} has more fields than there are bits`);
  const indexOf = indexById(fields);
  const requiredBits = fields.reduce((bits, field, index) => (field.required ? bits | (1 << index) : bits), 0);

  const read = (reader: BinaryReader): T => {
    const values = unset.slice();
    let setBits = 0;
    let index = 0;
    try {
      for (let type = reader.byte(); type !== STOP; type = reader.byte()) {
        const id = reader.i16();
        // Writers keep the order of barista.thrift, so the next field is nearly always the expected one.
        if (fields[index]?.id !== id) index = indexOf(id);
        const field = fields[index];
        if (field === undefined) {
          reader.skip(type);
          continue;
        }
        const bit = 1 << index;
        checkField(type, field.codec.wireType, (setBits & bit) !== 0);
        setBits |= bit;
        values[index] = field.codec.read(reader);
        index++;
      }
    } catch (thrown) {
      throw located(thrown, stepTo(fields[index]));
    }
    if ((setBits & requiredBits) !== requiredBits) {
      const missing = fields.find((field, i) => field.required && (setBits & (1 << i)) === 0);
      throw malformed('a required field is missing').within(stepTo(missing));
    }
    return make(...values);
  };

  const write = (writer: BinaryWriter, value: T): void => {
    let index = 0;
    try {
      for (; index < count; index++) {
        const field = fields[index] as Field<T>;
        const part = field.get(value);
        if (part === null) continue;
        writer.field(field.codec.wireType, field.id);
        field.codec.write(writer, part);
      }
    } catch (thrown) {
      throw located(thrown, stepTo(fields[index]));
    }
    writer.stop();
  };

  return { shape: { kind: 'struct', name, fields: fields.map(shapeOf) }, wireType: WireType.struct, read, write };
}

interface Arm<T> {
  readonly id: number;
  readonly name: string;
  readonly codec: Codec<T>;
  readonly is: (value: T) => boolean;
}

/** Describes a union, of which exactly one field is set, one field at a time. */
export function unionOf<T>(name: string): UnionBuilder<T> {
  return new UnionBuilder(name, []);
}

class UnionBuilder<T> {
  readonly #name: string;
  readonly #arms: readonly Arm<T>[];

  constructor(name: string, arms: readonly Arm<T>[]) {
    this.#name = name;
    this.#arms = arms;
  }

  arm<A extends T>(id: number, name: string, codec: Codec<A>, is: (value: T) => value is A): UnionBuilder<T> {
    // This cast is safe, because the codec writes only values for which `is` holds.
    return new UnionBuilder(this.#name, [...this.#arms, { id, name, codec: codec as unknown as Codec<T>, is }]);
  }

  build(): Codec<T> {
    return union(this.#name, this.#arms);
  }
}

function union<T>(name: string, arms: readonly Arm<T>[]): Codec<T> {
  const indexOf = indexById(arms);

  const read = (reader: BinaryReader): T => {
    const type = reader.byte();
    if (type === STOP) throw malformed(`a ${name} with no field set`);
    const id = reader.i16();
    const arm = arms[indexOf(id)];
    if (arm === undefined) throw malformed(`field ${id} of ${name} is not known here`);
    let value: T;
    try {
      checkField(type, arm.codec.wireType, false);
      value = arm.codec.read(reader);
    } catch (thrown) {
      throw located(thrown, `.${arm.name}`);
    }
    if (reader.byte() !== STOP) throw malformed(`a ${name} with more than one field set`);
    return value;
  };

  const write = (writer: BinaryWriter, value: T): void => {
    let index = 0;
    while (index < arms.length && arms[index]?.is(value) === false) index++;
    const arm = arms[index];
    assert(arm !== undefined, `no field of ${name} for this value`);
    writer.field(arm.codec.wireType, arm.id);
    try {
      arm.codec.write(writer, value);
    } catch (thrown) {
      throw located(thrown, `.${arm.name}`);
    }
    writer.stop();
  };

  const fields = arms.map((arm) => shapeOf({ ...arm, required: false }));
  return { shape: { kind: 'union', name, fields }, wireType: WireType.struct, read, write };
}

function shapeOf(field: Pick<Field<never>, 'id' | 'name' | 'required'> & { codec: { shape: Shape } }): FieldShape {
  return { id: field.id, name: field.name, required: field.required, shape: field.codec.shape };
}

/** The step of a path to a field; empty beyond the last field. */
function stepTo(field: { readonly name: string } | undefined): string {
  return field === undefined ? '' : `.${field.name}`;
}

/** Finds the position of the field with this id; it is beyond the end if there is none. */
function indexById(fields: readonly { readonly id: number }[]): (id: number) => number {
  return (id) => {
    let index = 0;
    while (index < fields.length && fields[index]?.id !== id) index++;
    return index;
  };
}

function checkField(type: number, expected: number, seen: boolean): void {
  if (type !== expected) throw malformed(`wire type ${type}, expected ${expected}`);
  if (seen) throw malformed('the field stands here twice');
}

const KEPT_MAX = 8;
const KEPT_BYTES_MAX = 64;

interface Kept<T> {
  readonly value: T;
  readonly bytes: Uint8Array;
}

/**
 * Caches the encoding of values that recur often, such as the ids of writers. A value that arrived recently is not
 * decoded again, and one that was sent recently is not encoded again. Values must be comparable with `===`, and the
 * encoding of a value must show its own end.
 */
export function recurring<T>(inner: Codec<T>): Codec<T> {
  const received = new Recent<T>();
  const sent = new Recent<T>();
  return {
    shape: inner.shape,
    wireType: inner.wireType,
    read: (reader) => {
      const known = received.next(reader);
      if (known !== null) return known.value;
      const start = reader.position;
      const value = inner.read(reader);
      received.keep(value, reader.viewAt(start, reader.position - start));
      return value;
    },
    write: (writer, value) => {
      const known = sent.of(value);
      if (known !== null) return writer.raw(known.bytes);
      const start = writer.length;
      inner.write(writer, value);
      sent.keep(value, writer.since(start));
    },
  };
}

/** The last few values with their encodings. */
class Recent<T> {
  readonly #kept: Kept<T>[] = [];
  #oldest = 0;

  /** Skips and returns the cached value that comes next; null if none of them does. */
  next(reader: BinaryReader): Kept<T> | null {
    const kept = this.#kept;
    for (let i = 0; i < kept.length; i++) {
      const one = kept[i] as Kept<T>;
      if (reader.passes(one.bytes)) return one;
    }
    return null;
  }

  of(value: T): Kept<T> | null {
    const kept = this.#kept;
    for (let i = 0; i < kept.length; i++) {
      const one = kept[i] as Kept<T>;
      if (one.value === value) return one;
    }
    return null;
  }

  keep(value: T, bytes: Uint8Array): void {
    if (bytes.length > KEPT_BYTES_MAX) return;
    this.#kept[this.#oldest] = { value, bytes: new Uint8Array(bytes) };
    this.#oldest = (this.#oldest + 1) % KEPT_MAX;
  }
}

/*
 * The scalars of barista.thrift with their limits. Every value is checked here, both when it arrives and when it is
 * sent, so no other module need check an id, a key, a value or a time again.
 */

interface TextRules {
  readonly bytesMin: number;
  readonly bytesMax: number;
  /** The code of the error for a text that breaks the rules. */
  readonly code: ErrorCode;
  readonly controlCharacters: boolean;
}

function textOf({ bytesMin, bytesMax, code, controlCharacters }: TextRules): Codec<string> {
  const checkLength = (bytes: number): void => {
    if (bytes < bytesMin || bytes > bytesMax) {
      throw new FieldError(code, `${bytes} bytes, where ${bytesMin} to ${bytesMax} are allowed`);
    }
  };
  const checkCharacters = (text: string): void => {
    if (!controlCharacters && hasControlCharacter(text)) throw new FieldError(code, 'it holds a control character');
  };
  return {
    shape: { kind: 'string' },
    wireType: WireType.string,
    read: (reader) => {
      const length = reader.length();
      checkLength(length);
      const text = reader.text(length);
      if (text === null) throw new FieldError(code, 'it is not UTF-8');
      if (code === 'ERR_INVALID_KEY' && text.startsWith(ARCHIVE_KEYS)) throw new FieldError(code, 'it is reserved');
      checkCharacters(text);
      return text;
    },
    write: (writer, text) => {
      const length = utf8Length(text);
      if (length < 0) throw new FieldError(code, 'it holds a lone surrogate, which has no UTF-8 form');
      checkLength(length);
      checkCharacters(text);
      writer.text(text, length);
    },
  };
}

const id = textOf({
  bytesMin: 1,
  bytesMax: DEFAULT_LIMITS.idBytesMax,
  code: 'ERR_INVALID_ID',
  controlCharacters: false,
});

// The brands are justified because `id` checks the text.
export const clientId = recurring(id as Codec<ClientId>);
export const replicaId = id as Codec<ReplicaId>;
export const clusterName: Codec<string> = id;

export const key: Codec<string> = textOf({
  bytesMin: 1,
  bytesMax: DEFAULT_LIMITS.keyBytesMax,
  code: 'ERR_INVALID_KEY',
  controlCharacters: true,
});

/** A key, or nothing where all keys are meant. */
export const keyPrefix: Codec<string> = textOf({
  bytesMin: 0,
  bytesMax: DEFAULT_LIMITS.keyBytesMax,
  code: 'ERR_INVALID_KEY',
  controlCharacters: true,
});

/** A member of a set. */
export const member: Codec<string> = textOf({
  bytesMin: 0,
  bytesMax: DEFAULT_LIMITS.memberBytesMax,
  code: 'ERR_INVALID_VALUE',
  controlCharacters: true,
});

/** The name of a merge procedure. Its form is checked together with its operation. */
export const procedureName: Codec<string> = textOf({
  bytesMin: 1,
  bytesMax: 256,
  code: 'ERR_INVALID_VALUE',
  controlCharacters: false,
});

/** The token of a user. No message repeats it. */
export const token: Codec<string> = textOf({
  bytesMin: 1,
  bytesMax: 512,
  code: 'ERR_DENIED',
  controlCharacters: false,
});

/** The longest name that the domain name system allows. */
export const host: Codec<string> = textOf({
  bytesMin: 1,
  bytesMax: 255,
  code: 'ERR_PROTOCOL',
  controlCharacters: false,
});

/** A replica's id, or its address as HOST:PORT. */
export const peerName: Codec<string> = textOf({
  bytesMin: 1,
  bytesMax: 263,
  code: 'ERR_PROTOCOL',
  controlCharacters: false,
});

/** A text for people. One of ours that is too long or not well-formed is cut and repaired instead of refused. */
export const message: Codec<string> = mapped(
  textOf({ bytesMin: 0, bytesMax: 64 * 1024, code: 'ERR_PROTOCOL', controlCharacters: true }),
  (text) => text,
  (text) => Buffer.from(text.slice(0, 16 * 1024)).toString(),
);

/** The code of an error as it is sent. An unknown one comes from a newer version. */
export const errorCodeText: Codec<string> = textOf({
  bytesMin: 0,
  bytesMax: 256,
  code: 'ERR_PROTOCOL',
  controlCharacters: true,
});

export const errorCode: Codec<ErrorCode> = mapped(
  errorCodeText,
  (text) => (isErrorCode(text) ? text : 'ERR_PROTOCOL'),
  (code) => code,
);

/** Bytes without a limit of their own: a frame has one. */
export const bytes: Codec<Uint8Array> = {
  shape: { kind: 'binary' },
  wireType: WireType.string,
  read: (reader) => reader.bytes(reader.length()),
  write: (writer, value) => writer.bytes(value),
};

export const value: Codec<Uint8Array> = {
  shape: { kind: 'binary' },
  wireType: WireType.string,
  read: (reader) => {
    const length = reader.length();
    checkValueLength(length);
    return reader.bytes(length);
  },
  write: (writer, bytes) => {
    checkValueLength(bytes.length);
    writer.bytes(bytes);
  },
};

function checkValueLength(bytes: number): void {
  if (bytes > DEFAULT_LIMITS.valueBytesMax) {
    throw new FieldError('ERR_INVALID_VALUE', `${bytes} bytes, where ${DEFAULT_LIMITS.valueBytesMax} are allowed`);
  }
}

function timeFrom(min: number): Codec<number> {
  const check = (time: number): number => {
    if (!Number.isSafeInteger(time) || time < min) {
      throw new FieldError('ERR_INVALID_TIME', `not a whole number from ${min} to 2^53 - 1`);
    }
    return time;
  };
  return {
    shape: { kind: 'i64' },
    wireType: WireType.i64,
    read: (reader) => check(reader.i64()),
    write: (writer, time) => writer.i64(check(time)),
  };
}

export const time: Codec<number> = timeFrom(0);
export const incarnation: Codec<number> = timeFrom(1);

/** A whole number within 2^53 - 1. */
export const integer: Codec<number> = {
  shape: { kind: 'i64' },
  wireType: WireType.i64,
  read: (reader) => checkInteger(reader.i64()),
  write: (writer, number) => writer.i64(checkInteger(number)),
};

function checkInteger(number: number): number {
  if (Number.isSafeInteger(number)) return number;
  throw new FieldError('ERR_INVALID_VALUE', 'not a whole number within 2^53 - 1');
}

function i32From(min: number, max = 0x7fff_ffff): Codec<number> {
  const check = (number: number): number => {
    if (!Number.isInteger(number) || number < min || number > max) {
      throw malformed(`${number} is not a whole number from ${min} to ${max}`);
    }
    return number;
  };
  return {
    shape: { kind: 'i32' },
    wireType: WireType.i32,
    read: (reader) => check(reader.i32()),
    write: (writer, number) => writer.i32(check(number)),
  };
}

/** Any number is valid, so that a mismatch is found where versions are compared. */
export const protocolVersion: Codec<number> = i32From(-0x8000_0000);
export const port: Codec<number> = i32From(1, 65_535);
export const bytesMax: Codec<number> = i32From(1);
export const hops: Codec<number> = i32From(1, 16);
export const exceptionType: Codec<number> = i32From(-0x8000_0000);
export const milliseconds: Codec<number> = i32From(0);
export const count: Codec<number> = i32From(0);
/** The number of elements that a reply may have. A number above the limit of lists means that limit. */
export const elementsMax: Codec<number> = mapped(
  i32From(1),
  (count) => Math.min(count, LIST_SIZE_MAX),
  (count) => count,
);

export const origin: Codec<Origin> = recurring(
  structOf<Origin>('Origin')
    .required(1, 'id', replicaId, replicaIdOf)
    .required(2, 'incarnation', incarnation, incarnationOf)
    .build(originOf),
);

export const acceptStamp: Codec<AcceptStamp> = structOf<AcceptStamp>('AcceptStamp')
  .required(1, 'acceptTime', time, (stamp) => stamp.acceptTime)
  .required(2, 'origin', origin, (stamp) => stamp.origin)
  .build((acceptTime, from) => ({ origin: from, acceptTime }));

const vectorEntry = structOf<readonly [Origin, number]>('VectorEntry')
  .required(1, 'origin', origin, ([from]) => from)
  .required(2, 'acceptTime', time, ([, acceptTime]) => acceptTime)
  .build((from, acceptTime) => [from, acceptTime]);

const wholeVector: Codec<VersionVector> = mapped(
  list(vectorEntry),
  (entries) => {
    const vector = new VersionVector(entries);
    if (vector.size !== entries.length) throw malformed('an origin stands in the vector twice');
    return vector;
  },
  (vector) => [...vector.entries()],
);

export const versionVector: Codec<VersionVector> = tabular(wholeVector, {
  kind: 'vector',
  size: (vector) => vector.size,
  origins: (vector) => Array.from(vector.entries(), ([from]) => from),
  cells: (vector) => Array.from(vector.entries(), ([, acceptTime]) => acceptTime),
  value: ({ origins, cells }) => new VersionVector(origins.map((from, row) => [from, cells[row] as number])),
});

export type Missing = { readonly kind: 'missing'; readonly missing: VersionVector };

export const missingReply: Codec<Missing> = structOf<Missing>('MissingReply')
  .required(1, 'missing', versionVector, (reply) => reply.missing)
  .build((missing) => ({ kind: 'missing', missing }));

/** The fields that are not null. */
export function present({
  basis,
  expires,
  endsAt = null,
}: {
  readonly basis: VersionVector | null;
  readonly expires: number | null;
  readonly endsAt?: number | null;
}) {
  return {
    ...(basis === null ? {} : { basis }),
    ...(expires === null ? {} : { expires }),
    ...(endsAt === null ? {} : { endsAt }),
  };
}

import { assert } from '../base/outcome.js';
import { STOP, WireType } from '../base/thrift-types.js';
import { located, malformed } from '../net/field-error.js';
import type { BinaryReader, BinaryWriter } from '../net/thrift.js';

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

/** An enum of barista.thrift. `members` maps each of our values to its Thrift name and number. */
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

/** The names of the properties of T whose values are of type V. */
type NameOf<T, V> = { [K in keyof T]-?: T[K] extends V ? K : never }[keyof T] & string;

/**
 * Describes a struct field by field, in the order of barista.thrift: each field's codec, and its getter on our type.
 * `build` constructs our value directly from the fields, without an intermediate object.
 *
 * The default getter reads the property of the field's name. Its computed key makes encoding about a tenth slower, so
 * writes, reads, pulls and the elements of long lists spell out their getters.
 */
export function structOf<T>(name: string): StructBuilder<T, []> {
  return new StructBuilder(name, []);
}

/**
 * Describes a struct that has one field for each property of T, in the order of barista.thrift. Properties are accessed
 * by computed keys, which is slower than `structOf`: use that for puts, gets, pulls and the elements of long lists.
 */
export function recordOf<T>(name: string, properties: Properties<T, keyof T>): Codec<T> {
  return structOf<T>(name).buildWith(properties, () => ({}) as Omit<T, keyof T>);
}

/** A field that maps to one property. On the wire side null means unset; a decoded undefined omits the property. */
export interface Property<Decoded, Encoded = Decoded> {
  readonly id: number;
  /** The name in barista.thrift; undefined if it is that of the property. */
  readonly name: string | undefined;
  readonly required: boolean;
  readonly codec: Codec<unknown>;
  readonly toWire: (value: Encoded) => unknown;
  readonly fromWire: (field: never) => Decoded;
}

type Properties<T, Key extends keyof T> = { readonly [K in Key]-?: Property<T[K]> };

export function required<V>(id: number, codec: Codec<V>, name?: string): Property<V> {
  return { id, name, required: true, codec, toWire: (value) => value, fromWire: (field) => field };
}

/** An optional field whose property is null if it is unset. */
export function nullable<V>(id: number, codec: Codec<V>, name?: string): Property<V | null> {
  return { id, name, required: false, codec, toWire: (value) => value, fromWire: (field) => field };
}

/** An optional field whose property is absent if it is unset. */
export function optional<V>(id: number, codec: Codec<V>, name?: string): Property<V | undefined> {
  const fromWire = (field: V | null): V | undefined => field ?? undefined;
  return { id, name, required: false, codec, toWire: (value) => value ?? null, fromWire };
}

/** An optional boolean that is sent, and present after decoding, only if it is true. */
export function flag(id: number, name?: string): Property<true | undefined, boolean | undefined> {
  const fromWire = (field: boolean | null): true | undefined => field || undefined;
  return { id, name, required: false, codec: bool, toWire: (value) => value || null, fromWire };
}

class StructBuilder<T, Values extends readonly unknown[]> {
  readonly #name: string;
  readonly #fields: readonly Field<T>[];

  constructor(name: string, fields: readonly Field<T>[]) {
    this.#name = name;
    this.#fields = fields;
  }

  required<V>(id: number, name: NameOf<T, NoInfer<V>>, codec: Codec<V>): StructBuilder<T, [...Values, V]>;
  required<V>(id: number, name: string, codec: Codec<V>, get: (value: T) => V): StructBuilder<T, [...Values, V]>;
  required<V>(id: number, name: string, codec: Codec<V>, get?: (value: T) => V): StructBuilder<T, [...Values, V]> {
    return this.#with({ id, name, required: true, codec, get: get ?? ((value) => value[name as keyof T]) });
  }

  /** Adds a field that is decoded as null if it is not set. A property that is null or absent leaves it unset. */
  optional<V>(
    id: number,
    name: NameOf<T, NoInfer<V> | null | undefined>,
    codec: Codec<V>,
  ): StructBuilder<T, [...Values, V | null]>;
  optional<V>(
    id: number,
    name: string,
    codec: Codec<V>,
    get: (value: T) => V | null,
  ): StructBuilder<T, [...Values, V | null]>;
  optional<V>(
    id: number,
    name: string,
    codec: Codec<V>,
    get?: (value: T) => V | null,
  ): StructBuilder<T, [...Values, V | null]> {
    return this.#with({ id, name, required: false, codec, get: get ?? ((value) => value[name as keyof T] ?? null) });
  }

  build(make: (...values: Values) => T): Codec<T> {
    return struct(this.#name, this.#fields, make as (...values: readonly unknown[]) => T);
  }

  /**
   * Like `build`, but appends `properties` as further fields. `make` returns a new object without them, to which they are
   * then assigned.
   */
  buildWith<Key extends keyof T>(properties: Properties<T, Key>, make: (...values: Values) => Omit<T, Key>): Codec<T> {
    const entries = Object.entries(properties) as [keyof T & string, Property<unknown>][];
    const appended = entries.map(([key, { id, name = key, required, codec, toWire }]): Field<T> => {
      return { id, name, required, codec, get: (value) => toWire(value[key]) };
    });
    const first = this.#fields.length;
    return struct(this.#name, [...this.#fields, ...appended], (...values) => {
      const value = make(...(values as Values)) as Record<keyof T, unknown>;
      for (let i = 0; i < entries.length; i++) {
        const entry = entries[i] as (typeof entries)[number];
        const decoded = entry[1].fromWire(values[first + i] as never);
        if (decoded !== undefined) value[entry[0]] = decoded;
      }
      return value as T;
    });
  }

  #with<Next extends readonly unknown[]>(field: Field<T>): StructBuilder<T, Next> {
    return new StructBuilder(this.#name, [...this.#fields, field]);
  }
}

function struct<T>(name: string, fields: readonly Field<T>[], make: (...values: readonly unknown[]) => T): Codec<T> {
  const count = fields.length;
  const unset: readonly unknown[] = fields.map(() => null);
  assert(count < 32, `${name} has more than 31 fields`);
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
export function unionOf<T>(name: string): UnionBuilder<T, KindOf<T>> {
  return new UnionBuilder(name, []);
}

type KindOf<T> = T extends { readonly kind: infer Kind } ? Kind : never;

/** `Missing` are the kinds of `T` that have no field yet. */
class UnionBuilder<T, Missing> {
  readonly #name: string;
  readonly #arms: readonly Arm<T>[];

  constructor(name: string, arms: readonly Arm<T>[]) {
    this.#name = name;
    this.#arms = arms;
  }

  arm<A extends T>(
    id: number,
    name: string,
    codec: Codec<A>,
    is: (value: T) => value is A,
  ): UnionBuilder<T, Exclude<Missing, KindOf<A>>> {
    // This cast is safe, because the codec writes only values for which `is` holds.
    return new UnionBuilder(this.#name, [...this.#arms, { id, name, codec: codec as unknown as Codec<T>, is }]);
  }

  /** The call does not compile while a kind has no field. */
  build(..._missing: [Missing] extends [never] ? [] : [kindWithoutField: Missing]): Codec<T> {
    return union(this.#name, this.#arms);
  }
}

function union<T>(name: string, arms: readonly Arm<T>[]): Codec<T> {
  const indexOf = indexById(arms);

  const read = (reader: BinaryReader): T => {
    const type = reader.byte();
    if (type === STOP) throw malformed(`${name} has no field set`);
    const id = reader.i16();
    const arm = arms[indexOf(id)];
    if (arm === undefined) throw malformed(`unknown field ${id} in ${name}`);
    let value: T;
    try {
      checkField(type, arm.codec.wireType, false);
      value = arm.codec.read(reader);
    } catch (thrown) {
      throw located(thrown, `.${arm.name}`);
    }
    if (reader.byte() !== STOP) throw malformed(`${name} has more than one field set`);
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

/** The path segment for a field; empty if there is none. */
function stepTo(field: { readonly name: string } | undefined): string {
  return field === undefined ? '' : `.${field.name}`;
}

/** Returns a function that finds a field's index by id, or the array length if there is none. */
function indexById(fields: readonly { readonly id: number }[]): (id: number) => number {
  return (id) => {
    let index = 0;
    while (index < fields.length && fields[index]?.id !== id) index++;
    return index;
  };
}

function checkField(type: number, expected: number, seen: boolean): void {
  if (type !== expected) throw malformed(`wire type ${type}, expected ${expected}`);
  if (seen) throw malformed('duplicate field');
}

const KEPT_MAX = 8;
const KEPT_BYTES_MAX = 64;

interface Kept<T> {
  readonly value: T;
  readonly bytes: Uint8Array;
}

/**
 * Caches the encoding of frequently recurring values, such as writer ids, in both directions. Values must be comparable
 * with `===`, and their encoding must be self-delimiting.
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
      if (reader.skipIfNext(one.bytes)) return one;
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

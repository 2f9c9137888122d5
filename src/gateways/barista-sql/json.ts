import { setImmediate as nextTurn } from 'node:timers/promises';
import { STOP, WireType } from '../../base/thrift-types.js';
import { malformed } from '../../net/field-error.js';
import { BinaryReader, BinaryWriter, VERSION_1 } from '../../net/thrift.js';
import type { Head } from './calls.js';

/*
 * Translates between Thrift's JSON protocol and the binary protocol that the rest of the service uses. JSON encodes
 * binary data as base64, indistinguishable from other strings, so the binary fields must be known.
 */

const VERSION = 1;
/** Matches the start of a message: version, method, type and sequence id. */
const HEAD = /^\[\s*\d+\s*,\s*"(\w+)"\s*,\s*\d+\s*,\s*(-?\d+)/;
const HEAD_LENGTH_MAX = 200;
/** The field id of query_params, the only binary data in a call. */
const PARAMETERS = 3;
/** The field id of `tuples` in a ResultSet, the only binary data in a reply. */
const TUPLES = 4;
/** The number of characters translated before yielding to the event loop. */
const PART_LENGTH = 256 * 1024;

const NAMES: readonly (readonly [string, number])[] = [
  ['tf', WireType.bool],
  ['i8', WireType.byte],
  ['i16', WireType.i16],
  ['i32', WireType.i32],
  ['i64', WireType.i64],
  ['dbl', WireType.double],
  ['str', WireType.string],
  ['rec', WireType.struct],
  ['lst', WireType.list],
  ['set', WireType.set],
  ['map', WireType.map],
];
const TYPES = new Map(NAMES);
const NAME_OF = new Map(NAMES.map(([name, type]) => [type, name]));

/** Translates a call from JSON. */
export function callFromJson(bytes: Buffer, bytesMax: number): Buffer {
  let message: unknown;
  try {
    message = JSON.parse(bytes.toString('utf8'));
  } catch {
    throw malformed('this is not JSON');
  }
  const [version, name, type, sequenceId, content] = message as readonly unknown[];
  if (version !== VERSION) throw malformed('this is not the JSON of Thrift');
  const writer = new BinaryWriter(bytesMax);
  writer.i32((VERSION_1 << 16) | numberOf(type));
  writer.text(textOf(name));
  writer.i32(numberOf(sequenceId));
  for (const [id, field] of fieldsOf(content)) {
    // All other arguments are text, including the fields of a connection.
    writeField(writer, id, field, Number(id) === PARAMETERS);
  }
  writer.stop();
  return writer.frames();
}

/** Reads the header of a possibly truncated or invalid message. Returns an empty header on failure. */
export function headOfJson(bytes: Buffer): Head {
  const [, name = '', number = '0'] = HEAD.exec(bytes.toString('latin1', 0, HEAD_LENGTH_MAX)) ?? [];
  return { method: Buffer.from(name), sequenceId: Number(number) | 0 };
}

function writeField(writer: BinaryWriter, id: string, field: unknown, isBinary: boolean): void {
  const [[name, value] = []] = fieldsOf(field);
  const type = TYPES.get(name ?? '');
  if (type === undefined || !/^\d{1,5}$/.test(id)) throw malformed(`field ${id} is not one of Thrift's JSON`);
  writer.field(type, Number(id));
  writeValue(writer, type, value, isBinary);
}

function writeValue(writer: BinaryWriter, type: number, value: unknown, isBinary: boolean): void {
  switch (type) {
    case WireType.bool:
    case WireType.byte:
      return writer.byte(numberOf(value));
    case WireType.i32:
      return writer.i32(numberOf(value));
    case WireType.string:
      return isBinary ? writer.bytes(Buffer.from(textOf(value), 'base64')) : writer.text(textOf(value));
    case WireType.struct:
      for (const [id, field] of fieldsOf(value)) writeField(writer, id, field, isBinary);
      return writer.stop();
    case WireType.list: {
      const [name, size, ...elements] = Array.isArray(value) ? (value as unknown[]) : [];
      const elementType = TYPES.get(`${name}`);
      if (elementType === undefined || size !== elements.length)
        throw malformed('a list that does not say what it holds');
      writer.byte(elementType);
      writer.i32(elements.length);
      for (const element of elements) writeValue(writer, elementType, element, isBinary);
      return;
    }
    default:
      throw malformed(`no argument holds a value of type ${NAME_OF.get(type)}`);
  }
}

function fieldsOf(value: unknown): [string, unknown][] {
  if (typeof value !== 'object' || value === null) throw malformed('a value where an object is expected');
  return Object.entries(value);
}

function numberOf(value: unknown): number {
  if (typeof value !== 'number' || !Number.isInteger(value)) throw malformed('a value where a number is expected');
  return value | 0;
}

function textOf(value: unknown): string {
  if (typeof value !== 'string') throw malformed('a value where text is expected');
  return value;
}

/** Translates a reply to JSON. A long result is translated in chunks, so that it does not block other clients. */
export async function replyToJson(message: Buffer): Promise<Buffer> {
  const reader = new BinaryReader();
  reader.reset(message, 0, message.length);
  const writer = new BinaryWriter(Number.MAX_SAFE_INTEGER);
  let part = '';
  const put = (text: string): void => {
    part += text;
  };
  const flush = (): void => {
    writer.raw(Buffer.from(part));
    part = '';
  };
  /** Writes a struct. The caller writes the value of each field that this yields. */
  function* fields(): Generator<readonly [type: number, id: number]> {
    put('{');
    let comma = '';
    for (let type = reader.byte(); type !== STOP; type = reader.byte()) {
      const id = reader.i16();
      put(`${comma}"${id}":{"${NAME_OF.get(type)}":`);
      yield [type, id];
      put('}');
      comma = ',';
    }
    put('}');
  }
  /** Begins a list, and returns the type and the number of its elements. */
  const list = (): readonly [type: number, size: number] => {
    const type = reader.byte();
    const size = reader.i32();
    put(`["${NAME_OF.get(type)}",${size}`);
    return [type, size];
  };
  const value = (type: number, isBinary: boolean): void => {
    switch (type) {
      case WireType.bool:
        return put(`${reader.byte()}`);
      case WireType.i32:
        return put(`${reader.i32()}`);
      case WireType.double:
        return put(`${reader.view(8).readDoubleBE()}`);
      case WireType.string: {
        const bytes = reader.view(reader.length());
        return put(isBinary ? `"${bytes.toString('base64')}"` : JSON.stringify(bytes.toString('utf8')));
      }
      case WireType.struct:
        for (const [fieldType] of fields()) value(fieldType, isBinary);
        return;
      default: {
        const [elementType, size] = list();
        for (let left = size; left > 0; left--) {
          put(',');
          value(elementType, isBinary);
        }
        return put(']');
      }
    }
  };

  const type = reader.i32() & 0xff;
  const name = JSON.stringify(reader.text(reader.length()));
  put(`[${VERSION},${name},${type},${reader.i32()},`);
  for (const [resultType] of fields()) {
    if (resultType !== WireType.struct) {
      value(resultType, false);
      continue;
    }
    for (const [fieldType, id] of fields()) {
      if (fieldType !== WireType.list || id !== TUPLES) {
        value(fieldType, false);
        continue;
      }
      const [tupleType, size] = list();
      for (let left = size; left > 0; left--) {
        put(',');
        value(tupleType, true);
        if (part.length < PART_LENGTH) continue;
        flush();
        await nextTurn();
      }
      put(']');
    }
  }
  put(']');
  flush();
  return writer.frames();
}

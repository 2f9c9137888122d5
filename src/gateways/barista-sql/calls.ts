import { STOP, WireType } from '../../base/thrift-types.js';
import { malformed } from '../../net/field-error.js';
import {
  BinaryReader,
  BinaryWriter,
  ExceptionType,
  MessageHeader,
  MessageType,
  messageHead,
} from '../../net/thrift.js';
import type { DatabaseError } from './database-error.js';

/* The calls of the service `Barista`, in Thrift's binary protocol. */

const VERSION = 0.1;

/** The methods that require a session. */
const METHODS = [
  'execute_sql',
  'execute_sql_txn',
  'begin_txn',
  'commit_txn',
  'rollback_txn',
  'close_connection',
] as const;
export type MethodName = (typeof METHODS)[number];

/** A struct of string fields. A field that was not sent is absent. */
type Texts<Name extends string> = { readonly [N in Name]?: string };

/** Field names in the order of their ids, from 1. */
const CONNECTION = ['client_id', 'seq_id', 'user', 'database'] as const;
const OPEN = ['client_id', 'seq_id', 'user', 'password', 'database'] as const;
const CONNECT = ['user', 'password', 'database'] as const;

export type Connection = Texts<(typeof CONNECTION)[number]>;
export type ConnectionParams = Texts<(typeof OPEN)[number]>;

/** A call in a session. */
export interface SessionCall {
  readonly name: MethodName;
  readonly connection: Connection;
  /** The statement, and a value for each of its placeholders. Empty for calls without a statement. */
  readonly query: string;
  readonly parameters: readonly Buffer[];
}

export type Call =
  | { readonly name: 'get_version' }
  /** `connect` is the name of `open_connection` in the draft version of the service. */
  | { readonly name: 'open_connection' | 'connect'; readonly params: ConnectionParams }
  | SessionCall;

/** The parts of a call that its reply echoes. */
export interface Head {
  readonly method: Uint8Array;
  readonly sequenceId: number;
}

export interface ReceivedCall extends Head {
  /** Null if there is no such method. */
  readonly call: Call | null;
}

export function readCall(bytes: Buffer): ReceivedCall {
  const reader = new BinaryReader();
  reader.reset(bytes, 0, bytes.length);
  const header = new MessageHeader();
  header.read(reader);
  if (header.type !== MessageType.call) throw malformed(`a message of type ${header.type} where a call is expected`);
  const method = Uint8Array.from(header.methodIn(reader));
  return { method, sequenceId: header.sequenceId, call: readArguments(Buffer.from(method).toString(), reader) };
}

/** Reads the header of a possibly truncated or invalid message. Returns an empty header on failure. */
export function headOf(bytes: Buffer): Head {
  const reader = new BinaryReader();
  reader.reset(bytes, 0, bytes.length);
  const header = new MessageHeader();
  try {
    header.read(reader);
    return { method: Uint8Array.from(header.methodIn(reader)), sequenceId: header.sequenceId };
  } catch {
    return { method: new Uint8Array(), sequenceId: 0 };
  }
}

function readArguments(name: string, reader: BinaryReader): Call | null {
  if (name === 'get_version') return { name };
  if (name === 'open_connection' || name === 'connect') {
    const names: readonly (keyof ConnectionParams)[] = name === 'connect' ? CONNECT : OPEN;
    let params: ConnectionParams = {};
    readFields(reader, (id, type) => {
      if (id !== 1 || type !== WireType.struct) return false;
      params = readTexts(reader, names);
      return true;
    });
    return { name, params };
  }
  const method = METHODS.find((known) => known === name);
  if (method === undefined) return null;
  let connection: Connection = {};
  let query = '';
  const parameters: Buffer[] = [];
  readFields(reader, (id, type) => {
    if (id === 1 && type === WireType.struct) connection = readTexts(reader, CONNECTION);
    else if (id === 2 && type === WireType.string) query = readText(reader);
    else if (id === 3 && type === WireType.list) {
      for (let left = reader.list(WireType.string); left > 0; left--) {
        parameters.push(Buffer.from(reader.bytes(reader.length())));
      }
    } else return false;
    return true;
  });
  return { name: method, connection, query, parameters };
}

/** Reads a struct. `read` returns false for a field that it does not know. */
function readFields(reader: BinaryReader, read: (id: number, type: number) => boolean): void {
  for (let type = reader.byte(); type !== STOP; type = reader.byte()) {
    if (!read(reader.i16(), type)) reader.skip(type);
  }
}

function readTexts<Name extends string>(reader: BinaryReader, names: readonly Name[]): Texts<Name> {
  const texts: { [N in Name]?: string } = {};
  readFields(reader, (id, type) => {
    const name = names[id - 1];
    if (name === undefined || type !== WireType.string) return false;
    texts[name] = readText(reader);
    return true;
  });
  return texts;
}

function readText(reader: BinaryReader): string {
  const text = reader.text(reader.length());
  if (text === null) throw malformed('text that is not UTF-8');
  return text;
}

/** Encodes a call for forwarding to another member. */
export function writeCall({ name, connection, query, parameters }: SessionCall): Buffer {
  const writer = new BinaryWriter(Number.MAX_SAFE_INTEGER);
  writer.raw(messageHead(MessageType.call, Buffer.from(name)));
  writer.i32(0);
  writer.field(WireType.struct, 1);
  writeTexts(writer, CONNECTION, connection);
  if (name === 'execute_sql' || name === 'execute_sql_txn') {
    writer.field(WireType.string, 2);
    writer.text(query);
    writer.field(WireType.list, 3);
    writer.list(WireType.string, parameters.length);
    for (const parameter of parameters) writer.bytes(parameter);
  }
  writer.stop();
  return writer.frames();
}

function writeTexts<Name extends string>(writer: BinaryWriter, names: readonly Name[], texts: Texts<Name>): void {
  for (const [at, name] of names.entries()) {
    const text = texts[name];
    if (text === undefined) continue;
    writer.field(WireType.string, at + 1);
    writer.text(text);
  }
  writer.stop();
}

/** The result of a call, as the fields of its result struct. */
export type Content = Buffer;

/** The content for methods that return nothing. */
export const NOTHING: Content = Buffer.from([STOP]);

export function versionContent(): Content {
  const content = Buffer.alloc(12);
  content.set([WireType.double, 0, 0]);
  content.writeDoubleBE(VERSION, 3);
  return content;
}

export function connectionContent(connection: Connection): Content {
  return contentOf(0, (writer) => writeTexts(writer, CONNECTION, connection));
}

/** A cell is a struct for clients of the draft, and binary data for all others. */
export type CellForm = 'binary' | 'struct';

/** Writes one result row. Throws if the result exceeds the limit of `writer`. */
export function writeTuple(writer: BinaryWriter, cells: readonly (string | Uint8Array)[], form: CellForm): void {
  writer.field(WireType.list, 1);
  writer.list(form === 'struct' ? WireType.struct : WireType.string, cells.length);
  for (const cell of cells) {
    if (form === 'struct') writer.field(WireType.string, 1);
    if (typeof cell === 'string') writer.text(cell);
    else writer.bytes(cell);
    if (form === 'struct') writer.stop();
  }
  writer.stop();
}

/** A ResultSet with tuples from `writeTuple`. C clients use `row_count` as the number of tuples. */
export function resultContent(tuples: Uint8Array, count: number, names: readonly string[]): Content {
  return contentOf(0, (writer) => {
    writer.field(WireType.bool, 1);
    writer.bool(true);
    writer.field(WireType.struct, 2);
    writer.stop();
    writer.field(WireType.i32, 3);
    writer.i32(count);
    writer.field(WireType.list, 4);
    writer.list(WireType.struct, count, count);
    writer.raw(tuples);
    writer.field(WireType.list, 5);
    writer.list(WireType.string, names.length);
    for (const name of names) writer.text(name);
    writer.stop();
  });
}

export function errorContent({ number, message, details }: DatabaseError): Content {
  return contentOf(1, (writer) => {
    writer.field(WireType.i32, 1);
    writer.i32(number);
    writer.field(WireType.string, 2);
    writer.text(message);
    writer.field(WireType.string, 3);
    writer.text(details);
    writer.stop();
  });
}

function contentOf(field: number, write: (writer: BinaryWriter) => void): Content {
  const writer = new BinaryWriter(Number.MAX_SAFE_INTEGER);
  writer.field(WireType.struct, field);
  write(writer);
  writer.stop();
  return writer.frames();
}

export function writeReply(method: Uint8Array, sequenceId: number, content: Content): Buffer {
  return writeMessage(MessageType.reply, method, sequenceId, content);
}

/** Encodes a standard Thrift exception, for a call that could not be dispatched. */
export function writeException(
  method: Uint8Array,
  sequenceId: number,
  type: keyof typeof ExceptionType,
  text: string,
): Buffer {
  const writer = new BinaryWriter(Number.MAX_SAFE_INTEGER);
  writer.field(WireType.string, 1);
  writer.text(text);
  writer.field(WireType.i32, 2);
  writer.i32(ExceptionType[type]);
  writer.stop();
  return writeMessage(MessageType.exception, method, sequenceId, writer.frames());
}

function writeMessage(type: number, method: Uint8Array, sequenceId: number, content: Buffer): Buffer {
  const number = Buffer.alloc(4);
  number.writeInt32BE(sequenceId);
  return Buffer.concat([messageHead(type, method), number, content]);
}

/** Returns the content of the reply to a forwarded call. Throws if the reply is an exception. */
export function readReply(bytes: Buffer): Content {
  const reader = new BinaryReader();
  reader.reset(bytes, 0, bytes.length);
  const header = new MessageHeader();
  header.read(reader);
  if (header.type !== MessageType.reply) throw malformed('the other member did not answer the call');
  return Buffer.from(reader.view(reader.remaining));
}

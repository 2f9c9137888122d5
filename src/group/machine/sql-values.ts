import { WireType } from '../../base/thrift-types.js';
import { ThriftReader, ThriftWriter } from './thrift-bytes.js';

/*
 * The wire format of SQL values: the structs SqlParameter and SqlAnswer of barista.thrift. The database process encodes
 * a result and the client decodes it; the layers between them forward the bytes.
 */

/** A value as SQLite stores it: NULL, INTEGER, REAL, TEXT or BLOB. */
export type SqlValue = null | number | bigint | string | Uint8Array;

/** Values for the parameters of a statement: in the order of `?`, or by name, with or without the `:`, `@` or `$`. */
export type SqlParams = readonly SqlValue[] | Readonly<Record<string, SqlValue>>;

export interface SqlColumn {
  readonly name: string;
  /** The declared type; null for an expression. */
  readonly type: string | null;
}

/** The reason why SQLite rejected a statement. */
export interface SqlFailure {
  /** The message of SQLite. */
  readonly message: string;
  /** The extended result code of SQLite, as in https://www.sqlite.org/rescode.html. */
  readonly errcode: number;
  /** The general text for that code. */
  readonly errstr: string;
  /** The offset of the failed statement in the script of `exec`; 0 for a single statement. */
  readonly offset: number;
}

/** Returns a failure with SQLite's generic result code. */
export function logicError(message: string): SqlFailure {
  return { message, errcode: 1, errstr: 'SQL logic error', offset: 0 };
}

/** The failure of a script that leaves a transaction open. */
export const UNENDED: SqlFailure = logicError(
  'the text begins a transaction that it does not end, so it was rolled back',
);

/** The message for a query that exceeds its time limit. Clients of release 0.1.0 match it. */
export const TAKES_LONGER = 'the statement takes longer than it may';
/** Do not reword it: clients recognize it in the replies of releases that send no reason for it. */
export const RESULT_LOST = 'the request was executed, but its result is no longer available';

/** The failure of a call that needs the state of a session which the leader does not have. */
export const SESSION_LOST: SqlFailure = logicError(
  'the connection to the database was reset, so its temporary tables, pragmas and counters are gone; the statement was not executed',
);

/** Asks for a private connection at the leader, which keeps its state from one call to the next. */
export interface SqlSessionCall {
  readonly id: string;
  /** Numbers the calls of the session. A request that is sent again has the same number. */
  readonly sequence: number;
  /** True if the call must fail when the leader does not have the connection. Otherwise the leader opens one. */
  readonly needsState: boolean;
  /** The value of `last_insert_rowid()` in a connection that is opened for this call. */
  readonly lastInsertRowid: bigint;
}

/** The state of a session after a call. */
export interface SqlSessionState {
  /** True if the connection has temporary objects, attached databases or changed settings. */
  readonly hasState: boolean;
  readonly lastInsertRowid: bigint;
}

export interface SqlAnswer {
  readonly changes: number;
  readonly lastInsertRowid: number | bigint;
  readonly columns: readonly SqlColumn[];
  readonly rows: readonly (readonly SqlValue[])[];
  readonly failure: SqlFailure | null;
  /** Present after a call of a session that leaves no transaction open. Null if the session is gone. */
  readonly session?: SqlSessionState | null;
  /** Present instead of `rows` if these are decoded on demand. It yields at least one slice. */
  readonly slices?: Iterable<SqlAnswer['rows']>;
}

export function encodeParameters(params: SqlParams): Uint8Array {
  const writer = WRITER.begin();
  const names = Array.isArray(params) ? [] : Object.keys(params);
  const values: readonly SqlValue[] = Object.values(params);
  writer.list(WireType.struct, values.length);
  for (let i = 0; i < values.length; i++) {
    const name = names[i];
    if (name !== undefined) {
      writer.field(WireType.string, 1);
      writer.text(name);
    }
    writer.field(WireType.struct, 2);
    // A number is bound as REAL, as in node:sqlite. An INTEGER column still stores it as an integer.
    writeValue(writer, values[i] as SqlValue);
    writer.stop();
  }
  return writer.take();
}

export function decodeParameters(bytes: Uint8Array): {
  readonly list: SqlValue[];
  /** Null if no parameter has a name. */
  readonly named: Record<string, SqlValue> | null;
} {
  const reader = new ThriftReader(bytes);
  const list: SqlValue[] = [];
  let named: Record<string, SqlValue> | null = null;
  for (let left = reader.list(); left > 0; left--) {
    let name: string | null = null;
    let value: SqlValue = null;
    reader.fields((id) => {
      if (id === 1) name = reader.text();
      else if (id === 2) value = readValue(reader, (integer) => BigInt(integer));
      else return false;
      return true;
    });
    if (name === null) list.push(value);
    else {
      named ??= Object.create(null) as Record<string, SqlValue>;
      named[name] = value;
    }
  }
  return { list, named };
}

/** Shared by all encoders, because allocating a small buffer takes longer than filling it. */
const WRITER = new ThriftWriter();

/** SQLite's counters after a statement. */
export type SqlCounts = Pick<SqlAnswer, 'changes' | 'lastInsertRowid'>;
/** The counters of a statement that changes nothing. */
export const NO_COUNTS: SqlCounts = { changes: 0, lastInsertRowid: 0 };

/**
 * Encodes a result while its rows are produced. Bigints become INTEGER, and numbers REAL. Returns null if it exceeds
 * `bytesMax`.
 */
export function encodeAnswer(
  columns: readonly SqlColumn[],
  rows: Iterable<readonly SqlValue[]>,
  counts: () => SqlCounts,
  bytesMax: number,
): Uint8Array | null {
  const writer = WRITER.begin();
  writer.field(WireType.list, 1);
  writer.list(WireType.struct, columns.length);
  for (const { name, type } of columns) {
    writer.field(WireType.string, 1);
    writer.text(name);
    if (type !== null) {
      writer.field(WireType.string, 2);
      writer.text(type);
    }
    writer.stop();
  }
  writer.field(WireType.list, 2);
  const countOffset = writer.list(WireType.list, 0);
  let count = 0;
  for (const row of rows) {
    writer.list(WireType.struct, row.length);
    for (const value of row) writeValue(writer, value);
    count += 1;
    if (writer.length > bytesMax) return null;
  }
  writer.setCount(countOffset, count);
  const { changes, lastInsertRowid } = counts();
  writer.field(WireType.i64, 3);
  writer.i64(BigInt(changes));
  writer.field(WireType.i64, 4);
  writer.i64(BigInt(lastInsertRowid));
  writer.stop();
  return writer.take();
}

/** Encodes a result in chunks of whole rows. A chunk ends once it reaches `chunkBytes`. */
export function* encodeChunks(
  columns: readonly SqlColumn[],
  rows: Iterator<readonly SqlValue[]>,
  counts: () => SqlCounts,
  chunkBytes: number,
): Generator<Uint8Array, undefined> {
  let next = rows.next();
  const some = function* (): Generator<readonly SqlValue[]> {
    while (next.done !== true) {
      yield next.value;
      next = rows.next();
      if (WRITER.length >= chunkBytes) return;
    }
  };
  do yield encodeAnswer(columns, some(), counts, Number.POSITIVE_INFINITY) as Uint8Array;
  while (next.done !== true);
  return undefined;
}

/** The offset of the last byte of the column count. */
const COLUMNS_AT = 7;

/** The empty result. */
export const NO_ANSWER = encodeAnswer([], [], () => NO_COUNTS, 1024) as Uint8Array;

export function encodeFailure({ message, errcode, errstr, offset }: SqlFailure): Uint8Array {
  const writer = WRITER.begin();
  for (const id of [1, 2]) {
    writer.field(WireType.list, id);
    writer.list(WireType.struct, 0);
  }
  for (const id of [3, 4]) {
    writer.field(WireType.i64, id);
    writer.i64(0n);
  }
  writer.field(WireType.struct, 5);
  writer.field(WireType.string, 1);
  writer.text(message);
  writer.field(WireType.i32, 2);
  writer.i32(errcode);
  writer.field(WireType.string, 3);
  writer.text(errstr);
  writer.field(WireType.i32, 4);
  writer.i32(offset);
  writer.stop();
  writer.stop();
  return writer.take();
}

/** Adds the state of a session to a result; null means that the session is gone. */
export function withSessionState(answer: Uint8Array, state: SqlSessionState | null): Uint8Array {
  const writer = WRITER.begin();
  writer.field(WireType.struct, 6);
  writer.field(WireType.i32, 1);
  writer.i32(state === null ? SESSION_STATES.lost : state.hasState ? SESSION_STATES.stateful : SESSION_STATES.plain);
  writer.field(WireType.i64, 2);
  writer.i64(state?.lastInsertRowid ?? 0n);
  writer.stop();
  writer.stop();
  const field = writer.take();
  const whole = new Uint8Array(answer.length - 1 + field.length);
  whole.set(answer);
  whole.set(field, answer.length - 1);
  return whole;
}

/** The values of SqlSessionStatus in barista.thrift. */
const SESSION_STATES = { plain: 1, stateful: 2, lost: 3 } as const;

function readSessionState(reader: ThriftReader): SqlSessionState | null {
  let [status, lastInsertRowid] = [0, 0n];
  reader.fields((id) => {
    if (id === 1) status = reader.i32();
    else if (id === 2) lastInsertRowid = BigInt(reader.i64());
    else return false;
    return true;
  });
  return status === SESSION_STATES.lost ? null : { hasState: status === SESSION_STATES.stateful, lastInsertRowid };
}

/** The SQLite result code of a failed statement; 0 if it succeeded. */
export function errcodeOf(answer: Uint8Array): number {
  // A failure is encoded where an empty result would end.
  const mayFail = answer[COLUMNS_AT] === 0 && answer[NO_ANSWER.length - 1] === WireType.struct;
  return mayFail ? (decodeAnswer(answer, Number).failure?.errcode ?? 0) : 0;
}

/** Decodes a result. `integer` converts each INTEGER. With `isSliced` the rows are decoded on demand. */
export function decodeAnswer(
  bytes: Uint8Array,
  integer: (value: number | bigint) => SqlValue,
  isSliced = false,
): SqlAnswer {
  const reader = new ThriftReader(bytes);
  let [changes, lastInsertRowid] = [0, 0 as number | bigint];
  let columns: readonly SqlColumn[] = [];
  let rows: readonly (readonly SqlValue[])[] = [];
  let failure: SqlFailure | null = null;
  let optional: Pick<SqlAnswer, 'session' | 'slices'> | null = null;
  reader.fields((id) => {
    if (id === 1) columns = listOf(reader, () => readColumn(reader));
    else if (id === 2 && isSliced) {
      optional = { slices: slicesOf(reader.fork(), integer) };
      return false;
    } else if (id === 2) rows = listOf(reader, () => listOf(reader, () => readValue(reader, integer)));
    else if (id === 3) changes = Number(reader.i64());
    else if (id === 4) lastInsertRowid = reader.i64();
    else if (id === 5) failure = readFailure(reader);
    else if (id === 6) optional = { session: readSessionState(reader), ...optional };
    else return false;
    return true;
  });
  const answer = { changes, lastInsertRowid, columns, rows, failure };
  return optional === null ? answer : Object.assign(answer, optional);
}

/** The number of values at which a slice of rows ends. Decoded rows take several times the memory of encoded ones. */
const SLICE_VALUES = 32 * 1024;

function* slicesOf(reader: ThriftReader, integer: (value: number | bigint) => SqlValue): Generator<SqlAnswer['rows']> {
  let left = reader.list();
  do {
    const rows: (readonly SqlValue[])[] = [];
    for (let values = 0; left > 0 && values < SLICE_VALUES; left--) {
      const row = listOf(reader, () => readValue(reader, integer));
      values += row.length;
      rows.push(row);
    }
    yield rows;
  } while (left > 0);
}

function writeValue(writer: ThriftWriter, value: SqlValue): void {
  if (typeof value === 'bigint') {
    writer.field(WireType.i64, 1);
    writer.i64(value);
  } else if (typeof value === 'number') {
    writer.field(WireType.double, 2);
    writer.double(value);
  } else if (typeof value === 'string') {
    writer.field(WireType.string, 3);
    writer.text(value);
  } else if (value !== null) {
    writer.field(WireType.string, 4);
    writer.bytes(value);
  }
  writer.stop();
}

function readValue(reader: ThriftReader, integer: (value: number | bigint) => SqlValue): SqlValue {
  let value: SqlValue = null;
  reader.fields((id) => {
    if (id === 1) value = integer(reader.i64());
    else if (id === 2) value = reader.double();
    else if (id === 3) value = reader.text();
    else if (id === 4) value = reader.bytes();
    else return false;
    return true;
  });
  return value;
}

function readColumn(reader: ThriftReader): SqlColumn {
  let [name, type] = ['', null as string | null];
  reader.fields((id) => {
    if (id === 1) name = reader.text();
    else if (id === 2) type = reader.text();
    else return false;
    return true;
  });
  return { name, type };
}

function readFailure(reader: ThriftReader): SqlFailure {
  let [message, errcode, errstr, offset] = ['', 0, '', 0];
  reader.fields((id) => {
    if (id === 1) message = reader.text();
    else if (id === 2) errcode = reader.i32();
    else if (id === 3) errstr = reader.text();
    else if (id === 4) offset = reader.i32();
    else return false;
    return true;
  });
  return { message, errcode, errstr, offset };
}

function listOf<T>(reader: ThriftReader, read: () => T): readonly T[] {
  const count = reader.list();
  const list: T[] = [];
  // A corrupt count fails at the end of the bytes.
  for (let i = 0; i < count; i++) list.push(read());
  return list;
}

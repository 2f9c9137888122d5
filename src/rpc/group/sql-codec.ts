import { WireType } from '../../base/thrift-types.js';
import type {
  SqlCopyChunk,
  SqlCopyRequest,
  SqlDatabaseState,
  SqlDatabasesRequest,
  SqlReply,
  SqlRequest,
} from '../../group/host/calls.js';
import type { SqlSessionCall } from '../../group/machine/sql-values.js';
import { malformed } from '../../net/field-error.js';
import { bool, type Codec, enumeration, list, optional, recordOf, required, type Shape, structOf } from '../codec.js';
import { bytes, clientId, key, keyPrefix, milliseconds, replicaId, time } from '../schema.js';

/*
 * The messages of the service Sql. Values and results pass through as raw wire bytes: only the client and the database
 * decode them.
 */

/** The maximum size of an SQL string. */
const TEXT_BYTES_MAX = 15 * 1024 * 1024;

const text: Codec<string> = {
  shape: { kind: 'string' },
  wireType: WireType.string,
  read: (reader) => {
    const length = reader.length();
    if (length > TEXT_BYTES_MAX) throw malformed(`SQL too long: ${length} bytes (limit ${TEXT_BYTES_MAX})`);
    const read = reader.text(length);
    if (read === null) throw malformed('not valid UTF-8');
    return read;
  },
  write: (writer, value) => writer.text(value),
};

/** Passes a value through undecoded, after checking its lengths. */
function asBytes({ shape, wireType }: Pick<Codec<unknown>, 'shape' | 'wireType'>): Codec<Uint8Array> {
  return {
    shape,
    wireType,
    read: (reader) => {
      const from = reader.position;
      reader.skip(wireType);
      return reader.bytesAt(from, reader.position - from);
    },
    write: (writer, value) => writer.raw(value),
  };
}

/** A codec that only provides a shape. */
function shaped(shape: Shape, wireType: number): Codec<unknown> {
  const never = (): never => {
    throw malformed('a pass-through value cannot be encoded or decoded');
  };
  return { shape, wireType, read: never, write: never };
}

const any = (): unknown => null;
const integer = shaped({ kind: 'i64' }, WireType.i64);
const small = shaped({ kind: 'i32' }, WireType.i32);
const string = shaped({ kind: 'string' }, WireType.string);

const sqlValue = structOf<unknown>('SqlValue')
  .optional(1, 'integer', integer, any)
  .optional(2, 'real', shaped({ kind: 'double' }, WireType.double), any)
  .optional(3, 'text', string, any)
  .optional(4, 'blob', shaped({ kind: 'binary' }, WireType.string), any)
  .build(any);

const sqlParameter = structOf<unknown>('SqlParameter')
  .optional(1, 'name', string, any)
  .required(2, 'value', sqlValue, any)
  .build(any);

const sqlColumn = structOf<unknown>('SqlColumn')
  .required(1, 'name', string, any)
  .optional(2, 'type', string, any)
  .build(any);

const sqlRefusal = structOf<unknown>('SqlRefusal')
  .required(1, 'message', string, any)
  .required(2, 'code', small, any)
  .required(3, 'description', string, any)
  .required(4, 'offset', small, any)
  .build(any);

const sessionStatus = enumeration<'plain' | 'stateful' | 'lost'>('SqlSessionStatus', {
  plain: ['PLAIN', 1],
  stateful: ['STATEFUL', 2],
  lost: ['LOST', 3],
});

const sqlSessionState = structOf<unknown>('SqlSessionState')
  .required(1, 'status', sessionStatus as Codec<unknown>, any)
  .required(2, 'lastInsertRowid', integer, any)
  .build(any);

const sqlAnswer = structOf<unknown>('SqlAnswer')
  .required(1, 'columns', list(sqlColumn), any as () => readonly unknown[])
  .required(2, 'rows', list(list(sqlValue)), any as () => readonly (readonly unknown[])[])
  .required(3, 'changes', integer, any)
  .required(4, 'lastInsertRowid', integer, any)
  .optional(5, 'refusal', sqlRefusal, any)
  .optional(6, 'session', sqlSessionState, any)
  .build(any);

const kind: Codec<SqlRequest['kind']> = enumeration<SqlRequest['kind']>('SqlKind', {
  read: ['READ', 1],
  run: ['RUN', 2],
  script: ['SCRIPT', 3],
  begin: ['BEGINNING', 4],
  commit: ['COMMIT', 5],
  rollback: ['ROLLBACK', 6],
  keep: ['KEEP', 7],
  replace: ['REPLACE', 8],
  check: ['CHECK', 9],
  digest: ['DIGEST', 10],
  drop: ['DROP', 11],
  release: ['RELEASE', 12],
});

const readAt: Codec<SqlRequest['at']> = enumeration<SqlRequest['at']>('SqlReadAt', {
  current: ['CURRENT', 1],
  leader: ['LEADER', 2],
  here: ['HERE', 3],
});

/**
 * The SQL that a member without session support sees in a call that needs session state. It fails with this table name.
 */
const NEEDS_SESSIONS =
  'select * from "temporary tables and pragmas outside a transaction need Barista 0.2 on every member"';

interface SessionOnWire {
  readonly session: SqlSessionCall;
  readonly text: string;
}

const sqlSessionCall = structOf<SessionOnWire>('SqlSessionCall')
  .required(1, 'id', clientId as Codec<string>, ({ session }) => session.id)
  .required(2, 'sequence', time, ({ session }) => session.sequence)
  .required(3, 'lastInsertRowid', text, ({ session }) => `${session.lastInsertRowid}`)
  .optional(4, 'text', text, (call) => (call.session.needsState ? call.text : null))
  .build((id, sequence, rowid, text) => {
    if (!/^-?\d{1,19}$/.test(rowid)) throw malformed('the rowid is not an integer');
    const lastInsertRowid = BigInt.asIntN(64, BigInt(rowid));
    return { session: { id, sequence, lastInsertRowid, needsState: text !== null }, text: text ?? '' };
  });

export const sqlRequest: Codec<SqlRequest> = structOf<SqlRequest>('SqlRequest')
  .required(1, 'database', key, (request) => request.database)
  .required(2, 'kind', kind, (request) => request.kind)
  .required(3, 'text', text, (request) => (request.session?.needsState === true ? NEEDS_SESSIONS : request.text))
  .required(4, 'parameters', asBytes(list(sqlParameter)), (request) => request.parameters)
  .required(5, 'client', clientId as Codec<string>, (request) => request.client)
  .required(6, 'clientTime', time, (request) => request.clientTime)
  .required(7, 'answered', time, (request) => request.answered)
  .optional(8, 'transaction', time, (request) => (request.transaction === 0 ? null : request.transaction))
  .required(9, 'budgetMs', milliseconds, (request) => request.budgetMs)
  .optional(10, 'at', readAt, (request) => (request.at === 'current' ? null : request.at))
  .optional(11, 'after', time, (request) => (request.after === 0 ? null : request.after))
  .optional(12, 'foreignKeys', bool, (request) => (request.foreignKeys ? null : false))
  .optional(13, 'looseQuotes', bool, (request) => (request.looseQuotes ? true : null))
  .optional(14, 'again', bool, (request) => (request.isAgain ? true : null))
  .optional(15, 'piece', time, (request) => request.piece ?? null)
  .optional(16, 'session', sqlSessionCall, ({ session, text }) => (session === undefined ? null : { session, text }))
  .optional(17, 'since', time, (request) => request.since ?? null)
  .optional(18, 'user', clientId as Codec<string>, (request) => request.user ?? null)
  .build((database, kind, text, parameters, client, clientTime, answered, ...rest) => {
    const [transaction, budgetMs, at, after, foreignKeys, looseQuotes, again, piece, call, since, user] = rest;
    return {
      database,
      kind,
      text: call?.session.needsState === true ? call.text : text,
      parameters,
      client,
      clientTime,
      answered,
      transaction: transaction ?? 0,
      budgetMs,
      at: at ?? 'current',
      after: after ?? 0,
      foreignKeys: foreignKeys ?? true,
      looseQuotes: looseQuotes ?? false,
      isAgain: again ?? false,
      since: since ?? undefined,
      user: user ?? undefined,
      ...(piece === null ? {} : { piece }),
      ...(call === null ? {} : { session: call.session }),
    };
  });

export const sqlReply: Codec<SqlReply> = structOf<SqlReply>('SqlReply')
  .required(1, 'index', time, (reply) => reply.index)
  .required(2, 'answer', asBytes(sqlAnswer), (reply) => reply.answer)
  .optional(3, 'isPart', bool, (reply) => (reply.isPart === true ? true : null))
  .optional(4, 'leader', replicaId as Codec<string>, ({ leader }) => leader ?? null)
  .optional(5, 'stale', bool, (reply) => reply.isStale ?? null)
  .build((index, answer, isPart, leader, isStale) => {
    const whole = isStale === true ? { index, answer, isStale } : { index, answer };
    const reply = isPart === true ? { index, answer, isPart } : whole;
    return leader === null ? reply : { leader, ...reply };
  });

export const sqlCopyRequest: Codec<SqlCopyRequest> = recordOf<SqlCopyRequest>('SqlCopyRequest', {
  database: required(1, key),
  copy: required(2, time),
  offset: required(3, time),
});

export const sqlCopyPiece: Codec<SqlCopyChunk> = recordOf<SqlCopyChunk>('SqlCopyPiece', {
  copy: required(1, time),
  index: required(2, time),
  length: required(3, time),
  bytes: required(4, bytes),
});

export const sqlDatabasesRequest: Codec<SqlDatabasesRequest> = recordOf<SqlDatabasesRequest>('SqlDatabasesRequest', {
  prefix: required(1, keyPrefix),
  budgetMs: required(2, milliseconds),
});

const sqlDatabaseState: Codec<SqlDatabaseState> = recordOf<SqlDatabaseState>('SqlDatabaseState', {
  name: required(1, key),
  bytes: required(2, time),
  lockedBy: optional(3, key),
});

export const sqlDatabases: Codec<readonly SqlDatabaseState[]> = structOf<readonly SqlDatabaseState[]>('SqlDatabases')
  .required(1, 'databases', list(sqlDatabaseState), (databases) => databases)
  .build((databases) => databases);

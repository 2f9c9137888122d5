import * as orm from 'drizzle-orm';
import * as core from 'drizzle-orm/sqlite-core';
import * as proxy from 'drizzle-orm/sqlite-proxy';
import type { SqlResult } from '../sql/sql.js';
import { type OrmConnection, objectsOf } from './connection.js';

/*
 * The differences between Drizzle 0.x and 1.0. Each lacks exports of the other, and a named import of one would fail when
 * the module loads, so they are looked up here. Both map their rows with their sqlite-proxy driver.
 */

type Method = 'run' | 'all' | 'get' | 'values';

/** A prepared query, with the members of both versions. */
export interface Prepared {
  getQuery(): orm.Query & { readonly method: Method };
  mapResult(response: unknown, isFromBatch: boolean): unknown;
  mapAllResult(rows: unknown): unknown[];
  readonly executeMethod: Method;
  readonly mode: 'arrays' | 'objects' | 'raw';
  readonly mapper?: (rows: readonly unknown[]) => unknown[];
}

export interface SessionParts {
  readonly dialect: unknown;
  /** The relational schema of 0.x, or the relations of 1.0. */
  readonly schema: unknown;
  readonly logger: orm.Logger;
  readonly paramsInErrors?: unknown;
}

type Class = new (...args: unknown[]) => object;
type ProxySession = { prepareQuery(...args: unknown[]): Prepared };

interface Version {
  /** The names of Drizzle's own options, besides `logger`. */
  readonly options: readonly string[];
  readonly Session: Class;
  readonly Database: Class;
  readonly Transaction: Class;
  partsOf(config: Readonly<Record<string, unknown>>): Omit<SessionParts, 'logger'>;
  /** Returns the function that prepares the queries of a session. */
  preparer(connection: () => OrmConnection, parts: SessionParts): ProxySession['prepareQuery'];
  /** Executes a query of a batch. In 0.x, `isRaw` says that Drizzle does not map its rows. */
  executeBatched(connection: OrmConnection, query: Prepared, isRaw: boolean): Promise<unknown>;
  mapRows(query: Prepared, chunk: SqlResult): readonly unknown[];
}

function exported<T = Class>(module: object, name: string): T {
  return Reflect.get(module, name) as T;
}

/** For `get` it resolves to one row, or to undefined if there is none. */
async function execute(
  connection: OrmConnection,
  sql: string,
  params: readonly unknown[],
  method: Method,
  asObjects: boolean,
): Promise<unknown> {
  const result = await (method === 'get' ? connection.first(sql, params) : connection.query(sql, params));
  if (method === 'run') return { changes: result.changes, lastInsertRowid: result.lastInsertRowid };
  const rows = asObjects && method !== 'values' ? objectsOf(result) : result.rows;
  return method === 'get' ? rows[0] : rows;
}

/** Shapes a result as the sqlite-proxy driver of 0.x expects it. */
async function respond(...args: Parameters<typeof execute>): Promise<unknown> {
  const rows = await execute(...args);
  return args[3] === 'run' ? rows : { rows };
}

const RemoteSession = exported<new (...args: unknown[]) => ProxySession>(proxy, 'SQLiteRemoteSession');

const VERSION_0: Version = {
  options: ['schema', 'casing'],
  Session: exported(core, 'SQLiteSession'),
  Database: exported(core, 'BaseSQLiteDatabase'),
  Transaction: exported(core, 'SQLiteTransaction'),
  partsOf({ schema: fullSchema, casing }) {
    type Extract = (schema: unknown, helpers: unknown) => { readonly tables: unknown; readonly tableNamesMap: unknown };
    const dialect = new (exported(core, 'SQLiteAsyncDialect'))({ casing });
    if (fullSchema === undefined) return { dialect, schema: undefined };
    const helpers = exported(orm, 'createTableRelationsHelpers');
    const { tables, tableNamesMap } = exported<Extract>(orm, 'extractTablesRelationalConfig')(fullSchema, helpers);
    return { dialect, schema: { fullSchema, schema: tables, tableNamesMap } };
  },
  preparer(connection, { dialect, schema, logger }) {
    const sessionOf = (isRaw: boolean): ProxySession => {
      const callback = async (sql: string, params: unknown[], method: Method): Promise<unknown> =>
        respond(connection(), sql, params, method, isRaw);
      return new RemoteSession(callback, dialect, schema, undefined, { logger });
    };
    // Queries that Drizzle maps take rows as arrays. Raw queries return objects.
    const [mapped, raw] = [sessionOf(false), sessionOf(true)];
    return (...args) => {
      const [, fields, , , mapper] = args;
      return (fields === undefined && mapper === undefined ? raw : mapped).prepareQuery(...args);
    };
  },
  async executeBatched(connection, query, isRaw) {
    const { sql, params, method } = query.getQuery();
    return query.mapResult(await respond(connection, sql, params, method, isRaw), true);
  },
  mapRows: (query, { rows }) => query.mapAllResult(rows),
};

/** In 1.0 each driver converts the values of a column mode itself. A connection returns the values that better-sqlite3 does. */
function defaultCodecs(): unknown {
  const conversions = {
    integer: Number,
    real: Number,
    numeric: String,
    'numeric:number': Number,
    'numeric:bigint': BigInt,
    'text:json': JSON.parse,
    'integer:boolean': exported(core, 'booleanFromInteger'),
    'integer:timestamp': exported(core, 'dateFromStoredSeconds'),
    'integer:timestamp_ms': exported(core, 'dateFromStoredMilliseconds'),
    'blob:json': exported(core, 'jsonFromBlob'),
    'blob:bigint': exported(core, 'bigintFromBlob'),
  };
  const codecs = Object.entries(conversions).map(([type, normalize]) => [type, { normalize }]);
  return exported<(codecs: unknown) => unknown>(core, 'refineSqliteCodecs')(Object.fromEntries(codecs));
}

const VERSION_1: Version = {
  options: ['relations', 'jit', 'codecs', 'paramsInErrors'],
  Session: exported(core, 'SQLiteAsyncSession'),
  Database: exported(core, 'SQLiteAsyncDatabase'),
  Transaction: exported(core, 'SQLiteAsyncTransaction'),
  partsOf({ relations = {}, jit, codecs, paramsInErrors }) {
    const dialect = new (exported(core, 'SQLiteDialect'))({
      codecs: codecs ?? defaultCodecs(),
      useJitMappers: jit === true,
    });
    return { dialect, schema: relations, paramsInErrors };
  },
  preparer(connection, { dialect, schema, logger, paramsInErrors }) {
    const executor = (method: Method) => async (sql: string, params: unknown[], rowMode?: string) =>
      execute(connection(), sql, params, method, rowMode === 'object');
    const executors = { run: executor('run'), all: executor('all'), get: executor('get') };
    const session = new RemoteSession(executors, dialect, schema, { logger, paramsInErrors });
    return (...args) => session.prepareQuery(...args);
  },
  async executeBatched(connection, query) {
    const { sql, params } = query.getQuery();
    const { executeMethod: method, mode, mapper } = query;
    const result = await execute(connection, sql, params, method, mode !== 'arrays');
    if (mapper === undefined || result === undefined || method === 'run' || method === 'values') return result;
    return method === 'get' ? mapper([result])[0] : mapper(result as unknown[]);
  },
  mapRows({ mode, mapper }, chunk) {
    const rows = mode === 'arrays' ? chunk.rows : objectsOf(chunk);
    return mapper?.(rows) ?? rows;
  },
};

/** The installed version. */
export const DRIZZLE: Version = VERSION_1.Database === undefined ? VERSION_0 : VERSION_1;

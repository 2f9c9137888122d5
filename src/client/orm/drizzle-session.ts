import {
  entityKind,
  type Logger,
  type Query,
  type RelationalSchemaConfig,
  type TablesRelationalConfig,
} from 'drizzle-orm';
import type { BatchItem } from 'drizzle-orm/batch';
import { type SQLiteAsyncDialect, SQLiteSession, SQLiteTransaction } from 'drizzle-orm/sqlite-core';
import { type RemoteCallback, SQLiteRemoteSession } from 'drizzle-orm/sqlite-proxy';
import { BaristaError } from '../../base/errors.js';
import type { SqlResult, SqlRun } from '../sql/sql.js';
import { type OrmConnection, objectsOf } from './connection.js';

type Schema = Record<string, unknown>;
type Base = SQLiteSession<'async', SqlRun, Schema, TablesRelationalConfig>;
type Transaction = SQLiteTransaction<'async', SqlRun, Schema, TablesRelationalConfig>;
type Method = Parameters<RemoteCallback>[2];

export interface SessionParts {
  readonly dialect: SQLiteAsyncDialect;
  readonly schema: RelationalSchemaConfig<TablesRelationalConfig> | undefined;
  readonly logger: Logger;
}

/** The session of each database and prepared query. */
export const SESSIONS = new WeakMap<object, BaristaSession>();

/**
 * Executes Drizzle's queries on a connection. The sqlite-proxy driver maps the rows. Its transactions are not used, since
 * they would share one connection with concurrent queries.
 */
export class BaristaSession extends SQLiteSession<'async', SqlRun, Schema, TablesRelationalConfig> {
  static override readonly [entityKind]: string = 'BaristaSession';
  readonly parts: SessionParts;
  /** Null once the session's transaction has ended. */
  #connection: OrmConnection | null;
  /** Queries that Drizzle maps take rows as arrays. Raw queries return objects. */
  readonly #mapped: SQLiteRemoteSession<Schema, TablesRelationalConfig>;
  readonly #raw: SQLiteRemoteSession<Schema, TablesRelationalConfig>;

  constructor(connection: OrmConnection, parts: SessionParts) {
    super(parts.dialect);
    this.parts = parts;
    this.#connection = connection;
    const proxy = (isRaw: boolean): SQLiteRemoteSession<Schema, TablesRelationalConfig> => {
      const execute: RemoteCallback = async (sql, params, method) =>
        responseOf(await this.connection.query(sql, params), method, isRaw);
      return new SQLiteRemoteSession(execute, parts.dialect, parts.schema, undefined, { logger: parts.logger });
    };
    this.#mapped = proxy(false);
    this.#raw = proxy(true);
  }

  get connection(): OrmConnection {
    if (this.#connection !== null) return this.#connection;
    const advice = 'The statement was not executed. Await every query of a transaction before its function returns.';
    throw new BaristaError('ERR_TRANSACTION', 'the transaction has already ended', { advice });
  }

  prepareQuery(...args: Parameters<Base['prepareQuery']>): ReturnType<Base['prepareQuery']> {
    const [, fields, , , mapper] = args;
    const prepared = (fields === undefined && mapper === undefined ? this.#raw : this.#mapped).prepareQuery(...args);
    SESSIONS.set(prepared, this);
    return prepared;
  }

  async transaction<T>(work: (transaction: Transaction) => Promise<T>): Promise<T> {
    const connection = this.connection.fork();
    const session = new BaristaSession(connection, this.parts);
    await connection.begin();
    return connection.complete(async () => {
      try {
        return await work(new BaristaTransaction(session));
      } finally {
        session.#connection = null;
      }
    });
  }

  /** Executes the queries in one transaction. */
  async batch(queries: readonly BatchItem<'sqlite'>[]): Promise<unknown[]> {
    const prepared = queries.map((query) => (query as unknown as { _prepare(): Batched })._prepare());
    const connection = this.connection.fork();
    await connection.begin();
    return connection.complete(async () => {
      const results: unknown[] = [];
      for (const query of prepared) {
        const { sql, params, method } = query.getQuery();
        this.parts.logger.logQuery(sql, params);
        const response = responseOf(await connection.query(sql, params), method, !SESSIONS.has(query));
        results.push(query.mapResult(response, true));
      }
      return results;
    });
  }

  // Drizzle calls these for the raw queries of a batch.
  extractRawAllValueFromBatchResult = rowsOf;
  extractRawGetValueFromBatchResult = rowsOf;
  extractRawValuesValueFromBatchResult = rowsOf;
}

interface Batched {
  getQuery(): Query & { readonly method: Method };
  mapResult(response: unknown, isFromBatch: boolean): unknown;
}

class BaristaTransaction extends SQLiteTransaction<'async', SqlRun, Schema, TablesRelationalConfig> {
  static override readonly [entityKind]: string = 'BaristaTransaction';
  readonly #session: BaristaSession;
  #hasNested = false;

  constructor(session: BaristaSession) {
    super('async', session.parts.dialect, session, session.parts.schema);
    this.#session = session;
  }

  /** Runs `work` in a savepoint. Savepoints form a stack, so concurrent ones would undo each other's changes. */
  override async transaction<T>(work: (transaction: Transaction) => Promise<T>): Promise<T> {
    const { connection } = this.#session;
    if (this.#hasNested) {
      const advice = 'Await each nested transaction before the next. To nest deeper, use the argument of its function.';
      throw new BaristaError('ERR_OPTION', 'this transaction already has an open nested transaction', { advice });
    }
    this.#hasNested = true;
    try {
      await connection.begin();
      return await connection.complete(() => work(new BaristaTransaction(this.#session)));
    } finally {
      this.#hasNested = false;
    }
  }
}

/** Shapes a result as the sqlite-proxy driver expects it. For `get`, `rows` is one row, or undefined if there is none. */
function responseOf(result: SqlResult, method: Method, isRaw: boolean): Awaited<ReturnType<RemoteCallback>> {
  if (method === 'run') return { changes: result.changes, lastInsertRowid: result.lastInsertRowid } as never;
  const rows = isRaw && method !== 'values' ? objectsOf(result) : result.rows;
  return { rows: (method === 'get' ? rows[0] : rows) as unknown[] };
}

function rowsOf({ rows }: { readonly rows: unknown }): unknown {
  return rows;
}

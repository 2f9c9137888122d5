import { entityKind } from 'drizzle-orm';
import { BaristaError } from '../../base/errors.js';
import type { OrmConnection } from './connection.js';
import { DRIZZLE, type Prepared, type SessionParts } from './drizzle-versions.js';

/** The session of each database and prepared query. */
export const SESSIONS = new WeakMap<object, BaristaSession>();

/**
 * Executes Drizzle's queries on a connection. The sqlite-proxy driver maps the rows. Its transactions are not used, since
 * they would share one connection with concurrent queries.
 */
export class BaristaSession extends DRIZZLE.Session {
  static readonly [entityKind]: string = 'BaristaSession';
  readonly parts: SessionParts;
  /** Null once the session's transaction has ended. */
  #connection: OrmConnection | null;
  readonly #prepare: (...args: unknown[]) => Prepared;

  constructor(connection: OrmConnection, parts: SessionParts) {
    super(parts.dialect, 'async');
    this.parts = parts;
    this.#connection = connection;
    this.#prepare = DRIZZLE.preparer(() => this.connection, parts);
  }

  get connection(): OrmConnection {
    if (this.#connection !== null) return this.#connection;
    const advice = 'The statement was not executed. Await every query of a transaction before its function returns.';
    throw new BaristaError('ERR_TRANSACTION', 'the transaction has already ended', { advice });
  }

  prepareQuery(...args: unknown[]): Prepared {
    const prepared = this.#prepare(...args);
    SESSIONS.set(prepared, this);
    return prepared;
  }

  async transaction<T>(work: (transaction: object) => Promise<T>): Promise<T> {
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
  async batch(queries: readonly object[]): Promise<unknown[]> {
    const prepared = queries.map((query) => (query as { _prepare(): Prepared })._prepare());
    const connection = this.connection.fork();
    await connection.begin();
    return connection.complete(async () => {
      const results: unknown[] = [];
      for (const query of prepared) {
        const { sql, params } = query.getQuery();
        this.parts.logger.logQuery(sql, params);
        results.push(await DRIZZLE.executeBatched(connection, query, !SESSIONS.has(query)));
      }
      return results;
    });
  }

  // Drizzle 0.x calls these for the raw queries of a batch.
  extractRawAllValueFromBatchResult = rowsOf;
  extractRawGetValueFromBatchResult = rowsOf;
  extractRawValuesValueFromBatchResult = rowsOf;
}

class BaristaTransaction extends DRIZZLE.Transaction {
  static readonly [entityKind]: string = 'BaristaTransaction';
  readonly #session: BaristaSession;
  #hasNested = false;

  constructor(session: BaristaSession) {
    super('async', session.parts.dialect, session, session.parts.schema);
    this.#session = session;
  }

  /** Runs `work` in a savepoint. Savepoints form a stack, so concurrent ones would undo each other's changes. */
  async transaction<T>(work: (transaction: object) => Promise<T>): Promise<T> {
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

function rowsOf({ rows }: { readonly rows: unknown }): unknown {
  return rows;
}

/** `import { BaristaDialect } from 'barista/kysely'`: Kysely on an SQL database of a group. */
import {
  CompiledQuery,
  type DatabaseConnection,
  type DatabaseIntrospector,
  type Dialect,
  type DialectAdapter,
  type Driver,
  type Kysely,
  type QueryCompiler,
  type QueryResult,
  SqliteIntrospector,
  SqliteQueryCompiler,
} from 'kysely';
import { checkOptions, type OptionNames } from '../session/arguments.js';
import type { SqlDatabase, SqlResult } from '../sql/sql.js';
import { checkDatabase, ORM_OPTIONS, OrmConnection, type OrmOptions, objectsOf } from './connection.js';

export type { OrmOptions };

export interface BaristaDialectConfig extends OrmOptions {
  /** The database, such as `client.group.sql('shop')`. `destroy` does not close its client. */
  readonly database: SqlDatabase;
  /** True to read every integer as a `bigint`. Default: only those beyond `Number.MAX_SAFE_INTEGER`. */
  readonly bigints?: boolean;
}

const CONFIG: OptionNames<BaristaDialectConfig> = { database: true, bigints: true, ...ORM_OPTIONS };

/** Kysely's SQLite dialect, over a replicated database. Statements outside transactions run concurrently. */
export class BaristaDialect implements Dialect {
  readonly #template: OrmConnection;

  constructor(config: BaristaDialectConfig) {
    checkOptions(config, CONFIG, 'BaristaDialect');
    const { database, bigints, ...options } = config;
    checkDatabase(database);
    this.#template = new OrmConnection(database, options, bigints);
  }

  createDriver(): Driver {
    return new BaristaDriver(this.#template);
  }

  createQueryCompiler(): QueryCompiler {
    return new SqliteQueryCompiler();
  }

  createAdapter(): DialectAdapter {
    return ADAPTER;
  }

  createIntrospector(db: Kysely<unknown>): DatabaseIntrospector {
    return new SqliteIntrospector(db);
  }
}

/** Queries by which the adapter reaches the Migrator's connection, which recognizes them by identity. */
const LOCK = CompiledQuery.raw('begin /* migration lock */');
const UNLOCK = CompiledQuery.raw('commit /* migration lock */');

/** The migration lock is a transaction. The Migrator's own transaction is a savepoint within it. */
const ADAPTER = {
  supportsCreateIfNotExists: true,
  supportsMultipleConnections: true,
  supportsTransactionalDdl: true,
  supportsReturning: true,
  supportsOutput: false,
  acquireMigrationLock: async (db: Kysely<unknown>) => void (await db.executeQuery(LOCK)),
  releaseMigrationLock: async (db: Kysely<unknown>) => void (await db.executeQuery(UNLOCK)),
};

class BaristaConnection implements DatabaseConnection {
  readonly sql: OrmConnection;
  /** True if the migration lock began the transaction, and so must end it. */
  #ownsTransaction = false;

  constructor(sql: OrmConnection) {
    this.sql = sql;
  }

  async executeQuery<Row>(query: CompiledQuery): Promise<QueryResult<Row>> {
    if (query !== LOCK && query !== UNLOCK) return resultOf(await this.sql.query(query.sql, query.parameters));
    await (query === LOCK ? this.#lock() : this.#unlock());
    return { rows: [] };
  }

  async *streamQuery<Row>({ sql, parameters }: CompiledQuery): AsyncIterableIterator<QueryResult<Row>> {
    for await (const chunk of this.sql.chunks(sql, parameters)) yield resultOf(chunk);
  }

  async #lock(): Promise<void> {
    // Early 0.28 releases take the lock inside their transaction, which is still empty and is replaced.
    const isInside = this.sql.isInTransaction;
    await this.sql.close();
    // A migration is code, so whether it rebuilds a table is not known in advance.
    await this.sql.beginMigration(false);
    this.#ownsTransaction = !isInside;
  }

  async #unlock(): Promise<void> {
    if (!this.#ownsTransaction) return;
    this.#ownsTransaction = false;
    try {
      // The Migrator reports the error with which the transaction was lost.
      if (!this.sql.isLost) await this.sql.commit();
    } finally {
      await this.sql.close();
    }
  }
}

class BaristaDriver implements Driver {
  readonly #template: OrmConnection;
  readonly #acquired = new Set<BaristaConnection>();

  constructor(template: OrmConnection) {
    this.#template = template;
  }

  async init(): Promise<void> {
    // The database's client is connected already.
  }

  async acquireConnection(): Promise<BaristaConnection> {
    const connection = new BaristaConnection(this.#template.fork());
    this.#acquired.add(connection);
    return connection;
  }

  beginTransaction({ sql }: BaristaConnection): Promise<void> {
    return sql.begin();
  }

  commitTransaction({ sql }: BaristaConnection): Promise<void> {
    return sql.commit();
  }

  rollbackTransaction({ sql }: BaristaConnection): Promise<void> {
    return sql.rollback();
  }

  async savepoint({ sql }: BaristaConnection, name: string): Promise<void> {
    await sql.query(`savepoint ${quoted(name)}`);
  }

  async rollbackToSavepoint({ sql }: BaristaConnection, name: string): Promise<void> {
    await sql.query(`rollback to ${quoted(name)}`);
  }

  async releaseSavepoint({ sql }: BaristaConnection, name: string): Promise<void> {
    await sql.query(`release ${quoted(name)}`);
  }

  releaseConnection(connection: BaristaConnection): Promise<void> {
    this.#acquired.delete(connection);
    return connection.sql.close();
  }

  /** Rolls back open transactions, which would otherwise keep the write lock. */
  async destroy(): Promise<void> {
    await Promise.all([...this.#acquired].map(({ sql }) => sql.abort()));
  }
}

function resultOf<Row>(result: SqlResult): QueryResult<Row> {
  const { changes, lastInsertRowid, columns } = result;
  const rows = objectsOf(result) as Row[];
  if (changes === 0) return columns.length > 0 ? { rows } : { rows, numAffectedRows: 0n };
  return { rows, numAffectedRows: BigInt(changes), insertId: BigInt(lastInsertRowid) };
}

function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

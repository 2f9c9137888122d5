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
  SqliteAdapter,
  SqliteIntrospector,
  SqliteQueryCompiler,
} from 'kysely';
import { checkOptions, type OptionNames } from '../session/call-options.js';
import type { SqlDatabase, SqlResult } from '../sql/sql.js';
import { checkDatabase, ORM_OPTIONS, OrmConnection, type OrmOptions, objectsOf } from './connection.js';
import { MigrationRun } from './kysely-migration.js';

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
    return new BaristaAdapter();
  }

  createIntrospector(db: Kysely<unknown>): DatabaseIntrospector {
    return new SqliteIntrospector(db);
  }
}

/** Queries by which the adapter reaches the Migrator's connection, which recognizes them by identity. */
const LOCK = CompiledQuery.raw('begin /* migration lock */');
const UNLOCK = CompiledQuery.raw('commit /* migration lock */');

/** Libraries such as Auth.js recognize SQLite by the adapter's class. */
class BaristaAdapter extends SqliteAdapter {
  override async acquireMigrationLock(db: Kysely<unknown>): Promise<void> {
    await db.executeQuery(LOCK);
  }

  override async releaseMigrationLock(db: Kysely<unknown>): Promise<void> {
    await db.executeQuery(UNLOCK);
  }
}

// Otherwise Kysely 0.29 runs one query at a time. Earlier versions have no such property to override.
Object.defineProperty(BaristaAdapter.prototype, 'supportsMultipleConnections', { value: true });

class BaristaConnection implements DatabaseConnection {
  readonly sql: OrmConnection;
  /** Set while a Migrator holds its lock. */
  #migration: MigrationRun | null = null;

  constructor(sql: OrmConnection) {
    this.sql = sql;
  }

  async executeQuery<Row>(query: CompiledQuery): Promise<QueryResult<Row>> {
    const migration = this.#migration;
    if (query === LOCK) this.#migration = await MigrationRun.begin(this.sql);
    else if (query === UNLOCK) {
      // The Migrator also releases a lock that it has failed to acquire.
      this.#migration = null;
      await migration?.end();
    } else return resultOf(await (migration ?? this.sql).query(query.sql, query.parameters));
    return { rows: [] };
  }

  async *streamQuery<Row>({ sql, parameters }: CompiledQuery): AsyncIterableIterator<QueryResult<Row>> {
    for await (const chunk of this.sql.chunks(sql, parameters)) yield resultOf(chunk);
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

/** `import { drizzle, migrate } from 'barista/drizzle'`: Drizzle ORM on an SQL database of a group. */
import {
  createTableRelationsHelpers,
  DefaultLogger,
  type DrizzleConfig,
  type ExtractTablesWithRelations,
  entityKind,
  extractTablesRelationalConfig,
  NoopLogger,
  type Query,
  type TablesRelationalConfig,
} from 'drizzle-orm';
import type { BatchItem, BatchResponse } from 'drizzle-orm/batch';
import type { MigrationConfig } from 'drizzle-orm/migrator';
import { BaseSQLiteDatabase, SQLiteAsyncDialect } from 'drizzle-orm/sqlite-core';
import { BaristaError } from '../../base/errors.js';
import { checkOptions, type OptionNames } from '../session/arguments.js';
import type { SqlDatabase, SqlRun } from '../sql/sql.js';
import { checkDatabase, ORM_OPTIONS, OrmConnection, type OrmOptions } from './connection.js';
import { applyMigrations } from './drizzle-migrations.js';
import { BaristaSession, SESSIONS } from './drizzle-session.js';

export type { OrmOptions };

export interface BaristaDrizzleConfig<Schema extends Record<string, unknown>>
  extends OrmOptions,
    Pick<DrizzleConfig<Schema>, 'schema' | 'logger' | 'casing'> {}

/** Drizzle's asynchronous SQLite database. `run` resolves to `{ changes, lastInsertRowid }`. */
export interface BaristaDatabase<Schema extends Record<string, unknown> = Record<string, never>>
  extends BaseSQLiteDatabase<'async', SqlRun, Schema, ExtractTablesWithRelations<Schema>> {
  /** The underlying database. */
  readonly $client: SqlDatabase;
  /** Executes the queries in one transaction. */
  batch<Item extends BatchItem<'sqlite'>, Items extends Readonly<[Item, ...Item[]]>>(
    queries: Items,
  ): Promise<BatchResponse<Items>>;
}

const CONFIG: OptionNames<BaristaDrizzleConfig<never>> = { schema: true, logger: true, casing: true, ...ORM_OPTIONS };

class Database extends BaseSQLiteDatabase<'async', SqlRun, Record<string, unknown>, TablesRelationalConfig> {
  static override readonly [entityKind]: string = 'BaristaDatabase';
  readonly $client: SqlDatabase;
  readonly #session: BaristaSession;

  constructor(client: SqlDatabase, session: BaristaSession) {
    super('async', session.parts.dialect, session, session.parts.schema);
    this.$client = client;
    this.#session = session;
    SESSIONS.set(this, session);
  }

  batch(queries: readonly BatchItem<'sqlite'>[]): Promise<unknown[]> {
    return this.#session.batch(queries);
  }
}

/** Returns a Drizzle database for a database of a group, such as `client.group.sql('shop')`. */
export function drizzle<Schema extends Record<string, unknown> = Record<string, never>>(
  database: SqlDatabase,
  config: BaristaDrizzleConfig<Schema> = {},
): BaristaDatabase<Schema> {
  checkDatabase(database);
  checkOptions(config, CONFIG, 'drizzle');
  const { schema: fullSchema, logger = false, casing, ...options } = config;
  const tables = fullSchema && extractTablesRelationalConfig(fullSchema, createTableRelationsHelpers);
  const session = new BaristaSession(new OrmConnection(database, options), {
    dialect: new SQLiteAsyncDialect(casing === undefined ? {} : { casing }),
    schema: fullSchema && tables && { fullSchema, schema: tables.tables, tableNamesMap: tables.tableNamesMap },
    logger: logger === true ? new DefaultLogger() : logger || new NoopLogger(),
  });
  return new Database(database, session) as unknown as BaristaDatabase<Schema>;
}

/**
 * Applies the pending migrations of a folder that drizzle-kit has generated, each in its own transaction. Several
 * programs may call it at the same time. Table rebuilds do not cascade deletes.
 */
export async function migrate<Schema extends Record<string, unknown>>(
  db: BaristaDatabase<Schema>,
  config: MigrationConfig,
): Promise<void> {
  const { connection } = sessionOf(db, 'migrate takes the result of drizzle() from barista/drizzle');
  if (typeof config?.migrationsFolder !== 'string') {
    throw new BaristaError('ERR_OPTION', 'migrate takes a folder: migrate(db, { migrationsFolder })');
  }
  await applyMigrations(connection.fork(), config);
}

/** Yields the rows of a `select` or `findMany` from one snapshot, without holding them all in memory. */
export async function* stream<Row>(
  query: PromiseLike<readonly Row[]> & { prepare(): { getQuery(): Query; mapAllResult(rows: unknown): unknown } },
): AsyncGenerator<Row, undefined> {
  const prepared = query?.prepare?.();
  const { connection, parts } = sessionOf(prepared, 'stream takes a query of a database from barista/drizzle');
  const { sql, params } = prepared.getQuery();
  parts.logger.logQuery(sql, params);
  for await (const { rows } of connection.chunks(sql, params)) yield* prepared.mapAllResult(rows) as Row[];
  return undefined;
}

function sessionOf(owner: object, message: string): BaristaSession {
  const session = SESSIONS.get(owner);
  if (session === undefined) throw new BaristaError('ERR_OPTION', message);
  return session;
}

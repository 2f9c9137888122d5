/** `import { drizzle, migrate } from 'barista/drizzle'`: Drizzle ORM on an SQL database of a group. */
import type * as orm from 'drizzle-orm';
import { DefaultLogger, entityKind, type Logger, NoopLogger, type Query } from 'drizzle-orm';
import type { BatchItem, BatchResponse } from 'drizzle-orm/batch';
import type { MigrationConfig } from 'drizzle-orm/migrator';
import type * as core from 'drizzle-orm/sqlite-core';
import { BaristaError } from '../../base/errors.js';
import { checkOptions } from '../session/call-options.js';
import type { SqlDatabase, SqlRun } from '../sql/sql.js';
import { checkDatabase, ORM_OPTIONS, OrmConnection, type OrmOptions } from './connection.js';
import { applyMigrations } from './drizzle-migrations.js';
import { BaristaSession, SESSIONS } from './drizzle-session.js';
import { DRIZZLE, type Prepared } from './drizzle-versions.js';

export type { OrmOptions };

// biome-ignore-start lint/suspicious/noTsIgnore: each of these types exists in only one version, and only a doc comment reaches the declarations
/** @ts-ignore */
type Database0<Schema> = core.BaseSQLiteDatabase<'async', SqlRun, Schema, orm.ExtractTablesWithRelations<Schema>>;
/** @ts-ignore */
type Database1<Relations> = core.SQLiteAsyncDatabase<'async', SqlRun, Relations>;
/** @ts-ignore */
type Config0<Schema> = Pick<orm.DrizzleConfig<Schema>, 'schema' | 'logger' | 'casing'>;
/** @ts-ignore */
type Config1<Relations> = core.DrizzleSQLiteConfig<Relations>;
// biome-ignore-end lint/suspicious/noTsIgnore: see above
type ByVersion<Of0, Of1> = 'SQLiteAsyncDatabase' extends keyof typeof core ? Of1 : Of0;

/** Drizzle's own options, except `cache`, and those of Barista. With Drizzle 1.0, `Schema` is the type of `relations`. */
export type BaristaDrizzleConfig<Schema extends Record<string, unknown>> = OrmOptions &
  ByVersion<Config0<Schema>, Config1<Schema>>;

/** Drizzle's asynchronous SQLite database. `run` resolves to `{ changes, lastInsertRowid }`. */
export type BaristaDatabase<Schema extends Record<string, unknown> = Record<string, never>> = ByVersion<
  Database0<Schema>,
  Database1<Schema>
> & {
  /** The underlying database. */
  readonly $client: SqlDatabase;
  /** Executes the queries in one transaction. */
  batch<Item extends BatchItem<'sqlite'>, Items extends Readonly<[Item, ...Item[]]>>(
    queries: Items,
  ): Promise<BatchResponse<Items>>;
};

const CONFIG = {
  ...Object.fromEntries(DRIZZLE.options.map((name) => [name, true as const])),
  logger: true,
  ...ORM_OPTIONS,
} as const;

class Database extends DRIZZLE.Database {
  static readonly [entityKind]: string = 'BaristaDatabase';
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
  checkOptions<OrmOptions>(config, CONFIG, 'drizzle');
  const options = Object.fromEntries(Object.entries(config).filter(([name]) => name in ORM_OPTIONS));
  const logger: Logger = config.logger === true ? new DefaultLogger() : config.logger || new NoopLogger();
  const session = new BaristaSession(new OrmConnection(database, options), {
    ...DRIZZLE.partsOf({ ...config }),
    logger,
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
  query: PromiseLike<readonly Row[]> & { prepare(): { getQuery(): Query } },
): AsyncGenerator<Row, undefined> {
  const prepared = query?.prepare?.();
  const { connection, parts } = sessionOf(prepared, 'stream takes a query of a database from barista/drizzle');
  const { sql, params } = prepared.getQuery();
  parts.logger.logQuery(sql, params);
  for await (const chunk of connection.chunks(sql, params))
    yield* DRIZZLE.mapRows(prepared as Prepared, chunk) as Row[];
  return undefined;
}

function sessionOf(owner: object, message: string): BaristaSession {
  const session = SESSIONS.get(owner);
  if (session === undefined) throw new BaristaError('ERR_OPTION', message);
  return session;
}

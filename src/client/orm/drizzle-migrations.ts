import { type MigrationConfig, readMigrationFiles } from 'drizzle-orm/migrator';
import type { BaristaError } from '../../base/errors.js';
import { splitSql } from '../../group/machine/split-sql.js';
import { retrying } from '../session/retrying.js';
import { foreignKeysSetBy, type OrmConnection } from './connection.js';
import { type Migration, MigrationRecords } from './drizzle-records.js';

/** A migration is recorded in its own transaction, so it is safe to repeat after a failover, even if it committed. */
const RETRIES = {
  attemptsMax: 5,
  pauseMs: 100,
  when: ({ code }: BaristaError) => code === 'ERR_TRANSACTION' || code === 'ERR_OUTCOME',
};

/** The prefix under which drizzle-kit creates the replacement of a table that it rebuilds. */
const REBUILD = /^create\s+table\s+[`"]?__new_/i;

/** Applies the pending migrations of a drizzle-kit folder, and records them as Drizzle's own migrators do. */
export async function applyMigrations(connection: OrmConnection, config: MigrationConfig): Promise<void> {
  const migrations: readonly Migration[] = readMigrationFiles(config);
  const records = new MigrationRecords(connection, config.migrationsTable ?? '__drizzle_migrations', migrations);
  for (const migration of await records.pending()) {
    const statements = migration.sql.flatMap((chunk) => splitSql(chunk).map(({ text }) => text));
    // drizzle-kit re-enables foreign keys after the first of several rebuilds, so they stay off for the whole file.
    const rebuilds = statements.some((sql) => foreignKeysSetBy(sql) === false || REBUILD.test(sql));
    await retrying(async () => {
      await connection.beginMigration(!rebuilds);
      await connection.complete(async () => {
        // Another program may have applied it while this one waited for the write lock.
        if (!(await records.pending()).includes(migration)) return;
        await records.add(migration);
        for (const sql of statements) await connection.query(sql);
      });
    }, RETRIES);
  }
}

import { type MigrationConfig, type MigrationMeta, readMigrationFiles } from 'drizzle-orm/migrator';
import type { BaristaError } from '../../base/errors.js';
import { splitSql } from '../../group/machine/split-sql.js';
import { retrying } from '../session/retrying.js';
import { foreignKeysSetBy, type OrmConnection } from './connection.js';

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
  const migrations = readMigrationFiles(config);
  const name = config.migrationsTable ?? '__drizzle_migrations';
  const table = `"${name.replaceAll('"', '""')}"`;
  const pending = async (): Promise<readonly MigrationMeta[]> => {
    const found = await connection.query(
      "select 1 from sqlite_master where type = 'table' and name = ? collate nocase",
      [name],
    );
    if (found.rows.length === 0) return migrations;
    const { rows } = await connection.query(`select created_at from ${table}`);
    return pendingOf(migrations, new Set(rows.map(([createdAt]) => Number(createdAt))));
  };
  for (const migration of await pending()) {
    const statements = migration.sql.flatMap((chunk) => splitSql(chunk).map(({ text }) => text));
    // drizzle-kit re-enables foreign keys after the first of several rebuilds, so they stay off for the whole file.
    const rebuilds = statements.some((sql) => foreignKeysSetBy(sql) === false || REBUILD.test(sql));
    await retrying(async () => {
      await connection.beginMigration(!rebuilds);
      await connection.complete(async () => {
        // Another program may have applied it while this one waited for the write lock.
        if (!(await pending()).includes(migration)) return;
        await connection.query(
          `create table if not exists ${table} (id SERIAL PRIMARY KEY, hash text NOT NULL, created_at numeric)`,
        );
        for (const sql of statements) await connection.query(sql);
        const record = [migration.hash, BigInt(migration.folderMillis)];
        await connection.query(`insert into ${table} (hash, created_at) values (?, ?)`, record);
      });
    }, RETRIES);
  }
}

/** Returns the migrations after the last recorded one in the journal. Without such a one, timestamps decide. */
function pendingOf(migrations: readonly MigrationMeta[], recorded: ReadonlySet<number>): readonly MigrationMeta[] {
  const last = migrations.findLastIndex(({ folderMillis }) => recorded.has(folderMillis));
  const newest = Math.max(...recorded);
  return migrations.filter(({ folderMillis }, position) => folderMillis > newest || (last >= 0 && position > last));
}

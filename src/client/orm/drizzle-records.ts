import type { MigrationMeta } from 'drizzle-orm/migrator';
import { BaristaError } from '../../base/errors.js';
import { type OrmConnection, objectsOf } from './connection.js';

/** Drizzle 1.0 identifies a migration by its name, and 0.x by its timestamp. */
export type Migration = MigrationMeta & { readonly name?: string };

interface Row {
  readonly row: number;
  readonly hash: string;
  readonly created_at: number | string;
  readonly name?: string | null;
}

type Rule = (row: Row, migration: Migration) => boolean;

/** The names of 1.0 have whole seconds. */
const isSameTime: Rule = ({ created_at: at }, { folderMillis, name }) =>
  folderMillis === (name === undefined ? Number(at) : Math.floor(Number(at) / 1_000) * 1_000);
const isSameText: Rule = (row, { hash }) => row.hash === hash;

/** How a record without a name is recognized, the surest way first. */
const RULES: readonly Rule[] = [
  (row, migration) => isSameTime(row, migration) && isSameText(row, migration),
  isSameTime,
  isSameText,
];

/** The table in which Drizzle's migrators record what they have applied. */
export class MigrationRecords {
  readonly #connection: OrmConnection;
  readonly #name: string;
  readonly #table: string;
  readonly #migrations: readonly Migration[];

  constructor(connection: OrmConnection, name: string, migrations: readonly Migration[]) {
    this.#connection = connection;
    this.#name = name;
    this.#table = `"${name.replaceAll('"', '""')}"`;
    this.#migrations = migrations;
  }

  /** Returns the migrations that are not recorded. Throws ERR_OPTION instead of skipping or repeating one. */
  async pending(): Promise<readonly Migration[]> {
    const rows = await this.#rows();
    const matches = this.#match(rows);
    const recorded = new Set(matches.values());
    const pending = this.#migrations.filter((migration) => !recorded.has(migration));
    if (pending.some(({ name }) => name !== undefined)) {
      const unknown = rows.find((row) => row.name == null && !matches.has(row));
      if (unknown === undefined) return pending;
      const advice =
        'Nothing was applied. Convert the folder with drizzle-kit up, and keep every migration that was applied.';
      throw new BaristaError('ERR_OPTION', `no migration in the folder matches the record of ${unknown.created_at}`, {
        advice,
      });
    }
    const last = this.#migrations.findLastIndex((migration) => recorded.has(migration));
    const newest = Math.max(...rows.map((row) => Number(row.created_at)));
    // It may be from a merged branch, or a baseline that must not run. Only its author knows.
    const passed = pending.find(
      (one) => one.folderMillis <= newest && (last < 0 || this.#migrations.indexOf(one) < last),
    );
    if (passed === undefined) return pending;
    const message = `the migration of ${passed.folderMillis} was never applied, but later ones were`;
    const advice = `Nothing was applied. In meta/_journal.json, move its entry to the end with a "when" above ${newest} to apply it, or remove the entry.`;
    throw new BaristaError('ERR_OPTION', message, { advice });
  }

  /** Call it in the migration's transaction. */
  async add({ hash, folderMillis, name }: Migration): Promise<void> {
    const table = this.#table;
    const id = name === undefined ? 'SERIAL' : 'INTEGER';
    await this.#connection.query(
      `create table if not exists ${table} (id ${id} PRIMARY KEY, hash text NOT NULL, created_at numeric)`,
    );
    if (name !== undefined) await this.#addNames();
    const record = {
      hash,
      created_at: BigInt(folderMillis),
      ...(name === undefined ? {} : { name, applied_at: new Date().toISOString() }),
    };
    const columns = Object.keys(record);
    await this.#connection.query(
      `insert into ${table} (${columns}) values (${columns.map(() => '?')})`,
      Object.values(record),
    );
  }

  /** Converts a table of 0.x. Drizzle's own migrators would repeat a migration whose record has no name. */
  async #addNames(): Promise<void> {
    const { columns } = await this.#connection.query(`select * from ${this.#table} limit 0`);
    if (!columns.some(({ name }) => name === 'name')) {
      for (const column of ['name', 'applied_at'])
        await this.#connection.query(`alter table ${this.#table} add column ${column} text`);
    }
    for (const [{ row, name }, migration] of this.#match(await this.#rows())) {
      if (name === null)
        await this.#connection.query(`update ${this.#table} set name = ? where rowid = ?`, [migration.name, row]);
    }
  }

  async #rows(): Promise<readonly Row[]> {
    const exists = "select 1 from sqlite_master where type = 'table' and name = ? collate nocase";
    if ((await this.#connection.query(exists, [this.#name])).rows.length === 0) return [];
    return objectsOf(await this.#connection.query(`select rowid as row, * from ${this.#table}`)) as unknown as Row[];
  }

  /** Pairs each record with at most one migration, since timestamps and contents may repeat, and files may be edited. */
  #match(rows: readonly Row[]): ReadonlyMap<Row, Migration> {
    const matches = new Map<Row, Migration>();
    const left = new Set(this.#migrations);
    for (const rule of RULES) {
      for (const row of rows.filter((one) => !matches.has(one))) {
        const migration = [...left].find((one) =>
          row.name == null || one.name === undefined ? rule(row, one) : row.name === one.name,
        );
        if (migration === undefined) continue;
        matches.set(row, migration);
        left.delete(migration);
      }
    }
    return matches;
  }
}

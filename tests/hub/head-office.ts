import { pageOf } from '../support/as-printed.js';
import { sql } from './postgres-server.js';

/* What head office does with the hub's database, as docs/operate/hub-queries.md describes it. */

/** It is read on demand, because the planted bugs run in a copy of the tree without the manual. */
export const manual = (): string => pageOf('operate/hub-queries.md');

export const salesQuery = (): string => /## The archive.*?```sql\n(.*?);\n```/s.exec(manual())[1];

type Table = 'values' | 'states' | 'archive';

export interface HeadOffice {
  create(): string | Promise<string>;
  /** The sum of the sales that were not cancelled, in cents. */
  takings(url: string): Promise<number>;
  /** Each archived version as `KEY REASON IS_DROPPED`, sorted. */
  archive(url: string): Promise<readonly string[]>;
  /** Returns a function that lists the keys which were deleted from now on, each with `dropped` or `deleted`, sorted. */
  watchDeletes(url: string): Promise<() => Promise<readonly string[]>>;
  /** Removes the sales from a table, or the records of their deletes. */
  prune(url: string, table: Table): Promise<unknown>;
  /** Makes the values, or the displaced ones, older by so many days. */
  age(url: string, table: 'values' | 'displaced', days: number): Promise<unknown>;
  /** Returns the function that restores the backup. */
  backUp(chain): Promise<() => Promise<unknown>>;
  /** The content of the tables with values, as text. */
  dump(url: string, except?: 'displaced'): Promise<string>;
}

export const deletesAmong = (changes): string[] =>
  changes
    .filter(({ key, isDeleted }) => isDeleted && key.startsWith('sale/'))
    .map(({ key, isDropped }) => `${key} ${isDropped ? 'dropped' : 'deleted'}`)
    .sort();

export function onPostgres(create: HeadOffice['create']): HeadOffice {
  return {
    create,
    takings: async (url) => (await sql(url, salesQuery())).reduce((sum, { cents }) => sum + cents, 0),
    archive: async (url) =>
      (await sql(url, 'table hub.archive'))
        .map(({ key, reason, is_dropped }) => `${key} ${reason} ${is_dropped}`)
        .sort(),
    watchDeletes: async (url) => {
      const [first, second] = /## Changes in PostgreSQL.*?```sql\n(.*?)```/s.exec(manual())[1].split('\n');
      const [{ next_change, now }] = await sql(url, first);
      return async () => {
        const rows = await sql(url, second, [next_change, now]);
        return deletesAmong(
          rows.map((row) => ({ key: row.key, isDeleted: row.is_deleted, isDropped: row.is_dropped })),
        );
      };
    },
    prune: (url, table) =>
      sql(
        url,
        table === 'states'
          ? /`(delete from hub\.states .*?)NUMBER`/.exec(manual())[1] + 2 ** 40
          : `delete from hub.${table} where key like 'sale/%'`,
      ),
    age: (url, table, days) => {
      const column = table === 'values' ? 'changed_at' : 'displaced_at';
      return sql(url, `update hub.${table} set ${column} = ${column} - interval '${days} days'`);
    },
    backUp: async (chain) => {
      await sql(chain.url, 'create table saved_archive as table hub.archive');
      return chain.backUp('delete from hub.archive; insert into hub.archive table saved_archive');
    },
    dump: async (url, except) => {
      const tables = await Promise.all(
        ['values', 'states', 'archive', 'displaced']
          .filter((name) => name !== except)
          .map((name) => sql(url, `table hub.${name}`)),
      );
      return tables.flat().flatMap(Object.values).join();
    },
  };
}

import type { DatabaseSync } from 'node:sqlite';
import { selectValue } from '../../disk/node/sqlite.js';

const SCRATCH = '"barista scratch"';
/** SQLITE_ERROR and SQLITE_CORRUPT. */
const REJECTED = [1, 11];

/**
 * Gives the double-quoted strings in a schema single quotes. SQLite's default build accepts them, but a trigger or a view
 * with one fails on a connection that does not. The connection must accept them, and must not be defensive.
 */
export function requoteStrings(db: DatabaseSync): void {
  const before = definitionsOf(db);
  if (![...before.values()].some((sql) => sql.includes('"'))) return;
  // Only SQLite can tell such a string from an identifier. It rewrites all of them when any column is renamed, and with
  // `writable_schema` it skips the definitions that it cannot resolve.
  db.exec('pragma synchronous = off; pragma writable_schema = on; begin');
  succeeds(db, `create table ${SCRATCH}(a); alter table ${SCRATCH} rename a to b; drop table ${SCRATCH}`);
  const after = definitionsOf(db);
  db.exec('rollback');
  for (const [row, sql] of after) {
    if (sql === before.get(row)) continue;
    db.exec(`begin; pragma writable_schema = on;
      update sqlite_schema set sql = '${sql.replaceAll("'", "''")}' where rowid = ${row}; pragma writable_schema = reset`);
    // As the column of an index, a string in single quotes names a column. Such an index works as it is.
    db.exec(succeeds(db, 'select 1 from sqlite_schema') ? 'commit' : 'pragma writable_schema = on; rollback');
  }
}

/** By row of the schema table. */
function definitionsOf(db: DatabaseSync): ReadonlyMap<string, string> {
  const json = selectValue(db, "select json_group_object('' || rowid, sql) from sqlite_schema where sql is not null");
  return new Map(Object.entries(JSON.parse(json as string) as Record<string, string>));
}

/** Returns false if SQLite rejects the schema. Any other failure, such as a full disk, is thrown. */
function succeeds(db: DatabaseSync, sql: string): boolean {
  try {
    db.exec(sql);
    return true;
  } catch (thrown) {
    if (REJECTED.includes((thrown as { readonly errcode?: number }).errcode ?? 0)) return false;
    throw thrown;
  }
}

import { DatabaseSync } from '@photostructure/sqlite';
import { expect, test } from 'vitest';

/*
 * The statement guard denies functions by name, and allows every virtual table. Another build of SQLite may add some
 * that reach files, raw pages or other clients' statements, such as sqlite_dbpage and sqlite_stmt. Review each new name.
 */

/** SQLite's flag for the functions that are not safe in a schema from an untrusted source. */
const DIRECT_ONLY = 0x80000;

function namesFrom(source) {
  const db = new DatabaseSync(':memory:');
  const rows = db.prepare(`select distinct name from ${source} order by name`).all();
  db.close();
  return rows.map(({ name }) => name).join(' ');
}

test('SQLite has only the virtual tables that the statement guard was written for', () =>
  expect(namesFrom(`pragma_module_list where name not like 'pragma%'`)).toBe(
    'dbstat fts3 fts3tokenize fts4 fts4aux fts5 fts5vocab geopoly rtree rtree_i32',
  ));

// geopoly_debug does nothing outside a debug build.
test('SQLite has only the unsafe functions that the statement guard was written for', () =>
  expect(namesFrom(`pragma_function_list where flags & ${DIRECT_ONLY}`)).toBe(
    'fts3_tokenizer geopoly_debug load_extension',
  ));

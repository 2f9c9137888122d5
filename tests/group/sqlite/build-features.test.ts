import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { DatabaseSync as SqliteOfLastRelease } from '@photostructure/sqlite';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { openSqlite, selectValue } from '../../../src/disk/node/sqlite.js';
import { UNLISTED, unlistedIn } from '../../../src/group/sqlite/process/build-features.js';
import { StatementGuard } from '../../../src/group/sqlite/process/statement-guard.js';
import { temporaryDirectory } from '../../client/query/stores.js';

test('the list has all that this build offers, except two unsafe functions', () =>
  expect(UNLISTED).toEqual({ functions: new Set(['fts3_tokenizer', 'load_extension']), modules: new Set() }));

// The first releases of Node.js 26 cannot add a module.
test.runIf('createModule' in DatabaseSync.prototype).each([
  ["select read_file('a')", 'read_file() is not available'],
  ['select * from raw_pages', 'raw_pages is not available'],
  ['select count(*) from RAW_PAGES', 'is not available'],
  ['create virtual table pages using raw_pages', 'raw_pages is not available'],
  ["select soundex('a'), count(*) from dbstat, json_each('[1]'), pragma_table_list", undefined],
])('on a build with more features, %s is refused with: %s', (sql, message) => {
  using db = openSqlite(':memory:');
  db.function('read_file', (path) => path);
  db.createModule('raw_pages', { columns: [{ name: 'page', type: 'INTEGER' }], rows: () => [[1]] });
  const guard = Object.assign(new StatementGuard(true, false, unlistedIn(db)), { scope: 'call' });
  db.setAuthorizer(guard.authorize);
  if (message === undefined) return expect(db.prepare(sql).all()).toHaveLength(1);
  expect(() => db.exec(sql)).toThrow();
  expect(guard.takeRefusal().message).toContain(message);
});

test("a stored index on SQLite's own soundex() stays valid, for any text and bytes", async () => {
  const path = join(temporaryDirectory(), 'guests.db');
  const old = new SqliteOfLastRelease(path);
  old.exec('pragma synchronous = off; create table guests(name); create index sound on guests(soundex(name)); begin');
  const letters = fc.string({
    unit: fc.oneof(fc.constantFrom(...'AbcdHLmpRwy -'), fc.string({ unit: 'binary', maxLength: 1 })),
  });
  const names = await fc.sample(fc.oneof(letters, fc.uint8Array(), fc.double(), fc.constant(null)), {
    seed: 1,
    numRuns: 5_000,
  });
  const insert = old.prepare('insert into guests values (?)');
  for (const name of ['Robert', Number.POSITIVE_INFINITY, 1e17, 9.9e16, 1e-4, 9.9e-5, ...names]) insert.run(name);
  old.exec('commit');
  old.close();

  using db = openSqlite(path);
  expect(selectValue(db, 'pragma integrity_check')).toBe('ok');
  expect(selectValue(db, "select name from guests where soundex(name) = soundex('Rupert')")).toBe('Robert');
});

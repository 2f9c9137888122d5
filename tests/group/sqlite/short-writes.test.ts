import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { decodeAnswer, encodeParameters } from '../../../src/group/machine/sql-values.js';
import { Database } from '../../../src/group/sqlite/process/database.js';

/* A nearly full disk accepts part of a write, and reports that only in the count. */

vi.mock('node:fs', async (original) => {
  const fs = await original();
  const writeSync = (file, bytes, from, length, position) =>
    fs.writeSync(file, bytes, from, Math.ceil(length / 3), position);
  return { ...fs, writeSync };
});

function answersTo(database, text) {
  const options = { isScript: false, foreignKeys: true, looseQuotes: false };
  const { done, changes } = database.execute([
    { kind: 'run', id: 1, text, parameters: encodeParameters([]), ...options },
  ]);
  const { rows, failure } = decodeAnswer(done[0].answer, Number);
  expect(failure).toBe(null);
  return { rows, changes };
}

test('a member stores a whole change despite short writes', () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-short-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const leader = Database.open(join(folder, 'leader.db'));
  const follower = Database.open(join(folder, 'follower.db'));
  for (const text of [
    'create table item(id integer primary key, name text unique)',
    `with recursive n(i) as (select 1 union all select i + 1 from n where i < 20000)
     insert into item select i, 'item ' || i from n`,
    "update item set name = 'new ' || id where id % 3 = 0",
    'create table late(v)',
  ]) {
    const { changes } = answersTo(leader, text);
    for (const [i, part] of changes.entries()) {
      follower.execute([{ kind: 'put', id: 1, isFirst: i === 0, isLast: i === changes.length - 1, changes: part }]);
    }
  }
  expect(answersTo(follower, 'pragma integrity_check').rows).toEqual([['ok']]);
  const sum = "select count(*), sum(id), sum(name like 'new %') from item, (select count(*) from late)";
  expect(answersTo(follower, sum).rows).toEqual([[20_000, 200_010_000, 6_666]]);
});

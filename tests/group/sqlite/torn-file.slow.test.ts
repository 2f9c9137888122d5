import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { decodeAnswer, encodeParameters } from '../../../src/group/machine/sql-values.js';
import { Database } from '../../../src/group/sqlite/process/database.js';
import { PAGE_BYTES } from '../../../src/group/sqlite/process/page-file.js';

const statement = (text) => ({
  ...{ kind: 'run', id: 1, isScript: false, text, parameters: encodeParameters([]) },
  ...{ foreignKeys: true, looseQuotes: false },
});

test('a database whose first page is from a later entry is intact once all entries are applied', () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-torn-'));
  const flush = (_, done) => done(null);
  const path = join(folder, 'leader.db');
  const leader = Database.open(path, { flush });
  const change = (text) => leader.execute([statement(text)]).changes;
  change('create table t(v)');
  change('insert into t values (1)');
  leader.checkpoint(2, () => undefined);
  const { pages } = leader.note;
  const member = join(folder, 'member.db');
  copyFileSync(path, member);
  const entries = [change('update t set v = 2'), change('insert into t values (zeroblob(100000))')];
  leader.checkpoint(4, () => undefined);
  // The power failed in that checkpoint, after the first page.
  writeFileSync(member, readFileSync(path).subarray(0, PAGE_BYTES), { flag: 'r+' });
  writeFileSync(`${member}-note`, JSON.stringify({ flushed: 2, pages, reached: 4 }));
  const database = Database.open(member, { flush });
  for (const [changes] of entries) {
    database.execute([{ kind: 'put', id: 1, isFirst: true, isLast: true, changes }]);
  }
  const rowsOf = (text) => decodeAnswer(database.execute([statement(text)]).done[0].answer, Number).rows;
  expect(rowsOf('select length(v) from t')).toEqual([[1], [100_000]]);
  expect(rowsOf('pragma integrity_check')).toEqual([['ok']]);
  for (const each of [leader, database]) each.close();
  rmSync(folder, { recursive: true });
});

test('a database whose first page mixes two entries, which SQLite would refuse, is intact after replay', () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-torn-'));
  const flush = (_, done) => done(null);
  const leader = Database.open(join(folder, 'leader.db'), { flush });
  const change = (text) => leader.execute([statement(text)]).changes;
  change('create table t(v)');
  leader.checkpoint(1, () => undefined);
  const { pages } = leader.note;
  const before = readFileSync(join(folder, 'leader.db'));
  const texts = Array.from({ length: 20 }, (_, i) => `create table a_table_with_a_name_${i}(v, another_column)`);
  const entries = [...texts, 'drop table a_table_with_a_name_3', 'insert into t values (7)'].map(change);
  const reached = 1 + entries.length;
  leader.checkpoint(reached, () => undefined);
  const after = readFileSync(join(folder, 'leader.db'));
  const member = join(folder, 'member.db');
  for (let mix = 0; mix < 256; mix += 5) {
    const torn = Buffer.from(before);
    for (let at = 0; at < 8; at++) if ((mix >> at) % 2 === 1) after.copy(torn, at * 512, at * 512, (at + 1) * 512);
    writeFileSync(member, torn);
    writeFileSync(`${member}-note`, JSON.stringify({ flushed: 1, pages, reached }));
    const database = Database.open(member, { flush });
    const puts = entries.map(([changes]) => ({ kind: 'put', id: 1, isFirst: true, isLast: true, changes }));
    database.execute(puts.slice(0, mix % entries.length));
    database.execute(puts.slice(mix % entries.length));
    const rowsOf = (text) => decodeAnswer(database.execute([statement(text)]).done[0].answer, Number).rows;
    expect(rowsOf('select v, (select count(*) from sqlite_schema) from t')).toEqual([[7, 20]]);
    expect(rowsOf('pragma integrity_check')).toEqual([['ok']]);
    database.close();
    for (const end of ['', '-note', '-lock', '-wal', '-shm']) rmSync(`${member}${end}`, { force: true });
  }
  leader.close();
  rmSync(folder, { recursive: true });
});

test('a database whose first checkpoint never finished is intact after replay', () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-torn-'));
  const flush = (_, done) => done(null);
  const leader = Database.open(join(folder, 'leader.db'), { flush });
  const entries = ['create table t(v)', 'insert into t values (7)'].map((text) => leader.execute([statement(text)]));
  const member = join(folder, 'member.db');
  writeFileSync(member, 'a part of the first page');
  writeFileSync(`${member}-note`, JSON.stringify({ flushed: 0, pages: 0, reached: 2 }));
  const database = Database.open(member, { flush });
  for (const { changes } of entries) {
    database.execute([{ kind: 'put', id: 1, isFirst: true, isLast: true, changes: changes[0] }]);
  }
  const [{ answer }] = database.execute([statement('select v from t')]).done;
  expect(decodeAnswer(answer, Number).rows).toEqual([[7]]);
  for (const each of [leader, database]) each.close();
  rmSync(folder, { recursive: true });
});

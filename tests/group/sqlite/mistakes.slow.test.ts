import { mkdtempSync, readdirSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { openReplica } from '../../../src/server/library.js';
import { onlyLong } from '../../support/length.js';

/* Mistakes of programs written for plain SQLite, and the errors that explain them. */

let replica = null;
let client = null;
let db = null;

beforeAll(async () => {
  replica = await openReplica({ id: 'a', listen: 0, group: 'shop', sql: true });
  client = await connect({ endpoints: [`127.0.0.1:${replica.address.port}`] });
  await client.initGroup();
  db = client.group.sql('shop');
  await db.exec('create table item(id integer primary key, name text)');
});

afterAll(async () => {
  await client.close();
  await replica.close();
});

const refusal = (call) => call.then(() => expect.fail('it was not refused')).catch((error) => error);

test('SQL that SQLite would truncate is refused', async () => {
  const cut = 'insert into item(name) values (1)\0, (2)';
  for (const call of [db.run(cut), db.exec(cut), db.all(`select 1\0 from nowhere`)]) {
    expect((await refusal(call)).message).toBe('the SQL contains the character U+0000');
  }
  expect(await db.all('select * from item')).toEqual([]);
});

test('text with U+0000 is returned whole, from a parameter too', async () => {
  expect(await db.all('select ? as text', ['a\0b'])).toEqual([{ text: 'a\0b' }]);
  expect(await db.all('select :text as text', { text: 'a\0b' })).toEqual([{ text: 'a\0b' }]);
  expect(await db.all("select 'a' || char(0) || 'b' as text")).toEqual([{ text: 'a\0b' }]);
});

test('a whole number binds as an integer, up to 32 bits', async () => {
  expect(await db.get('select cast(? as text) as text, ? / 1000 as part', [5, 1_500])).toEqual({ text: '5', part: 1 });
  const named = { small: -(2 ** 31), large: 2 ** 31 };
  expect(await db.get('select typeof(:small) as small, typeof(:large) as large', named)).toEqual({
    small: 'integer',
    large: 'real',
  });
});

onlyLong('a program may make any number of calls at once, which count in their order', async () => {
  await db.exec('create table busy(id integer primary key, n)');
  const numbers = Array.from({ length: 3_000 }, (_, n) => n);
  const insert = (target) => (n) => target.run('insert into busy(n) values (?)', [n], { timeoutMs: 60_000 });
  await Promise.all(numbers.map(insert(db)));
  await db.transaction((tx) => Promise.all(numbers.map(insert(tx))));
  await Promise.all(numbers.slice(0, 1_200).map((n) => db.transaction((tx) => insert(tx)(n), { timeoutMs: 60_000 })));
  const rows = await db.all('select n from busy order by id');
  expect(rows.slice(3_000, 6_000).map(({ n }) => n)).toEqual(numbers);
  expect(rows).toHaveLength(7_200);
  await db.run('drop table busy');
});

test('a dump longer than a message is executed as one script', async () => {
  const insert = `insert into dumped(v) values ('${'x'.repeat(1_000)}');\n`;
  const dump = `begin transaction;\ncreate table dumped(v);\n${insert.repeat(17_000)}`;
  const count = async () => (await db.get('select count(*) as n from dumped')).n;
  expect((await refusal(db.exec(dump))).message).toContain('begins a transaction that it does not end');
  const wrong = `${dump}nonsense;\ncommit;`;
  expect(await refusal(db.exec(wrong))).toMatchObject({ code: 'ERR_SQL', offset: wrong.indexOf('nonsense') });
  expect((await refusal(count())).message).toBe('no such table: dumped');
  await db.exec(`${dump}commit;`);
  expect(await count()).toBe(17_000);
  await refusal(db.exec(`${insert.repeat(5_000)}nonsense;${insert}`));
  expect(await count()).toBe(22_000);
  await db.run('drop table dumped');
});

test('a value that could be stored and not read is refused', async () => {
  const insert = (bytes) => db.run('insert into item(name) values (?)', [Buffer.alloc(bytes)], { timeoutMs: 60_000 });
  expect(await refusal(insert(15 * 1024 * 1024))).toMatchObject({ code: 'ERR_FRAME_TOO_LARGE' });
  const { lastInsertRowid } = await insert(15 * 1024 * 1024 - 100);
  const { name } = await db.get('select name from item where id = ?', [lastInsertRowid], { timeoutMs: 60_000 });
  expect(name).toHaveLength(15 * 1024 * 1024 - 100);
  await db.run('delete from item');
});

test('a change whose rows nobody asks for succeeds, whatever integers they have', async () => {
  const insert = 'insert into item(id) values (9223372036854775807) returning id';
  expect(await db.run(insert)).toEqual({ changes: 1, lastInsertRowid: 9223372036854775807n });
  await db.run('delete from item');
});

test('a call to a finished transaction reports that only this call had no effect', async () => {
  const transaction = await db.begin();
  await transaction.run("insert into item(name) values ('tea')");
  await transaction.commit();
  for (const call of [
    () => transaction.run('delete from item'),
    () => transaction.commit(),
    () => transaction.all('select 1'),
  ]) {
    expect(await refusal((async () => call())())).toMatchObject({
      code: 'ERR_TRANSACTION',
      message: expect.stringContaining('the transaction was already committed or rolled back'),
      advice: expect.stringContaining('This call had no effect.'),
    });
  }
  expect(await db.all('select name from item')).toEqual([{ name: 'tea' }]);
});

test('values that are given one by one, as to a prepared statement, are refused as parameters', async () => {
  for (const call of [db.run('select ?, ?', 1, 2), db.all('select ?, ?', 1, 2)]) {
    expect(await refusal(call)).toMatchObject({
      code: 'ERR_OPTION',
      message: expect.stringContaining('parameters must be an array'),
      advice: expect.stringContaining('run(sql, [1, 2])'),
    });
  }
});

test('a program that waits for its own transaction gets an error', async () => {
  const error = await refusal(db.transaction(() => db.run('delete from item', [], { timeoutMs: 500 })));
  expect(error).toMatchObject({
    code: 'ERR_SQL_BUSY',
    advice: 'This program has the transaction open. Within a transaction, call tx.run() instead of db.run().',
  });
});

test('a parameter that SQLite cannot store is refused, with an alternative', async () => {
  const advice = async (params) => (await refusal(db.run('select ?', params))).advice;
  expect(await advice([undefined])).toBe('Pass null.');
  expect(await advice([true])).toBe('Pass 1 or 0.');
  expect(await advice([new Date()])).toBe('Pass date.toISOString() or date.getTime().');
  expect(await advice([new Map()])).toBe('Pass null, a number, a 64-bit bigint, a string or a Uint8Array.');
  expect(await advice({ bigints: true })).toBe('Options come after the parameters: all(sql, [], options).');
});

test.for([1, 100, 2_000, 4_096, 5_000])('a file that lacks its last %i bytes replaces nothing', async (missing) => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-restore-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'cut.db');
  const source = new DatabaseSync(path);
  source.exec("create table t(v); insert into t values (printf('%.20000c', 'x'))");
  source.close();
  truncateSync(path, statSync(path).size - missing);
  expect(await refusal(db.restore(path))).toMatchObject({ code: 'ERR_STORAGE' });
  expect(await db.all("select name from sqlite_schema where name = 'item'")).toHaveLength(1);
});

test('a file that would leave the database empty, or of no use to its connections, replaces nothing', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-restore-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [empty, wide] = ['empty.db', 'wide.db'].map((name) => join(folder, name));
  writeFileSync(empty, '');
  const other = new DatabaseSync(wide);
  other.exec("pragma encoding = 'UTF-16le'; create table item(id, name)");
  other.close();
  await db.run("insert into item(name) values ('milk')");
  const items = await db.all('select * from item');
  expect((await refusal(db.restore(empty))).message).toContain('it is empty');
  expect((await refusal(db.restore(wide))).advice).toBe(
    `Load its statements: sqlite3 ${wide} .dump | barista sql DATABASE`,
  );
  expect(await db.all('select * from item')).toEqual(items);
  const fresh = client.group.sql('wide');
  await fresh.exec("pragma encoding = 'UTF-16le'; create table item(id, name)");
  await fresh.run("insert into item(name) values ('milk')");
  expect(await fresh.get('pragma encoding')).toEqual({ encoding: 'UTF-8' });
});

test('a statement that changes no rows counts none, whatever others have changed before it', async () => {
  const none = { changes: 0, lastInsertRowid: 0 };
  for (const statement of [
    'create table other(id)',
    'create index other_id on other(id)',
    'pragma user_version = 3',
    'with one as (select 1) select * from one',
    'drop table other',
    'vacuum',
  ]) {
    expect((await db.run("insert into item(name) values ('rum'), ('gin')")).changes).toBe(2);
    expect(await db.run(statement), statement).toEqual(none);
  }
  const counts = { changes: 12, lastInsertRowid: expect.any(Number) };
  const update = "-- a comment\n/* and more */ update item set name = 'ale' where name in ('rum', 'gin')";
  expect(await db.run(update)).toEqual(counts);
  expect(await db.query("delete from item where name = 'ale' returning id")).toMatchObject(counts);
});

test("a function that reports on the previous statement is refused where that may be another client's", async () => {
  await db.run("insert into item(id, name) values (70, 'cider')");
  for (const text of ['select last_insert_rowid()', 'insert into item(name) select Changes ( )']) {
    for (const call of [db.run(text), db.all(text), db.query(text)]) {
      expect(await refusal(call)).toMatchObject({
        code: 'ERR_SQL',
        message: expect.stringContaining('only reports on statements of the same transaction'),
      });
    }
  }
  expect(await db.get("select 'changes()' as text -- last_insert_rowid()")).toEqual({ text: 'changes()' });
  const within = await db.transaction(async (tx) => {
    await tx.run("insert into item(id, name) values (71, 'perry')");
    return tx.get('select last_insert_rowid() as id, changes() as n');
  });
  expect(within).toEqual({ id: 71, n: 1 });
  await db.exec(`create table made(id); create trigger make after insert on item begin
    insert into made values (last_insert_rowid()); end`);
  await db.exec('insert into item(id) values (72); insert into item(id, name) values (73, last_insert_rowid())');
  expect(await db.get('select name from item where id = 73')).toEqual({ name: '72' });
  await db.exec('drop trigger make; drop table made');
});

test('invalid database names and non-function callbacks are rejected immediately', async () => {
  for (const name of ['', undefined, 'a/b', '.hidden', 'two words', 'x'.repeat(65)]) {
    expect(() => client.group.sql(name), name).toThrow(/expected a database name|is not a valid database name/);
  }
  expect(await refusal(db.transaction({ timeoutMs: 5 }))).toMatchObject({
    code: 'ERR_OPTION',
    message: 'transaction takes a function, not an object',
  });
});

test('a backup of a missing database, or to a missing directory, reports it', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-backup-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const mistyped = client.group.sql('shpo');
  const absent = { code: 'ERR_OPTION', message: 'there is no database "shpo"' };
  expect(await refusal(mistyped.backup(join(folder, 'copy.db')))).toMatchObject(absent);
  expect(await mistyped.all('select 1 as one')).toEqual([{ one: 1 }]);
  expect(await refusal(mistyped.backup(join(folder, 'copy.db')))).toMatchObject(absent);
  expect(readdirSync(folder)).toEqual([]);
  expect(await refusal(db.backup(join(folder, 'none/copy.db')))).toMatchObject({
    code: 'ERR_OUTPUT',
    message: `cannot write ${folder}/none/copy.db: directory ${folder}/none does not exist`,
  });
  expect(await refusal(db.restore(join(folder, 'none.db')))).toMatchObject({
    code: 'ERR_OPTION',
    message: `cannot read ${folder}/none.db: no such file or directory`,
  });
});

test('calls wait until the group is initialized', async () => {
  const early = await openReplica({ id: 'early', listen: 0, group: 'early', sql: true });
  onTestFinished(() => early.close());
  const other = await connect({ endpoints: [`127.0.0.1:${early.address.port}`] });
  onTestFinished(() => other.close());
  const error = await refusal(early.group.sql('shop').run('create table t(v)', [], { timeoutMs: 300 }));
  expect(error).toMatchObject({ code: 'ERR_GROUP', advice: expect.stringContaining('client.initGroup()') });
  let isFounded = false;
  const waiting = [
    early.group.sql('shop').exec('create table if not exists t(v)'),
    other.group.sql('shop').exec('create table if not exists t(v)'),
    other.group.tree.create('/here'),
    other.group.keys.get('here'),
  ].map((call) => call.then(() => expect(isFounded).toBe(true)));
  // Longer than calls wait where no replica takes part in a group.
  await new Promise((resolve) => setTimeout(resolve, 1_000));
  isFounded = true;
  await other.initGroup();
  await Promise.all(waiting);
});

test('a change that was never sent is reported as definitely not applied', async () => {
  const lone = await openReplica({ id: 'lone', listen: 0, group: 'lone', sql: true });
  const other = await connect({ endpoints: [`127.0.0.1:${lone.address.port}`] });
  onTestFinished(() => other.close());
  await lone.close();
  // The first call may find a connection that is about to close.
  await refusal(other.group.sql('shop').run('create table t(v)', [], { timeoutMs: 1_000 }));
  const change = other.group.sql('shop').run('create table t(v)', [], { timeoutMs: 1_000 });
  expect(await refusal(change)).toMatchObject({
    code: 'ERR_CONN',
    advice: expect.stringContaining('Nothing was changed.'),
  });
});

import { closeSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { Servers } from '../host/servers.js';

/* An SQL database of a group of real processes. */

const servers = new Servers('sql', ['a', 'b', 'c'], ['--sql']);
let client = null;
let db = null;

beforeAll(async () => {
  await servers.start();
  await servers.found();
  client = await connect({ endpoints: servers.at.split(',') });
  db = client.group.sql('shop');
});

afterAll(async () => {
  await client?.close();
  await servers.end();
});

/** For a busy machine. */
const PATIENT = { timeoutMs: 60_000 };

/** The rows of each member's local copy. */
async function everywhere(name, statement) {
  const answers = [];
  for (const id of servers.ids) {
    const one = await connect({ endpoints: [`127.0.0.1:${servers.running.get(id).port}`] });
    answers.push(await one.group.sql(name).all(statement, [], PATIENT));
    await one.close();
  }
  return answers;
}

const count = async (options) => (await db.get('select count(*) as n from orders', [], { ...PATIENT, ...options })).n;

test('statements return the same results as in SQLite', async () => {
  await db.exec('create table orders(id integer primary key, what text unique, price real)');
  expect(await db.run('insert into orders values (?, ?, ?)', [7, 'espresso', 2])).toEqual({
    changes: 1,
    lastInsertRowid: 7,
  });
  expect(await db.all('insert into orders(what) values (:what) returning id', { what: 'mocha' })).toEqual([{ id: 8 }]);
  expect(await db.all('select * from orders')).toEqual([
    { id: 7, what: 'espresso', price: 2 },
    { id: 8, what: 'mocha', price: null },
  ]);
  expect(await db.query('select *, 1 + 1 as two from orders where id > 8')).toEqual({
    columns: [
      { name: 'id', type: 'INTEGER' },
      { name: 'what', type: 'TEXT' },
      { name: 'price', type: 'REAL' },
      { name: 'two', type: null },
    ],
    rows: [],
    changes: 0,
    lastInsertRowid: 0,
  });
  await expect(db.run("insert into orders(what) values ('mocha')")).rejects.toMatchObject({
    code: 'ERR_SQL',
    message: 'UNIQUE constraint failed: orders.what',
    errcode: 2067,
  });
  const script = "insert into orders(what) values ('tea');\n  nonsense; select 1";
  await expect(db.exec(script)).rejects.toMatchObject({ code: 'ERR_SQL', offset: script.indexOf('nonsense') });
  expect(await count({ read: 'here' })).toBe(3);
});

test('members detect which one diverges and in which table, and it repairs itself', async () => {
  await db.exec("create table notes(id integer primary key, note); insert into notes values (1, 'right as rain')");
  expect(await db.check()).toEqual([]);
  const leader = await servers.leader();
  const id = servers.ids.find((other) => other !== leader);
  const log = join(servers.folder, id, 'group/sql/shop/data.db-wal');
  const file = openSync(log, 'r+');
  writeSync(file, 'wrong', readFileSync(log).indexOf('right as rain'));
  closeSync(file);
  expect(await db.check()).toEqual([{ member: expect.any(Number), table: 'notes' }]);
  const one = await connect({ endpoints: [`127.0.0.1:${servers.running.get(id).port}`] });
  const notes = await one.group.sql('shop').all('select * from notes', [], { timeoutMs: 30_000 });
  await one.close();
  expect(notes).toEqual([{ id: 1, note: 'right as rain' }]);
  expect(await db.check()).toEqual([]);
});

test('a backup is an SQLite file, and can be restored', async () => {
  const path = join(servers.folder, 'backup.db');
  const orders = await db.all('select * from orders');
  await db.backup(path);
  const copy = new DatabaseSync(path);
  expect(copy.prepare('select * from orders').all()).toEqual(orders);
  copy.exec('pragma journal_mode = delete; create table more(v); insert into more values (1)');
  copy.close();
  await db.run('delete from orders');
  await db.restore(path);
  expect(await db.all('select * from orders')).toEqual(orders);
  expect(await db.all('select * from more')).toEqual([{ v: 1 }]);
  const noDatabase = join(servers.folder, 'a/replica.json');
  await expect(db.restore(noDatabase)).rejects.toMatchObject({ code: 'ERR_STORAGE' });
  expect(await db.all('select * from more')).toEqual([{ v: 1 }]);
});

test('the database outlives its leader, and every member has it', async () => {
  const before = await count();
  const leader = await servers.leader();
  servers.kill(leader);
  for (let i = 0; i < 20; i++) await db.run('insert into orders(price) values (?)', [i]);
  expect(await count()).toBe(before + 20);
  await servers.restart(leader);
  for (const id of servers.ids) {
    const one = await connect({ endpoints: [`127.0.0.1:${servers.running.get(id).port}`] });
    const there = one.group.sql('shop');
    expect(await there.get('select count(*) as n from orders')).toEqual({ n: before + 20 });
    expect(await there.all('pragma integrity_check')).toEqual([{ integrity_check: 'ok' }]);
    await one.close();
  }
});

test('a dropped database is gone, and a new one of that name starts empty, even after a restart', async () => {
  const db = client.group.sql('Bar');
  await db.exec('create table orders(what); insert into orders values (1)', PATIENT);
  await client.group.sql('other').exec('create table kept(what)', PATIENT);
  expect(await client.group.databases(PATIENT)).toEqual([
    { name: 'Bar', bytes: expect.any(Number) },
    { name: 'other', bytes: expect.any(Number) },
    { name: 'shop', bytes: expect.any(Number) },
  ]);
  expect(await db.drop(PATIENT)).toBe(true);
  expect((await client.group.databases(PATIENT)).map(({ name }) => name)).toEqual(['other', 'shop']);
  expect(await db.drop(PATIENT)).toBe(false);
  await expect(db.all('select * from orders', [], PATIENT)).rejects.toThrow('no such table');
  await db.exec('create table orders(other); insert into orders values (2)', PATIENT);
  expect(await everywhere('Bar', 'select * from orders')).toEqual([[{ other: 2 }], [{ other: 2 }], [{ other: 2 }]]);
  servers.kill('a');
  await servers.restart('a');
  await db.run('insert into orders values (3)', [], PATIENT);
  const rows = [{ other: 2 }, { other: 3 }];
  expect(await everywhere('Bar', 'select * from orders')).toEqual([rows, rows, rows]);
  const folders = readdirSync(join(servers.folder, 'a/group/sql'));
  expect(folders.filter((name) => name.startsWith('=bar'))).toHaveLength(1);
});

test('a drop waits for the open transaction, and other calls continue with the new database', async () => {
  const db = client.group.sql('busy');
  await db.exec('create table made(number)', PATIENT);
  const transaction = await db.begin(PATIENT);
  await transaction.run('insert into made values (0)');
  const dropped = db.drop(PATIENT);
  expect(await transaction.get('select count(*) as rows from made')).toEqual({ rows: 1 });
  await transaction.commit();
  expect(await dropped).toBe(true);
  await db.exec('create table made(number)', PATIENT);
  let isOver = false;
  const work = Array.from({ length: 2 }, async () => {
    while (!isOver) {
      await db.exec('create table if not exists made(number); insert into made values (1)', PATIENT);
      await db.all('select * from made limit 1', [], PATIENT).catch(({ code }) => expect(code).toBe('ERR_SQL'));
    }
  });
  for (let dropped = 0; dropped < 2;) if (await db.drop(PATIENT)) dropped += 1;
  isOver = true;
  await Promise.all(work);
  await db.exec('create table if not exists made(number)', PATIENT);
  const [first, ...others] = await everywhere('busy', 'select count(*) from made');
  for (const other of others) expect(other).toEqual(first);
  expect(await db.check(PATIENT)).toEqual([]);
});

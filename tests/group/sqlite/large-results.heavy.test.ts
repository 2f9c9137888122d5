import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { Servers } from '../host/servers.js';

/* Results that are longer than a message arrive in chunks, from one state of the database. */

const ROWS = 4_000;
const TEXT = 4_500;
const PATIENT = { timeoutMs: 60_000 };
/** The table is small, and the rows are long. */
const ALL = `select id, printf('%0${TEXT}d', note) as note from notes`;

const servers = new Servers('long-answers', ['a'], ['--sql']);
let client = null;
let db = null;

beforeAll(async () => {
  await servers.start();
  await servers.found();
  client = await connect({ endpoints: servers.at.split(',') });
  db = client.group.sql('shop');
  await db.exec('create table notes(id integer primary key, note)', PATIENT);
  await db.run(
    `with recursive n(i) as (select 1 union all select i + 1 from n where i < ${ROWS})
     insert into notes select i, i from n`,
    [],
    PATIENT,
  );
});

afterAll(async () => {
  await client?.close();
  await servers.end();
});

function check(rows) {
  expect(rows.length).toBe(ROWS);
  expect(rows.every(({ id, note }, i) => id === i + 1 && Number(note) === id && note.length === TEXT)).toBe(true);
}

test('all rows of a large table are returned, also by a local read and inside a transaction', async () => {
  check(await db.all(ALL, [], PATIENT));
  check(await db.all(ALL, [], { ...PATIENT, read: 'here' }));
  await db
    .transaction(async (transaction) => {
      await transaction.run('update notes set id = -id where id <= 10');
      const changed = await transaction.all(`${ALL} order by abs(id)`);
      expect(changed.slice(0, 11).map(({ id }) => id)).toEqual([-1, -2, -3, -4, -5, -6, -7, -8, -9, -10, 11]);
      expect(changed.length).toBe(ROWS);
      await transaction.rollback();
    }, PATIENT)
    .catch(({ code }) => expect(code).toBe('ERR_TRANSACTION'));
  expect((await db.get(ALL, [], PATIENT)).id).toBe(1);
});

test('a change whose rows are too many for an answer changes nothing', async () => {
  const change = "update notes set note = 0 returning printf('%04500d', id)";
  await expect(db.all(change, [], PATIENT)).rejects.toMatchObject({ code: 'ERR_SQL' });
  expect(await db.get('select count(*) as changed from notes where note = 0', [], PATIENT)).toEqual({ changed: 0 });
  expect(await db.all('update notes set note = note where id = 7 returning id', [], PATIENT)).toEqual([{ id: 7 }]);
  await expect(db.all('insert into notes(id) values (7) returning id', [], PATIENT)).rejects.toMatchObject({
    errcode: 1555,
  });
});

test('the rows of a change are decoded a slice at a time', async () => {
  await db.exec('create table numbers(n)', PATIENT);
  const insert = `with recursive n(i) as (select 1 union all select i + 1 from n where i < 70000)
    insert into numbers select i from n returning n`;
  const lengths = [];
  for await (const { rows } of db.pieces(insert, [], PATIENT)) lengths.push(rows.length);
  expect(lengths).toEqual([32_768, 32_768, 4_464]);
});

test('streamed rows come from one consistent state while others change the table', async () => {
  const rows = [];
  for await (const row of db.each(ALL, [], PATIENT)) {
    rows.push(row);
    if (rows.length === 1) await db.run('update notes set note = 0 where id > 2', [], PATIENT);
  }
  check(rows);
  expect(await db.get('select count(*) as rows from notes where note = 0', [], PATIENT)).toEqual({ rows: ROWS - 2 });
  await db.run('update notes set note = id', [], PATIENT);
});

test('leaving a loop closes the statement, and leaks nothing', async () => {
  const endless = 'with recursive n(i) as (select 1 union all select i + 1 from n) select i from n';
  for (let i = 0; i < 6; i++) {
    for await (const { i: number } of db.each(endless, [], PATIENT)) if (number > 10) break;
  }
  expect(await db.get('select 1 as one', [], PATIENT)).toEqual({ one: 1 });
  const left = () =>
    servers.ids.flatMap((id) =>
      readdirSync(join(servers.folder, id, 'group/sql/shop')).filter((name) => name.includes('answer')),
    );
  await expect.poll(left, { timeout: 90_000 }).toEqual([]);
});

test('rows that are lost with their member are read again, or the loop throws', async () => {
  const rows = db.each(ALL, [], { timeoutMs: 6_000 });
  await rows.next();
  servers.kill('a');
  const rest = async () => {
    for await (const _ of rows);
  };
  await expect(rest()).rejects.toMatchObject({ code: 'ERR_SNAPSHOT' });
});

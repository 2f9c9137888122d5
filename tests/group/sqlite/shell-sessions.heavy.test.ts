import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { SqlConnection } from '../../../src/client/sql/sql-connection.js';
import { ShellOn } from '../../cli/sql/shell-on.js';
import { Servers } from '../host/servers.js';

/* The shell keeps the state of one connection, on a real group and through a member that does not lead. */

const PATIENT = { timeoutMs: 60_000 };
const servers = new Servers('shell-sessions', ['a', 'b', 'c'], ['--sql']);
let client = null;

beforeAll(async () => {
  await servers.start();
  await servers.found();
  client = await connect({ endpoints: servers.at.split(',') });
});

afterAll(async () => {
  await client?.close();
  await servers.end();
});

test('temporary tables, pragmas and counters last for the whole file', async () => {
  const on = new ShellOn(client.group.sql('shop'), { 'more.csv': 'what\n3\n' }, null, PATIENT.timeoutMs);
  onTestFinished(() => on.shell.end());
  const printed = await on.load(`.mode list
    create table orders(what); insert into orders values (1), (2);
    select last_insert_rowid(), changes();
    create temp table kept as select * from orders;
    delete from orders;
    select count(*) from orders;
    .import more.csv kept
    insert into orders select * from kept;
    select sum(what) from orders;
    create table guests(id integer primary key); create table seats(guest references guests);
    pragma foreign_keys = off; pragma legacy_alter_table = on;
    alter table guests rename to old;
    .schema seats
    .tables %kept`);
  expect(printed).toBe('2|2\n0\n6\nCREATE TABLE seats(guest references guests);\ntemp.kept\n');
  const many = 'with recursive n(i) as (select 1 union all select i + 1 from n where i < 60000) select i from n, kept';
  expect((await on.load(`${many} where what = 1`)).split('\n')).toHaveLength(60_001);
});

test('after a failover a connection without state continues, and one with state executes nothing', async () => {
  const db = client.group.sql('shop');
  const [plain, stateful] = [new SqlConnection(db, PATIENT), new SqlConnection(db, PATIENT)];
  await plain.exec('create table t(id integer primary key); insert into t values (41)');
  await stateful.exec('create temp table t(id)');
  await servers.kill(await servers.leader());
  expect((await plain.query('select last_insert_rowid()')).rows).toEqual([[41n]]);
  await expect(stateful.query('delete from t')).rejects.toMatchObject({ code: 'ERR_SQL' });
  expect((await stateful.query('select * from t')).rows).toEqual([[41n]]);
});

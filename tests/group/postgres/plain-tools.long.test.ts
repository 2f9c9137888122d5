import { beforeEach, expect, test } from 'vitest';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';

beforeEach(({ skip }) => {
  if (MISSING !== null) skip(MISSING);
});

test.for(['created', 'adopted'])('a clean restore replaces the rows of a database that was %s', async (origin) => {
  const members = new OperatedMembers(['a', 'b']);
  if (origin === 'adopted') await members.initdb('a');
  await members.begin();
  const [former, primary] = await members.roles();
  await members.query('a', "create table orders as select 'tea' as what");
  expect((await members.client('a', 'pg_dumpall', ['--clean', '--if-exists', '-f', 'all.sql'])).all).toBe('');
  await members.query('a', "insert into orders values ('mistake')");
  await members.must('postgres', 'switchover', primary);
  const role = () => members.query('a', "select oid, rolpassword from pg_authid where rolname = 'barista'");
  const [before, { epoch }] = [await role(), await members.stateOf(primary)];

  const { stderr } = await members.client(former, 'psql', ['-Xq', '-f', 'all.sql', 'postgres']);
  expect(stderr.match(/ERROR.*/g).filter((error) => !/role|current user/.test(error))).toEqual([]);
  for (const id of members.ids)
    await expect.poll(() => members.query(id, 'table orders', HERE), SOON).toEqual([['tea']]);
  await expect.poll(role, SOON).toEqual(before);
  expect((await members.stateOf(primary)).epoch).toBe(epoch);
});

test('the database postgres can be copied, renamed and dropped', async () => {
  const members = new OperatedMembers(['a', 'b']);
  await members.begin();
  await members.query('a', 'create database shop template postgres');
  const run = (sql) => members.query('a', sql, { database: 'shop' });
  for (const sql of ['alter database postgres rename to former', 'drop database former', 'create database more'])
    await run(sql);
  const [, standby] = await members.roles();
  await members.must('postgres', 'switchover', standby);
  await members.must('postgres', 'restart', standby);
  expect(await run('select datname from pg_database where not datistemplate order by 1')).toEqual([['more'], ['shop']]);
  await expect.poll(() => members.notices(), SOON).toBe('');
});

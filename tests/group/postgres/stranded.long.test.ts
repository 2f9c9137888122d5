import {
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { powerOff, processesOf, signal } from './processes.js';

/* Standbys that receive WAL, but cannot replay it. */

let members = null;
let [primary, standbys] = [null, []];

beforeEach(async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  members = new OperatedMembers(['a', 'b', 'c']);
  await members.begin();
  [primary, ...standbys] = await members.roles();
  await members.query(primary, 'create table orders (what text); checkpoint; select pg_switch_wal()');
});

const setAside = (id) => readdirSync(join(members.dataOf(id), '..')).filter((name) => name.startsWith('data-before'));
const untilPaid = (id) => expect.poll(() => members.query(id, 'table orders', HERE), SOON).toEqual([['paid']]);

/** Writes a WAL record. Resolves to a function that damages a member's copy of it. */
async function writeRecord() {
  const [[segment, offset]] = await members.query(
    primary,
    "select * from pg_walfile_name_offset(pg_logical_emit_message(true, 'import', repeat('tea ', 100)))",
  );
  return (id) => {
    const file = openSync(join(members.dataOf(id), 'pg_wal', segment), 'r+');
    writeSync(file, 'damage', offset - 100);
    closeSync(file);
  };
}

test.for([
  ['a row', "insert into orders select repeat('tea ', 400) from generate_series(1, 14000)"],
  ['a record of several segments', "select pg_logical_emit_message(true, 'import', repeat('tea ', 9000000))"],
])('a commit survives two failovers after the WAL has ended with a segment, within %s', async ([, statement]) => {
  // Without the WAL writer, an import flushes only whole segments. Autovacuum would flush the rest.
  signal(processesOf(members, primary, /walwriter|background writer|autovacuum launcher/), 'SIGSTOP');
  await (await members.connect(primary)).query(`begin; ${statement}`);
  const torn = `select count(*)::int from pg_stat_replication
    where flush_lsn = pg_current_wal_flush_lsn() and flush_lsn::text like '%000000' and flush_lsn > replay_lsn`;
  await expect.poll(() => members.query(primary, torn), SOON).toEqual([[2]]);
  powerOff(members, primary);

  await members.query(standbys[0], "insert into orders values ('paid')");
  const next = await members.primary();
  powerOff(members, next);
  await members.restart(primary);

  expect(await members.query(primary, 'table orders')).toEqual([['paid']]);
  const survivor = standbys.find((id) => id !== next);
  expect(readFileSync(join(members.dataOf(survivor), '../postgresql.log'), 'latin1')).not.toContain('PANIC');
  expect(setAside(survivor)).toEqual([]);
});

test('a standby that crashes at a record sets its data aside, and copies the database', async () => {
  const [id] = standbys;
  await members.query(primary, 'create database shop');
  const [[oid]] = await members.query(primary, "select oid from pg_database where datname = 'shop'");
  await expect.poll(() => members.query(id, 'select 1', { ...HERE, database: 'shop' }), SOON).toEqual([[1]]);
  const folder = join(members.dataOf(id), 'base', `${oid}`);
  rmSync(folder, { recursive: true });
  writeFileSync(folder, '');

  await members.query(primary, 'create table t ()', { database: 'shop' });
  await members.query(primary, "insert into orders values ('paid')");
  await untilPaid(id);
  expect(setAside(id)).toHaveLength(1);
  expect(existsSync(join(folder, 'PG_VERSION'))).toBe(true);
});

test.for([
  ['its last WAL file', true],
  ['all its WAL files', false],
])('a standby serves again after a power cut has emptied %s', async ([, isOnlyLast]) => {
  const [id] = standbys;
  await members.query(primary, "insert into orders values ('paid')");
  const [[last]] = await members.query(primary, "select pg_walfile_name(pg_logical_emit_message(true, 'import', ''))");
  await members.query(primary, "create table later as select repeat('tea ', 100) from generate_series(1, 99)");
  const untilLater = () =>
    expect.poll(() => members.query(id, 'select count(*)::int from later', HERE), SOON).toEqual([[99]]);
  await untilLater();
  powerOff(members, id);
  const wal = join(members.dataOf(id), 'pg_wal');
  const segments = readdirSync(wal).filter((name) => /^[0-9A-F]{24}$/.test(name));
  for (const name of isOnlyLast ? [last] : segments) truncateSync(join(wal, name));

  await members.restart(id);
  await expect.poll(async () => (await members.stateOf(id)).role, SOON).toBe('follows');
  await untilLater();
  await untilPaid(id);
});

test('a standby that is sent an invalid record stops counting, and copies the database after a pause', async () => {
  const [id, other] = standbys;
  await members.must('postgres', 'pause');
  await members.stop(id);
  const damage = await writeRecord();
  await members.query(primary, "insert into orders values ('paid')");
  await untilPaid(other);
  damage(primary);
  // Newer versions send recent WAL from memory.
  await members.query(primary, 'select pg_switch_wal()');

  await members.restart(id);
  await expect.poll(() => members.notices(), SOON).toMatch(new RegExp(`^${id}: .*cannot replay`, 'm'));
  expect((await members.stateOf(id)).role).toBe('prepares');
  await members.must('postgres', 'resume');
  await untilPaid(id);
  expect(setAside(id)).toHaveLength(1);
});

/** Leaves a standby as the only one with a commit, which follows a damaged record. Resolves to a function that resumes its replay. */
async function commitBeyondDamage() {
  const [id, other] = standbys;
  await members.stop(other);
  await expect
    .poll(() => members.query(primary, 'select client_addr is null from pg_stat_replication'), SOON)
    .toEqual([[false]]);
  const replay = processesOf(members, id, /startup/);
  signal(replay, 'SIGSTOP');
  const damage = await writeRecord();
  await members.query(primary, "insert into orders values ('paid')");
  damage(id);
  return () => signal(replay, 'SIGCONT');
}

const untilProblem = (id, text) =>
  expect.poll(async () => (await members.stateOf(id)).problem ?? '', SOON).toContain(text);

test('a standby that cannot replay a commit which it has acknowledged completes no election', async () => {
  const [id, other] = standbys;
  const resumeReplay = await commitBeyondDamage();
  powerOff(members, primary);
  resumeReplay();

  await members.restart(other);
  await untilProblem(id, 'cannot replay');
  expect(await members.primary()).toBeUndefined();

  // A restarted server takes the damaged record for the end of its WAL.
  powerOff(members, id);
  await members.restart(id);
  await untilProblem(id, 'does not count in the election');
  expect(await members.primary()).toBeUndefined();

  await members.restart(primary);
  for (const one of members.ids) await untilPaid(one);
});

test('a standby that meets a damaged record before the election remembers it after a restart', async () => {
  const [id, other] = standbys;
  const resumeReplay = await commitBeyondDamage();
  // Without a quorum there is no election, so the standby still follows this primary.
  powerOff(members, primary);
  resumeReplay();
  await untilProblem(id, 'cannot replay');

  powerOff(members, id);
  await Promise.all([members.restart(id), members.restart(other)]);
  await untilProblem(id, 'does not count in the election');
  await members.restart(primary);
  for (const one of members.ids) await untilPaid(one);
});

test('a delayed standby that was behind completes the quorum of the next primary', async () => {
  const [late, other] = standbys;
  await members.stop(late);
  writeFileSync(join(members.dataOf(late), 'postgresql.conf'), "recovery_min_apply_delay = '1h'\n", { flag: 'a' });
  await members.query(primary, "insert into orders values ('paid')");
  powerOff(members, primary);
  await members.restart(late);
  expect(await members.query(other, 'delete from orders returning what')).toEqual([['paid']]);
});

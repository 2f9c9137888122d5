import { chownSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { MISSING } from './installed.js';
import { Members } from './members.js';
import { powerOff, processesOf, signal } from './processes.js';

const members = new Members(['a', 'b', 'c']);
const HERE = { options: '-c barista.read=here' };
const SOON = { timeout: 90_000, interval: 100 };
let primary = null;
let standbys = [];

beforeAll(async () => {
  if (MISSING !== null) return;
  process.env['NOTIFY_SOCKET'] = join(members.folder, 'notify');
  await members.begin();
  await members.query('a', 'create table t (n int primary key); create role app login; grant all on t to app');
});

afterAll(() => {
  delete process.env['NOTIFY_SOCKET'];
  return members.end();
});

beforeEach(async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  await members.untilAllServe();
  primary = await members.primary();
  standbys = members.ids.filter((id) => id !== primary);
  await members.query(primary, 'delete from t');
  members.said = [];
});

async function expectFailover() {
  await expect.poll(async () => standbys.includes(await members.primary()), SOON).toBe(true);
}

/** Stops the primary's WAL senders, so that no standby receives a commit. */
function stallStandbys() {
  const senders = processesOf(members, primary, /walsender/);
  expect(senders).toHaveLength(2);
  signal(senders, 'SIGSTOP');
}

/** Resolves to the rows of a query; null if it fails, or has no result within two seconds. */
function rowsOf(client, text) {
  const rows = client.query({ text, rowMode: 'array' }).then(
    (result) => result.rows ?? [],
    () => null,
  );
  return Promise.race([rows, pause(2_000, null)]);
}

test('PostgreSQL does not inherit the socket of the service manager', async () => {
  const program = "create temp table e (line text); copy e from program 'echo socket=$NOTIFY_SOCKET'; table e";
  const client = await members.connect(primary);
  expect((await client.query(program)).at(-1).rows).toEqual([{ line: 'socket=' }]);
  await client.end();
});

test('text that a client gets into the log is not obeyed', async () => {
  const postmasters = () => members.ids.map((id) => processesOf(members, id)[0]);
  const before = postmasters();
  const lines = [
    'FATAL:  database system identifier differs between the primary and standby',
    'DETAIL:  max_connections = 80 is a lower setting than on the primary server, where its value was 120.',
    'FATAL:  could not receive data from WAL stream: ERROR:  requested WAL segment 1 has already been removed',
  ];
  for (const id of members.ids) {
    for (const line of lines) await expect(members.query(id, `select '\n${line}\n'::int`, HERE)).rejects.toThrow(line);
  }
  await pause(3_000);
  expect(postmasters()).toEqual(before);
});

test('a replaced postgresql.conf and `alter system` do not turn off synchronous commits', async () => {
  const file = join(members.folder, primary, 'postgres/data/postgresql.conf');
  const own = readFileSync(file);
  writeFileSync(file, "synchronous_standby_names = ''\nsynchronous_commit = off\n");
  await members.query(primary, "alter system set synchronous_standby_names = ''");
  await members.query(primary, 'select pg_reload_conf()');
  const show = "select current_setting('synchronous_commit'), left(current_setting('synchronous_standby_names'), 5)";
  await expect.poll(() => members.query(primary, show), SOON).toEqual([['on', 'ANY 1']]);
  const client = await members.connect(primary);
  stallStandbys();
  expect(await rowsOf(client, 'insert into t values (1)')).toBe(null);
  powerOff(members, primary);
  writeFileSync(file, own);
  await members.restart(primary);
});

test.for([
  ['is cancelled', 'insert into t values (1)', {}],
  ['lowers synchronous_commit', 'begin; set local synchronous_commit = local; insert into t values (1); commit', {}],
  ['has it lowered by its options', 'insert into t values (1)', { options: '-c synchronous_commit=off' }],
])('no reader sees an unreplicated commit of a session that %s', async ([, text, options]) => {
  const writer = await members.connect(primary, { user: 'app', ...options });
  const readers = await Promise.all([
    members.connect(primary),
    members.connect(primary, HERE),
    members.connect(standbys[0]),
  ]);
  stallStandbys();
  expect(await rowsOf(writer, text)).toBe(null);
  signal([writer.processID], 'SIGINT');
  await pause(200);
  const seen = await Promise.all(readers.map((reader) => rowsOf(reader, 'table t')));
  expect(seen.flatMap((rows) => rows ?? [])).toEqual([]);
  powerOff(members, primary);
  await expectFailover();
  await members.restart(primary);
});

test('a database that is serializable by default fails over', async () => {
  const settings = ["default_transaction_isolation = 'serializable'", "statement_timeout = '1min'"];
  for (const setting of settings) await members.query(primary, `alter database postgres set ${setting}`);
  await members.query(primary, "alter role barista set default_transaction_read_only = 'on'");
  powerOff(members, primary);
  await expectFailover();
  await members.query(standbys[0], 'alter database postgres reset all; alter role barista reset all');
  await members.restart(primary);
  const isolation = (id) => members.query(id, 'show default_transaction_isolation', HERE);
  for (const id of members.ids) await expect.poll(() => isolation(id), SOON).toEqual([['read committed']]);
});

test('a standby that is promoted by hand sets its data aside, and follows again', async () => {
  const [id] = standbys;
  const setAside = () =>
    readdirSync(join(members.folder, id, 'postgres')).filter((name) => name.startsWith('data-before'));
  // It may have been a primary with unreplicated commits.
  const before = setAside().length;
  await members.query(id, 'select pg_promote(false)', HERE);
  await members.query(primary, 'insert into t values (1)');
  await expect.poll(setAside, SOON).toHaveLength(before + 1);
  await expect.poll(() => members.query(id, 'select n, pg_is_in_recovery() from t', HERE), SOON).toEqual([[1, true]]);
});

test('the role of Barista gets its login back', async () => {
  await members.query(primary, 'alter role barista nologin');
  const canLogIn = () => members.query(primary, "select rolcanlogin from pg_roles where rolname = 'barista'");
  await expect.poll(canLogIn, SOON).toEqual([[true]]);
});

test('the status says how to repair the role of Barista when it is no superuser', async ({ skip }) => {
  const [[version]] = await members.query(primary, 'show server_version_num');
  if (Number(version) >= 160_000) skip('from version 16 on, the role that ran initdb stays a superuser');
  const session = await members.connect(primary);
  const problem = async () =>
    (await members.ask(members.connections[members.ids.indexOf(primary)], 'groupState')).postgres.problem;
  await session.query('alter role barista nosuperuser');
  await expect.poll(problem, SOON).toContain('alter role barista superuser');
  await session.query('alter role barista superuser');
  await expect.poll(problem, SOON).toBe(undefined);
  await session.end();
});

test('a primary whose processes hang is replaced', async () => {
  const frozen = processesOf(members, primary);
  signal(frozen, 'SIGSTOP');
  await expectFailover();
  await members.query(primary, 'insert into t values (1)');
  expect(await members.query(standbys[0], 'table t')).toEqual([[1]]);
});

test('a partitioned member ends the sessions that it forwards, and keeps idle ones while it is connected', async ({
  skip,
}) => {
  if (members.links === null) skip('partitions need the loopback addresses of Linux');
  const [forwarder, other] = standbys;
  const [cut, kept] = [await members.connect(forwarder), await members.connect(other)];
  await members.cutOff(forwarder, 0, async () => {
    const code = cut.query('insert into t values (1)').then(String, (error) => error.code);
    expect(await Promise.race([code, pause(SOON.timeout, 'no answer', { ref: false })])).toBe('08007');
  });
  expect((await kept.query('select 1 as n')).rows).toEqual([{ n: 1 }]);
  await kept.end();
});

test('long reads at the standbys do not block a failover', async () => {
  await members.query(primary, 'alter system set max_standby_streaming_delay = -1');
  for (const id of standbys) {
    await expect.poll(() => members.query(id, 'show max_standby_streaming_delay', HERE), SOON).toEqual([['-1']]);
    await (await members.connect(id, HERE)).query('begin; table t');
  }
  await members.query(primary, 'truncate t; insert into t values (1)');
  powerOff(members, primary);
  await expectFailover();
  expect(await members.query(standbys[0], 'table t')).toEqual([[1]]);
  await members.restart(primary);
});

test('the locks of clients of a silent member are released', async () => {
  await members.query(primary, 'insert into t values (1)');
  await (await members.connect(standbys[0])).query('begin; select from t for update');
  const { child } = members.running.get(standbys[0]);
  child.kill('SIGSTOP');
  try {
    expect(await members.query(primary, 'update t set n = 2 returning n', { lock_timeout: 60_000 })).toEqual([[2]]);
  } finally {
    child.kill('SIGCONT');
  }
});

test('a member that missed two timelines follows one that has copied the database', async () => {
  const [late, other] = standbys;
  powerOff(members, late);
  for (let n = 0; n < 2; n++) {
    const leader = await members.primary();
    members.running.get(leader).child.kill('SIGTERM');
    await members.restart(leader);
    await members.query(leader, `insert into t values (${n})`);
  }
  const leader = await members.primary();
  const copier = leader === primary ? other : primary;
  powerOff(members, copier);
  await members.running.get(copier).child;
  rmSync(join(members.folder, copier, 'postgres'), { recursive: true, maxRetries: 5 });
  await members.restart(copier);
  await members.query(leader, 'insert into t values (2)');
  powerOff(members, leader);
  await members.restart(late);
  expect(await members.query(late, 'select n from t order by n')).toEqual([[0], [1], [2]]);
  // It copies the database after a few attempts to stream, although each of them connects.
  const attempts = readFileSync(join(members.folder, late, 'postgres/postgresql.log'), 'utf8').match(/been removed/g);
  expect(attempts?.length ?? 0).toBeLessThan(150);
  await members.restart(leader);
});

test('a standby that was killed before it received a new timeline up to its fork follows again', async () => {
  const [late] = standbys;
  await members.query(primary, 'select pg_switch_wal()');
  await members.query(primary, 'insert into t select generate_series(1, 5000)');
  await expect.poll(() => members.contents('t'), SOON).toHaveLength(1);
  powerOff(members, late);
  members.running.get(primary).child.kill('SIGTERM');
  await members.restart(primary);
  const [[segment]] = await members.query(primary, 'select pg_walfile_name(pg_current_wal_lsn())');
  const [from, to] = [await members.primary(), late].map((id) => join(members.folder, id, 'postgres/data/pg_wal'));
  // What a standby has stored after the first message of the new timeline.
  for (const name of readdirSync(from).filter((one) => one === segment || one.endsWith('.history'))) {
    const bytes = readFileSync(join(from, name));
    writeFileSync(join(to, name), name === segment ? bytes.fill(0, 128 * 1024) : bytes);
    chownSync(join(to, name), statSync(to).uid, statSync(to).gid);
  }
  await members.restart(late);
  await members.query(primary, 'insert into t values (0)');
  await expect.poll(() => members.query(late, 'select count(*)::int from t', HERE), SOON).toEqual([[5001]]);
  // A copy of the database would have removed this file.
  expect(readdirSync(to)).toContain(`${segment}.unused`);
});

import { setTimeout as pause } from 'node:timers/promises';
import { beforeEach, expect, test } from 'vitest';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { powerOff, processesOf, signal } from './processes.js';

/* What an administrator may do in plain PostgreSQL stops no server. */

/** Longer than it takes to stop a primary that hangs or fails its logins, and to stop a standby that hangs. */
const PRIMARY_MS = 18_000;
const STANDBY_MS = 42_000;
const END_OWN_SESSIONS = `select pg_terminate_backend(pid) from pg_stat_get_activity(null)
  where application_name = 'barista' and backend_type = 'client backend'`;

let members = null;
let [primary, standbys, admin] = [null, [], null];

beforeEach(async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  members = new OperatedMembers(['a', 'b', 'c']);
  await members.begin();
  [primary, ...standbys] = await members.roles();
  admin = await members.connect(primary);
  await admin.query('create table t as select 1 as n');
});

async function expectUndisturbed(ms) {
  const postmasters = () => members.ids.map((id) => processesOf(members, id)[0]);
  const before = postmasters();
  for (const until = performance.now() + ms; performance.now() < until; await pause(500))
    expect((await members.stateOf(primary)).role).toBe('serves');
  expect(postmasters()).toEqual(before);
}

async function expectFailover(options) {
  await expect.poll(async () => standbys.includes(await members.primary()), SOON).toBe(true);
  expect(await members.query(standbys[0], 'select 1', options)).toEqual([[1]]);
}

test('a vacuum of the roles waits for a dump, and held responses are released meanwhile', async () => {
  const [dump, writer] = [await members.connect(primary), await members.connect(primary)];
  const unsynchronized = 'begin; set local synchronous_commit = off; insert into t values (2); commit';
  await writer.query(unsynchronized);
  await dump.query('begin; table pg_roles');
  const vacuumed = admin.query('vacuum full pg_authid');
  await expectUndisturbed(PRIMARY_MS);
  await writer.query(unsynchronized);
  await dump.query('commit');
  await vacuumed;
});

test.for(['pg_authid', 'pg_database', 'pg_class, pg_proc, pg_attribute'])(
  'a lock on %s stops no server, even if Barista must log in again',
  async (catalogs) => {
    const sessions = [admin, await members.connect(standbys[0], HERE)];
    // This also fills the caches of these sessions, so that they need no catalog later.
    for (const session of sessions) await session.query(END_OWN_SESSIONS);
    await admin.query(`begin; lock ${catalogs}; select pg_switch_wal()`);
    await pause(1_000);
    for (const session of sessions) await session.query(END_OWN_SESSIONS);
    await expectUndisturbed(catalogs === 'pg_authid' ? STANDBY_MS : PRIMARY_MS);
    expect(processesOf(members, primary, / barista .*waiting/).length).toBeLessThanOrEqual(3);
    await admin.query('commit');
    expect((await members.roles())[0]).toBe(primary);
  },
);

test('a primary that hangs with a lock on the roles is replaced', async () => {
  await admin.query(`begin; lock pg_authid; select pg_switch_wal(); ${END_OWN_SESSIONS}`);
  await expect.poll(() => processesOf(members, primary, / barista .*waiting/), SOON).not.toEqual([]);
  signal(processesOf(members, primary), 'SIGSTOP');
  await expectFailover();
  // The member kills the suspended processes, which would otherwise outlive the test.
  await members.untilAllServe();
});

test.for(['database postgres', 'role barista'])('the settings of the %s do not affect Barista', async (owner) => {
  await admin.query('create database shop');
  await admin.query('create role app; drop extension plpgsql; revoke connect on database postgres from public');
  await admin.query('alter role barista connection limit 0');
  for (const setting of [
    'role = app',
    'session_authorization = app',
    'session_preload_libraries = absent',
    'statement_timeout = 1',
    'idle_in_transaction_session_timeout = 1',
    'extra_float_digits = -15',
    'exit_on_error = on',
    'client_encoding = SJIS',
  ])
    await admin.query(`alter ${owner} set ${setting}`);
  await admin.query(END_OWN_SESSIONS);
  await expectUndisturbed(PRIMARY_MS / 2);
  expect(await members.notices()).toBe('');

  for (const id of standbys) await members.must('postgres', 'restart', id);
  powerOff(members, primary);
  await expectFailover({ database: 'shop' });
  await members.restart(primary);
  await members.untilAllServe();
});

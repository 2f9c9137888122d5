import { appendFileSync, chmodSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { execa } from 'execa';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { hasTool } from '../../support/tools.js';
import { mountSmallDisk } from '../../system/chaos/disks.js';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { processesOf } from './processes.js';

/** Longer than it takes to notice a fault and to replace the primary. */
const TAKEOVER_MS = 18_000;

let members = null;

beforeEach(({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  members = new OperatedMembers(['a', 'b', 'c'], ['--metrics-port', '0']);
});

/** Starts the group, with `a` as the primary and one row. */
async function begin() {
  await members.begin();
  await members.must('postgres', 'switchover', 'a');
  await members.untilAllServe();
  await members.query('a', 'create table t as select 1 as n');
}

function diskAt(folder, skip) {
  const disk = mountSmallDisk(join(members.folder, folder));
  if (!hasTool(typeof disk !== 'string', `${disk}`)) skip(disk);
  onTestFinished(() => execa('umount', ['-l', disk.path]));
  return disk;
}

async function untilReported(id, cause) {
  await expect.poll(() => members.notices(), SOON).toMatch(new RegExp(`^${id}: .*${cause}`, 'm'));
  expect((await members.page(id, '/metrics')).text).toContain('barista_postgres_fault{group="shop"} 1');
  for (const path of ['/primary', '/replica', '/quorum']) expect(await members.statusOf(id, path)).toBe(503);
}

async function untilReplaced() {
  await expect.poll(async () => (await members.primary()) ?? 'a', SOON).not.toBe('a');
  await members.query('b', 'insert into t values (2)');
}

async function untilAllHave(rows) {
  await members.untilAllServe();
  for (const id of members.ids)
    await expect.poll(() => members.query(id, 'table t order by n', HERE), SOON).toEqual(rows);
}

const epoch = async () => (await members.stateOf('b')).epoch;

test.for(['a', 'wal'])(
  'a primary is replaced while the disk of %s is full, and then rejoins',
  async (folder, { skip }) => {
    const disk = diskAt(folder, skip);
    await begin();
    if (folder === 'wal') {
      await members.stop('a');
      chmodSync(disk.path, 0o755);
      await execa('mv', [join(members.dataOf('a'), 'pg_wal'), disk.path]);
      symlinkSync(join(disk.path, 'pg_wal'), join(members.dataOf('a'), 'pg_wal'));
      await members.restart('a');
      await members.untilAllServe();
      await members.must('postgres', 'switchover', 'a');
    }
    disk.fill();
    await untilReported('a', 'is full');
    await untilReplaced();
    disk.empty();
    await untilAllHave([[1], [2]]);
  },
);

test('the primary stays if all disks are full', async ({ skip }) => {
  const disks = members.ids.map((id) => diskAt(`${id}/postgres`, skip));
  await begin();
  const before = await epoch();
  for (const disk of disks) disk.fill();
  for (const id of members.ids) await untilReported(id, 'is full');
  await pause(TAKEOVER_MS);
  expect(await epoch()).toBe(before);
  for (const disk of disks) disk.empty();
  await untilAllHave([[1]]);
});

test('a setting that fails every login causes a failover only if another member lacks it', async () => {
  await begin();
  const [session, before] = [await members.connect('a'), await epoch()];
  await session.query('alter system set session_preload_libraries = absent');
  await session.query('select pg_reload_conf()');
  for (const id of members.ids) await untilReported(id, 'no new connections.*absent');
  await pause(TAKEOVER_MS);
  expect(await epoch()).toBe(before);

  appendFileSync(join(members.dataOf('a'), 'postgresql.conf'), 'session_preload_libraries = absent\n');
  await session.query('alter system reset session_preload_libraries');
  await session.query('select pg_reload_conf()');
  await untilReplaced();
  await untilReported('a', 'no new connections');
  expect((await members.barista('postgres', 'switchover', 'a')).all).toContain('ERR_GROUP');
});

test('deleted sockets and a shutdown by hand are repaired', async () => {
  await begin();
  const folders = await Promise.all(members.ids.map((id) => members.query(id, 'show unix_socket_directories', HERE)));
  for (const [[folder]] of folders) rmSync(folder, { recursive: true });
  await untilAllHave([[1]]);
  const [primary] = await members.roles();
  const started = () => members.query(primary, 'select pg_postmaster_start_time()::text');
  const before = await started();
  process.kill(processesOf(members, primary)[0], 'SIGTERM');
  await expect.poll(() => started().catch(() => before), SOON).not.toEqual(before);
  const [, standby] = await members.roles();
  await members.must('postgres', 'switchover', standby);
  await members.query('b', 'insert into t values (2)');
  await untilAllHave([[1], [2]]);
});

test('used-up connections cause no failover', async () => {
  await begin();
  const before = await epoch();
  const refusals = new Set();
  for (const until = performance.now() + TAKEOVER_MS; performance.now() < until || refusals.size === 0;) {
    await members.connect('a').catch(({ code }) => refusals.add(code) && pause(200));
    expect(await members.statusOf('a', '/primary')).toBe(200);
  }
  expect([...refusals]).toEqual(['53300']);
  expect(await epoch()).toBe(before);
});

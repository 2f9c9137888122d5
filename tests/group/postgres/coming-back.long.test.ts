import { lstatSync, readdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { GroupAdmin } from '../../../src/client/group/group-admin.js';
import { MISSING } from './installed.js';
import { Members } from './members.js';

const members = new Members(['a', 'b', 'c']);

beforeAll(async () => {
  if (MISSING !== null) return;
  await members.begin();
  await members.query('a', 'create table kept as select n from generate_series(1, 1000) n');
});

afterAll(() => members.end());

afterEach(({ task }) => {
  if (task.result?.state === 'fail') process.stdout.write(`${members.said.join('\n')}\n`);
});

/** Waits until all follow again, and checks that they have the same. */
async function expectAllTheSame() {
  await members.untilAllServe();
  await expect.poll(() => members.contents('kept'), { timeout: 120_000 }).toHaveLength(1);
}

/** Sets whether the primary keeps WAL for members that are behind. */
async function keepWal(primary, keeps) {
  await members.query(primary, keeps ? 'alter system reset wal_keep_size' : "alter system set wal_keep_size = '0'");
  await members.query(primary, 'select pg_reload_conf()');
}

/** Writes WAL until the primary no longer keeps the segment that is current now. */
async function outrun(primary) {
  const [[lsn]] = await members.query(primary, 'select pg_switch_wal() from txid_current()');
  const isReleased = async () => {
    await members.query(primary, 'select pg_switch_wal() from txid_current()');
    return members.query(primary, `select restart_lsn - '${lsn}' > 2 ^ 24 from pg_replication_slots`);
  };
  await expect.poll(isReleased, { timeout: 60_000, interval: 1_000 }).toEqual([[true]]);
}

/** A small database is copied instead. */
async function makeWorthRewinding(primary) {
  await members.query(primary, 'create table if not exists large (t text)');
  await members.query(primary, 'alter table large alter t set storage external');
  const rows = "select repeat('x', 1000000) from generate_series(1, 270) where not exists (table large)";
  await members.query(primary, `insert into large ${rows}`);
  await expectAllTheSame();
}

/** The primary writes a row that no other member gets, and is then killed. */
async function killWithOwnWal(primary, n) {
  const session = await members.connect(primary);
  await members.cutOff(primary, 0, async () => {
    await session.query(`set synchronous_commit = local; insert into kept values (${n})`).catch(() => undefined);
    members.kill(primary);
    // The end of the partition delivers the WAL that it has held back.
    await expect.poll(async () => [primary, undefined].includes(await members.primary())).toBe(false);
  });
}

test('all members stop together, and restart with all rows', async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  for (const id of members.ids) members.kill(id);
  await Promise.all(members.ids.map((id) => members.restart(id)));
  await expectAllTheSame();
  expect(await members.query('b', 'select count(*)::int from kept')).toEqual([[1000]]);
});

test('a primary whose data directory is moved steps down, and sends its clients to the others', async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  const id = await members.primary();
  const other = members.ids.find((one) => one !== id);
  const [data, away] = [join(members.folder, id), join(members.folder, 'away')];
  renameSync(data, away);
  await expect.poll(async () => [id, undefined].includes(await members.primary()), { timeout: 60_000 }).toBe(false);
  await members.query(other, 'update kept set n = -2 where n = 1');
  await expect(members.connect(id)).rejects.toThrow('its disk has failed');
  members.kill(id);
  renameSync(away, data);
  await members.restart(id);
  await expectAllTheSame();
});

test('a member whose disk was wiped is replaced under its own id, and copies the database while the others serve', async ({
  skip,
}) => {
  if (MISSING !== null) skip(MISSING);
  const primary = await members.primary();
  const id = members.ids.find((one) => one !== primary);
  members.kill(id);
  await members.running.get(id).child;
  rmSync(join(members.folder, id), { recursive: true });
  await members.restart(id);
  await members.query(primary, 'insert into kept values (0)');
  const work = members.work();
  await work.remove(id);
  await work.add({ host: '127.0.0.1', port: members.running.get(id).port }, 'voter');
  work.close();
  await expectAllTheSame();
  // The new member counts: with it alone the primary has a quorum.
  const other = members.ids.find((one) => one !== primary && one !== id);
  members.kill(other);
  await members.query(primary, 'insert into kept values (-1)');
  await members.restart(other);
  await expectAllTheSame();
});

test('a member that lost its PostgreSQL directory copies it again', async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  const primary = await members.primary();
  members.kill(primary);
  await members.running.get(primary).child;
  rmSync(join(members.folder, primary, 'postgres'), { recursive: true });
  await members.restart(primary);
  await expectAllTheSame();
  expect(await members.query(primary, 'select count(*)::int from kept')).toEqual([[1002]]);
});

test('a member that was offline beyond WAL retention copies the database again', async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  const primary = await members.primary();
  const id = members.ids.find((one) => one !== primary);
  await keepWal(primary, false);
  members.kill(id);
  await outrun(primary);
  await members.query(primary, 'checkpoint');
  await members.query(primary, 'insert into kept values (-2)');
  await members.restart(id);
  await expectAllTheSame();
  await keepWal(primary, true);
});

test('a member copies the database if the WAL that its rewind needs is removed', { timeout: 600_000 }, async ({
  skip,
}) => {
  if (MISSING !== null) skip(MISSING);
  const primary = await members.primary();
  const id = members.ids.find((one) => one !== primary);
  await makeWorthRewinding(primary);
  await killWithOwnWal(primary, -6);
  await members.query(id, 'insert into kept values (-7)');
  await keepWal(id, false);
  members.said = [];
  await members.restart(primary);
  // The rewound data is consistent only with WAL that was written after pg_rewind had listed the files.
  const switchWal = () => members.query(id, 'select pg_switch_wal() from txid_current()');
  const saidAfterSwitch = () => switchWal().then(() => members.said.join('\n'));
  await expect.poll(saidAfterSwitch, { timeout: 120_000, interval: 200 }).toContain('pg_rewind has exited');
  const { child } = members.running.get(primary);
  child.kill('SIGSTOP');
  try {
    await outrun(id);
    for (let n = 0; n < 2; n++) {
      await switchWal();
      await members.query(id, 'checkpoint');
    }
  } finally {
    child.kill('SIGCONT');
  }
  await expectAllTheSame();
  await keepWal(id, true);
});

// Its timeout exceeds that of `untilAllServe`, whose failure names the roles.
test('a former primary with a large database is rewound', { timeout: 600_000 }, async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  const primary = await members.primary();
  const id = members.ids.find((one) => one !== primary);
  await makeWorthRewinding(primary);
  const rules = join(members.folder, primary, 'postgres/data/pg_ident.conf');
  renameSync(rules, join(members.folder, 'pg_ident.conf'));
  symlinkSync(join(members.folder, 'pg_ident.conf'), rules);
  await killWithOwnWal(primary, -3);
  await members.query(id, 'insert into kept values (-4)');
  members.said = [];
  await members.restart(primary);
  // Only the last lines are kept, and the start after it says much.
  const said = () => members.said.join('\n');
  await expect.poll(said, { timeout: 120_000, interval: 100 }).toContain('pg_rewind has exited');
  await expectAllTheSame();
  expect(said()).not.toContain('has copied the database');
  expect(lstatSync(rules).isSymbolicLink()).toBe(true);
  const { setAside } = (await members.ask(members.connections[members.ids.indexOf(primary)], 'groupState')).postgres;
  expect(readdirSync(setAside.find((path) => path.includes('wal-before-')))).toContainEqual(
    expect.stringMatching(/^[0-9A-F]{24}$/),
  );
});

test('a primary whose group is rescued continues alone', async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  const primary = await members.primary();
  const [[count]] = await members.query(primary, 'select count(*)::int from kept');
  for (const id of members.ids) if (id !== primary) members.kill(id);
  const at = [{ host: '127.0.0.1', port: members.running.get(primary).port }];
  const work = new GroupAdmin({ at, timeoutMs: 10_000, tls: null });
  // The member first has to notice that it waits for the others.
  const rescue = () => work.rescue(true).then(String, String);
  await expect.poll(rescue, { timeout: 60_000 }).toContain(`${primary} is now the only member`);
  work.close();
  await members.query(primary, 'insert into kept values (-5)');
  expect(await members.query(primary, 'select count(*)::int from kept')).toEqual([[count + 1]]);
});

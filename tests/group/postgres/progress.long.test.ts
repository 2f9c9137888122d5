import { readdirSync, readFileSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { execa } from 'execa';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { hasTool } from '../../support/tools.js';
import { mountSmallDisk } from '../../system/chaos/disks.js';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { powerOff, processesOf, signal } from './processes.js';

/* PostgreSQL through promotions, imports and power cuts, and what the status says meanwhile. */

const ORDERS = 'select what from orders order by what';
/** A transaction with more subtransactions than a standby can track. */
const SUBTRANSACTIONS = `do $$ begin for i in 1..200 loop
  begin insert into history values (i); exception when unique_violation then null; end; end loop; end $$`;

/** Starts a group that keeps no WAL by its settings. Returns it, its primary and its standbys. */
async function shop(ids = ['a', 'b', 'c'], prepare = (_members) => undefined) {
  const members = new OperatedMembers(ids, ['--metrics-port', '0']);
  prepare(members);
  await members.begin();
  await members.query('a', 'create table orders (what text); create table history (id int primary key)');
  await configure(members, "wal_keep_size = '0'", "min_wal_size = '32MB'");
  return [members, ...(await members.roles())];
}

async function configure(members, ...settings) {
  for (const setting of settings) await members.query('a', `alter system set ${setting}`);
  await members.query('a', 'select pg_reload_conf()');
}

/** Suspends a member's processes with this title. Returns a function that resumes them. */
function suspend(members, id, title) {
  const pids = processesOf(members, id, title);
  expect(pids).not.toEqual([]);
  signal(pids, 'SIGSTOP');
  onTestFinished(() => signal(pids, 'SIGCONT'));
  return () => signal(pids, 'SIGCONT');
}

/** Call it before suspending a new primary's WAL senders. A standby that leaves the relay later gets another sender. */
async function untilStreamingDirectly(members, primary) {
  const direct = 'select count(client_addr)::int from pg_stat_replication where flush_lsn is not null';
  await expect.poll(() => members.query(primary, direct), SOON).toEqual([[2]]);
}

/** Writes WAL segments of 16 MiB inside an open transaction, with the checkpoints that would remove them. */
async function writeWal(session, segments) {
  for (let i = 0; i < segments; i++) {
    await session.query('insert into history select coalesce(min(id), 0) - 1 from history; select pg_switch_wal()');
    await session.query('checkpoint');
    await pause(200);
  }
}

async function isAcknowledged(session, what) {
  const insert = session.query(`insert into orders values ('${what}')`).then(() => true);
  return Promise.race([insert.catch(() => false), pause(2_500, false)]);
}

const segmentsAt = (members, id) =>
  readdirSync(join(members.dataOf(id), 'pg_wal')).filter((name) => /^\w{24}$/.test(name)).length;

/** A copy replaces the whole data directory. */
const identityOf = async (members, id) => (await execa('stat', ['-c', '%i %W', members.dataOf(id)])).stdout;

async function expectEverywhere(members, orders) {
  await members.untilAllServe();
  for (const id of members.ids)
    await expect.poll(async () => (await members.query(id, ORDERS, HERE)).flat(), SOON).toEqual(orders);
}

async function cutPower(members) {
  for (const id of members.ids) signal(processesOf(members, id), 'SIGSTOP');
  for (const id of members.ids) powerOff(members, id);
  await Promise.all(members.ids.map((id) => members.restart(id)));
}

/** Commits an order beside an open transaction, and makes a restartpoint after it at the standbys. */
async function orderDuring(members, [primary, ...standbys], statement) {
  const [importer, clerk] = [await members.connect(primary), await members.connect(primary)];
  const readers = await Promise.all(standbys.map((id) => members.connect(id, HERE)));
  for (const session of [clerk, ...readers]) await session.query(`${ORDERS}; checkpoint`);
  await importer.query(`begin; ${statement}`);
  await clerk.query('checkpoint');
  await clerk.query("insert into orders values ('paid')");
  for (const reader of readers) {
    await expect.poll(async () => (await reader.query(ORDERS)).rowCount, SOON).toBe(1);
    await reader.query('checkpoint');
  }
  return clerk;
}

async function expectSymptom(members, id, kind, words) {
  await expect.poll(() => members.notices(), SOON).toMatch(words);
  expect((await members.barista('group', 'status')).exitCode).toBe(1);
  expect(await members.statusOf(id, '/ready')).toBe(kind === 'unreadable' ? 503 : 200);
  expect(await members.statusOf(id, '/quorum')).toBe(503);
  expect((await members.page(id, '/metrics')).text).toMatch(new RegExp(`symptom="${kind}"[^ ]* [1-9]`));
}

async function expectHealthy(members) {
  await expect.poll(async () => (await members.barista('group', 'status')).exitCode, SOON).toBe(0);
  for (const id of members.ids) expect(await members.statusOf(id, '/ready')).toBe(200);
}

describe.skipIf(MISSING !== null)('no commit is acknowledged without its quorum', { timeout: 600_000 }, () => {
  test('after the promotion of a standby whose checkpointer is busy', async () => {
    const [members, , next] = await shop();
    suspend(members, next, /checkpointer/);
    await members.must('postgres', 'switchover', next);
    const session = await members.connect(next);
    await session.query("insert into orders values ('first')");
    await members.untilAllServe();
    await untilStreamingDirectly(members, next);
    suspend(members, next, /walsender/);
    expect(await isAcknowledged(session, 'second')).toBe(false);
  });

  test('after a group with a busy checkpointer has grown from one voter', async () => {
    const [members] = await shop(['a']);
    const session = await members.connect('a');
    const added = await members.run('b', 0);
    const adding = members.barista('group', 'add', added);
    // The base backup needs a checkpoint first.
    const isCopied = () => members.said.some((line) => line.includes('has copied the database'));
    await expect.poll(isCopied, { ...SOON, interval: 5 }).toBe(true);
    const resume = suspend(members, 'a', /checkpointer/);
    await expect.poll(() => members.query('b', 'select 1', HERE), SOON).toEqual([[1]]);
    await pause(3_000);
    const resumeSenders = suspend(members, 'a', /walsender/);
    expect(await isAcknowledged(session, 'paid')).toBe(false);

    resumeSenders();
    resume();
    expect((await adding).exitCode).toBe(0);
    await session.query("insert into orders values ('tea')");
    await expect.poll(async () => (await members.stateOf('a')).voters, SOON).toHaveLength(2);
  });

  test('after a restart in place, or if its wait is cancelled', async () => {
    const [members, primary] = await shop();
    await members.must('postgres', 'restart', primary);
    await members.untilAllServe();
    await untilStreamingDirectly(members, primary);
    const session = await members.connect(primary);
    const [{ pid }] = (await session.query('select pg_backend_pid() as pid')).rows;
    const resume = suspend(members, primary, /walsender/);
    const answer = isAcknowledged(session, 'paid');
    await pause(1_000);
    signal([pid], 'SIGINT');
    expect(await answer).toBe(false);
    resume();
    await expectEverywhere(members, ['paid']);
  });
});

describe.skipIf(MISSING !== null)('the WAL of an import', { timeout: 600_000 }, () => {
  test('is kept for standbys that lag, while the status reports the waiting commit', async () => {
    const [members, primary, ...standbys] = await shop();
    const before = await Promise.all(standbys.map((id) => identityOf(members, id)));
    const session = await members.connect(primary);
    const resume = suspend(members, primary, /walsender/);
    await session.query("begin; insert into orders values ('paid')");
    await writeWal(session, 6);
    const committed = session.query('commit');
    await expectSymptom(members, primary, 'writes-wait', /has waiting writes/);

    resume();
    await committed;
    await expectEverywhere(members, ['paid']);
    await expectHealthy(members);
    expect(await members.primary()).toBe(primary);
    expect(await Promise.all(standbys.map((id) => identityOf(members, id)))).toEqual(before);
  });

  test('is kept at the next primary for the standby that its commits need', async () => {
    const [members, primary, ahead, behind] = await shop();
    const before = await identityOf(members, behind);
    const [session, reader] = [await members.connect(primary), await members.connect(ahead, HERE)];
    const resume = suspend(members, behind, /walreceiver/);
    await writeWal(session, 6);
    await session.query("insert into orders values ('paid')");
    await pause(2_000);
    await reader.query('checkpoint');
    powerOff(members, primary);
    resume();
    await expect.poll(() => members.query(behind, ORDERS), SOON).toEqual([['paid']]);
    expect(await identityOf(members, behind)).toBe(before);
  });

  test('is not kept for an absent member, at the primary or at a standby', async () => {
    const [members, primary, standby, absent] = await shop();
    await configure(members, "max_wal_size = '32MB'");
    powerOff(members, absent);
    const session = await members.connect(primary).catch(() => members.connect(primary));
    await writeWal(session, 12);
    const mostSegments = async () => {
      await writeWal(session, 1);
      await members.query(standby, 'checkpoint', HERE);
      return Math.max(segmentsAt(members, primary), segmentsAt(members, standby));
    };
    await expect.poll(mostSegments, { ...SOON, interval: 2_000 }).toBeLessThan(8);
    await members.restart(absent);
    await expectEverywhere(members, []);
  });

  test('is given up before it fills the disk, and the status says so', async ({ skip }) => {
    let disk = null;
    const [members, primary] = await shop(undefined, ({ folder }) => {
      disk = mountSmallDisk(join(folder, 'a', 'postgres'), 320);
      if (!hasTool(typeof disk !== 'string', `${disk}`)) skip(disk);
      onTestFinished(() => execa('umount', ['-l', disk.path]));
    });
    if (primary !== 'a') await members.must('postgres', 'switchover', 'a');
    await configure(members, "max_wal_size = '32MB'");
    await members.untilAllServe();
    const session = await members.connect('a');
    const resume = suspend(members, 'a', /walsender/);
    await session.query("begin; insert into orders values ('paid')");
    for (let segments = 0; segments < 24; segments++) {
      await writeWal(session, 1);
      const { bavail, bsize } = statfsSync(disk.path);
      expect(bavail * bsize).toBeGreaterThan(32 * 2 ** 20);
    }
    expect(await members.notices()).toMatch(/cannot keep the WAL .* free disk space/);

    resume();
    await session.query('commit');
    await expectEverywhere(members, ['paid']);
    await expect.poll(() => members.notices(), SOON).toBe('');
  });

  test('is reported as unprotected while no replication slot is free, and a dropped slot returns', async () => {
    const [members, primary] = await shop(['a']);
    const slots = async () => (await members.query(primary, 'select slot_name from pg_replication_slots')).flat();
    await expect.poll(slots, SOON).toEqual(['barista_wal']);
    const takeAll = `select pg_drop_replication_slot(slot_name) from pg_replication_slots;
      select pg_create_physical_replication_slot('s' || n) from generate_series(1, 10) n`;
    // It fails if the member creates its slot again between the two statements.
    await vi.waitFor(() => members.query(primary, takeAll), SOON);
    await expect.poll(() => members.notices(), SOON).toMatch(/raise max_replication_slots/);
    await members.query(primary, 'select pg_drop_replication_slot(slot_name) from pg_replication_slots');
    await expect.poll(slots, SOON).toEqual(['barista_wal']);
    await expect.poll(() => members.notices(), SOON).toBe('');
  });
});

describe.skipIf(MISSING !== null)('a group elects a primary after a power cut', { timeout: 600_000 }, () => {
  const MEASURING = 'to find the end of its WAL';
  const countSaid = (members) => members.said.filter((line) => line.includes(MEASURING)).length;

  test.for([
    ['an import with many subtransactions', SUBTRANSACTIONS],
    ['a lock on the roles', 'lock pg_authid'],
  ])('during %s, although no server answers', async ([, statement]) => {
    const [members, ...ids] = await shop();
    const before = await Promise.all(ids.map((id) => identityOf(members, id)));
    await orderDuring(members, ids, statement);
    await cutPower(members);
    await expect.poll(() => countSaid(members), { ...SOON, interval: 10 }).toBeGreaterThan(0);
    await expectEverywhere(members, ['paid']);
    await members.query('a', "insert into orders values ('tea')");
    expect(await Promise.all(ids.map((id) => identityOf(members, id)))).toEqual(before);
  });

  test('at the exact end of the longest WAL, and the diverged former primary rejoins', async () => {
    const [members, primary, ahead, behind] = await shop();
    const clerk = await orderDuring(members, [primary, ahead, behind], SUBTRANSACTIONS);
    suspend(members, behind, /walreceiver/);
    // More than the buffers of the suspended connection hold.
    await writeWal(clerk, 2);
    await clerk.query("insert into orders values ('tea')");
    suspend(members, primary, /walsender/);
    expect(await isAcknowledged(clerk, 'unacknowledged')).toBe(false);
    for (const id of members.ids) signal(processesOf(members, id), 'SIGSTOP');
    for (const id of members.ids) powerOff(members, id);

    await Promise.all([ahead, behind].map((id) => members.restart(id)));
    await expect.poll(() => members.query(behind, ORDERS), SOON).toEqual([['paid'], ['tea']]);
    const log = readFileSync(join(members.folder, ahead, 'postgres/postgresql.log'), 'utf8');
    expect(log).toContain('selected new timeline ID');
    await members.restart(primary);
    await expectEverywhere(members, ['paid', 'tea']);
  });
});

describe.skipIf(MISSING !== null)('the status reports', { timeout: 600_000 }, () => {
  test('that there is no primary', async () => {
    const [members, primary, standby] = await shop();
    await members.must('postgres', 'pause');
    powerOff(members, primary);
    await expectSymptom(members, standby, 'no-primary', /has had no PostgreSQL primary/);
    await members.restart(primary);
    await members.must('postgres', 'resume');
    await expectHealthy(members);
  });

  test('a lost quorum, while the last member stays ready, also after its restart', async () => {
    const [members, primary, ...standbys] = await shop();
    for (const id of standbys) powerOff(members, id);
    for (const isRestarted of [false, true]) {
      if (isRestarted) await members.stop(primary).then(() => members.restart(primary));
      const metrics = async () => (await members.page(primary, '/metrics')).text;
      await expect.poll(metrics, SOON).toMatch(/symptom="no-primary"[^ ]* [1-9]/);
      await pause(3_000);
      expect([await members.statusOf(primary, '/ready'), await members.statusOf(primary, '/quorum')]).toEqual([
        200, 503,
      ]);
    }
  });

  test('that the only member cannot start its server', async () => {
    const [members] = await shop(['a']);
    await members.stop('a');
    writeFileSync(join(members.dataOf('a'), 'postgresql.conf'), 'no_such_setting = 1\n', { flag: 'a' });
    await members.restart('a');
    await expectSymptom(members, 'a', 'unreadable', /has been unable to read its database/);
  });

  test('nothing during a lone import, nor beside writers that wait and commit', async () => {
    const [members, primary] = await shop();
    await members.query(primary, "create table lines (line text); insert into orders values ('paid')");
    const repeat = (body) =>
      `do $$ declare stop timestamptz = clock_timestamp() + '25 s'; begin while clock_timestamp() < stop loop ${body} end loop; end $$`;
    const lines = "insert into lines select repeat('x', 1900) from generate_series(1, 12000); perform pg_sleep(1);";
    const update = "update orders set what = 'paid'; perform pg_sleep(1); commit;";
    for (const bodies of [[lines], [update, update]]) {
      let isDone = false;
      const work = Promise.all(bodies.map((body) => members.query(primary, repeat(body)))).finally(
        () => (isDone = true),
      );
      for (; !isDone; await pause(500)) expect(await members.notices()).not.toMatch(/waiting writes/);
      await work;
    }
  });

  test.for([
    ['lock_timeout', "set lock_timeout = '500ms'", "update orders set what = 'void'"],
    [
      'statement_timeout',
      "set statement_timeout = '1s'",
      "insert into history values (1); update orders set what = ''",
    ],
    [
      'lock_timeout, with asynchronous commits',
      "set lock_timeout = '1s'; set synchronous_commit = off",
      'delete from orders',
    ],
  ])('writers that wait until their %s, and retry', async ([, setting, statement]) => {
    const [members, primary] = await shop();
    await members.query(primary, "insert into orders values ('paid')");
    const [holder, writer, reader] = await Promise.all([1, 2, 3].map(() => members.connect(primary)));
    await holder.query('begin; select from orders for update');
    await writer.query(setting);
    const retrying = (async () => {
      while ((await writer.query(statement).catch(() => null)) === null) await reader.query(ORDERS);
    })();
    await expectSymptom(members, primary, 'writes-wait', /has waiting writes/);
    await holder.query('commit');
    await retrying;
    await expectHealthy(members);
  });

  test('a member whose queries meet a damaged page', async () => {
    const [members, primary, standby] = await shop();
    await members.query(primary, "insert into orders values ('paid')");
    await expectEverywhere(members, ['paid']);
    const [[path]] = await members.query(primary, "select pg_relation_filepath('orders')");
    await members.query(primary, 'checkpoint');
    await members.query(primary, 'insert into history values (1)');
    await expect.poll(() => members.query(standby, 'table history', HERE), SOON).toEqual([[1]]);
    await members.stop(standby);
    const file = join(members.dataOf(standby), path);
    writeFileSync(file, readFileSync(file, 'latin1').replace('paid', 'void'), 'latin1');
    await members.restart(standby);
    await members.untilAllServe();
    await expect(members.query(standby, ORDERS, HERE)).rejects.toMatchObject({ code: 'XX001' });
    await expectSymptom(members, standby, 'unreadable', /has been unable to read its database/);
  });

  test('writes that wait for a long transaction, which causes no failover', async () => {
    const [members, primary] = await shop();
    const [holder, writer] = [await members.connect(primary), await members.connect(primary)];
    await holder.query('begin; lock orders');
    await pause(17_000);
    await expectHealthy(members);
    const written = writer.query("insert into orders values ('paid')");
    await expectSymptom(members, primary, 'writes-wait', /has waiting writes/);
    await holder.query('commit');
    await written;
    await expectHealthy(members);
    expect(await members.primary()).toBe(primary);
  });
});

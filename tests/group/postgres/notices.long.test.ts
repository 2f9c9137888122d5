import { renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { mountSmallDisk } from '../../system/chaos/disks.js';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { powerOff } from './processes.js';

/** Starts two voters and a witness, with one row. Resolves to the group, its primary and its standby. */
async function twoAndWitness() {
  const members = new OperatedMembers(['a', 'b']);
  await members.begin();
  const roles = await members.roles();
  await members.query('a', 'create table t as select 1 n');
  await members.must('group', 'add', await members.run('w', 0), '--witness');
  return [members, ...roles];
}

/** Runs `start`, whose members do not get the option `--postgres`. */
async function withoutPostgres(members, start) {
  const { words } = members;
  members.words = words.filter((word) => word !== '--postgres');
  const result = await start();
  members.words = words;
  return result;
}

describe.skipIf(MISSING !== null)('the advice of a notice ends it', () => {
  test.for(['primary', 'standby'])('the survivor of two voters serves once the lost %s is removed', async (role) => {
    const [members, primary, standby] = await twoAndWitness();
    const [lost, survivor] = role === 'primary' ? [primary, standby] : [standby, primary];
    powerOff(members, lost);
    await expect
      .poll(() => members.notices(), SOON)
      .toMatch(new RegExp(`^PostgreSQL cannot commit without ${lost}: .* barista group remove ${lost}$`, 'm'));
    await members.must('group', 'remove', lost);
    await members.query(survivor, 'insert into t values (2)');
    expect(await members.query(survivor, 'select n from t order by n')).toEqual([[1], [2]]);
    await expect.poll(() => members.notices(), SOON).not.toContain('PostgreSQL');
  });

  test('the primary of two voters loses its database, and copies it from the other', async () => {
    const [members, primary] = await twoAndWitness();
    powerOff(members, primary);
    await members.running.get(primary).child;
    rmSync(join(members.folder, primary, 'postgres'), { recursive: true, maxRetries: 5 });
    await expect.poll(() => members.notices(), SOON).toContain(`cannot commit without ${primary}: start it`);
    await members.restart(primary);
    await members.untilAllServe();
    expect(await members.query(primary, 'table t', HERE)).toEqual([[1]]);
    expect(await members.notices()).toBe('');
  });

  test('the data of a server that exits is moved away', async () => {
    const members = new OperatedMembers(['a', 'b', 'c']);
    await members.begin();
    const [, standby] = await members.roles();
    await members.stop(standby);
    writeFileSync(join(members.dataOf(standby), 'global/pg_control'), '');
    await members.restart(standby);
    await expect.poll(() => members.notices(), SOON).toContain(`move ${members.dataOf(standby)} away`);
    renameSync(members.dataOf(standby), join(members.folder, 'damaged'));
    await members.untilAllServe();
    await expect.poll(() => members.notices(), SOON).toBe('');
  });

  test('a full disk that prevents a copy is emptied', async ({ skip }) => {
    const members = new OperatedMembers(['a', 'b', 'c']);
    const disk = mountSmallDisk(join(members.folder, 'c/postgres'));
    if (typeof disk === 'string') skip(disk);
    onTestFinished(async () => {
      await members.stop('c');
      disk.unmount();
    });
    await members.begin();
    await members.must('postgres', 'switchover', 'c');
    await members.stop('c');
    await members.byHand('c', ['create table manual as select 1']);
    await members.query('a', 'create table t as select 1');
    // The room suffices to start the server, but not for a second database.
    const room = join(disk.path, 'room');
    writeFileSync(room, Buffer.alloc(20 * 2 ** 20));
    disk.fill();
    rmSync(room);
    await members.restart('c');
    await expect.poll(() => members.notices(), SOON).toMatch(/^c: .*No space left/im);
    disk.empty();
    await members.untilAllServe();
    expect(await members.query('c', 'table t', HERE)).toEqual([[1]]);
    await expect.poll(() => members.notices(), SOON).toMatch(/^c has set aside .*$/);
  });

  test('failover is resumed', async () => {
    const members = new OperatedMembers(['a']);
    await members.begin();
    await members.must('postgres', 'pause');
    await expect.poll(() => members.notices(), SOON).toMatch(/is paused: barista postgres resume$/);
    await members.must('postgres', 'resume');
    await expect.poll(() => members.notices(), SOON).toBe('');
  });

  test.for(['started', 'passed over'])('a silent member that may have a database is %s', async (advice) => {
    const members = new OperatedMembers(['a', 'b', 'c']);
    await withoutPostgres(members, () => members.start());
    await members.found();
    for (const id of members.ids) await members.stop(id);
    await members.initdb('a');
    await members.byHand('a', ['create table t as select 1']);
    for (const id of ['a', 'b']) await members.restart(id);
    await expect
      .poll(() => members.notices(), SOON)
      .toMatch(/may have a database does not respond: start it, or .* barista postgres adopt ID/);
    if (advice === 'started') await members.restart('c');
    else await members.must('postgres', 'adopt', 'a', '--yes');
    await expect.poll(() => members.notices(), SOON).not.toContain('may have a database');
    await expect.poll(() => members.query('b', 'table t'), SOON).toEqual([[1]]);
  });

  test('a new voter becomes a standby', async () => {
    const members = new OperatedMembers(['a', 'b']);
    await members.begin();
    await members.query('a', 'create table t as select 1');
    await members.must('group', 'add', await withoutPostgres(members, () => members.run('c', 0)));
    await expect
      .poll(() => members.notices(), SOON)
      .toMatch(/not applied the membership change .* do not stop another/);
    await members.stop('c');
    await members.restart('c');
    await expect.poll(() => members.notices(), SOON).toBe('');
    // Another member may now stop.
    await members.stop('a');
    await expect.poll(() => members.query('c', 'insert into t values (2)'), SOON).toEqual([]);
  });

  test('an unused replication slot is dropped', async () => {
    const members = new OperatedMembers(['a']);
    await members.begin();
    await members.query('a', "select pg_create_physical_replication_slot('forgotten', true)");
    for (let n = 0; n < 66; n++)
      await members.query('a', "select pg_logical_emit_message(true, '', ''), pg_switch_wal()");
    await expect.poll(() => members.notices(), SOON).toMatch(/slot forgotten .*: drop it/);
    await members.query('a', "select pg_drop_replication_slot('forgotten')");
    await expect.poll(() => members.notices(), SOON).toBe('');
  });
});

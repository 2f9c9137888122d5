import { appendFileSync, existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, test } from 'vitest';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { powerOff, processesOf, signal } from './processes.js';

/* An operator starts, promotes and restores the PostgreSQL of a member while its replica is down. */

const ROWS = 'select count(*)::int, min(n) from t';

async function begun(ids = ['a', 'b', 'c']) {
  const members = new OperatedMembers(ids);
  await members.begin();
  await members.query('a', 'create table t (n int)');
  await expect.poll(() => members.contents('t'), SOON).toHaveLength(1);
  return members;
}

/** Follows the advice of the notice about data that was set aside, after checking that the folder has this file. */
async function deleteSetAside(members, id, file) {
  const notice = new RegExp(`^${id} has set aside (\\S+), .*: delete it`, 'm');
  await expect.poll(() => members.notices(), SOON).toMatch(notice);
  const [, path] = notice.exec(await members.notices());
  expect(readdirSync(path)).toContainEqual(expect.stringMatching(file));
  rmSync(path, { recursive: true });
  await expect.poll(() => members.notices(), SOON).not.toMatch(notice);
}

/** Copies a folder of a stopped member, lets the member run once more, and puts the copy back. */
async function restoreEarlier(members, id, folder) {
  const [path, copy] = [join(members.folder, id, folder), join(members.newFolder(), 'copy')];
  await execa('cp', ['-a', path, copy]);
  await members.restart(id);
  await members.untilAllServe();
  await members.stop(id);
  rmSync(path, { recursive: true });
  await execa('mv', [copy, path]);
}

describe.skipIf(MISSING !== null)('by hand', () => {
  test.for([
    ['promoted', (members, id) => members.byHand(id, ['select pg_promote()', 'insert into t values (-1)'])],
    [
      'made writable on its timeline',
      (members, id) => {
        rmSync(join(members.dataOf(id), 'standby.signal'));
        return members.byHand(id, ['insert into t select -n from generate_series(1, 100000) n']);
      },
    ],
    ['restored from a copy of its data', (members, id) => restoreEarlier(members, id, 'postgres/data')],
    ['restored from a copy of its whole folder', (members, id) => restoreEarlier(members, id, 'postgres')],
  ])('a standby that was %s does not count in an election, and keeps its data', async ([, change]) => {
    const members = await begun();
    const [primary, odd, good] = await members.roles();
    await members.stop(odd);
    await change(members, odd);
    await members.query(primary, 'insert into t select generate_series(1, 100)');
    powerOff(members, primary);
    await members.restart(odd);
    await expect.poll(() => members.notices(), SOON).toMatch(new RegExp(`^${odd}: .*by hand.*start the other`, 'm'));
    expect(await members.primary()).toBeUndefined();
    await members.restart(primary);
    await members.untilAllServe();
    for (const id of [odd, good]) expect(await members.query(id, ROWS, HERE)).toEqual([[100, 1]]);
    expect(await members.notices()).not.toContain('by hand');
    await deleteSetAside(members, odd, /^PG_VERSION$/);
  });

  test('a restore is noticed also if it replaces a new copy that has never run', async () => {
    const members = await begun();
    const [, odd] = await members.roles();
    const [data, copy] = [members.dataOf(odd), join(members.newFolder(), 'copy')];
    await members.stop(odd);
    await execa('cp', ['-a', data, copy]);
    // The member copies the database after an interrupted rewind, and this setting keeps the copy from starting.
    writeFileSync(join(data, '../standing.json'), '{"followed":0,"counts":false,"rewindsTo":1}');
    appendFileSync(join(data, 'postgresql.conf'), "work_mem = 'plenty'\n");
    await members.restart(odd);
    await expect.poll(() => members.notices(), SOON).toMatch(new RegExp(`^${odd}: .*PostgreSQL has exited`, 'm'));
    await members.stop(odd);
    rmSync(data, { recursive: true });
    await execa('mv', [copy, data]);
    await members.restart(odd);
    await members.untilAllServe();
    expect(members.said.join('\n')).toContain('restored by hand');
    await deleteSetAside(members, odd, /^PG_VERSION$/);
  });

  test('members that were only started to look at the data elect a primary', async () => {
    const members = await begun();
    const roles = await members.roles();
    await members.query('a', 'insert into t values (1)');
    await members.must('postgres', 'pause');
    for (const id of roles) await members.stop(id);
    for (const id of roles) await members.byHand(id, [ROWS]);
    await Promise.all(roles.map((id) => members.restart(id)));
    await members.untilAllServe();
    expect(await members.query('a', ROWS)).toEqual([[1, 1]]);
    await members.must('postgres', 'resume');
    await expect.poll(() => members.notices(), SOON).toBe('');
  });

  test('if every standby was promoted, the operator chooses the database', async () => {
    const members = await begun();
    const [primary, ...standbys] = await members.roles();
    for (const id of standbys) await members.stop(id);
    for (const [n, id] of standbys.entries())
      await members.byHand(id, ['select pg_promote()', `insert into t values (${n})`]);
    powerOff(members, primary);
    await Promise.all(members.ids.map((id) => members.restart(id)));
    await expect.poll(() => members.notices(), SOON).toMatch(/too few members .* barista postgres adopt ID/);
    await members.must('postgres', 'adopt', standbys[1], '--yes');
    await members.untilAllServe();
    expect(await members.query(primary, ROWS)).toEqual([[1, 1]]);
    for (const id of [primary, standbys[0]]) await deleteSetAside(members, id, /^PG_VERSION$/);
    await expect.poll(() => members.notices(), SOON).toBe('');
  });

  test('a former primary keeps the commits that it took by hand', async () => {
    const members = await begun();
    const [primary, standby] = await members.roles();
    await members.stop(primary);
    await members.query(standby, 'insert into t values (1)');
    await members.byHand(primary, ['insert into t values (-1)']);
    await members.restart(primary);
    await members.untilAllServe();
    expect(await members.query(primary, ROWS, HERE)).toEqual([[1, 1]]);
    await deleteSetAside(members, primary, /^PG_VERSION$/);
  });

  test('the only member continues after maintenance by hand', async () => {
    const members = await begun(['a']);
    await members.stop('a');
    await members.byHand('a', ['insert into t values (1)']);
    await members.restart('a');
    expect(await members.query('a', ROWS)).toEqual([[1, 1]]);
  });

  test('a commit that lowered synchronous_commit unseen is lost in a failover, and its member keeps it', async () => {
    const members = await begun();
    const [primary, standby] = await members.roles();
    const client = await members.connect(primary);
    await client.query('select set_config($1, $2, false)', ['synchronous_commit', 'local']);
    signal(processesOf(members, primary, /walsender/), 'SIGSTOP');
    await client.query('insert into t values (-1)');
    powerOff(members, primary);
    await expect.poll(() => members.primary(), SOON).toBeDefined();
    await members.query(standby, 'insert into t values (1)');
    await members.restart(primary);
    await members.untilAllServe();
    expect(await members.query(primary, ROWS, HERE)).toEqual([[1, 1]]);
    await deleteSetAside(members, primary, /^PG_VERSION$/);
  });

  test('data without stamps, as 0.2.0 left it, is accepted unless it was promoted before the upgrade', async () => {
    const members = new OperatedMembers(['a', 'b', 'c']);
    await members.begin();
    await members.query('a', 'create table t as select 1 n');
    await expect.poll(() => members.contents('t'), SOON).toHaveLength(1);
    const [primary, odd, good] = await members.roles();
    for (const id of [odd, primary, good]) {
      await members.stop(id);
      for (const name of ['postgres.stamp', 'postgres/data/barista.stamp']) rmSync(join(members.folder, id, name));
      if (id === odd) await members.byHand(id, ['select pg_promote()', 'insert into t values (-1)']);
      await members.restart(id);
      await members.untilAllServe();
      await members.query(id, 'insert into t values (2)');
    }
    expect(await members.query(odd, ROWS)).toEqual([[4, 1]]);
    await deleteSetAside(members, odd, /^PG_VERSION$/);
    await expect.poll(() => members.notices(), SOON).toBe('');
    expect(existsSync(join(members.folder, good, 'postgres.stamp'))).toBe(true);
  });
});

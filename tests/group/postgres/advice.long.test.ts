import { lstatSync, mkdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, test } from 'vitest';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { powerOff, processesOf, signal } from './processes.js';

/* The manual's advice in prose, followed to its end. */

const ORDERS = 'select what from orders order by what';

async function shop(ids = ['a', 'b', 'c']) {
  const members = new OperatedMembers(ids);
  await members.begin();
  await members.query('a', "create table orders (what text); insert into orders values ('paid')");
  return [members, ...(await members.roles())];
}

const setAsideAt = async (members, id) => (await members.stateOf(id)).setAside ?? [];

describe.skipIf(MISSING !== null)('as the manual says', { timeout: 600_000 }, () => {
  test("dblink and postgres_fdw reach the same server through the proxy's port", async () => {
    const [members, , standby] = await shop(['a', 'b']);
    const { postgresPort: port } = members.running.get(standby);
    await members.query(
      standby,
      `create extension dblink; create extension postgres_fdw;
      create server own foreign data wrapper postgres_fdw options (host '127.0.0.1', port '${port}', dbname 'postgres');
      create user mapping for postgres server own options (user 'postgres');
      create foreign table remote (what text) server own options (table_name 'orders')`,
    );
    await members.query(standby, "insert into remote values ('tea')");
    const linked = `select * from dblink('host=127.0.0.1 port=${port} user=postgres', '${ORDERS}') as t(what text)`;
    expect(await members.query(standby, linked)).toEqual([['paid'], ['tea']]);
  });

  test('data that was set aside is read by a server on a copy, which drops the slot of Barista', async () => {
    const [members, primary, standby] = await shop();
    const client = await members.connect(primary);
    await client.query('select set_config($1, $2, false)', ['synchronous_commit', 'local']);
    signal(processesOf(members, primary, /walsender/), 'SIGSTOP');
    await client.query("insert into orders values ('lost')");
    powerOff(members, primary);
    await expect.poll(() => members.query(standby, ORDERS), SOON).toEqual([['paid']]);
    await members.restart(primary);
    await members.untilAllServe();

    const [[aside], own] = [await setAsideAt(members, primary), members.newFolder()];
    const copy = join(own, 'copy');
    await execa('cp', ['-a', aside, copy]);
    const options = `-p 5432 -k ${own} -c listen_addresses= -c archive_mode=off`;
    await members.tool('pg_ctl', '-D', copy, '-l', join(own, 'log'), '-o', options, '-w', 'start');
    try {
      const psql = async (text) => (await members.tool('psql', '-h', own, '-U', 'postgres', '-Atc', text)).stdout;
      expect(await psql(ORDERS)).toBe('lost\npaid');
      await psql("select pg_drop_replication_slot('barista_wal')");
    } finally {
      await members.tool('pg_ctl', '-D', copy, '-m', 'immediate', '-w', 'stop');
    }
  });

  test('a member whose folder is a link to another disk keeps the link through a new copy', async () => {
    const [members, , standby] = await shop();
    await members.stop(standby);
    const [folder, disk] = [join(members.folder, standby, 'postgres'), join(members.folder, 'disk')];
    mkdirSync(disk);
    renameSync(folder, join(disk, 'postgres'));
    symlinkSync(join(disk, 'postgres'), folder);
    // After a restore that the member cannot notice, the operator deletes this file.
    rmSync(join(folder, 'standing.json'));
    await members.restart(standby);
    await expect.poll(() => setAsideAt(members, standby), SOON).toHaveLength(1);
    await expect.poll(() => members.query(standby, ORDERS, HERE), SOON).toEqual([['paid']]);
    expect(lstatSync(folder).isSymbolicLink()).toBe(true);
  });

  test('beside a witness, commits continue on one disk once the lost member is removed', async () => {
    const [members, primary, standby] = await shop(['a', 'b']);
    await members.must('group', 'add', await members.run('w', 0), '--witness');
    const client = await members.connect(primary);
    powerOff(members, standby);
    const waiting = client.query("insert into orders values ('tea')");
    await expect.poll(() => members.notices(), SOON).toMatch(/has waiting writes/);
    await members.must('group', 'remove', standby);
    await waiting;
    expect(await members.query(primary, ORDERS)).toEqual([['paid'], ['tea']]);
  });
});

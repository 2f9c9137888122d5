import { appendFileSync, mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, test } from 'vitest';
import { CLI } from '../../support/barista.js';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';

/** Takes a backup, and replaces the group by one whose members `ids` are restored from it. */
async function restored(members, ids) {
  const file = join(members.folder, 'shop.backup');
  await execa(process.execPath, [CLI, 'backup', file, '--at', members.at.split(',')[0]]);
  const next = new OperatedMembers(['a', 'b', 'c']);
  for (const id of ids)
    await execa(process.execPath, [CLI, 'restore', file, '--data-dir', join(next.folder, id), '--id', id]);
  for (const id of members.ids) await members.stop(id);
  return next;
}

describe.skipIf(MISSING !== null)('adoption', () => {
  test('is refused while it would empty an unlogged table, and keeps the rows after the advice', async () => {
    const members = new OperatedMembers(['a']);
    await members.initdb('a');
    await members.byHand('a', [
      'create unlogged table u as select generate_series(1, 100)',
      'create unlogged table emptied (n serial primary key); insert into emptied default values',
    ]);
    await members.start();
    await members.found();
    await expect.poll(() => members.notices(), SOON).toMatch(/unlogged .* set logged, .* restart identity/);
    await members.byHand('a', ['alter table u set logged', 'truncate emptied restart identity']);
    await members.untilAllServe();
    expect(await members.query('a', 'select count(*)::int from u')).toEqual([[100]]);
    expect(await members.notices()).toBe('');
  });

  test('is refused until a logical replication slot is dropped', async () => {
    const members = new OperatedMembers(['a']);
    await members.initdb('a');
    appendFileSync(join(members.dataOf('a'), 'postgresql.conf'), 'wal_level = logical\n');
    await members.byHand('a', [
      "select pg_create_logical_replication_slot('changes', 'pgoutput')",
      "select pg_create_physical_replication_slot('a_standby')",
    ]);
    await members.start();
    await members.found();
    await expect.poll(() => members.notices(), SOON).toMatch(/slot changes, .* pg_drop_replication_slot/);
    await members.byHand('a', ["select pg_drop_replication_slot('changes')"]);
    await members.untilAllServe();
    expect(await members.notices()).toBe('');
  });

  test('that is refused leaves the database of a running group in service', async () => {
    const members = new OperatedMembers(['a', 'b', 'c']);
    await members.begin();
    const [primary, standby] = await members.roles();
    await members.must('postgres', 'pause');
    await members.stop(standby);
    await members.initdb(standby);
    await members.byHand(standby, ['create unlogged table u as select 1']);
    await members.restart(standby);
    await expect.poll(() => members.notices(), SOON).toContain('waits for barista postgres resume');
    const { epoch } = await members.stateOf(primary);
    const { exitCode, stderr } = await members.barista('postgres', 'adopt', standby, '--yes');
    expect({ exitCode, stderr }).toEqual({ exitCode: 1, stderr: expect.stringContaining('unlogged') });
    expect(await members.stateOf(primary)).toMatchObject({ role: 'serves', epoch });
    await members.must('postgres', 'resume');
    await members.untilAllServe();
    expect(await members.notices()).not.toContain('resume');
  });

  test('waits for a choice after a backup was restored on each member', async () => {
    const old = new OperatedMembers(['a']);
    await old.begin();
    await old.query('a', 'create table t as select 1 n');
    const members = await restored(old, ['a', 'b', 'c']);
    await members.byHand('b', ['insert into t values (2)']);
    await members.start();
    await members.found();
    await expect.poll(() => members.notices(), SOON).toMatch(/several members .* barista postgres adopt ID/);
    await members.must('postgres', 'adopt', 'b', '--yes');
    await members.untilAllServe();
    expect(await members.query('a', 'select count(*)::int from t')).toEqual([[2]]);
    expect(await members.notices()).not.toContain('adopt');
  });

  test('of a configuration like that of Debian needs a restart only for settings that one applies', async () => {
    const members = new OperatedMembers(['a']);
    await members.initdb('a');
    const overridden = ["data_directory = '/former'", "hba_file = '/former/pg_hba.conf'", 'port = 5499'];
    const lines = [...overridden, 'hot_standby = off', 'wal_log_hints = off', "listen_addresses = 'elsewhere'"];
    appendFileSync(join(members.dataOf('a'), 'postgresql.conf'), `${lines.join('\n')}\n`);
    await members.begin();
    for (const connections of [120, 130]) {
      await members.query('a', `alter system set max_connections = ${connections}`);
      await members.query('a', 'select pg_reload_conf()');
      await expect
        .poll(() => members.notices(), SOON)
        .toBe('a needs a restart for max_connections: barista postgres restart a');
      await members.must('postgres', 'restart', 'a');
      expect(await members.notices()).toBe('');
    }
  });

  test('takes linked configuration files to the standbys and into backups', async () => {
    const members = new OperatedMembers(['a', 'b']);
    await members.initdb('a');
    const [data, etc] = [members.dataOf('a'), members.newFolder()];
    appendFileSync(join(data, 'postgresql.conf'), "work_mem = 7MB\ninclude_dir = 'conf.d'\n");
    mkdirSync(join(etc, 'conf.d'));
    writeFileSync(join(etc, 'conf.d/more.conf'), 'maintenance_work_mem = 11MB\n');
    for (const name of ['postgresql.conf', 'pg_hba.conf']) renameSync(join(data, name), join(etc, name));
    for (const name of ['postgresql.conf', 'pg_hba.conf', 'conf.d']) symlinkSync(join(etc, name), join(data, name));
    await members.begin();
    const show = "select current_setting('work_mem'), current_setting('maintenance_work_mem')";
    expect(await members.query('b', show, HERE)).toEqual([['7MB', '11MB']]);
    const rules = readFileSync(join(etc, 'pg_hba.conf'), 'utf8');
    const next = await restored(members, ['a']);
    await next.begin();
    for (const id of next.ids) {
      expect(await next.query(id, show, HERE)).toEqual([['7MB', '11MB']]);
      expect(readFileSync(join(next.dataOf(id), 'pg_hba.conf'), 'utf8')).toBe(rules);
    }
  });
});

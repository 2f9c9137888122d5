import { existsSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { pageOf } from '../../support/as-printed.js';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { powerOff } from './processes.js';

const [, SCRIPT] = /cat > archive-wal <<'END'\n(.*?\n)END\n/s.exec(pageOf('operate/postgres-recovery.md'));
const FAILS = /WAL archiving fails/;

/** Starts a group that archives as the manual says. */
async function archiving() {
  const members = new OperatedMembers(['a', 'b', 'c'], ['--metrics-port', '0']);
  const [archive, script] = [members.newFolder(), join(members.folder, 'archive-wal')];
  writeFileSync(script, SCRIPT, { mode: 0o755 });
  await members.begin();
  await members.query('a', 'alter system set archive_mode = always');
  await members.query('a', `alter system set archive_command = '${script} %p ${archive} %f'`);
  await members.query('a', 'select pg_reload_conf()');
  await expect.poll(async () => (await members.notices()).match(/needs a restart/g)?.length, SOON).toBe(3);
  for (const id of members.ids) await members.must('postgres', 'restart', id);
  await members.query('a', 'create table t (n int)');
  return { members, archive };
}

/** Completes a segment, and resolves to its name. */
async function newSegment(members, id) {
  await members.query(id, 'insert into t values (1)');
  return (await members.query(id, 'select pg_walfile_name(pg_switch_wal())'))[0][0];
}

async function expectArchived(members, archive, segments) {
  await expect.poll(() => segments.filter((name) => !existsSync(join(archive, name))), SOON).toEqual([]);
  const waiting = (id) => readdirSync(join(members.dataOf(id), 'pg_wal/archive_status'));
  await expect.poll(() => members.ids.flatMap(waiting).filter((name) => name.endsWith('.ready')), SOON).toEqual([]);
  await expect.poll(() => members.notices(), SOON).not.toMatch(FAILS);
}

test.skipIf(MISSING !== null)('archiving continues if the last segment of a timeline has another copy', async () => {
  const { members, archive } = await archiving();
  for (const how of ['switchover', 'failover', 'failover']) {
    const [primary, standby] = await members.roles();
    await expectArchived(members, archive, [await newSegment(members, primary)]);
    await members.query(primary, 'insert into t values (2)');
    // A primary that shuts down completes its segment first. What follows the fork is arbitrary in a reused file.
    const offset = how === 'switchover' ? 2 ** 24 : 0;
    const [[last]] = await members.query(primary, `select pg_walfile_name(pg_current_wal_lsn() + ${offset})`);
    for (const name of [last, `${last}.partial`]) writeFileSync(join(archive, name), 'the copy of another member');
    if (how === 'switchover') await members.must('postgres', 'switchover', standby);
    else {
      powerOff(members, primary);
      await members.restart(primary);
    }
    await members.untilAllServe();
    await expectArchived(members, archive, [await newSegment(members, standby)]);
    const rejected = (id) => members.query(id, 'select last_failed_wal from pg_stat_archiver', HERE);
    expect((await Promise.all(members.ids.map(rejected))).flat(2).join()).toContain(last);
  }
});

test.skipIf(MISSING !== null)('an archive that is down through a failover is reported, and gets all WAL', async () => {
  const { members, archive } = await archiving();
  const [primary, standby] = await members.roles();
  const metric = async (name) => {
    const text = await (await fetch(`http://127.0.0.1:${members.running.get(standby).metricsPort}/metrics`)).text();
    return Number(new RegExp(`^barista_postgres_archive_${name}{.*} (\\d+)`, 'm').exec(text)?.[1]);
  };
  renameSync(archive, `${archive}.away`);
  const segments = [await newSegment(members, primary), await newSegment(members, primary)];
  await expect.poll(() => members.notices(), SOON).toMatch(new RegExp(`^${standby}: ${FAILS.source}`, 'm'));
  await expect.poll(() => metric('waiting_files'), SOON).toBeGreaterThanOrEqual(2);
  expect(await metric('failing')).toBe(1);
  powerOff(members, primary);
  await expect.poll(() => members.primary(), SOON).toSatisfy((id) => id !== undefined && id !== primary);
  segments.push(await newSegment(members, standby));
  await members.restart(primary);
  await members.untilAllServe();
  renameSync(`${archive}.away`, archive);
  await expectArchived(members, archive, [...segments, await newSegment(members, standby)]);
  await expect.poll(() => metric('failing'), SOON).toBe(0);
});

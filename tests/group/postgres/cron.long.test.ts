import { existsSync, readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { hasTool } from '../../support/tools.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { idOf, tookEffect } from './outcomes.js';
import { powerOff } from './processes.js';

/** The PostgreSQL on the PATH may be one without extensions. */
const DEBIAN = '/usr/lib/postgresql';
const version = (existsSync(DEBIAN) ? readdirSync(DEBIAN) : []).find((name) =>
  existsSync(`${DEBIAN}/${name}/lib/pg_cron.so`),
);

test.runIf(hasTool(version !== undefined, 'pg_cron: apt install postgresql-VERSION-cron'))(
  'jobs of pg_cron run, also at the next primary',
  async () => {
    const members = new OperatedMembers(['a', 'b'], ['--postgres-bin', `${DEBIAN}/${version}/bin`]);
    await members.begin();
    const [primary, standby] = await members.roles();
    await members.query('a', 'alter system set shared_preload_libraries = pg_cron');
    await expect.poll(() => members.notices(), SOON).toContain(`${standby} needs a restart`);
    for (const id of [standby, primary]) await members.must('postgres', 'restart', id);
    await members.query('a', 'create extension pg_cron; create table runs(sockets text)');
    await members.query(
      'a',
      "select cron.schedule('* * * * *', $$insert into runs select current_setting('unix_socket_directories')$$)",
    );
    await members.untilAllServe();
    await members.must('postgres', 'switchover', standby);
    const [sockets] = await members.query(standby, 'show unix_socket_directories', HERE);
    await expect.poll(() => members.query('a', 'table runs'), { ...SOON, interval: 1_000 }).toContainEqual(sockets);
  },
);

test.runIf(hasTool(version !== undefined, 'pg_cron: apt install postgresql-VERSION-cron'))(
  'a job that starts with the next primary runs, and does not get the ID of a lost transaction',
  async () => {
    const members = new OperatedMembers(['a'], ['--postgres-bin', `${DEBIAN}/${version}/bin`]);
    await members.begin();
    await members.query('a', 'alter system set shared_preload_libraries = pg_cron');
    await members.must('postgres', 'restart', 'a');
    await members.query('a', 'create extension pg_cron; create table runs(n int)');
    await members.query('a', "select cron.schedule('@reboot', 'insert into runs values (1)')");
    const till = await members.connect('a');
    await till.query('begin');
    const lost = await idOf(till);
    powerOff(members, 'a');
    await members.restart('a');
    await expect.poll(() => members.query('a', 'table runs'), SOON).toEqual([[1]]);
    expect(await tookEffect(members, lost)).toBe(false);
  },
);

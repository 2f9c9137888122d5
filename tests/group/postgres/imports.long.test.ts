import { rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { hasTool } from '../../support/tools.js';
import { mountSmallDisk } from '../../system/chaos/disks.js';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { Outcomes } from './outcomes.js';
import { powerOff, processesOf, signal } from './processes.js';

const SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);
const ROUNDS = 20;
const MIB = 2 ** 20;
/** About 24 MB of WAL, in records of nearly a page each. */
const IMPORT = "insert into imported select repeat('tea ', 1900) from generate_series(1, 3000)";

test(`every acknowledged commit survives failures during imports (seed ${SEED})`, { timeout: 3_600_000 }, async ({
  skip,
}) => {
  if (MISSING !== null) skip(MISSING);
  const random = seededRandom(SEED);
  const members = new OperatedMembers(['a', 'b', 'c']);
  const disks = members.ids.map((id) => {
    const disk = mountSmallDisk(join(members.folder, id, 'postgres'), 768);
    if (!hasTool(typeof disk !== 'string', `${disk}`)) skip(disk);
    onTestFinished(() => execa('umount', ['-l', disk.path]));
    return disk.path;
  });
  await members.begin();
  await members.query(
    'a',
    'create table orders (n int); create table imported (x text); alter table imported alter x set storage plain',
  );
  for (const setting of ["wal_keep_size = '64MB'", "max_wal_size = '96MB'"])
    await members.query('a', `alter system set ${setting}`);
  await members.query('a', 'select pg_reload_conf()');

  const acknowledged = [];
  const outcomes = new Outcomes(members);
  let orders = 0;
  const order = async (id) => {
    const n = ++orders;
    const client = await members.connect(id);
    try {
      await client.query('begin');
      await outcomes.track(client, n, () => client.query(`insert into orders values (${n}); commit`));
    } finally {
      await client.end();
    }
    return acknowledged.push(n);
  };
  const untilOrdered = (id) => expect.poll(() => order(id), SOON).toBeGreaterThan(0);
  const repeatUntilError = async (work) => {
    while (
      await work().then(
        () => true,
        () => false,
      )
    );
  };

  /** Each resolves at the moment at which the primary is to fail. */
  const imports = [
    async function toEndOfSegment(id, session) {
      // Without the WAL writer, an import flushes only whole segments.
      signal(processesOf(members, id, /walwriter/), 'SIGSTOP');
      await session.query(`begin; ${IMPORT}`);
      await pause(random.below(500));
    },
    async function besideOrders(id, session) {
      void session.query(`${IMPORT}; ${IMPORT}`).catch(() => undefined);
      void repeatUntilError(() => order(id));
      await pause(random.below(500));
    },
    async function untilDisksAreFull(_, session) {
      for (const disk of disks) {
        const { bavail, bsize } = statfsSync(disk);
        await execa('fallocate', ['-l', `${bavail * bsize - (20 + random.below(30)) * MIB}`, join(disk, 'ballast')]);
      }
      await session.query('begin');
      await repeatUntilError(() => session.query(IMPORT));
    },
  ];

  for (let round = 0; round < ROUNDS; round++) {
    const [primary, standby] = await members.roles();
    await untilOrdered(primary);
    await imports[round % imports.length](primary, await members.connect(primary));
    powerOff(members, primary);
    for (const disk of disks) rmSync(join(disk, 'ballast'), { force: true });
    await untilOrdered(standby);

    // After a second failure, the last order is only at the standby that has acknowledged it.
    const next = round % 2 === 0 ? await members.primary() : undefined;
    if (next !== undefined) powerOff(members, next);
    await members.restart(primary);
    await untilOrdered(primary);
    if (next !== undefined) await members.restart(next);

    await members.untilAllServe();
    const lost = `select unnest('{${acknowledged}}'::int[]) except table orders`;
    expect(await members.query(primary, lost), `round ${round}`).toEqual([]);
    const stored = (await members.query(primary, 'table orders')).flat();
    expect(await outcomes.wrong(stored), `round ${round}`).toEqual([]);
    await members.query(primary, 'truncate imported');
    for (const id of members.ids) {
      await expect.poll(() => members.query(id, lost, HERE), SOON).toEqual([]);
      for (const path of (await members.stateOf(id)).setAside ?? []) rmSync(path, { recursive: true, force: true });
    }
  }
});

import { spawnSync } from 'node:child_process';
import { chmodSync, chownSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { findInstallation } from '../../../src/group/postgres/server/installation.js';
import { hasTool } from '../../support/tools.js';
import { MISSING } from './installed.js';
import { Members } from './members.js';
import { powerOff, processesOf, signal } from './processes.js';

test('a former primary with a tablespace copies the database, and follows', async ({ skip }) => {
  const hasNamespaces = hasTool(spawnSync('unshare', ['-m', 'true']).status === 0, 'mount namespaces, which need root');
  if (MISSING !== null || !hasNamespaces) skip();
  const members = new Members(['a', 'b', 'c']);
  const folder = mkdtempSync(join(tmpdir(), 'barista-tablespaces-'));
  onTestFinished(async () => {
    await members.end();
    rmSync(folder, { recursive: true, force: true });
  });
  chmodSync(folder, 0o755);
  const { uid, gid } = (await findInstallation(null)).runsAs;
  for (const name of ['location', ...members.ids]) {
    mkdirSync(join(folder, name));
    chownSync(join(folder, name), uid, gid);
  }
  // Each member sees a folder of its own at the same path, as on separate machines.
  const mount = ['unshare', '-m', 'sh', '-c', 'mount --bind "$1" "$2" && shift 2 && exec "$@"', 'sh'];
  members.launcherOf = (id) => [...mount, join(folder, id), join(folder, 'location')];
  await members.begin();
  const primary = await members.primary();
  const other = members.ids.find((id) => id !== primary);
  await members.query(primary, `create tablespace fast location '${join(folder, 'location')}'`);
  await members.query(primary, 'create table t tablespace fast as select 1 as n');

  const session = await members.connect(primary);
  signal(processesOf(members, primary, /walsender/), 'SIGSTOP');
  session.query('insert into t values (2)').catch(() => undefined);
  await expect.poll(() => processesOf(members, primary, /INSERT waiting for/), { timeout: 60_000 }).toHaveLength(1);
  powerOff(members, primary);
  await members.query(other, 'insert into t values (3)');
  await members.restart(primary);
  await members.untilAllServe();
  const rows = () => members.query(primary, 'select n from t order by n', { options: '-c barista.read=here' });
  await expect.poll(rows, { timeout: 60_000 }).toEqual([[1], [3]]);
});

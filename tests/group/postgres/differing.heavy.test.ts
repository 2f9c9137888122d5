import { appendFileSync, chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { MISSING } from './installed.js';
import { OperatedMembers, SOON } from './operator.js';

beforeEach(({ skip }) => {
  if (MISSING !== null) skip(MISSING);
});

test('the binaries are those of the data, and no advice removes its only copy', async () => {
  const members = new OperatedMembers(['a']);
  await members.begin();
  await members.query('a', 'create table t as select 1');
  const restartAfter = async (change) => {
    await members.stop('a');
    change();
    await members.restart('a');
  };
  const newer = members.newFolder();
  chmodSync(newer, 0o755);
  for (const name of ['postgres', 'initdb'])
    writeFileSync(join(newer, name), '#!/bin/sh\necho "postgres (PostgreSQL) 99.1"\n', { mode: 0o755 });
  members.launcherOf = () => ['env', `PATH=${newer}:${process.env['PATH']}`];
  const file = join(members.dataOf('a'), 'PG_VERSION');
  const version = readFileSync(file);
  await restartAfter(() => writeFileSync(file, '98\n'));
  await expect.poll(() => members.notices(), SOON).toContain('install PostgreSQL 98');
  expect(await members.notices()).not.toContain('away');
  writeFileSync(file, version);
  await members.untilAllServe();
  expect(await members.query('a', 'table t')).toEqual([[1]]);

  await restartAfter(() => appendFileSync(join(members.dataOf('a'), 'postgresql.conf'), "work_mem = 'plenty'\n"));
  await expect.poll(() => members.notices(), SOON).toContain('PostgreSQL has exited');
  expect(await members.notices()).not.toContain('away');
});

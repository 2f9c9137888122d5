import { execFileSync } from 'node:child_process';
import { lstatSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { replicaHere, runHere } from '../../cli/here.js';
import { freshFolder } from '../../net/tls/certificates.js';

test('data, backups and exports are for their owner only, also in a directory that was open before', async () => {
  const umask = process.umask(0o022);
  onTestFinished(() => void process.umask(umask));
  const cwd = freshFolder();
  const dataDir = join(cwd, 'data');
  mkdirSync(dataDir);
  const start = async () => {
    const replica = await replicaHere(['--id', 'a', '--data-dir', dataDir, '--group', 'g', '--sql']);
    onTestFinished(replica.end);
    return replica;
  };
  const open = (folder) =>
    readdirSync(folder, { recursive: true }).filter(
      (name) => (lstatSync(join(folder, name)).mode & 0o077) !== 0 && !/^data$|(^|\/)(lock[^/]*|mark-link)$/.test(name),
    );
  const { at, end } = await start();
  {
    await using client = await connect({ endpoints: [at] });
    await client.initGroup();
    await client.session().put('k', 'secret');
    await client.group.keys.put('k', 'secret');
    await client.group.sql('shop').exec("create table t(x); insert into t values ('secret')");
  }
  for (const words of [
    ['backup', 'a.backup'],
    ['export', 'a.bundle'],
    ['dump', 'a.jsonl'],
    ['sql', 'shop', '-c', '.backup shop.db', '-c', '.once rows.txt', '-c', 'select * from t'],
  ]) {
    expect(await runHere([...words, '--at', at], { cwd })).toMatchObject({ status: 0 });
  }
  await end();
  expect(await runHere(['restore', 'a.backup', '--data-dir', 'restored'], { cwd })).toMatchObject({ status: 0 });
  expect(open(cwd)).toEqual([]);
  execFileSync('chmod', ['-R', 'go+rX', 'log', 'table', 'group'], { cwd: dataDir });
  await (await start()).end();
  expect(open(dataDir)).toEqual([]);
});

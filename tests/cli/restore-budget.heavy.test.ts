import { join } from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SILENT_LOG } from '../../src/base/log.js';
import { LmdbTable } from '../../src/kv/storage/node/lmdb-table.js';
import { restoreData } from '../../src/server/backup/restore.js';
import { openReplica } from '../../src/server/library.js';
import { freshFolder } from '../net/tls/certificates.js';
import { CLI } from '../support/barista.js';
import { runHere } from './here.js';

const KEYS = 12_000;

test('a restore within a memory budget commits in smaller parts, and restores every key', async () => {
  const folder = freshFolder();
  const path = join(folder, 'backup');
  const replica = await openReplica({ id: 'till', listen: 0 });
  onTestFinished(() => replica.close());
  const at = ['--at', `127.0.0.1:${replica.address.port}`];
  const input = Array.from({ length: KEYS }, (_, i) => `{"key":"k${i}","value":"v"}\n`).join('');
  await runHere(['load', ...at], { input });
  await runHere(['backup', path, ...at]);

  let largest = 0;
  const { commit } = LmdbTable.prototype;
  const spy = vi.spyOn(LmdbTable.prototype, 'commit').mockImplementation(function (changes, done) {
    let keys = 0;
    changes.entries(() => keys++);
    largest = Math.max(largest, keys);
    commit.call(this, changes, done);
  });
  onTestFinished(() => spy.mockRestore());
  const largestCommit = async (name, memoryBytes) => {
    largest = 0;
    const ignore = () => undefined;
    const options = { path, id: null, reading: {}, isStoreOnly: false, log: SILENT_LOG, memoryBytes };
    await restoreData({ ...options, dataDir: join(folder, name), onBegin: ignore, onProgress: ignore });
    return largest;
  };
  expect(await largestCommit('small', 128e6)).toBeLessThan(0.8 * (await largestCommit('full', undefined)));

  const dataDir = join(folder, 'data');
  await execa(process.execPath, [CLI, 'restore', path, '--data-dir', dataDir, '--memory', '128MB']);
  const restored = await openReplica({ id: 'till', dataDir, listen: 0 });
  onTestFinished(() => restored.close());
  const { out } = await runHere(['dump', '--at', `127.0.0.1:${restored.address.port}`]);
  expect(out.trimEnd().split('\n')).toHaveLength(KEYS);
});

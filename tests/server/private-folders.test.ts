import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openReplica } from '../../src/server/library.js';

test('a replica warns if it cannot remove the access of other users to its data', async () => {
  const dataDir = fs.mkdtempSync(join(tmpdir(), 'barista-modes-'));
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
    fs.rmSync(dataDir, { recursive: true });
  });
  const reopen = async () => (await openReplica({ id: 'a', dataDir })).close();
  const openUp = () => ['', 'log'].map((name) => fs.chmodSync(join(dataDir, name), 0o755));
  await reopen();
  openUp();
  await reopen();
  expect(warn).not.toHaveBeenCalled();

  openUp();
  vi.spyOn(fs, 'chmodSync').mockImplementation(() => {
    throw Object.assign(new Error('operation not permitted'), { code: 'EPERM' });
  });
  syncBuiltinESMExports();
  await reopen();
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining(dataDir), 'BaristaWarning');
});

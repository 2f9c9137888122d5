import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openReplica } from '../../src/server/library.js';

test.each([
  ['a pause keeps the rate', [{ bytesPerSecond: 9_000 }, { paused: true }], true],
  ['a rate keeps the pause', [{ paused: true }, { bytesPerSecond: 9_000 }], true],
  ['the end of a pause keeps the rate', [{ bytesPerSecond: 9_000, paused: true }, { paused: false }], false],
])('%s, also across a restart', async (_, changes, paused) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'barista-throttles-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const open = async (options) => {
    const replica = await openReplica({ listen: 0, ...options });
    onTestFinished(() => replica.close());
    return replica;
  };
  const office = await open({ id: 'office' });
  const shop = await open({ id: 'shop', dataDir });
  await shop.link('office', `127.0.0.1:${office.address.port}`);
  for (const change of changes) await shop.throttle('office', change);
  await shop.close();

  const again = await open({ id: 'shop', dataDir });
  expect((await again.status()).links).toMatchObject([{ throttle: { bytesPerSecond: 9_000, paused } }]);
});

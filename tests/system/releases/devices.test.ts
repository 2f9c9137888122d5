import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import * as current from '../../../src/device/node/library.js';
import { openReplica } from '../../../src/server/library.js';
import { releasedDeviceLibrary, releaseWithFormat3 } from './released.js';

const SLOW = { timeout: 60_000 };

async function setUp() {
  const dataDir = mkdtempSync(join(tmpdir(), 'barista-device-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  const libraries = { old: await import(releasedDeviceLibrary('node')), now: current };
  return async (release, servers) => {
    const device = await libraries[release].openDevice({ name: 'pad', user: 'ana', dataDir, follow: ['n/'], servers });
    onTestFinished(() => device.close());
    return device;
  };
}

async function replica(options) {
  const opened = await openReplica({ id: 'a', web: { listen: 0, ...options } });
  onTestFinished(() => opened.close());
  return opened;
}

test('a storage of 63b92299 opens with its keys, problems and pending writes, and each counts once', async () => {
  const open = await setUp();
  const server = await replica({ authorize: () => ({ user: 'ana', read: ['n/'], write: ['n/'] }) });
  const old = await open('old', [server.web]);
  await Promise.all(Array.from({ length: 3_000 }, (_, i) => old.collection('n/row/').put(`${i}`, 'x')));
  for (let i = 0; i < 300; i++) await old.collection('secret/').put(`${i}`, `refused ${i}`);
  await old.counters('n/').increment('sold');
  await old.synced();
  const problems = old.problems.map(({ id, kind, writes }) => ({ id, kind, writes }));
  await old.close();
  const offline = await open('old', []);
  await offline.counters('n/').increment('sold', 10);
  await offline.close();

  for (const [by, pending] of [
    [100, 1],
    [1_000, 2],
  ]) {
    const device = await open('now', []);
    expect(problems).toHaveLength(300);
    expect(device.problems).toMatchObject(problems);
    expect([device.status.pending, (await device.collection('n/row/').scan().toArray()).length]).toEqual([
      pending,
      3_000,
    ]);
    await device.counters('n/').increment('sold', by);
    await device.close();
  }
  await expect(open('old', [server.web])).rejects.toMatchObject({ code: 'ERR_VERSION_MISMATCH' });
  const device = await open('now', [server.web]);
  await device.synced();
  expect([await server.session().counters('n/').get('sold'), device.problems.length]).toEqual([1_111, 300]);
});

test('a device keeps its writes from a server of 63b92299, says why, and sends them to a newer one', async () => {
  const open = await setUp();
  const earlier = spawn(process.execPath, [releaseWithFormat3(), 'server', '--id', 'a', '--port', '0', '--web', '0']);
  onTestFinished(() => earlier.kill() && once(earlier, 'exit'));
  let output = '';
  for (const stream of [earlier.stdout, earlier.stderr]) stream.on('data', (text) => (output += text));
  const [url] = await vi.waitUntil(() => /http:\/\/127\.0\.0\.1:\d+/.exec(output), SLOW);
  const device = await open('now', [url]);
  await device.synced();
  await device.counters('n/').increment('sold');
  await vi.waitUntil(() => device.status.error?.code === 'ERR_VERSION_MISMATCH', SLOW);
  expect(device.status.pending).toBe(1);
  await device.close();
  const server = await replica();
  await (await open('now', [server.web])).synced();
  expect(await server.session().counters('n/').get('sold')).toBe(1);
});

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import * as current from '../../../src/device/node/library.js';
import { openReplica } from '../../../src/server/library.js';
import { Daemon } from '../../hub/processes.js';
import { CLI } from '../../support/barista.js';
import { freePort } from '../../support/ports.js';
import { wrongClock } from '../../support/wrong-clock.js';
import { releasedDeviceLibrary, releaseWithFormat3 } from './released.js';

const SLOW = { timeout: 60_000 };

async function setUp(commit = '63b92299') {
  const dataDir = mkdtempSync(join(tmpdir(), 'barista-device-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  const libraries = { old: await import(releasedDeviceLibrary('node', commit)), now: current };
  return async (release, servers) => {
    const { openDevice, withAttachments } = libraries[release];
    const options = { name: 'pad', user: 'ana', dataDir, follow: ['n/'], attachments: withAttachments() };
    const device = await openDevice({ ...options, servers });
    onTestFinished(() => device.close());
    return device;
  };
}

async function replica(options) {
  const opened = await openReplica({ id: 'a', web: { listen: 0, ...options } });
  onTestFinished(() => opened.close());
  return opened;
}

async function serve(program, ...options) {
  const child = spawn(process.execPath, [program, 'server', '--id', 'a', '--port', '0', ...options]);
  const stop = () => child.kill() && once(child, 'exit');
  onTestFinished(stop);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  const [url] = await vi.waitUntil(() => /http:\/\/127\.0\.0\.1:\d+/.exec(output), SLOW);
  return { url, stop };
}

test('a storage of 63b92299 opens with its keys, problems and pending writes, and each counts once', async () => {
  const open = await setUp();
  const server = await replica({ authorize: () => ({ user: 'ana', read: ['n/'], write: ['n/'] }) });
  const old = await open('old', [server.web]);
  // That release takes minutes for as many concurrent puts.
  for (let from = 0; from < 3_000; from += 100)
    await old.batch(Array.from({ length: 100 }, (_, i) => ({ kind: 'put', key: `n/row/${from + i}`, value: 'x' })));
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
  const { url } = await serve(releaseWithFormat3(), '--web', '0');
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

test('a server of 63b92299 is upgraded under its device, and keeps its keys and attachments', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'barista-upgraded-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  const [open, openOther] = [await setUp(), await setUp()];
  const options = ['--data-dir', dataDir, '--web', `${await freePort()}`];
  const photo = (byte) => new Uint8Array(300_000).fill(byte);
  const sell = async (device, count) => {
    await device.counters('n/').increment('sold', count);
    await device.attachments('n/photo/').put(`${count}`, photo(count));
  };
  const untilSent = async (device) => {
    await device.synced();
    await vi.waitUntil(() => device.status.uploads === 0, SLOW);
  };

  const earlier = await serve(releaseWithFormat3(), ...options);
  const old = await open('old', [earlier.url]);
  await sell(old, 1);
  await untilSent(old);
  await earlier.stop();
  await sell(old, 10);
  const { url } = await serve(CLI, ...options);
  await untilSent(old);
  await old.close();
  const upgraded = await open('now', [url]);
  await sell(upgraded, 100);
  await untilSent(upgraded);

  const other = await openOther('now', [url]);
  await other.synced();
  expect([await other.counters('n/').get('sold'), upgraded.problems]).toEqual([111, []]);
  for (const count of [1, 10, 100]) {
    const bytes = await (await other.attachments('n/photo/').get(`${count}`)).bytes();
    expect(Buffer.compare(bytes, photo(count))).toBe(0);
  }
});

test.each(['63b92299', '77bfd423'])(
  'a device of %s is not misled by a server whose clock is outvoted',
  async (commit) => {
    const open = await setUp(commit);
    const b = await openReplica({ id: 'b', listen: 0 });
    const c = await openReplica({ id: 'c', listen: 0, peers: [`127.0.0.1:${b.address.port}`] });
    for (const it of [b, c]) onTestFinished(() => it.close());
    const [url, peers] = [`http://127.0.0.1:${await freePort()}`, Object.entries({ b, c })];
    const words = ['server', '--id', 'a', '--port', '0', '--anti-entropy', '300ms', '--web', new URL(url).port];
    const linked = peers.flatMap(([id, { address }]) => ['--peer', `${id}=127.0.0.1:${address.port}`]);
    await new Daemon([...words, ...linked], CLI, wrongClock(30 * 86_400_000)).start();
    const notes = b.session().collection('n/');
    await notes.put('cart', 'tea', { ttlMs: 600_000 });
    // A device that connects before the server has read both clocks must get the value too.
    const online = await open('old', [url]);
    await vi.waitUntil(
      () =>
        online
          .collection('n/')
          .get('cart')
          .catch(() => undefined),
      SLOW,
    );
    await online.close();

    const offline = await open('old', []);
    await offline.collection('n/').put('first', 'device');
    await pause(500);
    for (const key of ['first', 'second']) await notes.put(key, 'replica');
    await pause(500);
    await offline.collection('n/').put('second', 'device');
    await offline.close();
    const device = await open('old', [url]);
    const values = async () => (await device.collection('n/').scan().toArray()).map(({ value }) => value);
    await device.synced();
    await expect.poll(values).toEqual(['tea', 'replica', 'device']);
  },
);

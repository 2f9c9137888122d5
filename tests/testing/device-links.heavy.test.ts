import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { withAttachments } from '../../src/device/node/library.js';
import { createCluster } from '../../src/testing/library.js';

const VALUE = 'x'.repeat(1_000);

async function setUp(options) {
  const cluster = createCluster();
  onTestFinished(() => cluster.close());
  const office = (await cluster.openReplica({ id: 'office' })).session();
  const device = await cluster.openDevice(options);
  await cluster.converge();
  const fill = async (store, count) => {
    const { part } = store.collection('part/');
    for (let from = 0; from < count; from += 10)
      await store.batch(Array.from({ length: 10 }, (_, i) => part.put(`${from + i}`, VALUE)));
  };
  return { cluster, office, device, fill };
}

test.each([
  ['download', 2_000, 50],
  ['download', 25_000, 4_000],
  ['download', 125_000, 600],
  ['upload', 2_000, 50],
  ['upload', 25_000, 4_000],
  ['upload', 125_000, 600],
])('a long %s uses three quarters of %i bytes a second with a round trip of %i ms', async (way, bytesPerSecond, ms) => {
  const { cluster, office, device, fill } = await setUp({});
  const seconds = Math.max(30, ms / 20);
  device.pause();
  await fill(way === 'upload' ? device : office, (seconds * bytesPerSecond) / VALUE.length);
  if (way === 'download') await device.follow('part/');
  cluster.setLink(device, { bytesPerSecond, delayMs: ms / 2 });
  device.resume();
  await cluster.advance(Math.floor((1_000 * seconds) / 0.75));
  expect(device.status).toMatchObject({ caughtUp: true, pending: 0 });
});

test.each(['a new prefix', 'the changes of a loaded one'])('a photo does not wait for %s', async (what) => {
  const isNew = what === 'a new prefix';
  const follow = isNew ? ['job/'] : ['job/', 'part/'];
  const { cluster, office, device, fill } = await setUp({ follow, attachments: withAttachments() });
  device.pause();
  await fill(office, 3_000);
  await device.follow('part/');
  cluster.setLink(device, { bytesPerSecond: 10_000, delayMs: 300 });
  device.resume();
  await cluster.advance(10_000);
  await office.put('job/2', 'urgent');
  await device.attachments('job/photo/').put('1', new Uint8Array(5_000));
  // Attachments take real time.
  for (let step = 0; step < 2_000 && device.status.uploads > 0; step++)
    await Promise.all([cluster.advance(100), pause(2)]);
  await cluster.advance(3_000);
  expect([device.status.uploads, device.status.caughtUp]).toEqual([0, false]);
  if (isNew) expect([device.status.pending, await device.collection('job/').get('2')]).toEqual([0, 'urgent']);
});

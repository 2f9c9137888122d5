import { expect, onTestFinished, test } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { createCluster } from '../../src/testing/library.js';

/* A server adjusts a device's write that meets the writes of others. It must keep the rest of that write. */

async function office() {
  const cluster = createCluster();
  onTestFinished(() => cluster.close());
  const jobs = (await cluster.openReplica({ id: 'office' })).session().collection('job/', json());
  const device = await cluster.openDevice({ follow: ['job/'] });
  return { cluster, jobs, device, ofDevice: device.collection('job/', json()) };
}

test('a put keeps its time to live, although a backend reacts during its upload', async () => {
  const { cluster, jobs, device, ofDevice } = await office();
  await cluster.converge();
  cluster.partition(device);
  const reaction = (async () => {
    for await (const { key } of jobs.watch({ from: 'start', timeoutMs: 3_600_000 }))
      return jobs.merge(key, { number: 17 });
  })();
  for (let length = 0; length < 300; length++) await ofDevice.put('1', { number: 0, note: 'x'.repeat(length) });
  await ofDevice.put('1', { number: 0, note: 'done' }, { ttlMs: 600_000 });
  await cluster.advance(4_000);
  cluster.heal();
  await cluster.converge();
  await reaction;
  await cluster.converge();

  // The put either takes effect until its time is over, or is reported as lost.
  expect((await jobs.get('1'))?.note === 'done' || device.problems.length > 0).toBe(true);
  await cluster.advance(700_000);
  expect((await jobs.get('1'))?.note).not.toBe('done');
});

test('a batch of the largest size arrives, although each of its puts overwrites another write', async () => {
  const { cluster, jobs, device, ofDevice } = await office();
  const keys = Array.from({ length: 127 }, (_, i) => `${i}`);
  for (const key of keys) await jobs.put(key, { state: 'open', note: '' });
  await cluster.converge();
  cluster.partition(device);
  for (const key of keys) await jobs.put(key, { state: 'open', note: 'of the office' });
  await cluster.advance(4_000);
  await device.batch(keys.map((key) => ofDevice.part.put(key, { state: 'done', note: '' })));
  cluster.heal();
  await cluster.converge();

  const atShip = (await cluster.openReplica({ id: 'ship' })).session().collection('job/', json());
  await cluster.converge();
  expect((await atShip.scan().toArray()).map(({ value }) => value.state)).toEqual(keys.map(() => 'done'));
  expect(device.problems).toEqual([]);
});

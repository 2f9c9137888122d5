// Jest runs a test in a realm of its own, where the errors of Node.js are no instances of `Error`.
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, jest, test } from '@jest/globals';
import { openReplica } from 'barista';
import { openDevice } from 'barista/device';
import { createCluster } from 'barista/testing';

const fresh = () => mkdtempSync(join(process.cwd(), 'data-'));

jest.setTimeout(120_000);
afterEach(() => jest.useRealTimers());

test('a durable replica opens, is locked, and opens again', async () => {
  const options = { id: 'hq', dataDir: join(fresh(), 'hq') };
  const first = await openReplica(options);
  await first.session().put('k', 'v');
  await first.session().attachments('photo/').put('1', Uint8Array.of(1, 2));
  await expect(openReplica(options)).rejects.toMatchObject({ code: 'ERR_LOCKED' });
  await first.close();
  const second = await openReplica(options);
  expect((await second.session().get('k')).value).toBe('v');
  expect([...(await (await second.session().attachments('photo/').get('1')).bytes())]).toEqual([1, 2]);
  await second.close();
});

test('a durable device syncs with two replicas', async () => {
  const a = await openReplica({ id: 'a', dataDir: fresh(), listen: 0, web: 0 });
  const b = await openReplica({ id: 'b', dataDir: fresh(), listen: 0, peers: [`127.0.0.1:${a.address.port}`] });
  const device = await openDevice({ name: 'pad', servers: [a.web], follow: [''], dataDir: fresh() });
  await (await device.collection('').put('k', 'v')).replicated(2);
  expect((await b.session().get('k')).value).toBe('v');
  for (const each of [device, b, a]) await each.close();
});

test('a test cluster runs under fake timers that start in 1970', async () => {
  jest.useFakeTimers({ now: 0 });
  const cluster = createCluster();
  const server = await cluster.openReplica({ id: 'server' });
  const phone = await cluster.openDevice({ follow: [''] });
  await phone.collection('').put('k', 'v');
  await cluster.converge();
  expect((await server.session().get('k')).value).toBe('v');
  await cluster.close();
});

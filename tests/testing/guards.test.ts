import { randomBytes } from 'node:crypto';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createCluster } from '../../src/testing/library.js';
import { Network } from '../../src/testing/network.js';

/* Checks that only rare situations reach. */

test('a device is not sent a key that it wrote and may not read, while a new prefix downloads', async () => {
  const cluster = createCluster();
  onTestFinished(cluster.close);
  const authorize = ({ user }) => ({ user, read: ['menu/', 'notes/'], write: [] });
  const office = (await cluster.openReplica({ id: 'office', web: { authorize } })).session();
  await office.put('salary/ben', 'confidential');
  await office.put('notes/1', 'x');
  const pad = await cluster.openDevice({ user: 'ana', servers: ['office'], follow: ['menu/'] });
  await cluster.converge();
  const stringify = vi.spyOn(JSON, 'stringify');
  onTestFinished(() => stringify.mockRestore());

  cluster.partition(pad);
  await pad.collection('salary/').put('ben', 'a guess');
  await pad.follow('notes/');
  cluster.heal();
  await cluster.converge();
  const states = stringify.mock.calls.filter(([message]) => message?.type === 'state');
  const keys = states.flatMap(([{ changes }]) => changes.map(([key]) => key));
  expect(keys).toContain('notes/1');
  expect(keys).not.toContain('salary/ben');
});

test('a pause stops the upload of a shop behind NAT in mid-transfer', async () => {
  const { open } = Network.prototype;
  const hidden = vi.spyOn(Network.prototype, 'open').mockImplementation(function (from, to, address, onLost) {
    return open.call(this, from, address.startsWith('shop.') ? null : to, address, onLost);
  });
  onTestFinished(() => hidden.mockRestore());
  const cluster = createCluster();
  onTestFinished(cluster.close);
  const office = await cluster.openReplica({ id: 'office', peers: [] });
  const shop = await cluster.openReplica({ id: 'shop', peers: ['office'] });
  await cluster.converge();
  cluster.setLink([shop, office], { bytesPerSecond: 20_000, delayMs: 100 });
  const sales = (replica) => replica.session().collection('sale/');
  await Promise.all(
    Array.from({ length: 300 }, (_, i) => sales(shop).put(`${i}`, randomBytes(750).toString('base64'))),
  );

  await cluster.advance(5_000);
  await shop.throttle('office', { paused: true });
  await cluster.advance(60_000);
  expect((await sales(office).scan().toArray()).length).toBeLessThan(200);
});

import { expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { ReadTimes } from '../../../src/base/read-times.js';
import { Queries } from '../../../src/client/query/queries.js';
import { QueryableCollection } from '../../../src/client/query/queryable.js';
import { utf8 } from '../../../src/client/session/codecs.js';
import { TimeOfDay } from '../../../src/kv/core/time/time-of-day.js';
import { ReplicaSource } from '../../../src/server/query-source.js';
import { World } from '../../device/world.js';
import { keysOf, record, replicaOf } from './stores.js';

const ALL = { index: 'text' };

/** An indexed collection of a replica in a world, and a wait for its live queries. */
function indexed(world, server) {
  const queries = new Queries(new ReplicaSource(server.driver.feeds));
  onTestFinished(() => queries.close(new BaristaError('ERR_CLOSED', 'the test has ended')));
  const orders = new QueryableCollection(queries, 'order/', utf8, new ReadTimes());
  orders.index('text', (text) => text);
  const settle = async (ms = 5) => {
    await world.pass(ms);
    for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
  };
  return { orders, settle };
}

test('an index that is built during a transfer shows its writes only once it is complete', async () => {
  const world = new World();
  const [here, there] = await world.cluster('a', 'b');
  for (const key of ['1', '2', '3']) there.put(`order/${key}`, 'tea');
  await here.pull(there, { writesMax: 2, batches: 1 });
  const { orders, settle } = indexed(world, here);
  const results = record(orders, ALL);
  await settle();
  await here.pull(there);
  await settle();
  expect(results.map(keysOf)).toEqual([[], ['1', '2', '3']]);
});

test('a live query waits for the end of a snapshot transfer', async () => {
  const world = new World();
  const [there] = await world.cluster('b');
  for (const key of ['1', '2', '3']) there.put(`order/${key}`, 'tea');
  await world.compact([there, ...(await world.cluster('c'))]);
  const here = world.server('a');
  const { orders, settle } = indexed(world, here);
  const early = record(orders, ALL);
  await settle();
  await here.pull(there, { writesMax: 1, batches: 2 });
  expect(here.core.reader.claimed.isReadable).toBe(false);
  const late = record(orders, {});
  await settle();
  await here.pull(there);
  await settle();
  expect([early.map(keysOf), late.map(keysOf)]).toEqual([[[], ['1', '2', '3']], [['1', '2', '3']]]);
});

test('a write that the disk refuses is never shown, and live queries resume with the storage', async () => {
  const world = new World();
  const [here] = await world.cluster('a');
  const { orders, settle } = indexed(world, here);
  const results = record(orders, ALL);
  await settle();
  const full = { ok: false, error: new BaristaError('ERR_STORAGE', 'the disk is full') };
  const settling = vi.spyOn(here.driver.feeds, 'settle').mockImplementation((done) => done(full));
  here.put('order/lost', 'tea');
  await settle();
  here.put('order/lost', null);
  settling.mockRestore();
  here.driver.feeds.open(here.core);
  here.put('order/1', 'tea');
  await settle(5_000);
  expect(results).toEqual([[], 'ERR_STORAGE', [{ key: '1', value: 'tea', pending: false }]]);
});

test('the preview of a pending merge follows the keys that it reads', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  const device = await world.device([a]);
  await device.sync();
  // The device receives states, but its write never arrives.
  const push = vi.spyOn(a.service, 'connect').mockImplementation((...args) => {
    push.mockRestore();
    const connection = a.service.connect(...args);
    const receive = (text) => JSON.parse(text).type === 'push' || connection.receive(text);
    return { receive, close: () => connection.close() };
  });
  await device.offline();
  await device.sync();
  const orders = device.collection('order/');
  await orders.merge('1', 'tea', 'if-there@1', { reads: ['stock/tea'] });
  const results = record(orders, '1');
  await world.pass(100);
  a.put('stock/tea', 'some');
  await world.pass(500);
  expect([results, device.status.pending]).toEqual([[undefined, 'tea'], 1]);
});

test('a callback that throws does not keep others from their results', async () => {
  const orders = (await replicaOf()).session().collection('order/');
  const uncaught = [];
  const queue = queueMicrotask;
  vi.stubGlobal('queueMicrotask', (run) =>
    queue(() => new Promise((end) => end(run())).catch((it) => uncaught.push(it))),
  );
  onTestFinished(() => vi.unstubAllGlobals());
  orders.live('1', () => {
    throw 'mistake';
  });
  const results = record(orders, '1');
  await orders.query();
  await orders.put('1', 'tea');
  await orders.query();
  await expect.poll(() => uncaught).toEqual(['mistake', 'mistake']);
  expect(results).toEqual([undefined, 'tea']);
});

test("a live query drops an expired value by the agreed time, although the machine's clock is slow", async () => {
  for (const method of ['at', 'agreed']) {
    const spy = vi.spyOn(TimeOfDay.prototype, method).mockImplementation((now) => now + 3_600_000);
    onTestFinished(() => spy.mockRestore());
  }
  const orders = (await replicaOf()).session().collection('order/');
  await orders.put('1', 'tea', { ttlMs: 500 });
  const results = record(orders, {});
  await expect.poll(() => results.map(keysOf), { timeout: 5_000 }).toEqual([['1'], []]);
});

test('a live query shows a value again that a fast clock has hidden', async () => {
  const orders = (await replicaOf()).session().collection('order/');
  await orders.put('1', 'tea', { ttlMs: 3_600_000 });
  const fast = vi.spyOn(TimeOfDay.prototype, 'at').mockImplementation((now) => now + 7_200_000);
  onTestFinished(() => fast.mockRestore());
  const results = record(orders, {});
  await expect.poll(() => results.map(keysOf)).toEqual([[]]);
  fast.mockRestore();
  await expect.poll(() => results.map(keysOf), { timeout: 5_000 }).toEqual([[], ['1']]);
});

import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { json } from '../../src/client/session/json-codec.js';
import { View } from '../../src/device/core/view.js';
import { declareIndexes, naive, query, value } from '../client/query/naive.js';
import { keysOf, record } from '../client/query/stores.js';
import { isLong } from '../support/length.js';
import { emptyData, memoryStorage } from './memory-storage.js';
import { World } from './world.js';

const COUNT = 3_000;
const ignore = () => undefined;
const keyAt = (i) => String(i).padStart(5, '0');

/** A storage with blobs. Instances on the same `data` share them, as tabs and restarts do. */
function storageOn(data) {
  data.files ??= new Map();
  const under = (prefix) => [...data.files.keys()].filter((name) => name.startsWith(prefix));
  const blobs = {
    put: async (name, bytes) => {
      if (data.files.size >= data.filesMax) throw new BaristaError('ERR_STORAGE', 'the quota is full');
      data.files.set(name, bytes);
    },
    list: async (prefix) => under(prefix).map((name) => data.files.get(name)),
    delete: async (prefix) => {
      for (const name of under(prefix)) data.files.delete(name);
    },
  };
  return Object.assign(memoryStorage(data), { blobs });
}

/** A server with orders, and a function that starts a device on one storage. */
async function shop(orderAt = (i) => ({ table: i % 100, guest: `secret-${i}` })) {
  const world = new World();
  const [server] = await world.cluster('a');
  for (let i = 0; i < COUNT; i++) server.put(`order/${keyAt(i)}`, JSON.stringify(orderAt(i)));
  const data = emptyData();
  const start = async (options = {}) => {
    const device = await world.device([server], { follow: ['order/', 'menu/'], storage: storageOn(data), ...options });
    return Object.assign(device, { orders: device.collection('order/', json()) });
  };
  const first = await start();
  await first.sync();
  await first.close();
  const stored = () => [...data.files.values()].map((bytes) => Buffer.from(bytes).toString()).join();
  return { world, server, data, start, stored };
}

/** Starts a device, and returns the keys of a query, with the number of calls of the index function. */
async function firstQuery(start, indexValueOf, query, options) {
  const device = await start({ net: { up: false } });
  let calls = 0;
  const counted = (order) => {
    calls += 1;
    return indexValueOf(order);
  };
  device.orders.index('by', Object.assign(counted, { toString: () => String(indexValueOf) }), options);
  const keys = keysOf(await device.orders.query({ index: 'by', ...query }));
  await device.close();
  return { keys, calls, pagesRead: device.storage.pagesRead };
}

const byTable = (order) => order.table;
const byGuest = (order) => order.guest;
const SEVEN = { equals: 7, limit: 2 };
/** Three pages and the rows are checked against the function. */
const CHECKS_MAX = 3 * 256 + 2;

describe('a stored index', () => {
  test('is read after a restart, without the pages that have no row of the result', async () => {
    const { start } = await shop();
    expect(await firstQuery(start, byTable, SEVEN)).toMatchObject({ keys: ['00007', '00107'], calls: COUNT });
    const { keys, calls, pagesRead } = await firstQuery(start, byTable, SEVEN);
    expect(keys).toEqual(['00007', '00107']);
    expect(calls).toBeLessThanOrEqual(CHECKS_MAX);
    expect(pagesRead).toBeLessThanOrEqual(3);
  });

  test('is rebuilt for another function or version, and the old one is deleted', async () => {
    const { start, stored } = await shop();
    await firstQuery(start, byGuest, {});
    expect(await firstQuery(start, byTable, SEVEN)).toMatchObject({ keys: ['00007', '00107'], calls: COUNT });
    expect(stored()).not.toContain('secret');
    expect((await firstQuery(start, byTable, SEVEN, { version: 2 })).calls).toBe(COUNT);
  });

  test.each(['function (a0) { [bytecode] }', 'function () {\n    [native code]\n}'])(
    'needs a version if the text of its function is %j',
    async (text) => {
      const { start, stored } = await shop();
      // No sample of the entries tells these two apart, except by chance.
      const among = (...guests) => Object.assign((order) => guests.includes(order.guest), { toString: () => text });
      await firstQuery(start, among(), {});
      expect(stored()).toBe('');
      const changed = among('secret-700', 'secret-2200');
      expect(await firstQuery(start, changed, { equals: true })).toMatchObject({
        keys: ['00700', '02200'],
        calls: COUNT,
      });
      await firstQuery(start, changed, {}, { version: 1 });
      expect((await firstQuery(start, changed, { equals: true }, { version: 1 })).calls).toBeLessThanOrEqual(
        CHECKS_MAX,
      );
    },
  );

  test('is rebuilt if the same text yields other values', async () => {
    const { start } = await shop();
    const by = (field) => (order) => order[field];
    await firstQuery(start, by('guest'), {});
    expect((await firstQuery(start, by('table'), SEVEN)).keys).toEqual(['00007', '00107']);
    const only = (guest) => (order) => order.guest === guest;
    await firstQuery(start, only('secret-1500'), {});
    expect((await firstQuery(start, only('secret-1800'), { equals: true })).keys).toEqual(['01800']);
  });

  test('is repaired only for the pages that were replaced while it was not in use', async () => {
    const { start, server, data } = await shop();
    await firstQuery(start, byTable, SEVEN);
    const long = JSON.stringify({ table: 7, note: 'x'.repeat(300_000) });
    server.put('order/00001', long);
    const device = await start();
    await device.sync();
    await device.close();
    const { keys, calls } = await firstQuery(start, byTable, SEVEN);
    expect(keys).toEqual(['00001', '00007']);
    expect(calls).toBeLessThanOrEqual(256 + CHECKS_MAX);
    expect(data.files.size).toBe(data.pages.size + 1);
  });

  test.each(['unfollow', 'denial', 'unfollow and crash'])('leaves no value in the storage after %s', async (end) => {
    const { start, server, stored, data } = await shop();
    await firstQuery(start, byGuest, {});
    expect(stored()).toContain('secret');
    // This run does not declare the index.
    const device = await start(end === 'unfollow and crash' ? { storage: memoryStorage(data) } : {});
    if (end === 'denial') {
      await device.offline();
      server.grant = { ...server.grant, read: ['menu/'] };
      await device.sync();
    } else await device.unfollow('order/');
    await device.close();
    if (end === 'unfollow and crash') await (await start({ follow: ['menu/'] })).sync();
    expect(data.files.size).toBe(0);
  });

  test('is not stored on request, in a full storage or without blobs, and still answers', async () => {
    const { start, data } = await shop();
    const bare = (options) => start({ ...options, storage: memoryStorage(data) });
    expect((await firstQuery(bare, byTable, SEVEN)).keys).toEqual(['00007', '00107']);
    expect((await firstQuery(start, byTable, SEVEN, { stored: false })).keys).toEqual(['00007', '00107']);
    expect(data.files.size).toBe(0);
    data.filesMax = 5;
    expect((await firstQuery(start, byTable, SEVEN)).keys).toEqual(['00007', '00107']);
    expect(data.files.size).toBe(0);
  });

  test.each(['\n', '\uffee😀', '\ufeff\0'])('keeps the characters %j', async (text) => {
    const { start } = await shop((i) => ({ guest: `${text}${i}` }));
    await firstQuery(start, byGuest, {});
    const { keys, calls } = await firstQuery(start, byGuest, { equals: `${text}1500` });
    expect([keys, calls <= CHECKS_MAX]).toEqual([['01500'], true]);
  });

  test('is deleted by a tab that was opened before it was stored', async () => {
    const { start, data, world } = await shop();
    const early = await start({ net: { up: false } });
    await firstQuery(start, byGuest, {});
    await early.unfollow('order/');
    await world.pass(0);
    expect(data.files.size).toBe(0);
  });

  test('makes room for a write in a full storage, and still answers', async () => {
    const { start, data, world } = await shop();
    const storage = storageOn(data);
    const { append } = storage;
    const full = new BaristaError('ERR_STORAGE', 'the quota is full');
    storage.append = (record) => (data.files.size > 0 ? Promise.reject(full) : append(record));
    const { orders } = await start({ storage, net: { up: false } });
    orders.index('table', byTable);
    expect([await orders.count({ index: 'table', equals: 7 }), data.files.size > 0]).toEqual([30, true]);
    await world.until(orders.put('new', { table: 7 }));
    expect([await orders.count({ index: 'table', equals: 7 }), data.files.size]).toEqual([31, 0]);
  });

  test('is built again if it is damaged', async () => {
    const { start, data } = await shop();
    await firstQuery(start, byTable, SEVEN);
    data.files.set([...data.files.keys()].at(-1), new Uint8Array([91]));
    expect((await firstQuery(start, byTable, SEVEN)).keys).toEqual(['00007', '00107']);
    expect((await firstQuery(start, byTable, SEVEN)).calls).toBeLessThanOrEqual(CHECKS_MAX);
  });

  test('reads only the rows of a query, however many keys are pending', async () => {
    const { start } = await shop();
    const { orders } = await start({ net: { up: false } });
    orders.index('table', byTable);
    for (let i = 0; i < 500; i++) await orders.put(`new-${i}`, { table: 7 });
    expect(await orders.count({ index: 'table', equals: 7 })).toBe(530);
    const [getMany, scan] = ['getMany', 'scan'].map((name) => vi.spyOn(View.prototype, name));
    onTestFinished(() => vi.restoreAllMocks());
    expect(await orders.query({ index: 'table', equals: 7, limit: 20 })).toHaveLength(20);
    expect([new Set(getMany.mock.calls.flatMap(([keys]) => keys)).size, scan.mock.calls.length]).toEqual([20, 0]);
  });

  const at = fc.nat(COUNT + 20);
  const ttlMs = fc.constantFrom(undefined, 2_000);
  const step = fc.oneof(
    fc.record({
      kind: fc.constantFrom('put', 'merge', 'delete', 'putThere', 'deleteThere', 'garble'),
      at,
      value,
      ttlMs,
    }),
    fc.record({ kind: fc.constantFrom('sync', 'cut', 'rewrite', 'rewrite', 'restart', 'wait', 'refollow'), at }),
  );

  // The long run only computes, and a busy machine gives it a small share of a core.
  test('equals a recomputation in two tabs, through rewritten pages, expiry and restarts', {
    timeout: 1_800_000,
  }, async () => {
    const check = async (queries, steps, seed) => {
      const orders = await fc.sample(value, { seed, numRuns: 97 });
      const { world, server, start } = await shop((i) => orders[i % 97]);
      let tabs = [];
      const restart = async () => {
        for (const tab of tabs) await tab.close();
        tabs = [await start(), await start({ leads: false })];
        for (const [i, tab] of tabs.entries()) {
          tab.core.subscribe(({ kind }) => kind === 'stored' && tabs[1 - i].core.refresh(ignore));
          declareIndexes(tab.orders);
          tab.results = queries.map((query) => record(tab.orders, { ...query, onInvalid: ignore }));
        }
      };
      await restart();
      for (const { kind, at, value, ttlMs } of steps) {
        const [key, lasting, [leader], { orders }] = [keyAt(at), ttlMs ? { ttlMs } : {}, tabs, tabs[at % 2]];
        const actions = {
          put: () => orders.put(key, value, lasting),
          merge: () => orders.merge(key, value),
          delete: () => orders.delete(key),
          putThere: () => server.put(`order/${key}`, JSON.stringify(value), lasting),
          deleteThere: () => server.put(`order/${key}`, null),
          garble: () => server.put(`order/${key}`, '{'),
          rewrite: () => server.put(`order/${key}`, JSON.stringify({ n: 1, long: 'x'.repeat(270_000) })),
          sync: leader.sync,
          cut: leader.offline,
          wait: () => world.pass(2_500),
          refollow: () => leader.unfollow('order/').then(() => leader.follow('order/').then(leader.sync)),
          restart,
        };
        await world.until(Promise.resolve(actions[kind]()));
        await world.pass(300);
        const rows = await tabs[0].orders.scan({ onInvalid: ignore }).toArray();
        for (const [i, query] of queries.entries()) {
          const summary = (all) =>
            all.map(({ key, value: { tag, n }, pending }) => JSON.stringify([key, tag, n, pending])).join();
          const expected = naive(rows, query);
          for (const { results, orders } of tabs) {
            expect(summary(results[i].at(-1))).toBe(summary(expected));
            expect(await orders.count({ ...query, onInvalid: ignore })).toBe(expected.length);
          }
        }
      }
      for (const tab of tabs) await tab.close();
    };
    const queries = fc.array(
      query.filter(({ index }) => index !== undefined),
      { minLength: 2, maxLength: 3 },
    );
    const steps = fc.array(step, { minLength: 12, maxLength: 20 });
    await fc.assert(fc.property(queries, steps, fc.nat(), check), {
      numRuns: isLong ? 10 : 3,
      endOnFailure: true,
    });
  });
});

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { NO_VALUE } from '../../../src/client/query/source.js';
import { Table, UNORDERED } from '../../../src/client/query/table.js';
import { json } from '../../../src/client/session/json-codec.js';
import { PagedIndex } from '../../../src/device/indexes/paged-index.js';
import { RecordFormat } from '../../../src/kv/storage/record-format.js';
import { record, replicaOf, STORES, temporaryDirectory } from './stores.js';

const COUNT = 1_000;
const keyOf = (i) => `${i}`.padStart(4, '0');

describe.each(Object.entries(STORES))('one edit on %s', (_, open) => {
  async function filled() {
    const store = await open();
    const orders = store.collection('order/', json());
    for (let at = 0; at < COUNT; at += 100)
      await store.batch(Array.from({ length: 100 }, (_, i) => orders.part.put(keyOf(at + i), { table: at + i })));
    onTestFinished(() => vi.restoreAllMocks());
    return { orders, settled: () => orders.query({ index: 'table', limit: 0 }) };
  }

  test.each([false, true])('reads one row of a live list, with reverse: %s', async (reverse) => {
    const { orders, settled } = await filled();
    orders.index('table', ({ table }) => table);
    const results = record(orders, { index: 'table', reverse });
    await settled();
    const spies = [Table, PagedIndex].map(({ prototype }) => vi.spyOn(prototype, 'entries'));
    await orders.put('0007', { table: 500.5 });
    await settled();
    const read = spies.flatMap(({ mock }) => mock.calls.flatMap(([listings]) => listings));
    expect(new Set(read).size).toBe(1);
    const rows = reverse ? results.at(-1).toReversed() : results.at(-1);
    expect([rows.length, ...rows.slice(499, 502).map(({ key }) => key)]).toEqual([COUNT, '0500', '0007', '0501']);
  });

  test('leaves a count alone, which keeps neither values nor their order', async () => {
    const { orders } = await filled();
    const read = vi.spyOn(Table.prototype, 'read');
    const counts = [];
    const stop = orders.liveCount({}, (count) => counts.push(count));
    onTestFinished(stop);
    await orders.count();
    const [table] = read.mock.contexts;
    const { version } = table;
    await orders.put('0007', { table: 0 });
    await orders.count();
    expect([table.version, table.runs, table.item('order/0007')]).toEqual([version, [[]], undefined]);
    await orders.delete('0007');
    await orders.count();
    expect(counts).toEqual([COUNT, COUNT - 1]);
    await orders.put('0008', { table: 0 }, { ttlMs: 1 });
    await vi.waitFor(() => expect(counts.at(-1)).toBe(COUNT - 2), 30_000);
  });

  test('visits only the live keys that it changes', async () => {
    const { orders, settled } = await filled();
    orders.index('table', ({ table }) => table);
    const values = Array.from({ length: COUNT }, (_, i) => record(orders, keyOf(i)));
    await settled();
    const read = vi.spyOn(Table.prototype, 'read');
    await orders.put('0007', { table: 0 });
    await settled();
    expect(new Set(read.mock.contexts.flatMap(({ extent }) => extent.key ?? []))).toEqual(new Set(['order/0007']));
    expect([values[7].at(-1), values[8]]).toEqual([{ table: 0 }, [{ table: 8 }]]);
  });
});

test.each([false, true])(
  'a count decodes only the entries that may be absent, after a restart: %s',
  async (restarts) => {
    const dataDir = temporaryDirectory();
    let replica = await replicaOf({ dataDir });
    const session = replica.session();
    const { part } = session.collection('order/');
    for (let at = 0; at < COUNT; at += 100)
      await session.batch(Array.from({ length: 100 }, (_, i) => part.put(keyOf(at + i), 'x'.repeat(100))));
    await session.delete('order/0007');
    await session.delete('order/never');
    await session.put('order/expired', 'x', { ttlMs: 1 });
    await session.put('order/expiring', 'x', { ttlMs: 3_600_000 });
    await vi.waitFor(async () => expect((await session.get('order/expired')).kind).toBe('absent'));
    if (restarts) replica = await replica.close().then(() => replicaOf({ dataDir }));

    const decode = vi.spyOn(RecordFormat.prototype, 'decodeEntry');
    onTestFinished(() => decode.mockRestore());
    expect(await replica.session().collection('order/').count()).toBe(COUNT);
    expect(decode.mock.calls.filter(([key]) => /^order\/0(?!007)/.test(key)).length).toBe(0);
  },
);

test('a count includes the changes between the steps that load it', () => {
  const keys = new Set(Array.from({ length: 20_000 }, (_, i) => `${10_000 + i}`));
  const stored = (all) => all.map((key) => ({ key, value: NO_VALUE, isPending: false, expiresAt: null }));
  const state = {
    now: 0,
    getMany: (asked) => stored(asked.filter((key) => keys.has(key))),
    scan: (_, { from }, __, limit) =>
      stored(
        [...keys]
          .filter((key) => key >= from)
          .sort()
          .slice(0, limit),
      ),
  };
  const table = new Table(
    { prefix: '', from: '', before: null, reverse: false, limit: Number.POSITIVE_INFINITY },
    UNORDERED,
  );
  const step = (written, deleted) => {
    for (const key of written) keys.add(key);
    for (const key of deleted) keys.delete(key);
    table.changed([...written, ...deleted]);
    table.read(state)();
  };
  step([], []);
  // Each list has keys that are loaded, that this step loads, and that the next one loads.
  step(['10001', '10001a', '20001', '20001a', '29001', '29001a'], ['10002', '20002', '29002', '29003']);
  step([], []);
  expect([table.isLoading, table.size]).toEqual([false, 19_999]);

  keys.delete('10001');
  keys.delete('10005');
  table.changed(null);
  while (table.isLoading) step([], []);
  expect(table.size).toBe(19_997);
});

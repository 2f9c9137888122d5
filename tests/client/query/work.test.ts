import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Table } from '../../../src/client/query/table.js';
import { json } from '../../../src/client/session/json-codec.js';
import { PagedIndex } from '../../../src/device/indexes/paged-index.js';
import { record, STORES } from './stores.js';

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
    expect([table.version, table.runs, table.item('order/0007').value.length]).toEqual([version, [[]], 0]);
    await orders.delete('0007');
    await orders.count();
    expect(counts).toEqual([COUNT, COUNT - 1]);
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

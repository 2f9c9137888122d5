import { Fragment, createElement as h, StrictMode, useLayoutEffect } from 'react';
import { createRoot } from 'react-dom/client';
import { renderToString } from 'react-dom/server';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { useKey, useProblems, useQuery, useScan, useStatus } from '../../src/react/library.js';
import { keysOf, STORES } from '../client/query/stores.js';
import { World } from '../device/world.js';

const until = (check) => vi.waitFor(check, { timeout: 60_000, interval: 5 });
const ignore = () => undefined;
const describeLive = ({ data, loading, error }) =>
  loading ? 'loading' : (error?.code ?? (data && keysOf(data).join()));

function Probe({ use, props, commits }) {
  const result = use(props);
  useLayoutEffect(() => {
    if (commits.at(-1) !== result) commits.push(result);
  });
  return null;
}

function Page() {
  return `${useScan(null).loading} ${useKey(null, 'k').loading} ${useStatus(null).link} ${useProblems(null).length}`;
}

/** Renders a hook in StrictMode, and records each distinct committed result. The components need no document. */
function mount(use, props) {
  vi.stubGlobal('window', { HTMLIFrameElement: class {} });
  const ownerDocument = { addEventListener: ignore, defaultView: globalThis.window };
  const root = createRoot({ nodeType: 1, tagName: 'DIV', addEventListener: ignore, ownerDocument });
  const commits = [];
  const render = (props) => root.render(h(StrictMode, null, h(Probe, { use, props, commits })));
  render(props);
  onTestFinished(async () => {
    root.unmount();
    // React finishes with work that needs `window`.
    for (let i = 0; i < 3; i++) await new Promise((resolve) => setImmediate(resolve));
    vi.unstubAllGlobals();
  });
  return { commits, render, root, shows: (expected) => until(() => expect(commits.at(-1)).toEqual(expected)) };
}

async function filled(open) {
  const store = await open();
  const orders = store.collection('order/', json());
  orders.index('table', (order) => order.table);
  await store.batch([orders.part.put('a', { table: 1 }), orders.part.put('b', { table: 2 })]);
  return { store, orders };
}

describe.each(Object.entries(STORES))('on %s', (_, open) => {
  test('inline arguments may change, and no render shows the rows of earlier ones', async () => {
    const { store, orders } = await filled(open);
    const use = ({ table }) => {
      const live = useQuery(store.collection('order/', json()), { index: 'table', equals: table, onInvalid: () => {} });
      return `${table}: ${describeLive(live)}`;
    };
    const { commits, render, shows } = mount(use, { table: 1 });
    await shows('1: a');
    render({ table: 1 });
    await orders.put('c', { table: 1 });
    await shows('1: a,c');
    render({ table: 2 });
    await shows('2: b');
    await orders.delete('a');
    render({ table: 1 });
    await shows('1: c');
    expect(commits).toEqual(['1: loading', '1: a', '1: a,c', '2: loading', '2: b', '1: loading', '1: c']);
  });

  test('no render shows half a batch', async () => {
    const { store, orders } = await filled(open);
    const sold = store.counters('sold/');
    const use = () =>
      [
        useKey(sold, 'tea').data,
        useScan(orders, { prefix: 'n' }).data?.length,
        useQuery(orders, { index: 'table', from: 3, upTo: Number.POSITIVE_INFINITY }).data?.length,
      ].join(' ');
    const { commits, shows } = mount(use);
    await shows('0 0 0');
    for (let i = 0; i < 10; i++)
      await store.batch([orders.part.put(`n${i}`, { table: 3 }), sold.part.increment('tea')]);
    await shows('10 10 10');
    expect(commits.filter((line) => !/^(\d*) \1 \1$/.test(line))).toEqual([]);
  });

  test('a query can be skipped, and an invalid query or a closed store is an error', async () => {
    const { store, orders } = await filled(open);
    const { render, shows } = mount(({ query }) => describeLive(useQuery(orders, query)) ?? 'skipped', { query: null });
    await shows('skipped');
    render({ query: { index: 'missing' } });
    await shows('ERR_OPTION');
    render({ query: { index: 'table' } });
    await shows('a,b');
    await store.close();
    await shows('ERR_CLOSED');
  });
});

test('unmounting stops every live query', async () => {
  let running = 0;
  const live = (_, show) => {
    running += 1;
    queueMicrotask(() => show('shown'));
    return () => running--;
  };
  const collection = { live };
  const { root, shows } = mount(() => useKey(collection, 'k').data);
  await shows('shown');
  expect(running).toBe(1);
  root.render(h(Fragment));
  await until(() => expect(running).toBe(0));
});

test('the status and the problems of a device are followed', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  a.grant.write = [];
  const device = await world.device([a], { net: { up: false } });
  const { shows } = mount(() => {
    const { link, pending } = useStatus(device);
    return `${link} ${pending} ${useProblems(device).map(({ kind }) => kind)}`;
  });
  await device.collection('order/').put('1', 'tea');
  await shows('offline 1 ');
  await device.sync();
  await shows('online 0 refused');
});

test('a server renders the loading state, without a device', () => {
  expect(renderToString(h(Page))).toBe('true true connecting 0');
});

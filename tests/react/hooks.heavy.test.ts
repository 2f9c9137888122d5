import { Fragment, createElement as h, StrictMode, useLayoutEffect } from 'react';
import { createRoot } from 'react-dom/client';
import { renderToString } from 'react-dom/server';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { json } from '../../src/client/session/json-codec.js';
import {
  useAttachmentUrl,
  useField,
  useKey,
  useProblems,
  useQuery,
  useScan,
  useStatus,
} from '../../src/react/library.js';
import { createCluster } from '../../src/testing/library.js';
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

describe.each(Object.entries(STORES))('useField on %s', (_, open) => {
  /** Binds the property `it`, or with `isWhole` the value, and returns the actions of a user. */
  async function bound(schema, value, { isWhole = false, ...options } = {}) {
    const store = await open();
    const items = store.collection('item/', json(isWhole || !schema ? schema : z.object({ it: schema })));
    if (!isWhole || value !== undefined) await items.put('1', isWhole ? value : { it: value });
    const { commits } = mount(() => useField(items, '1', { ...options, field: isWhole ? undefined : 'it' }));
    const field = () => commits.at(-1);
    await until(() => expect(field()?.loading).toBe(false));
    const stored = async () => (isWhole ? await items.get('1') : (await items.get('1')).it);
    const settle = async () => {
      // A put of another key takes as long as the field's write.
      for (let i = 0; i < 2; i++) await store.collection('other/').put('1', '');
      await items.count();
      for (let i = 0; i < 3; i++) await new Promise((resolve) => setImmediate(resolve));
    };
    const enter = async (event) => {
      field().props.onChange(event);
      await settle();
    };
    const type = async (text) => {
      for (const character of text) await enter(field().props.value + character);
    };
    const shows = (text) => until(() => expect(field().props.value).toBe(text));
    return { items, field, stored, settle, enter, type, shows };
  }

  test.each([
    ['trims', z.string().trim(), 'tea', ' oat milk ', 'oat milk'],
    ['lowercases', z.string().toLowerCase(), 'tea', 'Oat', 'oat'],
    ['needs a length', z.string().trim().min(4), 'milk', 'a b c', 'a b c'],
    ['transforms', z.string().transform((it) => it.replaceAll(' ', '-')), 'tea', 'a b', 'a-b'],
    ['falls back', z.string().min(3).catch('none'), 'tea', 'oat', 'oat'],
    ['takes numbers', z.number(), 1, '-1.50', -1.5],
    ['takes exponents', z.int().min(10), 10, '1e3', 1000],
    ['takes full-width digits', z.number(), 1, '１２', 12],
    ['coerces', z.coerce.number(), 1, '0.05', 0.05],
  ])('typing loses nothing if the schema %s', async (_, schema, first, typed, result) => {
    const { field, stored, enter, type, shows } = await bound(schema, first);
    await enter('');
    await type(typed);
    expect([field().props.value, field().error, await stored()]).toEqual([typed, null, result]);
    field().props.onBlur();
    await shows(`${result}`);
  });

  test.each([
    ['a whole text', z.string().trim(), 'tea', { isWhole: true }, 'a b', 'a b'],
    ['a whole number', z.number(), undefined, { isWhole: true }, '-2.5', -2.5],
    ['an absent number', z.number().optional(), undefined, {}, '-2.5', -2.5],
    ['an absent number without a schema', undefined, undefined, { type: 'number' }, '2.5', 2.5],
    ['an absent text of digits', z.string().optional(), undefined, {}, '007', '007'],
  ])('%s can be typed', async (_, schema, first, options, typed, result) => {
    const { field, stored, enter, type } = await bound(schema, first, options);
    await enter('');
    await type(typed);
    expect([field().props.value, field().error, await stored()]).toEqual([typed, null, result]);
  });

  test.each([
    ['a text', z.string(), 'tea', 'oat', 'oat'],
    ['an empty text', z.string(), 'tea', '', ''],
    ['a number', z.number(), 1, '2.5', 2.5],
  ])('the event of a TextInput carries %s', async (_, schema, first, text, result) => {
    const { field, stored, enter } = await bound(schema, first);
    await enter({ target: { _nativeTag: 7 }, nativeEvent: { text, target: 7, eventCount: 1 } });
    expect([field().props.value, field().error, await stored()]).toEqual([text, null, result]);
  });

  test('a text that is not a number is kept with an error, and an empty one removes the number', async () => {
    const { field, stored, enter, settle } = await bound(undefined, 7);
    for (const event of ['-', '1e', '1,5', { target: { value: '', validity: { badInput: true } } }]) {
      await enter(event);
      field().props.onBlur();
      await settle();
      const expected = [event.target?.value ?? event, 'the text is not a number', 7];
      expect([field().props.value, field().error?.message, await stored()]).toEqual(expected);
    }
    await enter('');
    expect([field().error, await stored()]).toEqual([null, undefined]);
    await enter('3');
    expect(await stored()).toBe(3);
  });

  test('a write of another user replaces a stored text, but not a refused one or a composition', async () => {
    const { items, field, enter, settle, shows } = await bound(z.string().trim().min(2), 'tea');
    const keeps = async (text, other) => {
      await items.merge('1', { it: other });
      await settle();
      expect(field().props.value).toBe(text);
    };
    await enter('oat ');
    await items.merge('1', { it: 'rice' });
    await shows('rice');
    await enter('x');
    await keeps('x', 'soy');
    field().props.onCompositionStart();
    await enter('にほ');
    await keeps('にほ', 'milk');
    await enter('日本');
    field().props.onCompositionEnd();
    await keeps('日本', '日本');
    await items.merge('1', { it: 'last' });
    await shows('last');
  });

  test('an asynchronous schema keeps the text, and says why it is not stored', async () => {
    const schema = z.string().refine(async () => true);
    const { field, type } = await bound(schema, undefined, { isWhole: true });
    await type('tea');
    expect([field().props.value, field().error.message]).toEqual(['tea', expect.stringContaining('asynchronous')]);
  });
});

describe('useField beside a hook that wants at least 10 crates', () => {
  async function bound(first) {
    const validate = ({ changes }) => changes.every(({ result }) => !(result?.json?.crates < 10)) || 'too few';
    const cluster = createCluster();
    onTestFinished(() => cluster.close());
    const office = (await cluster.openReplica({ id: 'depot', web: { validate } })).session().collection('o/', json());
    if (first !== undefined) await office.put('1', first);
    const device = await cluster.openDevice({ follow: ['o/'] });
    await cluster.converge();
    const orders = device.collection('o/', json());
    const { commits } = mount(() => useField(orders, '1', { field: 'crates', type: 'number' }));
    const field = () => commits.at(-1);
    await until(() => expect(field()?.loading).toBe(false));
    const settle = async () => {
      for (let round = 0; round < 4; round++) {
        await cluster.advance(1_000);
        await new Promise((resolve) => setImmediate(resolve));
      }
    };
    const enter = (text) => {
      field().props.onChange(text);
      return settle();
    };
    const shows = (text, reason) =>
      until(() =>
        expect([field().props.value, field().error?.message]).toEqual([
          text,
          reason && expect.stringContaining(reason),
        ]),
      );
    return { cluster, office, device, orders, commits, field, settle, enter, shows };
  }

  test.each([{ customer: 'Hill', crates: 25 }, undefined])('typing 120 over %j stores 120', async (first) => {
    const { office, device, commits, field, enter, shows } = await bound(first);
    const start = commits.length;
    await enter('1');
    await shows('1', 'too few');
    expect(device.problems).toHaveLength(1);
    for (const key of '20') await enter(field().props.value + key);
    await shows('120');
    expect([...new Set(commits.slice(start).map(({ props }) => props.value))]).toEqual(['1', '12', '120']);
    expect([await office.get('1'), device.problems]).toEqual([{ ...first, crates: 120 }, []]);
  });

  test('a refused keystroke that is sent together with an accepted one is no problem', async () => {
    const { cluster, office, device, settle, enter, shows } = await bound(undefined);
    cluster.partition(device);
    for (const text of ['1', '12']) await enter(text);
    cluster.heal();
    await cluster.converge();
    await settle();
    await shows('12');
    expect([await office.get('1'), device.problems]).toEqual([{ crates: 12 }, []]);
  });

  test('a refusal stays a problem if only another field or another kind of write is accepted', async () => {
    const { device, orders, settle, enter } = await bound({ crates: 25 });
    await enter('1');
    await orders.writeDraft('1', 'Hill', 'customer');
    await orders.merge('1', { crates: 30 });
    await settle();
    expect(device.problems).toHaveLength(1);
  });

  test("another user's write replaces a refused text only once nobody edits it", async () => {
    const { office, field, settle, enter, shows } = await bound({ crates: 25 });
    await enter('1');
    await office.merge('1', { crates: 30 });
    await settle();
    await shows('1', 'too few');
    field().props.onBlur();
    await shows('30');
  });

  test.each(['a write of another user', 'a dismissal'])(
    'a refusal that comes hours after the blur shows until %s',
    async (end) => {
      const { cluster, office, device, commits, field, settle, enter, shows } = await bound({ crates: 25 });
      cluster.partition(device);
      await enter('5');
      const start = commits.length;
      field().props.onBlur();
      await cluster.advance(7_200_000);
      cluster.heal();
      await cluster.converge();
      await settle();
      await shows('5', 'too few');
      expect(commits.slice(start).filter(({ props }) => props.value !== '5')).toEqual([]);
      await (end === 'a dismissal' ? device.dismiss(device.problems) : office.merge('1', { crates: 30 }));
      await settle();
      await shows(end === 'a dismissal' ? '25' : '30');
    },
  );

  test('the text of a refused record stays, and creates no fragment', async () => {
    const { cluster, office, device, orders, settle, enter, shows } = await bound(undefined);
    cluster.partition(device);
    await orders.put('1', { customer: 'Hill', crates: 0 });
    await settle();
    await enter('12');
    cluster.heal();
    await cluster.converge();
    await settle();
    await shows('12', 'too few');
    for (const text of ['120', '1200']) await enter(text);
    await shows('1200', 'too few');
    expect([await office.get('1'), device.problems.map(({ kind }) => kind)]).toEqual([undefined, ['refused', 'lost']]);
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

test.each([
  ['image/png', 'data:image/png;base64,/wDA'],
  ['text/html', 'data:application/octet-stream;base64,/wDA'],
])('in React Native, the URL of an attachment of the type %s holds its bytes', async (type, url) => {
  const { store } = await filled(Object.values(STORES)[0]);
  const references = store.collection('photo/', json());
  await references.put('1', { hash: 'h', size: 3, type });
  const photos = { references, open: () => ({ bytes: async () => Uint8Array.of(0xff, 0, 0xc0) }) };
  const { shows } = mount(() => useAttachmentUrl(photos, '1').data);
  vi.stubGlobal('navigator', { product: 'ReactNative' });
  await shows(url);
});

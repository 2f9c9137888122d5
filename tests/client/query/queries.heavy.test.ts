import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { json } from '../../../src/client/session/json-codec.js';
import { View } from '../../../src/device/core/view.js';
import { World } from '../../device/world.js';
import { keysOf, record, replicaOf, STORES, temporaryDirectory } from './stores.js';

const OPEN = { index: 'state', equals: 'open' };
const until = (check) => vi.waitFor(check, { timeout: 60_000, interval: 5 });

function ordersOf(store) {
  const orders = store.collection('order/', json());
  orders.index('state', (order) => order.state);
  return orders;
}

describe.each(Object.entries(STORES))('on %s', (_, open) => {
  test('a query sees each awaited write, through any collection of the prefix', async () => {
    const store = await open();
    const orders = ordersOf(store);
    for (let i = 1; i <= 5; i++) {
      await orders.put(`${i}`, { state: 'open' });
      expect(await store.collection('order/', json()).query(OPEN)).toHaveLength(i);
    }
    await orders.delete('3');
    expect(keysOf(await orders.query({ ...OPEN, reverse: true, limit: 3 }))).toEqual(['5', '4', '2']);
  });

  test('live queries of two collections agree on each batch', async () => {
    const store = await open();
    const [orders, sold] = [ordersOf(store), store.counters('sold/')];
    const [shown, seen] = [{}, new Set()];
    const show = (name) => (result) => {
      shown[name] = result.length ?? result;
      queueMicrotask(() => seen.add(Object.values(shown).join(' ')));
    };
    orders.live(OPEN, show('index'));
    orders.live({ limit: 100 }, show('range'));
    sold.live('tea', show('count'));
    const sell = (i) => store.batch([orders.part.put(`${i}`, { state: 'open' }), sold.part.increment('tea')]);
    for (let i = 0; i < 20; i += 2) await Promise.all([sell(i), sell(i + 1)]);
    await until(() => expect(seen).toContain('20 20 20'));
    expect([...seen].filter((line) => !/^(\d+) \1 \1$/.test(line))).toEqual([]);
  });

  test('a live query is silent unless its result changes, and keeps unchanged rows in either order', async () => {
    const store = await open();
    const orders = ordersOf(store);
    await store.batch(['1', '2'].map((key) => orders.part.put(key, { state: 'open' })));
    const results = record(orders, { ...OPEN, reverse: true });
    const write = (key, order) => orders.put(key, order).then(() => orders.query(OPEN));
    await write('3', { state: 'paid' });
    await write('1', { state: 'open' });
    await write('2', { state: 'open', note: 'hot' });
    expect(results.map(keysOf)).toEqual([
      ['2', '1'],
      ['2', '1'],
    ]);
    expect(results[1][1]).toBe(results[0][1]);
    results.stop();
    await write('4', { state: 'open' });
    expect(results).toHaveLength(2);
  });

  test('a value that the program modifies and puts is delivered, and does not change other results before', async () => {
    const orders = ordersOf(await open());
    await orders.put('1', { state: 'open' });
    const [values, rows] = [record(orders, '1'), record(orders, OPEN)];
    await orders.query();
    values[0].state = 'paid';
    expect(await orders.query(OPEN)).toMatchObject([{ value: { state: 'open' } }]);
    await orders.put('1', values[0]);
    await orders.query();
    expect([values.length, values[1] === values[0], rows.map(keysOf)]).toEqual([2, false, [['1'], []]]);
  });

  test('an absent key is undefined, 0 or an empty set, and the longest key works', async () => {
    const store = await open();
    const longest = 'k'.repeat(4094);
    await store.collection('l/').put(longest, 'v');
    const results = [store.collection('l/'), store.counters('n/'), store.sets('s/')].map((it) => record(it, 'x'));
    expect(keysOf(await store.collection('l/').query({ upTo: longest, reverse: true, limit: 1 }))).toEqual([longest]);
    expect(await store.collection('l/').query({ after: longest })).toEqual([]);
    expect(results).toEqual([[undefined], [0], [[]]]);
  });

  test('an unreadable value or a throwing index function affects only its entry', async () => {
    const store = await open();
    const orders = ordersOf(store);
    await store.collection('order/').put('garbled', '{');
    await store.batch([orders.part.put('null', null), orders.part.put('object', { state: {} })]);
    await orders.put('good', { state: 'open' });
    const invalid = [];
    const onInvalid = ({ key, error }) => invalid.push(`${key} ${error.code}`);
    expect(keysOf(await orders.query({ ...OPEN, onInvalid }))).toEqual(['good']);
    expect(invalid).toEqual(['garbled', 'null', 'object'].map((key) => `${key} ERR_INVALID_VALUE`));
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => undefined);
    onTestFinished(() => warn.mockRestore());
    for (let i = 0; i < 2; i++) await orders.query(OPEN);
    expect(warn).toHaveBeenCalledTimes(3);
    const [strict, one] = [record(orders, { ...OPEN, onInvalid: 'fail' }), record(orders, 'garbled')];
    await orders.query(OPEN);
    await store.batch(['garbled', 'null', 'object'].map((key) => orders.part.delete(key)));
    await orders.query(OPEN);
    expect([strict[0], keysOf(strict[1]), one]).toEqual([
      'ERR_INVALID_VALUE',
      ['good'],
      ['ERR_INVALID_VALUE', undefined],
    ]);
  });

  test('declaring an index again replaces it for running queries', async () => {
    const orders = ordersOf(await open());
    await orders.put('1', { state: 'OPEN' });
    const results = record(orders, OPEN);
    await orders.query(OPEN);
    orders.index('state', (order) => order.state.toLowerCase());
    await until(() => expect(results.map(keysOf)).toEqual([[], ['1']]));
  });

  test('a multi-entry index lists each element, and returns and counts an entry once', async () => {
    const store = await open();
    const notes = store.collection('note/', json());
    notes.index('tag', (note) => note.tags, { multiEntry: true });
    const all = { a: ['red', 'big', 'red'], b: ['blue'], c: [], d: 'red', e: [['red', 1]] };
    await store.batch(Object.entries(all).map(([key, tags]) => notes.part.put(key, { tags })));
    const counts = [];
    onTestFinished(notes.liveCount({ index: 'tag', equals: 'red' }, (count) => counts.push(count)));
    expect(keysOf(await notes.query({ index: 'tag', equals: 'red' }))).toEqual(['a', 'd']);
    expect(keysOf(await notes.query({ index: 'tag' }))).toEqual(['a', 'b', 'd', 'e']);
    expect(keysOf(await notes.query({ index: 'tag', reverse: true, limit: 3 }))).toEqual(['e', 'd', 'a']);
    expect([await notes.count({ index: 'tag' }), await notes.count({ from: 'b' })]).toEqual([4, 4]);
    await notes.put('b', { tags: ['green'] });
    await notes.put('a', { tags: ['big'] });
    await notes.count();
    expect(counts).toEqual([2, 1]);
  });

  test('an invalid query is refused at once', async () => {
    const orders = ordersOf(await open());
    for (const [query, message] of [
      [{ index: 'stat' }, 'has no index "stat"'],
      [{ index: 'state', equal: 'open' }, 'did you mean "equals"'],
      [{ equals: 'open' }, 'no option "equals"'],
      [{ index: 'state', equals: undefined }, 'equals is or contains undefined'],
      [{ index: 'state', from: new Date() }, 'is not an index value'],
      [{ index: 'state', upTo: Number.NaN }, 'NaN is not an index value'],
      [{ index: 'state', prefix: 1 }, 'prefix must be a string or an array'],
      [{ limit: -1 }, 'limit must be'],
      [{ from: 7 }, 'must be a string'],
      [null, 'a query'],
    ]) {
      expect(() => orders.live(query, () => undefined)).toThrow(message);
      await expect(orders.query(query)).rejects.toThrow(message);
    }
    expect(() => orders.index('state', 'state')).toThrow('must be a function');
    await expect(orders.query(OPEN, { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  });

  test('closing ends live queries, and fails later ones', async () => {
    const store = await open();
    const orders = ordersOf(store);
    const results = record(orders, OPEN);
    await orders.query(OPEN);
    await store.close();
    await expect(orders.query(OPEN)).rejects.toMatchObject({ code: 'ERR_CLOSED' });
    expect(results).toEqual([[], 'ERR_CLOSED']);
  });
});

describe('an index', () => {
  const COUNT = 10_000;

  test('of a replica is built in steps while writes continue, and then reads only the changed key', async () => {
    const replica = await replicaOf();
    const session = replica.session();
    const orders = session.collection('order/', json());
    const parts = Array.from({ length: COUNT }, (_, i) => orders.part.put(`${i}`, i));
    for (let at = 0; at < COUNT; at += 125) await session.batch(parts.slice(at, at + 125));
    let calls = 0;
    orders.index('n', (n) => {
      if (++calls === 1) for (const key of ['0', '99']) void orders.put(key, COUNT);
      return n;
    });
    const top = record(orders, { index: 'n', reverse: true, limit: 3 });
    expect(await orders.query({ index: 'n' })).toHaveLength(COUNT);
    calls = 1;
    await orders.put('5', COUNT + 1);
    await orders.query({ limit: 1 });
    expect([top.map(keysOf), calls]).toEqual([
      [
        ['99', '0', '9999'],
        ['5', '99', '0'],
      ],
      2,
    ]);
  });

  test('of a device reads only the changed keys, also in a tab that does not sync', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    for (let i = 0; i < 9_000; i++) a.put(`order/${i}`, '{"state":"paid"}');
    const leader = await world.device([a]);
    await leader.sync();
    const tab = await world.device([a], { storage: leader.storage, leads: false });
    leader.core.subscribe(({ kind }) => kind === 'stored' && tab.core.refresh(() => undefined));
    const results = record(ordersOf(tab), OPEN);
    await world.pass(10);
    const scan = vi.spyOn(View.prototype, 'scan');
    onTestFinished(() => scan.mockRestore());
    for (let i = 0; i < 80; i++) {
      a.put(`order/${i}`, '{"state":"open"}');
      await world.pass(200);
    }
    expect([results.length, results.at(-1).length, scan.mock.calls.length]).toEqual([81, 80, 0]);
  });

  test('of a replica follows a peer, expires values without another event, and is rebuilt after a restart', async () => {
    const dataDir = temporaryDirectory();
    const here = await replicaOf({ listen: 0, dataDir });
    const there = await replicaOf({ id: 'b', listen: 0, peers: [`127.0.0.1:${here.address.port}`] });
    const results = record(ordersOf(here.session()), OPEN);
    const theirs = ordersOf(there.session());
    for (const key of ['1', '2', '3']) await theirs.put(key, { state: 'open' });
    await theirs.delete('2');
    await until(() => expect(keysOf(results.at(-1))).toEqual(['1', '3']));
    await theirs.put('3', { state: 'open' }, { ttlMs: 300 });
    await until(() => expect(keysOf(results.at(-1))).toEqual(['1']));
    await here.close();
    expect(keysOf(await ordersOf((await replicaOf({ dataDir })).session()).query(OPEN))).toEqual(['1']);
  });
});

describe('a live query on a device', () => {
  test('waits for the first download, and reports that it is missing only while offline', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const [online, offline] = [await world.device([a]), await world.device([a], { net: { up: false } })];
    const results = [online, offline].map((device) => record(ordersOf(device), OPEN));
    await world.pass(100);
    await offline.sync();
    await world.pass(10);
    expect(results).toEqual([[[]], ['ERR_NOT_LOADED', []]]);
  });

  test('with partial shows what the device has, and says when that is all', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    a.put('order/theirs', '{"state":"open"}');
    const device = await world.device([a], { net: { up: false } });
    const orders = ordersOf(device);
    await orders.put('mine', { state: 'open' });
    const lists = [OPEN, {}].map((query) => record(orders, { ...query, partial: true }));
    const [strict, values] = [record(orders, OPEN), []];
    onTestFinished(orders.live('theirs', (...shown) => values.push(shown), { partial: true }));
    await world.pass(100);
    expect(await orders.count({ ...OPEN, partial: true })).toBe(1);
    await device.sync();
    await world.pass(10);
    for (const results of lists) {
      const shown = results.map((rows) => `${keysOf(rows)} ${rows.complete}`);
      expect([...new Set(shown)]).toEqual(['mine false', 'mine,theirs true']);
    }
    expect([strict[0], strict.at(-1).complete]).toEqual(['ERR_NOT_LOADED', true]);
    expect(values).toEqual([
      [undefined, false],
      [{ state: 'open' }, true],
    ]);
  });

  test('shows a write before the call returns, and shows a loop of writes in few results', async () => {
    const orders = ordersOf(await STORES['a device']());
    const [values, lists] = [record(orders, '0'), record(orders, OPEN)];
    await orders.query(OPEN);
    const writes = [orders.put('0', { state: 'open' })];
    expect([values.at(-1), keysOf(lists.at(-1))]).toEqual([{ state: 'open' }, ['0']]);
    for (let i = 1; i < 500; i++) writes.push(orders.put(`${i}`, { state: 'open' }));
    await Promise.all(writes);
    expect(lists.at(-1)).toHaveLength(500);
    expect(lists.length).toBeLessThanOrEqual(10);
  });

  test('may write from its callback', async () => {
    const notes = (await STORES['a device']()).collection('note/');
    const values = [];
    const show = (text) => values.push(text) === 2 && void notes.put('1', 'second');
    onTestFinished(notes.live('1', show));
    await notes.query();
    await notes.put('1', 'first');
    await notes.query();
    expect(values).toEqual([undefined, 'first', 'second']);
  });

  test('keeps the value when its write is confirmed', async () => {
    const world = new World();
    const device = await world.device(await world.cluster('a'));
    await device.sync();
    const orders = ordersOf(device);
    await orders.put('1', { state: 'open' });
    const [rows, values] = [record(orders, OPEN), record(orders, '1')];
    await device.sync();
    expect([rows.map(([{ pending }]) => pending), values.length]).toEqual([[true, false], 1]);
    expect(rows[1][0].value).toBe(rows[0][0].value);
  });
});

test('a remote client says that it has no queries', async () => {
  const replica = await replicaOf({ listen: 0 });
  const client = await connect({ endpoints: [`127.0.0.1:${replica.address.port}`] });
  onTestFinished(() => client.close());
  const orders = client.session().collection('order/');
  const message = 'a remote client has no local data';
  expect(() => orders.index('length', (text) => text.length)).toThrow(message);
  expect(() => orders.live('1', () => undefined)).toThrow(message);
  await expect(orders.query()).rejects.toThrow(message);
});

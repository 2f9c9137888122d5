import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { fail, succeed } from '../../src/base/outcome.js';
import { binary } from '../../src/client/session/binary-codec.js';
import { json } from '../../src/client/session/json-codec.js';
import { memoryStorage } from './memory-storage.js';
import { DAY, World } from './world.js';

const keyOf = (i) => `order/${`${i}`.padStart(7, '0')}`;

function fill(server, count, prefix = '') {
  for (let i = 0; i < count; i++) server.put(prefix + keyOf(i), `${i}`.padEnd(100, 'x'));
}

function valuesOf(server, prefix = '') {
  const entries = [...server.core.reader.entries(null, Date.now())].filter(
    ({ key }) => key.startsWith(prefix) && key[0] !== '\0',
  );
  return Object.fromEntries(entries.map(({ key }) => [key, server.get(key)]));
}

describe('a device', () => {
  test('works offline with counters, sets, merges, bytes and batches, and keeps them across a restart', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const first = await world.device([a]);
    await first.sync();
    await first.offline();
    const orders = first.collection('order/', json());
    await first.batch([orders.part.put('1', { drink: 'tea' }), first.counters('stock/').part.increment('tea', -1)]);
    await orders.merge('1', { paid: true });
    await first.sets('tags/').addToSet('1', 'hot');
    await first.collection('raw/', binary).put('1', new Uint8Array([0, 255, 1]));
    await first.close();
    const device = await world.device([a], { storage: first.storage, net: { up: false } });
    const read = async () => [
      await device.collection('order/', json()).get('1'),
      await device.counters('stock/').get('tea'),
      await device.sets('tags/').get('1'),
      [...(await device.collection('raw/', binary).get('1'))],
    ];
    const expected = [{ drink: 'tea', paid: true }, -1, ['hot'], [0, 255, 1]];
    expect([await read(), device.status.pending]).toEqual([expected, 4]);
    await device.sync();
    expect([await read(), device.status.pending, a.get('stock/tea')]).toEqual([expected, 0, '-1']);
  });

  test('shows the same count while its increments are confirmed among many pages', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const device = await world.device([a]);
    await device.sync();
    await device.offline();
    for (let i = 0; i < 600; i++) await device.counters('n/').increment('sold');
    fill(a, 3_000);
    const shown = new Set();
    const stop = device.core.subscribe(
      () =>
        void device
          .counters('n/')
          .get('sold')
          .then((count) => shown.add(count)),
    );
    await device.sync();
    stop();
    expect([[...shown], a.get('n/sold')]).toEqual([[600], '600']);
  });

  test('shows nothing of a transfer between replicas before it is claimed', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    const device = await world.device([b]);
    await device.sync();
    fill(a, 10);
    await b.pull(a, { writesMax: 4, batches: 1 });
    await device.sync();
    expect(await device.values()).toEqual({});
    await device.offline();
    await b.pull(a);
    await device.sync();
    expect(await device.values()).toEqual(valuesOf(a));
  });

  test('does not go back at a server that is behind, but sends its writes there', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    a.put('menu', 'new');
    const device = await world.device([a, b]);
    await device.sync();
    a.stop();
    await device.collection('').put('order', 'tea');
    await world.pass(2_000);
    expect([device.status.link, await device.values(), b.get('order')]).toEqual([
      'behind',
      { menu: 'new', order: 'tea' },
      'tea',
    ]);
    await world.exchange(a, b);
    await device.sync();
    expect(device.status).toMatchObject({ link: 'online', pending: 0, error: null });
  });

  test('hears of a loss on a key that it does not follow, at a server that was behind', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    a.put('menu/tea', 'new');
    const device = await world.device([a, b], { follow: ['menu/'] });
    await device.sync();
    a.stop();
    await world.pass(2_000);
    expect(device.status.link).toBe('behind');
    await device.collection('').put('order', 'tea');
    await world.pass(1_000);
    a.put('order', 'coffee');
    await world.pass(1_000);
    await world.exchange(a, b);
    await device.sync();
    expect(device.problems).toMatchObject([{ kind: 'lost', writes: [{ key: 'order' }] }]);
  });

  test('hears of a loss on a key that it does not follow, many states after its write', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    const device = await world.device([b], { follow: ['menu/'] });
    await device.collection('').put('order', 'tea');
    await device.sync();
    b.put('menu/tea', 'new');
    await world.pass(1_000);
    a.put('order', 'coffee');
    await world.exchange(a, b);
    // The loss arrives with the next state, which needs a change of a followed key.
    b.put('menu/tea', 'newer');
    await device.sync();
    expect(device.problems).toMatchObject([{ kind: 'lost', writes: [{ key: 'order' }] }]);
  });

  test('hides a value when it expires, without a server', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    a.put('offer', 'tea', { ttlMs: 60_000 });
    const device = await world.device([a]);
    await device.sync();
    await device.offline();
    expect(await device.values()).toEqual({ offer: 'tea' });
    world.jump(60_001);
    expect(await device.values()).toEqual({});
  });

  test('reads one page for its first key, and scans ranges in both directions', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    fill(a, 3_000);
    const first = await world.device([a]);
    await first.sync();
    await first.close();
    const device = await world.device([a], { storage: first.storage, net: { up: false } });
    const orders = device.collection('order/');
    expect([await orders.get('0001500'), device.storage.pagesRead]).toEqual(['1500'.padEnd(100, 'x'), 1]);
    const model = new Set(Array.from({ length: 3_000 }, (_, i) => keyOf(i).slice(6)));
    for (let i = 200; i < 900; i++) {
      await orders.delete(keyOf(i).slice(6));
      model.delete(keyOf(i).slice(6));
    }
    await orders.put('0000512a', 'added');
    const all = [...model.add('0000512a')].sort();
    const bound = fc.integer({ min: 0, max: 3_100 }).map((i) => keyOf(i).slice(6));
    const options = fc.record(
      { from: bound, before: bound, reverse: fc.boolean(), limit: fc.nat(600) },
      { requiredKeys: [] },
    );
    await fc.assert(
      fc.property(options, async ({ ...range }) => {
        const keys = all.filter((key) => key >= (range.from ?? '') && key < (range.before ?? 'z'));
        const scanned = await orders.scan(range).toArray();
        expect(scanned.map(({ key }) => key)).toEqual((range.reverse ? keys.reverse() : keys).slice(0, range.limit));
      }),
      { numRuns: 60 },
    );
  });

  test('reports a prefix that it has never loaded, instead of an absent key', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    a.put('menu/tea', '2');
    const device = await world.device([a], { follow: ['menu/'], net: { up: false } });
    const menu = device.collection('menu/');
    await expect(world.until(menu.get('tea'))).rejects.toMatchObject({ code: 'ERR_NOT_LOADED', reason: 'downloading' });
    await device.sync();
    await expect(device.collection('shop/').get('7')).rejects.toMatchObject({ code: 'ERR_NOT_LOADED' });
    await device.follow('shop/');
    expect(await world.until(device.collection('shop/').get('7'))).toBeUndefined();
    await device.unfollow('menu/');
    await expect(menu.get('tea')).rejects.toMatchObject({ code: 'ERR_NOT_LOADED' });
    await world.pass(10);
    expect(JSON.stringify([...device.storage.data.journal, ...device.storage.data.pages])).not.toContain('menu/tea');
  });

  test('downloads its keys again if a page is lost, and keeps its outbox', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    fill(a, 3_000);
    const first = await world.device([a]);
    await first.sync();
    await first.offline();
    await first.collection('').put('pending', 'tea');
    await first.close();
    first.storage.data.pages.delete([...first.storage.data.pages.keys()][3]);
    const device = await world.device([a], { storage: first.storage });
    await world.until(device.values());
    await device.sync();
    expect([await device.values(), a.get('pending')]).toEqual([valuesOf(a), 'tea']);
  });
});

describe('a return after a month', () => {
  async function away(limits) {
    const world = new World({ limits: { aloneWritesMax: 0, ...limits } });
    const [a, b] = await world.cluster('a', 'b');
    fill(a, 10_000);
    const device = await world.device([a, b], { follow: ['order/'] });
    await device.sync();
    await device.offline();
    for (let i = 0; i < 10; i++) a.put(keyOf(i * 997) + (i % 3 === 2 ? 'a' : ''), i % 3 === 0 ? null : 'new');
    fill(a, 1_000, 'other/');
    await world.compact([a, b], 30 * DAY);
    a.stop();
    world.traffic = 0;
    await device.sync();
    expect(await device.values('order/')).toEqual(
      Object.fromEntries(Object.entries(valuesOf(b, 'order/')).map(([key, value]) => [key.slice(6), value])),
    );
    return world.traffic;
  }

  test('transfers only what changed, at any server', async () => {
    expect(await away()).toBeLessThan(3_000);
  });

  test('compares ranges if the tombstones are gone', async () => {
    expect(await away({ tombstonesMax: 0 })).toBeLessThan(50_000);
  });
});

test('a first download continues after each interruption', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  fill(a, 5_000);
  const device = await world.device([a], { net: { up: false } });
  let [received, cuts] = [0, 0];
  device.net.drops = ({ changes = [] }) => {
    received += changes.length;
    if (received < 1_000 * (cuts + 1)) return false;
    cuts += 1;
    setTimeout(() => [...device.net.cuts].map((cut) => cut()), 0);
    return false;
  };
  await device.sync();
  expect(await device.values()).toEqual(valuesOf(a));
  expect([cuts > 1, received < 6_500]).toEqual([true, true]);
});

describe('permissions', () => {
  test('a refused write stays as a problem with its value, applies no part, and blocks nothing', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    a.grant = { ...a.grant, write: ['mine/'] };
    const device = await world.device([a], { net: { up: false } });
    const all = device.collection('');
    const refused = await device.batch([all.part.put('mine/1', 'tea'), all.part.put('theirs/1', 'wine')]);
    for (let i = 0; i < 40; i++) await all.put(`theirs/${i}`, 'more');
    await all.put('mine/2', 'water');
    await device.sync();
    await expect(refused.accepted()).rejects.toMatchObject({ code: 'ERR_DENIED' });
    expect([await device.values(), valuesOf(a), device.problems.length]).toEqual([
      { 'mine/2': 'water' },
      { 'mine/2': 'water' },
      41,
    ]);
    expect(device.problems[0]).toMatchObject({ kind: 'refused', writes: [{ value: 'tea' }, { value: 'wine' }] });
    await device.problems[0].dismiss();
    await device.offline();
    await device.sync();
    expect(device.problems).toHaveLength(40);
  });

  test('a revoked prefix is erased at the next contact', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    a.put('shop/7/secret', 'recipe');
    a.put('menu/tea', '2');
    const device = await world.device([a], { follow: ['shop/7/', 'menu/'] });
    await device.sync();
    await device.offline();
    a.grant = { ...a.grant, read: ['menu/'] };
    await device.sync();
    await expect(device.collection('shop/7/').get('secret')).rejects.toMatchObject({ code: 'ERR_DENIED' });
    expect([device.status.denied, await device.values('menu/')]).toEqual([['shop/7/'], { tea: '2' }]);
    expect(JSON.stringify([...device.storage.data.journal, ...device.storage.data.pages])).not.toContain('recipe');
  });

  test.each(['expired', 'ben'])('the outbox waits while the token is %s', async (wrong) => {
    const world = new World();
    const [a] = await world.cluster('a');
    let token = wrong;
    const device = await world.device([a], { token: () => token });
    await device.collection('').put('order', 'tea');
    await world.pass(60_000);
    expect([a.get('order'), device.status]).toMatchObject([
      undefined,
      { link: 'offline', pending: 1, error: { code: 'ERR_DENIED' } },
    ]);
    token = 'ana';
    await device.sync();
    expect([a.get('order'), device.problems]).toEqual(['tea', []]);
  });

  test('a hook refuses a write, and a hook that fails delays it', async () => {
    let isBroken = true;
    const validate = ([{ key }], _grant, done) => {
      if (isBroken) done(fail(new BaristaError('ERR_TIMEOUT', 'the hook timed out')));
      else done(key === 'bad' ? fail(new BaristaError('ERR_DENIED', 'sold out')) : succeed(undefined));
    };
    const world = new World({ validate });
    const [a] = await world.cluster('a');
    const device = await world.device([a]);
    for (const key of ['bad', 'good']) await device.collection('').put(key, 'tea');
    await world.pass(1_000);
    expect(device.status).toMatchObject({ pending: 2, error: { code: 'ERR_TIMEOUT' } });
    isBroken = false;
    await device.sync();
    expect([valuesOf(a), device.problems]).toMatchObject([{ good: 'tea' }, [{ error: { message: 'sold out' } }]]);
  });
});

describe('the storage', () => {
  test('when it is full, a write rejects and the view is unchanged', async () => {
    const world = new World();
    const device = await world.device(await world.cluster('a'));
    await device.sync();
    device.storage.fails = new Error('quota exceeded');
    await expect(device.collection('').put('order', 'tea')).rejects.toMatchObject({ code: 'ERR_STORAGE' });
    expect([await device.values(), device.status.pending]).toEqual([{}, 0]);
  });

  test('when it is erased under an open device, pending writes become problems and the keys return', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const device = await world.device([a]);
    await device.collection('').put('sent', 'tea');
    await device.sync();
    await device.offline();
    await device.collection('').put('unsent', 'wine');
    await device.storage.destroy();
    await device.collection('').put('later', 'water');
    await device.sync();
    expect(await device.values()).toEqual({ sent: 'tea', later: 'water' });
    expect(device.problems).toMatchObject([{ kind: 'unsure', writes: [{ key: 'unsent' }] }]);
  });

  test('when it is erased before the first write, that write counts once', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const device = await world.device([a]);
    await device.sync();
    await device.storage.destroy();
    await device.counters('n/').increment('sold');
    await world.pass(1_000);
    await device.sync();
    expect([a.get('n/sold'), device.problems]).toEqual(['1', []]);
  });

  test('when it is copied between an erasure and its new ID, the copy does not send the write again', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const storage = memoryStorage();
    const { commit } = storage;
    const device = await world.device([a], { storage });
    await device.sync();
    await storage.destroy();
    let backup = null;
    storage.commit = (change) => {
      backup ??= structuredClone(storage.data);
      return commit(change);
    };
    await device.counters('n/').increment('sold');
    await device.sync();
    await device.close();
    expect([backup.outbox.size, backup.journal.size]).toEqual([1, 0]);
    const restored = await world.device([a], { storage: memoryStorage(backup) });
    await restored.counters('n/').increment('sold', 10);
    await restored.sync();
    expect(a.get('n/sold')).toBe('11');
    expect(restored.problems).toMatchObject([{ kind: 'unsure', writes: [{ by: 1 }] }]);
  });

  test('when it is erased before a burst of writes whose numbers continue the old ones, each counts once', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const storage = memoryStorage();
    const { load } = storage;
    const device = await world.device([a], { storage });
    const add = (by) => device.counters('n/').increment('sold', by);
    for (const by of [1_000, 1_000]) await add(by);
    await device.sync();
    await storage.destroy();
    storage.load = (...range) => new Promise((resolve) => setTimeout(resolve, 200)).then(() => load(...range));
    const burst = Promise.all([1, 1, 10, 100].map(add));
    await world.pass(5_000);
    await burst;
    storage.load = load;
    await device.sync();
    expect([a.get('n/sold'), device.problems]).toEqual(['2112', []]);
  });

  test('when it is erased just before a commit, later writes are still sent', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const storage = memoryStorage();
    const { commit } = storage;
    const device = await world.device([a], { storage });
    await device.counters('n/').increment('sold');
    await device.sync();
    storage.commit = async (change) => {
      storage.commit = commit;
      await storage.destroy();
      return commit(change);
    };
    a.put('menu', 'tea');
    await world.pass(1_000);
    await device.counters('n/').increment('sold', 10);
    await world.pass(1_000);
    await device.sync();
    expect([a.get('n/sold'), device.problems]).toEqual(['11', []]);
  });

  test('tabs that all sync count each write once', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const first = await world.device([a]);
    const tabs = [first, await world.device([a], { storage: memoryStorage(first.storage.data) })];
    for (let i = 0; i < 100; i++) {
      await tabs[i % 3 === 0 ? 0 : 1].counters('n/').increment('sold');
      await world.pass(i % 4);
    }
    for (const tab of tabs) await tab.sync();
    expect([a.get('n/sold'), ...tabs.map((tab) => tab.problems)]).toEqual(['100', [], []]);
    for (const tab of tabs) expect(await tab.counters('n/').get('sold')).toBe(100);
    world.traffic = 0;
    await world.pass(10_000);
    expect(world.traffic).toBe(0);
  });

  test('logout refuses to delete pending writes unless asked to', async () => {
    const world = new World();
    const device = await world.device([]);
    await device.collection('').put('order', 'tea');
    await expect(device.logout()).rejects.toMatchObject({ code: 'ERR_OPTION' });
    await device.logout({ discard: true });
    expect(device.storage.data.outbox.size).toBe(0);
    await expect(device.collection('').put('order', 'tea')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  });
});

test('a write waits until it is accepted, replicated and stable, also in a tab that does not sync', async () => {
  const world = new World();
  const [a, b] = await world.cluster('a', 'b');
  const leader = await world.device([a]);
  const tab = await world.device([a], { storage: memoryStorage(leader.storage.data), leads: false });
  for (const [from, to] of [
    [leader, tab],
    [tab, leader],
  ]) {
    from.core.subscribe(({ kind }) => kind === 'stored' && to.core.refresh(() => undefined));
  }
  const write = await tab.collection('').put('order', 'tea');
  await world.until(write.accepted());
  await expect(world.until(write.replicated(2, { timeoutMs: 5_000 }))).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  await world.exchange(a, b);
  await world.until(Promise.all([write.replicated(2), write.stable()]));
  await world.pass(100);
  expect(a.service.connections.size).toBe(1);
});

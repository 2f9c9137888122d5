import { describe, expect, test } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { continueWriter, memoryStorage } from './memory-storage.js';
import { DAY, MINUTE, World } from './world.js';

const OFFLINE = { net: { up: false } };

/** Closes a device, and opens its storage again. */
async function reopened(world, servers, device, options = {}) {
  await device.close();
  return world.device(servers, { storage: memoryStorage(device.storage.data), ...options });
}

const copyOf = (device) => memoryStorage(structuredClone(device.storage.data));

describe('a device that is opened again and again', () => {
  test('sends the writes of all its writers in order, on one connection, and none conflicts with another', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    let device = await world.device([a], { ...OFFLINE, follow: ['own/'] });
    for (let i = 1; i <= 300; i++) {
      await device.collection('own/').put('note', `note ${i}`);
      await device.collection('unfollowed/').put('seen', `${i}`);
      await device.collection('own/', json()).merge('form', { answer: i }, { create: true });
      await device.counters('own/').increment('count');
      device = await reopened(world, [a], device, { ...OFFLINE, follow: ['own/'] });
    }
    device.net.sent.length = 0;
    await device.sync();
    expect(await device.values('own/')).toEqual({ note: 'note 300', form: '{"answer":300}', count: '300' });
    expect([a.get('unfollowed/seen'), a.losers(), device.problems]).toEqual(['300', [], []]);
    expect(device.net.sent.filter(({ type }) => type === 'hello')).toHaveLength(1);
  });

  test('overwrites its own compacted write on a key that it does not follow without a conflict', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    let device = await world.device([a], { follow: [] });
    for (const value of ['first', 'second', 'third']) {
      await device.collection('').put('status', value);
      await device.sync();
      await world.pass(2 * MINUTE);
      await world.compact([a], 9 * DAY);
      device = await reopened(world, [a], device, { follow: [] });
    }
    await device.sync();
    expect([a.get('status'), a.losers(), device.problems]).toEqual(['third', [], []]);
  });

  test('hears of a conflict that an earlier writer loses after its write has left the outbox', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const ben = await world.device([a], { user: 'ben' });
    await ben.sync();
    await ben.offline();
    let ana = await world.device([a]);
    await ana.collection('').put('note', 'of ana');
    for (let day = 0; day < 20; day++) {
      await ana.counters('n/').increment('opened');
      await ana.sync();
      await world.pass(2 * MINUTE);
      world.jump(DAY);
      ana = await reopened(world, [a], ana);
    }
    expect(JSON.stringify([...ana.storage.data.outbox])).not.toContain('of ana');
    await ben.collection('').put('note', 'of ben');
    for (const device of [ben, ana]) await device.sync();
    expect(ana.problems).toMatchObject([{ kind: 'lost', wonBy: 'ben', writes: [{ value: 'of ana' }] }]);
  });

  test("lists another device's patch that its put overwrites unseen, between two of its own writes", async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    a.put('form', '{}');
    const ben = await world.device([a], { user: 'ben' });
    let ana = await world.device([a]);
    for (const device of [ana, ben]) await device.sync();
    await ana.offline();
    await ben.collection('', json()).merge('form', { ben: 1 });
    await ben.sync();
    world.jump(MINUTE);
    await ana.collection('', json()).merge('form', { ana: 1 });
    ana = await reopened(world, [a], ana, OFFLINE);
    await ana.collection('', json()).put('form', { ana: 2 });
    for (const device of [ana, ben]) await device.sync();
    expect([a.get('form'), ana.problems]).toEqual(['{"ana":2}', []]);
    expect(ben.problems).toMatchObject([{ kind: 'lost', writes: [{ value: '{"ben":1}' }] }]);
  });

  test('sends the writes of all its writers again to a restored server', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    let device = await world.device([a]);
    let backup = null;
    for (let i = 0; i < 40; i++) {
      await device.counters('n/').increment('sold');
      await device.sync();
      if (i === 2) backup = a.backup();
      device = await reopened(world, [a], device);
    }
    const restored = world.server('a', backup, 2);
    await world.pass(2_000);
    await device.sync();
    expect([restored.get('n/sold'), device.problems]).toEqual(['40', []]);
  });

  test('begins its writer with the next write if the first cannot be stored', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    const phone = await world.device([a]);
    await phone.collection('').put('before', 'the copy');
    await phone.sync();
    await world.exchange(a, b);
    const copy = await world.device([b], { storage: copyOf(phone), ...OFFLINE });
    const { append } = copy.storage;
    copy.storage.append = async () => {
      copy.storage.append = append;
      throw new Error('the disk is full');
    };
    const writes = await Promise.allSettled(['lost', 'of the copy'].map((it) => copy.collection('').put('note', it)));
    expect(writes.map(({ status }) => status)).toEqual(['rejected', 'fulfilled']);
    await copy.sync();
    world.jump(MINUTE);
    await phone.collection('').put('note', 'of the phone');
    await phone.sync();
    await world.exchange(a, b);
    expect([a.get('note'), a.losers()]).toEqual(['of the phone', ['of the copy']]);
  });
});

test("a state does not show a write twice when another tab's new writer has sent it", async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  const first = await world.device([a]);
  await first.sync();
  const second = await world.device([a], { storage: memoryStorage(first.storage.data) });
  await second.sync();
  // The second tab never stores a state, and the first learns of the write only with the state that includes it.
  second.net.drops = ({ type }) => type === 'state';
  const shown = new Set();
  first.core.subscribe(({ kind }) => kind === 'data' && void first.values('n/').then((it) => shown.add(it.sold)));
  await second.counters('n/').increment('sold');
  await world.pass(1_000);
  expect([a.get('n/sold'), first.status.pending]).toEqual(['1', 0]);
  expect([...shown].filter(Boolean)).toEqual(['1']);
});

test('a tab does not take a mark for expired because another tab has confirmed a write since its hello', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  const first = await world.device([a]);
  await first.sync();
  const held = [];
  const connect = a.service.connect.bind(a.service);
  a.service.connect = (channel, authorize) =>
    connect({ ...channel, send: (text) => held.push(() => channel.send(text)) }, authorize);
  const second = await world.device([a], { storage: memoryStorage(first.storage.data) });
  await world.pass(100);
  a.service.connect = connect;
  await first.counters('n/').increment('sold');
  await first.sync();
  await new Promise((resolve) => second.core.refresh(resolve));
  for (const send of held) send();
  await world.pass(1_000);
  expect([second.core.meta.renewals, second.status.caughtUp, a.get('n/sold')]).toEqual([0, true, '1']);
});

describe('a copy of a device', () => {
  test('keeps its writes when its replica stays away beyond the horizon', async () => {
    const world = new World();
    const [a, b, c] = await world.cluster('a', 'b', 'c');
    const phone = await world.device([a]);
    await phone.counters('n/').increment('sold', 100);
    await phone.sync();
    await world.exchange(a, b, c);
    const copy = await world.device([b], { storage: copyOf(phone) });
    await copy.counters('n/').increment('sold', 10);
    await copy.sync();
    for (let i = 0; i < 3; i++) await phone.counters('n/').increment('sold');
    await phone.sync();
    for (const device of [phone, copy]) await device.offline();
    await world.compact([a, c], 40 * DAY);
    await world.exchange(a, b, c);
    await world.compact([a, b, c]);
    expect([a, b, c].map((server) => server.get('n/sold'))).toEqual(['113', '113', '113']);
  });

  test('counts the pending writes that it shares with the original once', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    const phone = await world.device([a], OFFLINE);
    await phone.counters('n/').increment('sold', 100);
    const copy = await world.device([b], { storage: copyOf(phone), ...OFFLINE });
    await phone.counters('n/').increment('sold', 10);
    await copy.counters('n/').increment('sold', 1);
    for (const device of [phone, copy]) await device.sync();
    await world.exchange(a, b);
    for (const device of [phone, copy]) await device.sync();
    for (const device of [phone, copy])
      expect([await device.values('n/'), device.problems]).toEqual([{ sold: '111' }, []]);
  });

  test('reports a write whose refusal only the original has heard', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const phone = await world.device([a]);
    await phone.sync();
    await phone.offline();
    a.grant.write = ['n/'];
    await phone.collection('').put('forbidden', 'x');
    // These fill the first pushes, so the device hears the refusal before it sends the increment.
    for (let i = 0; i < 5; i++) await phone.collection('n/').put(`large/${i}`, 'x'.repeat(10_000));
    await phone.counters('n/').increment('sold');
    const backup = copyOf(phone);
    phone.net.drops = ({ type }) => type === 'pushed';
    phone.net.up = true;
    phone.core.wake();
    await world.pass(100);
    await phone.offline();
    phone.net.drops = () => false;
    await phone.sync();
    await phone.close();
    const restored = await world.device([a], { storage: backup });
    await restored.sync();
    expect(restored.problems).toMatchObject([{ kind: 'unsure', writes: [{ key: 'forbidden' }] }]);
    expect(a.get('n/sold')).toBe('1');
  });

  test('of a running device, which shares its writer, loses no write silently', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const phone = await world.device([a]);
    await phone.counters('n/').increment('sold', 1_000);
    await phone.sync();
    await phone.offline();
    const snapshot = structuredClone(phone.storage.data);
    const clone = await world.device([a], { storage: memoryStorage(snapshot), ...OFFLINE });
    continueWriter(clone.storage);
    await clone.counters('n/').increment('sold', 100);
    world.jump(MINUTE);
    for (const by of [1, 2]) await phone.counters('n/').increment('sold', by);
    await phone.sync();
    await clone.close();
    const later = await world.device([a], { storage: memoryStorage(snapshot), ...OFFLINE });
    await later.counters('n/').increment('sold', 10);
    await later.sync();
    expect(a.get('n/sold')).toBe('1013');
    expect(later.problems).toMatchObject([{ kind: 'unsure', writes: [{ by: 100 }] }]);
  });
});

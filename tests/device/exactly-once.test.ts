import { describe, expect, test, vi } from 'vitest';
import { continueWriter, memoryStorage } from './memory-storage.js';
import { DAY, MINUTE, World } from './world.js';

/** Makes increments that the device's first server accepts, while no reply and no state reaches the device. */
async function incrementUnheard(world, device, count) {
  await device.sync();
  await device.offline();
  for (let i = 0; i < count; i++) await device.counters('n/').increment('sold');
  device.net.drops = ({ type }) => type !== 'welcome';
  device.net.up = true;
  device.core.wake();
  await world.pass(100);
  await device.offline();
  device.net.drops = () => false;
}

describe('a write whose reply was lost', () => {
  test('counts once when it is sent to the same server after compaction', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    const device = await world.device([a]);
    await incrementUnheard(world, device, 10);
    expect([a.get('n/sold'), device.status.pending]).toEqual(['10', 10]);
    await world.compact([a, b], 21 * DAY);
    expect(a.core.status.logSize).toBe(0);
    await device.sync();
    expect([a.get('n/sold'), await device.counters('n/').get('sold')]).toEqual(['10', 10]);
  });

  test('counts once when it is sent weeks later to a server that had not heard of it', async () => {
    const world = new World();
    const [a, b, c] = await world.cluster('a', 'b', 'c');
    const device = await world.device([a, b]);
    await incrementUnheard(world, device, 10);
    a.stop();
    world.jump(21 * DAY);
    await device.counters('n/').increment('sold', 5);
    await device.sync();
    expect([a.get('n/sold'), b.get('n/sold')]).toEqual(['10', '15']);
    await world.exchange(a, b, c);
    expect([a, b, c].map((server) => server.get('n/sold'))).toEqual(['15', '15', '15']);
    await world.compact([a, b, c]);
    expect([a, b, c].map((server) => [server.get('n/sold'), server.core.status.logSize, server.losers()])).toEqual(
      Array(3).fill(['15', 0, []]),
    );
    await device.sync();
    expect(await device.counters('n/').get('sold')).toBe(15);
  });

  test.each([
    ['was retired', (b) => b.core.retire('a'), 30 * MINUTE],
    ['was away beyond the horizon', () => undefined, 40 * DAY],
  ])('counts once when its first server %s and returns', async (_, leave, awayMs) => {
    const world = new World();
    const [a, b, c] = await world.cluster('a', 'b', 'c');
    const device = await world.device([a, b]);
    await incrementUnheard(world, device, 10);
    a.stop();
    leave(b);
    await device.counters('n/').increment('sold', 5);
    await device.sync();
    a.compact();
    await world.compact([b, c], awayMs);
    a.compact();
    expect([a.get('n/sold'), b.get('n/sold'), b.core.status.logSize]).toEqual(['10', '15', 0]);
    await world.exchange(a, b, c);
    expect([a, b, c].map((server) => server.get('n/sold'))).toEqual(['15', '15', '15']);
    await world.compact([a, b, c]);
    expect([a, b, c].map((server) => server.get('n/sold'))).toEqual(['15', '15', '15']);
  });

  test('counts once when the mark before it has expired at the next server', async () => {
    const world = new World();
    const [a, b, c] = await world.cluster('a', 'b', 'c');
    const device = await world.device([a, b]);
    await device.counters('n/').increment('sold', 10);
    await device.sync();
    await world.compact([a, b, c], 399.5 * DAY);
    await incrementUnheard(world, device, 1);
    a.stop();
    await world.compact([b, c], 40 * DAY);
    await device.sync();
    expect(device.core.meta.renewals).toBe(1);
    await world.exchange(a, b);
    expect([a.get('n/sold'), b.get('n/sold'), device.problems]).toEqual(['11', '11', []]);
  });

  test('is unsure once the mark may have expired', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    const device = await world.device([a]);
    await incrementUnheard(world, device, 1);
    for (const days of [200, 201]) await world.compact([a, b], days * DAY);
    await device.counters('n/').increment('sold', 5);
    await device.sync();
    expect(a.get('n/sold')).toBe('6');
    expect(device.problems).toMatchObject([{ kind: 'unsure', writes: [{ key: 'n/sold', kind: 'increment', by: 1 }] }]);
  });
});

describe("a replica's clock that jumps two years ahead and back", () => {
  /** Leaves the replica's timestamps in the future, and its marks expired. */
  async function jumpAndReturn(world, a, b) {
    // Accept times follow no single jump of more than 300 days.
    for (const days of [250, 250, 230]) {
      world.jump(days * DAY);
      a.put('other', 'ahead');
      await world.compact([a, b]);
    }
    world.jump(-730 * DAY);
  }

  test('makes a write whose reply was lost unsure, and later writes count', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    const device = await world.device([a]);
    await incrementUnheard(world, device, 1);
    await jumpAndReturn(world, a, b);
    await device.sync();
    await device.counters('n/').increment('sold', 5);
    await device.sync();
    expect(a.get('n/sold')).toBe('6');
    expect(device.problems).toMatchObject([{ kind: 'unsure', writes: [{ key: 'n/sold', by: 1 }] }]);
  });

  test('does not repeat the writes of a connected device', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    const device = await world.device([a], { follow: ['n/'] });
    await device.counters('n/').increment('sold', 1);
    await device.sync();
    await jumpAndReturn(world, a, b);
    await device.counters('n/').increment('sold', 5);
    await device.sync();
    expect(a.get('n/sold')).toBe('1');
    expect(device.problems).toMatchObject([{ kind: 'unsure', writes: [{ key: 'n/sold', by: 5 }] }]);
  });

  test('does not affect a new device', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    await jumpAndReturn(world, a, b);
    const device = await world.device([a], { net: { up: false } });
    await device.counters('n/').increment('sold', 5);
    await device.sync();
    expect([a.get('n/sold'), device.problems]).toEqual(['5', []]);
  });
});

describe('a server that was restored from a backup', () => {
  async function restored(options) {
    const world = new World(options);
    const [a] = await world.cluster('a');
    const device = await world.device([a]);
    const sold = device.counters('n/');
    await sold.increment('sold');
    await device.sync();
    const backup = a.backup();
    await sold.increment('sold');
    await sold.increment('sold');
    a.put('other', 'lost');
    await device.sync();
    return { world, device, restore: () => world.server('a', backup, 2) };
  }

  test('gets the writes that it lost again, and the device drops what is gone', async () => {
    const { world, device, restore } = await restored();
    const a = restore();
    await world.pass(2_000);
    await device.sync();
    expect([a.get('n/sold'), await device.values(), device.problems]).toEqual(['3', { 'n/sold': '3' }, []]);
  });

  test('refuses them if the operator forbids resending, and the device keeps them as problems', async () => {
    const { world, device, restore } = await restored({ resend: false });
    const a = restore();
    await world.pass(2_000);
    await device.counters('n/').increment('sold', 10);
    await device.sync();
    expect([a.get('n/sold'), device.problems.map(({ kind }) => kind)]).toEqual(['11', ['refused', 'refused']]);
  });

  test('is reported for the writes that have left the outbox', async () => {
    const { world, device, restore } = await restored();
    await world.pass(2 * MINUTE);
    world.jump(9 * DAY);
    await device.counters('n/').increment('sold', 10);
    await device.sync();
    const a = restore();
    await world.pass(2_000);
    await device.sync();
    expect(a.get('n/sold')).toBe('11');
    expect(device.problems).toMatchObject([{ kind: 'lost', writes: [], error: { code: 'ERR_GONE' } }]);
  });
});

describe('a refused write', () => {
  test('is stored durably before the server is told that it may forget the refusal', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    a.grant.write = [];
    const device = await world.device([a]);
    const commit = vi.spyOn(device.storage, 'commit');
    await device.counters('n/').increment('sold');
    await device.sync();
    const refusals = commit.mock.calls.filter(([{ entry }]) => entry.includes('ERR_DENIED'));
    expect(refusals.map(([{ isDurable }]) => isDurable)).toEqual([true]);
  });

  test('is listed if it was sent again to a server that was behind, and its first server is lost', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    const device = await world.device([a, b]);
    await device.counters('n/').increment('sold');
    await device.sync();
    b.grant.write = [];
    a.stop();
    await device.offline();
    device.net.up = true;
    await world.pass(10_000);
    expect(device.status.link).toBe('behind');
    const emptied = world.server('a', undefined, 2);
    emptied.grant.write = [];
    await world.exchange(emptied, b);
    await world.pass(15 * MINUTE);
    await device.sync();
    expect([b.get('n/sold'), device.problems.map(({ kind }) => kind)]).toEqual([undefined, ['refused']]);
  });

  test.each(['a server that has not heard of it', 'a restored server'])('never takes effect at %s', async (where) => {
    const world = new World();
    const servers = await (where === 'a restored server' ? world.cluster('a') : world.cluster('a', 'b'));
    const [a] = servers;
    const backup = a.backup();
    a.grant.write = [];
    const device = await world.device(servers);
    await device.counters('n/').increment('retried');
    const dismissed = await device.counters('n/').increment('dismissed');
    await device.sync();
    await device.offline();
    await device.problems[0].retry();
    await device.problems[0].dismiss();
    a.stop();
    const next = servers[1] ?? world.server('a', backup, 2);
    const shown = new Set();
    const stop = device.core.subscribe(({ kind }) => {
      if (kind === 'data') void device.values('n/').then((values) => shown.add(JSON.stringify(values)));
    });
    device.net.up = true;
    await world.pass(10_000);
    await world.exchange(...world.servers.values());
    await device.sync();
    stop();
    expect([next.get('n/retried'), next.get('n/dismissed'), device.problems]).toEqual(['1', undefined, []]);
    expect([...shown]).toEqual(['{"retried":"1"}']);
    await expect(dismissed.accepted()).rejects.toMatchObject({ code: 'ERR_DENIED' });
  });
});

test('after a restore, an expired value stays expired, and a set change that arrives too early is reported', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  const backup = a.backup();
  const [ana, ben] = [await world.device([a]), await world.device([a], { user: 'ben' })];
  await ana.sync();
  await ana.sets('tags/').addToSet('1', 'hot');
  await ana.collection('').put('offer', 'tea', { ttlMs: MINUTE });
  for (const device of [ana, ben]) await device.sync();
  await ben.batch([ben.sets('tags/').part.removeFromSet('1', 'hot'), ben.counters('n/').part.increment('sold')]);
  await ben.sync();
  for (const device of [ana, ben]) await device.offline();
  world.jump(2 * MINUTE);
  const restored = world.server('a', backup, 2);
  for (const device of [ben, ana, ben]) await device.sync();
  expect(ben.problems).toMatchObject([{ kind: 'unsure', writes: [{ kind: 'setRemove', member: 'hot' }] }]);
  // The addition was made before the removal, and has lost to it.
  expect(ana.problems).toMatchObject([{ kind: 'lost', writes: [{ kind: 'setAdd' }] }]);
  await ben.problems[0].retry();
  await ben.sync();
  expect(['tags/1', 'n/sold', 'offer'].map((key) => restored.get(key))).toEqual([undefined, '1', undefined]);
});

describe('a device that was restored from a backup', () => {
  test('gives up its writer, sends its new writes, and reports the older pending ones as unsure', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const phone = await world.device([a]);
    await phone.sync();
    await phone.offline();
    await phone.counters('n/').increment('sold', 1);
    const backup = structuredClone(phone.storage.data);
    await phone.counters('n/').increment('sold', 10);
    await phone.sync();
    await phone.close();
    world.jump(DAY);
    const copy = await world.device([a], { storage: memoryStorage(backup), net: { up: false } });
    await copy.counters('n/').increment('sold', 100);
    await copy.sync();
    expect([a.get('n/sold'), await copy.counters('n/').get('sold')]).toEqual(['111', 111]);
    expect(copy.problems).toMatchObject([{ kind: 'unsure', writes: [{ by: 1 }] }]);
  });

  test('reports that a restored server may lack the writes of its former writer', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const backup = a.backup();
    const phone = await world.device([a]);
    await phone.counters('n/').increment('sold');
    await phone.sync();
    const data = structuredClone(phone.storage.data);
    await phone.counters('n/').increment('sold');
    await phone.sync();
    await phone.close();
    const copy = await world.device([a], { storage: memoryStorage(data) });
    await copy.sync();
    world.server('a', backup, 2);
    await world.pass(2_000);
    await copy.sync();
    expect(copy.problems).toMatchObject([{ kind: 'lost', writes: [], error: { code: 'ERR_GONE' } }]);
  });

  test('and its original both count when they write under one number at servers that are apart', async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    const phone = await world.device([a]);
    await phone.sync();
    const copy = await world.device([b], { storage: memoryStorage(structuredClone(phone.storage.data)) });
    for (const round of [1, 10]) {
      for (const device of [phone, copy]) await device.counters('n/').increment('sold', round);
      for (const device of [phone, copy]) await device.sync();
      await world.exchange(a, b);
      await world.pass(1_000);
    }
    await world.compact([a, b]);
    expect([a.get('n/sold'), b.get('n/sold')]).toEqual(['22', '22']);
  });

  test("keeps its write when the original's later numbers are compacted first", async () => {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    const phone = await world.device([a]);
    await phone.sync();
    const copy = await world.device([b], { storage: memoryStorage(structuredClone(phone.storage.data)) });
    // Copies of a running device continue one writer.
    for (const { storage } of [phone, copy]) continueWriter(storage);
    for (const by of [1, 2]) await phone.counters('n/').increment('sold', by);
    await phone.sync();
    await world.pass(10 * MINUTE);
    await copy.counters('n/').increment('sold', 10);
    await copy.collection('n/').put('note', 'kept');
    await copy.sync();
    for (const device of [phone, copy]) await device.offline();
    for (let round = 0; round < 12; round++) await world.compact([a, b], 3 * MINUTE);
    for (const server of [a, b])
      expect([server.core.status.logSize, server.get('n/sold'), server.get('n/note')]).toEqual([0, '13', 'kept']);
  });
});

test('a full batch of a device replicates with its mark', async () => {
  const world = new World();
  const [a, b] = await world.cluster('a', 'b');
  const device = await world.device([a]);
  const notes = device.collection('k/');
  await device.batch(Array.from({ length: 128 }, (_, i) => notes.part.put(`${i}`.padStart(3, '0'), 'x'.repeat(8_187))));
  await notes.put('large', 'y'.repeat(1024 * 1024));
  await device.sync();
  await world.exchange(a, b);
  expect([device.problems, b.get('k/127').length, b.get('k/large').length]).toEqual([[], 8_187, 1024 * 1024]);
});

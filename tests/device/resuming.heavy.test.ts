import { describe, expect, test } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { seededRandom } from '../../src/base/random.js';
import { DAY, MINUTE, World } from './world.js';

const keyOf = (prefix, i) => `${prefix}${`${i}`.padStart(5, '0')}`;

function fill(server, prefix, count, letter = 'x', step = 1) {
  for (let i = 0; i < count; i += step) server.put(keyOf(prefix, i), letter.repeat(200));
}

function valuesOf(server, prefix) {
  const keys = [...server.core.reader.entries(null, Date.now())].map(({ key }) => key);
  const found = keys.filter((key) => key.startsWith(prefix) && server.get(key) !== undefined);
  return Object.fromEntries(found.map((key) => [key.slice(prefix.length), server.get(key)]));
}

const partialRows = (device, prefix) => device.collection(prefix).scan({ partial: true }).toArray();

/** Connects until this many changes have arrived, and returns them. */
async function visit(world, device, changesMax) {
  const arrived = [];
  device.net.drops = ({ changes = [] }) => {
    if (arrived.length >= changesMax) return true;
    arrived.push(...changes);
    return false;
  };
  device.net.up = true;
  device.core.wake();
  for (let ms = 0; ms < 2_000 && arrived.length < changesMax && !(ms > 10 && device.isSynced); ms++)
    await world.pass(1);
  await world.pass(3);
  await device.offline();
  device.net.drops = () => false;
  return arrived;
}

async function reopened(world, device, servers, options = {}) {
  await device.close();
  return world.device(servers, { storage: device.storage, follow: [], net: { up: false }, ...options });
}

describe('a new prefix', () => {
  async function begun(follow = ['job/']) {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    a.put('job/1', 'open');
    fill(a, 'part/', 4_000);
    await world.exchange(a, b);
    a.put('part/own/1', 'x');
    await world.exchange(a, b);
    const device = await world.device([a], { follow });
    await device.sync();
    await device.offline();
    await device.follow('part/');
    const first = await visit(world, device, 300);
    expect(device.isLoaded('part/')).toBe(false);
    return { world, a, b, device, first };
  }

  test('shows its first rows to partial reads only, and continues after a reload at another server', async () => {
    const { world, b, device, first } = await begun();
    expect((await partialRows(device, 'part/')).length).toBe(first.length);
    await expect(world.until(device.collection('part/').get('00000'))).rejects.toMatchObject({
      code: 'ERR_NOT_LOADED',
    });
    const again = await reopened(world, device, [b]);
    expect(again.status.download.keys).toBe(first.length);
    const rest = await visit(world, again, Infinity);
    expect(first.length + rest.length).toBe(4_001);
    expect([await again.values('part/'), again.status.download]).toEqual([valuesOf(b, 'part/'), null]);
  });

  test('gets the changes and deletes of the rows that have arrived, also without their tombstones', async () => {
    const { world, a, b, device } = await begun();
    for (const i of [1, 1_500]) {
      a.put(keyOf('part/', i), null);
      a.put(keyOf('part/', i + 1), 'new');
      a.put(`${keyOf('part/', i)}a`, 'added', { ttlMs: 100 * DAY });
    }
    await world.compact([a, b], 30 * DAY);
    const again = await reopened(world, device, [b]);
    await again.sync();
    expect(await again.values('part/')).toEqual(valuesOf(b, 'part/'));
  });

  test("keeps showing the device's own writes once they are accepted, and counts each once", async () => {
    const { world, a, device } = await begun();
    await device.collection('part/').put('zz', 'mine');
    for (const key of ['0', 'zzz']) await device.counters('part/').increment(key, 2);
    for (let round = 0; round < 2; round++) {
      await visit(world, device, 200);
      const counts = await device.counters('part/').getMany(['0', 'zzz'], { partial: true });
      expect([device.status.pending, device.isLoaded('part/')]).toEqual([0, false]);
      expect([await device.collection('part/').get('zz'), [...counts.values()]]).toEqual(['mine', [2, 2]]);
    }
    a.put('part/zz', null);
    await device.sync();
    expect(await device.values('part/')).toEqual(valuesOf(a, 'part/'));
  });

  test('reports a conflict on a key that it reaches only after several connections', async () => {
    const { world, a, b, device } = await begun();
    await device.collection('part/').put('zz', 'mine');
    await visit(world, device, 200);
    // A hello names only the latest keys.
    for (let i = 0; i < 300; i++) await device.collection('log/').put(`${i}`, 'x');
    await world.pass(1_000);
    b.put('part/zz', 'theirs');
    await world.exchange(a, b);
    const again = await reopened(world, device, [b]);
    await visit(world, again, 200);
    await again.sync();
    expect(again.problems).toMatchObject([{ kind: 'lost', writes: [{ key: 'part/zz' }] }]);
  });

  test('does not hide a loaded prefix within it, nor hold up a small new one', async () => {
    const { world, a, device } = await begun(['part/own/']);
    expect(await device.values('part/own/')).toEqual({ 1: 'x' });
    a.put('shift/1', 'early');
    await device.follow('shift/');
    await visit(world, device, 200);
    expect([await device.values('shift/'), device.isLoaded('part/')]).toEqual([{ 1: 'early' }, false]);
  });

  test.each(['unfollowed', 'denied'])('leaves no row behind when it is %s', async (how) => {
    const { a, device } = await begun();
    if (how === 'denied') a.grant = { ...a.grant, read: ['job/'] };
    else await device.unfollow('part/');
    await device.sync();
    await device.collection('job/').put('1', 'done');
    await device.sync();
    expect(await partialRows(device, 'part/')).toEqual([]);
    expect(JSON.stringify([...device.storage.data.pages])).not.toContain('xxx');
  });

  test('that does not fit leaves the storage to the outbox, and is not downloaded twice', async () => {
    const { world, a, device, first } = await begun();
    const { storage } = device;
    const { commit } = storage;
    const isTooLarge = ({ entry, pages }) => JSON.stringify([entry, pages]).includes('xxx');
    storage.commit = (change) =>
      isTooLarge(change) ? Promise.reject(new BaristaError('ERR_STORAGE', 'full')) : commit(change);
    let count = first.length;
    device.net.drops = ({ changes = [] }) => {
      count += changes.length;
      return false;
    };
    device.net.up = true;
    await world.pass(MINUTE);
    expect([device.status.error?.code, await partialRows(device, 'part/')]).toEqual(['ERR_STORAGE', []]);
    storage.commit = commit;
    await device.sync();
    expect([await device.values('part/'), count < 4_600]).toEqual([valuesOf(a, 'part/'), true]);
  });
});

describe('the changes of a loaded prefix', () => {
  async function away() {
    const world = new World();
    const [a, b] = await world.cluster('a', 'b');
    fill(a, 'c/', 6_000);
    await world.exchange(a, b);
    const device = await world.device([a], { follow: ['c/'] });
    await device.sync();
    await device.offline();
    return { world, a, b, device };
  }

  test('continue after each cut and reload, and show together', async () => {
    const { world, a, device: opened } = await away();
    // They are made in another order than that of their keys.
    for (let i = 5_990; i >= 0; i -= 10) a.put(keyOf('c/', i), 'y'.repeat(2_000));
    let device = opened;
    let count = 0;
    for (let visits = 0; (await device.collection('c/').get('00000'))[0] === 'x'; visits++) {
      expect([(await device.collection('c/').get('05990'))[0], visits < 20]).toEqual(['x', true]);
      count += (await visit(world, device, 40)).length;
      if (visits % 3 === 2) device = await reopened(world, device, [a]);
    }
    expect([await device.values('c/'), count]).toEqual([valuesOf(a, 'c/'), 600]);
  });

  test.each([3, 300])('are not continued at a server that lacks the %i that have arrived', async (count) => {
    const { world, a, b, device } = await away();
    // The digest of a state omits values that expire.
    for (let i = 0; i < 600; i++) a.put(`${keyOf('c/', i)}a`, 'y'.repeat(2_000), { ttlMs: DAY });
    await visit(world, device, count);
    const again = await reopened(world, device, [b]);
    await again.sync();
    expect(await again.values('c/')).toEqual(valuesOf(b, 'c/'));
  });

  test('report a conflict on a key that arrived before the cut', async () => {
    const { world, a, b, device } = await away();
    await device.collection('c/').put('00000', 'mine');
    await device.sync();
    await device.offline();
    await world.pass(1_000);
    fill(b, 'c/', 3_000, 'y');
    await world.exchange(a, b);
    await visit(world, device, 300);
    await device.sync();
    expect(device.problems).toMatchObject([{ kind: 'lost', writes: [{ key: 'c/00000' }] }]);
  });

  test('end although every visit would repeat the same deletes', async () => {
    const { world, a, b, device } = await away();
    for (let i = 0; i < 3_000; i++) a.put(keyOf('c/', i), null);
    await world.compact([a, b], DAY);
    const again = await reopened(world, device, [b]);
    for (let visits = 0; visits < 12; visits++) await visit(world, again, 300);
    expect(await again.values('c/')).toEqual(valuesOf(b, 'c/'));
  });
});

test.each([1, 2, 3, 4])('every loaded view is a state of a server, in random story %i', async (seed) => {
  const random = seededRandom(seed);
  const world = new World();
  const servers = await world.cluster('a', 'b');
  const PREFIXES = ['p/', 'p/1/', 'q/', 'r/'];
  const anyKey = () => `${'pqr'[random.below(3)]}/${random.below(3)}/${random.below(100)}`;
  const change = (server, count) => {
    for (let i = 0; i < count; i++) {
      const key = anyKey();
      const kind = random.below(4);
      server.put(key, kind === 0 ? null : `${random.below(1e6)}`.padEnd(400), kind === 1 ? { ttlMs: 900 * DAY } : {});
    }
  };
  change(servers[0], 900);
  let at = servers[0];
  let device = await world.device([at], { follow: ['q/'], net: { up: false } });
  let states = 0;
  for (let step = 0; step < 60; step++) {
    const act = random.below(10);
    if (act < 2) change(servers[random.below(2)], 1 + random.below(200));
    else if (act === 2) await world.exchange(...servers);
    else if (act === 3) await world.compact(servers);
    else if (act < 6) await device[act === 4 || random.below(2) ? 'follow' : 'unfollow'](PREFIXES[random.below(4)]);
    else if (act < 8) {
      at = servers[random.below(2)];
      device = await reopened(world, device, [at]);
    } else await device.collection('').put(anyKey(), `${step}`);
    const { version } = device.core.meta;
    await visit(world, device, 1 + random.below(80));
    if (device.core.meta.version === version || device.status.pending > 0) continue;
    states += 1;
    for (const prefix of PREFIXES) {
      const rows = Object.fromEntries((await partialRows(device, prefix)).map(({ key, value }) => [key, value]));
      if (device.isLoaded(prefix)) expect(rows).toEqual(valuesOf(at, prefix));
      else expect(valuesOf(at, prefix)).toMatchObject(rows);
    }
  }
  expect(states).toBeGreaterThan(5);
});

test('the time of the last sync stands still while a device is behind, and survives a reload', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  fill(a, 'part/', 1_000);
  const device = await world.device([a], { net: { up: false } });
  await visit(world, device, 100);
  expect(device.status.syncedAt).toBeNull();
  await device.sync();
  await world.pass(62 * MINUTE);
  const { syncedAt } = device.status;
  expect(Date.now() - syncedAt).toBeLessThan(MINUTE);
  await device.offline();
  await world.pass(MINUTE);
  // Another tab sees what a crash would leave.
  const other = await world.device([], { storage: device.storage, leads: false });
  expect(syncedAt - other.status.syncedAt).toBeLessThan(6 * MINUTE);
  fill(a, 'part/', 1_000, 'y');
  const again = await reopened(world, device, [a]);
  await visit(world, again, 100);
  expect(again.status.syncedAt).toBe(syncedAt);
});

test('a device does not download the values that it has put, unless they have changed', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  const device = await world.device([a]);
  await device.sync();
  await device.offline();
  const all = device.collection('');
  for (let i = 0; i < 500; i++) await all.put(keyOf('sale/', i), `mine ${i}`.padEnd(500), i % 2 ? { ttlMs: DAY } : {});
  await all.putIfAbsent('taken', 'mine');
  await world.pass(1_000);
  a.put('taken', 'theirs');
  a.put('sale/00007', 'later');
  const received = [];
  device.net.drops = ({ changes = [] }) => void received.push(...changes);
  await device.sync();
  expect(await device.values('sale/')).toEqual(valuesOf(a, 'sale/'));
  expect(await all.getMany(['taken', 'sale/00007'])).toEqual(
    new Map([
      ['taken', 'theirs'],
      ['sale/00007', 'later'],
    ]),
  );
  expect(JSON.stringify(received)).not.toContain('mine');
});

import { describe, expect, test } from 'vitest';
import { EARLIEST_CLOCK_MS } from '../../src/base/limits.js';
import { memoryStorage } from './memory-storage.js';
import { DAY, MINUTE, World } from './world.js';

const HOUR = 60 * MINUTE;
const CART = { ttlMs: 30 * MINUTE };

/** Replicas with the settings of servers. `errors` are those of their clocks at the start. */
async function shop(errors, limits = {}) {
  const world = new World({ limits, core: { steady: () => performance.now(), earliestMs: EARLIEST_CLOCK_MS } });
  const servers = errors.map((errorMs, i) => Object.assign(world.server('abc'[i]), { errorMs }));
  await world.exchange(...servers);
  return { world, servers };
}

describe('a device that is offline', () => {
  async function tablet(errorMs) {
    const { world, servers } = await shop([0]);
    servers[0].put('cart', 'tea', CART);
    world.setDeviceClocks(errorMs);
    const device = await world.device(servers);
    await device.sync();
    await device.offline();
    const open = (leads) =>
      world.device(servers, { storage: memoryStorage(device.storage.data), net: { up: false }, leads });
    const expectOnTime = async (...tabs) => {
      await world.pass(29 * MINUTE);
      for (const tab of tabs) expect(await tab.values()).toEqual({ cart: 'tea' });
      await world.pass(2 * MINUTE);
      for (const tab of tabs) expect(await tab.values()).toEqual({});
    };
    return { world, servers, device, open, expectOnTime };
  }

  describe.each([
    ['a slow clock is set right', -HOUR, [0]],
    ['a slow clock is set right to the minute', -HOUR, [-20_000]],
    ['a fast clock is set right', HOUR, [0]],
    ['a right clock is set back', 0, [-DAY]],
    ['a right clock is set back, and right again', 0, [-DAY, 0]],
    ['a right clock is set ahead, and right again', 0, [DAY, 0]],
  ])('expires a value on time after %s', (_, errorMs, steps) => {
    async function step(world, ...tabs) {
      for (const to of steps) {
        for (const tab of tabs) await tab.values();
        await world.pass(5);
        world.setDeviceClocks(to);
      }
    }

    test('while it stays open', async () => {
      const { world, device, expectOnTime } = await tablet(errorMs);
      await step(world, device);
      await expectOnTime(device);
    });

    test('when it is opened again', async () => {
      const { world, device, open, expectOnTime } = await tablet(errorMs);
      await step(world, device);
      await device.close();
      await expectOnTime(await open(true));
    });

    test.each([true, false])('in every tab, also one that has yet to read its clock: %s', async (isIdle) => {
      const { world, device, open, expectOnTime } = await tablet(errorMs);
      const other = await open(false);
      device.core.subscribe(({ kind }) => kind === 'stored' && other.core.refresh(() => undefined));
      await step(world, ...(isIdle ? [device] : [other, device]));
      await Promise.all((isIdle ? [device] : [other, device]).map((tab) => tab.values()));
      await world.pass(5);
      await expectOnTime(device, other, await open(false));
    });
  });

  test('expires a value during a sleep, in which the monotonic clock stops', async () => {
    const { world, device } = await tablet(-HOUR);
    world.jump(8 * HOUR);
    expect(await device.values()).toEqual({});
  });

  test('dates a write rightly after its clock was set right', async () => {
    const { world, servers, device } = await tablet(-HOUR);
    world.setDeviceClocks(0);
    await device.collection('').put('note', 'earlier');
    await world.pass(10 * MINUTE);
    servers[0].put('note', 'later');
    await world.pass(2 * HOUR);
    await device.sync();
    expect([servers[0].get('note'), servers[0].losers()]).toEqual(['later', ['earlier']]);
  });

  test('stores the offset of a connection that brings no change', async () => {
    const { world, device, open, expectOnTime } = await tablet(0);
    await device.close();
    world.setDeviceClocks(HOUR);
    const connected = await open(true);
    await connected.sync();
    await connected.close();
    await expectOnTime(await open(true));
  });
});

test('a connected device asks for the time after its clock steps ahead', async () => {
  const { world, servers } = await shop([0]);
  servers[0].put('cart', 'tea', CART);
  const device = await world.device(servers);
  await device.sync();
  world.setDeviceClocks(HOUR);
  await device.values();
  await world.pass(100);
  expect(await device.values()).toEqual({ cart: 'tea' });
});

describe.each([-400 * DAY, -HOUR, HOUR, 30 * DAY, 500 * DAY])(
  'a server whose clock is outvoted, by %i ms,',
  (errorMs) => {
    test('lets a device expire values on time', async () => {
      const { world, servers } = await shop([errorMs, 0, 0]);
      const device = await world.device([servers[0]]);
      servers[1].put('cart', 'tea', CART);
      await device.collection('').put('own', 'cake', CART);
      await device.sync();
      await world.exchange(...servers);
      await world.pass(29 * MINUTE);
      expect([await device.values(), device.problems]).toEqual([{ cart: 'tea', own: 'cake' }, []]);
      await world.pass(2 * MINUTE);
      expect(await device.values()).toEqual({});
    });

    test('lets the later put win', async () => {
      const { world, servers } = await shop([errorMs, 0, 0]);
      await expectLaterWins(world, servers);
    });
  },
);

/** A device puts one key before a replica does, and one after. It connects when `meanwhile` has ended. */
async function expectLaterWins(world, servers, meanwhile = () => world.pass(MINUTE)) {
  const device = await world.device([servers[0]]);
  await device.sync();
  await device.offline();
  await world.pass(MINUTE);
  await device.collection('').put('first', 'device');
  await world.pass(MINUTE);
  for (const key of ['first', 'second']) servers[1].put(key, 'replica');
  await world.pass(MINUTE);
  await device.collection('').put('second', 'device');
  await meanwhile();
  await world.exchange(...servers);
  await device.sync();
  await world.exchange(...servers);
  expect(await device.values()).toMatchObject({ first: 'replica', second: 'device' });
  for (const server of servers) expect([server.get('first'), server.get('second')]).toEqual(['replica', 'device']);
}

describe('when accept times are ahead', () => {
  /** The clock of the last server is fast for one write. */
  async function pullAhead(world, servers, ms) {
    const fast = servers.at(-1);
    fast.errorMs = ms;
    fast.put('fast', 'write');
    fast.errorMs = 0;
    await world.exchange(...servers);
    expect(servers[0].core.reading(Date.now()) - servers[0].core.timeOfDay(Date.now())).toBeGreaterThan(ms * 2_000);
  }

  test('a device expires values on time', async () => {
    const { world, servers } = await shop([0, 0, 0]);
    await pullAhead(world, servers, 30 * DAY);
    servers[0].put('cart', 'tea', CART);
    const device = await world.device(servers);
    await device.sync();
    await world.pass(29 * MINUTE);
    expect((await device.values()).cart).toBe('tea');
    await world.pass(2 * MINUTE);
    expect((await device.values()).cart).toBeUndefined();
  });

  describe.each([false, true])('the later put wins (compacted: %s)', (compacts) => {
    test.each([
      ['while they stay ahead', 30 * DAY, (world) => world.pass(HOUR)],
      ['after the time of day has caught up', HOUR, (world) => world.pass(DAY)],
      ['after the machines were suspended', 30 * DAY, (world) => world.jump(10 * DAY)],
      ['after they have jumped', 0, (world, servers) => pullAhead(world, servers, 30 * DAY)],
    ])('%s', async (_, aheadMs, meanwhile) => {
      const { world, servers } = await shop([0, 0, 0]);
      if (aheadMs > 0) await pullAhead(world, servers, aheadMs);
      await expectLaterWins(world, servers, async () => {
        await meanwhile(world, servers);
        if (!compacts) return;
        for (let round = 0; round < 3; round++) {
          await world.exchange(...servers);
          await world.pass(15 * MINUTE);
          for (const server of servers) server.compact();
        }
        expect(servers[0].core.status.logSize).toBe(0);
      });
    });
  });
});

test('a value that a fast server hid reappears on its devices when its clock is set right', async () => {
  const { world, servers } = await shop([0]);
  const [a] = servers;
  // So many keys make the device write its pages, from which it drops expired entries.
  for (let i = 0; i < 2_100; i++) a.put(`other/${i}`, '');
  a.put('cart', 'tea', CART);
  a.compact();
  a.errorMs = HOUR;
  const device = await world.device(servers);
  await device.sync();
  expect([a.get('cart'), (await device.values()).cart]).toEqual([undefined, undefined]);
  a.errorMs = 0;
  await world.pass(20_000);
  expect([a.get('cart'), (await device.values()).cart]).toEqual(['tea', 'tea']);
});

test('at a server that has never known the time, only a time to live waits', async () => {
  const { world, servers } = await shop([-20_000 * DAY]);
  const [a] = servers;
  a.put('menu', 'tea');
  const device = await world.device(servers);
  await world.pass(100);
  await device.collection('').put('menu', 'coffee');
  await device.collection('').put('note', 'device', { ttlMs: HOUR });
  await world.pass(10 * MINUTE);
  expect([a.get('menu'), await device.values(), device.problems]).toEqual([
    'coffee',
    { menu: 'coffee', note: 'device' },
    [],
  ]);
  expect(device.status).toMatchObject({ pending: 1, error: { code: 'ERR_CLOCK_DRIFT' } });
  a.errorMs = 0;
  await world.pass(MINUTE);
  expect([a.get('note'), device.status.pending, device.problems]).toEqual(['device', 0, []]);
  expect(device.net.sent.findLast(({ type }) => type === 'push').writes[0].made).toBe(20_000 * DAY + 120);
});

import { describe, expect, test } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { SEEN_MAX } from '../../src/device/protocol/limits.js';
import { memoryStorage } from './memory-storage.js';
import { DAY, World } from './world.js';

async function cafe(ids = ['a', 'b'], options = {}) {
  const world = new World(options);
  const servers = await world.cluster(...ids);
  servers[0].put('note', 'Sunday');
  await world.exchange(...servers);
  const ana = await world.device([servers[0]]);
  const ben = await world.device([servers.at(-1)], { user: 'ben' });
  for (const device of [ana, ben]) {
    await device.sync();
    await device.offline();
  }
  const write = async (device, value) => {
    world.jump(DAY);
    await (value === null ? device.collection('').delete('note') : device.collection('').put('note', value));
  };
  return { world, servers, ana, ben, write };
}

const ORDERS = [
  ['in order', false],
  ['in reverse', true],
];
const PLACES = [
  ['one server', ['a'], false],
  ['one server that compacts in between', ['a'], true],
  ['two servers that are apart', ['a', 'b'], false],
];

describe.each(PLACES)("of Monday's and Tuesday's write, at %s,", (_, ids, compacts) => {
  describe.each(ORDERS)('arriving %s,', (_, isReversed) => {
    test.each([
      ['Monday', 'Tuesday'],
      ['Monday', null],
      [null, 'Tuesday'],
    ])('the later one wins (%s, %s), and the other is a conflict', async (monday, tuesday) => {
      const { world, servers, ana, ben, write } = await cafe(ids, { limits: { aloneWritesMax: 0 } });
      await write(ana, monday);
      await write(ben, tuesday);
      for (const device of isReversed ? [ben, ana] : [ana, ben]) {
        world.jump(DAY);
        await device.sync();
        if (compacts) await world.compact(servers);
      }
      // An overwritten delete has no value to restore, and is listed only while it is in the log.
      const losers = monday === null ? expect.toBeOneOf([[], ['delete']]) : [monday];
      for (const pass of [() => world.exchange(...servers), () => world.compact(servers)]) {
        await pass();
        for (const server of servers)
          expect([server.get('note'), server.losers()]).toEqual([tuesday ?? undefined, losers]);
        for (const device of [ana, ben]) await device.sync();
        for (const device of [ana, ben]) expect((await device.values()).note).toBe(tuesday ?? undefined);
        expect(ben.problems).toEqual([]);
        if (monday !== null)
          expect(ana.problems).toMatchObject([{ kind: 'lost', writes: [{ key: 'note', value: monday }] }]);
      }
    });
  });
});

test('a loser stays overruled when the winner is compacted before it', async () => {
  const { world, servers, ana, write } = await cafe();
  const [a, b] = servers;
  await write(ana, 'Monday');
  world.jump(DAY);
  b.put('note', 'Tuesday');
  world.jump(DAY);
  await ana.sync();
  await world.compact(servers, 1_000);
  for (let i = 0; i < 3; i++) {
    expect([a.get('note'), b.get('note'), a.losers()]).toEqual(['Tuesday', 'Tuesday', ['Monday']]);
    await world.compact(servers, 11 * 60_000);
  }
  expect(a.core.status.logSize).toBe(0);
});

test('a write over a value that the device had is no conflict, even with a clock that is years behind', async () => {
  const { world, servers, ana } = await cafe(['a']);
  await ana.sync();
  servers[0].put('note', 'Monday');
  await world.pass(10);
  await ana.offline();
  world.jump(-3_000 * DAY);
  await ana.collection('').put('note', 'Tuesday');
  world.jump(3_001 * DAY);
  await ana.sync();
  expect([servers[0].get('note'), servers[0].losers()]).toEqual(['Tuesday', []]);
});

test.each([
  ['before', (ana, ben) => [ana, ben]],
  ['after', (ana, ben) => [ben, ana]],
])('a write made under a clock that is ahead loses to a later one, arriving %s it', async (_, inOrder) => {
  const { world, servers, ana, ben, write } = await cafe(['a']);
  world.jump(3_000 * DAY);
  await ana.collection('').put('note', 'future');
  world.jump(-3_000 * DAY);
  await write(ben, 'Monday');
  world.jump(DAY);
  for (const device of inOrder(ana, ben)) await device.sync();
  expect([servers[0].get('note'), servers[0].losers()]).toEqual(['Monday', ['future']]);
});

test('a key that was deleted without a trace stays deleted', async () => {
  const { world, servers, ana, write } = await cafe(['a'], { limits: { aloneWritesMax: 0, tombstonesMax: 0 } });
  await write(ana, 'Monday');
  world.jump(DAY);
  servers[0].put('note', null);
  await world.compact(servers);
  expect(servers[0].core.status.counts.tombstones).toBe(0);
  await ana.sync();
  expect([servers[0].get('note'), await ana.values()]).toEqual([undefined, {}]);
  expect(ana.problems).toMatchObject([{ kind: 'lost', writes: [{ value: 'Monday' }] }]);
});

test('retrying a lost write restores it, and dismisses its conflict everywhere', async () => {
  const { world, servers, ana, ben, write } = await cafe();
  await write(ana, 'Monday');
  await write(ben, 'Tuesday');
  for (const device of [ana, ben]) await device.sync();
  await world.exchange(...servers);
  await ana.sync();
  expect(await world.until(ben.collection('').conflicts())).toMatchObject([
    { key: 'note', lostBy: 'ana', wonBy: 'ben' },
  ]);
  const [problem] = ana.problems;
  await Promise.all([problem.retry(), problem.retry()]);
  await ana.sync();
  await world.exchange(...servers);
  expect([ana.problems, servers[1].get('note'), servers[1].losers()]).toEqual([[], 'Monday', []]);
});

test('a restored put has its time to live again, as in a session', async () => {
  const { world, servers, ana, ben, write } = await cafe(['a']);
  await ana.collection('').put('note', 'Monday', { ttlMs: DAY });
  await write(ben, 'Tuesday');
  for (const device of [ben, ana]) await device.sync();
  await ana.problems[0].retry();
  await ana.sync();
  expect(servers[0].get('note')).toBe('Monday');
  world.jump(2 * DAY);
  expect(servers[0].get('note')).toBeUndefined();
});

test('a device that may not read a key learns that its write lost, but not to whom', async () => {
  const { servers, ana, ben, write } = await cafe(['a']);
  await write(ana, 'Monday');
  await write(ben, 'Tuesday');
  await ben.sync();
  servers[0].grant.read = [];
  await ana.sync();
  expect(ana.problems).toMatchObject([{ kind: 'lost', wonBy: null, writes: [{ value: 'Monday' }] }]);
});

test.each(['in the log', 'compacted'])(
  'a device learns of a loss that is %s, although its user has lost the key while it was offline',
  async (where) => {
    const { world, servers, ana, ben, write } = await cafe(['a'], { limits: { aloneWritesMax: 0 } });
    await write(ana, 'Monday');
    await write(ben, 'Tuesday');
    await ana.sync();
    await ana.offline();
    await ben.sync();
    if (where === 'compacted') await world.compact(servers);
    servers[0].grant.read = [];
    await ana.sync();
    await ana.sync();
    expect(ana.problems).toMatchObject([{ kind: 'lost', wonBy: null }]);
  },
);

test('offline patches of different fields both apply, and those of one field conflict', async () => {
  const { world, servers, ana, ben } = await cafe(['a']);
  await ana.collection('order/', json()).merge('1', { drink: 'tea', table: 4 });
  world.jump(DAY);
  await ben.collection('order/', json()).merge('1', { drink: 'wine', paid: true });
  for (const device of [ana, ben, ana]) await device.sync();
  expect(JSON.parse(servers[0].get('order/1'))).toEqual({ drink: 'wine', table: 4, paid: true });
  expect(ana.problems).toMatchObject([{ kind: 'lost', wonBy: 'ben' }]);
});

describe('a put that arrives late from a replica with a slower clock', () => {
  /** The late put is stamped before `first`, which Ana receives. She then writes offline, and never sees the late put. */
  async function overwrittenUnseen({ first, meanwhile = () => undefined }, compacts) {
    const { world, servers, ana, ben } = await cafe(['a', 'b'], { limits: { aloneWritesMax: 0 } });
    const [a, b] = servers;
    world.jump(1_000);
    await ben.collection('').put('note', 'Ben');
    world.jump(10_000);
    await first(a, async () => {
      world.servers.set('http://b', a);
      await ben.sync();
    });
    world.jump(-5_000);
    b.put('note', 'late');
    world.jump(6_000);
    await ana.sync();
    await ana.offline();
    await meanwhile(a);
    await world.exchange(a, b);
    if (compacts) await world.compact(servers);
    world.jump(1_000);
    await ana.collection('').put('note', 'Ana');
    await ana.sync();
    return { world, servers };
  }

  const append = (server) => server.apply('note', { kind: 'append', bytes: new Uint8Array([33]) });
  const FIRSTS = [
    ['a put that it overrules', { first: (_, syncBen) => syncBen() }],
    ['a put that is pruned', { first: (a) => a.put('note', 'one'), meanwhile: (a) => a.put('note', 'two') }],
    ['an append', { first: append }],
  ];

  describe.each([
    ['in the log', false],
    ['compacted', true],
  ])('and is %s', (_, compacts) => {
    test.each(FIRSTS)('is a conflict, although the winner had %s with a later stamp', async (_, steps) => {
      const { world, servers } = await overwrittenUnseen(steps, compacts);
      for (const pass of [() => world.exchange(...servers), () => world.compact(servers)]) {
        await pass();
        for (const server of servers) {
          expect(server.get('note')).toBe('Ana');
          expect(server.losers()).toContain('late');
        }
      }
    });
  });
});

test('a put is no conflict if the winner had a second copy of it', async () => {
  const { world, servers, ana, ben, write } = await cafe();
  const [a, b] = servers;
  await write(ben, 'Monday');
  ben.net.drops = ({ type }) => type !== 'welcome';
  ben.net.up = true;
  ben.core.wake();
  await world.pass(100);
  await ben.offline();
  ben.net.drops = () => false;
  world.servers.set('http://b', a);
  for (const device of [ben, ana]) await device.sync();
  await ana.offline();
  expect([a.get('note'), b.get('note')]).toEqual(['Monday', 'Monday']);
  await world.exchange(a, b);
  await write(ana, 'Tuesday');
  await ana.sync();
  expect([a.get('note'), a.losers()]).toEqual(['Tuesday', []]);
});

test('a put over the value of any of more origins than a write names is no conflict', async () => {
  const world = new World();
  const servers = Array.from({ length: SEEN_MAX + 2 }, (_, i) => world.server(`r${i}`));
  const [a] = servers;
  for (const server of servers) {
    await world.pass(5);
    server.put(server.id, 'old');
    if (server !== a) await a.pull(server);
  }
  for (const server of servers.slice(1)) await server.pull(a);
  await world.exchange(...servers);
  const ana = await world.device([a]);
  await ana.sync();
  for (const { id } of servers) await ana.collection('').put(id, 'new');
  await ana.sync();
  const pushed = ana.net.sent.flatMap(({ writes = [] }) => writes);
  expect([a.get('r1'), a.losers(), pushed[0].seen.length]).toEqual(['new', [], SEEN_MAX]);
});

test.each([0, 1])(
  'of two puts by a device and its copy at servers that are apart, the later wins: %i',
  async (busier) => {
    const { world, servers, ana } = await cafe();
    const storage = memoryStorage(structuredClone(ana.storage.data));
    const devices = [ana, await world.device([servers[1]], { storage })];
    await devices[busier].collection('').put('other', 'one more write');
    for (const [i, device] of devices.entries()) {
      world.jump(1_000);
      await device.collection('').put('note', `put ${i}`);
      await device.sync();
    }
    await world.exchange(...servers);
    for (const server of servers) expect([server.get('note'), server.losers()]).toEqual(['put 1', ['put 0']]);
    for (const device of devices) await device.sync();
    expect(devices.map(({ problems }) => problems.map(({ writes }) => writes[0].value))).toEqual([['put 0'], []]);
  },
);

describe.each([
  ['its own server', 0],
  ['another server', 1],
])('if only %s has compacted, an offline put', (_, at) => {
  const seed = { kind: 'putIfAbsent', value: new TextEncoder().encode('1'), ttlMs: 1_000 };
  test.each([
    ['wins against a later operation without effect', [{ kind: 'setRemove', member: 'old' }], 'Monday'],
    ['loses to a later counter that has expired', [seed, { kind: 'increment', by: 1 }], undefined],
  ])('%s', async (_, operations, value) => {
    const { world, servers, ana } = await cafe();
    await ana.collection('').put('new', 'Monday');
    world.jump(DAY);
    for (const operation of operations) servers[0].apply('new', operation);
    for (const step of [0, DAY, 5_000, 5_000]) {
      world.jump(step);
      await world.exchange(...servers);
      servers[at].compact();
    }
    expect([servers[at].core.status.logSize, servers[1 - at].core.status.logSize > 0]).toEqual([0, true]);
    await ana.sync();
    await world.exchange(...servers);
    expect(servers.map((server) => server.get('new'))).toEqual([value, value]);
    expect(ana.problems).toHaveLength(value === undefined ? 1 : 0);
  });
});

test.each([
  ['after it has learned of the loss', true, ['{"price":2}', '{"name":"Mocha"}']],
  ['before that', false, ['{"name":"Mocha"}']],
])('a lost edit stays listed only if its device makes a losing put %s', async (_, syncsBetween, losers) => {
  const { world, servers, ana } = await cafe(['a']);
  const [server] = servers;
  const menu = ana.collection('', json());
  const inOffice = (document) => {
    world.jump(DAY);
    server.put('item', JSON.stringify(document));
    world.jump(DAY);
  };
  inOffice({ name: 'Latte', price: 1 });
  await ana.sync().then(ana.offline);

  await menu.merge('item', { price: 2 });
  inOffice({ name: 'Latte', price: 3 });
  if (syncsBetween) await ana.sync().then(ana.offline);
  world.jump(DAY);
  await menu.put('item', { name: 'Mocha' });
  inOffice({ name: 'Latte', price: 4 });
  await ana.sync();

  expect(server.get('item')).toBe('{"name":"Latte","price":4}');
  expect(server.losers()).toEqual(losers);
  await world.compact(servers);
  expect(server.losers()).toEqual(losers);
});

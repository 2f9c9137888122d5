import { describe, expect, test } from 'vitest';
import { pickOf, seededRandom } from '../../src/base/random.js';
import { kvOperationCodec } from '../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../src/kv/storage/memory.js';
import { append, DELETE, increment, patch, put, setAdd, setRemove } from '../kv/core/sites.js';
import { searchLength } from '../support/length.js';
import { memoryStorage } from './memory-storage.js';
import { World } from './world.js';

/* The work of a write, counted after few and after many writes on its key. `npm run bench -- one-key` has the times. */

const COUNTED = 3;

/** Counts how often a write is read from a history. */
class MeteredStorage extends MemoryStorage {
  reads = 0;
  isCounting = false;

  history(key) {
    const get = (writes, name) => {
      if (typeof name === 'string' && /^\d/.test(name)) this.reads += 1;
      return writes[name];
    };
    return this.isCounting ? new Proxy(super.history(key), { get }) : super.history(key);
  }
}

const merge = (value, procedure) => ({ ...put(value), kind: 'merge', procedure, expects: null });
const KINDS = {
  put: (i) => put(`${i}`),
  delete: () => DELETE,
  putIfAbsent: () => ({ ...put('seed'), kind: 'putIfAbsent' }),
  increment: () => increment(1),
  append: () => append('x'),
  'set change': (i) => (i % 3 === 2 ? setRemove : setAdd)(`${i % 20}`),
  patch: (i) => patch({ [`f${i % 20}`]: i }),
  merge: (i) => merge(`${i}`, 'highest@1'),
};

function partOfDevice({ key, operation: { value, bytes = value, expects: _, ...rest } }) {
  return { key, ...rest, ...(bytes && { value: new TextDecoder().decode(bytes) }) };
}

/** Two replicas, and writers of one kind of write at the first. */
async function shopOf(kind, isBatch) {
  const world = new World({ limits: { aloneWritesMax: 1e6 } });
  const [a, b] = ['a', 'b'].map((id) => world.server(id, new MeteredStorage(kvOperationCodec)));
  if (kind === 'patch') b.put('hot', '{}');
  await world.exchange(a, b);

  let written = 0;
  const nextParts = () => {
    const hot = { key: 'hot', operation: KINDS[kind](++written) };
    // The order is never overwritten, so no part of its batch can be pruned.
    return isBatch ? [hot, { key: `order/${written}`, operation: put('espresso') }] : [hot];
  };
  return {
    world,
    a,
    open: async (options) => {
      const device = await world.device([a], options);
      if (device.net.up) await device.sync();
      return device;
    },
    bySessions: (count, clientOf) => {
      for (let i = 0; i < count; i++) {
        const parts = nextParts();
        const request = { client: clientOf(written), clientTime: written, after: 0, needs: null };
        expect(a.driver.accept({ ...request, ...(isBatch ? { parts } : parts[0]) })).toBeNull();
      }
    },
    byDevice: (count, device) =>
      Promise.all(Array.from({ length: count }, () => device.batch(nextParts().map(partOfDevice)))),
    /** The reads of each replica for each of the `steps` calls of `step`. */
    workOf: async (steps, step) => {
      await b.pull(a);
      for (const { storage } of [a, b]) Object.assign(storage, { reads: 0, isCounting: true });
      for (let i = 0; i < steps; i++) {
        await step();
        await b.pull(a);
      }
      for (const { storage } of [a, b]) storage.isCounting = false;
      expect(b.get('hot')).toBe(a.get('hot'));
      return [a, b].map(({ storage }) => storage.reads / steps);
    },
  };
}

async function ofSessions({ bySessions, workOf }, count, clientOf, steps = COUNTED) {
  bySessions(count, clientOf);
  await workOf(1, () => bySessions(1, clientOf));
  return workOf(steps, () => bySessions(1, clientOf));
}

async function ofDevice({ byDevice, workOf }, device) {
  const write = () => byDevice(1, device).then(device.sync);
  await device.sync();
  await workOf(2, write);
  return workOf(COUNTED, write);
}

async function ofBacklog({ world, workOf }, count, device) {
  world.jump(1_000);
  return (await workOf(1, device.sync)).map((reads) => reads / count);
}

/** Each returns the work of a write at both replicas, on a key with `count` writes. */
const WRITERS = {
  'one session': (shop, count) => ofSessions(shop, count, () => 'till'),
  // Their puts inherit up to 32 predecessors and then start over, so a whole cycle is counted.
  'three sessions': (shop, count) => ofSessions(shop, count, (i) => `till ${i % 3}`, 3 * 33),
  'a session for each write': (shop, count) => ofSessions(shop, count, (i) => `request ${i}`),
  'a device': async (shop, count) => {
    const device = await shop.open();
    await shop.byDevice(count, device);
    return ofDevice(shop, device);
  },
  'a device after a session, while another follows': async (shop, count) => {
    shop.bySessions(count, () => 'till');
    await shop.open();
    return ofDevice(shop, await shop.open());
  },
  'a backlog': async (shop, count) => {
    const device = await shop.open();
    await device.offline();
    await shop.byDevice(count, device);
    return ofBacklog(shop, count, device);
  },
  'the backlog of a reopened device': async (shop, count) => {
    const first = await shop.open();
    await first.offline();
    await shop.byDevice(count / 2, first);
    await first.close();
    shop.world.jump(1_000);
    const device = await shop.open({ storage: memoryStorage(first.storage.data), net: { up: false } });
    await shop.byDevice(count / 2, device);
    return ofBacklog(shop, count, device);
  },
  'a backlog, amid which a session has written': async (shop, count) => {
    const device = await shop.open();
    await device.offline();
    await shop.byDevice(count / 2, device);
    shop.world.jump(1_000);
    shop.bySessions(1, () => 'office');
    shop.world.jump(1_000);
    await shop.byDevice(count / 2, device);
    return ofBacklog(shop, count, device);
  },
};

describe.each(Object.keys(WRITERS))('the work of a write does not grow with its history: %s', (writer) => {
  const cases = Object.keys(KINDS).flatMap((kind) => ['alone', 'in a batch'].map((form) => [kind, form]));

  test.each(cases)('%s, %s', async (kind, form) => {
    // A patch is judged together with the 256 before it.
    const count = kind === 'patch' ? 280 : 130;
    const few = await WRITERS[writer](await shopOf(kind, form !== 'alone'), count);
    const many = await WRITERS[writer](await shopOf(kind, form !== 'alone'), 3 * count);
    expect(many[0], 'accepting').toBeLessThan(1.5 * few[0]);
    expect(many[1], 'receiving').toBeLessThan(1.5 * few[1]);
  });
});

test('the batches of devices have the same results and conflicts with indexes as with scans of whole histories', async () => {
  const document = (i) => put(`{"f${i % 2}":${i}}`);
  const field = (i) => patch({ [`f${i % 2}`]: i });
  const LOADS = [
    [KINDS.put, KINDS.put, KINDS.put, KINDS.delete],
    [KINDS.put, KINDS.put, KINDS.increment],
    [document, field, field],
  ];

  const play = async (seed, longWritesMin) => {
    const random = seededRandom(seed);
    const world = new World({ limits: { longWritesMin, clientTimesMax: 1 } });
    const servers = await world.cluster('a', 'b');
    const open = (at, storage) => world.device([servers[at % 2]], { storage, net: { up: false } });
    const devices = [await open(0), await open(1), await open(2)];
    const shown = [];
    for (let step = 0; step < 50; step++) {
      world.jump(1_000);
      const at = random.below(devices.length);
      const kind = pickOf(LOADS[seed % LOADS.length], random);
      const dice = random.below(20);
      if (dice < 8) {
        for (let i = 10 * step + random.below(4); i >= 10 * step; i--) {
          const hot = partOfDevice({ key: 'hot', operation: kind(i) });
          await devices[at].batch([hot, { key: `order/${i}`, kind: 'delete' }]);
        }
      } else if (dice < 14) await devices[at].sync().then(devices[at].offline);
      else if (dice < 15) servers[at % 2].apply('hot', kind(10 * step));
      else if (dice < 18) await world.exchange(...servers);
      else if (dice < 19) await world.compact(servers);
      else {
        await devices[at].close();
        devices[at] = await open(at, memoryStorage(devices[at].storage.data));
      }
      shown.push(servers.map((server) => ({ value: server.get('hot'), lost: server.losers() })));
    }
    for (const device of devices) await device.close();
    return shown;
  };

  let conflicts = 0;
  for (let seed = 0; seed < searchLength('SEEDS', 12, 300); seed++) {
    const scanned = await play(seed, Number.POSITIVE_INFINITY);
    expect(await play(seed, 2), `seed ${seed}`).toEqual(scanned);
    conflicts += scanned.at(-1)[0].lost.length;
  }
  expect(conflicts).toBeGreaterThan(0);
}, 1_800_000);

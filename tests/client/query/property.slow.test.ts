import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { keyOf, listingOf, rankOf, resorted } from '../../../src/client/query/order.js';
import { Queries } from '../../../src/client/query/queries.js';
import { json } from '../../../src/client/session/json-codec.js';
import { LocalRoute } from '../../../src/client/session/local-route.js';
import { openSession } from '../../../src/client/session/open-session.js';
import { withAnswers } from '../../../src/kv/core/messages/calls.js';
import { ReplicaSource } from '../../../src/server/query-source.js';
import { World } from '../../device/world.js';
import { isLong } from '../../support/length.js';
import { compare, declareIndexes, KEYS, key, naive, query, value } from './naive.js';

const numRuns = isLong ? 400 : 40;
/** The long run computes for over a minute on an idle core, and shares that core with other suites. */
const PATIENT = { timeout: 1_800_000 };
const ignore = () => undefined;

test('index values are ordered by kind, and then by number, code point or element', async () => {
  const { any } = fc.letrec((tie) => ({
    any: fc.oneof(
      { maxDepth: 2 },
      fc.double({ noNaN: true }),
      fc.constantFrom(null, true, false, 0, -0),
      fc.string({ unit: fc.constantFrom('\0', '\x01', '\x02', 'a', 'f', '\uffff', '😀'), maxLength: 3 }),
      fc.array(tie('any'), { maxLength: 3 }),
    ),
  }));
  const agrees = (a, b) =>
    rankOf(a) < rankOf(b) === compare(a, b) < 0 && (rankOf(a) === rankOf(b)) === (compare(a, b) === 0);
  await fc.assert(fc.property(any, any, agrees), { numRuns: 3_000 });
});

test('a listing has its key, and sorts by index value and then by key', async () => {
  const text = fc.string({
    unit: fc.constantFrom('\0', '\x01', '\x02', '\n', 'a', '\ue000', '\uffff', '😀'),
    maxLength: 3,
  });
  const pair = fc.tuple(fc.oneof(text, fc.integer({ min: 0, max: 1 }), fc.tuple(text)), text);
  const listed = ([value, key]) => listingOf(rankOf(value), key);
  const agrees = (a, b) => keyOf(listed(a)) === a[1] && listed(a) < listed(b) === compare(a, b) < 0;
  await fc.assert(fc.property(pair, pair, agrees), { numRuns: 3_000 });
});

test('a sorted array stays sorted through few and many changes', async () => {
  const numbers = fc.uniqueArray(fc.nat(999), { maxLength: 300, size: 'max' });
  const ascending = (a, b) => a - b;
  const check = (items, changed) => {
    const removed = changed.filter((item) => items.includes(item));
    const added = changed.filter((item) => item % 3 !== 0);
    const expected = [...items.filter((item) => !removed.includes(item)), ...added].sort(ascending);
    expect(resorted(items.sort(ascending), ascending, removed, added)).toEqual(expected);
  };
  await fc.assert(fc.property(numbers, numbers, check));
});

const ttlMs = fc.constantFrom(undefined, undefined, 700);
const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ kind: fc.constantFrom('put', 'putThere'), key, value, ttlMs }) },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constantFrom('merge', 'delete', 'deleteThere', 'garble'), key, value }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('batch'), value }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constantFrom('sync', 'sync', 'cut', 'wait', 'hazard', 'subscribe') }) },
);
const runs = [fc.array(query, { minLength: 1, maxLength: 5 }), fc.array(step, { maxLength: 30, size: 'max' })];

/** Runs the steps, and compares all live and single queries with `rowsNow` after each. */
async function play(world, { store, there, rowsNow, ...actions }, queries, steps) {
  const orders = store.collection('order/', json());
  declareIndexes(orders);
  const lives = [];
  const subscribe = (query) => {
    const live = { query, results: [] };
    const onError = ({ code }) => live.results.push(code);
    live.stop = orders.live({ ...query, onInvalid: ignore }, (rows) => live.results.push(rows), { onError });
    lives.push(live);
  };
  subscribe(queries[0]);
  const one = [];
  const stopOne = orders.live(KEYS[0], (value) => one.push(value), { onError: () => one.push(undefined) });
  const encoded = (value) => JSON.stringify(value);
  for (const { kind, key, value, ttlMs } of steps) {
    const lasting = ttlMs === undefined ? {} : { ttlMs };
    const local = {
      put: () => orders.put(key, value, lasting),
      merge: () => orders.merge(key, value),
      delete: () => orders.delete(key),
      batch: () => store.batch(KEYS.slice(0, 3).map((key) => orders.part.put(key, value))),
      putThere: () => there.put(`order/${key}`, encoded(value), lasting),
      deleteThere: () => there.put(`order/${key}`, null),
      garble: () => there.put(`order/${key}`, '{'),
      wait: () => world.pass(1_000),
      subscribe: () => subscribe(queries[lives.length % queries.length]),
    };
    await world.until(Promise.resolve((local[kind] ?? actions[kind])()));
    await actions.settle();
    const rows = await rowsNow(orders);
    for (const { query, results } of lives) {
      // A limit by key counts the values that the codec cannot read, as that of a scan does.
      const selected = (all) => naive(all, query).filter(({ value }) => value !== undefined);
      const expected = typeof rows === 'string' ? rows : selected(rows.filter((row) => !query.index || row.value));
      expect(results.at(-1)).toEqual(expected);
      expect(await orders.query({ ...query, onInvalid: ignore }).catch(({ code }) => code)).toEqual(expected);
    }
    if (typeof rows !== 'string') expect(one.at(-1)).toEqual(rows.find(({ key }) => key === KEYS[0])?.value);
  }
  stopOne();
  for (const { stop, results } of lives) {
    stop();
    for (const [i, rows] of results.entries()) {
      const before = results[i - 1];
      if (!Array.isArray(rows) || !Array.isArray(before)) continue;
      expect(encoded(rows)).not.toBe(encoded(before));
    }
  }
}

function parsed(text) {
  return text === '{' ? undefined : JSON.parse(text);
}

test(
  'queries on a device equal a recomputation, through conflicts, refusals, expiry, unfollow and revocation',
  PATIENT,
  async () => {
    const check = async (queries, steps) => {
      const world = new World();
      const [there] = await world.cluster('a');
      const device = await world.device([there], { follow: ['order/'] });
      await device.sync();
      const reconnect = (grant) => async () => {
        await device.offline();
        there.grant = { read: [''], write: [''], expiresAt: null, ...grant };
        await device.sync();
      };
      const hazards = [
        reconnect({ write: [] }),
        () => device.unfollow('order/'),
        () => device.follow('order/').then(reconnect({})),
        reconnect({ read: [] }),
        reconnect({}),
      ];
      let hazard = steps.length;
      const rowsNow = () =>
        device
          .collection('order/')
          .scan()
          .toArray()
          .then(
            (rows) => rows.map((row) => ({ ...row, value: parsed(row.value) })),
            ({ code }) => code,
          );
      const actions = {
        sync: device.sync,
        cut: device.offline,
        hazard: () => hazards[hazard++ % hazards.length](),
        settle: () => world.pass(30),
      };
      await play(world, { store: device, there, rowsNow, ...actions }, queries, steps);
      await device.close();
    };
    await fc.assert(fc.property(...runs, check), { numRuns });
  },
);

test(
  'queries on a replica equal a recomputation, through partial transfers, conflicts, expiry and compaction',
  PATIENT,
  async () => {
    const check = async (queries, steps) => {
      const world = new World();
      const [here, there] = await world.cluster('a', 'b');
      const source = new ReplicaSource(here.driver.feeds);
      const route = new LocalRoute('test', withAnswers(here.driver, {}), undefined, new Queries(source));
      const { claimed } = here.core.reader;
      const rowsNow = () =>
        KEYS.flatMap((key) => {
          const found = claimed.read(`order/${key}`, claimed.entryOf(`order/${key}`), Date.now());
          return found === null ? [] : { key, value: parsed(Buffer.from(found.value).toString()), pending: false };
        });
      const actions = {
        sync: () => world.exchange(here, there),
        cut: () => here.pull(there, { writesMax: 1, batches: 1 }),
        hazard: () => world.compact([here, there]).then(() => world.pass(5_000)),
        settle: async () => {
          await world.pass(5);
          for (let i = 0; i < 3; i++) await new Promise((resolve) => setImmediate(resolve));
        },
      };
      await play(world, { store: openSession(route, {}), there, rowsNow, ...actions }, queries, steps);
      await route.close();
    };
    await fc.assert(fc.property(...runs, check), { numRuns });
  },
);

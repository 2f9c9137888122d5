import { readFileSync } from 'node:fs';
import isEqual from 'lodash/isEqual.js';
import { expect, test } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { createCluster } from '../../src/testing/library.js';

/*
 * Plays each pair and triple of writes from devices and from replicas. A replica's result is that of the sorted log, and a
 * device's may differ only as the guide lists. In a plot, A and B write while they are cut off, and H at the office. The small
 * letter says who syncs first.
 */

const GUIDE = readFileSync(new URL('../../docs/guide/offline-edits.md', import.meta.url), 'utf8');
const HOUR = 3_600_000;

const valuesOf = (store) => store.collection('', json());
const put = (value) => ({ name: 'put', value, run: (at, key) => valuesOf(at).put(key, value) });
const patch = (field, n) => ({ name: 'patch', field, n, run: (at, key) => valuesOf(at).merge(key, { [field]: n }) });
const remove = { name: 'delete', run: (at, key) => valuesOf(at).delete(key) };

/** For each kind of value: the first value, and the operations of writer `n`. */
const KINDS = {
  counter: [100, (n) => [put(50 * n + 1), { name: 'add', run: (at, key) => at.counters('').increment(key, n) }]],
  list: [[0], (n) => [put([10 + n]), { name: 'push', run: (at, key) => valuesOf(at).merge(key, n, 'add-to-list@1') }]],
  record: [{ a: 0, b: 0, c: 0 }, (n) => [put({ a: 10 + n, b: 0, c: 0 }), patch('a', n), patch('b', n)]],
  set: [
    ['a'],
    (n) => [
      put(['a', `p${n}`]),
      { name: 'add', run: (at, key) => at.sets('').addToSet(key, 'b') },
      { name: 'remove', run: (at, key) => at.sets('').removeFromSet(key, 'a') },
    ],
  ],
};

const sequences = (operationsOf, length, n = 1) =>
  n > length
    ? [[]]
    : [...operationsOf(n), remove].flatMap((it) => sequences(operationsOf, length, n + 1).map((rest) => [it, ...rest]));

const storiesOf = (length) =>
  Object.entries(KINDS).flatMap(([kind, [first, operationsOf]]) =>
    sequences(operationsOf, length).map((writes) => {
      return { key: `${kind}:${writes.map(({ name, field = '' }) => name + field).join('-')}`, first, writes };
    }),
  );

async function play(writer, plot, waitMs) {
  const writers = plot.match(/[A-Z]/g);
  const stories = storiesOf(writers.length);
  const cluster = createCluster();
  try {
    const office = await cluster.openReplica({ id: 'office' });
    const depot = await cluster.openReplica({ id: 'depot' });
    const nodes = new Map();
    for (const name of new Set(writers.filter((it) => it !== 'H'))) {
      const device = { user: name, servers: ['office'], follow: [''] };
      nodes.set(name, await (writer === 'device' ? cluster.openDevice(device) : cluster.openReplica({ id: name })));
    }
    const stores = new Map([['H', office], ...nodes].map(([name, it]) => [name, it.session?.() ?? it]));
    await Promise.all(stories.map(({ key, first }) => valuesOf(stores.get('H')).put(key, first)));
    await cluster.converge();

    cluster.partition(...nodes.values());
    for (const [at, name] of writers.entries()) {
      await cluster.advance(5_000);
      await Promise.all(stories.map(({ key, writes }) => writes[at].run(stores.get(name), key)));
      await cluster.converge();
    }
    const wait = async () => {
      for (let round = 0; round < 3; round++) await cluster.advance(waitMs);
    };
    await wait();
    for (const first of plot.match(/[a-z]/g) ?? []) {
      cluster.partition(...[...nodes].filter(([name]) => name !== first.toUpperCase()).map(([, it]) => it));
      await cluster.converge();
      await wait();
    }
    cluster.heal();
    await cluster.converge();

    const read = async (at) => new Map((await valuesOf(at).scan().toArray()).map(({ key, value }) => [key, value]));
    const values = await read(office.session());
    for (const other of [depot.session(), ...stores.values()]) expect(await read(other)).toEqual(values);
    return { values, listed: new Set((await office.conflicts().toArray()).map(({ key }) => key)) };
  } finally {
    await cluster.close();
  }
}

/** The rows of the guide's table that these stories meet. Each says whether it explains a device's `value`. */
const DIFFERENCES = {
  // The value has an edit that a replica loses.
  '| Patch | Later put that leaves its fields alone |': (writes, value) =>
    writes.some(
      (it, at) => it.field === 'b' && value?.b === it.n && writes.slice(at).some(({ name }) => name === 'put'),
    ),
  // A replica has a fragment in these two, and a device a whole record or none.
  '| Delete | Later patch |': (_, value, ofReplica) =>
    isFragment(ofReplica) && value !== undefined && !isFragment(value),
  '| Patch of some fields | Earlier delete that the device has not seen |': (writes, value, ofReplica) =>
    isFragment(ofReplica) && value === undefined && writes.at(-1).name === 'patch',
};

const isFragment = (record) => record !== undefined && !('c' in record);

test('the guide lists at most five differences, with those that the stories meet', () => {
  const rows = GUIDE.split('### Where a device differs')[1].split('\n\n')[1].split('\n').slice(2);
  expect(rows.length).toBeLessThanOrEqual(5);
  for (const name of Object.keys(DIFFERENCES)) expect(rows.filter((row) => row.startsWith(name))).toHaveLength(1);
});

test.each(['AH', 'AHA', 'ABHa', 'ABHb'])('%s: devices get the results of replicas, or better ones', async (plot) => {
  const reference = await play('replica', plot, 2_000);
  const [soon, late] = [await play('device', plot, 2_000), await play('device', plot, HOUR)];
  expect(late.values, 'no value depends on a wait').toEqual(soon.values);

  const faults = storiesOf(plot.match(/[A-Z]/g).length).flatMap(({ key, writes }) => {
    const [wanted, found] = [reference.values.get(key), soon.values.get(key)];
    if (isEqual(wanted, found)) return [];
    const isBetter = key.startsWith('record') && Object.values(DIFFERENCES).some((it) => it(writes, found, wanted));
    const isListed = soon.listed.has(key) && late.listed.has(key);
    return isBetter && isListed
      ? []
      : `${key}: ${JSON.stringify(found)}, not ${JSON.stringify(wanted)}; listed: ${isListed}`;
  });
  expect(faults).toEqual([]);
});

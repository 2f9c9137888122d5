import { readFileSync } from 'node:fs';
import isEqual from 'lodash/isEqual.js';
import { expect, onTestFinished, test } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { createCluster } from '../../src/testing/library.js';

/* Plays each pair of operations on each kind of value, and compares the results with the table in the guide. */

const GUIDE = readFileSync(new URL('../../docs/guide/offline-edits.md', import.meta.url), 'utf8');
const rowsUnder = (heading) =>
  GUIDE.split(`${heading}\n`)[1]
    .split('\n\n')
    .find((it) => it.trim().startsWith('|'))
    .trim()
    .split('\n')
    .slice(2)
    .map((row) => row.slice(2, -2).split(' | '));
const tableUnder = (heading) =>
  new Map(rowsUnder(heading).map(([offline, other, result]) => [`${offline}; ${other}`, result]));
const TABLE = tableUnder('## What each pair of writes gives');
const OF_DEVICES = tableUnder('### Where a device differs');

const valuesOf = (store) => store.collection('', json());

/** Each operation has its call, and a model of its effect. An edit also reads the field or member that it sets. */
const put = (value) => ({ kind: 'put', run: (at, key) => valuesOf(at).put(key, value), on: () => value });
const remove = { kind: 'delete', run: (at, key) => valuesOf(at).delete(key), on: () => undefined };
const seed = (value) => ({
  kind: 'seed',
  run: (at, key) => valuesOf(at).putIfAbsent(key, value),
  on: (it = value) => it,
});
const increment = (by) => ({
  kind: 'other',
  run: (at, key) => at.counters('').increment(key, by),
  on: (it = 0) => it + by,
});
const append = (digit) => ({
  kind: 'other',
  run: (at, key) => at.batch([{ kind: 'append', key, value: `${digit}` }]),
  on: (it = '') => Number(`${it}${digit}`),
});
const merge = (procedure, value, on) => ({
  kind: 'other',
  run: (at, key) => valuesOf(at).merge(key, value, procedure),
  on,
});
const patch = (field, value) => ({
  kind: 'patch',
  field,
  read: (it) => it[field],
  run: (at, key) => valuesOf(at).merge(key, { [field]: value }),
  on: (it) => ({ ...it, [field]: value }),
});
const change = (field, isIn) => ({
  kind: 'set',
  field,
  read: (it) => it.includes(field),
  run: (at, key) => at.sets('')[isIn ? 'addToSet' : 'removeFromSet'](key, field),
  on: (it) => (isIn ? [...new Set([...(it ?? []), field])].sort() : it?.filter((member) => member !== field)),
});

/** For each kind of value: the first value, and the operations of writer `n`. */
const KINDS = {
  counter: [100, (n) => [put(50 + n), increment(n)]],
  text: [7, (n) => [put(50 + n), append(n)]],
  score: [5, (n) => [put(n), merge('highest@1', 10 + n, (it = 0) => Math.max(it, 10 + n))]],
  list: [[0], (n) => [put([10 + n]), merge('add-to-list@1', n, (it = []) => [...it, n])]],
  record: [{ a: 0, b: 0 }, (n) => [put({ a: 10 + n, b: 0 }), patch('a', n), patch('b', n)]],
  set: [
    ['a'],
    (n) => [
      put(['a', `p${n}`]),
      put(['b', `p${n}`]),
      ...['a', 'b'].flatMap((it) => [change(it, true), change(it, false)]),
    ],
  ],
};

const STORIES = Object.entries(KINDS).flatMap(([name, [first, operationsOf]]) => {
  const [offline, later] = [1, 2].map((n) => [...operationsOf(n), remove]);
  const [mine, theirs] = [offline, later].map(([it]) => seed(it.on()));
  return [
    ...offline.flatMap((a, i) => later.map((b, j) => ({ key: `${name}-${i}-${j}`, first, a, b }))),
    ...[...later, theirs].map((b, j) => ({ key: `${name}-seed-${j}`, first: undefined, a: mine, b })),
  ];
});

const isBlind = ({ kind }) => kind === 'put' || kind === 'delete';

function rowOf({ a, b }): string {
  if (isBlind(b)) return 'Any; Put or delete';
  if (b.kind === 'patch' && ['put', 'seed'].includes(a.kind)) return 'Put or `putIfAbsent`; Patch of one of its fields';
  if (a.kind === 'seed' && b.kind === 'seed') return '`putIfAbsent`; `putIfAbsent`';
  if (a.field === undefined || a.field !== b.field) return 'Any; Any other change';
  return a.kind === 'patch' ? 'Patch; Change of the same field' : 'Set change; Change of the same member';
}

/** The row of the table of differences; undefined if a device gets the result of a replica. */
function differenceOf({ key, first, a, b }): string | undefined {
  if (a.kind === 'patch' && b.kind === 'put' && a.read(first) === a.read(b.on()))
    return 'Patch; Later put that leaves its fields alone';
  if (a.kind === 'delete' && b.kind === 'patch') return 'Delete; Later patch';
  if (a.kind === 'seed' && ['seed', 'patch'].includes(b.kind))
    return '`putIfAbsent`; Later `putIfAbsent`, or patch of one of its fields';
  return key === 'text-1-1' ? 'Append; Later append' : undefined;
}

test('each row of the table has stories, and each story a row', () => {
  expect(new Set(STORIES.map(rowOf))).toEqual(new Set(TABLE.keys()));
});

const SETTINGS = ['replica', 'device'].flatMap((writer) =>
  ['session', 'device'].flatMap((other) => [5_000, 3_600_000].map((waitMs) => [writer, other, waitMs])),
);

test.each(SETTINGS)('an offline %s and a later %s, %i ms apart', async (writer, other, waitMs) => {
  const cluster = createCluster();
  onTestFinished(() => cluster.close());
  const servers = [await cluster.openReplica({ id: 'office' }), await cluster.openReplica({ id: 'depot' })];
  const open = (user) => cluster.openDevice({ user, servers: ['office'], follow: [''] });
  const node = writer === 'device' ? await open('till') : await cluster.openReplica({ id: 'till' });
  const office = other === 'device' ? await open('clerk') : servers[0].session();
  for (const { key, first } of STORIES) if (first !== undefined) await valuesOf(office).put(key, first);
  await cluster.converge();

  cluster.partition(node);
  await cluster.advance(5_000);
  for (const { key, a } of STORIES) await a.run(node.session?.() ?? node, key);
  await cluster.advance(waitMs);
  for (const { key, b } of STORIES) await b.run(office, key);
  for (let round = 0; round < 3; round++) await cluster.advance(waitMs);
  if (writer === 'device') expect((await servers[0].status()).writes === 0, 'is compacted').toBe(waitMs > 5_000);
  cluster.heal();
  await cluster.converge();

  for (const when of ['at once', 'after compaction']) {
    const faults = [];
    const conflicts = await servers[0].conflicts().toArray();
    for (const story of STORIES) {
      const { key, first, a, b } = story;
      const findsNoRecord = writer === 'replica' && other === 'device' && a.kind === 'delete' && b.kind === 'patch';
      const difference = findsNoRecord
        ? 'Patch of some fields; Earlier delete that the device has not seen'
        : writer === 'device' && differenceOf(story);
      const [result, listed] = (OF_DEVICES.get(difference) || TABLE.get(rowOf(story))).split(', ');
      const expected = {
        Offline: a.on(first),
        Earlier: a.on(first),
        Later: b.on(first),
        Both: b.on(a.on(first)),
        Reversed: a.on(b.on(first)),
      }[result];
      const check = (what, found, wanted) => {
        if (!isEqual(found, wanted))
          faults.push(`${key}: ${what} ${JSON.stringify(found)}, not ${JSON.stringify(wanted)}`);
      };
      for (const store of [...servers, node])
        check('value', await valuesOf(store.session?.() ?? store).get(key), expected);

      const isSatisfied = isEqual(a.on(b.on(first)), b.on(first)) && (a.kind !== 'seed' || b.kind === 'put');
      const isRevival = a.kind === 'delete' && b.kind === 'patch' && writer === 'replica';
      // A device's put repeats the field, and a device is told of each loss.
      const isRepeat = writer === 'device' && a.kind === 'put' && b.field === 'b' && b.kind === 'patch';
      const hasProblem =
        writer === 'device' && !isSatisfied && (result === 'Later' || (result === 'Both' && !!listed && !isRepeat));
      const count = conflicts.filter((it) => it.key === key).length;
      if (!isSatisfied) check('conflicts', count, (listed && !isRepeat) || isRevival || hasProblem ? 1 : 0);
      const problems = node.problems?.filter(({ writes }) => writes[0].key === key);
      if (problems && a.kind !== 'seed') check('problems', problems.length, hasProblem ? 1 : 0);
      else if (problems) check('problems', problems.length, result === 'Later' ? 1 : 0);
    }
    expect(faults, when).toEqual([]);
    for (let round = 0; round < 2; round++) await cluster.advance(3_600_000);
  }
});

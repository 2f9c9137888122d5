import { describe, expect, test } from 'vitest';
import { json } from '../../../src/client/session/json-codec.js';
import { codeOf, DAY, HOUR, MINUTE, openOffice } from './office.js';

test('five hundred deletes are undone an hour later, at two replicas that cannot reach each other', async () => {
  const { cluster, a, b, docs, pass, heal, undo } = await openOffice({ keepMs: 0 });
  const tablet = await cluster.openDevice({ user: 'ana', follow: ['k/'], servers: ['a'] });
  const [first, ben, eva] = [a.session().collection('k/', json()), docs('ben'), docs('eva', b)];
  for (let id = 0; id <= 500; id++) await first.put(`${id}`, { ship: `ship ${id}`, state: 'open' });
  await a.keepHistory('k/', 30 * DAY);
  await cluster.converge();
  await eva.delete('500');
  cluster.partition(tablet);
  await cluster.advance(HOUR);
  const madeAt = cluster.now;
  await tablet.collection('k/', json()).merge('1', { state: 'closed' });
  await cluster.advance(2 * DAY);
  await heal();

  const mistakeAt = cluster.now;
  for (let id = 0; id < 500; id++) await ben.delete(`${id}`);
  await cluster.converge();
  await eva.put('2', { ship: 'new', state: 'draft' });
  await eva.merge('3', { note: 'late' });
  await eva.delete('4');
  await pass();
  cluster.partition(b);
  const counts = [];
  for (const at of [a, b, a]) {
    const outcomes = Object.groupBy(await undo(at, { since: mistakeAt - MINUTE }), String);
    counts.push(Object.fromEntries(Object.entries(outcomes).map(([name, all]) => [name, all.length])));
  }
  const once = { undone: 498, superseded: 2 };
  expect(counts).toEqual([once, once, { 'already-undone': 498, superseded: 2 }]);
  await heal();
  const later = await cluster.openReplica({ id: 'later' });
  await cluster.converge();

  for (const at of [a, b, later]) {
    const reports = docs('reader', at);
    expect(await reports.scan().toArray()).toHaveLength(499);
    expect(await Promise.all(['0', '1', '2', '3', '4', '500'].map((id) => reports.get(id)))).toEqual([
      { ship: 'ship 0', state: 'open' },
      { ship: 'ship 1', state: 'closed' },
      { ship: 'new', state: 'draft' },
      { ship: 'ship 3', state: 'open', note: 'late' },
      undefined,
      undefined,
    ]);
    const { writes } = await reports.history('1');
    expect(writes.map(({ user }) => user)).toEqual(['ana', 'ben', undefined]);
    expect(Math.abs(writes[0].madeAt - madeAt)).toBeLessThan(MINUTE);
    expect((await reports.get('1', { asOf: madeAt - MINUTE })).state).toBe('open');
    expect((await reports.get('1', { asOf: mistakeAt - MINUTE })).state).toBe('closed');
    expect(await at.conflicts().count()).toBe(0);
  }
});

describe('a later write stands', () => {
  const patch = (fields, options) => (it) => it.merge('1', fields, options);
  const put = (value) => (it) => it.put('1', value);
  const remove = (it) => it.delete('1');
  test.each([
    ['a patch of another field', patch({ p: 9 }), patch({ q: 2 }), 'undone', { p: 1, q: 2 }],
    ['a correction of the field', patch({ p: 9 }), patch({ p: 3 }), 'superseded', { p: 3, q: 1 }],
    ['a put that repeats the wrong field', patch({ p: 9 }), put({ p: 9 }), 'superseded', { p: 9 }],
    ['a patch after a put', put({ r: 9 }), patch({ q: 2 }), 'undone', { p: 1, q: 2 }],
    ['a record that was put again', remove, put({ r: 2 }), 'superseded', { r: 2 }],
    ['a record that was put if absent', remove, (it) => it.putIfAbsent('1', { r: 2 }), 'superseded', { r: 2 }],
    ['an intended delete', remove, remove, 'superseded', undefined],
    ['a patch that found no record', remove, patch({ q: 2 }, { create: false }), 'undone', { p: 1, q: 2 }],
    [
      'a swap that expected the wrong value',
      put({ r: 9 }),
      (it) => it.merge('1', { r: 2 }, 'first-wins@1', { expects: { r: 9 } }),
      'superseded',
      { r: 2 },
    ],
  ])('%s', async (_name, mistake, later, outcome, value) => {
    const { docs, pass, undo } = await openOffice();
    await docs().put('1', { p: 1, q: 1 });
    await mistake(docs('ben'));
    await pass();
    await later(docs());
    expect([await undo(), await docs().get('1')]).toEqual([[outcome], value]);
  });

  test('a record that the mistake created is deleted, unless another user has edited it', async () => {
    const { docs, undo } = await openOffice();
    for (const id of ['1', '2']) await docs('ben').put(id, { p: 1 });
    await docs().merge('2', { q: 2 });
    expect(await undo()).toEqual(['undone', 'superseded']);
    expect([await docs().get('1'), await docs().get('2')]).toEqual([undefined, { p: 1, q: 2 }]);
  });
});

describe('a write that arrives after the undo', () => {
  test.each([
    ['a patch of another field', (it) => it.merge('1', { p: 9 }), (it) => it.merge('1', { q: 2 }), { p: 1, q: 2 }],
    ['a recreated record', (it) => it.delete('1'), (it) => it.put('1', { p: 2 }), { p: 2 }],
  ])('takes effect: %s', async (_name, mistake, other, value) => {
    const { cluster, b, docs, pass, heal, undo } = await openOffice();
    await docs().put('1', { p: 1, q: 1 });
    await mistake(docs('ben'));
    await pass();
    cluster.partition(b);
    await other(docs('eva', b));
    await undo();
    await heal();
    expect(await docs().get('1')).toEqual(value);
  });

  test.each([
    ['a correction of the same field', true],
    ['an edit of a record that the undo deletes', false],
  ])('is listed if it loses: %s', async (_name, existed) => {
    const { cluster, a, b, docs, pass, heal, undo } = await openOffice();
    if (existed) await docs().put('1', { p: 1 });
    await docs('ben').merge('1', { p: 9 });
    await pass();
    cluster.partition(b);
    const { stamp } = await docs('eva', b).merge('1', { p: 3 });
    await undo();
    await heal();
    expect((await a.conflicts().toArray()).map(({ lost }) => lost.stamp)).toEqual([stamp]);
  });
});

describe.each([
  ['merge', (it) => it.merge('1', { p: 2 })],
  ['put', (it) => it.put('1', { p: 2, q: 1 })],
  ['save', (it) => it.save('1', { p: 1, q: 1 }, { p: 2, q: 1 })],
])("a tablet's offline %s", (_name, edit) => {
  async function deleteWhileOffline(isEditedFirst) {
    const office = await openOffice();
    const { cluster, docs, pass } = office;
    const tablet = await cluster.openDevice({ user: 'ana', follow: ['k/'] });
    await docs().put('1', { p: 1, q: 1 });
    await pass();
    cluster.partition(tablet);
    const steps = [() => edit(tablet.collection('k/', json())), () => docs('ben').delete('1')];
    for (const step of isEditedFirst ? steps : steps.toReversed()) {
      await step();
      await cluster.advance(HOUR);
    }
    return { ...office, tablet };
  }

  test.each([true, false])('comes back if it was sent before the undo; made first: %s', async (isEditedFirst) => {
    const { docs, heal, undo } = await deleteWhileOffline(isEditedFirst);
    await heal();
    await undo();
    expect(await docs().get('1')).toEqual({ p: 2, q: 1 });
  });

  test('is listed if it is sent after the undo, and can be retried', async () => {
    const { a, docs, tablet, pass, heal, undo } = await deleteWhileOffline(true);
    await undo();
    await heal();
    expect([await docs().get('1'), await a.conflicts().count()]).toEqual([{ p: 1, q: 1 }, 1]);
    await tablet.problems[0].retry();
    await pass();
    expect(await docs().get('1')).toEqual({ p: 2, q: 1 });
  });
});

describe('a second undo changes nothing', () => {
  test.each([{}, { horizonMs: DAY }])('an increment is subtracted once: %j', async (options) => {
    const { cluster, a, b, counters, pass, heal, undo } = await openOffice(options);
    await counters().increment('n', 10);
    await counters('ben').increment('n', 500);
    await pass();
    cluster.partition(b);
    await counters('eva', b).increment('n', 3);
    expect([await undo(a), await undo(a)]).toEqual([['undone'], ['already-undone']]);
    await cluster.advance(5 * DAY);
    await undo(b);
    await cluster.advance(5 * DAY);
    await heal();
    expect(await undo(b)).toEqual(['already-undone']);
    expect([await counters().get('n'), await counters('eva', b).get('n')]).toEqual([13, 13]);
  });

  test('it does not revive a record that was then deleted on purpose', async () => {
    const { cluster, a, b, docs, pass, heal, undo } = await openOffice();
    await docs().put('1', { p: 1 });
    await docs('ben').delete('1');
    await pass();
    cluster.partition(b);
    await undo(a);
    await docs().delete('1');
    await cluster.advance(HOUR);
    await undo(b);
    await heal();
    expect(await docs('eva', b).get('1')).toBeUndefined();
  });
});

describe('a batch is undone whole or not at all', () => {
  const transfer = (at, from, to) => {
    const session = at.session({ user: 'ben' });
    const { part } = session.counters('k/');
    return session.batch([part.increment(from, -5), part.increment(to, 5)]);
  };
  const balances = (counters, ...ids) => Promise.all(ids.map((id) => counters().get(id)));

  test('beside later increments', async () => {
    const { a, counters, undo } = await openOffice();
    await transfer(a, 'x', 'y');
    await counters().increment('y', 7);
    expect([await undo(), await balances(counters, 'x', 'y')]).toEqual([
      ['undone', 'undone'],
      [0, 7],
    ]);
  });

  test('not if one of its keys was overwritten, while another batch on its other key is', async () => {
    const { a, counters, undo } = await openOffice();
    await transfer(a, 'x', 'z');
    await transfer(a, 'w', 'z');
    await transfer(a, 'w', 'y');
    await counters().put('z', 7);
    expect(await undo()).toEqual(['partly-undone', 'batch', 'undone', 'superseded']);
    expect(await balances(counters, 'w', 'x', 'y', 'z')).toEqual([-5, -5, 0, 7]);
  });

  test('not if one of its keys is outside the prefix', async () => {
    const { a, counters, undo } = await openOffice();
    await transfer(a, 'in/x', 'out/y');
    expect([await undo(a, { prefix: 'k/in/' }), await counters().get('in/x')]).toEqual([['batch'], -5]);
  });

  test('not if a batch that stays has overwritten it', async () => {
    const { a, undo } = await openOffice();
    const batch = (value, ...keys) =>
      a.session({ user: 'ben' }).batch(keys.map((key) => ({ kind: 'put', key: `k/${key}`, value })));
    await batch('first', 'x', 'y');
    await batch('second', 'y', 'z');
    await a.session().put('k/z', 'kept');
    expect(await undo()).toEqual(['batch', 'superseded', 'superseded']);
    expect(await a.session().collection('k/').get('x')).toBe('first');
  });

  test('in one page, however far apart its keys are', async () => {
    const { a, docs, counters } = await openOffice();
    await transfer(a, 'a', 'z');
    for (let id = 0; id < 600; id++) await docs('ben').put(`m${id}`, {});
    const pages = [];
    const onProgress = (keys) => pages.push(keys.map(({ key }) => key));
    const [{ sinceMs }] = await a.keepHistory('k/');
    expect(await a.undo({ prefix: 'k/', since: sinceMs, onProgress })).toHaveLength(602);
    expect([pages.length > 2, pages[0].slice(0, 2)]).toEqual([true, ['k/a', 'k/z']]);
    expect(await balances(counters, 'a', 'z')).toEqual([0, 0]);
  });
});

test('two mistakes are undone in turn', async () => {
  const { a, docs, undo } = await openOffice();
  await docs().put('1', { p: 1 });
  await docs('max').merge('1', { p: 9 });
  await docs('ben').delete('1');
  await undo();
  expect(await docs().get('1')).toEqual({ p: 9 });
  await undo(a, { user: 'max' });
  expect(await docs().get('1')).toEqual({ p: 1 });
});

test("a tablet's mistake is found by the time at which it was made, and a dry run changes nothing", async () => {
  const { cluster, a, docs, pass, heal, undo } = await openOffice();
  const tablet = await cluster.openDevice({ user: 'ben', follow: ['k/'] });
  await docs().put('1', { p: 1 });
  await pass();
  cluster.partition(tablet);
  const range = { since: cluster.now - MINUTE, until: cluster.now + MINUTE };
  await tablet.collection('k/', json()).delete('1');
  await cluster.advance(5 * DAY);
  await heal();
  expect(await undo(a, { since: range.until })).toEqual([]);
  expect([await undo(a, { ...range, dryRun: true }), await docs().get('1')]).toEqual([['undone'], undefined]);
  expect([await undo(a, range), await docs().get('1')]).toEqual([['undone'], { p: 1 }]);
});

test('a value gets its expiry back, and loses one that the mistake gave it', async () => {
  const { docs, pass, undo } = await openOffice();
  await docs().put('1', { p: 1 }, { ttlMs: 2 * HOUR });
  await docs().put('2', { p: 1 });
  await docs('ben').put('1', { p: 1 });
  await docs('ben').put('2', { p: 1 }, { ttlMs: 2 * HOUR });
  expect(await undo()).toEqual(['undone', 'undone']);
  await pass(3 * HOUR);
  expect([await docs().get('1'), await docs().get('2')]).toEqual([undefined, { p: 1 }]);
});

test('a full batch, a value of 1 MiB and keys of 4 KiB replicate and are undone', async () => {
  const { a, b, pass, undo } = await openOffice();
  const [eva, ben] = [a.session(), a.session({ user: 'ben' })];
  const keys = Array.from({ length: 128 }, (_, at) => `k/b${at}`);
  const odd = [`k/${'x'.repeat(4094)}`, `k/${'x'.repeat(4093)}y`, `k/${'€'.repeat(1364)}`, 'k/\0', 'k/\0\u0001'];
  await eva.batch(keys.map((key) => ({ kind: 'put', key, value: 'v'.repeat(8_000) })));
  await eva.put('k/big', 'v'.repeat(2 ** 20));
  for (const key of odd) await eva.put(key, key.slice(-1));
  await pass(5 * DAY);
  const before = await a.session().collection('k/').scan().toArray();
  await ben.batch(keys.map((key) => ({ kind: 'delete', key })));
  await ben.put('k/big', 'w'.repeat(2 ** 20));
  for (const key of odd) await ben.delete(key);
  await pass();
  expect(await undo(b)).toEqual(Array(134).fill('undone'));
  await pass();
  const entries = (all) => all.map(({ key, value }) => [key, value]);
  expect(entries(await a.session().collection('k/').scan().toArray())).toEqual(entries(before));
});

test('a key is left alone if a replica that lacked the setting has written it since', async () => {
  const { cluster, a, b, counters, heal, undo } = await openOffice({ keepMs: 0 });
  cluster.partition(b);
  const [{ sinceMs }] = await a.keepHistory('k/', DAY);
  await counters('ben').increment('n', 5);
  await counters('eva', b).put('n', 7);
  await heal();
  expect([await undo(a, { since: sinceMs }), await counters().get('n')]).toEqual([['unknown'], 7]);
});

test('a selection that the history does not cover, or that is malformed, is refused', async () => {
  const { a, since, undo } = await openOffice();
  const wrong = [{ prefix: '' }, { since: since - DAY }, { until: since - 1 }, { user: undefined }, { since: '2h' }];
  expect(await Promise.all(wrong.map((it) => codeOf(undo(a, it))))).toEqual([
    'ERR_GONE',
    'ERR_GONE',
    'ERR_OPTION',
    'ERR_OPTION',
    'ERR_OPTION',
  ]);
});

test.for([
  ['a put, and a sale', 100, (it) => it.put('1', 5), (_, counters) => counters.increment('1', -1), 99],
  ['a delete, and a sale', 100, (it) => it.delete('1'), (_, counters) => counters.increment('1', -1), 99],
  ['a delete, and a patch', { x: 0, y: 0 }, (it) => it.delete('1'), (it) => it.merge('1', { y: 9 }), { x: 0, y: 9 }],
])(
  'an undo that a late write has cancelled is listed, and can be repeated: %s',
  async ([, first, mistake, late, right]) => {
    const { cluster, a, b, docs, counters, pass, heal, undo } = await openOffice();
    await docs().put('1', first);
    await pass();
    cluster.partition(b);
    await mistake(docs('ben'));
    await cluster.advance(MINUTE);
    await late(docs('eva', b), counters('eva', b));
    await cluster.advance(MINUTE);
    expect(await undo()).toEqual(['undone']);
    await heal();
    expect(await a.conflicts().toArray()).not.toEqual([]);

    cluster.partition(b);
    for (const at of [a, b]) expect(await undo(at)).toEqual(['undone']);
    await heal();
    expect(await undo()).toEqual(['already-undone']);
    for (const at of [a, b]) expect(await docs('eva', at).get('1')).toEqual(right);
  },
);

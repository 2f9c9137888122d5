import { expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { json } from '../../../src/client/session/json-codec.js';
import { StoredHistory } from '../../../src/kv/history/stored.js';
import { codeOf, DAY, HOUR, MINUTE, openOffice } from './office.js';

test('the history has every write with its user and value, long after compaction, at every replica', async () => {
  const { cluster, a, b, docs, pass } = await openOffice();
  const ana = docs('ana');
  await ana.put('1', { p: 1 });
  await ana.put('1', { p: 2 });
  await pass();
  await docs('ben', b).merge('1', { q: 1 });
  await pass();
  await a.session().delete('k/1');
  await pass(3 * DAY);
  const later = await cluster.openReplica({ id: 'later' });
  const restarted = await cluster.restart(b);
  await pass();

  const history = await docs().history('1');
  expect(history.writes.map(({ user, operation, value, fate }) => [user, operation.kind, value, fate.kind])).toEqual([
    ['ana', 'put', { p: 1 }, 'overwritten'],
    ['ana', 'put', { p: 2 }, 'overwritten'],
    ['ben', 'merge', { p: 2, q: 1 }, 'overwritten'],
    [undefined, 'delete', undefined, 'stands'],
  ]);
  const withoutStage = ({ writes }) => writes.map(({ stage: _, ...write }) => write);
  for (const at of [restarted, later])
    expect(withoutStage(await docs('eva', at).history('1'))).toEqual(withoutStage(history));

  const first = await docs().history('1', { limit: 3 });
  const second = await docs().history('1', { after: first.cursor });
  expect([[...first.writes, ...second.writes], second.cursor]).toEqual([history.writes, null]);
});

test('a read of the past skips the revisions before the put that decides it', async () => {
  const { cluster, docs, pass } = await openOffice();
  const times = [];
  for (let p = 0; p < 10; p++) {
    await docs().put('1', { p });
    await docs().merge('1', { q: p });
    await pass(HOUR);
    times.push(cluster.now - MINUTE);
  }
  const read = vi.spyOn(StoredHistory.prototype, 'revisionsOf');
  onTestFinished(() => read.mockRestore());
  for (const p of [8, 7, 0]) expect(await docs().get('1', { asOf: times[p] })).toEqual({ p, q: p });
  expect(read.mock.results.map(({ value }) => value.revisions.length)).toEqual([4, 6, 20]);
});

test('a read of the past takes one revision of a key that has not changed since', async () => {
  const { cluster, docs, counters } = await openOffice();
  await docs().put('patched', { p: 0 });
  for (let p = 1; p <= 20; p++) {
    await docs().put('put', { p });
    await docs().merge('patched', { p });
    await docs().put('deleted', { p });
    await counters().increment('n', 1);
  }
  await docs().delete('deleted');
  const asOf = cluster.now + 1_000;
  await cluster.advance(MINUTE);

  const read = vi.spyOn(StoredHistory.prototype, 'revisionsOf');
  onTestFinished(() => read.mockRestore());
  const values = await Promise.all(['put', 'patched', 'deleted', 'n'].map((id) => docs().get(id, { asOf })));
  expect(values).toEqual([{ p: 20 }, { p: 20 }, undefined, 20]);
  expect(read.mock.results.map(({ value }) => value.revisions.length)).toEqual([1, 1, 1, 1]);
});

test('a value that is about to expire is absent as of a later time', async () => {
  const { cluster, docs } = await openOffice();
  await docs().put('1', { p: 1 }, { ttlMs: 1_000 });
  const values = await Promise.all([500, 1_500].map((ms) => docs().get('1', { asOf: cluster.now + ms })));
  expect(values).toEqual([{ p: 1 }, undefined]);
});

test('a history builds no error for a write that is not a dismissal', async () => {
  const { docs } = await openOffice();
  for (let p = 0; p < 5; p++) await docs().put('1', { p });
  // Each new error calls the constructor of its superclass.
  const construct = vi.fn(Reflect.construct);
  Object.setPrototypeOf(BaristaError, new Proxy(Error, { construct }));
  onTestFinished(() => void Object.setPrototypeOf(BaristaError, Error));
  expect((await docs().history('1')).writes).toHaveLength(5);
  expect(construct).toHaveBeenCalledTimes(0);
});

test('a value from before the setting is known from then on, and no earlier', async () => {
  const { cluster, a, docs, pass } = await openOffice({ keepMs: 0 });
  for (const id of ['1', '2']) await docs().put(id, { p: 1 });
  await pass();
  const before = cluster.now - MINUTE;
  expect(await codeOf(docs().get('1', { asOf: before }))).toBe('ERR_GONE');
  await a.keepHistory('k/', DAY);
  await pass();
  const asOf = new Date(cluster.now - MINUTE);
  await docs().delete('1');
  expect(await Promise.all(['1', '2', '3'].map((id) => docs().get(id, { asOf })))).toEqual([
    { p: 1 },
    { p: 1 },
    undefined,
  ]);
  expect((await docs().history('1')).base.value).toEqual({ p: 1 });
  const wrong = [before, cluster.now + HOUR, 'yesterday', new Date(Number.NaN)];
  expect(await Promise.all(wrong.map((it) => codeOf(docs().get('1', { asOf: it }))))).toEqual([
    'ERR_GONE',
    'ERR_OPTION',
    'ERR_OPTION',
    'ERR_OPTION',
  ]);
});

test("a tablet's Tuesday edit that arrives on Sunday has both dates, and leaves Wednesday's value", async () => {
  const { cluster, docs, pass, heal } = await openOffice();
  const tablet = await cluster.openDevice({ user: 'ana', follow: ['k/'] });
  for (const id of ['1', '2']) await docs().put(id, { p: 1 });
  await pass();
  cluster.partition(tablet);
  const tuesday = cluster.now;
  await tablet.collection('k/', json()).merge('1', { p: 2 });
  await tablet.collection('k/', json()).put('2', { p: 2 });
  await cluster.advance(DAY);
  await docs().put('2', { p: 3 });
  await cluster.advance(4 * DAY);
  await heal();

  const days = (date) => Math.abs(Math.round((date - tuesday) / DAY));
  const last = async (id) => {
    const { user, madeAt, acceptedAt, value } = (await docs().history(id)).writes.at(-1);
    return [user, days(madeAt), days(acceptedAt), value];
  };
  expect([await last('1'), await last('2')]).toEqual([
    ['ana', 0, 5, { p: 2 }],
    ['ana', 0, 5, { p: 3 }],
  ]);
  expect(await docs().get('1', { asOf: tuesday + DAY })).toEqual({ p: 1 });
});

test("a returning replica's writes change the past", async () => {
  const { cluster, b, docs, pass, heal } = await openOffice();
  await docs().put('1', { p: 1 });
  await pass();
  cluster.partition(b);
  const asOf = cluster.now + DAY;
  await docs('ana', b).merge('1', { p: 2 });
  await cluster.advance(5 * DAY);
  expect(await docs().get('1', { asOf })).toEqual({ p: 1 });
  await heal();
  expect(await docs().get('1', { asOf })).toEqual({ p: 2 });
});

test("a device's increment that two servers accept is listed once", async () => {
  const { cluster, a, b, counters, pass, heal } = await openOffice();
  const tablet = await cluster.openDevice({ user: 'ana', follow: ['k/'] });
  await pass();
  cluster.partition([a, tablet], b);
  await cluster.advance(MINUTE);
  cluster.setLink(tablet, { cut: 'in' });
  await tablet.counters('k/').increment('n', 5);
  await cluster.advance(1_000);
  cluster.partition(a, [b, tablet]);
  cluster.setLink(tablet, {});
  await cluster.advance(10 * MINUTE);
  const origins = await Promise.all(
    [a, b].map(async (at) => (await counters('eva', at).history('n')).writes[0].stamp.origin),
  );
  expect(origins).toEqual([a.origin, b.origin]);
  cluster.heal();
  await cluster.converge();
  expect(await b.session().get('k/n', { asOf: cluster.now })).toMatchObject({
    value: '5',
    stamp: { origin: a.origin },
  });
  await heal();
  expect((await counters().history('n')).writes).toMatchObject([{ user: 'ana', value: 5 }]);
});

test('an expired value is absent in the past too', async () => {
  const { since, docs, pass } = await openOffice();
  await docs().put('1', { p: 1 }, { ttlMs: HOUR });
  await pass(DAY);
  const values = await Promise.all([MINUTE, 2 * HOUR].map((ms) => docs().get('1', { asOf: since + ms })));
  expect(values).toEqual([{ p: 1 }, undefined]);
});

test('a record that is patched daily for 100 days is known for the whole period, and no longer', async () => {
  const { cluster, docs } = await openOffice();
  await docs().put('1', { name: 'n', day: 0 });
  for (let day = 1; day <= 100; day++) {
    await cluster.advance(DAY);
    await docs().merge('1', { day });
  }
  const daysAgo = (days) => docs().get('1', { asOf: cluster.now - days * DAY + HOUR });
  for (let days = 1; days <= 30; days++) expect(await daysAgo(days)).toEqual({ name: 'n', day: 100 - days });
  expect(await codeOf(daysAgo(31))).toBe('ERR_GONE');
  expect((await docs().history('1')).writes).toHaveLength(30);
});

test('a counter that two replicas always increment concurrently stays known after its first revisions expire', async () => {
  const { cluster, b, counters, heal } = await openOffice({ keepMs: 8 * HOUR });
  const totals = [];
  for (let round = 1; round <= 30; round++) {
    cluster.partition(b);
    await counters('ana').increment('n', 1);
    await counters('ben', b).increment('n', 100);
    await heal();
    totals.push([cluster.now - MINUTE, 101 * round]);
  }
  for (const [asOf, total] of totals.slice(-7)) expect(await counters().get('n', { asOf })).toBe(total);
});

test('a longer period does not cover the times that had left the shorter one', async () => {
  const { cluster, a, docs, pass } = await openOffice({ keepMs: DAY });
  await docs().put('1', { p: 1 });
  await pass(5 * DAY);
  await docs().merge('1', { q: 1 });
  await a.keepHistory('k/', 30 * DAY);
  expect(await codeOf(docs().get('1', { asOf: cluster.now - 2 * DAY }))).toBe('ERR_GONE');
  await docs().merge('1', { q: 2 });
  const asOf = cluster.now + MINUTE;
  await pass(20 * DAY);
  await docs().delete('1');
  expect(await docs().get('1', { asOf })).toEqual({ p: 1, q: 2 });
});

test('the times around a write without a revision are refused', async () => {
  const { cluster, a, b, counters, pass, heal } = await openOffice({ keepMs: 0 });
  cluster.partition(b);
  await a.keepHistory('k/', DAY);
  await counters().increment('n', 1);
  await pass();
  await counters('ben', b).increment('n', 10);
  await pass();
  const asOf = cluster.now - MINUTE;
  await counters().increment('n', 100);
  await heal();
  expect(await codeOf(counters().get('n', { asOf }))).toBe('ERR_GONE');
  expect(await counters().get('n', { asOf: cluster.now })).toBe(111);
});

test('a merge that reads other keys is replayed with its result', async () => {
  const { cluster, a, pass } = await openOffice({ history: 'whole' });
  const session = a.session();
  await session.put('table', 'x');
  await session.merge('k/1', 'first', 'if-there@1', { reads: ['table'] });
  await session.delete('table');
  await session.merge('k/1', 'second', 'if-there@1', { reads: ['table'] });
  await pass(DAY);
  expect((await session.history('k/1')).writes.map(({ value }) => value)).toEqual(['first', 'first']);
  expect((await session.get('k/1', { asOf: cluster.now - HOUR })).value).toBe('first');
});

test('the longest prefix applies, and stopping ends the answers', async () => {
  const { cluster, a, b, docs, pass } = await openOffice();
  await b.keepHistory('k/short/', HOUR);
  await docs().put('short/1', { p: 1 });
  await pass(DAY);
  expect((await a.keepHistory('')).map(({ prefix, keepMs }) => [prefix, keepMs])).toEqual([
    ['k/', 30 * DAY],
    ['k/short/', HOUR],
  ]);
  expect(await codeOf(docs().get('short/1', { asOf: cluster.now - 2 * HOUR }))).toBe('ERR_GONE');
  const wrong = [
    ['k/other/', 0],
    ['k/', 1],
    ['k/', 8 * 365 * DAY],
    ['k/', -1],
    ['\0access/', DAY],
  ];
  for (const setting of wrong) expect(await codeOf(a.keepHistory(...setting))).toBe('ERR_OPTION');

  await a.keepHistory('k/', 0);
  await pass();
  expect(await codeOf(docs('eva', b).get('1', { asOf: cluster.now }))).toBe('ERR_GONE');
});

test('no scan, watch, query, conflict list or device shows a revision', async () => {
  const { cluster, a, docs, pass } = await openOffice();
  const tablet = await cluster.openDevice({ user: 'ana', follow: [''] });
  await using watch = a.watch('');
  await watch.begun();
  await docs().put('1', { p: 1 });
  await a.session().put('last', 'x');
  await pass();
  for (const store of [a.session(), tablet])
    expect((await store.collection('').scan().toArray()).map(({ key }) => key)).toEqual(['k/1', 'last']);
  await using fromStart = a.watch('', { from: 'start' });
  for (const changes of [watch, fromStart]) {
    const keys = [];
    for await (const { key } of changes) if (keys.push(key) === 2) break;
    expect(keys).toEqual(['k/1', 'last']);
  }
  expect(await a.conflicts().count()).toBe(0);
});

test('history cannot be kept under a logical clock, whose values do not expire by the time of day', async () => {
  const { a } = await openOffice({ keepMs: 0, clock: 'logical' });
  await expect(a.keepHistory('k/', DAY)).rejects.toThrow('hybrid clock');
});

import { describe, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { json } from '../../src/client/session/json-codec.js';
import { createCluster } from '../../src/testing/library.js';

/* What an application can do with a conflict or a problem. */

const COMPACTION_MS = 45 * 60_000;
const itemsOf = (node, codec = json()) => (node.session?.() ?? node).collection('item/', codec);
const valuesOf = (device) => device.problems.map(({ writes }) => JSON.parse(writes[0].value));

/** Two servers and two devices have the record `1`. Ana is offline until `sync`. */
async function shop(record = { title: 'first' }, web = {}) {
  const cluster = createCluster();
  onTestFinished(cluster.close);
  const [server, office] = [
    await cluster.openReplica({ id: 'shop', web }),
    await cluster.openReplica({ id: 'office' }),
  ];
  await itemsOf(server).put('1', record);
  const open = (user) => cluster.openDevice({ user, servers: ['shop'], follow: ['item/'] });
  const [ana, ben] = [await open('ana'), await open('ben')];
  await cluster.converge();
  cluster.partition(ana);
  const sync = async () => {
    await cluster.converge();
    cluster.heal();
    await cluster.converge();
  };
  return { cluster, server, office, ana, ben, sync, listed: () => itemsOf(office).conflicts().toArray() };
}

async function type(device, field, text, afterEach = () => undefined) {
  const writes = [];
  for (let typed = 1; typed <= text.length; typed++) {
    writes.push(await itemsOf(device).merge('1', { [field]: text.slice(0, typed) }, { create: false }));
    await afterEach();
  }
  return writes;
}

describe.each([0, COMPACTION_MS])('after %i ms', (waitMs) => {
  test('a conflict names only the fields that lost, also after an ordinary update', async () => {
    const { cluster, ana, ben, sync, listed } = await shop();
    await itemsOf(ben).merge('1', { assignee: 'sales', modified: 2, to: { 'a/b': 2, city: 'Oslo', zip: 1 } });
    await itemsOf(ana).merge('1', { title: 'slow', modified: 1, to: { 'a/b': 1, city: 'Oslo' } });
    await sync();
    await itemsOf(ana).merge('1', { assignee: 'support' });
    await cluster.advance(waitMs + 1_000);
    const reports = [...(await listed()), ...ben.problems, ...(await itemsOf(ana).conflicts())];
    expect(reports.map(({ fields }) => fields)).toEqual(Array(3).fill(['/modified', '/to/a~1b']));
  });

  test.each(['put', 'merge'])('a %s that lost to a patch can be restored and dismissed', async (method) => {
    const { cluster, office, ana, ben, sync, listed } = await shop();
    await itemsOf(ben)[method]('1', { title: 'ben' });
    await itemsOf(ana).merge('1', { title: 'ana' });
    await itemsOf(ben).merge('1', { other: 1 });
    await cluster.advance(waitMs);
    await sync();
    const [{ lost }] = await listed();
    await itemsOf(office).restore('1', lost.stamp);
    await sync();
    expect([(await itemsOf(ana).get('1')).title, valuesOf(ben)]).toEqual(['ben', [{ title: 'ben' }]]);
    await itemsOf(office).dismiss('1', lost.stamp);
    await cluster.advance(waitMs + 1_000);
    expect([await listed(), ben.problems]).toEqual([[], []]);
  });

  test('a dismissal reaches a device that was offline, and leaves its other problems', async () => {
    const { cluster, server, office, ana, ben, sync, listed } = await shop();
    for (const key of ['1', '2']) for (const device of [ana, ben]) await itemsOf(device).put(key, { key });
    await sync();
    cluster.partition(ana);
    await itemsOf(office).dismiss((await listed()).slice(0, 1));
    await cluster.advance(waitMs);
    await cluster.restart(server);
    const reopened = await cluster.restart(ana);
    expect(reopened.problems.length).toBe(2);
    await sync();
    expect(valuesOf(reopened)).toEqual([{ key: '2' }]);
  });
});

test('a problem gains the fields that a later push overwrites', async () => {
  const { ana, ben, sync } = await shop();
  await itemsOf(ben).merge('1', { title: 'ben', status: 'done', kept: true });
  await type(ana, 'title', 'x'.repeat(300));
  await itemsOf(ana).merge('1', { status: 'doing' });
  await sync();
  expect(ben.problems.map(({ fields }) => fields)).toEqual([['/title', '/status']]);
});

test.each([
  ['a text that the keystrokes pass through', (it) => it.merge('1', { n: '1' }), [{ n: '1' }, { n: '12' }]],
  ['an integer beyond 2^53', (it) => it.merge('1', { n: 2n ** 60n }), [{ n: 2n ** 60n + 1n }]],
  ['a field of a removed object', (it) => it.merge('1', { to: { city: 'Oslo' } }), [{ to: null }]],
  ['a list', (it) => it.merge('1', { tags: ['a'] }), [{ tags: ['b'] }]],
  ['a value that is no object', (it) => it.put('1', 'text'), [{ title: 'ana' }]],
])('%s is not lost in silence', async (_, write, patches) => {
  for (const isAnaLater of [true, false]) {
    const { ana, ben, sync, listed } = await shop({ title: 'first', to: { city: 'Bern' } });
    const codec = json(undefined, { bigints: true });
    if (isAnaLater) await write(itemsOf(ben, codec));
    for (const patch of patches) await itemsOf(ana, codec).merge('1', patch);
    if (!isAnaLater) await write(itemsOf(ben, codec));
    await sync();
    const [loser, winner] = isAnaLater ? [ben, ana] : [ana, ben];
    expect([(await listed()).length, loser.problems.length, winner.problems.length]).toEqual([1, 1, 0]);
  }
});

test('a title that is saved twice is listed once if a reopened device overwrites it', async () => {
  const { cluster, server, ana, sync, listed } = await shop();
  await itemsOf(server).put('1', { title: 'office' });
  await itemsOf(server).merge('1', { title: 'office' });
  await itemsOf(ana).merge('1', { body: 'text' });
  await itemsOf(await cluster.restart(ana)).merge('1', { title: 'ana' });
  await sync();
  expect((await listed()).map(({ operation }) => operation.value)).toEqual([{ title: 'office' }]);
});

describe('on a locked record', () => {
  const SENTENCE = 'A sentence that was typed on the train.';
  const locked = () => shop({}, { validate: () => 'locked' });

  test.each(['ana', 'ben'])('a refused sentence of %s is one problem for each field', async (who) => {
    const { cluster, sync, [who]: device } = await locked();
    const [first] = await type(device, 'body', SENTENCE, cluster.converge);
    await type(device, 'title', 'Hi', cluster.converge);
    await sync();
    expect(valuesOf(device)).toEqual([{ body: SENTENCE }, { title: 'Hi' }]);
    await expect(first.accepted()).rejects.toThrow('locked');
  });

  test('the retry of a sentence creates the record that its first keystroke would have created', async () => {
    let reason = 'locked';
    const { server, ana, sync } = await shop({}, { validate: () => reason });
    for (let typed = 1; typed <= SENTENCE.length; typed++)
      await itemsOf(ana).merge('new', { body: SENTENCE.slice(0, typed) }, { create: typed === 1 });
    await sync();
    reason = undefined;
    await ana.problems[0].retry();
    await sync();
    expect([await itemsOf(server).get('new'), ana.problems]).toEqual([{ body: SENTENCE }, []]);
  });

  test('a correction replaces the refused text, but a text that is begun after the refusal does not', async () => {
    const { ana, sync } = await locked();
    await type(ana, 'body', SENTENCE.slice(0, 16));
    await type(ana, 'body', 'Corrected');
    await sync();
    await type(ana, 'body', 'Again', sync);
    expect(valuesOf(ana)).toEqual([{ body: 'Corrected' }, { body: 'Again' }]);
  });
});

test.each(['server', 'ana'])('a merge of the %s keeps what the schema derives, or is refused', async (who) => {
  const { [who]: node } = await shop({ assignee: 'sales' });
  const schema = z.looseObject({}).transform((it) => ({ ...it, assignees: it.assignees ?? { [it.assignee]: true } }));
  const items = itemsOf(node, json(schema));
  await expect(items.merge('1', { assignees: { support: true } })).rejects.toMatchObject({ code: 'ERR_INVALID_VALUE' });
  await items.merge('1', { to: { city: 'Oslo' } });
  await items.merge('1', { assignees: { ...(await items.get('1')).assignees, support: true } });
  await items.merge('1', { assignees: { legal: true } });
  expect((await items.get('1')).assignees).toEqual({ sales: true, support: true, legal: true });
});

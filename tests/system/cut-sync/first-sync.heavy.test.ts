import { describe, expect, test } from 'vitest';
import { cutMidway, newCluster, pay, receipt } from './tills.js';

const SOON = { timeoutMs: 300 };
const codeOf = (call) => call.then(() => 'served').catch((error) => error.code);
const isUnpaid = (key) => [
  { kind: 'check', key, value: undefined },
  { kind: 'put', key: 'again', value: 'paid' },
];

/** A till is replaced by an empty machine, whose first sync is cut. */
async function replacedTill(source) {
  const cluster = newCluster();
  const office = await cluster.openReplica({ id: 'office' });
  const old = await cluster.openReplica({ id: 'till' });
  await pay(old);
  await cluster.converge();
  if (source === 'snapshot') for (let i = 0; i < 3; i++) await cluster.advance(1_800_000);
  const till = await cluster.restart(old, { erase: true });
  await cutMidway(cluster, till, 'office');
  return { cluster, office, till };
}

describe.each(['snapshot', 'log'])('during a first sync from a %s', (source) => {
  test('a replica shows what has arrived or refuses, also after a restart, and accepts writes', async () => {
    const story = await replacedTill(source);
    for (const till of [async () => story.till, () => story.cluster.restart(story.till)]) {
      const session = (await till()).session();
      const paid = session.collection('paid/');
      const found = await Promise.all(
        [paid.get('100', SOON), paid.getMany(['100', '101'], SOON), paid.scan(SOON).toArray()].map((call) =>
          call.then((it) => it.size ?? it.length).catch((error) => error.code),
        ),
      );
      expect(found).toEqual(source === 'log' ? [2_048, 2, expect.any(Number)] : Array(3).fill('ERR_BEHIND'));
      await session.put('own', 'sale');
      expect((await session.get('own')).value).toBe('sale');
    }
  });

  test('checks wait for its end, and fail at their timeout', async () => {
    const { cluster, till } = await replacedTill(source);
    expect((await till.status()).noticeCodes).toContain('catching-up');
    expect(await codeOf(till.session().batch(isUnpaid('paid/299'), SOON))).toBe('ERR_BEHIND');

    const waiting = codeOf(till.session().batch(isUnpaid('paid/299')));
    cluster.heal();
    await cluster.converge();
    expect([await waiting, (await till.status()).notices]).toEqual(['ERR_NODE', []]);
  });

  test('a device is not told that it has caught up', async () => {
    const { cluster, till } = await replacedTill(source);
    const pad = await cluster.openDevice({ id: 'pad', servers: ['till'], follow: ['paid/'] });
    cluster.partition([till, pad]);
    await cluster.advance(10_000);
    expect(pad.status.link).toBe('behind');
  });

  test('a pull from another new replica does not end it', async () => {
    const { cluster, till } = await replacedTill(source);
    const other = await cluster.openReplica({ id: 'other', peers: ['till'] });
    cluster.partition([till, other]);
    await other.session().put('float', '50');
    await cluster.advance(60_000);
    for (const replica of [till, other])
      expect(await codeOf(replica.session().batch(isUnpaid('paid/299'), SOON))).toBe('ERR_BEHIND');
  });

  test('retiring the sender ends it, with what has arrived', async () => {
    const { cluster, office, till } = await replacedTill(source);
    await cluster.retire(office);
    await cluster.advance(120_000);
    expect(await till.session().collection('paid/').get('100')).toBe(receipt(100));
    expect(await codeOf(till.session().batch(isUnpaid('unknown'), SOON))).toBe('served');
  });
});

describe('a replica serves everything', () => {
  const servesAll = async (replica) => {
    const session = replica.session();
    const calls = [session.collection('x/').scan(SOON).toArray(), session.batch(isUnpaid('x'), SOON)];
    expect(await Promise.all(calls.map(codeOf))).toEqual(['served', 'served']);
    expect((await replica.status()).noticeCodes ?? []).not.toContain('catching-up');
  };

  test('if it has met no peer', async () => {
    const cluster = newCluster();
    await (await cluster.openReplica({ id: 'office' })).close();
    await servesAll(await cluster.openReplica({ id: 'till', peers: ['office'] }));
  });

  test('if it was there first, and the sync with its first van is cut', async () => {
    const cluster = newCluster();
    const office = await cluster.openReplica({ id: 'office' });
    await office.session().put('opened', 'yes');
    await cluster.advance(1_000);
    cluster.partition(office);
    const van = await cluster.openReplica({ id: 'van' });
    await pay(van);
    cluster.heal();
    await cutMidway(cluster, office, 'van', van);
    await servesAll(office);
  });

  test('if it has synced with the sender while both were empty', async () => {
    const cluster = newCluster();
    const office = await cluster.openReplica({ id: 'office' });
    const van = await cluster.openReplica({ id: 'van' });
    await cluster.converge();
    cluster.partition(van);
    await pay(office);
    cluster.heal();
    await cutMidway(cluster, van, 'office');
    await servesAll(van);
  });
});

test.each([
  ['both name the office', true],
  ['the office has never synced', false],
])('two new tills that have met only each other still have their first sync ahead: %s', async (_, hasDepot) => {
  const cluster = newCluster();
  const office = await cluster.openReplica({ id: 'office' });
  const depots = hasDepot ? [await cluster.openReplica({ id: 'depot' })] : [];
  await pay(depots[0] ?? office);
  await cluster.converge();
  cluster.partition(office, ...depots);
  await cluster.advance(1_000);
  const till = await cluster.openReplica({ id: 'till', peers: ['office'] });
  const other = await cluster.openReplica({ id: 'other', peers: ['office', 'till'] });
  await other.session().put('float', '50');
  await cluster.advance(60_000);
  expect((await till.session().get('float')).value).toBe('50');

  cluster.heal();
  await cutMidway(cluster, till, 'office');
  expect(await codeOf(till.session().batch(isUnpaid('paid/299'), SOON))).toBe('ERR_BEHIND');
});

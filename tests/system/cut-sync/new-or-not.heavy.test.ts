import { describe, expect, test } from 'vitest';
import {
  addressOf,
  cutMidway,
  DAY,
  INTERRUPTED,
  MINUTE,
  newCluster,
  openOffice,
  pay,
  serviceAt,
  WAITING,
  WHOLE,
} from './tills.js';

async function openWithKey(cluster, options) {
  const replica = await cluster.openReplica(options);
  await replica.session().put('own', 'sale');
  return replica;
}

/** Resolves to the code with which the wait fails within a simulated minute, or to 'ended' or 'waits'. */
async function waitAt(cluster, replica) {
  const stop = new AbortController();
  const waited = replica.waitForFirstSync({ signal: stop.signal }).then(
    () => 'ended',
    ({ code }) => (code === 'ERR_ABORTED' ? 'waits' : code),
  );
  await cluster.advance(MINUTE);
  stop.abort();
  return waited;
}

describe('meeting a peer takes nothing away', () => {
  test.each(['log', 'snapshot'])(
    'from a shop that has run alone, and whose %s from the office is cut',
    async (source) => {
      const cluster = newCluster();
      const { office } = await openOffice(cluster, source);
      const shop = await openWithKey(cluster, { id: 'shop', peers: [] });
      const tablet = await cluster.openDevice({ servers: ['shop'], follow: ['sale/'] });
      await cluster.advance(6 * MINUTE);
      await shop.link('office', addressOf(office));
      await cutMidway(cluster, shop, 'office', [shop, tablet]);

      await tablet.collection('sale/').put('1', 'tea');
      await cluster.advance(5_000);
      expect([await serviceAt(shop), tablet.status.pending]).toEqual([WHOLE, 0]);
      expect(await serviceAt(await cluster.restart(shop))).toEqual(WHOLE);
    },
  );

  test('from a till that has sold for a day, although its office was named from the start', async () => {
    const cluster = newCluster();
    const { office, depot } = await openOffice(cluster);
    cluster.partition(office, depot);
    const till = await openWithKey(cluster, { id: 'till', peers: ['office'] });
    await cluster.advance(DAY);
    expect(await waitAt(cluster, till)).toBe('waits');
    cluster.heal();
    await cutMidway(cluster, till, 'office');
    expect(await serviceAt(till)).toEqual(WHOLE);
  });

  test.each([0, DAY])('from an office of age %i ms, whose empty till has a slow clock', async (ageMs) => {
    const cluster = newCluster();
    const { office } = await openOffice(cluster, 'log', true);
    await office.session().put('own', 'sale');
    await cluster.advance(ageMs);
    let till = await cluster.openReplica({ id: 'till', peers: [] });
    cluster.setClock(till, cluster.now - 90 * DAY);
    till = await cluster.restart(till, { erase: true });
    cluster.setLink(till, { bytesPerSecond: 10_000 });
    await till.link('office', addressOf(office));
    await cluster.advance(10_000);
    cluster.partition(till);
    expect(await serviceAt(office)).toEqual(WHOLE);
    expect((await serviceAt(till)).absentCheck).toBe('ERR_BEHIND');
  });

  test('from two replicas that were set up together, and have both loaded data', async () => {
    const cluster = newCluster();
    const replicas = [await cluster.openReplica({ id: 'a' }), await cluster.openReplica({ id: 'b' })];
    cluster.partition(...replicas);
    for (const replica of replicas) await pay(replica, replica.origin);
    for (const replica of replicas) await replica.session().put('own', 'sale');
    cluster.heal();
    await cutMidway(cluster, replicas[1], 'a');
    for (const replica of replicas) expect(await serviceAt(replica)).toEqual(WHOLE);
  });

  test.each([
    ['names the office', ['office'], false],
    ['names an office that has never synced', ['office'], true],
    ['is linked afterwards', [], false],
  ])('but a till that writes a key at its start is new, if it %s', async (_, peers, isAlone) => {
    const cluster = newCluster();
    const { office } = await openOffice(cluster, 'log', isAlone);
    cluster.partition(office);
    const till = await openWithKey(cluster, { id: 'till', peers });
    cluster.heal();
    await till.link('office', addressOf(office));
    await cutMidway(cluster, till, 'office');
    expect(await serviceAt(till)).toMatchObject({ ownCheck: 'ERR_BEHIND', absentCheck: 'ERR_BEHIND' });
  });

  test('and so is one that has been idle and empty for a day', async () => {
    const cluster = newCluster();
    const { office } = await openOffice(cluster, 'snapshot');
    const till = await cluster.openReplica({ id: 'till', peers: [] });
    await cluster.advance(DAY);
    await till.link('office', addressOf(office));
    await cutMidway(cluster, till, 'office');
    expect(await serviceAt(till)).toEqual(WAITING);
  });
});

/** A new till with two tablets, whose link has failed a minute ago, during its first sync. */
async function cutTill(source, options = {}, isAlone = false) {
  const cluster = newCluster();
  const { office, depot } = await openOffice(cluster, source, isAlone);
  const till = await cluster.openReplica({ id: 'till', peers: ['office'], ...options });
  const openTablet = (id) => cluster.openDevice({ id, servers: ['till'], follow: ['order/'] });
  const tablets = [await openTablet('waiter'), await openTablet('kitchen')];
  await cutMidway(cluster, till, 'office', [till, ...tablets]);
  await till.session().put('own', 'sale');
  return { cluster, office, depot, till, tablets };
}

describe.each(['log', 'snapshot'])('a first sync from a %s that has stopped', (source) => {
  test('makes devices and checks wait for five minutes, and then only checks of absent keys', async () => {
    const { cluster, till, tablets } = await cutTill(source);
    const [waiter, kitchen] = tablets;
    await waiter.collection('order/').put('4', 'two teas');
    await cluster.advance(3.5 * MINUTE);
    expect([(await serviceAt(till)).ownCheck, waiter.status.pending]).toEqual(['ERR_BEHIND', 1]);

    await cluster.advance(1.5 * MINUTE);
    expect(await serviceAt(till)).toEqual(INTERRUPTED);
    expect(await kitchen.collection('order/').get('4')).toBe('two teas');
  });

  test('never makes them wait again, and ends once the till is whole', async () => {
    const story = await cutTill(source);
    const { cluster, office } = story;
    await cluster.advance(5 * MINUTE);
    const till = await cluster.restart(story.till);
    cluster.setLink([till, office], { bytesPerSecond: 5_000 });
    cluster.heal();
    await cluster.advance(20_000);
    expect((await till.status()).links[0].progress).not.toBeNull();
    expect(await serviceAt(till)).toEqual(INTERRUPTED);
    await cluster.converge();
    expect(await serviceAt(till)).toEqual(WHOLE);
  });

  test('does not end with the horizon', async () => {
    const { cluster, till } = await cutTill(source);
    for (let i = 0; i < 3; i++) await cluster.advance(20 * DAY);
    expect(await serviceAt(till)).toEqual(INTERRUPTED);
  });

  test('stops waiting although the till restarts every two minutes', async () => {
    const story = await cutTill(source);
    for (let i = 0; i < 4; i++) {
      story.till = await story.cluster.restart(story.till);
      await story.cluster.advance(2 * MINUTE);
    }
    expect(await serviceAt(story.till)).toEqual(INTERRUPTED);
  });
});

test.each([true, false])(
  'a first sync that moves is waited for beyond five minutes; lone office: %s',
  async (isAlone) => {
    const cluster = newCluster();
    const { office } = await openOffice(cluster, 'log', isAlone);
    const till = await openWithKey(cluster, { id: 'till', peers: ['office'] });
    cluster.setLink([till, office], { bytesPerSecond: 700 });
    for (let i = 0; i < 7; i++) await cluster.advance(MINUTE);
    expect((await serviceAt(till)).ownCheck).toBe('ERR_BEHIND');
  },
);

test('a neighbour that has never met the office does not end a first sync, however long it has served', async () => {
  const { cluster, till, tablets } = await cutTill('log');
  const kiosk = await openWithKey(cluster, { id: 'kiosk', peers: [] });
  await cluster.advance(DAY);
  cluster.partition([till, kiosk, ...tablets]);
  await kiosk.link('till', addressOf(till));
  await cluster.advance(MINUTE);
  expect([await serviceAt(till), await serviceAt(kiosk)]).toEqual([INTERRUPTED, WHOLE]);
});

test("a new neighbour's own backlog does not make a till whole, and does not keep it waiting", async () => {
  const cluster = newCluster();
  const { office, depot } = await openOffice(cluster);
  cluster.partition(office, depot);
  await pay(await cluster.openReplica({ id: 'other', peers: ['office'] }), 'other/');
  const till = await cluster.openReplica({ id: 'till', peers: ['office', 'other'] });
  expect([await waitAt(cluster, till), await serviceAt(till)]).toEqual(['waits', WHOLE]);
  cluster.heal();
  await cutMidway(cluster, till, 'office');
  expect((await serviceAt(till)).absentCheck).toBe('ERR_BEHIND');
});

test('a first sync does not end when its sender gets a new disk, while a whole replica is away', async () => {
  const { cluster, office: old, depot, till } = await cutTill('log');
  cluster.partition(depot);
  const office = await cluster.restart(old, { erase: true });
  await cluster.advance(10 * MINUTE);
  for (const replica of [till, office]) expect((await serviceAt(replica)).absentCheck).toBe('ERR_BEHIND');
  cluster.heal();
  await cluster.advance(MINUTE);
  for (const replica of [till, office]) expect(await serviceAt(replica)).toEqual(WHOLE);
});

test('two new tills are not a whole cluster if only one of them names the office', async () => {
  const cluster = newCluster();
  const { office, depot } = await openOffice(cluster);
  cluster.partition(office, depot);
  await openWithKey(cluster, { id: 'till', peers: ['office'] });
  const other = await cluster.openReplica({ id: 'other', peers: ['till'] });
  expect(await waitAt(cluster, other)).toBe('waits');
  cluster.heal();
  expect(await waitAt(cluster, other)).toBe('ended');
  expect(await other.session().collection('paid/').scan().toArray()).toHaveLength(200);
});

describe('the mode wait', () => {
  test('holds a new replica before it has met a peer, and for as long as it is not whole', async () => {
    const cluster = newCluster();
    const { office, depot } = await openOffice(cluster);
    cluster.partition(office, depot);
    let till = await openWithKey(cluster, { id: 'till', peers: ['office'], firstSync: 'wait' });
    await cluster.advance(DAY);
    till = await cluster.restart(till);
    expect(await serviceAt(till)).toEqual(WAITING);
    expect((await till.status()).notices[0]).toContain('office has never been reachable');

    cluster.heal();
    await cutMidway(cluster, till, 'office');
    await cluster.advance(DAY);
    expect([await serviceAt(till), await waitAt(cluster, till)]).toEqual([WAITING, 'waits']);
    cluster.heal();
    expect([await waitAt(cluster, till), await serviceAt(till)]).toEqual(['ended', WHOLE]);
  });

  test('does not hold a shop that has run alone, or one that has been whole', async () => {
    const cluster = newCluster();
    const { depot } = await openOffice(cluster);
    const shop = await openWithKey(cluster, { id: 'shop', peers: [] });
    await depot.session().put('own', 'sale');
    await cluster.advance(DAY);
    cluster.partition(shop, depot);
    for (const [id, replica] of Object.entries({ shop, depot })) {
      await replica.close();
      expect(await serviceAt(await cluster.openReplica({ id, firstSync: 'wait' }))).toEqual(WHOLE);
    }
  });

  test('ends with an office that has served alone, and names a further till that does not run yet', async () => {
    const cluster = newCluster();
    await (await cluster.openReplica({ id: 'later', peers: [] })).close();
    await pay(await openWithKey(cluster, { id: 'office', peers: ['later'] }));
    await cluster.advance(DAY);
    const till = await cluster.openReplica({ id: 'till', peers: ['office'], firstSync: 'wait' });
    expect([await waitAt(cluster, till), await serviceAt(till)]).toEqual(['ended', WHOLE]);
  });

  test.each([
    ['pair', { b: ['a'] }],
    ['star', { b: ['a'], c: ['a'], d: ['a'] }],
    ['mesh', { b: ['a'], c: ['a', 'b'] }],
    ['chain', { b: ['a'], c: ['b'], d: ['c'], e: ['d'] }],
  ])('lets a %s of only new replicas start', async (_, links) => {
    for (const hasData of [false, true]) {
      const cluster = newCluster();
      const replicas = [];
      for (const [id, peers] of Object.entries({ a: [], ...links })) {
        replicas.push(await cluster.openReplica({ id, peers, firstSync: id === 'b' && !hasData ? 'auto' : 'wait' }));
        if (replicas.length > 1) cluster.partition(...replicas);
      }
      for (const replica of hasData ? replicas : []) await pay(replica, replica.origin);
      expect((await serviceAt(replicas[0])).scan).toBe('ERR_BEHIND');
      cluster.heal();
      await cluster.advance(MINUTE);
      for (const replica of replicas) expect(await serviceAt(replica)).toEqual(WHOLE);
    }
  });
});

test('the mode serve refuses nothing, also at a replica that was waiting, and the status says what it lacks', async () => {
  const unguarded = { ...WHOLE, isCatchingUp: true };
  expect(await serviceAt((await cutTill('snapshot', { firstSync: 'serve' })).till)).toEqual(unguarded);

  const { cluster, till, tablets } = await cutTill('snapshot', { firstSync: 'wait' });
  await tablets[0].collection('order/').put('4', 'two teas');
  await till.close();
  const serving = await cluster.openReplica({ id: 'till', firstSync: 'serve' });
  await cluster.advance(MINUTE);
  expect([await serviceAt(serving), tablets[0].status.pending]).toEqual([unguarded, 0]);
  expect(await waitAt(cluster, serving)).toBe('waits');

  await serving.close();
  expect(await serviceAt(await cluster.openReplica({ id: 'till' }))).toEqual(INTERRUPTED);
});

describe('waitForFirstSync', () => {
  test('ends at once without peers, and soon among empty replicas', async () => {
    const cluster = newCluster();
    const office = await cluster.openReplica({ id: 'office' });
    await office.waitForFirstSync();
    const till = await cluster.openReplica({ id: 'till' });
    expect([await waitAt(cluster, till), await waitAt(cluster, office)]).toEqual(['ended', 'ended']);
  });

  test('fails at its timeout, when the replica closes, and for a wrong option', async () => {
    const { cluster, till } = await cutTill('log');
    await expect(till.waitForFirstSync({ timeoutMs: 20 })).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
    await expect(till.waitForFirstSync({ timeout: 20 })).rejects.toMatchObject({ code: 'ERR_OPTION' });
    await expect(cluster.openReplica({ id: 'x', firstSync: true })).rejects.toMatchObject({ code: 'ERR_OPTION' });
    const waiting = till.waitForFirstSync().catch(({ code }) => code);
    await till.close();
    expect(await waiting).toBe('ERR_CLOSED');
  });
});

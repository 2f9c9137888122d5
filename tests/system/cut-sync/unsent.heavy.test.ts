import { describe, expect, test } from 'vitest';
import { DAY, MINUTE, newCluster, pay } from './tills.js';

const unsentAt = async (replica) => {
  const { unsent = 0, noticeCodes = [] } = await replica.status();
  return { unsent, hasNotice: noticeCodes.includes('unsent') };
};
const NOTHING = { unsent: 0, hasNotice: false };
const salesAt = async (replica) => (await replica.session().collection('sale/').scan().toArray()).length;

/** A van has made 200 sales during an absence of so many days. */
async function awayFor(days) {
  const cluster = newCluster();
  const office = await cluster.openReplica({ id: 'office' });
  const van = await cluster.openReplica({ id: 'van' });
  await van.session().put('opened', 'yes');
  await cluster.converge();
  cluster.partition(van);
  await pay(van, 'sale/');
  for (let i = 0; i < 3; i++) await cluster.advance((days * DAY) / 3);
  cluster.setLink(van, { bytesPerSecond: 2_000, delayMs: 100 });
  return { cluster, office, van };
}

describe.each([
  ['in its log', 7],
  ['compacted', 60],
])('the sales of a van that are %s', (_, days) => {
  test('count as unsent until the office has them, also while the upload advances', async () => {
    const { cluster, office, van } = await awayFor(days);
    expect(await unsentAt(van)).toEqual({ unsent: 200, hasNotice: true });
    cluster.heal();
    for (let looks = 0; looks < 10; looks++) {
      await cluster.advance(15_000);
      const { unsent, hasNotice } = await unsentAt(van);
      const lacking = 200 - (await salesAt(office));
      expect([lacking > 0, hasNotice]).toEqual([true, true]);
      expect(unsent).toBeGreaterThanOrEqual(lacking);
      expect(unsent).toBeLessThan(lacking + 20);
    }
    await cluster.converge();
    expect(await unsentAt(van)).toEqual(NOTHING);
  });

  test('have a notice from the first contact after a restart', async () => {
    const story = await awayFor(days);
    story.cluster.heal();
    const van = await story.cluster.restart(story.van);
    await story.cluster.advance(3_000);
    expect((await unsentAt(van)).hasNotice).toBe(true);
  });
});

test('the sales of an earlier incarnation count too, also offline, and only until they are delivered', async () => {
  const story = await awayFor(7);
  const { cluster } = story;
  await story.van.close();
  const van = await cluster.restart(await cluster.openReplica({ id: 'van', newIncarnation: true }));
  await cluster.advance(MINUTE);
  expect(await unsentAt(van)).toEqual({ unsent: 200, hasNotice: true });
  cluster.heal();
  await cluster.advance(MINUTE);
  expect((await unsentAt(van)).hasNotice).toBe(true);

  await cluster.converge();
  cluster.partition(van);
  expect(await unsentAt(await cluster.restart(van))).toEqual(NOTHING);
});

test('the writes that a replaced till has received back do not count', async () => {
  const { cluster, van: old } = await awayFor(1);
  cluster.setLink(old, {});
  cluster.heal();
  await cluster.converge();
  const van = await cluster.restart(old, { erase: true });
  await cluster.converge();
  cluster.partition(van);
  expect(await unsentAt(await cluster.restart(van))).toEqual(NOTHING);
});

test.each([0, 2_000])('a replica that keeps up has no notice, with a delay of %i ms', async (delayMs) => {
  const cluster = newCluster();
  await cluster.openReplica({ id: 'office' });
  const van = await cluster.openReplica({ id: 'van' });
  await cluster.converge();
  cluster.setLink(van, { bytesPerSecond: 2_000, delayMs });
  for (let sale = 0; sale < 100; sale++) {
    await van.session().put(`sale/${sale}`, 'tea');
    await cluster.advance(1_500);
    expect((await unsentAt(van)).hasNotice).toBe(false);
  }
  await cluster.converge();
  expect(await unsentAt(await cluster.restart(van)).then(({ hasNotice }) => hasNotice)).toBe(false);
});

test('a replica that has never had a peer counts nothing', async () => {
  const cluster = newCluster();
  const kiosk = await cluster.openReplica({ id: 'kiosk' });
  await kiosk.session().put('sale/1', 'tea');
  await cluster.advance(DAY);
  expect(await unsentAt(kiosk)).toEqual(NOTHING);
});

describe('writes that the office has had', () => {
  async function delivered() {
    const story = await awayFor(0);
    story.cluster.heal();
    await story.cluster.converge();
    await story.cluster.advance(MINUTE);
    expect(await unsentAt(story.van)).toEqual(NOTHING);
    return story;
  }

  test('count again once it has lost them, also after a restart, until it has them back', async () => {
    const { cluster, office, van } = await delivered();
    await cluster.restart(office, { erase: true });
    await cluster.advance(20_000);
    cluster.partition(van);
    const restarted = await cluster.restart(van);
    await cluster.advance(MINUTE);
    expect(await unsentAt(restarted)).toEqual({ unsent: expect.toSatisfy((it) => it > 150), hasNotice: true });

    cluster.heal();
    await cluster.converge();
    await cluster.advance(MINUTE);
    expect(await unsentAt(restarted)).toEqual(NOTHING);
  });

  test('do not count again if it has only restarted, or is switched off', async () => {
    const { cluster, office, van } = await delivered();
    const again = await cluster.restart(office);
    await cluster.advance(MINUTE);
    await again.close();
    const restarted = await cluster.restart(van);
    await cluster.advance(MINUTE);
    expect(await unsentAt(restarted)).toEqual(NOTHING);
  });
});

describe('a till is retired', () => {
  /** The till has passed its 200 sales to the depot of its shop. */
  async function retired({ isOffline }) {
    const cluster = newCluster();
    const office = await cluster.openReplica({ id: 'office' });
    const depot = await cluster.openReplica({ id: 'depot' });
    const till = await cluster.openReplica({ id: 'till', peers: ['depot'] });
    await cluster.converge();
    if (isOffline) cluster.partition(office);
    await pay(till, 'sale/');
    await cluster.advance(5 * MINUTE);
    await cluster.retire(till);
    await cluster.advance(5 * MINUTE);
    return { cluster, depot };
  }

  test('its sales are unsent at the only replica that has them, also after a restart, until the office has them', async () => {
    const story = await retired({ isOffline: true });
    const { cluster } = story;
    expect(await unsentAt(story.depot)).toEqual({ unsent: 200, hasNotice: true });
    const depot = await cluster.restart(story.depot);
    await cluster.advance(MINUTE);
    expect(await unsentAt(depot)).toEqual({ unsent: 200, hasNotice: true });
    cluster.heal();
    await cluster.converge();
    await cluster.advance(MINUTE);
    expect(await unsentAt(depot)).toEqual(NOTHING);
  });

  test('those that the office has do not count when the depot goes offline, or restarts', async () => {
    const { cluster, depot } = await retired({ isOffline: false });
    cluster.partition(depot);
    await cluster.advance(MINUTE);
    expect(await unsentAt(depot)).toEqual(NOTHING);
    const restarted = await cluster.restart(depot);
    await cluster.advance(MINUTE);
    expect(await unsentAt(restarted)).toEqual(NOTHING);
  });
});

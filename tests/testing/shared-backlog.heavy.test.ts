import { describe, expect, onTestFinished, test } from 'vitest';
import { createCluster } from '../../src/testing/library.js';

/* A backlog crosses the link between a shop and three servers of the office. Times are simulated, and are shares of what the link needs. */

const LINKS = {
  radio: { bytesPerSecond: 2_000, delayMs: 2_000, keys: 600, bytes: 2_000 },
  satellite: { bytesPerSecond: 250_000, delayMs: 300, keys: 1_500, bytes: 15_000 },
  line: { bytesPerSecond: 100_000, delayMs: 20, keys: 500, bytes: 2_000 },
};

function fill(replica, keys, bytes) {
  const session = replica.session();
  return Promise.all(Array.from({ length: keys }, (_, i) => session.put(`product/${i}`, 'x'.repeat(bytes))));
}

async function countAt(replica) {
  return (await replica.session({ waitMs: 0 }).collection('product/').scan().toArray()).length;
}

async function story(name, kind, peers = ['a', 'b', 'c']) {
  const { keys, bytes, ...link } = LINKS[name];
  const cluster = createCluster();
  onTestFinished(cluster.close);
  const office = [];
  for (const id of 'abc') office.push(await cluster.openReplica({ id }));
  await fill(office[0], keys, bytes);
  await cluster.converge();
  for (let i = 0; kind === 'snapshot' && i < 4; i++) await cluster.advance(15 * 60_000);
  expect((await office[0].status()).writes).toBe(kind === 'log' ? keys : 0);

  const shop = await cluster.openReplica({ id: 'shop', peers });
  cluster.partition(shop);
  const leastMs = (1_000 * keys * bytes) / link.bytesPerSecond;
  /** Waits until the shop has the backlog, and returns the time since `begunAt` as a multiple of the least. */
  const synced = async (begunAt, replica = shop) => {
    await cluster.converge();
    const took = (cluster.now - begunAt) / leastMs;
    expect(await countAt(replica)).toBe(keys);
    return took;
  };
  return { cluster, office, shop, link, leastMs, synced };
}

describe.each(['log', 'snapshot'])('a %s', (kind) => {
  test.each(['radio', 'satellite'])('fills a %s link, also when it is resumed', async (name) => {
    const { cluster, shop, link, leastMs, synced } = await story(name, kind, ['a']);
    cluster.setLink(shop, link);
    cluster.heal();
    const begunAt = cluster.now;
    await cluster.advance(leastMs / 10);
    expect(await synced(begunAt, await cluster.restart(shop))).toBeLessThan(1 / 0.8);
  });

  test.each(Object.keys(LINKS))('crosses a shared %s link about once, with no alarm', async (name) => {
    const { cluster, shop, link, leastMs, synced } = await story(name, kind);
    cluster.setLink(shop, link);
    cluster.heal();
    const begunAt = cluster.now;
    await cluster.advance(0.9 * leastMs);
    expect((await shop.status()).notices.join()).not.toMatch(/stalled|nothing has arrived|interrupted/);
    expect(await synced(begunAt)).toBeLessThan(1.45);
  });

  test.each([
    ['slow from the start', 10, 10],
    ['slow later', 1, 10],
    ['silent later', 1, Number.POSITIVE_INFINITY],
  ])('is not held up by a first sender that is %s', async (_, first, later) => {
    const { cluster, office, shop, link, leastMs, synced } = await story('satellite', kind, ['a', 'b']);
    const slower = (factor) => ({ ...link, bytesPerSecond: Math.max(link.bytesPerSecond / factor, 1) });
    cluster.setLink([shop, office[0]], slower(first));
    cluster.setLink([shop, office[1]], link);
    cluster.partition(office[1]);
    await cluster.advance(leastMs / 20);
    cluster.heal();
    const begunAt = cluster.now;
    await cluster.advance(leastMs / 3);
    cluster.setLink([shop, office[0]], slower(later));
    await cluster.advance(0.9 * leastMs);
    cluster.partition(office[0]);
    expect(await synced(begunAt)).toBeLessThan(1.3);
  });
});

describe("the shop's own backlog", () => {
  async function upload(name) {
    const { keys, bytes, ...link } = LINKS[name];
    const cluster = createCluster();
    onTestFinished(cluster.close);
    const replicas = [];
    for (const id of ['shop', 'a', 'b', 'c']) replicas.push(await cluster.openReplica({ id }));
    const [shop, ...office] = replicas;
    await cluster.converge();
    cluster.partition(shop);
    await fill(shop, keys, bytes);
    return { cluster, shop, office, link, keys, leastMs: (1_000 * keys * bytes) / link.bytesPerSecond };
  }

  test.each(Object.keys(LINKS))('crosses a shared %s link about once, with no alarm', async (name) => {
    const { cluster, shop, office, link, keys, leastMs } = await upload(name);
    cluster.setLink(shop, link);
    cluster.heal();
    await cluster.advance(0.9 * leastMs);
    for (const replica of [shop, ...office])
      expect((await replica.status()).notices.join()).not.toMatch(/stalled|nothing has arrived|accepted none/);
    await cluster.advance(0.55 * leastMs);
    expect(await Promise.all(office.map(countAt))).toEqual([keys, keys, keys]);
  });

  test.each([1, 25_000])('is not held up by a relay whose link slows down to %i bytes/s', async (bytesPerSecond) => {
    const { cluster, shop, office, link, keys, leastMs } = await upload('satellite');
    for (const server of office) cluster.setLink([shop, server], link);
    cluster.setLink([shop, office[0]], { ...link, delayMs: 50 });
    cluster.heal();
    await cluster.advance(0.3 * leastMs);
    cluster.setLink([shop, office[0]], { ...link, bytesPerSecond });
    await cluster.advance(0.9 * leastMs);
    expect(await Promise.all(office.map(countAt))).toEqual([keys, keys, keys]);
  });
});

test('a write is not held up by a silent peer that has announced it first', async () => {
  const cluster = createCluster();
  onTestFinished(cluster.close);
  const [a, b] = [await cluster.openReplica({ id: 'a' }), await cluster.openReplica({ id: 'b' })];
  const shop = await cluster.openReplica({ id: 'shop' });
  await cluster.converge();
  await cluster.advance(600_000);
  // The notice of a gets through, and its batch does not.
  cluster.setLink([shop, a], { bytesPerSecond: 2_000 });
  cluster.setLink([shop, b], { delayMs: 200 });
  await a.session().put('plan', 'x'.repeat(200_000));
  await cluster.advance(4_000);
  expect((await shop.session({ waitMs: 0 }).get('plan')).kind).toBe('found');
});

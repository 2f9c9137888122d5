import { describe, expect, onTestFinished, test } from 'vitest';
import { createCluster } from '../../src/testing/library.js';

/* A shop fetches a backlog that three servers of the office have. Times are simulated, and are shares of what the link needs. */

const LINKS = {
  radio: { bytesPerSecond: 2_000, delayMs: 2_000, keys: 600, bytes: 2_000 },
  satellite: { bytesPerSecond: 250_000, delayMs: 300, keys: 1_500, bytes: 15_000 },
  line: { bytesPerSecond: 100_000, delayMs: 20, keys: 500, bytes: 2_000 },
};

async function story(name, kind, peers = ['a', 'b', 'c']) {
  const { keys, bytes, ...link } = LINKS[name];
  const cluster = createCluster();
  onTestFinished(cluster.close);
  const office = [];
  for (const id of 'abc') office.push(await cluster.openReplica({ id }));
  const session = office[0].session();
  await Promise.all(Array.from({ length: keys }, (_, i) => session.put(`product/${i}`, 'x'.repeat(bytes))));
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
    expect(await replica.session().collection('product/').scan().toArray()).toHaveLength(keys);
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

import { expect, test } from 'vitest';
import { TERMS, World } from './world.js';

/* A new shop has two peers with the same keys. One has compacted them, and the other has not. */

const [KEYS, BYTES] = [500, 10_000];
const LINK = { bytesPerSecond: 100_000, delayMs: 100 };

/** Returns how many entries and writes the shop has received, after 1.2 times what the faster link needs. */
function receivedBeside(logLink) {
  const world = new World();
  const terms = { ...TERMS, clock: 'hybrid', retryWindowMs: 1_000 };
  const start = (id, compactMs) => world.start(id, { antiEntropyMs: 1_000, compactMs }, terms);
  const [a, b] = [start('a', 1_000), start('b', 300_000)];
  world.link(a, b);
  const keys = Array.from({ length: KEYS }, (_, i) => `product/${i}`);
  for (const key of keys) world.put(a, key, BYTES);
  for (let i = 0; i < 1_000 && world.status(a).writes > 0; i++) world.sleep(1_000);
  expect([a, b].map((node) => world.status(node).writes)).toEqual([0, KEYS]);

  const shop = start('shop', 1_000);
  world.network.wire(a.host, shop.host).pace = LINK;
  world.network.wire(b.host, shop.host).pace = logLink;
  for (const peer of [a, b]) world.link(peer, shop);
  world.sleep((1.2 * 1_000 * KEYS * BYTES) / LINK.bytesPerSecond);
  expect(keys.filter((key) => !world.has(shop, key))).toEqual([]);
  expect(world.status(shop).links.map(({ backlog }) => backlog?.hidden ?? 0)).toEqual([0, 0]);
  return [a, b].reduce((sum, { id }) => sum + shop.driver.linkTo(id).pulls.counts.writes, 0);
}

test.each([
  ['as fast', LINK],
  ['ten times slower', { ...LINK, bytesPerSecond: 10_000 }],
])('the keys arrive about once, and in time, if the link of the log is %s', (_, logLink) => {
  const received = receivedBeside(logLink);
  expect(received).toBeGreaterThanOrEqual(KEYS);
  expect(received).toBeLessThan(1.3 * KEYS);
});

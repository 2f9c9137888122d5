import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { runHubSeed } from './run.js';
import { FAULTS } from './shop.js';

const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);
const SEEDS = searchLength('BARISTA_HUB_SEEDS', 60, 160);
/** Seeds that have found a bug, or that find a planted one. */
const KEPT = [
  3, 18, 34, 41, 148, 249, 365, 367, 780, 1278, 1446, 2009, 2947, 4850, 106217716, 458451698, 562712166, 562714685,
  731005085, 731007605, 842007377, 853000663,
];

const PORTS = { checksum: (bytes) => crc32(bytes), drain: () => new Promise((resolve) => process.nextTick(resolve)) };
const run = (seed, feeds = 1 + (seed % 3)) => runHubSeed(seed, PORTS, feeds);

test.each(KEPT)('the hub passes seed %i', async (seed) => {
  expect((await run(seed, 1)).failures).toEqual([]);
});

test('a seed always gives the same run', async () => {
  expect(await run(FIRST_SEED)).toEqual(await run(FIRST_SEED));
});

test('the hub has every write once, and its status is true, under all faults', {
  timeout: 10_000 * SEEDS,
}, async () => {
  const kinds = new Set();
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const { failures, faults } = await run(seed);
    expect(failures, `seed ${seed}`).toEqual([]);
    for (const kind of faults.keys()) kinds.add(kind);
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect([...kinds]).toEqual(expect.arrayContaining([...FAULTS]));
});

import { expect, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { isLong, searchLength } from '../../support/length.js';
import { runMembership } from './membership.js';
import { Watchers } from './membership-watchers.js';
import { runOperators } from './operators.js';
import { WatchedCaches } from './watched-caches.js';

const SEEDS = searchLength('BARISTA_WATCHED', 12, 150);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

/** The short run plays all but the second of these: clocks, whether clients increment, append and the like, too, and whether merges read other keys. */
const MIXES = [
  ['logical', false, false],
  ['hybrid', false, false],
  ['hybrid', true, false],
  ['hybrid', true, true],
] as const;

test.each(MIXES.filter((_, i) => isLong || i !== 1))(
  'no history of joins, compaction, retirements and crashes makes a watch miss or repeat a change: %s clocks, operations %s, across keys %s',
  {
    timeout: 600_000,
  },
  (clock, operations, across) => {
    const total = { changes: 0, reordered: 0, compacted: 0 };
    const changesMin = 20 * SEEDS;
    // Histories differ widely in length, so a run of short ones is extended, to at most twice the seeds.
    const seedsToPlay = () => (total.changes > changesMin ? SEEDS : 2 * SEEDS);
    for (let seed = FIRST_SEED; seed < FIRST_SEED + seedsToPlay(); seed++) {
      const watchers = new Watchers(
        seededRandom(seed + 7),
        operations ? ['', 'm', 'm1', 'n'] : ['', 'k0', 'k1'],
        across,
      );
      const wrong = runMembership(seed, clock, { watchers, operations, across, batches: seed % 3 === 0 });
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
      for (const of of ['changes', 'reordered', 'compacted'] as const) total[of] += watchers.tally(of);
    }
    // Enough changes of each kind were delivered.
    expect(total.changes).toBeGreaterThan(changesMin);
    expect(total.reordered).toBeGreaterThan(SEEDS / 12);
    if (clock === 'hybrid' && !across) expect(total.compacted).toBeGreaterThan(SEEDS);
  },
);

test('a watch waits for a procedure that the status does not name yet', () => {
  const watchers = new Watchers(seededRandom(470104154), ['', 'm', 'm1', 'n'], true);
  expect(runMembership(470104147, 'hybrid', { watchers, operations: true, across: true, batches: false })).toBeNull();
});

/** These do not depend on the order in which writes are compacted. */
const ORDERLESS = ['puts', 'deletes', 'counter', 'tags'];
/** Every kind of key but `mixed`, where a late put that expires can leave no trace: a known issue. */
const EXACT = [...ORDERLESS, 'stock', 'text', 'staff', 'document', 'coupon'];

test.each([
  ['near', EXACT],
  ['away', EXACT],
  ['forgetful', ORDERLESS],
] as const)(
  'a cache that a watch maintains equals the store in the world "%s"',
  { timeout: 600_000 },
  (world, prefixes) => {
    let [compacted, restarts] = [0, 0];
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const caches = new WatchedCaches(seededRandom(seed + 7), prefixes);
      const wrong = runOperators(seed, world, caches);
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
      compacted += caches.compacted;
      restarts += caches.restarts;
    }
    expect(compacted).toBeGreaterThan(SEEDS / 2);
    // Only dropped tombstones end a watch.
    expect(restarts > 0).toBe(world === 'forgetful');
  },
);

test('a cache may keep a delete that a repair has undone after its tombstone was dropped', () => {
  expect(runOperators(8787801, 'forgetful', new WatchedCaches(seededRandom(8787808), ORDERLESS))).toBeNull();
});

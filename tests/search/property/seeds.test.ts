import { expect, test } from 'vitest';
import { runMembership } from './membership.js';
import { runOperators } from './operators.js';
import { runReturns } from './returns.js';

/* Seeds of random histories that have found a fault. */

test.each([
  ['logical', {}, [1_004_492, 4_010_556, 5_000_150, 2_017_804]],
  ['hybrid', {}, [2_011_235, 2_016_168, 994, 4_514, 4_829]],
  ['logical', { mistakes: true }, [100_327]],
  ['hybrid', { mistakes: true }, [100_833, 100_266, 100_669, 103_192]],
  ['hybrid', { operations: true }, [425]],
  ['logical', { batches: true, exchange: 'pulls' }, [1_329]],
  ['hybrid', { batches: true, exchange: 'both' }, [686]],
  ['hybrid', { batches: true, exchange: 'pulls' }, [474]],
] as const)('membership histories with %s clocks and %o', (clock, options, seeds) => {
  for (const seed of seeds) expect(runMembership(seed, clock, options), `seed ${seed}`).toBeNull();
});

test.each([2_306, 3_346, 6_959, 29_134, 963, 14_884])('replicas return at once, seed %i', (seed) => {
  expect(runReturns(seed)).toBeNull();
});

test.each([1_089, 7_848, 12_965, 40_870, 40_985, 18_938, 71_601, 32_616, 82_633])(
  'replicas with appends return at once, seed %i',
  (seed) => {
    expect(runReturns(seed, true)).toBeNull();
  },
);

test('a reverted replica detects the reversion from an interrupted transfer', () => {
  expect(runOperators(581, 'snapshots')).toBeNull();
});

test.each([
  ['away', 1_118, 'a share that began before a late put is added to the other side'],
  ['away', 1_352, 'a conflict outlasts a page that includes its loser'],
  ['restored', 8_110, 'a conflict is listed though its winner is never claimed'],
  ['away', 1_373, 'a write that arrives beside an unclaimed base is listed'],
  ['away', 4_707, 'a write that arrives after a cut snapshot transfer is listed'],
  ['restored', 3_669, 'orphans are claimed together with the snapshot that precedes them'],
  ['awayClock', 6_749, 'a write keeps its order when the clock error has grown since'],
  ['snapshots', 3_192, 'a write that its own origin has lost is claimed'],
  ['snapshots', 3_994, 'the origin of such a write takes a new incarnation'],
  ['apart', 5_705, 'two lost totals that end with the same write are both listed'],
  ['away', 20_010, 'a conflict outlasts a page though its winner overwrote nothing that it knew'],
  ['away', 779_593_736, 'so it does while the editions of some members are unknown'],
  ['away', 779_595_647, 'a base that the next one names as overwritten is not listed'],
  ['apart', 779_594_012, 'a lost total is listed at a replica whose log still has the winner'],
  ['forgetful', 1_378, 'a delete stays though the peer has dropped its tombstone'],
] as const)('operators in the world "%s", seed %i: %s', (world, seed) => {
  expect(runOperators(seed, world)).toBeNull();
});

test.each([71, 190, 233, 283, 770])('replicas correct different wrong clocks, seed %i', (seed) => {
  expect(runOperators(seed, 'clocks')).toBeNull();
});

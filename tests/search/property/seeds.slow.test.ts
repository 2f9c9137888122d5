import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { runMembership } from './membership.js';
import { Watchers } from './membership-watchers.js';
import { playStory, runOperators } from './operators.js';

/* Random histories that have found a fault: as explicit steps where a search can print them, else as seeds. */

test.each([
  ['logical', {}, [1_004_492, 4_010_556, 5_000_150, 2_017_804]],
  ['hybrid', {}, [2_011_235, 2_016_168, 994, 4_514, 4_829]],
  ['logical', { mistakes: true }, [100_327]],
  ['hybrid', { mistakes: true }, [100_833, 100_266, 100_669, 103_192]],
  ['hybrid', { operations: true }, [425]],
  ['hybrid', { operations: true, across: true }, [385_495_958, 813_000_455]],
  ['logical', { batches: true, exchange: 'pulls' }, [1_329]],
  ['hybrid', { batches: true, exchange: 'both' }, [686]],
  ['hybrid', { batches: true, exchange: 'pulls' }, [474]],
] as const)('membership histories with %s clocks and %o', (clock, options, seeds) => {
  for (const seed of seeds) expect(runMembership(seed, clock, options), `seed ${seed}`).toBeNull();
});

test.each([238_181_832, 611_000_499])('watches of a membership history, seed %i', (seed) => {
  const watchers = new Watchers(seededRandom(seed + 7), ['', 'k0', 'k1'], false);
  expect(runMembership(seed, 'hybrid', { watchers, batches: true })).toBeNull();
});

test.each([2_306, 3_346, 6_959, 29_134, 963, 14_884])('replicas return at once, seed %i', (seed) => {
  expect(runOperators(seed, 'returningPuts')).toBeNull();
});

test.each([1_089, 7_848, 12_965, 40_870, 40_985, 18_938, 71_601, 32_616, 82_633])(
  'replicas with appends return at once, seed %i',
  (seed) => {
    expect(runOperators(seed, 'returningAppends')).toBeNull();
  },
);

const STORIES = JSON.parse(readFileSync(new URL('operator-stories.json', import.meta.url), 'utf8'));

test.each(STORIES.map((story) => [story.name, story]))('operators: %s', (_, story) => {
  expect(playStory({ ...story, steps: story.steps.split(', ') })).toBeNull();
});

test('a put that was overwritten knowingly during a snapshot transfer is not listed', () => {
  const steps =
    '19 write 2 puts-1 put 2 new, 7 pull 0 2 3, 43 pull 1 2 3, 1 write 0 puts-1 put 1 new, 1986 pull 1 2, 12 compact 0 3, 39 pull 2 0 1, 48 write 2 puts-1 put 1 app, 17 pull 1 2 3, 39 compact 1 5';
  expect(playStory({ world: 'away', keys: ['puts-1'], sides: [0, 0, 0], hub: 1, steps: steps.split(', ') })).toBeNull();
});

import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { runSchedule } from './schedule.js';

const SEEDS = searchLength('BARISTA_SCHEDULES', 50, 12_000);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

function search(seeds: number, clock: 'logical' | 'hybrid', withBundles = false, isLimited = true): void {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + seeds; seed++) {
    const wrong = runSchedule(seed, clock, withBundles, isLimited);
    if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
  }
}

test('no schedule of accepts, reads, pulls and interruptions breaks a session or a vector', {
  timeout: 600_000,
}, () => {
  search(SEEDS, 'logical');
});

test('no schedule with concurrently exported or stale bundles breaks a session or a vector', {
  timeout: 600_000,
}, () => {
  search(SEEDS / 40, 'logical', true);
  search(SEEDS / 40, 'hybrid', true);
});

test('no schedule with wrong wall clocks breaks a session or a vector, or passes a drift limit', {
  timeout: 600_000,
}, () => {
  search(SEEDS / 2, 'hybrid');
});

test('no schedule with wrong wall clocks and no drift limit breaks a session or a vector, or waits for a clock', {
  timeout: 600_000,
}, () => {
  search(SEEDS / 2, 'hybrid', false, false);
});

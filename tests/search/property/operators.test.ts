import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { runOperators, WORLDS } from './operators.js';

const SEEDS = searchLength('BARISTA_OPERATORS', 40, 500);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

test.each(Object.keys(WORLDS))(
  'every write counts by its first stamp in the world "%s"',
  { timeout: 600_000 },
  (world) => {
    const tally = {};
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const wrong = runOperators(seed, world, undefined, tally);
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
    const { keys, ...excused } = tally;
    const reasons = Object.entries(excused).map(([reason, count]) => `${count} ${reason}`);
    if (SEEDS > 40) process.stdout.write(`${world}: ${keys} keys checked; excused: ${reasons.join(', ') || 'none'}\n`);
    expect(keys).toBe(3 * SEEDS);
  },
);

test('a put that is compacted while the put that overwrote it is unclaimed is listed as a conflict', () => {
  expect(runOperators(1017029239, 'away')).toBeNull();
});

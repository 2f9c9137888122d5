import { expect, test } from 'vitest';
import { onlyLong, searchLength } from '../../support/length.js';
import { runMembership } from './membership.js';

/** For both kinds. Where replicas sync only by bundles, each healing makes hundreds of them. */
const SEEDS = {
  both: searchLength('BARISTA_HISTORIES', 1, 120),
  bundles: searchLength('BARISTA_HISTORIES', 1, 12),
} as const;
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

function search(clock: 'logical' | 'hybrid', exchange: keyof typeof SEEDS): void {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS[exchange]; seed++) {
    let wrong: string | null;
    try {
      wrong = runMembership(seed, clock, { exchange });
    } catch (thrown) {
      throw new Error(`seed ${seed}`, { cause: thrown });
    }
    if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
  }
}

for (const clock of ['logical', 'hybrid'] as const) {
  test(`bundles exported and imported alongside pulls lose no write, with ${clock} clocks`, {
    timeout: 600_000,
  }, () => {
    search(clock, 'both');
  });

  onlyLong(`nor do replicas that only ever meet by bundles, with ${clock} clocks`, { timeout: 600_000 }, () =>
    search(clock, 'bundles'),
  );
}

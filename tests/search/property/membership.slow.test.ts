import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { type HistoryOptions, runMembership } from './membership.js';

const SEEDS = searchLength('BARISTA_HISTORIES', 2, 160);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

function tryMembership(seed: number, clock: 'logical' | 'hybrid', options: HistoryOptions = {}): string | null {
  try {
    return runMembership(seed, clock, options);
  } catch (thrown) {
    throw new Error(`seed ${seed}`, { cause: thrown });
  }
}

for (const clock of ['logical', 'hybrid'] as const) {
  test(`no history of joins, compaction, retirements and returns loses a write, with ${clock} clocks`, {
    timeout: 3_600_000,
  }, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const wrong = tryMembership(seed, clock);
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  });
}

for (const clock of ['logical', 'hybrid'] as const) {
  test(`no history applies a read-modify-write operation twice, with ${clock} clocks`, { timeout: 600_000 }, () => {
    // What is never pruned makes long logs: each takes as long as ten of the others.
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 20; seed++) {
      const wrong = tryMembership(seed, clock, { operations: true });
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  });
}

for (const clock of ['logical', 'hybrid'] as const) {
  for (const exchange of ['pulls', 'both'] as const) {
    test(`no history shows a partial batch, with ${clock} clocks and ${exchange}`, { timeout: 600_000 }, () => {
      for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 4; seed++) {
        const wrong = tryMembership(seed, clock, { batches: true, exchange });
        if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
      }
    });
  }
}

for (const clock of ['logical', 'hybrid'] as const) {
  test(`no write is lost when replicas start on the wrong data, with ${clock} clocks`, {
    timeout: 600_000,
  }, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 10; seed++) {
      const wrong = tryMembership(seed, clock, { mistakes: true });
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  });
}

for (const clock of ['logical', 'hybrid'] as const) {
  test(`no write is lost when replicas lose their data and are restored from backups, with ${clock} clocks`, {
    timeout: 600_000,
  }, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 10; seed++) {
      const wrong = tryMembership(seed, clock, { backups: true });
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  });
}

for (const clock of ['logical', 'hybrid'] as const) {
  test(`no history waits forever for an absent member, with ${clock} clocks`, { timeout: 600_000 }, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 10; seed++) {
      const wrong = tryMembership(seed, clock, { away: true });
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  });
}

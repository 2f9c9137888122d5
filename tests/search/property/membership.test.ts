import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { type HistoryOptions, runMembership } from './membership.js';

const SEEDS = searchLength('BARISTA_HISTORIES', 2, 2_000);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

function tryMembership(seed: number, clock: 'logical' | 'hybrid', options: HistoryOptions = {}): string | null {
  try {
    return runMembership(seed, clock, options);
  } catch (thrown) {
    throw new Error(`seed ${seed}`, { cause: thrown });
  }
}

for (const clock of ['logical', 'hybrid'] as const) {
  test(`no history of joins, folding, retirements and returns loses a write, with ${clock} clocks`, {
    timeout: 600_000,
  }, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const wrong = tryMembership(seed, clock);
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  });
}

for (const clock of ['logical', 'hybrid'] as const) {
  test(`nor counts an operation twice that reads what it changes, with ${clock} clocks`, { timeout: 600_000 }, () => {
    // What is never pruned makes long logs: each takes as long as ten of the others.
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 20; seed++) {
      const wrong = tryMembership(seed, clock, { operations: true });
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  });
}

for (const clock of ['logical', 'hybrid'] as const) {
  for (const exchange of ['pulls', 'both'] as const) {
    test(`nor shows a batch in halves, with ${clock} clocks and ${exchange}`, { timeout: 600_000 }, () => {
      for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 4; seed++) {
        const wrong = tryMembership(seed, clock, { batches: true, exchange });
        if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
      }
    });
  }
}

for (const clock of ['logical', 'hybrid'] as const) {
  test(`nor does one in which replicas are started on the wrong data, with ${clock} clocks`, {
    timeout: 600_000,
  }, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 10; seed++) {
      const wrong = tryMembership(seed, clock, { mistakes: true });
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  });
}

for (const clock of ['logical', 'hybrid'] as const) {
  test(`nor one in which they lose their data and are restored from backups, with ${clock} clocks`, {
    timeout: 600_000,
  }, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 10; seed++) {
      const wrong = tryMembership(seed, clock, { backups: true });
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  });
}

for (const clock of ['logical', 'hybrid'] as const) {
  test(`nor one with replicas of an earlier edition, with ${clock} clocks`, { timeout: 600_000 }, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 16; seed++) {
      const wrong = tryMembership(seed, clock, { mixed: true });
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  });
}

for (const clock of ['logical', 'hybrid'] as const) {
  test(`nor does one wait for ever for a member that is away, with ${clock} clocks`, { timeout: 600_000 }, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 10; seed++) {
      const wrong = tryMembership(seed, clock, { away: true });
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  });
}

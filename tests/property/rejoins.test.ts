import { expect, test } from 'vitest';
import { searchLength } from '../length.js';
import { runRejoins } from './rejoins.js';

const HISTORIES = searchLength('BARISTA_REJOINS', 50, 1_000);
const FIRST = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

test.each(['put', 'append'])(
  'rejoins that overlap keep what sessions need, and come to an end, where clients %s',
  { timeout: 3_600_000 },
  (kind) => {
    for (let seed = FIRST; seed < FIRST + HISTORIES; seed++) {
      const wrong = runRejoins(seed, kind === 'append');
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  },
);

test.each([
  [2306, 'a write is given up while its resubmitted copy has come by a transfer that was cut'],
  [3346, 'one peer gives a page of the base store, and another the rest'],
  [6959, 'a base store that was just taken over is taken apart again'],
  [963, 'the larger side has old writes that a member could not take, and has folded nothing'],
])('seed %i: %s', (seed) => {
  expect(runRejoins(seed)).toBeNull();
});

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
  [29134, 'a base store that was just taken over is taken apart while sessions need its writes'],
  [963, 'the larger side has old writes that a member could not take, and has folded nothing'],
  [14884, 'a transfer is cut before the copy of a write that its peer did not send'],
])('seed %i: %s', (seed) => {
  expect(runRejoins(seed)).toBeNull();
});

test.each([
  [1089, 'a replica between two sides holds a write that stands between their base times'],
  [7848, 'two base stores have different totals under one stamp'],
  [12965, 'a base store is taken apart, and the peer that was to send its writes is restored from a backup'],
  [40870, 'a part of a base store is taken, and another peer that lacks its writes ends the rejoin'],
  [40985, 'a write is given up for a copy that the last batch of a transfer has brought'],
  [18938, 'a backup is taken after a write of an unfinished transfer was resubmitted'],
  [71601, 'a replica that has yet to settle what stands in its new base store is asked by others that rejoin'],
])('with appends, seed %i: %s', (seed) => {
  expect(runRejoins(seed, true)).toBeNull();
});

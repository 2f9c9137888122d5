import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { playLimited, type Tally } from './limited.js';
import { playRecovery } from './limited-recovery.js';

const HISTORIES = searchLength('BARISTA_LIMITED', 10, 250);
const FIRST = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);
test('replicas converge alongside restricted replicas and a Byzantine one', { timeout: 3_600_000 }, () => {
  for (let seed = FIRST; seed < FIRST + HISTORIES; seed++) {
    const wrong = playLimited(seed, false);
    if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
  }
});

test('replicas converge when one learns late that its writes were forbidden', { timeout: 3_600_000 }, () => {
  const tally: Tally = { checks: 0, excuses: 0 };
  for (let seed = FIRST; seed < FIRST + HISTORIES; seed++) {
    const wrong = playLimited(seed, true, tally);
    if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
  }
  console.log(`${tally.checks} reads and final values, of which ${tally.excuses} needed an excused write`);
});

test('no write on a surviving disk is lost when disks are replaced, restored or go back', {
  timeout: 3_600_000,
}, () => {
  const tally = {};
  for (let seed = FIRST; seed < FIRST + HISTORIES; seed++) {
    const wrong = playRecovery(seed, tally);
    if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
  }
  console.log(`histories with each event: ${JSON.stringify(tally)}`);
  expect(tally).toHaveProperty('accepted');
});

test.each([
  1089, 1130, 1426, 1532, 2150, 2355, 2676, 2818, 2930, 6390, 100049, 100146, 100347, 100450, 200866, 917625342,
  237099527, 237099593,
])('no write is lost or stays apart in history %i of lost disks', (seed) => {
  expect(playRecovery(seed)).toBeNull();
});

test.each([466, 573, 1022, 1079, 416323528])(
  'replicas converge in history %i, in which one discards writes that others have accepted',
  (seed) => {
    expect(playLimited(seed, true)).toBeNull();
  },
);

test('replicas converge when a restricted replica overwrites its own write with one that it may not replicate', () => {
  expect(playLimited(119, false)).toBeNull();
});

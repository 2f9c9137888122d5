import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { playLimited } from './limited.js';

const HISTORIES = searchLength('BARISTA_LIMITED', 10, 1_000);
const FIRST = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);
test('replicas agree beside others that may write little, and one that lies', { timeout: 3_600_000 }, () => {
  for (let seed = FIRST; seed < FIRST + HISTORIES; seed++) {
    const wrong = playLimited(seed, false);
    if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
  }
});

test('replicas agree when one hears late that it may not write what it has written', { timeout: 3_600_000 }, () => {
  for (let seed = FIRST; seed < FIRST + HISTORIES; seed++) {
    const wrong = playLimited(seed, true);
    if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
  }
});

test.each([466, 573])('and agree later in history %i, in which one gives up writes that others have taken', (seed) => {
  expect(playLimited(seed, true)).toBeNull();
});

test('and in one in which a limited replica overwrites its own write with one that it may not bring', () => {
  expect(playLimited(119, false)).toBeNull();
});

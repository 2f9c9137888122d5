import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { playNewcomer } from './newcomer.js';

const HISTORIES = searchLength('BARISTA_NEWCOMERS', 30, 500);
const FIRST = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

test('a new replica that pulls from several peers at once misses nothing', { timeout: 3_600_000 }, () => {
  for (let seed = FIRST; seed < FIRST + HISTORIES; seed++) {
    const wrong = playNewcomer(seed);
    if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
  }
});

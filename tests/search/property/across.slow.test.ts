import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { runAcross } from './across.js';

/** More by BARISTA_ACROSS=100000. */
const SEEDS = searchLength('BARISTA_ACROSS', 10, 300);

test('cross-key operations match a plain fold of all writes', () => {
  for (let seed = 1; seed <= SEEDS; seed++) expect(runAcross(seed), `seed ${seed}`).toBeNull();
});

import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { runAcross } from './across.js';

/** The index of long histories is then kept of every one. */
const LIMITS = { longWritesMin: 3, markGap: 2 };

/** More by BARISTA_ACROSS=100000. */
const SEEDS = searchLength('BARISTA_ACROSS', 5, 600);

test('operations that read other keys with long histories come to what a plain fold of all writes does', () => {
  for (let seed = 1; seed <= SEEDS; seed++) expect(runAcross(seed, LIMITS), `seed ${seed}`).toBeNull();
});

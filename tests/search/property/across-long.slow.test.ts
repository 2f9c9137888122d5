import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { runAcross } from './across.js';

/** The index of long histories is then kept of every one. */
const LIMITS = { longWritesMin: 3, savePointGap: 2 };

/** More by BARISTA_ACROSS=100000. */
const SEEDS = searchLength('BARISTA_ACROSS', 5, 300);

test('cross-key operations with long histories match a plain fold of all writes', () => {
  for (let seed = 1; seed <= SEEDS; seed++) expect(runAcross(seed, LIMITS), `seed ${seed}`).toBeNull();
});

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

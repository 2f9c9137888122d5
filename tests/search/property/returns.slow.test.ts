import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { runReturns } from './returns.js';

const HISTORIES = searchLength('BARISTA_RETURNS', 10, 1_000);
const FIRST = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

test.each(['put', 'append'])(
  'replicas that return together keep session dependencies, and converge, where clients %s',
  { timeout: 3_600_000 },
  (kind) => {
    for (let seed = FIRST; seed < FIRST + HISTORIES; seed++) {
      const wrong = runReturns(seed, kind === 'append');
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
  },
);

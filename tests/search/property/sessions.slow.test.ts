import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { runSessions } from './sessions.js';

const SEEDS = searchLength('BARISTA_HISTORIES', 40, 4_000);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

test('no history shows a session a value whose delete it has read', { timeout: 3_600_000 }, () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const wrong = runSessions(seed);
    if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
  }
});

test('a session that has read a recreated key may read it again at a replica that lacks the delete', () => {
  expect(runSessions(322473771)).toBeNull();
});

test('a session that has read a delete does not depend on a later removal that an unfinished sync hides', () => {
  expect(runSessions(360766861)).toBeNull();
});

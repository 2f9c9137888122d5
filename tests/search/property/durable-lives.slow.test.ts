import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { runLives } from './durable-life.js';

const SEEDS = searchLength('BARISTA_LIVES', 3, 400);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

test('a durable replica never restarts with less than was acknowledged, or with partial writes', {
  timeout: 3_600_000,
}, () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const wrong = runLives(seed);
    if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
  }
});

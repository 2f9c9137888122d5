import { expect, test } from 'vitest';
import { EDITS, play, settings } from './two-writers.js';

const PAIRS = Object.keys(EDITS).flatMap((ana) => Object.keys(EDITS).map((ben) => [ana, ben]));
const named = (setting) => [Object.entries(setting).flat().join(' '), setting];

test.each([...settings()].map(named))('each lost edit is reported once, and nothing else: %s', async (_, setting) => {
  expect(await play(setting, PAIRS, 5)).toEqual([]);
});

// That is more than any rule looks back or ahead.
test.each(
  [...settings()]
    .filter(
      ({ servers, ana, ben, order, reloads }) =>
        ben === 'device' && order === 'ben' && (reloads || ana === 'session') && servers === 2,
    )
    .map(named),
)('so it is after 1,100 keystrokes: %s', async (_, setting) => {
  const pairs = ['put', 'patch'].map((ben) => ['sentence', ben]);
  expect(await play(setting, pairs, 1_100)).toEqual([]);
});

import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { draw, example, run } from '../master/picture/draw.js';

/* The tutorial's pictures are those of its scripts. `npm run golden` redraws them. */

const page = readFileSync('docs/start/bayou.md', 'utf8');
const NAMES = readdirSync('examples/bayou').map((file) => file.replace('.txt', ''));

test.each(NAMES)('the tutorial shows %s with its current picture', async (name) => {
  expect(page).toContain(`(../../examples/bayou/${name}.txt)`);
  expect(page).toContain(`(bayou/${name}.svg)`);
  await expect((await draw(example(`bayou/${name}`))).source).toMatchFileSnapshot(`../../docs/start/bayou/${name}.svg`);
});

test('the tutorial has no picture without a script', () => {
  expect(readdirSync('docs/start/bayou')).toEqual(NAMES.map((name) => `${name}.svg`));
});

test.each([
  ['02-tie', '--tie-break higher', '--tie-break lower', 'special:mocha'],
  ['03-pruning', 'joinServers', 'options --history whole\njoinServers', '1@counter#1 ana:1 put table-1:espresso'],
  ['05-bridge', /(put .*\n)(sync .*\n)/, '$2$1', 'order:ERR_KEY'],
  ['11-wrong-clock', 'setClock counter +2h\n', '', 'special:latte'],
])('the exercise on %s has the stated result', async (name, from, to, printed) => {
  expect(page).toContain(printed);
  expect((await run(example(`bayou/${name}`).replace(from, to))).split('\n')[0]).toBe(printed);
});

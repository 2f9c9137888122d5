import { expect, test } from 'vitest';
import { loaderArguments } from '../../src/base/loader-arguments.js';

test.each([
  ['-r ./.pnp.cjs --loader ./.pnp.loader.mjs', '-r ./.pnp.cjs --loader ./.pnp.loader.mjs'],
  ['--inspect --require=/app/.pnp.cjs -r ./agent.js', '--require=/app/.pnp.cjs'],
  ['--import tsx --max-old-space-size=64', ''],
])('of %s, a child process gets "%s"', (given, passed) => {
  expect(loaderArguments(given.split(' ')).join(' ')).toBe(passed);
});

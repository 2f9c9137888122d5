import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { apart } from './builds.js';
import { readMutants } from './mutant.js';
import { plantIn } from './tree.js';

/*
 * Compiling the whole source for each planted bug is too slow for every change. Here only the files that a bug edits are
 * checked, against the declarations of the others. `npm run mutants` also notices a bug that breaks another file.
 */

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const tree = mkdtempSync(join(tmpdir(), 'barista-planted-'));

beforeAll(() => {
  const filter = (path) => !/\.(?:c?js|cache)$/.test(path);
  for (const name of ['src', 'master']) cpSync(join(ROOT, 'dist', name), join(tree, name), { recursive: true, filter });
  for (const name of ['package.json', 'tsconfig.base.json']) cpSync(join(ROOT, name), join(tree, name));
  symlinkSync(join(ROOT, 'node_modules'), join(tree, 'node_modules'));
});
afterAll(() => rmSync(tree, { recursive: true }));

/** The compiler's errors for bugs that edit different files, each after the name of its bug. */
async function errorsOf(mutants) {
  // The compiler prefers a source file to the declaration file beside it.
  for (const mutant of mutants) {
    const sources = new Map(mutant.changes.map((file) => [file, readFileSync(join(ROOT, file), 'utf8')]));
    for (const [file, source] of plantIn(sources, mutant)) writeFileSync(join(tree, file), source);
  }

  const files = mutants.flatMap(({ changes }) => changes);
  const compilerOptions = { types: ['node'], noEmit: true, composite: false, declaration: false };
  writeFileSync(
    join(tree, 'tsconfig.json'),
    JSON.stringify({ extends: './tsconfig.base.json', compilerOptions, files }),
  );
  const options = { cwd: tree, all: true, reject: false };
  const { failed, all } = await execa('node_modules/.bin/tsc', ['--pretty', 'false', '--singleThreaded'], options);
  for (const file of files) rmSync(join(tree, file));

  const bugOf = (error) => mutants.find(({ changes }) => changes.some((file) => error.startsWith(file)))?.name;
  return failed ? all.split(/\n(?! )/).map((error) => `${bugOf(error) ?? 'the compiler'}: ${error}`) : [];
}

test('every planted bug compiles', async () => {
  const errors = [];
  for (const group of apart(readMutants(join(ROOT, 'tests/search/mutants/bugs'))))
    errors.push(...(await errorsOf(group)));
  expect(errors).toEqual([]);
});

test('a bug that leaves a name unused is reported', async () => {
  const file = 'src/base/crc32.ts';
  const edits = [{ file, within: 'crc32', find: 'of bytes', replace: 'of [0]' }];
  expect(await errorsOf([{ name: 'unused', changes: [file], edits }])).toEqual([
    expect.stringMatching(/^unused: .*TS6133/),
  ]);
});

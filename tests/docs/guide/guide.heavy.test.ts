import { execFile } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { transformWithEsbuild } from 'vite';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { SCRATCH } from '../../support/package-folder.js';
import { PAGES } from './page.js';

/* The code of the guide is run, as it stands there, against the package as it is built; and it is what strict types allow. */

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const PROGRAMS = join(SCRATCH, 'guide');
const run = promisify(execFile);
let folder: string;

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-guide-'));
  mkdirSync(PROGRAMS, { recursive: true });
  const bookings = ['bookings', 'commands', 'primary'].flatMap((it) => [`bookings/${it}.js`, `bookings/${it}.d.ts`]);
  for (const recipe of [...bookings, 'tickets/tickets.js'])
    copyFileSync(join(ROOT, 'examples', recipe), join(PROGRAMS, basename(recipe)));
  for (const { name, program } of PAGES) writeFileSync(join(PROGRAMS, `${name}.ts`), program);
});

afterAll(() => {
  rmSync(folder, { recursive: true, force: true });
  rmSync(PROGRAMS, { recursive: true, force: true });
});

test('there are pages', () => {
  expect(PAGES.map(({ name }) => name)).toEqual(
    expect.arrayContaining([
      'quickstart',
      'collections',
      'sessions',
      'reading',
      'atomic-operations',
      'merging',
      'watching',
      'conflicts',
      'offline',
      'bundles',
      'error-handling',
      'data-modelling',
      'groups',
      'sql',
    ]),
  );
  for (const { name, prints } of PAGES) expect(prints.length, name).toBeGreaterThan(0);
});

test.each(PAGES)('$name prints what it says', async ({ name, program, isPlain, prints }) => {
  const { code } = isPlain
    ? { code: program }
    : await transformWithEsbuild(program, `${name}.ts`, { sourcemap: false });
  const file = join(PROGRAMS, `${name}.js`);
  writeFileSync(file, code);
  const { stdout, stderr } = await run(process.execPath, [file], { cwd: folder, timeout: 50_000 });
  expect(stderr).toBe('');
  expect(stdout.trimEnd().split('\n')).toEqual(prints);
});

test('all TypeScript compiles under strict', async () => {
  const options = [
    '--ignoreConfig',
    '--strict',
    '--noEmit',
    '--skipLibCheck',
    '--module',
    'nodenext',
    '--target',
    'es2023',
    '--types',
    'node',
  ];
  const files = PAGES.filter(({ isPlain }) => !isPlain).map(({ name }) => join(PROGRAMS, `${name}.ts`));
  const compiled = run(process.execPath, [join(ROOT, 'node_modules/typescript/bin/tsc'), ...options, ...files], {
    cwd: ROOT,
  });
  await expect(
    compiled.catch((error: { stdout: string }) => Promise.reject(new Error(error.stdout))),
  ).resolves.toBeDefined();
});

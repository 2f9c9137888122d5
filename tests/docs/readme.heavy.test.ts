import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { CLI } from '../support/barista.js';

/* The README's script and program run here as they are printed. The first block is what CI runs; tests/system/package.long.test.ts installs the package. */

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const readme = readFileSync(join(ROOT, 'README.md'), 'utf8');
const blocks = [...readme.matchAll(/^```(\w*)\n(.*?)^```$/gms)].map(([, language, text]) => ({ language, text }));

function project() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-readme-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  mkdirSync(join(folder, 'node_modules/.bin'), { recursive: true });
  symlinkSync(ROOT, join(folder, 'node_modules/barista'));
  const command = `#!/bin/sh\nexec node '${CLI}' "$@"\n`;
  writeFileSync(join(folder, 'node_modules/.bin/barista'), command, { mode: 0o755 });
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  return folder;
}

const run = async (program, args, folder) => (await promisify(execFile)(program, args, { cwd: folder })).stdout;

test('the script prints what the README says', async () => {
  const at = blocks.findIndex(({ text }) => text.startsWith('npx barista master'));
  expect(await run('bash', ['-c', blocks[at].text], project())).toBe(blocks[at + 1].text);
});

test('the scripts of the tutorial pass as the README runs them', async () => {
  const { text } = blocks.find(({ text }) => text.startsWith('npx barista test'));
  // tests/master/golden.test.ts runs them on real replicas.
  const simulated = text.split('\n').find((line) => line.includes('--world simulated'));
  expect(await run('bash', ['-c', simulated], project())).toMatch(/^13 passed in/m);
});

test('the program prints what the README says, and ends', async () => {
  const { text } = blocks.find(({ language }) => language === 'js');
  const folder = project();
  writeFileSync(join(folder, 'program.js'), text);
  const [, printed] = /^It prints `(.*?)`/m.exec(readme);
  expect(await run(process.execPath, ['program.js'], folder)).toBe(`${printed}\n`);
});

import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { CLI } from '../support/barista.js';

/* The quickstart's script and the README's program run here as they are printed. The first block is what CI runs; tests/system/package.long.test.ts installs the package. */

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const readme = readFileSync(join(ROOT, 'README.md'), 'utf8');
const quickstart = readFileSync(join(ROOT, 'docs/start/quickstart.md'), 'utf8');
const blocks = [...(readme + quickstart).matchAll(/^```(\w*)\n(.*?)^```$/gms)].map(([, language, text]) => ({
  language,
  text,
}));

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

test('the script prints what the quickstart says', async () => {
  const at = blocks.findIndex(({ text }) => text.startsWith('npx barista master'));
  expect(await run('bash', ['-c', blocks[at].text], project())).toBe(blocks[at + 1].text);
});

test('the table of ideas names files that exist, and scripts that pass', async () => {
  const rows = [...readme.matchAll(/^\|[^|]+\| `([^`]+)` \| `([^`]+)` \|$/gm)];
  expect(rows.length).toBe(12);
  expect(rows.map(([, file]) => file).filter((file) => !existsSync(join(ROOT, file)))).toEqual([]);
  const { scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  for (const [, , command] of rows) {
    const words = command.split(' ');
    if (words[0] === 'npm') expect(scripts).toHaveProperty([words[words[2] === '-s' ? 3 : 2]]);
    const [, own] = command.split('npm run -s barista -- ');
    if (own?.startsWith('sim')) {
      const folder = project();
      expect(await run(process.execPath, [CLI, ...own.split(' ')], folder)).toMatch(/^seed 1 ok$/m);
      const picture = readFileSync(join(folder, words.at(-1)), 'utf8');
      await expect(picture).toMatchFileSnapshot(join(ROOT, 'docs/start/partitions.svg'));
    } else if (own !== undefined) expect(await run('npm', words.slice(1), ROOT)).toMatch(/^1 passed in/m);
  }
});

test('no command can fetch the other project that is named barista', () => {
  expect(readme).not.toContain('npx barista');
});

test('the scripts of the tutorial pass in an installed package', async () => {
  // tests/master/golden.test.ts runs them on real replicas.
  const command = 'npx barista test node_modules/barista/examples/bayou --world simulated';
  expect(await run('bash', ['-c', command], project())).toMatch(/^13 passed in/m);
});

test('the program prints what the README says, and ends', async () => {
  const { text } = blocks.find(({ language }) => language === 'js');
  const folder = project();
  writeFileSync(join(folder, 'program.js'), text);
  const [, printed] = /^It prints `(.*?)`/m.exec(readme);
  expect(await run(process.execPath, ['program.js'], folder)).toBe(`${printed}\n`);
});

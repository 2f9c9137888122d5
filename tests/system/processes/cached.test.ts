import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { CLI } from '../../support/barista.js';

test.for(['replica', 'main'])('the bundled program %s runs from the code cache that the build made', async (name) => {
  const path = fileURLToPath(new URL(`../../../dist/src/bin/${name}.cjs`, import.meta.url));
  const program = `console.log(require(${JSON.stringify(path)}).script.cachedDataRejected); process.exit()`;
  expect((await execa(process.execPath, ['-e', program])).stdout).toBe('false');
});

test('the replicas of a script load merge procedures', async ({ onTestFinished }) => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-longest-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'longest.mjs');
  const merge = '({ value, current = "" }) => (value.length > current.length ? value : undefined)';
  writeFileSync(path, `export default { name: 'longest', version: 1, merge: ${merge} };`);
  const lines = ['joinServer s', 'joinClient c s', 'merge c k longest@1 long', 'merge c k longest@1 so', 'get c k'];
  const { stdout } = await execa(process.execPath, [CLI, 'master', '--procedures', path], { input: lines.join('\n') });
  expect(stdout).toBe('k:long');
});

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { CLI } from '../../support/barista.js';

const TERMS = '--tie-break higher --clock logical --retry-window 1000ms --history pruned --max-drift off';

test.for([
  ['main', ['--version']],
  ['main', ['master', '/dev/null']],
  ['main', ['server', '--id', 'a', '--port', '0', '--data-dir', 'data', '--memory', '256MB']],
  [
    'replica',
    `server --id a --port 0 --cluster c --incarnation 1 ${TERMS} --anti-entropy 1000ms --lifeline`.split(' '),
  ],
])('%s %j runs from the cache that its first run has made', async ([name, words], { onTestFinished }) => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-cached-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = fileURLToPath(new URL(`../../../dist/src/bin/${name}.cjs`, import.meta.url));
  const program = `
    require(${JSON.stringify(path)});
    require(${JSON.stringify(path.replace(/\.cjs$/, '-code.cjs'))}).started.then(() => process.exit())`;
  const env = {
    XDG_CACHE_HOME: folder,
    NODE_DISABLE_COMPILE_CACHE: undefined,
    NODE_COMPILE_CACHE: undefined,
    NODE_DEBUG_NATIVE: 'COMPILE_CACHE',
  };
  const isCached = async () =>
    (await execa(process.execPath, ['-e', program, name, ...words], { cwd: folder, env })).stderr.includes(
      '-code.cjs was accepted',
    );
  expect([await isCached(), await isCached()]).toEqual([false, true]);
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

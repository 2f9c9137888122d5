import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { CLI } from '../../support/barista.js';
import { BUILDER, WITHOUT_USER_CACHE } from './builder.js';

test.for(['replica', 'main'])('the bundled program %s runs from the code cache that the build made', async (name) => {
  const path = fileURLToPath(new URL(`../../../dist/src/bin/${name}.cjs`, import.meta.url));
  const program = `console.log(require(${JSON.stringify(path)}).script.cachedDataRejected); process.exit()`;
  expect((await execa(BUILDER, ['-e', program], WITHOUT_USER_CACHE)).stdout).toBe('false');
});

const TERMS = '--tie-break higher --clock logical --retry-window 1000ms --history pruned --max-drift off';

test.for([
  ['main', ['--version']],
  ['main', ['master', '/dev/null']],
  ['main', ['server', '--id', 'a', '--port', '0', '--data-dir', 'data', '--memory', '256MB']],
  [
    'replica',
    `server --id a --port 0 --cluster c --incarnation 1 ${TERMS} --anti-entropy 1000ms --lifeline`.split(' '),
  ],
])('%s %j makes its own cache where that of the build does not fit', async ([name, words], { onTestFinished }) => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-cached-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = fileURLToPath(new URL(`../../../dist/src/bin/${name}.cjs`, import.meta.url));
  const program = `
    const { module, script } = require(${JSON.stringify(path)});
    process.on('exit', () => console.log(script.cachedDataRejected));
    module.exports.started.then(() => process.exit())`;
  const options = { cwd: folder, env: { XDG_CACHE_HOME: folder, NODE_DISABLE_COMPILE_CACHE: '' }, lines: true };
  const run = async () =>
    (await execa(process.execPath, ['--no-opt', '-e', program, name, ...words], options)).stdout.at(-1);
  expect([await run(), await run()]).toEqual(['undefined', 'false']);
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

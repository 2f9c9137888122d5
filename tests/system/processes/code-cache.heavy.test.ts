import {
  chmodSync,
  copyFileSync,
  existsSync,
  globSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';

const codeOf = (word) => `console.log('${word}'); module.exports = { started: Promise.resolve() };`;

/** The built loader beside a tiny program, and an empty home directory. */
function installation() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-code-cache-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [loader, code] = ['p.cjs', 'p-code.cjs'].map((name) => join(folder, name));
  copyFileSync(new URL('../../../dist/src/bin/main.cjs', import.meta.url), loader);
  writeFileSync(code, codeOf('tea'));
  const directory = join(folder, '.cache/barista/code');
  /** Resolves with the program's word, and whether it ran from a cache. */
  const run = async ({ before = '', after = '', env = {} } = {}) => {
    const program = `${before}; require(${JSON.stringify(loader)}); ${after}`;
    const options = { extendEnv: false, env: { HOME: folder, NODE_DEBUG_NATIVE: 'COMPILE_CACHE', ...env } };
    const { stdout, stderr } = await execa(process.execPath, ['-e', program], options);
    return `${stdout} ${/p-code\.cjs was accepted/.test(stderr) ? 'cached' : 'compiled'}`;
  };
  return { folder, code, directory, run, files: () => globSync(join(directory, '*/*/*')) };
}

test('a Node.js that is too old to parse the program is named, and a damaged program is not blamed on Node.js', async () => {
  const { run, code } = installation();
  writeFileSync(code, 'future syntax');
  const before = "Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '22.2.0' } })";
  await expect(run({ before, env: { NODE_DEBUG_NATIVE: '' } })).rejects.toMatchObject({
    exitCode: 1,
    stderr: 'barista: Node.js 22.2.0 is too old. Install Node.js 26 or later.',
  });
  await expect(run()).rejects.toMatchObject({ stderr: expect.stringContaining('SyntaxError') });
});

test('a cache of other code of the same length is replaced', async () => {
  const { run, code, files } = installation();
  expect([await run(), await run()]).toEqual(['tea compiled', 'tea cached']);
  writeFileSync(code, codeOf('rum'));
  expect([await run(), files().length]).toEqual(['rum compiled', 1]);
});

test('the caches of earlier months are deleted', async () => {
  const { run, files } = installation();
  const on = (date) => run({ before: `Date.prototype.toISOString = () => '${date}'` });
  const words = [await on('2027-01-02'), await on('2027-01-31'), await on('2027-02-01')];
  expect([words, files().length]).toEqual([['tea compiled', 'tea cached', 'tea compiled'], 1]);
});

test.for([
  ['empty', () => ''],
  ['truncated', (bytes) => bytes.subarray(0, -8)],
  ['altered', (bytes) => Buffer.from(bytes.toString('latin1').replace('tea', 'rum'), 'latin1')],
])('a cache that is %s is replaced', async ([, damage]) => {
  const { run, files } = installation();
  await run();
  for (const path of files()) writeFileSync(path, damage(readFileSync(path)));
  expect([await run(), await run()]).toEqual(['tea compiled', 'tea cached']);
});

test('a program that is killed after its start leaves a cache, in a private directory', async () => {
  const { run, directory } = installation();
  const killed = run({ after: "setImmediate(() => process.kill(process.pid, 'SIGKILL'))" });
  await expect(killed).rejects.toMatchObject({ signal: 'SIGKILL' });
  expect([await run(), statSync(directory).mode & 0o777]).toEqual(['tea cached', 0o700]);
});

test('a cache that someone else could have written is not used', async () => {
  const { run, directory } = installation();
  await run();
  expect(await run({ before: 'process.geteuid = () => 54_321' })).toBe('tea compiled');
  chmodSync(directory, 0o777);
  expect(await run()).toBe('tea compiled');
});

test.for([
  ["in another user's home directory", { before: 'process.geteuid = () => 54_321' }],
  ['if the user has turned caches off', { env: { NODE_DISABLE_COMPILE_CACHE: '1' } }],
  ['if the directory cannot be made', { env: { XDG_CACHE_HOME: '/dev/null/cache' } }],
])('nothing is written %s', async ([, options]) => {
  const { run, folder } = installation();
  expect([await run(options), existsSync(join(folder, '.cache'))]).toEqual(['tea compiled', false]);
});

import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';

const MIB = 2 ** 20;

const codeOf = (word) => `(function (module) { module.exports = { word: '${word}', started: Promise.resolve() }; })`;

/** The built loader beside a tiny program, and an empty home directory. */
function installation() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-code-cache-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [loader, code, packed] = ['p.cjs', 'p-code.cjs', 'p-code.cache'].map((name) => join(folder, name));
  copyFileSync(new URL('../../../dist/src/bin/main.cjs', import.meta.url), loader);
  writeFileSync(code, codeOf('tea'));
  const directory = join(folder, '.cache/barista/code');
  /** Resolves with the program's word, and whether it ran from a cache. */
  const run = async ({ before = '', after = '', words = ['get'], env = {} } = {}) => {
    const program = `${before};
      const { module, script, serialize, cachePath } = require(${JSON.stringify(loader)});
      console.log(module.exports.word, { false: 'cached', true: 'rejected', undefined: 'compiled' }[script.cachedDataRejected]);
      ${after}`;
    const options = { extendEnv: false, env: { HOME: folder, ...env } };
    const { stdout, stderr } = await execa(process.execPath, ['-e', program, 'p', ...words], options);
    return stdout + stderr;
  };
  const pack = (before = '') =>
    run({
      before,
      after: "require('node:fs').writeFileSync(cachePath, serialize())",
      env: { NODE_DISABLE_COMPILE_CACHE: '1' },
    });
  const files = () => (existsSync(directory) ? readdirSync(directory).map((name) => join(directory, name)) : []);
  return { folder, code, packed, directory, run, pack, files };
}

const claims = (name, value) => `Object.defineProperty(process, '${name}', { value: ${value} })`;

test("the package's cache is used if it fits, and nothing is written", async () => {
  const { run, pack, files } = installation();
  await pack();
  expect([await run(), files()]).toEqual(['tea cached', []]);
});

test.for([
  ['processor', claims('arch', "'s390x'")],
  ['system', claims('platform', "'aix'")],
  ['version', claims('versions', "{ ...process.versions, node: '19.0.0' }")],
  ['host of Node.js', claims('versions', "{ ...process.versions, electron: '40.0.0' }")],
  ['build of Node.js', claims('execPath', "'/bin/sh'")],
  ['set of V8 flags', "require('node:v8').setFlagsFromString('--no-opt')"],
])("the package's cache does not reach V8 if it is for another %s", async ([, before]) => {
  const { run, pack } = installation();
  await pack(before);
  expect([await run(), await run()]).toEqual(['tea compiled', 'tea cached']);
});

test('a Node.js that is too old to parse the program is named, and a damaged program is not blamed on Node.js', async () => {
  const { run, code } = installation();
  writeFileSync(code, 'future syntax');
  await expect(run({ before: claims('versions', "{ ...process.versions, node: '22.2.0' }") })).rejects.toMatchObject({
    exitCode: 1,
    stderr: 'barista: Node.js 22.2.0 is too old. Install Node.js 26 or later.',
  });
  await expect(run()).rejects.toMatchObject({ stderr: expect.stringContaining('SyntaxError') });
});

test.for(['bun', 'deno'])('%s neither reads nor writes a cache', async (name) => {
  const { run, pack, files } = installation();
  await pack();
  expect([await run({ before: `process.versions.${name} = '1'` }), files()]).toEqual(['tea compiled', []]);
});

test('a cache of other code of the same length is not used', async () => {
  const { run, pack, code } = installation();
  await run();
  await pack();
  writeFileSync(code, codeOf('rum'));
  expect(await run()).toBe('rum compiled');
});

test.for([
  ['empty', () => ''],
  ['truncated', (bytes) => bytes.subarray(0, -8)],
  ['altered', (bytes) => Buffer.from(bytes.toString('latin1').replace('tea', 'rum'), 'latin1')],
])('a cache that is %s is replaced', async ([, damage]) => {
  const { run, pack, packed, files } = installation();
  await run();
  await pack();
  for (const path of [packed, ...files()]) writeFileSync(path, damage(readFileSync(path)));
  expect([await run(), await run()]).toEqual(['tea compiled', 'tea cached']);
});

test('concurrent first runs leave one private file', async () => {
  const { run, files, directory } = installation();
  await Promise.all([run(), run(), run()]);
  expect([directory, ...files()].map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o600]);
  expect(await run()).toBe('tea cached');
});

test('a cache that someone else could have written is not used', async () => {
  const { run, files, directory, folder } = installation();
  await run();
  const [file] = files();
  expect(await run({ before: 'process.geteuid = () => 54_321' })).toBe('tea compiled');
  chmodSync(file, 0o666);
  expect(await run()).toBe('tea compiled');
  renameSync(file, join(folder, 'moved'));
  symlinkSync(join(folder, 'moved'), file);
  expect(await run()).toBe('tea compiled');
  chmodSync(directory, 0o777);
  expect(await run()).toBe('tea compiled');
});

test.for([
  ["in another user's home directory", { before: 'process.geteuid = () => 54_321' }],
  ['if the user has turned caches off', { env: { NODE_DISABLE_COMPILE_CACHE: '1' } }],
  ['if the directory cannot be made', { env: { XDG_CACHE_HOME: '/dev/null/cache' } }],
  ['for a request for help', { words: ['get', '--help'] }],
  ['after V8 flags have changed', { after: "require('node:v8').setFlagsFromString('--no-opt')" }],
])('nothing is written %s', async ([, options]) => {
  const { run, folder } = installation();
  expect([await run(options), existsSync(join(folder, '.cache'))]).toEqual(['tea compiled', false]);
});

test('the oldest files make room, including those of killed processes', async () => {
  const { run, files, directory } = installation();
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const paths = ['get_1.cache.77', 'put_1.cache'].map((name) => join(directory, name));
  for (const [at, path] of paths.entries()) {
    writeFileSync(path, '');
    truncateSync(path, 16 * MIB);
    utimesSync(path, at + 1, at + 1);
  }
  await run();
  expect(files()).toEqual([expect.stringMatching(/get_\w+\.cache$/), paths[1]]);
});

/** Two processes never use one directory, whichever locks their platforms have. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { childEnvironment } from '../../master/worlds/processes/child-environment.js';
import { hasTool } from '../support/tools.js';

const built = (name) => JSON.stringify(new URL(`../../dist/src/bin/${name}.js`, import.meta.url).href);

const withAddon = (name, change) => `{
  const { dlopen } = process;
  process.dlopen = (module, file, ...rest) => {
    dlopen(module, file, ...rest);
    if (file.includes('${name}')) { ${change} }
  };
}`;
const without = (name) => withAddon(name, `throw new Error('no build for this platform');`);

/** Code that makes a process behave as on another platform. */
const PLATFORMS = {
  usual: '',
  alpine: `const { existsSync } = fs;
    fs.existsSync = (path) => (path === '/etc/alpine-release' && /require-addon/.test(new Error().stack)) || existsSync(path);`,
  'no addon': without('fs-native-extensions'),
  'no locks': withAddon(
    'fs-native-extensions',
    `module.exports.tryLock = () => { throw Object.assign(new Error('no locks'), { code: 'Unknown system error -${constants.errno.ENOLCK}' }); };`,
  ),
  'ignored locks': withAddon('fs-native-extensions', 'module.exports.tryLock = () => undefined;'),
};

const OPEN = {
  replica: `const it = await (await import(${built('library')})).openReplica({ id: 'till', dataDir });`,
  device: `const it = await (await import(${built('device')})).openDevice({ name: 'pad', user: 'ana', servers: ['http://127.0.0.1:1'], dataDir });`,
};

const UNSHARE = ['--pid', '--fork', '--kill-child', '--mount-proc'];
const hasNamespaces =
  process.platform === 'linux' &&
  hasTool(spawnSync('unshare', [...UNSHARE, 'true']).status === 0, 'unshare, and permission to create namespaces');

let path: string;
let ends = [];
beforeEach(() => {
  path = mkdtempSync(join(tmpdir(), 'barista-lock-'));
});
afterEach(async () => {
  await Promise.all(ends.map((end) => end()));
  ends = [];
  rmSync(path, { recursive: true, force: true });
});

/** Opens the directory in a container with its own pids, or else in an ordinary process. It stays open until `kill`. */
async function open(platform, { what = 'replica', isPrivate = false, isContainer = true, next = '' } = {}) {
  const source = `import fs from 'node:fs';
    ${PLATFORMS[platform] ?? platform}
    const dataDir = ${JSON.stringify(path)};
    try {
      ${OPEN[what]}
      ${next}
      console.log('"open"');
    } catch ({ code, advice }) {
      console.log(JSON.stringify({ code, advice }));
    }
    process.stdin.on('end', () => process.kill(process.pid, 'SIGKILL')).resume();`;
  // The first process of a container ignores its own SIGKILL.
  const container = isContainer ? ['unshare', ...UNSHARE, 'sh', '-c', '"$@"; exit', 'sh'] : [];
  const [file, ...args] = [...container, process.execPath, '--input-type=module', '-e', source];
  const env = { ...process.env, BARISTA_PRIVATE_DATA_DIR: `${isPrivate}` };
  const child = spawn(file, args, { env, stdio: ['pipe', 'pipe', 'ignore'] });
  const closed = once(child, 'close');
  const kill = () => {
    child.stdin.end();
    return closed;
  };
  ends.push(kill);
  const [line] = await once(createInterface(child.stdout), 'line');
  return { state: JSON.parse(line), kill };
}

const LOCKED = { code: 'ERR_LOCKED' };
const UNLOCKABLE = { code: 'ERR_STORAGE', advice: expect.stringContaining('BARISTA_PRIVATE_DATA_DIR') };

describe.runIf(hasNamespaces)('a second container', () => {
  test.each([
    ['alpine', 'alpine', 'replica'],
    ['alpine', 'usual', 'device'],
    ['no addon', 'no addon', 'replica'],
    ['no addon', 'usual', 'device'],
    ['usual', 'no addon', 'replica'],
  ])('is refused while the first runs: %s, then %s, with a %s', async (one, other, what) => {
    const first = await open(one, {
      what,
      next: "(await import('node:v8')).setFlagsFromString('--expose-gc'); (await import('node:vm')).runInNewContext('gc')();",
    });
    expect(first.state).toBe('open');
    expect((await open(other, { what, isPrivate: true })).state).toMatchObject(LOCKED);
    await first.kill();
    expect((await open(other, { what })).state).toBe('open');
  });

  test.each(['replica', 'device'])(
    'is refused while a %s runs without a lock, as 0.3.0 did on Alpine',
    async (what) => {
      expect((await open('ignored locks', { what, isPrivate: true })).state).toBe('open');
      expect((await open('alpine', { what })).state).toMatchObject(LOCKED);
    },
  );

  test.each([/^lock$/, /^lock/])('is refused after the files %s were deleted as stale', async (pattern) => {
    expect((await open('usual')).state).toBe('open');
    for (const name of readdirSync(path)) if (pattern.test(name)) rmSync(join(path, name));
    expect((await open('usual')).state).toMatchObject(LOCKED);
  });
});

test('a second process is refused after the first has read its own lock file', async () => {
  const next = "fs.readFileSync(dataDir + '/lock');";
  expect((await open('no addon', { isContainer: false, next })).state).toBe('open');
  expect((await open('no addon', { isContainer: false })).state).toMatchObject(LOCKED);
});

test.each([
  ['ignored locks', 'ignored locks'],
  [
    'neither the addon nor SQLite',
    `${without('fs-native-extensions')} process.getBuiltinModule('node:sqlite').DatabaseSync = undefined;`,
  ],
])('with %s, a directory opens only if it is private, and then once', async (_, platform) => {
  const options = { isContainer: false };
  expect((await open(platform, options)).state).toEqual(UNLOCKABLE);
  expect(readdirSync(path)).not.toContain('replica.json');
  expect((await open(platform, { isPrivate: true, ...options })).state).toBe('open');
  expect((await open(platform, { isPrivate: true, ...options })).state).toMatchObject(LOCKED);
});

test('a file system that fails every lock is refused, without the advice to declare it private', async () => {
  const { state } = await open('no locks', { isContainer: false });
  expect(state).toEqual({ code: 'ERR_STORAGE', advice: expect.not.stringContaining('BARISTA_PRIVATE_DATA_DIR') });
});

test('the replicas of a script or a local cluster inherit that their directories are private', () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('BARISTA_PRIVATE_DATA_DIR', 'true');
  expect(childEnvironment()).toMatchObject({ BARISTA_PRIVATE_DATA_DIR: 'true' });
});

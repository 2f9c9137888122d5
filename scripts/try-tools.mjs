/**
 * `node scripts/try-tools.mjs [yarn] [pnpm] [next] [jest]` installs the packed package with each of these tools, as the manual
 * describes and in an empty directory, and runs programs there. The package must be built.
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const PEERS = ['kysely@0.29', 'drizzle-orm@0.45', 'mongodb@8', 'react'];
const PAGE = `'use client';
import { openDevice } from 'barista/device';
import { useDevice, useStatus } from 'barista/react';

export default function Page() {
  const { device } = useDevice(() => openDevice({ name: 'pad', servers: ['/sync'] }), []);
  return <p>{useStatus(device).link}</p>;
}
`;

const home = mkdtempSync(join(tmpdir(), 'barista-tools-'));
/** Not `home` itself: Next.js would take a lock file there for that of a workspace. */
const managers = mkdtempSync(join(home, 'managers-'));
const registry = execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).trim();
const env = {
  ...process.env,
  PATH: `${join(managers, 'node_modules/.bin')}${delimiter}${process.env.PATH}`,
  NEXT_TELEMETRY_DISABLED: '1',
  PNPM_CONFIG_STORE_DIR: join(home, 'pnpm-store'),
  YARN_ENABLE_TELEMETRY: '0',
  YARN_ENABLE_IMMUTABLE_INSTALLS: '0',
  YARN_GLOBAL_FOLDER: join(home, 'yarn-cache'),
  YARN_NPM_REGISTRY_SERVER: registry,
};

function run(cwd, program, ...words) {
  try {
    return execFileSync(program, words, { cwd, env, encoding: 'utf8', stdio: 'pipe', timeout: 600_000 }).trim();
  } catch ({ stdout, stderr }) {
    throw new Error(`${program} ${words.join(' ')}\n${stdout}\n${stderr}`);
  }
}

const install = (cwd, ...names) => run(cwd, 'npm', 'install', '--no-audit', '--no-fund', '--prefix', cwd, ...names);
const fresh = () => mkdtempSync(join(home, 'data-'));

/** Each resolves to the version of its tool. */
const TOOLS = {
  yarn(folder, tarball) {
    install(managers, '@yarnpkg/cli-dist');
    writeFileSync(join(folder, 'yarn.lock'), '');
    run(folder, 'yarn', 'add', `barista@file:${tarball}`, ...PEERS);
    run(folder, 'yarn', 'barista', '--version');
    run(folder, 'yarn', 'node', 'peers.mjs');
    run(folder, 'yarn', 'node', 'tour.mjs', fresh());
    // As a container without Yarn starts a program.
    run(folder, 'node', '-r', './.pnp.cjs', '--loader', './.pnp.loader.mjs', 'tour.mjs', fresh());
    return run(folder, 'yarn', '--version');
  },

  pnpm(folder, tarball) {
    install(managers, 'pnpm');
    const page = readFileSync(join(ROOT, 'docs/start/platforms.md'), 'utf8');
    const [, settings, command] = /^```yaml\n(.*?)^```\s+```sh\n(pnpm .*?)^```/ms.exec(page);
    writeFileSync(join(folder, 'pnpm-workspace.yaml'), settings);
    cpSync(tarball, join(folder, basename(tarball)));
    run(folder, 'bash', '-euc', command);

    // The settings must also hold for the project's later commands, and in a fresh checkout.
    run(folder, 'pnpm', 'add', ...PEERS);
    rmSync(join(folder, 'node_modules'), { recursive: true });
    run(folder, 'pnpm', 'install');

    run(folder, 'pnpm', 'exec', 'barista', '--version');
    run(folder, 'node', 'peers.mjs');
    run(folder, 'node', 'tour.mjs', fresh());
    return run(folder, 'pnpm', '--version');
  },

  async next(folder, tarball) {
    install(folder, tarball, 'next', 'react', 'react-dom');
    mkdirSync(join(folder, 'app'));
    writeFileSync(join(folder, 'next.config.mjs'), "export default { output: 'standalone' };\n");
    writeFileSync(join(folder, 'app/page.jsx'), PAGE);
    // The server then renders the page for each request, and not during the build.
    const layout = 'export default ({ children }) => <html><body>{children}</body></html>;';
    writeFileSync(join(folder, 'app/layout.jsx'), `export const dynamic = 'force-dynamic';\n${layout}\n`);
    run(folder, 'npx', 'next', 'build');
    // Outside the project, the server cannot use its node_modules.
    const deployed = join(fresh(), 'site');
    renameSync(join(folder, '.next/standalone'), deployed);
    await checkSite(deployed, ['server.js'], { '/': /<p>connecting<\/p>/ });

    const page = readFileSync(join(ROOT, 'docs/guide/frameworks.md'), 'utf8');
    const [, route, path] = /^```jsx\n(\/\/ (app\/\S+)\n.*?)^```/ms.exec(page);
    mkdirSync(dirname(join(folder, path)));
    writeFileSync(join(folder, path), route);
    rmSync(join(folder, 'next.config.mjs'));
    run(folder, 'npx', 'next', 'build');
    const start = ['node_modules/next/dist/bin/next', 'start', '--hostname', '127.0.0.1'];
    await checkSite(folder, start, { '/': /<p>connecting<\/p>/, '/job': /^Mill Lane$/ });
    return run(folder, 'node', '-p', "require('next/package.json').version");
  },

  jest(folder, tarball) {
    install(folder, tarball, 'jest');
    run(folder, 'node', '--experimental-vm-modules', 'node_modules/jest/bin/jest.js', '--runInBand');
    return run(folder, 'npx', 'jest', '--version');
  },
};

/** Starts a server of Next.js, and compares the response for each path with its pattern. */
async function checkSite(cwd, words, expected) {
  const port = await freePort();
  const options = { cwd, env: { ...env, HOSTNAME: '127.0.0.1', PORT: `${port}` } };
  const server = spawn('node', words, { ...options, stdio: ['ignore', 'pipe', 'inherit'] });
  try {
    await Promise.race([once(server.stdout, 'data'), once(server, 'exit')]);
    for (const [path, pattern] of Object.entries(expected))
      assert.match(await (await fetch(`http://127.0.0.1:${port}${path}`)).text(), pattern);
  } finally {
    server.kill('SIGKILL');
  }
}

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address();
  await once(server.close(), 'close');
  return port;
}

try {
  run(ROOT, 'node', 'scripts/package-files.mjs');
  const tarball = join(home, run(ROOT, 'npm', 'pack', '--ignore-scripts', '--silent', '--pack-destination', home));
  for (const tool of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(TOOLS)) {
    const folder = join(home, tool);
    cpSync(join(ROOT, 'scripts/platforms'), folder, { recursive: true });
    writeFileSync(join(folder, 'package.json'), '{ "name": "project", "private": true }\n');
    const begun = Date.now();
    const version = await TOOLS[tool](folder, tarball);
    console.log(`${tool} ${version}: works, in ${Math.round((Date.now() - begun) / 1000)} s`);
  }
} finally {
  rmSync(home, { recursive: true, force: true });
}

/**
 * `node scripts/try-expo.mjs` installs the packed package in a copy of examples/expo-jobs. It checks the types of the example
 * and of the guide against the real libraries, bundles the example with Metro, and runs scripts/expo/story.js in Hermes.
 * The package must be built. It needs Linux on x64.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
/** The VM, the packages that Barista's errors name, and those that the guide uses. */
const PACKAGES = [
  'hermes-engine-cli@0.12.0',
  '@bacons/text-decoder',
  'core-js@3',
  'fast-text-encoding',
  'react-native-url-polyfill',
  'web-streams-polyfill',
];

const home = mkdtempSync(join(tmpdir(), 'barista-expo-'));
const app = join(home, 'app');
const env = { ...process.env, CI: '1', EXPO_OFFLINE: '1', EXPO_NO_TELEMETRY: '1', TMPDIR: home };

function run(cwd, program, ...words) {
  execFileSync(program, words, { cwd, env, stdio: ['ignore', 'inherit', 'inherit'], timeout: 1_800_000 });
}

function checkTypes() {
  mkdirSync(join(app, 'guide'));
  const page = readFileSync(join(ROOT, 'docs/guide/react-native.md'), 'utf8');
  const blocks = [...page.matchAll(/^```tsx\n\/\/ (\S+)\n(.*?)^```$/gms)];
  assert(blocks.length > 0, 'the guide has examples');
  for (const [, name, code] of blocks) writeFileSync(join(app, 'guide', name), code);
  run(app, 'npx', 'tsc', '--noEmit');
}

function bundleExample() {
  run(app, 'npx', 'expo', 'export', '--max-workers', '1');
  for (const platform of ['android', 'ios']) {
    const folder = join(app, 'dist/_expo/static/js', platform);
    const [bytecode] = readdirSync(folder).filter((name) => name.endsWith('.hbc'));
    assert(
      readFileSync(join(folder, bytecode)).includes('barista_owner'),
      `the bundle for ${platform} has the storage`,
    );
  }
}

try {
  run(ROOT, 'node', 'scripts/package-files.mjs');
  run(ROOT, 'npm', 'pack', '--ignore-scripts', '--silent', '--pack-destination', home);
  const tarball = readdirSync(home).find((name) => name.endsWith('.tgz'));
  cpSync(join(ROOT, 'examples/expo-jobs'), app, { recursive: true });
  run(app, 'npm', 'install', '--no-audit', '--no-fund', join(home, tarball), ...PACKAGES);
  checkTypes();
  bundleExample();
  cpSync(join(ROOT, 'scripts/expo'), app, { recursive: true });
  run(app, 'node', 'bundle.cjs');
  run(app, 'node', '--no-warnings', 'vm.mjs');
  const versionOf = (name) => JSON.parse(readFileSync(join(app, 'node_modules', name, 'package.json'), 'utf8')).version;
  const names = ['expo', 'expo-sqlite', 'react-native', 'hermes-engine-cli'];
  console.log(`works with ${names.map((name) => `${name} ${versionOf(name)}`).join(', ')}`);
} finally {
  rmSync(home, { recursive: true, force: true });
}

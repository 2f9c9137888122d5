#!/usr/bin/env node
// Bundles the command line and the library into a few files in dist/src/bin, which halves the startup time of replicas
// and programs. Does nothing if the bundles are newer than their inputs.
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Packages that the command line needs at each start. */
const EACH_COMMAND_LOADS = ['commander', 'fastest-levenshtein'];
const root = fileURLToPath(new URL('..', import.meta.url));
// At the same depth as the library's own files, because they resolve paths from it, such as
// `../../../package.json`.
const outdir = join(root, 'dist/src/bin');
const made = changedAt(join(outdir, 'main.cjs'));
const SCRIPTS = ['', '-browser', '-console', '-playground'].map((name) => `scripts/bundle${name}.mjs`);
const isDue = ['src', 'master', 'examples/bayou', 'docs/start/bayou.md', 'package-lock.json', ...SCRIPTS].some(
  (path) => lastChange(join(root, path)) > made,
);
if (isDue) {
  const { build } = await import('esbuild');
  rmSync(outdir, { recursive: true, force: true });
  const options = {
    absWorkingDir: root,
    outdir,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: 'node26',
    define: { IS_BUNDLED: 'true' },
    logLevel: 'warning',
  };
  const split = { ...options, chunkNames: '[name]-[hash]', splitting: true };
  // The library's entry points, which share their classes.
  await build({
    ...split,
    entryPoints: {
      library: 'src/server/library.ts',
      client: 'src/client/library.ts',
      device: 'src/device/node/library.ts',
      testing: 'src/testing/library.ts',
      kysely: 'src/client/orm/kysely.ts',
      drizzle: 'src/client/orm/drizzle.ts',
    },
  });
  const ofBrowser = await (await import('./bundle-browser.mjs')).bundleBrowser(root, outdir);
  const portable = { ...options, platform: 'neutral', target: 'es2022' };
  // Pages load the hooks too, so they share no chunk with the modules for Node.js.
  await build({ ...portable, entryPoints: { react: 'src/react/library.ts' } });
  // It takes the class of errors from the `barista/device` that the application has.
  const device = ({ onResolve }) =>
    onResolve({ filter: /\/exports\.js$/ }, () => ({ path: 'barista/device', external: true }));
  await build({
    ...portable,
    entryPoints: { 'react-native': 'src/device/react-native/library.ts' },
    plugins: [{ name: 'device', setup: device }],
  });
  // Executables, which find each other by name in this directory.
  await build({
    ...split,
    entryPoints: ['src/cli/lab/sim-worker.ts', 'src/server/check-table.ts', 'src/group/sqlite/process/sql-process.ts'],
    entryNames: '[name]',
  });
  // Programs that run with the compile cache: the whole command line, and a master's in-memory replica with only the
  // built-in merge procedures. Many of the latter start concurrently, so it omits disk storage and everything that
  // depends on it.
  const cached = {
    ...options,
    packages: 'bundle',
    format: 'cjs',
    outExtension: { '.js': '.cjs' },
    define: { ...options.define, 'import.meta.url': '__fileUrl' },
    banner: { js: `'use strict'; const __fileUrl = require('node:url').pathToFileURL(__filename).href;` },
    // Shorter code loads faster. Identifiers are kept for stack traces; `keepNames` would instead define a property on
    // each closure at creation.
    minifyWhitespace: true,
    minifySyntax: true,
    lineLimit: 200,
    plugins: [
      { name: 'late-builtins', setup: loadLate },
      { name: 'packages', setup: leavePackages },
    ],
  };
  await build({ ...cached, entryPoints: { 'main-code': 'src/cli/entry.ts' } });
  await build({
    ...cached,
    entryPoints: { 'replica-code': 'src/cli/replica.ts' },
    plugins: [...cached.plugins, { name: 'left-out', setup: leaveOut }],
  });
  const licenses = EACH_COMMAND_LOADS.map((name) => {
    const folder = dirname(createRequire(import.meta.url).resolve(name));
    const file = readdirSync(folder).find((each) => each.startsWith('LICENSE'));
    return `${name}\n\n${readFileSync(join(folder, file), 'utf8')}`;
  });
  const ofConsole = await (await import('./bundle-console.mjs')).bundleConsole(root, outdir);
  writeFileSync(join(outdir, 'LICENSES.txt'), [...licenses, ...ofConsole, ...ofBrowser].join('\n'));
  await (await import('./bundle-playground.mjs')).bundlePlayground(root, outdir);
  const loader = 'src/cli/cached.ts';
  await build({
    ...options,
    format: 'cjs',
    outExtension: cached.outExtension,
    entryPoints: { main: loader, replica: loader },
  });
}

/**
 * Defers loading rarely used Node modules until one of their functions is first called. A class is replaced by a
 * proxy, so that `instanceof`, `extends` and its static members work. A function loses its properties, such as its own form
 * for `promisify`. An import of any other value fails the build.
 */
function loadLate({ onResolve, onLoad }) {
  const filter = /^node:(?:crypto|dns|fs\/promises|module|tls|url|v8|worker_threads|zlib)$/;
  // The calls of `require` below load the module itself.
  onResolve({ filter }, ({ path, kind }) =>
    kind === 'require-call' ? { path, external: true } : { path, namespace: 'late' },
  );
  onLoad({ filter, namespace: 'late' }, async ({ path }) => {
    const names = Object.entries(await import(path)).flatMap(([name, value]) =>
      typeof value === 'function' && name !== 'default' ? [name] : [],
    );
    const lateClass = `const lateClass = (load) => {
      const late = new Proxy(function () {}, {
        get: (_, key) => load()[key],
        construct: (_, args, target) => Reflect.construct(load(), args, target === late ? load() : target),
      });
      return late;
    };`;
    const functions = names.map((name) => {
      // Node's TLS module lacks a function if a certificate has loaded part of it first.
      const real = `(${name === 'X509Certificate' ? "require('node:tls'), " : ''}load().${name})`;
      return /^[A-Z]/.test(name)
        ? `export const ${name} = /* @__PURE__ */ lateClass(() => ${real});`
        : `export function ${name}(...args) { return ${real}(...args); }`;
    });
    // A list of all functions would make the bundle depend on the Node.js that builds it.
    const whole = `export default /* @__PURE__ */ new Proxy({}, { get: (_, name) => load()[name] });`;
    // Each flush calls `crc32`, and `require` would resolve the module's name each time.
    const load = `let loaded; const load = () => (loaded ??= require('${path}'));`;
    return { contents: [load, lateClass, ...functions, whole].join('\n') };
  });
}

/** Keeps packages external, except those that every command loads. */
function leavePackages({ onResolve }) {
  onResolve({ filter: /^[^./]/ }, ({ path, kind }) =>
    kind === 'entry-point' || EACH_COMMAND_LOADS.includes(path) ? undefined : { path, external: true },
  );
}

/** Replaces the lazily imported modules that an in-memory replica of the master never loads with one that throws. */
function leaveOut({ onResolve, onLoad }) {
  const omitted =
    /^src\/(?:kv\/storage\/node|disk\/node|gateways|hub|group\/(?:postgres(?!\/failover)|sqlite)|server\/(?:discovery|metrics|web))\//;
  onResolve({ filter: /^\./ }, ({ path, resolveDir, kind }) => {
    const source = relative(root, join(resolveDir, path)).replaceAll(sep, '/');
    return kind === 'dynamic-import' && omitted.test(source) ? { path: source, namespace: 'omitted' } : undefined;
  });
  onLoad({ filter: /^/, namespace: 'omitted' }, ({ path }) => ({
    contents: `throw new Error('the in-memory replica program omits ${path}');`,
  }));
}

/** The latest modification time of a file, or of anything in a directory. */
function lastChange(path) {
  const stats = statSync(path);
  if (!stats.isDirectory()) return stats.mtimeMs;
  return Math.max(stats.mtimeMs, ...readdirSync(path).map((name) => lastChange(join(path, name))));
}

function changedAt(path) {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
}

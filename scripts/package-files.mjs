#!/usr/bin/env node
// Writes dist/.npmignore, which limits the package to the files that its entry points reach. Run it after `tsc -b src`.
import { execFileSync } from 'node:child_process';
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const DIST = join(ROOT, 'dist');
const MAIN = 'dist/src/cli/main.js';
/** Compiled modules that programs written against release 0.1.0 load by path. */
const RELEASED_PATHS = [MAIN, 'dist/src/client/library.js'];

/** Returns the declaration files that the types in `exports` reach. */
function declarations() {
  const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const entries = Object.values(exports).flatMap(({ types }) => types ?? []);
  const tsc = join(dirname(createRequire(import.meta.url).resolve('typescript/package.json')), 'bin/tsc');
  const args = [tsc, '--ignoreConfig', '--listFilesOnly', '--module', 'nodenext', ...entries];
  return execFileSync(process.execPath, args, { cwd: ROOT, encoding: 'utf8' }).trim().split(/\r?\n/);
}

/** Returns the compiled modules that the released paths import. */
async function modules() {
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: RELEASED_PATHS,
    outdir: DIST,
    write: false,
    metafile: true,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
  });
  return Object.keys(metafile.inputs);
}

const shipped = [...declarations(), ...(await modules())]
  .map((file) => relative(DIST, resolve(ROOT, file)).replaceAll(sep, '/'))
  .filter((file) => !file.startsWith('../'))
  .sort();
// Ignore all files but no directories: a file in an ignored directory cannot be included again.
const rules = ['*', '!*/', '!/src/bin/*', ...shipped.map((file) => `!/${file}`)];
writeFileSync(join(DIST, '.npmignore'), `${rules.join('\n')}\n`);
chmodSync(join(ROOT, MAIN), 0o755);

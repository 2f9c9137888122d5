#!/usr/bin/env node
import { basename } from 'node:path';
import { pathToFileURL } from 'node:url';
import { cachedDataVersionTag } from 'node:v8';
import { Script } from 'node:vm';
import { labelOf, pack, unpack } from './code-cache/format.js';
import { read, releaseMemory } from './code-cache/read.js';
import { readUserCache, writeUserCache } from './code-cache/user-cache.js';

/*
 * Runs a bundled program from a code cache, so that V8 need not compile it at each start. scripts/bundle.mjs copies this
 * file beside each program `NAME-code.cjs` as `NAME.cjs`, and builds the package's caches. Those fit only the Node.js
 * that built them. On any other, the first run of a command leaves a cache in the user's cache directory.
 */

/** The major version of `engines` in package.json. */
const NODE_MIN = 26;

const program: string = __filename.replace(/\.cjs$/, '-code');

export const cachePath = `${program}.cache`;

const bytes = read(`${program}.cjs`);
const source = bytes.toString('latin1');
const label = attempt(() => labelOf(bytes));
const flagsAtStart = attempt(() => cachedDataVersionTag());
const words = process.argv.slice(2);
/** A cache holds only the functions that have run, so each command has its own. */
const command = /^[a-z-]{1,32}$/.exec(words[0] ?? '')?.[0] ?? 'other';

export const script: Script = compile();

releaseMemory();

/** Imports on behalf of the program, since cached code cannot use `import()`. */
const load = (specifier: string): Promise<unknown> => import(specifier);

/** The module of the program. A server sets V8 flags after `started`, and a cache must be made before that. */
export const module: { exports: { readonly started?: Promise<void> } } = { exports: {} };
script.runInThisContext()(module, require, load, `${program}.cjs`, pathToFileURL(`${program}.cjs`).href);

// A request for help runs none of the command's code.
if (label !== undefined && script.cachedDataRejected !== false && !words.some((it) => /^(?:-h|--help)$/.test(it))) {
  const save = (status = 0): void => {
    process.off('exit', save);
    // V8 would reject the cache of a command that has changed its flags.
    if (status === 0 && cachedDataVersionTag() === flagsAtStart)
      attempt(() => writeUserCache(label, command, serialize));
  };
  // Some commands end the process themselves.
  process.on('exit', save);
  void module.exports.started?.then(() => save());
}

/** Returns the contents of a cache file, with all functions compiled so far. */
export function serialize(): Buffer {
  if (label === undefined) throw new Error('this runtime has no code cache');
  return pack(label, script.createCachedData());
}

function compile(): Script {
  // A cache keeps this name for stack traces, so it must not be a path of the machine that built the package.
  const filename = `barista/dist/src/bin/${basename(program)}.cjs`;
  try {
    return new Script(source, { filename, ...cached() });
  } catch (thrown) {
    // npm only warns about `engines`, and an old Node.js cannot parse the program.
    const { node } = process.versions;
    if (Number.parseInt(node, 10) >= NODE_MIN) throw thrown;
    console.error(`barista: Node.js ${node} is too old. Install Node.js ${NODE_MIN} or later.`);
    process.exit(1);
  }
}

function cached(): { readonly cachedData?: Buffer } {
  if (label === undefined) return {};
  const cachedData =
    attempt(() => unpack(label, read(cachePath))) ?? attempt(() => unpack(label, readUserCache(label, command)));
  return cachedData === undefined ? {} : { cachedData };
}

/** A cache only saves time, so no failure of it may reach the user. */
function attempt<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}

#!/usr/bin/env node
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { basename } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Script } from 'node:vm';

/*
 * Runs a bundled program from its code cache, so that V8 need not compile it at each start. scripts/bundle.mjs copies
 * this file beside each program `NAME-code.cjs` as `NAME.cjs`, and builds the caches. A cache starts with the Node.js
 * version that built it, because another version with the same V8 would accept it and crash.
 */

const VERSION_BYTES = 16;

const program: string = __filename.replace(/\.cjs$/, '-code');

export const cachePath = `${program}.cache`;

/** Reused for the code and then the cache: most of the time to read a file is spent on fresh memory. */
let memory = Buffer.alloc(0);

export const script: Script = new Script(read(`${program}.cjs`).toString('latin1'), {
  // A cache keeps this name for stack traces, so it must not be a path of the machine that built the package.
  filename: `barista/dist/src/bin/${basename(program)}.cjs`,
  ...cached(),
});

memory = Buffer.alloc(0);

/** Imports on behalf of the program, since cached code cannot use `import()`. */
const load = (specifier: string): Promise<unknown> => import(specifier);

/** The module of the program. */
export const module: { exports: unknown } = { exports: {} };
script.runInThisContext()(module, require, load, `${program}.cjs`, pathToFileURL(`${program}.cjs`).href);

function cached(): { readonly cachedData?: Buffer } {
  try {
    const bytes = read(cachePath);
    const isOurs = bytes.toString('latin1', 0, VERSION_BYTES).trimEnd() === process.version;
    return isOurs ? { cachedData: bytes.subarray(VERSION_BYTES) } : {};
  } catch {
    return {};
  }
}

/** Reads a file. The buffer is valid until the next read. */
function read(path: string): Buffer {
  const file = openSync(path, 'r');
  const { size } = fstatSync(file);
  if (memory.length < size) memory = Buffer.allocUnsafeSlow(size);
  for (let at = 0; at < size; ) {
    const count = readSync(file, memory, at, size - at, at);
    if (count === 0) throw new Error(`${path} is truncated`);
    at += count;
  }
  closeSync(file);
  return memory.subarray(0, size);
}

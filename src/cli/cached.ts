#!/usr/bin/env node
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { Script } from 'node:vm';

/*
 * Runs a bundled program from its code cache, so that V8 need not compile it at each start. scripts/bundle.mjs puts
 * this beside each program `NAME-code.cjs` as `NAME.cjs`, and makes the caches. Each begins with the version of Node.js that
 * made it: another one with the same V8 would take it, and crash.
 */

const VERSION_BYTES = 16;

const program: string = __filename.replace(/\.cjs$/, '-code');

/** The file with the cache. */
export const cachePath = `${program}.cache`;

/** Holds the code, and then the cache: most of the time to read a file goes into memory that is new. */
let memory = Buffer.alloc(0);

export const script: Script = new Script(read(`${program}.cjs`).toString('latin1'), {
  filename: `${program}.cjs`,
  ...cached(),
});

memory = Buffer.alloc(0);

/** Imports for the program, since code from a cache cannot. */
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

/** Reads a file. Its bytes last until the next one is read. */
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

#!/usr/bin/env node
import { existsSync, lstatSync, mkdirSync, readdirSync, rmSync, statSync } from 'node:fs';
import { enableCompileCache, flushCompileCache } from 'node:module';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join } from 'node:path';

/*
 * Runs a bundled program with the compile cache of Node.js, so that V8 need not compile it at each start.
 * scripts/bundle.mjs copies this file beside each program `NAME-code.cjs` as `NAME.cjs`.
 */

/** The major version of `engines` in package.json. */
const NODE_MIN = 26;

const isCaching = attempt(() => {
  const directory = privateDirectory();
  if (directory !== undefined) enableCompileCache(monthIn(directory));
  return directory !== undefined;
});

// Node.js saves the cache at exit, which a server that is killed never reaches.
void load().started?.then(() => isCaching && attempt(flushCompileCache));

function load(): { readonly started?: Promise<void> } {
  try {
    return require(__filename.replace(/\.cjs$/, '-code.cjs'));
  } catch (thrown) {
    // npm only warns about `engines`, and an old Node.js cannot parse the program.
    const { node } = process.versions;
    if (Number.parseInt(node, 10) >= NODE_MIN) throw thrown;
    console.error(`barista: Node.js ${node} is too old. Install Node.js ${NODE_MIN} or later.`);
    process.exit(1);
  }
}

/**
 * A cache is executable code, so nobody else may be able to write its directory. The default one, in /tmp, could have been
 * made by anyone. On Windows a mode does not show who can write.
 */
function privateDirectory(): string | undefined {
  const { NODE_DISABLE_COMPILE_CACHE: isOff, XDG_CACHE_HOME: chosen = '' } = process.env;
  if (isOff || process.geteuid === undefined) return undefined;
  const directory = join(isAbsolute(chosen) ? chosen : join(homedir(), '.cache'), 'barista', 'code');
  if (!isAbsolute(directory) || !makeOwnDirectory(directory)) return undefined;
  return (lstatSync(directory).mode & 0o077) === 0 ? directory : undefined;
}

/**
 * Returns the cache of this month, and deletes the others when it is new. Node.js removes nothing, and adds files for
 * each of its versions and each path of an installation.
 */
function monthIn(directory: string): string {
  const month = new Date().toISOString().slice(0, 7);
  if (!existsSync(join(directory, month))) {
    for (const name of readdirSync(directory))
      if (name !== month) attempt(() => rmSync(join(directory, name), { recursive: true }));
  }
  return join(directory, month);
}

/** Creates nothing in another user's directory: under `sudo`, the home directory may be the caller's. */
function makeOwnDirectory(path: string, missingMax = 3): boolean {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats !== undefined) return stats.uid === process.geteuid?.();
  // The limit keeps a service account's missing home directory from being created.
  if (missingMax === 0 || !makeOwnDirectory(dirname(path), missingMax - 1)) return false;
  mkdirSync(path, { recursive: true, mode: 0o700 });
  return true;
}

/** A cache only saves time, so no failure of it may reach the user. */
function attempt<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}

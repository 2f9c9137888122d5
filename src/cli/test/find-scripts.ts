import { readdirSync, realpathSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';

/**
 * Returns the scripts that the paths name, each once. A folder is searched for `*.txt`, except in hidden folders and
 * `node_modules`. Throws ERR_OPTION for a path that has none, since a mistyped path must not pass.
 */
export function findScripts(paths: readonly string[]): readonly string[] {
  const scripts = new Map<string, string>();
  // A shell's `folder/*` also names the expected results.
  const named = paths.filter((path) => !/\.(?:out|err)$/i.test(path));
  if (named.length === 0) throw noScripts(paths.join(', '));
  for (const path of named) {
    try {
      const found = statSync(path).isDirectory() ? scriptsIn(path, new Set()) : [path];
      if (found.length === 0) throw noScripts(path);
      for (const script of found) if (!scripts.has(realPathOf(script))) scripts.set(realPathOf(script), script);
    } catch (thrown) {
      throw fileError('ERR_OPTION', thrown, 'read', (thrown as { readonly path?: string }).path ?? path);
    }
  }
  return [...scripts.values()];
}

/** `visited` ends a cycle of symbolic links. */
function scriptsIn(folder: string, visited: Set<string>): readonly string[] {
  const real = realpathSync(folder);
  if (visited.has(real)) return [];
  visited.add(real);
  return readdirSync(folder)
    .filter((name) => !name.startsWith('.') && name !== 'node_modules')
    .sort()
    .flatMap((name) => {
      const path = join(folder, name);
      if (statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) return scriptsIn(path, visited);
      return /\.txt$/i.test(name) ? [path] : [];
    });
}

/** A broken link keeps its own path, and fails when it is read. */
function realPathOf(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return path;
  }
}

function noScripts(path: string): BaristaError {
  return new BaristaError('ERR_OPTION', `there is no script in ${path}`, {
    advice: 'Name a script, or a folder with *.txt scripts.',
  });
}

import { lstatSync, renameSync } from 'node:fs';
import { dirname } from 'node:path';
import { syncDirectory } from './directory.js';

/**
 * Renames a file or folder that holds user data and is no longer used, and returns its new path: `PATH-before`, or the
 * first unused one of `PATH-before-2`, `PATH-before-3`, and so on. Nothing that was set aside earlier is overwritten.
 * The rename is durable when this returns. The caller logs the new path.
 *
 * `target` replaces `PATH-before`. It must be on the same file system.
 */
export function setAside(path: string, target = `${path}-before`): string {
  let aside = target;
  for (let count = 2; lstatSync(aside, { throwIfNoEntry: false }) !== undefined; count++) aside = `${target}-${count}`;
  renameSync(path, aside);
  for (const folder of new Set([dirname(path), dirname(aside)])) syncDirectory(folder);
  return aside;
}

import { chmodSync, closeSync, fsyncSync, mkdirSync, openSync, readdirSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { systemCodeOf } from '../../base/file-error.js';

/**
 * Durably creates a directory and its missing parents, by default accessible only to the owner.
 *
 * `mkdirSync` with `recursive` loops forever on file systems that do not allow new directories, such as /proc.
 */
export function makeDirectory(path: string, mode = 0o700): void {
  const whole = resolve(path);
  const parent = dirname(whole);
  try {
    makeInParent(whole, mode);
  } catch (thrown) {
    if (systemCodeOf(thrown) !== 'ENOENT' || parent === whole) throw thrown;
    // Replicas that start together may share the missing parent. Another may have created it by now, so try again anyway.
    makeDirectory(parent, mode);
    makeInParent(whole, mode);
  }
}

/** Creates one directory durably, unless it exists. */
function makeInParent(path: string, mode: number): void {
  try {
    mkdirSync(path, { mode });
  } catch (thrown) {
    if (statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) return;
    // A dangling symbolic link causes EEXIST; `statSync` throws the more useful error.
    if (systemCodeOf(thrown) === 'EEXIST') statSync(path);
    throw thrown;
  }
  syncDirectory(dirname(path));
}

/** Makes the creation and removal of files in a directory durable. Windows has no such call, and needs none. */
export function syncDirectory(path: string): void {
  if (process.platform === 'win32') return;
  const descriptor = openSync(path, 'r');
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/**
 * Removes the permissions of group and others from a file, or from a directory and its content. Symbolic links below
 * `path` are not followed. Failures are ignored: some file systems have no modes, and the caller may not be the owner.
 */
export function restrictToOwner(path: string): void {
  try {
    const stats = statSync(path);
    if ((stats.mode & 0o077) !== 0) chmodSync(path, stats.mode & 0o7700);
    if (!stats.isDirectory()) return;
    for (const entry of readdirSync(path, { withFileTypes: true })) {
      if (!entry.isSymbolicLink()) restrictToOwner(join(path, entry.name));
    }
  } catch {
    // The file stays usable with the mode that it has.
  }
}

/** True if the mode of a directory lets other users enter it. Windows has no modes. */
export function isOpenToOthers(path: string): boolean {
  return process.platform !== 'win32' && ((statSync(path, { throwIfNoEntry: false })?.mode ?? 0) & 0o011) !== 0;
}

import { closeSync, fsyncSync, openSync, realpathSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { systemCodeOf } from '../../base/file-error.js';
import { syncDirectory } from './directory.js';

/* Flushes the files that commands write for their users, who may then remove the medium. Both throw the system's error. */

/** The errors of a directory that may be written but not read, and of a file system that cannot flush a directory. */
const UNSUPPORTED: ReadonlySet<string> = new Set(['EACCES', 'EPERM', 'EINVAL', 'ENOTSUP', 'EBADF']);

/** Makes the name of a new or renamed file durable, if its directory allows that. */
export function flushName(path: string): void {
  try {
    syncDirectory(dirname(resolve(path)));
  } catch (thrown) {
    if (!UNSUPPORTED.has(systemCodeOf(thrown))) throw thrown;
  }
}

/** Makes the content and the name of a file durable. A pipe or a device is left alone. */
export function flushWritten(path: string): void {
  if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return;
  // Windows flushes only a file that is open for writing.
  const descriptor = openSync(path, 'a');
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
  flushName(realpathSync(path));
}

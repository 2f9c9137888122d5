import { accessSync, constants, realpathSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { BaristaError } from '../../src/base/errors.js';
import { fileError, newFileError } from '../../src/base/file-error.js';
import { printable } from '../../src/base/printable.js';
import { removeLeftover } from '../../src/disk/node/remove-leftover.js';

/** Throws ERR_OPTION if the picture cannot be written to the path, or would replace the script. */
export function checkPictureFile(path: string, script: string | null): void {
  try {
    const existing = statSync(path, { throwIfNoEntry: false });
    if (existing?.isDirectory() === true) throw fileError('ERR_OPTION', null, 'write', path, 'EISDIR');
    const source = script === null ? undefined : statSync(script, { throwIfNoEntry: false });
    if (
      existing !== undefined &&
      (!existing.isFile() || (existing.ino === source?.ino && existing.dev === source.dev))
    ) {
      const what = existing.isFile() ? 'the script' : 'not a regular file';
      throw new BaristaError('ERR_OPTION', `${printable(path)} is ${what}`, { advice: 'Choose another path.' });
    }
    if (existing !== undefined) accessSync(path, constants.W_OK);
    accessSync(dirname(targetOf(path)), constants.W_OK);
  } catch (thrown) {
    throw newFileError('ERR_OPTION', thrown, path);
  }
}

/** Replaces the file atomically, so that a failure keeps the previous picture. */
export function writePictureFile(path: string, text: string): void {
  const target = targetOf(path);
  // The name of the target may already have the maximum length.
  const temporary = join(dirname(target), `.barista-picture.${process.pid}.tmp`);
  try {
    const mode = statSync(target, { throwIfNoEntry: false })?.mode ?? 0o666;
    writeFileSync(temporary, text, { mode });
    renameSync(temporary, target);
  } catch (thrown) {
    removeLeftover(temporary);
    throw newFileError('ERR_STORAGE', thrown, path);
  }
}

/** Follows symbolic links, so that they are kept. */
function targetOf(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return path;
  }
}

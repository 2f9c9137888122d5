import { accessSync, appendFileSync, constants, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { BaristaError } from '../../src/base/errors.js';
import { fileError, newFileError } from '../../src/base/file-error.js';
import { printable } from '../../src/base/printable.js';
import { finalPathOf, isStandardOutput, isStream } from '../../src/client/files/paths.js';
import { writeAll } from '../../src/client/files/write-all.js';
import { replaceUserFile } from '../output/user-file.js';

/** Throws ERR_OPTION if the picture cannot be written to the path, or would replace the script. */
export function checkPictureFile(path: string, script: string | null): void {
  if (isStream(path)) return;
  try {
    const existing = statSync(path, { throwIfNoEntry: false });
    if (existing?.isDirectory() === true) throw fileError('ERR_OPTION', null, 'write', path, 'EISDIR');
    const source = script === null ? undefined : statSync(script, { throwIfNoEntry: false });
    if (existing !== undefined && existing.ino === source?.ino && existing.dev === source.dev) {
      throw new BaristaError('ERR_OPTION', `${printable(path)} is the script`, { advice: 'Choose another path.' });
    }
    if (existing !== undefined) accessSync(path, constants.W_OK);
    accessSync(dirname(finalPathOf(path)), constants.W_OK);
  } catch (thrown) {
    throw newFileError('ERR_OPTION', thrown, path);
  }
}

/** Replaces the file atomically, so that a failure keeps the previous picture. */
export function writePictureFile(path: string, text: string): void {
  if (isStream(path)) return writeToStream(path, text);
  try {
    replaceUserFile(path, text);
  } catch (thrown) {
    throw newFileError('ERR_STORAGE', thrown, path);
  }
}

function writeToStream(path: string, text: string): void {
  try {
    if (isStandardOutput(path)) writeAll(1, text);
    else appendFileSync(path, text);
  } catch (thrown) {
    throw fileError('ERR_STORAGE', thrown, 'write to', path);
  }
}

import { closeSync, openSync, readSync } from 'node:fs';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';

/** The maximum size of a secret, including its line ending. */
const SECRET_BYTES_MAX = 4_096;

/**
 * Reads a secret from the first line of a file; `-` is standard input. This keeps it out of the process list and the
 * shell history. `what` names it in messages, which never quote it.
 */
export function secretIn(path: string, what: string): string {
  const bytes = Buffer.alloc(SECRET_BYTES_MAX + 1);
  let length = 0;
  try {
    const file = path === '-' ? 0 : openSync(path, 'r');
    try {
      for (let count = -1; count !== 0 && length < bytes.length; length += count) {
        count = readSync(file, bytes, length, bytes.length - length, null);
      }
    } finally {
      if (file !== 0) closeSync(file);
    }
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', path);
  }
  const where = path === '-' ? 'standard input' : path;
  const [line = ''] = bytes.subarray(0, length).toString().split(/\r?\n/, 1);
  if (line === '') throw new BaristaError('ERR_OPTION', `${where} has no ${what} in its first line`);
  if (length <= SECRET_BYTES_MAX) return line;
  throw new BaristaError(
    'ERR_OPTION',
    `${where} is too long for a ${what}: it has more than ${SECRET_BYTES_MAX} bytes`,
  );
}

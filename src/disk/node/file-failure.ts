import { getSystemErrorName } from 'node:util';
import type { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';

/** The name of the system's error, also where LMDB gives its number. */
export function codeOf(thrown: unknown): string {
  if (!(thrown instanceof Error) || !('code' in thrown)) return '';
  const { code } = thrown;
  return typeof code === 'number' && code > 0 ? getSystemErrorName(-code) : String(code);
}

/** True if the system refused a write because there was no room. */
export function isFull(thrown: unknown): boolean {
  return ['ENOSPC', 'EDQUOT'].includes(codeOf(thrown));
}

/**
 * Makes an ERR_STORAGE that says what the system refused: `cannot append to /data/log-00000001: the disk is full
 * (ENOSPC)`.
 */
export function fileFailure(thrown: unknown, doing: string, path: string): BaristaError {
  return fileError('ERR_STORAGE', thrown, doing, path, codeOf(thrown));
}

import { getSystemErrorName } from 'node:util';
import { type BaristaError, isError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';

/** The system error code, such as ENOSPC. LMDB reports it as a number. */
export function codeOf(thrown: unknown): string {
  if (!isError(thrown) || !('code' in thrown)) return '';
  const { code } = thrown;
  return typeof code === 'number' && code > 0 ? getSystemErrorName(-code) : String(code);
}

/** True if a write failed for lack of disk space or quota. */
export function isFull(thrown: unknown): boolean {
  return ['ENOSPC', 'EDQUOT'].includes(codeOf(thrown));
}

/** Wraps a system error as ERR_STORAGE: `cannot append to /data/log-00000001: the disk is full (ENOSPC)`. */
export function fileFailure(thrown: unknown, action: string, path: string): BaristaError {
  return fileError('ERR_STORAGE', thrown, action, path, codeOf(thrown));
}

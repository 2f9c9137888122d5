import { readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { BaristaError } from '../base/errors.js';
import { nearestOf } from '../base/nearest.js';

/** Suggests a file with a similar name if the named one does not exist. */
export function withNearestFile(error: BaristaError): BaristaError {
  const { cause } = error;
  if (!(cause instanceof Error && 'code' in cause && cause.code === 'ENOENT' && 'path' in cause)) return error;
  const path = String(cause.path);
  try {
    const nearest = nearestOf(basename(path), readdirSync(dirname(path)));
    return nearest === null ? error : error.told(`${error.message}; did you mean ${join(dirname(path), nearest)}?`);
  } catch {
    // The folder does not exist either, or cannot be read.
    return error;
  }
}

import { renameSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { syncDirectory } from './directory.js';
import { fileFailure } from './file-failure.js';
import { removeLeftover } from './remove-leftover.js';

/** Atomically and durably replaces a file, with owner-only permissions. */
export function replaceFile(file: string, text: string): void {
  try {
    writeFileSync(`${file}.new`, text, { mode: 0o600, flush: true });
    renameSync(`${file}.new`, file);
    syncDirectory(dirname(file));
  } catch (thrown) {
    removeLeftover(`${file}.new`);
    throw fileFailure(thrown, 'write', file);
  }
}

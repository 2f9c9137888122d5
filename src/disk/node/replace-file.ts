import { renameSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { syncDirectory } from './directory.js';
import { fileFailure } from './file-failure.js';
import { removeLeftover } from './remove-leftover.js';

/** Writes a file for its owner alone, in place of the one that is there. After a crash one of the two is there, whole. */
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

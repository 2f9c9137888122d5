import { accessSync, chmodSync, chownSync, constants, renameSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { finalPathOf } from '../../src/client/files/paths.js';
import { flushName } from '../../src/disk/node/flush-output.js';
import { removeLeftover } from '../../src/disk/node/remove-leftover.js';

/**
 * Atomically creates or replaces a file of the user. It keeps its permissions and the symbolic links to it, and a
 * read-only file is not replaced. Throws the system's error.
 */
export function replaceUserFile(path: string, content: string | Uint8Array): void {
  const target = finalPathOf(path);
  const before = statSync(target, { throwIfNoEntry: false });
  if (before !== undefined) accessSync(target, constants.W_OK);
  // The name of the target may already have the maximum length.
  const temporary = join(dirname(target), `.barista-${process.pid}.tmp`);
  try {
    writeFileSync(temporary, content, { mode: before?.mode ?? 0o666, flush: true });
    if (before !== undefined) {
      // Only root can give a file away. It often runs in a container, on the files of another user.
      if (process.getuid?.() === 0 && before.uid !== 0) chownSync(temporary, before.uid, before.gid);
      chmodSync(temporary, before.mode);
    }
    renameSync(temporary, target);
    flushName(target);
  } catch (thrown) {
    removeLeftover(temporary);
    throw thrown;
  }
}

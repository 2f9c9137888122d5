import { closeSync, constants, openSync } from 'node:fs';
import { createRequire } from 'node:module';

/** The part of `fs-native-extensions` that is used: thin wrappers of system calls. */
interface NativeLocks {
  tryLock(descriptor: number): boolean;
  unlock(descriptor: number): void;
}

const require = createRequire(import.meta.url);

/** The native module; undefined before the first use, null if there is none for this platform. */
let native: NativeLocks | null | undefined;

function nativeLocks(): NativeLocks | null {
  if (native !== undefined) return native;
  // Deno lacks a function of libuv that the module calls, and the process would die without an exception.
  if ('deno' in process.versions) return null;
  try {
    native = require('fs-native-extensions') as NativeLocks;
  } catch {
    native = null;
  }
  return native;
}

/** A lock that the OS releases when its holder exits, for whatever reason. */
export interface FileLock {
  release(): void;
}

/**
 * Locks a file against every other thread, process and container, creating it if necessary. Returns `held` if it is
 * already locked, and `unknown` if this platform has no such locks. Throws system errors, including when the file
 * system does not support locks.
 */
export function lockFile(path: string): FileLock | 'held' | 'unknown' {
  const locks = nativeLocks();
  if (locks === null) return 'unknown';
  const descriptor = openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600);
  try {
    if (locks.tryLock(descriptor)) {
      return {
        release: () => {
          // A child process that is just starting may share the descriptor for a moment, so closing it is not enough.
          locks.unlock(descriptor);
          closeSync(descriptor);
        },
      };
    }
  } catch (thrown) {
    closeSync(descriptor);
    throw thrown;
  }
  closeSync(descriptor);
  return 'held';
}

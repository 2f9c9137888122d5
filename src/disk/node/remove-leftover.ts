import { existsSync, readdirSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/**
 * Removes a file or folder that is no longer needed, if it is there and can be removed. For where a failure to do so
 * would hide a more important one, or end a process that does well without.
 */
export function removeLeftover(path: string): void {
  try {
    rmSync(path, { recursive: true, force: true });
  } catch {
    // It takes room, nothing else.
  }
}

/** Removes all files and folders whose paths begin so. */
export function removeLeftovers(beginning: string): void {
  const [folder, prefix] = [dirname(beginning), basename(beginning)];
  const names = existsSync(folder) ? readdirSync(folder) : [];
  for (const name of names) if (name.startsWith(prefix)) removeLeftover(join(folder, name));
}

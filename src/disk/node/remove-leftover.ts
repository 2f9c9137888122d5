import { existsSync, readdirSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/**
 * Removes a file or directory, ignoring errors. For cleanup whose failure would mask a more important error, or
 * needlessly terminate the process.
 */
export function removeLeftover(path: string): void {
  try {
    rmSync(path, { recursive: true, force: true });
  } catch {
    // The leftover only wastes space.
  }
}

/** Removes all files and directories with this path prefix. */
export function removeLeftovers(beginning: string): void {
  const [folder, prefix] = [dirname(beginning), basename(beginning)];
  const names = existsSync(folder) ? readdirSync(folder) : [];
  for (const name of names) if (name.startsWith(prefix)) removeLeftover(join(folder, name));
}

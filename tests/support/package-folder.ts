import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';

/**
 * Modules in this folder can import Barista and its dependencies by name. It is not under `dist/`, because `npm pack` walks
 * that, and fails if a concurrent test removes a file meanwhile.
 */
export const SCRATCH = fileURLToPath(new URL('../../.scratch', import.meta.url));

/** Creates a folder in SCRATCH for one test. */
export function folderInPackage(name) {
  mkdirSync(SCRATCH, { recursive: true });
  const folder = mkdtempSync(join(SCRATCH, `${name}-`));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

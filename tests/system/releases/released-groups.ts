import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));

/**
 * Unpacks the command line of release c795b88, the first with groups, where it finds its dependencies. Returns its path.
 * The archive has that release's `main.cjs`, `main-code.cjs` and `sql-process.js` of `dist/src/bin`, without whitespace.
 */
export function releaseWithGroups() {
  mkdirSync(join(ROOT, 'dist/earlier'), { recursive: true });
  const folder = mkdtempSync(join(ROOT, 'dist/earlier/c795b88-'));
  execFileSync('tar', ['-xzf', join(ROOT, 'tests/system/releases/release-c795b88/barista.tar.gz'), '-C', folder]);
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return join(folder, 'dist/src/bin/main.cjs');
}

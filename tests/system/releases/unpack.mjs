import { execFileSync } from 'node:child_process';
import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));

/** Unpacks an archive of a release into a folder below the checkout, where it finds its dependencies. Returns the folder. */
export function unpackRelease(commit, folder, archive = 'barista') {
  execFileSync('tar', ['-xzf', join(ROOT, `tests/system/releases/release-${commit}/${archive}.tar.gz`), '-C', folder]);
  // The releases have an older SQLite than the checkout, and a mixed group must work with both.
  mkdirSync(join(folder, 'node_modules/@photostructure'), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules/released-sqlite'), join(folder, 'node_modules/@photostructure/sqlite'));
  return folder;
}

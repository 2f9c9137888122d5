import { execFileSync } from 'node:child_process';
import { join } from 'node:path';

/** Unpacks the last release into a folder below the checkout, where it finds its dependencies. Returns the folder. */
export function unpackLastRelease(folder) {
  execFileSync('tar', ['-xzf', join(import.meta.dirname, 'last-release.tar.gz'), '-C', folder]);
  return folder;
}

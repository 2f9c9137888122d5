import { join } from 'node:path';
import { folderInPackage } from '../../support/package-folder.js';
import { unpackLastRelease } from './unpack.mjs';

/** Unpacks the last release for one test. Returns the path of its command line, or of another bundle, such as `device.js`. */
export function lastRelease(bundle = 'main.cjs'): string {
  return join(unpackLastRelease(folderInPackage('last-release')), 'dist/src/bin', bundle);
}

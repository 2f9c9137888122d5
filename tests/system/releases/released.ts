import { join } from 'node:path';
import { folderInPackage } from '../../support/package-folder.js';
import { unpackRelease } from './unpack.mjs';

/**
 * Unpacks the command line of a release for one test. Returns its path.
 * The archive has that release's `main.cjs` and `main-code.cjs` of `dist/src/bin`, and for c795b88, 77bfd423 and
 * 613ecd47 `sql-process.js` with the chunks that it imports.
 */
function unpacked(commit: string, archive = 'barista', file = 'dist/src/bin/main.cjs'): string {
  return join(unpackRelease(commit, folderInPackage(commit), archive), file);
}

/** Release c795b88, the first with groups. */
export function releaseWithGroups(): string {
  return unpacked('c795b88');
}

/** Release 63b92299, the first with data directory format 3, and the last without trails and histories of starts. */
export function releaseWithFormat3(): string {
  return unpacked('63b92299');
}

/** Release 0.3.0 (77bfd423), the last that restamped writes, and the only one with skips. */
export function releaseWithSkips(): string {
  return unpacked('77bfd423');
}

/** Release 0.4.0 (613ecd47), the last with data directory format 5, which keeps each history in one record. */
export function releaseWithFormat5(): string {
  return unpacked('613ecd47');
}

/** Release 0.5.0 (c1a6ee94), the first with data directory format 6. `bundle` may also name one of its libraries. */
export function releaseWithFormat6(bundle = 'main.cjs'): string {
  return unpacked('c1a6ee94', 'barista', `dist/src/bin/${bundle}`);
}

/** Release 0.6.0 (8a5f8edc), the last that held a snapshot in memory, or merged its pages as they arrived. */
export function releaseWithHeldSnapshots(): string {
  return unpacked('8a5f8edc');
}

/** Release 0.7.0 (4a79b3f8), the first with data directory format 7, and the last without packed frames. */
export function releaseWithFormat7(): string {
  return unpacked('4a79b3f8');
}

/** A library of release 0.5.0 or later, such as `device.js`. */
export function libraryOf(commit: string, bundle: string): string {
  return unpacked(commit, 'barista', `dist/src/bin/${bundle}`);
}

/** `barista/device` of release 63b92299: its `library.ts` for a platform, bundled by esbuild. 77bfd423 has only `node`. */
export function releasedDeviceLibrary(platform: 'node' | 'browser', commit = '63b92299'): string {
  return unpacked(commit, 'device-library', `${platform}.mjs`);
}

/** `connect` of `barista/client` in release 0.3.0, bundled by esbuild. */
export function releasedClientLibrary(): string {
  return unpacked('77bfd423', 'client-library', 'client.mjs');
}

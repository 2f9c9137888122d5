import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { unpackRelease } from '../system/releases/unpack.mjs';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** The releases that have `barista/testing`, newest first, with the commits that name their fixtures. */
export const RELEASES = { '0.7.0': '4a79b3f8', '0.6.0': '8a5f8edc' };
export const CHECKOUT = 'checkout';

/** Creates a folder in which a release finds its dependencies, and removes it when the process exits. */
export function scratchFolder() {
  mkdirSync(join(ROOT, '.scratch'), { recursive: true });
  const folder = mkdtempSync(join(ROOT, '.scratch', 'compare-'));
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Loads the public exports of a release, or of the built checkout. */
export async function loadRelease(name) {
  const folder = name === CHECKOUT ? ROOT : unpackRelease(RELEASES[name], scratchFolder());
  const { exports } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  const load = (entry) => import(pathToFileURL(join(folder, exports[entry].default)).href);
  const [{ json }, { createCluster }] = [await load('.'), await load('./testing')];
  return { name, json, createCluster };
}

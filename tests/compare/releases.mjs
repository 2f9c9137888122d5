import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { unpackLastRelease } from '../system/releases/unpack.mjs';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** Creates a folder in which a release finds its dependencies, and removes it when the process exits. */
export function scratchFolder() {
  mkdirSync(join(ROOT, '.scratch'), { recursive: true });
  const folder = mkdtempSync(join(ROOT, '.scratch', 'compare-'));
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Loads the public exports of the last release and of the built checkout. */
export async function loadReleases() {
  return [await loadPackage(unpackLastRelease(scratchFolder())), { ...(await loadPackage(ROOT)), name: 'checkout' }];
}

async function loadPackage(folder) {
  const { version, exports } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  const load = (entry) => import(pathToFileURL(join(folder, exports[entry].default)).href);
  const [{ json }, { createCluster }] = [await load('.'), await load('./testing')];
  return { name: version, json, createCluster };
}

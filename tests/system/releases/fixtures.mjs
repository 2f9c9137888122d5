import { execFileSync } from 'node:child_process';
import { existsSync, globSync, lstatSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';
import { HOUR } from './shop.mjs';

export const STORED = join(import.meta.dirname, 'stored');

export const fixtureOf = (release, story) => join(STORED, release, `${story}.tar.br`);

/** Saves the files of a shop whose processes have ended. */
export function save(shop, story) {
  const { notes, ports, folder, release } = shop;
  writeFileSync(shop.path('recording.json'), JSON.stringify({ endedAt: Date.now(), ports, notes }));
  const archive = execFileSync('tar', ['-cf', '-', '-C', folder, '.'], { maxBuffer: 2 ** 30 });
  // Values repeat far apart, in the log, the table and the bundles, so the window is the largest.
  const params = { [constants.BROTLI_PARAM_LGWIN]: 24, [constants.BROTLI_PARAM_QUALITY]: 9 };
  mkdirSync(dirname(fixtureOf(release, story)), { recursive: true });
  writeFileSync(fixtureOf(release, story), brotliCompressSync(archive, { params }));
}

/** Puts the files back as an upgrade in place finds them, an hour after the recording. */
export async function load(shop, story) {
  const input = brotliDecompressSync(readFileSync(fixtureOf(shop.release, story)));
  execFileSync('tar', ['-xf', '-', '--no-same-owner', '-C', shop.folder], { input });
  const { endedAt, ports, notes } = JSON.parse(readFileSync(shop.path('recording.json'), 'utf8'));
  Object.assign(shop, { notes, offsetMs: endedAt + HOUR - Date.now() });

  const moved = new Map();
  for (const [id, port] of Object.entries(ports)) moved.set(`${port}`, await shop.portOf(id));
  for (const name of globSync('*/replica.json', { cwd: shop.folder })) {
    const directory = shop.path(dirname(name));
    edit(join(directory, 'replica.json'), (text) => withMarks(text, directory));
    edit(join(directory, 'links.json'), (text) => text.replaceAll(/\b\d{5}\b/g, (port) => moved.get(port) ?? port));
  }
}

function edit(file, change) {
  if (existsSync(file)) writeFileSync(file, change(readFileSync(file, 'utf8')));
}

/** Unpacked files have new inodes. The directory would count as a copy, take a new incarnation, and not serve its group. */
function withMarks(text, directory) {
  const birthOf = (name) => {
    const { ino, birthtimeNs } = lstatSync(join(directory, name), { bigint: true });
    return { inode: `${ino}`, bornNs: `${birthtimeNs}` };
  };
  const identity = JSON.parse(text);
  const link = identity.mark.link && birthOf('mark-link');
  return JSON.stringify({ ...identity, mark: { ...identity.mark, ...birthOf('mark'), link } });
}

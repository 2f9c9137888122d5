import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { CLI } from '../../support/barista.js';
import { temporaryFolder } from '../picture/draw.js';

/** Three lines, after which `get c k` prints `k:1`. */
export const JOINS = 'joinServer s\njoinClient c s\nput c k 1\n';

/** Returns a folder with these files, in which `barista` runs. It is also the temporary directory of those runs. */
export function folderWith(files) {
  const path = temporaryFolder();
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(path, name)), { recursive: true });
    writeFileSync(join(path, name), content);
  }
  mkdirSync(join(path, '.tmp'));
  const barista = (words, options = {}) =>
    execa(process.execPath, [CLI, ...words], {
      cwd: path,
      reject: false,
      env: { TMPDIR: join(path, '.tmp') },
      ...options,
    });
  return {
    path,
    barista,
    read: (name, encoding = 'utf8') => readFileSync(join(path, name), encoding),
    /** Runs `barista test` on simulated replicas. The report is without its times. */
    async test(...words) {
      const { stdout, stderr, exitCode } = await barista(['test', '--world', 'simulated', ...words]);
      return { out: stdout.replace(/ \([\d,]+ ms\)| in [\d.]+ s$|, [\d,]+ ms/gm, ''), error: stderr, status: exitCode };
    },
  };
}

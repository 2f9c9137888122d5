import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { loadScript } from '../../../src/cli/test/script-files.js';
import { Tester } from '../../../src/cli/test/tester.js';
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

/** Tests a script in this process, on simulated replicas. `;` also separates its lines. `lines` are those that fail. */
export async function tested(script, { files = {}, given = [], ...request } = {}) {
  const { path, read } = folderWith({ 's.txt': `${script.replaceAll(';', '\n')}\n`, ...files });
  const tester = new Tester(
    { given: ['--world', 'simulated', ...given], timeLimit: 120_000, pictures: false, failures: path, ...request },
    new AbortController().signal,
  );
  const { status, failures, notes } = await tester.test(await loadScript(join(path, 's.txt')));
  return { status, lines: failures.map(({ line }) => line), notes: notes.join('\n'), read };
}

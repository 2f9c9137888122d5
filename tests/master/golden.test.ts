import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { CLI } from '../support/barista.js';
import { isLong } from '../support/length.js';
import { run } from './picture/draw.js';

/*
 * Runs every script of tests/scripts/ and examples/ with `barista test`. `npm run golden` updates their expected results,
 * to be reviewed as a diff.
 */

const SCRIPTS = ['tests/scripts', 'examples', 'examples/bayou'].flatMap((folder) =>
  readdirSync(folder)
    .filter((name) => name.endsWith('.txt'))
    .map((name) => `${folder}/${name}`),
);

async function expectToPass(world, paths, count) {
  // Without pictures, reads and writes are pipelined as under `barista master`.
  const words = ['test', '--world', world, '--no-pictures', ...paths];
  const { stdout, stderr, exitCode } = await execa(process.execPath, [CLI, ...words], { reject: false });
  expect(stdout.split('\n').filter((line) => !line.startsWith('ok '))).toEqual([
    '',
    expect.stringMatching(`^${count} passed in`),
  ]);
  expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 });
}

test('all scripts pass on simulated replicas', () =>
  expectToPass('simulated', ['tests/scripts', 'examples'], SCRIPTS.length));

// Real processes start slowly, so only the long run uses them for all scripts.
const REAL = SCRIPTS.filter(
  (path, i) => isLong || (i % 10 === 0 && !path.includes('fifty')) || /clock|periodic/.test(path),
);

test('scripts pass on real replicas', () => expectToPass('processes', REAL, REAL.length));

// `barista test` shows the log of the replicas only for a failure, and has its own exit status.
const UNDER_MASTER = [
  ...SCRIPTS.map((path) => [path, 'simulated']),
  ...(isLong ? SCRIPTS : REAL.slice(0, 2)).map((path) => [path, 'processes']),
];

test.each(UNDER_MASTER)(
  'under barista master, %s has its "# exit:" status and warns of nothing (%s)',
  async (path, world) => {
    const script = readFileSync(path, 'utf8');
    const [, status = 0] = /^# exit: (\d)$/m.exec(script) ?? [];
    const [out, err] = ['.out', '.err'].map((ending) => path.replace(/\.txt$/, ending));
    if (world === 'processes') {
      const { stderr, exitCode } = await execa(process.execPath, [CLI, 'master', '--world', world, path], {
        reject: false,
      });
      expect(exitCode).toBe(Number(status));
      // It prints the errors that the script expects, each with its advice.
      const expected = Array.from(script.matchAll(/^expect (ERR_\w+)$/gm), ([, code]) => code);
      const printed = stderr.replace(/^\S+:\d+: (ERR_\w+): .*(?:\n {2}.*)?/gm, '$1');
      if (!existsSync(err)) expect(printed).toBe(expected.join('\n'));
      return;
    }
    const printed = await run(script);
    expect(printed.split('\n').at(-2)).toBe(`exit ${status}`);
    // Warnings are among the results here.
    if (existsSync(out) && !existsSync(err)) expect(printed).toBe(`${readFileSync(out, 'utf8')}exit ${status}\n`);
  },
);

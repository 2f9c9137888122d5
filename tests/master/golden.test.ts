import { createReadStream, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { describe, test } from 'vitest';
import { openCluster } from '../../master/open-cluster.js';
import { Runner, runScript } from '../../master/runner.js';
import { runProgram } from '../../src/cli/program.js';
import { ScriptBytes } from '../../src/formats/script-bytes.js';
import { CLI } from '../support/barista.js';
import { isLong } from '../support/length.js';

/*
 * Runs every script of tests/scripts/ and examples/ in both worlds. The .out file beside it has its output. The .err
 * file, if there is one, has the lines and codes of its standard error, and the writes that had no effect. `npm run
 * golden` regenerates them, to be reviewed as a diff. A script's first comments may give `# options: --tie-break
 * lower`, where {tmp} is a folder of its own, and `# exit: 1`.
 */

const FOLDERS = ['../scripts', '../../examples'].map((folder) => fileURLToPath(new URL(folder, import.meta.url)));

/** Runs a script of a folder as from a shell. */
async function play(words, cwd) {
  const { stdout, stderr, exitCode } = await execa(process.execPath, [CLI, 'master', ...words], {
    cwd,
    reject: false,
    stripFinalNewline: false,
  });
  return { out: stdout, error: stderr, status: exitCode };
}

/** Runs a script on virtual time in this process, since starting one takes longer than most scripts. */
async function playHere(words, cwd) {
  let out = '';
  let error = '';
  let status = null;
  const output = {
    print: (line) => {
      out += `${line}\n`;
    },
    drained: () => undefined,
    flush: () => undefined,
  };
  const tell = (line) => {
    error += `${line}\n`;
  };
  const never = () => Promise.reject(new Error('not asked for'));
  const master = async ({ script, world, cluster: options }) => {
    const cluster = await openCluster(world, options, { report: ({ code }) => tell(code), warn: tell });
    const runner = new Runner(
      cluster,
      output,
      (line, { code }) => tell(`${script.path}:${line}: ${code}:`),
      (line, text) => tell(`${script.path}:${line}: ${text}`),
    );
    status = await runScript(new ScriptBytes(createReadStream(join(cwd, script.path))), runner, output);
    await cluster.close();
  };
  const actions = { master, server: never, cluster: never, repair: never, sim: never, check: never, client: never };
  await runProgram(['master', ...words], actions, { out: tell, error: tell });
  return { out, error, status };
}

for (const folder of FOLDERS) {
  for (const [i, file] of readdirSync(folder)
    .filter((name) => name.endsWith('.txt'))
    .entries()) {
    describe.concurrent(`${folder.split('/').at(-1)}/${file}`, () => {
      const path = `${folder}/${file}`;
      const text = readFileSync(path, 'utf8');
      const options = /^# options: (.*)$/m.exec(text)?.[1]?.trim().split(/\s+/) ?? [];
      const exit = Number(/^# exit: (\d)$/m.exec(text)?.[1] ?? 0);
      const expected = (ending: string): string => path.replace(/\.txt$/, ending);

      // Real processes start slowly: the short run uses them for every tenth script, and virtual time for the others.
      for (const world of isLong ? ['simulated', 'processes'] : [i % 10 === 0 ? 'processes' : 'simulated']) {
        test.concurrent(`in the ${world} world`, async ({ expect, onTestFinished }) => {
          const tmp = mkdtempSync(join(tmpdir(), 'barista-golden-'));
          onTestFinished(() => rmSync(tmp, { recursive: true, force: true }));
          const words = ['--world', world, ...options.map((option) => option.replace('{tmp}', tmp)), file];
          const played = world === 'simulated' ? await playHere(words, folder) : await play(words, folder);
          await expect(played.out).toMatchFileSnapshot(expected('.out'));
          const problems = [...played.error.matchAll(/^\S+\.txt:(\d+: (?:ERR_\w+(?=:)|no effect on .*))/gm)]
            .map(([, problem]) => `${problem}\n`)
            .join('');
          if (problems !== '' || existsSync(expected('.err')))
            await expect(problems).toMatchFileSnapshot(expected('.err'));
          else expect(played.error).toBe('');
          expect(played.status).toBe(exit);
        });
      }
    });
  }
}

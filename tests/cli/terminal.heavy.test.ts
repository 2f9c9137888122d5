import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { CLI } from '../support/barista.js';
import { hasTool } from '../support/tools.js';

/* A person reads this output in a terminal. `script` of util-linux makes one; elsewhere it takes other options. */

const hasTerminal =
  process.platform === 'linux' &&
  hasTool(spawnSync('script', ['--version']).status === 0, 'script: apt install bsdutils');

/** Runs a command in a terminal, and returns its output once that matches. */
async function shown(words: readonly string[], awaited: RegExp): Promise<string> {
  const line = [process.execPath, CLI, ...words].map((word) => `'${word}'`).join(' ');
  const running = execa('script', ['-qfec', `exec ${line}`, '/dev/null'], { reject: false, stdin: 'pipe' });
  onTestFinished(async () => {
    // As Ctrl-C does.
    running.stdin.write('\u0003');
    await running;
  });
  let text = '';
  await new Promise<void>((resolve) => {
    running.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      text += chunk.replaceAll('\r\n', '\n');
      if (awaited.test(text)) resolve();
    });
    void running.then(() => resolve());
  });
  return text;
}

test.skipIf(!hasTerminal)('a server prints where it listens, what it stores and what to try', async () => {
  const text = await shown(['server', '--id', 's1', '--in-memory'], /Ctrl-C to stop/);
  expect(text).toMatch(/^Replica s1 is listening on 127\.0\.0\.1:\d+\.$/m);
  expect(text).toContain('Its data is in memory');
  expect(text).not.toContain('{');
  const commands = [...text.matchAll(/^ {2}(?:npx )?barista (.+)$/gm)].map(([, words = '']) => words);
  expect(commands).toHaveLength(2);
  const answers: string[] = [];
  for (const words of commands) {
    const { stdout } = await execa('sh', ['-c', `'${process.execPath}' '${CLI}' ${words}`]);
    answers.push(stdout);
  }
  expect(answers).toEqual(['', 'two espressos']);
});

test.skipIf(!hasTerminal)('a server logs sentences, or JSON lines with --json', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-terminal-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const server = ['server', '--id', 's1', '--data-dir', folder, '--peer', 's2=127.0.0.1:1'];
  const text = await shown(server, /replica s1: /);
  expect(text).toContain(`It stores its data in ${folder}.\nIt syncs with s2.`);
  expect(text).toMatch(/^\d\d:\d\d:\d\d replica s1: .*127\.0\.0\.1:1.* \(ERR_CONN\)$/m);
  expect(await shown(['server', '--id', 's3', '--in-memory', '--json'], /"event"/)).toMatch(
    /^\{"event":"listening","host"/m,
  );
});

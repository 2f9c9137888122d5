import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { CLI } from '../../support/barista.js';
import { draw, example, temporaryFolder, textOf } from './draw.js';

const master = (words, options) => execa(process.execPath, [CLI, 'master', ...words], { reject: false, ...options });

test('real replicas give the picture of simulated ones', async () => {
  const cwd = temporaryFolder();
  const input = example('conflicting-writes');
  const { exitCode, stdout } = await master(['--picture', 'run.html'], { cwd, input });
  const simulated = await draw(input, [], 'html');
  expect(`${stdout}\nexit ${exitCode}\n`).toBe(simulated.out);
  expect(readFileSync(join(cwd, 'run.html'), 'utf8')).toBe(simulated.source);
  expect(readdirSync(cwd)).toEqual(['run.html']);
});

test('the summary counts the pipelined requests of real replicas', async () => {
  const cwd = temporaryFolder();
  const input = `joinServer a\njoinClient x a\n${'put x k v\nget x k\n'.repeat(500)}`;
  await master(['--picture', 'run.svg', '--picture-lines', '501-502'], { cwd, input });
  const text = textOf(readFileSync(join(cwd, 'run.svg'), 'utf8'));
  expect(text).toMatch(/a +500 +500 +0 +0 +\[a#1:500\]/);
  expect(text).toContain('put x k v stamped 250@a#1 get x k a has 250@a#1 » k:v');
});

test.each([
  [['--picture', 'run.png'], 'unknown picture format'],
  [['--picture', 'absent/run.svg'], 'directory absent does not exist'],
  [['--picture', 'folder.svg'], 'it is a directory'],
  [['--picture', 'script.svg'], 'script.svg is the script'],
  [['--picture', 'run.svg', '--picture-lines', '9-3'], 'invalid range of lines'],
  [['--picture-lines', '1-3'], 'requires --picture'],
])('%j is refused before the script runs', async (words, message) => {
  const cwd = temporaryFolder();
  const script = 'joinServer a\nprintMembers a\n';
  mkdirSync(join(cwd, 'folder.svg'));
  writeFileSync(join(cwd, 'script.svg'), script);
  const { exitCode, stdout, stderr } = await master([...words, 'script.svg'], { cwd });
  expect({ exitCode, stdout }).toEqual({ exitCode: 2, stdout: '' });
  expect(stderr).toContain(message);
  expect(readFileSync(join(cwd, 'script.svg'), 'utf8')).toBe(script);
});

test('a picture may have the longest name that the file system allows', async () => {
  const cwd = temporaryFolder();
  const name = `${'n'.repeat(251)}.svg`;
  const { exitCode } = await master(['--world', 'simulated', '--picture', name], { cwd, input: 'joinServer a\n' });
  expect([exitCode, readdirSync(cwd)]).toEqual([0, [name]]);
});

test('an interrupted run is drawn as far as it got', async () => {
  const cwd = temporaryFolder();
  const child = master(['--picture', 'run.svg'], { cwd });
  child.stdin.write('joinServer a\njoinClient x a\nput x k v\nget x k\nsleep 600000\n');
  child.stdout.once('data', () => child.kill('SIGINT'));
  expect((await child).exitCode).toBe(130);
  expect(textOf(readFileSync(join(cwd, 'run.svg'), 'utf8'))).toMatch(/interrupted at line 5.*stamped 1@a#1/);
});

test('a picture that cannot be written fails the run, and keeps the results and the previous picture', async () => {
  const cwd = temporaryFolder();
  writeFileSync(join(cwd, 'run.svg'), 'previous');
  const limited = ['-c', 'ulimit -f 1; exec "$@"', 'sh', process.execPath, CLI];
  const input = 'joinServer a\nprintMembers a\n';
  const words = [...limited, 'master', '--world', 'simulated', '--picture', 'run.svg'];
  const { exitCode, stdout, stderr } = await execa('sh', words, { cwd, input, reject: false });
  expect({ exitCode, stdout }).toEqual({ exitCode: 1, stdout: 'a#1' });
  expect(stderr).toContain('cannot write run.svg');
  expect(readFileSync(join(cwd, 'run.svg'), 'utf8')).toBe('previous');
  expect(readdirSync(cwd)).toEqual(['run.svg']);
});

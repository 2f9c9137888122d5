import { execFileSync } from 'node:child_process';
import { closeSync, existsSync, openSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { CLI } from '../../support/barista.js';
import { eventually, processesWith } from '../../system/processes/process-table.js';
import { folderWith, JOINS } from './folder.js';

const replicasOf = ({ pid }) => processesWith(`--run-id ${pid}-`);

describe('barista test leaves no replica and no data behind', () => {
  const HUNG = 'options --durable\njoinServer a\npause a\njoinServer b\nsleep 600000\nexpect';

  test.each(['SIGINT', 'SIGKILL'])('after %s', async (signal) => {
    const folder = folderWith({ 'a.txt': HUNG, 'b.txt': HUNG, 'c.txt': HUNG });
    const running = folder.barista(['test', '--jobs', '2', '.']);
    onTestFinished(() => void running.kill('SIGKILL'));
    await eventually('two scripts run at once', () => replicasOf(running).length === 4);
    running.kill(signal);
    const { exitCode, stdout } = await running;
    if (signal === 'SIGKILL') return eventually('the replicas exit', () => replicasOf(running).length === 0);
    expect([exitCode, stdout, replicasOf(running), readdirSync(join(folder.path, '.tmp'))]).toEqual([130, '', [], []]);
  });

  test('after a failure', async () => {
    const folder = folderWith({ 'a.txt': `${JOINS}pause s\nexpect k:1` });
    const running = folder.barista(['test', '.']);
    expect([(await running).exitCode, replicasOf(running)]).toEqual([1, []]);
  });
});

describe('barista master', () => {
  test('names the file and line of an unmet expectation, and shows both values', async () => {
    const folder = folderWith({ 'a.txt': `options --world simulated\n${JOINS}get c k\nexpect k:2` });
    expect(await folder.barista(['master', 'a.txt'])).toMatchObject({
      exitCode: 1,
      stdout: 'k:1',
      stderr: 'a.txt:6: ERR_EXPECT: unexpected output of line 5\n  expected: k:2\n  actual:   k:1',
    });
  });

  test('takes options from a piped script, and runs nothing if one is invalid', async () => {
    const { barista } = folderWith({});
    const input = `${JOINS}get c k`;
    expect(await barista(['master'], { input: `options --world simulated\n${input}\nsimulate seed 1` })).toMatchObject({
      exitCode: 0,
      stdout: 'k:1',
    });
    expect(await barista(['master'], { input: `options --data-dir x\n${input}` })).toMatchObject({
      exitCode: 2,
      stdout: '',
    });
  });
});

describe.skipIf(!existsSync('/dev/full'))('output that cannot be written', () => {
  test.each(['master', 'test'])('is an error of barista %s', async (command) => {
    const folder = folderWith({ 'a.txt': `options --world simulated\n${JOINS}get c k\nexpect k:1` });
    const full = openSync('/dev/full', 'w');
    onTestFinished(() => closeSync(full));
    const { exitCode, stderr } = await folder.barista([command, 'a.txt'], { stdout: full });
    expect([exitCode, stderr.split('\n')[0]]).toEqual([
      1,
      'barista: ERR_OUTPUT: cannot write to standard output: the disk is full (ENOSPC)',
    ]);
  });

  test('is an error even if only the end of the last line is lost', () => {
    const folder = folderWith({ 'a.txt': `options --world simulated\n${JOINS}put c k ${'x'.repeat(5_000)}\nget c k` });
    const words = [
      '-c',
      'ulimit -f 4; "$@" 2>&1 >out; echo "status $?"',
      'sh',
      process.execPath,
      CLI,
      'master',
      'a.txt',
    ];
    expect(execFileSync('sh', words, { cwd: folder.path, encoding: 'utf8' })).toMatch(/ERR_OUTPUT.*status 1/s);
  });
});

import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  lstatSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { loadScript, updateScript } from '../../../src/cli/test/script-files.js';
import { CLI } from '../../support/barista.js';
import { folderWith, JOINS } from './folder.js';

const utf16 = (text) => Buffer.from(`\ufeff${text}`, 'utf16le');
const crlf = (text) => text.replaceAll('\n', '\r\n');

describe('barista test', () => {
  test('reports each script of a folder once, with a diff and a picture for each failure', async () => {
    const folder = folderWith({
      'a.txt': `${JOINS}get c k\nexpect k:1`,
      'b.txt': `${JOINS}put c l 2\nprintStore s\nexpect k:1\nexpect l:3`,
      'c.txt': `${JOINS}get c k`,
      'd.txt': `${JOINS}get d k\nget c k\nexpect k:1`,
      'e.txt': `${JOINS}done\nget c k\nexpect k:1`,
      'empty.txt': '',
      'empty.out': '',
      'sub/b.txt': `${JOINS}get c k\nget c l`,
      'sub/b.out': 'k:1\nl:2\n',
      'node_modules/x.txt': 'not a script',
    });
    symlinkSync('..', join(folder.path, 'sub/cycle'));
    expect(await folder.test('--failures', 'out', '.', 'a.txt', 'sub/b.out')).toEqual({
      status: 1,
      error: '',
      out: `ok   a.txt
FAIL b.txt
  b.txt:7: unexpected output of "printStore s"
      k:1
    - l:3
    + l:2
  picture: out/b.failed.html
UNCHECKED c.txt
  nothing to check: add expect lines, or create its .out file with --update
FAIL d.txt
  d.txt:4: ERR_UNKNOWN_ID: there is no client d
    Join it first: joinClient d SERVER
  picture: out/d.failed.html
FAIL e.txt
  e.txt:6: this expectation is never checked, because the script ends at line 4
  picture: out/e.failed.html
UNCHECKED empty.txt
  nothing to check: it prints nothing
FAIL sub/b.txt
  sub/b.txt:5: the output differs from sub/b.out, first in line 2 of the output
      k:1
    - l:2
    + l:ERR_KEY
  picture: out/b-2.failed.html

1 passed, 4 failed, 2 unchecked`,
    });
    expect(folder.read('out/b.failed.html')).toContain('expected: l:3');
  });

  test('refuses a path without scripts', async () => {
    const folder = folderWith({ 'notes/a.md': '', 'a.txt': `${JOINS}expect` });
    for (const path of ['notes', 'missing']) {
      expect(await folder.test('a.txt', path)).toMatchObject({
        status: 2,
        out: '',
        error: expect.stringContaining(path),
      });
    }
  });

  test('reads scripts and results as editors and shells save them', async () => {
    const [script, out] = [`options --tie-break lower\n${JOINS}put c l é\nprintStore s\n`, 'k:1\nl:é\n'];
    const forms = [
      crlf,
      utf16,
      (text) => utf16(crlf(text)).swap16(),
      (text) => `\ufeff${text}`,
      (text) => text.replaceAll('\n', '\r'),
      (text) => text.trimEnd(),
      (text) => `${text}\n \n`,
    ];
    const files = forms.flatMap((form, i) => [
      [`${i}.txt`, form(script)],
      [`${i}.out`, form(out)],
      [`${i}e.txt`, form(`${script}expect k:1\nexpect l:é\n`)],
    ]);
    const { out: report, status } = await folderWith(Object.fromEntries(files)).test('.');
    expect([report.split('\n').at(-1), status]).toEqual(['14 passed', 0]);
  });

  test('writes TAP and JUnit in which no name or value can pass for markup', async () => {
    const folder = folderWith({
      'a # SKIP.txt': `${JOINS}put c k "\\u001b[1m]]>&\\uffff\\nok 2"\nget c k\nexpect k:1`,
      'b.txt': JOINS,
      'c.txt': `${JOINS}expect`,
    });
    const tap = await folder.test('--reporter', 'tap', '.');
    expect(tap.out.split('\n').filter((line) => !line.startsWith('# '))).toEqual([
      'TAP version 13',
      '1..3',
      'not ok 1 - a \\# SKIP.txt',
      'not ok 2 - b.txt',
      'ok 3 - c.txt',
    ]);
    const junit = await folder.test('--reporter', 'junit', '.');
    expect(junit.out).toContain('tests="3" failures="2"');
    expect(junit.out).toContain('+ k:\\u001b[1m]]&gt;&amp;\\uffff\\nok 2');
    expect(junit.out.match(/<\/?\w+/g).join('')).toBe(
      '<testsuites<testsuite<testcase<failure</failure</testcase<testcase<failure</failure</testcase<testcase</testsuite</testsuites',
    );
    expect([tap.status, junit.status]).toEqual([1, 1]);
  });

  test('ends a script at the time limit, and continues with the next', async () => {
    const folder = folderWith({
      'a.txt': 'options --anti-entropy 1ms\njoinServers a b\nsleep 2000000000\nexpect',
      'b.txt': `${JOINS}expect`,
    });
    const { out } = await folder.test('--time-limit', '1s', '.');
    expect(out).toMatch(/^FAIL a.txt\n.*ERR_TIMEOUT.*after line 2.*\nok {3}b.txt/s);
  });
});

describe('--update', () => {
  const before = `# kept\n${JOINS}put c l "2 "\nprintStore s\n\texpect k:0   # why\nget c k\nexpect  'k:1'\n# between\nexpect gone # reason\nexpect gone\nput c k 3\nexpect k:3 #tight\nprintStore s\nexpect k:3`;
  const after = `# kept\n${JOINS}put c l "2 "\nprintStore s\n\texpect k:1   # why\n\texpect "l:2 "\nget c k\nexpect  'k:1'\n# between\n# reason\nput c k 3\nexpect # tight\nprintStore s\nexpect k:3\nexpect "l:2 "`;

  test('rewrites only unmet expect lines, and keeps comments, encoding, line endings, links and permissions', async () => {
    const folder = folderWith({
      'a.script': before,
      'b.txt': utf16(crlf(before)),
      'c.txt': `\ufeff${before.replaceAll('\n', '\r')}`,
    });
    symlinkSync('a.script', join(folder.path, 'a.txt'));
    chmodSync(join(folder.path, 'a.script'), 0o775);
    expect(await folder.test('--update', '.')).toMatchObject({
      status: 0,
      out: expect.stringMatching(/0 passed, 3 updated$/),
    });
    expect(folder.read('a.script')).toBe(after);
    expect(folder.read('b.txt', 'utf16le')).toBe(`\ufeff${crlf(after)}`);
    expect(folder.read('c.txt')).toBe(`\ufeff${after.replaceAll('\n', '\r')}`);
    expect(lstatSync(join(folder.path, 'a.txt')).isSymbolicLink()).toBe(true);
    const { mode, ino } = statSync(join(folder.path, 'a.script'));
    expect(mode & 0o777).toBe(0o775);
    expect((await folder.test('--update', '.')).out).toMatch(/3 passed$/);
    expect(statSync(join(folder.path, 'a.script')).ino).toBe(ino);
  });

  test('writes .out files, but accepts a failed command only into an .err file that exists', async () => {
    const typo = `${JOINS}gett c k\nexpect k:1`;
    const folder = folderWith({
      'new.txt': `${JOINS}get c k`,
      'old.txt': `${JOINS}get c k`,
      'old.out': 'k:0\r\n',
      'silent.txt': JOINS,
      'typo.txt': typo,
      'unlisted.txt': `${JOINS}get d k`,
      'unlisted.out': 'k:1\n',
      'listed.txt': `${JOINS}get d k\nget c k`,
      'listed.err': '',
    });
    expect(await folder.test('--update', '.')).toMatchObject({
      status: 1,
      out: expect.stringMatching(/3 updated, 2 failed, 1 unchecked$/),
    });
    const files = ['new.out', 'old.out', 'typo.txt', 'unlisted.out', 'listed.out', 'listed.err'];
    expect(files.map((name) => folder.read(name))).toEqual([
      'k:1\n',
      'k:1\r\n',
      typo,
      'k:1\n',
      'k:1\n',
      '4: ERR_UNKNOWN_ID\n',
    ]);
    expect(existsSync(join(folder.path, 'silent.out'))).toBe(false);
  });

  test('leaves a script that was edited during the run', async () => {
    const folder = folderWith({ 'a.txt': `${JOINS}expect k:1` });
    const script = await loadScript(join(folder.path, 'a.txt'));
    writeFileSync(script.path, '# edited');
    expect(() => updateScript(script, { failed: [] })).toThrow('was changed while the script ran');
    expect(folder.read('a.txt')).toBe('# edited');
  });

  test.skipIf(process.platform === 'win32')('leaves a script whole if the new one cannot be written', () => {
    const script = `${JOINS}put c k ${'x'.repeat(5_000)}\nget c k\nexpect k:1`;
    const folder = folderWith({ 'a.txt': script });
    const words = [
      '-c',
      'ulimit -f 4; "$@"; echo "status $?"',
      'sh',
      process.execPath,
      CLI,
      'test',
      '--update',
      '--world',
      'simulated',
      '.',
    ];
    expect(execFileSync('sh', words, { cwd: folder.path, encoding: 'utf8' })).toMatch(/cannot update a.txt.*status 1/s);
    expect([folder.read('a.txt'), readdirSync(folder.path)]).toEqual([script, ['.tmp', 'a.txt']]);
  });
});

describe('--check', () => {
  const script = `options --tiebreak lower
joinServers a b
joinClient c a read-your-write
joinClient d a
sleep 2000000000
putt d k v
sync a z
merge d k keep-bot@1 v
get d "k
get nobody k
expect ERR_UNKNOWN_ID
breakConnection d a
put d k v
get d k
expect k:wrong
simulate seed 1`;
  const MISTAKES = [
    '1: ERR_OPTION',
    '3: ERR_SYNTAX',
    '6: ERR_UNKNOWN_COMMAND',
    '7: ERR_UNKNOWN_ID',
    '8: ERR_PROCEDURE',
    '9: ERR_SYNTAX',
    '16: ERR_OPTION',
  ];

  test('finds every mistake, and runs nothing', async () => {
    const folder = folderWith({ 'a.txt': script });
    const master = await folder.barista(['master', '--check', '--data-dir', 'data', 'a.txt']);
    expect(master.stderr.match(/\d+: ERR_\w+/g)).toEqual(MISTAKES);
    expect(master.stderr).toContain('did you mean --tie-break?');
    expect([master.stdout, master.exitCode, readdirSync(folder.path)]).toEqual(['', 2, ['.tmp', 'a.txt']]);
    const tested = await folder.barista(['test', '--check', '.']);
    expect([tested.stdout.match(/\d+: ERR_\w+/g), tested.exitCode]).toEqual([MISTAKES, 1]);
  });
});

describe('--explore', () => {
  const TWO = 'joinServers a b\njoinClient x a\njoinClient y b\n';

  test('passes an output that is guaranteed', async () => {
    const folder = folderWith({ 'a.txt': `${TWO}increment x n 1\nincrement y n 2\nstabilize\nget x n\nexpect n:3` });
    expect(await folder.test('--explore', '40', '.')).toMatchObject({
      status: 0,
      out: expect.stringMatching(/^ok {3}a.txt \(40 schedules\)\n( {2}(not )?varied: .*\n)+\n1 passed$/),
    });
  });

  test('replays a script whose procedures lie beside it', async () => {
    const folder = folderWith({
      'sub/longer.mjs':
        "export default { name: 'longer', version: 1, merge: ({ current, value }) => ((current?.length ?? 0) > value.length ? current : value) };",
      'sub/a.txt': `options --procedures longer.mjs\n${TWO}put x k long\nmerge y k longer@1 s\nget y k\nexpect k:s`,
    });
    const [, replay] = /replay: (.*)/.exec((await folder.test('--explore', '20', 'sub')).out);
    expect(await folder.barista(['master', replay])).toMatchObject({ stdout: 'k:long', exitCode: 1 });
  });

  test('prints what the manual shows', async () => {
    const page = readFileSync('docs/reference/script-tests.md', 'utf8');
    const blocks = Array.from(page.matchAll(/^```\w*\n(.*?)^```$/gms), ([, text]) => text);
    const { out } = await folderWith({ 'tests/order.txt': blocks[0] }).test('--explore', '200', 'tests/order.txt');
    const described = (report) => report.slice(report.indexOf('\n'), report.indexOf('replay:'));
    expect(described(out)).toBe(described(blocks.at(-1)));
  });

  test('reports one that is only likely, with a smallest schedule and a script that replays it', async () => {
    const folder = folderWith({
      'a.txt': `${TWO}put x k 1\nget y k\nexpect k:ERR_KEY\n`,
      'b.txt': `${TWO}put x k 1\nget y k\nget z k\n`,
      'b.out': 'k:ERR_KEY\n',
      'b.err': '6: ERR_UNKNOWN_ID\n',
      'c.txt': `options --anti-entropy 1s\n${TWO}put x k 1\nsleep 60\nget y k\nexpect k:1\n`,
    });
    const { out, status } = await folder.test('--explore', '100', '--failures', '.found', '--guarantees', 'none', '.');
    expect(status).toBe(1);
    expect(out).toMatch(
      /a.txt:6: .*\n {4}- k:ERR_KEY\n {4}\+ k:1\n.*which adds:\n {4}before line 5: sync a b\n {2}replay/,
    );
    expect(out).toMatch(/c.txt:8: .*\n {4}- k:1\n {4}\+ k:ERR_KEY\n.*which adds:\n {4}options --delay/);
    const replays = await folder.barista(['test', '.found']);
    const diffs = (report) => report.split('\n').filter((line) => /^ {4}[-+] /.test(line));
    expect(diffs(replays.stdout)).toEqual(diffs(out));
    expect(replays.stdout).toContain('0 passed, 3 failed');
    const [, replay] = /replay: (.*)/.exec(out);
    expect(folder.read(replay)).toContain('--guarantees none');
    expect(folder.read(replay.replace('.txt', '.html'))).toContain('b pulls from a');
  });
});

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { CLI } from '../../support/barista.js';
import { folderWith } from '../testing/folder.js';

const NODE = JSON.stringify(process.execPath);
const store = (name) => `${NODE} ${JSON.stringify(join(import.meta.dirname, 'stores.mjs'))} '${name}'`;
const CORRECT = store('logs, colours, CRLF and echoed puts');
const BARISTA = `${NODE} ${JSON.stringify(CLI)} master`;

/** Returns a folder, in which `run` tests a program. */
function exercise(files = {}) {
  const folder = folderWith(files);
  const run = (program, ...words) => folder.barista(['test', '--program', program, '--failures', 'found', ...words]);
  return { ...folder, run };
}

function isRunning(pid) {
  return existsSync(`/proc/${pid}`) && !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
}

describe('generated scripts', () => {
  test('pass a correct store, from a printed seed', async () => {
    const { exitCode, stdout, stderr } = await exercise().run(CORRECT, '--scripts', '5');
    const [seed] = /--seed \d+/.exec(stderr);
    expect([exitCode, stdout]).toEqual([
      0,
      expect.stringMatching(`^ok   generated scripts .*\n  5 scripts from ${seed}\n`),
    ]);
  });

  test('explain a failure, and save a script that fails the same store and passes a correct one', async () => {
    const { run, read } = exercise();
    const faulty = store('stabilize ignores partitions');
    const { exitCode, stdout } = await run(faulty, '--seed', '1');
    expect(exitCode).toBe(1);
    expect(stdout).toMatch(
      /violates crossed-partition\n.*\n {4}> +\d+ {2}(get|printStore) [^\n]* [xyz]:v\d+\n.*no links have led/s,
    );
    expect(stdout).toContain('It failed again in 5 of 5 runs.');
    const [replay, input, picture] = ['replay', 'input', 'picture'].map(
      (it) => new RegExp(`${it}: (.*)`).exec(stdout)[1],
    );
    expect(read(replay).trim().split('\n').length).toBeLessThan(10);
    expect(read(input)).toContain(' end1\n');
    expect(read(picture)).toContain('violates crossed-partition');
    expect(await run(faulty, replay)).toMatchObject({
      exitCode: 1,
      stdout: expect.stringContaining('crossed-partition'),
    });
    expect(await run(CORRECT, replay)).toMatchObject({ exitCode: 0 });
  });

  test.each([
    ['ERR_KEY first', [], ['--allow-err-key']],
    ['a vector for each session', ['--forbid-err-dep'], []],
  ])('follow the options for a store with %s', async (name, strict, lenient) => {
    const { run } = exercise({
      'a.txt':
        'joinServers 0 1\npartition 0 | 1\njoinClient 5 0\nput 5 x 1\nbreakConnection 5 0\ncreateConnection 5 1\nget 5 x\nget 5 y',
    });
    expect((await run(store(name), 'a.txt', ...strict)).exitCode).toBe(1);
    expect((await run(store(name), 'a.txt', ...lenient)).exitCode).toBe(0);
  });

  test.each(['> > > ', '>>> ', 'master> master> '])('pass a store that prompts with %j', async (prompts) => {
    expect(await exercise().run(`${store('Lamport clocks')} | sed 's/^/${prompts}/'`, '--scripts', '2')).toMatchObject({
      exitCode: 0,
    });
  });

  test('pass Barista on real processes', async () => {
    expect(await exercise().run(BARISTA, '--scripts', '3', '--seed', '1', '--forbid-err-dep')).toMatchObject({
      exitCode: 0,
    });
  });
});

describe("a teacher's scripts", () => {
  const SHOP = 'joinServers a b\njoinClient ana a\nput ana price 2 # euros\nput ana milk oat\npartition a | b\n';

  test('are checked by their expect lines or .out files, in which a store is sorted', async () => {
    const { run } = exercise({
      'right.txt':
        '\ufeffjoinServers a b\r\njoinClient ana a\r\nput ana z 1\r\nput ana k 2\r\nexpect\r\nstabilize\r\nprintStore b\r\nexpect k:2\r\nexpect z:1\r\n',
      'listed.txt': 'joinServer a\njoinClient ana a\nprintStore a\nget ana k\nput ana k 1\nput ana k 1\nget ana k',
      'listed.out': 'k:ERR_KEY\nk:1\n',
      'wrong.txt': 'joinServer a\njoinClient ana a\nput ana k 1\nget ana k\nexpect k:2',
    });
    const { exitCode, stdout } = await run(CORRECT, '.', '--reporter', 'tap');
    expect(exitCode).toBe(1);
    expect(stdout.match(/^(not )?ok.*/gm)).toEqual(['ok 1 - listed.txt', 'ok 2 - right.txt', 'not ok 3 - wrong.txt']);
    expect(stdout).toMatch(/wrong.txt:5: unexpected output of "get ana k"\n# +- k:2\n# +\+ k:1\n/);
  });

  test('may have values with spaces, and kill the server through which results are read', async () => {
    const { run } = exercise({
      'a.txt': `${SHOP}heal\nstabilize\nkillServer a\nprintStore b\nexpect milk:oat\nexpect "price:2 # euros"`,
    });
    expect(await run(`${BARISTA} --world simulated`, 'a.txt')).toMatchObject({ exitCode: 0 });
  });

  test.each([
    ['put ana milk oat\nget ana milk', /^UNCHECKED .*line 6, an earlier put has the same key and value/s],
    ['delete ana milk\nget ana milk', /^UNCHECKED .*the effect of delete is unknown/s],
    ['stabilize', /^UNCHECKED .*it prints nothing/s],
    ['get anna milk', /^FAIL .*a.txt:6: ERR_UNKNOWN_ID/s],
    ['get ana', /^FAIL .*a.txt:6: ERR_SYNTAX/s],
    ['expectConverged', /^FAIL .*a.txt:6: ERR_SYNTAX: expectConverged cannot check a program/s],
  ])('neither pass nor accuse the store with %j', async (end, report) => {
    const { exitCode, stdout } = await exercise({ 'a.txt': SHOP + end }).run(CORRECT, 'a.txt');
    expect([exitCode, stdout]).toEqual([1, expect.stringMatching(report)]);
  });
});

describe('a bad program', () => {
  test.each([
    ['echo "no such module" >&2; exit 3', /It ended with status 3\..*standard error:\s+no such module/s],
    [`${CORRECT} | sed 's/:/ => /'`, /did not complete lines 1 to 3.*standard output:.* => /s],
    ['yes', /stopped after 16,777,216 bytes/],
    ["tr -d '\\n' </dev/zero", /stopped after 16,777,216 bytes/],
  ])('%s ends with status 2, and the cause', async (program, cause) => {
    const { exitCode, stdout, stderr } = await exercise().run(program, '--reporter', 'tap');
    expect([exitCode, stdout, stderr]).toEqual([2, '', expect.stringMatching(cause)]);
  });

  test('that stalls later fails at that line, with its standard error', async () => {
    const { run } = exercise({ 'a.txt': 'joinServers 0 1\njoinClient 5 0\nput 5 x 1\nkillServer 1\nget 5 x' });
    const stalling = `tee input | sed /killServer/Q | ${CORRECT}; grep -q kill input && echo waiting >&2 && sleep 600`;
    const { exitCode, stdout } = await run(stalling, 'a.txt', '--time-limit', '5s');
    expect(exitCode).toBe(1);
    expect(stdout).toMatch(
      /a.txt:5: violates no-answer.*did not complete lines 4 to 5.*stopped after 5,000 ms.*error:\s+waiting/s,
    );
  });

  const LEAVES_SERVERS = `for how in '' setsid; do $how sh -c 'trap "" TERM; echo $$ >>pids; exec sleep 600' & done; sleep 0.3`;

  test.runIf(process.platform === 'linux')('leaves no server behind, even if its master never exits', async () => {
    const { run, read } = exercise();
    expect((await run(`${LEAVES_SERVERS}; ${CORRECT}; sleep 600`, '--scripts', '1')).exitCode).toBe(0);
    const pids = read('pids').trim().split('\n');
    expect([pids.length, pids.filter(isRunning)]).toEqual([4, []]);
  });

  test.runIf(process.platform === 'linux')('is ended after Ctrl-C', async () => {
    const { path, read, barista } = exercise();
    const running = barista(['test', '--program', `${LEAVES_SERVERS}; sleep 600`]);
    const pids = () => (existsSync(join(path, 'pids')) ? read('pids').trim().split('\n') : []);
    await expect.poll(() => pids().length).toBe(2);
    running.kill('SIGINT');
    expect(await running).toMatchObject({ exitCode: 130, stdout: '' });
    expect(pids().filter(isRunning)).toEqual([]);
  });

  test('prints text, in every report and picture', async () => {
    const { run, read } = exercise({ 'a.txt': 'joinServer 0\njoinClient 5 0\nput 5 y 1\nget 5 y' });
    const { stdout } = await run(
      `${store('Lamport clocks')} | sed 's|y:1|y:</script><b>\\&\\x07|'`,
      'a.txt',
      '--reporter',
      'junit',
    );
    expect(stdout).toContain('y:&lt;/script&gt;&lt;b&gt;&amp;');
    for (const text of [stdout, read('found/a.failed.html')]) expect(text).not.toMatch(/<b>|\p{Cc}(?<!\n)/u);
  });
});

test.each([
  [['--scripts', '3', 'a.txt'], '--scripts requires --program'],
  [[], 'test needs SCRIPT, or --program'],
  [['--program', ''], '--program'],
  [['--program', 'cat', '--tie-break', 'lower'], "--tie-break configures Barista's replicas"],
  [['--program', 'cat', '--seed', '1', 'a.txt'], '--seed applies only to generated scripts'],
  [['--program', 'cat', '--update'], '--update'],
])('test %j is refused', async (words, message) => {
  const { exitCode, stderr } = await exercise({ 'a.txt': 'joinServer 0' }).barista(['test', ...words]);
  expect([exitCode, stderr]).toEqual([2, expect.stringContaining(message)]);
});

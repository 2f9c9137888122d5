import { describe, expect, test } from 'vitest';
import { openCluster } from '../../master/cluster/open-cluster.js';
import { judge } from '../../master/testing/judge.js';
import { settingsOf } from '../../src/cli/lab/script-options.js';
import { PlanScript } from '../../src/lab/sim/script.js';
import { judged } from './judged.js';
import { folderWith, tested } from './testing/folder.js';

const REPLY = 'joinServers a b;joinClient z a;put z post hello;put z reply world;joinClient x a;get x reply';
const MOVE = 'breakConnection x a;createConnection x b';
/** In line 9, a reader does not find the post whose reply it has seen. */
const ACROSS = `${REPLY};${MOVE};get x post`;

describe('anomalies across keys', () => {
  test.each(['none', 'read-your-writes,monotonic-reads'])('are named with the guarantees %s', async (guarantees) => {
    const { anomalies } = await judged(ACROSS.split(';'), ['--guarantees', guarantees]);
    expect(anomalies).toMatchObject([{ guarantee: 'causal', line: 9, cause: 3, isVisible: true, isOn: false }]);
  });

  test('are refused under the name causal, for the run, a client or a simulation', async () => {
    const refused = { refusals: [9], anomalies: [], violations: [] };
    expect(await judged(ACROSS.split(';'), ['--guarantees', 'causal'])).toMatchObject(refused);
    expect(await judged(ACROSS.replace('joinClient x a', '$& causal').split(';'))).toMatchObject(refused);
    const script = new PlanScript();
    script.set('replica a client x causal'.split(' '));
    expect(script.plan().clients[0].guarantees).toHaveLength(4);
  });
});

describe('barista test --anomalies', () => {
  test('fails an anomaly, and accepts the refusal that prevents it', async () => {
    expect(await tested(ACROSS, { anomalies: true })).toMatchObject({ status: 'failed', lines: [9] });
    const guarded = { anomalies: true, given: ['--guarantees', 'causal'] };
    expect(await tested(ACROSS, guarded)).toMatchObject({ status: 'passed' });
    expect(await tested(ACROSS, { ...guarded, explore: 10 })).toMatchObject({ status: 'passed' });
  });

  test('finds the schedule under which a script has one', async () => {
    // As written, no write ever reaches b or c.
    const script = `joinServers a c b;joinClient z a;joinClient x c;put z k 1;get x k;breakConnection x c;createConnection x b;get x k`;
    const request = { anomalies: true, given: ['--guarantees', 'none'] };
    expect(await tested(script, request)).toMatchObject({ status: 'passed' });
    expect(await tested(script, { ...request, explore: 200 })).toMatchObject({ status: 'failed', lines: [8] });
  });
});

test('the history of a script has the links that it cuts and heals', async () => {
  const { history } = await judged('joinServers a b c;partition a;breakConnection b c;heal'.split(';'));
  const ofLink = (from, to) =>
    history.events.filter((it) => it.from === from && it.to === to).map(({ event }) => event);
  for (const link of ['ab', 'ba', 'bc']) expect(ofLink(...link)).toEqual(['cut', 'heal']);
});

describe('a verdict on nothing', () => {
  test('is no pass of a test', async () => {
    expect(await tested('joinServers a b', { anomalies: true })).toMatchObject({ status: 'unchecked' });
    expect(await tested('# a comment', { check: true })).toMatchObject({ status: 'unchecked' });
  });

  test.each([
    'check empty.jsonl',
    'check script.jsonl',
    'master --check empty.txt',
    'sim --clients 1 --think 3600000 --hours 0.0003 --faults none',
    'sim --seeds 1 --jobs 1 --clients 1 --think 3600000 --hours 0.0003 --faults none',
  ])('fails barista %s', async (command) => {
    const header = '{"type":"history","version":1,"tieBreak":"higher","retryWindow":0';
    const { barista } = folderWith({
      'empty.jsonl': `${header}}\n`,
      'script.jsonl': `${header},"script":true}\n{"type":"unjudged","line":3,"why":"a device"}\n`,
      'empty.txt': '',
    });
    const { exitCode, stdout, stderr } = await barista(command.split(' '));
    expect([exitCode, stdout + stderr]).toEqual([1, expect.stringMatching(/nothing was (judged|checked)/)]);
  });
});

describe('a script that is too large', () => {
  const lines = (count, line) => Array.from({ length: count }, (_, i) => line(i)).join('\n');

  test.each([
    [257, lines(10_000, (i) => `joinServer s${i}`)],
    [2, 'joinServers a1..a200\njoinServers b1..b200'],
    [10_002, `joinServer s\n${lines(20_000, (i) => `joinClient c${i} s`)}`],
  ])('is refused in line %i before anything runs', async (line, script) => {
    const { barista } = folderWith({ 's.txt': `${script}\nprintClock s0\n` });
    const { exitCode, stdout, stderr } = await barista(['master', '--world', 'simulated', 's.txt']);
    expect([exitCode, stdout, stderr.match(/^s\.txt:\d+: \w+/gm)]).toEqual([1, '', [`s.txt:${line}: ERR_OVERLOADED`]]);
    expect(await tested(script)).toMatchObject({ status: 'failed', lines: [line] });
  });

  test('is not one whose replicas come and go', async () => {
    const script = lines(300, (i) => `joinServer s${i}\nkillServer s${i}`);
    expect(await tested(script, { check: true })).toMatchObject({ status: 'passed' });
  });

  test('is refused by its cluster too, and as a simulation', async () => {
    const cluster = await openCluster('simulated', settingsOf([], {}).cluster, { report() {}, warn() {} });
    await cluster.joinServer('s');
    await cluster.joinDevice('pad', 's', ['k']);
    for (let i = 0; i < 9_999; i++) await cluster.joinClient(`c${i}`, 's');
    await expect(cluster.joinClient('last', 's')).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
    await cluster.close();

    const words = lines(257, (i) => `replica\nr${i}`).split('\n');
    expect(() => new PlanScript().set(words)).toThrow(expect.objectContaining({ code: 'ERR_OVERLOADED' }));
  });
});

test('barista sim draws a picture, and prints the same without one', async () => {
  const { barista, read } = folderWith({});
  const words = 'sim --replicas 3 --clients 2 --hours 0.02 --faults partition-symmetric'.split(' ');
  const facts = ({ stdout }) => stdout.split('\n').filter((line) => !/^(time|operations)/.test(line));
  const drawn = await barista([...words, '--picture', 'run.html']);
  expect(facts(drawn)).toEqual(facts(await barista(words)));
  expect(drawn.stdout).toMatch(/^partitions .*\nserved .*\nlargest lag .*\nagreed /m);
  expect(read('run.html')).toContain('>r3</text>');
  expect(await barista([...words, '--picture', 'run.png'])).toMatchObject({ exitCode: 2, stdout: '' });
});

test('a violation in the history fails a script whose output is as expected', () => {
  const script = { lines: [], out: null, err: null };
  const played = { incidents: [], failed: [], warnings: [], lastLine: 0 };
  const failuresWith = (...violations) =>
    judge(script, { ...played, judged: { violations, report: { anomalies: [] } } });
  expect(failuresWith()).toEqual([]);
  expect(failuresWith({ check: 'store', message: 'a write is lost' })).toHaveLength(1);
});

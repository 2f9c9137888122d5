import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { checkHistory } from '../../src/lab/check/check.js';
import { formatLine } from '../../src/lab/check/json-lines.js';
import { parseHistory } from '../lab/check/parse-history.js';
import { judged } from './judged.js';
import { example } from './picture/draw.js';
import { folderWith, JOINS, tested } from './testing/folder.js';

const MOVE = 'breakConnection x a;createConnection x b';
/** The story begins in line 4. */
const story = (text, guarantees) =>
  judged(`joinServers a b;joinClient x a;joinClient y b;${text}`.split(';'), ['--guarantees', guarantees]);

test.each([
  [`put x k 1;${MOVE};get x k`, 'read-your-writes', 7, 4],
  [`put x k 1;stabilize;put x k 1;${MOVE};get x k`, 'read-your-writes', 9, 6],
  [`increment x k 1;increment y k 2;${MOVE};get x k`, 'read-your-writes', 8, 4],
  [`batch x "put j 1" "put k 1";${MOVE};get x k`, 'read-your-writes', 7, 4],
  [`joinClient z a;increment z k 1;increment y k 2;sync b a;get x k;${MOVE};get x k`, 'monotonic-reads', 11, 5],
  [
    `joinClient z a;append z k 1;put y k 1;increment y k 1;get x k;sync b a;get x k;${MOVE};get x k`,
    'monotonic-reads',
    13,
    5,
  ],
  [`joinClient z a;delete z k;get x k;${MOVE};put x j 1`, 'writes-follow-reads', 9, 5],
  [`put x k 1;${MOVE};put x j 1`, 'monotonic-writes', 7, 4],
])('%s breaks %s', async (text, guarantee, line, cause) => {
  const off = await story(text, 'none');
  expect(off).toMatchObject({ violations: [], anomalies: [{ guarantee, line, cause, isOn: false }] });
  expect(await story(text, guarantee)).toMatchObject({ violations: [], anomalies: [], refusals: [line] });

  // A replica that ignored the needs of the session would leave this history.
  const events = off.history.events.map((it) => (it.type === 'session' ? { ...it, guarantees: [guarantee] } : it));
  expect(checkHistory({ header: off.history.header, events })).toMatchObject({
    ok: false,
    script: { anomalies: [{ guarantee, line, cause, isOn: true }] },
  });
});

test('a write that timed out may be read later', async () => {
  expect(await story('pause a;put x k 1;resume a;get x k', 'all')).toMatchObject({
    output: ['k:1'],
    violations: [],
    anomalies: [],
  });
});

test('lists the commands that it cannot judge', async () => {
  const { unjudged, violations } = await story(
    'put x k 1;joinDevice d a k;delete d k;get x k;get d k;initGroup a;putAgreed x k 1;get nobody k;get x j',
    'all',
  );
  expect([violations, ...unjudged.values()]).toEqual([[], [6, 8], [7], [10], [11]]);
});

const SCRIPTS = ['tests/scripts', 'examples', 'examples/bayou'].flatMap((folder) =>
  readdirSync(folder)
    .filter((name) => name.endsWith('.txt'))
    .map((name) => `${folder}/${name}`),
);

test.each(SCRIPTS)('%s keeps its output, and has no false anomaly', async (path) => {
  const lines = readFileSync(path, 'utf8').split('\n');
  const { output, anomalies, history, incidents } = await judged(lines);
  const recorded = checkHistory(parseHistory([history.header, ...history.events].map(formatLine)));
  expect([...incidents, ...recorded.violations]).toEqual([]);
  const out = path.replace(/txt$/, 'out');
  if (existsSync(out)) expect(output.map((line) => `${line}\n`).join('')).toBe(readFileSync(out, 'utf8'));

  // An anomaly is true if its guarantee keeps that replica from serving that line.
  for (const { guarantee, line } of anomalies) {
    const request = history.events.find((it) => it.line === line);
    const own = history.events.find((it) => it.type === 'session' && it.client === request.client).guarantees;
    const join = new RegExp(`^(joinClient ${request.client} \\S+).*`);
    const guarded = await judged(lines.map((text) => text.replace(join, `$1 ${[...own, guarantee]}`)));
    expect(
      guarded.history.events.find((it) => it.line === line),
      `${guarantee}, line ${line}`,
    ).not.toMatchObject({ replica: request.replica, outcome: request.outcome });
  }
});

test('both worlds record the same history, and barista check agrees with --anomalies', async () => {
  const { barista, read } = folderWith({ 's.txt': example('roaming-client') });
  const [, documented] = /```text\n(line 14.*?)\n```/s.exec(readFileSync('docs/reference/script-tests.md', 'utf8'));
  for (const world of ['simulated', 'processes']) {
    const words = `master s.txt --world ${world} --guarantees none --anomalies --record ${world} --picture p.svg`;
    expect(await barista(words.split(' '))).toMatchObject({ exitCode: 0, stderr: documented });
    expect(await barista(['check', world])).toMatchObject({ exitCode: 0, stdout: expect.stringContaining(documented) });
    expect(read('p.svg')).toContain('>anomaly<');
  }
  expect(read('processes')).toBe(read('simulated'));

  const input = read('simulated').replace('"guarantees":[]', '"guarantees":["read-your-writes"]');
  expect(await barista(['check', '-'], { input })).toMatchObject({
    exitCode: 1,
    stdout: expect.stringMatching(/^line 14: .*violated/m),
  });
});

test('--record keeps the script and a simulation, and reports a file that it cannot write', async () => {
  const { barista, read } = folderWith({
    's.txt': JOINS,
    'sim.txt': `${JOINS}simulate replica 1 client c none\nat 1 put c k v\ncheck`,
  });
  const record = async (file, script = 's.txt') =>
    (await barista(['master', '--world', 'simulated', '--record', file, script])).exitCode;
  expect([
    await record('s.txt'),
    await record('no/folder'),
    await record('/dev/full'),
    await record('h', 'sim.txt'),
  ]).toEqual([2, 2, 1, 0]);
  expect(read('s.txt')).toBe(JOINS);
  expect(read('h')).toContain('"complete":true');
});

test.each(['joinServers a,b,c', 'joinServers a, b', 'joinServer a,b'])('%s gets a remark', async (line) => {
  expect((await tested(`${line};expectRemark comma`)).status).toBe('passed');
});

import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { Stage } from '../../../master/picture/stage.js';
import { isLong } from '../../support/length.js';
import { draw, example, run } from './draw.js';

const PAIR = 'joinServer a\njoinServer b\njoinClient x a\njoinClient y b\n';
const lines = (count, line) => Array.from({ length: count }, (_, i) => `${line(i)}\n`).join('');

describe('the picture shows', () => {
  test('stamps, the write that ERR_DEP missed, and the vectors of each exchange', async () => {
    const { text } = await draw(example('roaming-client'));
    expect(text).toContain('put ana table-4 two espressos stamped 1@counter#1');
    expect(text).toContain('terrace is missing 1@counter#1 (line 8: put ana table-4 two espressos) » table-4:ERR_DEP');
    expect(text).toContain('terrace pulls from counter [] → [counter#1:1]');
    expect(text).toContain('counter pulls from terrace [counter#1:1] → [counter#1:1 terrace#1:2]');
  });

  test.each([
    ['higher', 'wins: 1@s2#1 (line 11: put ben special cortado) loses: 1@s1#1 (line 10'],
    ['lower', 'wins: 1@s1#1 (line 10: put ana special flat white) loses: 1@s2#1 (line 11'],
  ])('the winner of a conflict, once, with --tie-break %s', async (side, verdict) => {
    const { text } = await draw(example('conflicting-writes'), ['--tie-break', side]);
    expect(text).toContain(verdict);
    expect(text.match(/conflict on special/g)).toHaveLength(1);
  });

  test('no conflict for a write that its successor had seen', async () => {
    const { text } = await draw(`${PAIR}put x k 1\nstabilize\nput y k 2\nstabilize`);
    expect(text).toContain('stamped 2@b#1');
    expect(text).not.toContain('conflict');
  });

  test('no conflict from before its range of lines', async () => {
    const script = `${PAIR}put x k 1\nput y k 2\nstabilize\nput y k 3\nstabilize`;
    expect((await draw(script)).text.match(/conflict on k/g)).toHaveLength(1);
    const { text } = await draw(script, ['--picture-lines', '8-']);
    expect(text).toContain('stamped 2@b#1');
    expect(text).not.toContain('conflict');
  });

  test('a partition only while no path is left, and not for a command that failed', async () => {
    const script = `${PAIR}joinServer c\nbreakConnection a c\nbreakConnection b c c\nbreakConnection b c\nkillServer c`;
    const { text } = await draw(script);
    expect(text.match(/partitions:/g)).toHaveLength(1);
    expect(text).toContain('breakConnection b c partitions: {a b} | {c} killServer c no partition remains');
  });

  test('each replica that a client tried', async () => {
    const { text } = await draw(`${PAIR}createConnection y a\nput y k 1\nstabilize\npause a\nget y k`);
    expect(text).toContain('get y k ERR_TIMEOUT at a b has 1@a#1 » k:1');
  });

  test("no anti-entropy for a device's write", async () => {
    const { text } = await draw('joinServer a\njoinDevice phone a k\nput phone k v');
    expect(text).toContain('phone syncs with a: sends 1 write a advances its vector');
    expect(text).not.toContain('anti-entropy');
  });

  test('the incarnation to the right of a right-to-left ID', async () => {
    const { text } = await draw('joinServer שרת\njoinClient x שרת\nput x k v');
    expect(text).toContain('stamped 1@שרת\u200e#1');
  });

  test('what a device sends and receives, and no sync without news', async () => {
    const { text } = await draw(example('offline-device'), ['--clock', 'hybrid']);
    expect(text).toContain('joinDevice phone s1 shop/7/ phone syncs with s1: receives 2 keys');
    expect(text).toContain('phone syncs with s2: sends 2 writes, learns of 1 lost write');
    expect(text.match(/phone syncs/g)).toHaveLength(2);
  });

  test('elections, and commits', async () => {
    const { text } = await draw(example('majority'));
    expect(text).toMatch(/initGroup bar hall garden .*bar is elected leader for term \d.* » bar/);
    expect(text).toMatch(/createNode ana \S+ ana committed at index (\d) getNode ben \S+ garden reads at index \1/);
    expect(text).toMatch(/killServer bar .*hall is elected leader for term \d.* » hall/);
  });

  test('an election before the fault that waited for it', async () => {
    const { text } = await draw(`${PAIR}joinServer c\ninitGroup a b c\nkillServer a\nkillServer b`);
    expect(text).toMatch(/killServer a .*b is elected leader.* killServer b$/);
  });

  test('automatic anti-entropy', async () => {
    const { text } = await draw(`${PAIR}put x k 1\nsleep 500`, ['--anti-entropy', '20ms']);
    expect(text).toContain('b syncs in the background [] → [a#1:1]');
  });

  test('lines that are invalid or unreadable, and an empty script', async () => {
    const { text } = await draw(Buffer.concat([Buffer.from('fly a\nget "x\n'), Buffer.from([0xff, 10])]));
    expect(text).toMatch(/fly a ERR_UNKNOWN_COMMAND.* get "x ERR_SYNTAX.* \(unreadable\) ERR_SYNTAX/);
    expect((await draw('')).text).toContain('The script has no commands.');
  });
});

test('a join command of a new kind adds a participant', () => {
  const stage = new Stage();
  stage.apply('joinServer', ['hub']);
  stage.apply('joinTablet', ['till', 'hub']);
  stage.apply('rotateTablet', ['till']);
  expect(stage.lanes.at(-1)).toEqual({ id: 'till', role: 'tablet', home: 'hub' });
  expect(stage.scene([]).partitions).toEqual([['hub']]);
});

test.each([[[]], [['--picture-lines', '3-8']]])('drawing does not advance virtual time %j', async (range) => {
  const script = `${PAIR}${lines(isLong ? 120 : 12, (i) => `putFor ${'xy'[i % 2]} k${i % 3} 25 v${i}\nget y k0\nprintLog b`)}`;
  const options = ['--clock', 'hybrid', '--anti-entropy', '10ms'];
  const plain = await run(script, options);
  expect(plain).toMatch(/^\d{10,}@a#1/m);
  expect((await draw(script, [...options, ...range], 'html')).out).toBe(plain);
});

describe('a long script', () => {
  const script = `${PAIR}${lines(3_000, (i) => `put x k${i} v`)}breakConnection a b\nbreakConnection x a\ncreateConnection x b\nget x k2990\n`;

  test('gets a summary of all lines, and a picture of the first', async () => {
    const { text, source } = await draw(script);
    expect(text).toContain('The whole run: 3,008 commands in 3,008 lines');
    expect(text).toMatch(/a +3,000 +0 +0 +0 +\[a#1:3000\] b +0 +0 +1 +0 +\[\]/);
    expect(text).toContain('1 × ERR_DEP from a replica: line 3008');
    expect(text).toContain('… 90 more put commands, to line 97');
    expect(source.length).toBeLessThan(50_000);
  });

  test('has a range drawn with the partitions and writes of earlier lines', async () => {
    const { text } = await draw(script, ['--picture-lines', '3007-']);
    expect(text).toContain('Lines 3007 to 3008 are drawn');
    expect(text).toContain('createConnection x b partitions: {a} | {b}');
    expect(text).toContain('b is missing 2991@a#1 (line 2995: put x k2990 v)');
  });
});

test("the quickstart's picture is that of its script", async () => {
  const page = readFileSync(new URL('../../../docs/start/quickstart.md', import.meta.url), 'utf8');
  const [, script] = /^npx barista master [^\n]*<<'END'\n(.*?)^END$/ms.exec(page);
  // `npm run golden` redraws it.
  await expect((await draw(script)).source).toMatchFileSnapshot('../../../docs/start/first-run.svg');
});

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { asArgument, meets } from '../../master/parsing/expect-line.js';
import { printable } from '../../src/base/printable.js';
import { draw, run } from './picture/draw.js';

const JOINS = 'joinServer s\njoinClient c s\nput c a 1\nput c b 2\n';
/** Returns the errors and the status of lines that follow the four of JOINS. */
const outcome = async (lines) => (await run(JOINS + lines)).split('\n').filter((line) => /^(\d+: |exit)/.test(line));

describe('expect', () => {
  test.each([
    ['one line', 'get c a\nexpect a:1', ['exit 0']],
    ['several lines, with comments between', 'printStore s\nexpect a:1\n\n# two\nexpect b:2  # the last', ['exit 0']],
    ['a wrong line', 'get c a\nexpect a:2\nget c b\nexpect b:2', ['6: ERR_EXPECT', 'exit 1']],
    ['a prefix of the line', 'put c a 12\nget c a\nexpect a:1', ['7: ERR_EXPECT', 'exit 1']],
    ['a surplus line at the end', 'printStore s\nexpect a:1', ['6: ERR_EXPECT', 'exit 1']],
    ['a surplus line before a join', 'printStore s\nexpect a:1\njoinServer t', ['6: ERR_EXPECT', 'exit 1']],
    ['a missing line', 'get c a\nexpect a:1\nexpect b:2', ['7: ERR_EXPECT', 'exit 1']],
    ['the output of an earlier command', 'get c a\nput c b 3\nexpect a:1', ['7: ERR_EXPECT', 'exit 1']],
    ['no output', 'put c a 3\nexpect\nget c a\nexpect', ['8: ERR_EXPECT', 'exit 1']],
    ['an expected error', 'joinServer s\nexpect ERR_DUPLICATE_ID', ['5: ERR_DUPLICATE_ID', 'exit 0']],
    ['another error', 'get d a\nexpect ERR_CONN', ['5: ERR_UNKNOWN_ID', '6: ERR_EXPECT', 'exit 1']],
    [
      'an error that only a later command expects',
      'get d a\nget d a\nexpect ERR_UNKNOWN_ID',
      ['5: ERR_UNKNOWN_ID', '6: ERR_UNKNOWN_ID', 'exit 1'],
    ],
    ['an expected failure of a read', 'breakConnection c s\nget c a\nexpect a:ERR_CONN', ['exit 0']],
    ['a value with #', 'put c a x # y\nget c a\nexpect a:x # y', ['exit 0']],
    ['a quoted value with #', 'put c a x\nget c a\nexpect "a:x # y"', ['7: ERR_EXPECT', 'exit 1']],
    [
      'a trailing space',
      'put c a "x "\nget c a\nexpect "a:x " # quoted\nget c a\nexpect a:x ',
      ['9: ERR_EXPECT', 'exit 1'],
    ],
    ['a line break', 'put c a "x\\ny"\nget c a\nexpect "a:x\\ny"\nget c a\nexpect a:x\\ny', ['exit 0']],
  ])('%s', async (_, lines, expected) => {
    expect(await outcome(lines)).toEqual(expected);
  });

  test('needs a command before it', async () => {
    expect(await run('expect a:1\nexpect a:1')).toBe('1: ERR_SYNTAX\n2: ERR_SYNTAX\nexit 1\n');
  });

  test('finds the one wrong line among thousands of pipelined ones', async () => {
    const lines = Array.from({ length: 2_000 }, (_, i) => `put c k ${i}\nget c k\nexpect k:${i === 1_500 ? 0 : i}`);
    expect(await outcome(lines.join('\n'))).toEqual([`${4 + 3 * 1_501}: ERR_EXPECT`, 'exit 1']);
  });

  test('can be written for any output, and then accepts nothing else', async () => {
    const line = fc.string({ unit: fc.constantFrom(...' #"\'\\\na:\u00a0é'), minLength: 1 }).map(printable);
    await fc.assert(
      fc.property(line, fc.nat(), (actual, cut) => {
        const text = `expect ${asArgument(actual)}`;
        expect(meets(text, actual)).toBe(true);
        expect(meets(`${text}  # why`, actual)).toBe(true);
        expect(meets(text, actual.slice(0, cut % actual.length))).toBe(false);
      }),
      { numRuns: 2_000 },
    );
  });

  test('is drawn only if it is unmet', async () => {
    const { text } = await draw(`${JOINS}get c a\nexpect a:1\nprintStore s\nexpect a:1\nget c b`);
    expect(text).toContain('» a:1 printStore s » a:1 » b:2 expected: (end of output) actual:   b:2 get c b');
  });
});

describe('options of a script', () => {
  const tie = 'joinServers a b\njoinClient x a\njoinClient y b\nput x k a\nput y k b\nstabilize\nget x k';

  test('apply unless the command line overrides them', async () => {
    const script = `# A tie.\n\noptions --tie-break=lower # not the default\n${tie}`;
    expect(await run(script)).toBe('k:a\nexit 0\n');
    expect(await run(script, ['--tie-break', 'higher'])).toBe('k:b\nexit 0\n');
  });

  test('are refused after a command', async () => {
    expect(await run(`${tie}\noptions --tie-break lower`)).toBe('k:b\n8: ERR_SYNTAX\nexit 1\n');
  });

  test('setClock needs the hybrid clock', async () => {
    expect(await outcome('setClock s +1h')).toEqual(['5: ERR_OPTION', 'exit 1']);
  });

  test('purely periodic anti-entropy delivers a write after one period, and not before', async () => {
    const script = 'joinServers a b\njoinClient x a\nput x k v\nsleep 4900\nprintClock b\nsleep 200\nprintStore b';
    expect(await run(`options --anti-entropy 5s --update-notices off\n${script}`)).toBe('a#1:0\nb#1:0\nk:v\nexit 0\n');
    expect(await run(`options --anti-entropy 5s\n${script}`)).toBe('a#1:1\nb#1:0\nk:v\nexit 0\n');
  });
});

test('printConflicts lists each of more conflicts than fit a page, once', async () => {
  const puts = Array.from({ length: 1_500 }, (_, i) => `put x k${i} 1\nput y k${i} 2`);
  const out = await run(
    ['joinServers a b', 'joinClient x a', 'joinClient y b', ...puts, 'sync b a', 'printConflicts a'].join('\n'),
  );
  const lines = puts.map((_, i) => `${i + 1}@a#1 put k${i}:1; overwritten by ${i + 1}@b#1; concurrent: yes\n`);
  expect(out).toBe(`${lines.join('')}exit 0\n`);
});

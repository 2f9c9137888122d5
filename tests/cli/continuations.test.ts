import { expect, test } from 'vitest';
import { continuationLines } from '../../src/cli/continuations.js';

const range = (from, to) => Array.from({ length: to - from }, (_, i) => from + i);
const countOf = (lines) => lines.reduce((sum, line) => sum + Number(/(\d+) keys$/.exec(line)?.[1] ?? 1), 0);

test.each(['/', ':', '-', '.'])('many keys of one customer do not hide the others, with the separator %s', (s) => {
  const keys = [
    ...range(0, 500).map((i) => `c${s}1${s}order${s}${i}`),
    `c${s}10${s}name`,
    `c${s}19${s}a`,
    `c${s}19${s}b`,
  ];

  const lines = continuationLines(`c${s}1`, keys);

  expect(lines.slice(0, -1).toSorted()).toEqual(
    [`  "c${s}1${s}"...: 500 keys`, `  "c${s}10${s}name"`, `  "c${s}19${s}"...: 2 keys`].toSorted(),
  );
  expect(lines.at(-1)).toMatch(/^Warning/);
});

test('a prefix that matches whole names gets no warning', () => {
  expect(continuationLines('c/1', ['c/1', 'c/1/a', 'c/1/b'])).toEqual(['  "c/1"', '  "c/1/"...: 2 keys']);
  expect(continuationLines('c/1/', ['c/1/a'])).toEqual(['  "c/1/a"']);
  expect(continuationLines('c/1/', [])).toEqual([]);
});

test('thousands of continuations are shortened, so that the last is shown too', () => {
  const keys = [...range(10_000, 20_000).map((i) => `c/${i}/name`), 'c/settings'];

  const lines = continuationLines('c/', keys);

  expect(lines).toEqual([...range(10, 20).map((i) => `  "c/${i}"...: 1000 keys`), '  "c/settings"']);
});

test('the lines are limited, split no character, and account for each key', () => {
  const keys = range(0, 300).flatMap((i) => ['a', 'b'].map((end) => `c/${String.fromCodePoint(0x20000 + i)}${end}`));

  const lines = continuationLines('c/', keys);

  expect([lines.length, countOf(lines)]).toEqual([101, 600]);
  expect(lines[0]).toBe('  "c/\u{20000}"...: 2 keys');
});

test('a long prefix does not hide its continuations', () => {
  const prefix = 'tenant/'.repeat(20);

  expect(continuationLines(prefix, [`${prefix}a`, `${prefix}b`])).toEqual([`  "${prefix}a"`, `  "${prefix}b"`]);
});

import { expect, test } from 'vitest';
import { draw, loadCharacterWidths } from '../../../src/cli/sql/draw.js';
import { formOf, MODES } from '../../../src/cli/sql/modes.js';

const drawn = (mode, names, rows, width = null, settings = {}) =>
  [
    ...draw(
      { columns: names.map((name) => ({ name, type: null })), rows },
      { ...formOf(mode), ...settings },
      { width },
    ),
  ].join('');

const ORDERS = [
  [1n, 'espresso', 2.5],
  [12n, null, 3],
];

test('a table right-aligns numbers, and shows NULL', () => {
  expect(drawn('table', ['id', 'drink', 'price'], ORDERS)).toBe(
    [' id │ drink    │ price', '────┼──────────┼───────', '  1 │ espresso │   2.5', ' 12 │ NULL     │   3.0', ''].join(
      '\n',
    ),
  );
  expect(drawn('table', ['a'], [])).toBe(' a\n───\n');
  expect(drawn('table', [], [])).toBe('');
});

await loadCharacterWidths();

test('wide values are truncated only on a terminal, widest first', () => {
  const rows = [['x'.repeat(100), 'short', '日本語']];
  expect(drawn('table', ['a', 'b', 'c'], rows)).toContain('x'.repeat(100));
  const lines = drawn('table', ['a', 'b', 'c'], rows, 40).split('\n');
  expect(lines[2]).toBe(` ${'x'.repeat(20)}… │ short │ 日本語`);
  expect(drawn('table', ['a', 'b'], [['日本語日本語日本語', '1']], 14).split('\n')[2]).toBe(' 日本語…  │ 1');
});

test('user data cannot control a terminal', () => {
  const text = '\u001b[2J\nbell\u0007';
  for (const mode of MODES) {
    const on = drawn(mode, [text], [[text]], 80);
    // biome-ignore lint/suspicious/noControlCharactersInRegex: these are what a terminal obeys
    expect(on).not.toMatch(/[\u0007\u001b]/);
  }
  expect(drawn('csv', ['a'], [[text]])).toBe(`a\n"${text}"\n`);
});

test('the other modes print machine-readable output', () => {
  const rows = [
    [1n, 'a "b",\n', null, Buffer.from([0, 255])],
    [9_007_199_254_740_993n, '', 1e300, 2],
  ];
  const names = ['n', 't', 'x', 'y z'];
  expect(drawn('csv', names, rows)).toBe('n,t,x,y z\n1,"a ""b"",\n",,x\'00ff\'\n9007199254740993,"",1e+300,2.0\n');
  expect(JSON.parse(drawn('json', names, rows))).toEqual([
    { n: 1, t: 'a "b",\n', x: null, 'y z': "x'00ff'" },
    { n: 9_007_199_254_740_992, t: '', x: 1e300, 'y z': 2 },
  ]);
  expect(drawn('json', names, rows)).toContain('9007199254740993');
  expect(drawn('json', names, [])).toBe('[]\n');
  expect(drawn('lines', names, rows)).toBe(
    '  n = 1\n  t = a "b",\n\n  x = NULL\ny z = x\'00ff\'\n\n  n = 9007199254740993\n  t = \n  x = 1e+300\ny z = 2.0\n',
  );
});

test('the output modes of sqlite3 are supported', () => {
  const rows = [
    [1n, 'a|b', null],
    [2n, "it's", 2.5],
  ];
  const names = ['n', 't', 'x'];
  expect(drawn('list', names, rows)).toBe("1|a|b|\n2|it's|2.5\n");
  expect(drawn('tabs', names, rows, null, { headers: true, nullText: '-' })).toBe("n\tt\tx\n1\ta|b\t-\n2\tit's\t2.5\n");
  expect(drawn('markdown', names, rows)).toBe(
    "| n | t    |    x |\n|---|------|------|\n| 1 | a\\|b | NULL |\n| 2 | it's |  2.5 |\n",
  );
  expect(drawn('insert', names, rows, null, { table: 'o"o' })).toBe(
    `INSERT INTO "o""o" VALUES(1,'a|b',NULL);\nINSERT INTO "o""o" VALUES(2,'it''s',2.5);\n`,
  );
  expect(drawn('csv', names, rows, null, { separator: ';', headers: false, nullText: 'none' })).toBe(
    "1;a|b;none\n2;it's;2.5\n",
  );
  expect(drawn('table', names, rows, null, { headers: false })).toBe(" 1 │ a|b  │ NULL\n 2 │ it's │  2.5\n");
});

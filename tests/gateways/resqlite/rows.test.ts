import { expect, test } from 'vitest';
import { printReal, printRows } from '../../../src/gateways/resqlite/rows.js';

const printed = (type, ...values) =>
  printRows({ columns: [{ name: 'c', type }], rows: values.map((value) => [value]) }).toString('latin1');

test('values are formatted as in the original', () => {
  const columns = ['a', 'b', 'c'].map((name) => ({ name, type: null }));
  const rows = [
    [null, '', 9_007_199_254_740_993n],
    [1, 'x', Buffer.from([0xff])],
  ];
  expect(printRows({ columns, rows }).toString('latin1')).toBe(' |  | 9007199254740993\n1 | x | \xff\n');
  expect(`${printRows({ columns, rows: [] })}`).toBe('');
});

test('reals have the fewest digits, and an exponent where Go writes one', () => {
  const texts = [
    '0.99 1 100000 999999.5 1e+06 1.234567e+06 1.5e+10 1e+20 1e+21 1e+300 5e-324 1.7976931348623157e+308',
    '0.0001 0.00012345 1.234e-05 123456.789 -0 -1.5 +Inf -Inf',
  ].flatMap((line) => line.split(' '));
  expect(texts.map((text) => printReal(Number(text.replace('Inf', 'Infinity'))))).toEqual(texts);
});

test('boolean and time columns are printed as such', () => {
  expect(printed('BOOLEAN', 1n, 0n, 7n, -3n, 'true', 1.5)).toBe('true\nfalse\ntrue\nfalse\ntrue\n1.5\n');
  const times = {
    '2009-01-01': '2009-01-01T00:00:00Z',
    '2009-01-01 00:00:00': '2009-01-01T00:00:00Z',
    '2009-01-01 12:30': '2009-01-01T12:30:00Z',
    '2009-01-01 1:02:03': '2009-01-01T01:02:03Z',
    '2009-01-01T10:11:12.2500Z': '2009-01-01T10:11:12.25Z',
    '2009-01-01 10:00:00.123456-05:30': '2009-01-01T10:00:00.123456-05:30',
    'next week': 'next week',
    '2009-02-30': '2009-02-30',
  };
  for (const type of ['date', 'DATETIME', 'timestamp']) {
    expect(printed(type, ...Object.keys(times))).toBe(`${Object.values(times).join('\n')}\n`);
    expect(printed(type, 1_230_768_000n, 1_230_768_000_123n, -5n)).toBe(
      '2009-01-01T00:00:00Z\n2009-01-01T00:00:00.123Z\n1969-12-31T23:59:55Z\n',
    );
  }
  expect(printed('TEXT', '2009-01-01')).toBe('2009-01-01\n');
});

import { expect, test } from 'vitest';
import { readableTime } from '../../master/picture/times.js';
import { fragmentOf, scriptIn } from '../../src/playground/page/address.js';
import { withGuarantees } from '../../src/playground/page/guarantees.js';

test.each(['', 'partition a | (b)\n', 'put c ключ ☕😀 100% ???>>>'])('an address holds %j', (text) => {
  expect(fragmentOf(text)).toMatch(/^#script=[\w.-]+$/);
  expect(scriptIn(fragmentOf(text))).toBe(text);
});

test('links that were shared keep working, and damaged ones are recognized', () => {
  expect(['#script=4.aGVhbA', '#script%3D4.aGVhbA).', '#script=4.aGVh', '#%', '#L3'].map(scriptIn)).toEqual([
    'heal',
    'heal',
    null,
    null,
    null,
  ]);
  expect(fragmentOf('x'.repeat(1024 * 1024 + 1))).toBeNull();
});

test.each([
  ['# a\nput c k --guarantees all', '# a\noptions --guarantees none\nput c k --guarantees all'],
  ['options --guarantees=all --stability # why', 'options --guarantees=none --stability # why'],
  [
    'options --guarantees all\noptions --durable --guarantees "all"',
    'options --guarantees all\noptions --durable --guarantees none',
  ],
])('a switch changes only the option that counts: %j', (before, after) => {
  expect(withGuarantees(before, [])).toBe(after);
});

test('a hybrid stamp reads as a time of day', () => {
  const times = [7, Date.UTC(2000, 0, 1, 2, 0, 0, 12) * 2048 + 3, Date.UTC(1999, 11, 31, 23) * 2048];
  expect(times.map(readableTime)).toEqual(['7', 'T02:00:00.012+3', '1999-12-31T23:00:00.000']);
});

import { describe, expect, test } from 'vitest';
import { A1, A2, B3, story } from './story.js';

/** Replica a accepts the first two operations, and b the third. */
const written = (change, [first, second, third]) =>
  story()
    .write('c', 'k', first, A1, { change })
    .write('c', 'k', second, A2, { change })
    .write('d', 'k', third, B3, { change });

describe.each([
  {
    change: 'increment',
    values: ['1', '10', '-100'],
    whole: '-89',
    partial: '-99',
    gap: '-90',
    wrong: ['-88', '11'],
    absurd: ['999999', '-101', 'x'],
  },
  {
    change: 'append',
    values: ['a', 'b', 'c'],
    whole: 'abc',
    partial: 'ac',
    gap: 'bc',
    wrong: ['bac', 'ab'],
    absurd: ['abcx', 'abcc'],
  },
  {
    change: 'setAdd',
    values: ['a', 'b', 'c'],
    whole: '["a","b","c"]',
    partial: '["a","c"]',
    gap: '["b","c"]',
    wrong: ['["a","b"]'],
    absurd: ['["c","x"]', '["c","c"]', 'c'],
  },
])('a read after three times $change', ({ change, values, whole, partial, gap, wrong, absurd }) => {
  const read = (value, seen) => written(change, values).read('d', 'k', value, B3, seen).broken();
  const accepted = (judge) => [whole, partial, gap, null, ...wrong, ...absurd].filter((it) => judge(it).length === 0);

  test('shows exactly the writes of its vector', () => {
    expect(accepted((value) => read(value, [A2, B3]))).toEqual([whole]);
  });

  test('may show the next writes of an unfinished transfer, without a gap', () => {
    expect(accepted((value) => read(value, [B3]))).toEqual([whole, partial]);
  });

  test('without a vector shows some of the writes, in order', () => {
    expect(accepted((value) => read(value))).toEqual([whole, partial, gap, null]);
  });

  test('has bounds even if the outcome of another write is unknown', () => {
    const unsure = (value) => written(change, values).write('c', 'k', '5', null, { change }).read('d', 'k', value, B3);
    expect(unsure(whole).broken()).toEqual([]);
    for (const value of absurd) expect(unsure(value).broken()).toEqual(['changes']);
  });
});

test('a read does not show an increment that was sent after it', () => {
  const change = 'increment';
  const early = story()
    .write('d', 'k', '1', B3, { change })
    .read('d', 'k', '3', B3, [B3])
    .write('c', 'k', '2', A1, { change });
  expect(early.broken()).toEqual(['changes']);
});

test('a read does not show a member that was removed', () => {
  const removed = story()
    .write('c', 'k', 'a', A1, { change: 'setAdd' })
    .write('c', 'k', 'a', A2, { change: 'setRemove' });
  expect(removed.read('d', 'k', '["a"]', A1, [A2]).broken()).toEqual(['changes']);
});

test('a read does not show the putIfAbsent that lost', () => {
  expect(written('putIfAbsent', ['a', 'b', 'c']).read('d', 'k', 'c', B3, [A2, B3]).broken()).toEqual(['changes']);
});

test('a counter may have expired early if no log shows the date of its put', () => {
  const counted = story()
    .write('c', 'k', '1', [100, 'a', 1], { ttl: 50 })
    .write('c', 'k', '1', [101, 'a', 1], { change: 'increment' });
  expect(counted.read('d', 'k', null, null, [[101, 'a', 1]], { asOf: [60, 60] }).broken()).toEqual([]);
});

import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { checkHistory } from '../../../src/lab/check/check.js';

const HEADER = { type: 'history', version: 1, tieBreak: 'higher', retryWindow: 0 };

const check = (events) => {
  const { checks, violations } = checkHistory({ header: HEADER, events });
  const { looked } = checks.find((each) => each.check === 'serializable');
  return { looked, wrong: violations.map(({ message }) => message) };
};

/** A transaction from `begin` to `end`. `+a1` appends a1 to list a, and `a:a1,a2` reads both there. */
const did = (client, begin, end, words, more = {}) => ({
  ...{ type: 'transaction', client, begin, end, at: 'current', outcome: end === null ? 'unknown' : 'done', ...more },
  steps: words.split(' ').map((word) => {
    if (word.startsWith('+')) return { append: word[1], item: word.slice(1) };
    return { read: word[0], items: word.slice(2) === '' ? [] : word.slice(2).split(',') };
  }),
});

describe('transactions', () => {
  test('that took effect serially are valid', () => {
    const events = [
      did('ann', 1, 4, '+a1 +b1', { index: 5 }),
      did('bob', 2, 6, 'a:a1 +a2', { index: 6 }),
      did('eve', 3, null, '+b2'),
      did('bob', 7, 8, 'a:a1,a2 b:b1,b2', { index: 7 }),
      did('ann', 9, 10, 'a:a1 b:b1', { at: 'here' }),
      did('eve', 9, 10, 'a: b:', { at: 'leader' }),
    ];
    expect(check(events)).toEqual({ looked: 6, wrong: [] });
  });

  test.each([
    ['a change that was answered is lost', [did('ann', 1, 2, '+a1'), did('bob', 3, 4, 'a:')]],
    ['an old state is read', [did('ann', 1, 2, '+a1'), did('ann', 3, 4, 'a:a1'), did('bob', 5, 6, 'a:')]],
    ['half of a transaction is seen', [did('ann', 1, 9, '+a1 +b1'), did('bob', 2, 8, 'a:a1 b:')]],
    [
      'both of two read before the other wrote',
      [did('ann', 1, 9, 'a: +b1'), did('bob', 1, 9, 'b: +a1'), did('bob', 10, 11, 'a:a1 b:b1')],
    ],
    [
      'two saw different orders',
      [did('ann', 1, 9, '+a1'), did('bob', 1, 9, '+a2'), did('ann', 10, 11, 'a:a1,a2'), did('bob', 10, 11, 'a:a2,a1')],
    ],
    ['one counts twice', [did('ann', 1, 2, '+a1'), did('bob', 3, 4, 'a:a1,a1')]],
    ['one that failed has an effect', [did('ann', 1, 2, '+a1', { outcome: 'failed' }), did('bob', 3, 4, 'a:a1')]],
    ['an item comes from nowhere', [did('bob', 3, 4, 'a:a1')]],
    ['a client does not find here what it wrote', [did('ann', 1, 2, '+a1'), did('ann', 3, 4, 'a:', { at: 'here' })]],
    [
      'a read has less than its index says',
      [did('ann', 1, 2, '+a1', { index: 3 }), did('bob', 3, 4, 'a:', { at: 'leader', index: 3 })],
    ],
    ['others come between two items of one', [did('ann', 1, 9, '+a1 a:a1,a2 +a3'), did('bob', 1, 9, '+a2')]],
  ])('are wrong if %s', (_, events) => {
    expect(check(events).wrong).toHaveLength(1);
  });

  test('get the same verdict as from a search through all orders', () => {
    const found = { right: 0, wrong: 0 };
    for (let seed = 1; seed <= 1_000; seed++) {
      const events = play(seededRandom(seed));
      const isRight = hasOrder(events, new Map(), new Set());
      expect(check(events).wrong.length === 0, `seed ${seed}: ${JSON.stringify(events)}`).toBe(isRight);
      found[isRight ? 'right' : 'wrong'] += 1;
    }
    expect(Math.min(found.right, found.wrong)).toBeGreaterThan(100);
  });
});

/** Up to five transactions on two lists, at random times, with all results right or all but one. */
function play(random) {
  const state = new Map([...'ab'].map((list) => [list, []]));
  const count = 2 + random.below(4);
  const events = Array.from({ length: count }, (_, i) => {
    const steps = Array.from({ length: 1 + random.below(3) }, (_, j) => {
      const list = 'ab'[random.below(2)];
      const items = state.get(list);
      if (random.below(2) === 0)
        return { read: list, items: items.slice(0, items.length - (random.below(8) === 0 ? 1 : 0)) };
      items.push(`${list}${i}${j}`);
      return { append: list, item: `${list}${i}${j}` };
    });
    const begin = 3 * i - random.below(8);
    return { ...did(`c${i}`, begin, 3 * i + 1 + random.below(8), '+x'), steps };
  });
  // The end of all lists is seen, as the order of items that nobody saw is open.
  const steps = [...state].map(([read, items]) => ({ read, items }));
  return [...events, { ...did('end', 1_000, 1_001, '+x'), steps }];
}

/** True if the rest of the transactions can follow in some order, from lists as they are. */
function hasOrder(events, lists, done) {
  const left = events.filter((event) => !done.has(event));
  if (left.length === 0) return true;
  const firstEnd = Math.min(...left.map(({ end }) => end));
  return left.some((event) => {
    if (event.begin > firstEnd) return false;
    const next = new Map(lists);
    const isRight = event.steps.every((step) => {
      const items = next.get(step.append ?? step.read) ?? [];
      if ('read' in step) return `${items}` === `${step.items}`;
      next.set(step.append, [...items, step.item]);
      return true;
    });
    return isRight && hasOrder(events, next, new Set([...done, event]));
  });
}

import { expect, test } from 'vitest';
import { checkHistory } from '../../../src/lab/check/check.js';
import { findOrder } from '../../../src/lab/check/group/search.js';
import { searchLength } from '../../support/length.js';
import { playGroupHistory, spoilt } from './group-history.js';

const header = { type: 'history', version: 1, tieBreak: 'higher', retryWindow: 0 };
const check = (events) => checkHistory({ header, events });
const withoutIndexes = (events) => events.map(({ index: _, ...event }) => event);

const put = (client, begin, end, index, value, version) => ({
  ...{ type: 'groupChange', client, space: 'keys', begin, end, index, parts: [{ kind: 'put', path: 'k', value }] },
  ...{ outcome: 'changed', nodes: [['k', version]] },
});
const read = (client, begin, end, index, value, version, more = {}) => ({
  ...{ type: 'groupRead', client, space: 'keys', path: 'k', at: 'current', begin, end, index },
  ...{ outcome: 'found', value, version, ...more },
});

test('reports which operations are wrong, their order, and what was expected', () => {
  const lost = [put('ann', 1, 2, 1, 'x', 1), put('bob', 3, 4, 2, 'y', 2), read('cid', 5, 6, 2, 'x', 1)];
  expect(check(lost).violations).toEqual([
    {
      check: 'linearizable',
      message:
        'read of k by cid (index 2, 5 to 6 ms) returned "x" at version 1, where "y" at version 2 was expected. ' +
        'These precede it in the log, latest first: put of k = "y" by bob (index 2, 3 to 4 ms) was answered k at version 2; ' +
        'put of k = "x" by ann (index 1, 1 to 2 ms) was answered k at version 1',
    },
  ]);
  const old = [put('ann', 1, 2, 1, 'x', 1), put('bob', 3, 4, 2, 'y', 2), read('cid', 5, 6, 1, 'x', 1)];
  expect(check(old).violations.map(({ message }) => message)).toEqual([
    'read of k by cid (index 1, 5 to 6 ms) returned "x" at version 1, though it began after this had ended: ' +
      'put of k = "y" by bob (index 2, 3 to 4 ms) was answered k at version 2',
  ]);
  const bare = withoutIndexes(old);
  expect(check(bare).violations).toHaveLength(1);
  expect(check(bare).violations[0].message).toContain('No order explains all results');
});

test('a local read may be stale, but never shows a future write', () => {
  const changes = [put('ann', 1, 2, 1, 'x', 1), put('bob', 5, 6, 2, 'y', 2)];
  const here = (begin, end, index, value) => [...changes, read('cid', begin, end, index, value, index, { at: 'here' })];
  expect(check(here(7, 8, 1, 'x')).ok).toBe(true);
  expect(check(here(3, 4, 2, 'y')).ok).toBe(false);
  expect(check(withoutIndexes(here(7, 8, 1, 'x'))).ok).toBe(true);
  expect(check(withoutIndexes(here(3, 4, 2, 'y'))).ok).toBe(false);
});

test('an unacknowledged change may take effect late, once, or never', () => {
  const { nodes: _, index: __, ...asked } = put('ann', 1, null, 1, 'x', 1);
  const lost = { ...asked, outcome: 'unknown' };
  const seen = [lost, read('bob', 2, 3, 0, undefined, undefined, { outcome: 'absent' }), read('bob', 4, 5, 1, 'x', 1)];
  expect(check(seen).ok).toBe(true);
  const twice = [lost, read('bob', 2, 3, 1, 'x', 1), put('bob', 4, 5, 2, 'y', 3)];
  expect(check(twice).ok).toBe(false);
  const undone = [...seen, read('cid', 6, 7, 2, undefined, undefined, { outcome: 'absent' })];
  expect(check(undone).ok).toBe(false);
});

test.each([1, 2])('the last %i of many unacknowledged changes explain a read', (count) => {
  const lost = Array.from({ length: 12 }, (_, i) => {
    const { nodes: _nodes, index: _index, ...asked } = put(`c${i}`, i, null, 1, `${i}`, 1);
    return { ...asked, outcome: 'unknown' };
  });
  expect(check([...lost, read('bob', 20, 21, 5, '11', count)]).violations).toEqual([]);
  expect(check([...lost, read('bob', 20, 21, 5, 'never', count)]).ok).toBe(false);
});

test('finds nothing wrong in histories of the real machine, with and without indexes', () => {
  for (let seed = 1; seed <= searchLength('BARISTA_GROUP_HISTORIES', 50, 20_000); seed++) {
    const events = playGroupHistory(seed);
    expect(check(events).violations, `seed ${seed}`).toEqual([]);
    expect(check(withoutIndexes(events)).violations, `seed ${seed} without indexes`).toEqual([]);
  }
});

test('the replay by index and the search for an order agree on valid and on corrupted histories', () => {
  let [right, wrong, otherOrder] = [0, 0, 0];
  const seeds = searchLength('BARISTA_GROUP_HISTORIES', 50, 30_000);
  for (let seed = 1; seed <= seeds; seed++) {
    const played = playGroupHistory(seed, { steps: 24, hasTree: seed % 2 === 0, unanswered: 20 });
    const events = seed % 3 === 0 ? played : spoilt(played, seed);
    const { ok } = check(events);
    const known = events.filter(({ outcome }) => outcome !== 'failed');
    const found = findOrder(known, { inOrderOfIndex: true }).kind;
    expect(found, `seed ${seed}`).toBe(ok ? 'found' : 'none');
    if (ok) right += 1;
    else wrong += 1;
    // Another order than that of the log may explain the same answers. None is lost without the indexes.
    const free = findOrder(withoutIndexes(known)).kind;
    if (ok) expect(free, `seed ${seed}`).toBe('found');
    else if (free === 'found') otherOrder += 1;
  }
  expect(right).toBeGreaterThan(seeds / 4);
  expect(wrong).toBeGreaterThan(seeds / 4);
  expect(otherOrder).toBeLessThan(wrong / 3);
});

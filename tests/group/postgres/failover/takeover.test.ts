import { expect, test } from 'vitest';
import { Takeover } from '../../../../src/group/postgres/failover/takeover.js';

const WELL = { role: 'follows', position: { timeline: 1, lsn: 1 } };
const FULL = { ...WELL, fault: 'full', lacksSpace: true };
const REFUSING = { ...WELL, fault: 'no logins' };

/** Plays an hour in which member 1 starts as the primary. Returns the second and the target of each replacement. */
function replacements(statesAt, more = {}) {
  const takeover = new Takeover();
  const found = [];
  let record = {
    epoch: 1,
    primary: 1,
    isReady: true,
    leased: [],
    voters: statesAt(0, 1).map((_, i) => i + 1),
    ...more,
  };
  for (let second = 0; second < 3_600; second++) {
    const { epoch, primary } = record;
    const states = statesAt(second, primary).flatMap((state, i) =>
      state === null ? [] : [[i + 1, { ...state, epoch }]],
    );
    const next = takeover.next(record, new Map(states), second * 1_000);
    if (next === null) continue;
    record = { ...record, epoch: epoch + 1, primary: next.primary === null ? next.preferred : next.switchTo };
    found.push([second, record.primary]);
  }
  return found;
}

test.for([
  ['has a full disk', () => [FULL, WELL, WELL], [10, 2]],
  ['refuses logins, as one of two', () => [REFUSING, WELL], [10, 2]],
  ['shares its fault with one standby', () => [REFUSING, REFUSING, WELL], [10, 3]],
  [
    'was the only choice until second 100',
    (second) => [FULL, second <= 100 ? FULL : WELL, second <= 100 ? FULL : WELL],
    [110, 2],
  ],
  [
    'requires passwords, as one standby does',
    () => [FULL, WELL, WELL],
    [10, 3],
    { access: { 1: { isOpen: false }, 2: { isOpen: true }, 3: { isOpen: false } } },
  ],
  ['cannot finish its promotion', () => [FULL, WELL, WELL], [10, 2], { isReady: false }],
])('a primary that %s is replaced once', ([, statesAt, replacement, more]) => {
  expect(replacements(statesAt, more)).toEqual([replacement]);
});

test.for([
  ['all members have the fault', () => [REFUSING, REFUSING, REFUSING]],
  ['no quorum has space', () => [FULL, WELL, null]],
  ['its faults are brief', (second) => [second % 8 === 0 ? WELL : FULL, WELL, WELL]],
  ['failover is paused', () => [FULL, WELL, WELL], { isPaused: true }],
])('the primary stays if %s', ([, statesAt, more]) => {
  expect(replacements(statesAt, more)).toEqual([]);
});

test('a fault that follows the primary role causes ever fewer failovers', () => {
  const found = replacements((_, primary) => [1, 2, 3].map((number) => (number === primary ? FULL : WELL)));
  expect(found.filter(([second]) => second > 1_800).length).toBeLessThanOrEqual(2);
});

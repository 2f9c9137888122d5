import { crc32 } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { KnownClocks } from '../../../src/lab/sim/known-clocks.js';
import { checkPlan } from '../../../src/lab/sim/verdict.js';
import { QUIET } from './plans.js';

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

/** Client `a` uses replica 1, and `c` replica 3, which reaches 1 only through 2. Returns the reads and the last states. */
function play(durationMs, timed) {
  const actions = [
    [0, { kind: 'roam', client: 'a', replica: '1' }],
    [0, { kind: 'roam', client: 'c', replica: '3' }],
    ...timed,
  ]
    .map(([at, action]) => ({ at, action }))
    .sort((x, y) => x.at - y.at);
  const plan = {
    ...QUIET,
    replicas: ['1', '2', '3'],
    links: [
      ['1', '2'],
      ['2', '3'],
    ],
    clients: ['a', 'c'].map((id) => ({ id, guarantees: [], tries: 1 })),
    antiEntropyMs: 5_000,
    retryWindowMs: 20_000,
    maxDriftMs: 'default',
    durationMs,
    actions,
  };
  const events = [];
  const { violations, excuses } = checkPlan(plan, { checksum: crc32, onHistory: (line) => events.push(line) });
  expect({ violations, excuses }).toEqual({ violations: [], excuses: {} });
  const reads = events.filter(({ type, begin }) => type === 'read' && begin < durationMs);
  return { shown: reads.map(({ value = null }) => value), states: events.filter(({ type }) => type === 'state') };
}

describe('a simulated cluster', () => {
  test.each([2 * MINUTE, 30 * DAY])('passes on the steady writes of a clock that stays %d ms fast', (skewMs) => {
    const sales = Array.from({ length: 10 }, (_, i) => [
      [i * 20_000 + 10_000, { kind: 'increment', client: 'a', key: 'sold', by: 1 }],
      [i * 20_000 + 15_000, { kind: 'get', client: 'c', key: 'sold' }],
    ]);
    const { shown } = play(4 * MINUTE, [[0, { kind: 'clock', replica: '1', skewMs }], ...sales.flat()]);
    expect(shown.join()).toBe('1,2,3,4,5,6,7,8,9,10');
  });

  test.each([HOUR, -HOUR, -3_000 * DAY])('outvotes a clock that is off by %d ms', (skewMs) => {
    const reads = (at) => ['a', 'c'].map((client) => [at, { kind: 'get', client, key: 'cart' }]);
    const { shown } = play(5 * MINUTE, [
      [0, { kind: 'clock', replica: '1', skewMs }],
      [10_000, { kind: 'put', client: 'a', key: 'open', value: 'yes' }],
      [MINUTE, { kind: 'putFor', client: 'a', key: 'cart', ttlMs: 2 * MINUTE, value: 'tea' }],
      [2 * MINUTE, { kind: 'append', client: 'c', key: 'cart', value: '+milk' }],
      ...reads(3 * MINUTE - 2_000),
      ...reads(3 * MINUTE + 2_000),
    ]);
    expect(shown).toEqual(['tea+milk', 'tea+milk', null, null]);
  });

  test('compacts after a weekend', () => {
    const all = (at, action) => ['1', '2', '3'].map((replica) => [at, { ...action, replica }]);
    const { states } = play(2 * MINUTE, [
      ...all(10_000, { kind: 'crash', how: 'kill' }),
      [10_000, { kind: 'skip', ms: 64 * HOUR }],
      ...all(11_000, { kind: 'start' }),
      [30_000, { kind: 'put', client: 'a', key: 'open', value: 'yes' }],
    ]);
    expect(states.filter(({ final }) => final).map(({ log, store }) => [log.length, store.length])).toEqual(
      Array(3).fill([0, 1]),
    );
  });
});

describe('the error that the expiry check allows a replica', () => {
  const RIGHT = { errorMs: 0, medianMs: null, hasMedian: false };
  const knowing = (errorMs, ...peers) => {
    const clocks = new KnownClocks();
    clocks.update(errorMs, 0, 0);
    for (const [i, told] of peers.entries()) clocks.heard(`${i}`, told, 0, 0);
    return clocks;
  };

  test('is none if one clock of three is wrong, or a peer knows that', () => {
    const informed = { errorMs: 0, medianMs: 0, hasMedian: true };
    const all = [knowing(DAY, RIGHT, RIGHT), knowing(0, { ...RIGHT, errorMs: DAY }, RIGHT), knowing(DAY, informed)];
    expect(all.map(({ errorMsMax }) => errorMsMax)).toEqual([0, 0, 0]);
  });

  test('is that of its own clock without a third, which must not shorten a life', () => {
    const slow = knowing(-DAY, RIGHT);
    expect([slow.errorMsMax, slow.startMs[0], knowing(DAY, RIGHT).slowestMs]).toEqual([DAY, 0, 0]);
  });

  test('returns when its readings end', () => {
    const [old, stepped] = [knowing(DAY, RIGHT, RIGHT), knowing(0, RIGHT, RIGHT)];
    old.update(DAY, 0, HOUR);
    stepped.update(DAY, DAY, 1);
    expect([old.errorMsMax, stepped.errorMsMax]).toEqual([DAY, DAY]);
  });
});

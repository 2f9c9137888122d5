import { describe, expect, test } from 'vitest';
import {
  clusterOf,
  conflictsOf,
  exchange,
  fold,
  LIMITS,
  log,
  NO_WINDOW,
  pull,
  put,
  remove,
  serve,
} from './replicas.js';

/* Histories in which pruning removes a write that a verdict could depend on. */

const operationOf = (client, clientTime, operation) => ({ ...put(client, clientTime, 'k', ''), operation });
const increment = (client, clientTime) => operationOf(client, clientTime, { kind: 'increment', by: 1 });
const claim = (client, clientTime) =>
  operationOf(client, clientTime, { kind: 'putIfAbsent', value: new Uint8Array([1]) });
const after = (time, request) => ({ ...request, after: time });

const HISTORIES = {
  'the loser writes again after it has seen the winner': [
    (a, b) => {
      a.accept(put('ana', 1, 'k', 'ana'), 0);
      b.accept(after(1, put('ben', 1, 'k', 'ben')), 0);
      pull(a, b);
      for (const time of [2, 3, 4]) a.accept(put('ana', time, 'k', 'again'), 0);
    },
    ['ana 1 overwritten'],
  ],
  'the loser writes again before it has seen the winner': [
    (a, b) => {
      for (const time of [1, 2, 3]) a.accept(put('ana', time, 'k', `${time}`), 0);
      b.accept(after(3, put('ben', 1, 'k', 'ben')), 0);
    },
    ['ana 3 overwritten'],
  ],
  'a client overwrites its update at a replica that lacks it, and what it updated': [
    (a, b) => {
      a.accept(put('ben', 1, 'k', 'first'), 0);
      a.accept(put('ana', 1, 'k', 'update'), 0);
      b.accept(after(2, put('ana', 2, 'k', 'moved')), 0);
    },
    [],
  ],
  'an increment had taken effect on a put that is pruned': [
    (a, b) => {
      a.accept(put('cem', 1, 'k', 'text'), 0);
      a.accept(put('ana', 1, 'k', '1'), 0);
      pull(b, a);
      b.accept(increment('ben', 1), 0);
      b.accept(put('ben', 2, 'k', '7'), 0);
      a.accept(after(4, put('ana', 2, 'k', '9')), 0);
    },
    ['ben 4 overwritten'],
  ],
  'a put-if-absent fails on a large value, and the key is then written again': [
    (a) => {
      a.accept(put('ana', 1, 'k', 'x'.repeat(300)), 0);
      a.accept(claim('ben', 1), 0);
      a.accept(after(2, remove('cem', 1, 'k')), 0);
      for (const time of [2, 3]) a.accept(after(3, put('ana', time, 'k', 'again')), 0);
    },
    ['ben 2 inapplicable'],
  ],
  'a put-if-absent is overwritten by its client, and then turns out to have failed': [
    (a, b) => {
      a.accept(put('ben', 1, 'k', 'ben'), 0);
      b.accept(after(1, claim('ana', 1)), 0);
      b.accept(put('ana', 2, 'k', 'ana'), 0);
    },
    ['ben 1 overwritten'],
  ],
};

describe.each(['pruned', 'whole'])(
  'with a %s history, all replicas list the same, before and after compaction, if',
  (history) => {
    test.each(Object.keys(HISTORIES))('%s', (name) => {
      const [play, expected] = HISTORIES[name];
      const replicas = clusterOf(['a', 'b', 'c'], { ...NO_WINDOW, history });
      play(...replicas);
      exchange(replicas);
      const listOf = (replica) =>
        conflictsOf(replica).map(({ lost, rule }) => `${lost.client} ${lost.stamp.acceptTime} ${rule}`);
      expect(replicas.map(listOf)).toEqual([expected, expected, expected]);
      for (const replica of replicas) fold(replica);
      expect(replicas.map(({ status }) => status.logSize)).toEqual([0, 0, 0]);
      expect(replicas.map(listOf)).toEqual([expected, expected, expected]);
    });
  },
);

test('the writes of a conflict stay in the log, and the later ones of their clients are pruned', () => {
  const [a, b] = clusterOf(['a', 'b']);
  a.accept(put('ana', 1, 'k', 'ana'), 0);
  b.accept(after(1, put('ben', 1, 'k', 'ben')), 0);
  pull(a, b);
  for (let time = 2; time <= 100; time++) for (const client of ['ana', 'ben']) a.accept(put(client, time, 'k', 'v'), 0);
  expect(log(a)).toEqual(['1@a#1 k', '2@b#1 k', '199@a#1 k', '200@a#1 k']);
  expect([...a.log(null)].map((write) => a.status.isEvidence(write))).toEqual([true, true, false, false]);
});

test('a peer prunes the updates of clients that take turns as their own replica does', () => {
  const [a, b] = clusterOf(['a', 'b']);
  for (let time = 1; time <= 600; time++) {
    a.accept(put(`client-${(time * time) % 23}`, time, 'k', 'v'), 0);
    if (time % 50 === 0) pull(b, a);
  }
  expect([a.status.logSize, log(b), conflictsOf(b)]).toEqual([12, log(a), []]);
});

test('a new replica knows that an overwritten write was concurrent, before it has met the replica of the winner', () => {
  const [a, b] = clusterOf(['a', 'b']);
  a.accept(put('ana', 1, 'k', 'ana'), 0);
  b.accept(put('ben', 1, 'k', 'ben'), 0);
  pull(a, b);
  const [newcomer] = clusterOf(['c']);
  pull(newcomer, a);
  expect(conflictsOf(newcomer)).toMatchObject([{ concurrent: 'yes' }]);
});

test('a put is no conflict if its replacement is unclaimed, and another client has overwritten that', () => {
  const [a, b] = clusterOf(['a', 'b']);
  a.accept(put('ana', 1, 'k', 'first'), 0);
  pull(b, a);
  a.accept(put('ana', 2, 'k', 'second'), 0);
  a.accept(put('ana', 3, 'other', ''), 0);
  const request = b.nextPull(a.id, { ...LIMITS, writesMax: 1 });
  b.integrate(a.id, request, serve(a, request), 0);
  b.interrupted(a.id);
  b.accept(put('ben', 1, 'k', '1'), 0);
  b.accept(increment('ben', 2), 0);
  expect(conflictsOf(b)).toEqual([]);
});

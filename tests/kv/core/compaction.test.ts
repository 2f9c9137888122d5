import { beforeEach, describe, expect, test } from 'vitest';
import {
  clusterOf,
  EAGER,
  exchange,
  fold,
  get,
  type Home,
  homeOf,
  introduce,
  type KvReplica,
  log,
  NO_WINDOW,
  openOver,
  pull,
  put,
  remove,
  replicaOf,
  settle,
  sizes,
  store,
  tryPull,
} from './replicas.js';

const MINUTE = 60_000;

describe('compaction', () => {
  let a: KvReplica;
  let b: KvReplica;
  let c: KvReplica;
  beforeEach(() => {
    [a, b, c] = clusterOf(['a', 'b', 'c']) as [KvReplica, KvReplica, KvReplica];
  });

  test('removes writes from the log once every member holds them', () => {
    for (let i = 1; i <= 5; i++) a.accept(put('x', i, `a${i}`, 'v'), 0);
    for (let i = 1; i <= 5; i++) b.accept(put('y', i, `b${i}`, 'v'), 0);
    expect(sizes([a, b, c])).toEqual([5, 5, 0]);
    exchange([a, b, c]);
    expect(sizes([a, b, c])).toEqual([10, 10, 10]);
    for (const replica of [a, b, c]) fold(replica);
    expect(sizes([a, b, c])).toEqual([0, 0, 0]);
    expect(log(a)).toEqual([]);
    expect(store(a)).toHaveLength(10);
    expect([store(b), store(c)]).toEqual([store(a), store(a)]);
    expect(a.status.base).toBeGreaterThanOrEqual(5);
  });

  test('waits while one member has never been heard from', () => {
    a.accept(put('x', 1, 'k', 'v'), 0);
    settle([a, b]);
    expect([a.status.base, b.status.base, a.status.stable]).toEqual([0, 0, 0]);
    expect(sizes([a, b])).toEqual([1, 1]);
    expect(a.membership.waitsFor()).toContain(c.origin);
    // What it holds may also come by way of another.
    for (let i = 0; i < 4; i++) {
      pull(c, b);
      tryPull(b, c);
      tryPull(c, b);
      tryPull(a, b);
      tryPull(b, a);
    }
    for (const replica of [a, b, c]) fold(replica);
    expect(sizes([a, b, c])).toEqual([0, 0, 0]);
  });

  test('waits while members disagree on the membership', () => {
    const d = replicaOf('d', NO_WINDOW);
    a.accept(put('x', 1, 'k', 'v'), 0);
    a.meet(d.origin);
    // b and c hear of d with the vector of a, and none of them has heard from it.
    settle([a, b, c]);
    expect(sizes([a, b, c])).toEqual([1, 1, 1]);
    settle([a, b, c, d]);
    expect(sizes([a, b, c, d])).toEqual([0, 0, 0, 0]);
  });

  test('waits for every member to attest again after a member joins', () => {
    a.accept(put('x', 1, 'k', 'v'), 0);
    exchange([a, b, c]);
    const d = replicaOf('d', NO_WINDOW);
    exchange([a, d]);
    expect(a.seen().has(d.origin)).toBe(true);
    fold(a);
    expect([a.status.logSize, a.status.stable]).toEqual([1, 0]);
    // The others do not know of it yet, and its write follows everything that they have compacted.
    fold(b);
    expect(b.status.logSize).toBe(0);
    d.accept(put('z', 1, 'k', 'late'), 0);
    settle([a, b, c, d]);
    expect([sizes([a, b, c, d]), get(b, 'k')]).toEqual([[0, 0, 0, 0], 'late']);
  });

  test('anywhere precedes the next write of any member', () => {
    a.accept(put('x', 1, 'k', 'v', 40), 0);
    settle([a, b, c]);
    const highest = Math.max(a.status.base, b.status.base, c.status.base);
    expect(highest).toBeGreaterThanOrEqual(41);
    for (const [i, replica] of [a, b, c].entries()) {
      const reply = replica.accept(put('z', i + 1, 'k', 'late'), 0);
      expect(reply.kind === 'accepted' && reply.stamp.acceptTime).toBeGreaterThan(highest);
    }
    settle([a, b, c]);
    expect([get(a, 'k'), sizes([a, b, c])]).toEqual(['late', [0, 0, 0]]);
  });

  test('changes no read, whatever was overwritten', () => {
    const writers = [a, b, c];
    for (let i = 1; i <= 60; i++) {
      const replica = writers[i % 3] as KvReplica;
      const key = `k${i % 7}`;
      replica.accept(i % 5 === 0 ? remove(`x${i % 2}`, i, key) : put(`x${i % 2}`, i, key, `v${i}`), 0);
      if (i % 9 === 0) pull(writers[(i + 1) % 3] as KvReplica, replica);
    }
    exchange(writers);
    const before = store(a);
    expect(before.length).toBeGreaterThan(3);
    for (const replica of writers) {
      fold(replica);
      expect(store(replica)).toEqual(before);
      expect(replica.status.logSize).toBe(0);
    }
  });

  test('works on a lone replica, which keeps serving reads', () => {
    const alone = homeOf('alone', NO_WINDOW, EAGER).replica;
    alone.accept(put('x', 1, 'k', 'v'), 0);
    alone.accept(put('x', 2, 'l', 'w'), 0);
    fold(alone);
    expect([alone.status.logSize, alone.status.base, alone.status.stable]).toEqual([0, 2, 2]);
    expect(store(alone)).toEqual(['k=v', 'l=w']);
    const reply = alone.read({ key: 'k', needs: alone.seen() }, 0);
    expect(reply).toMatchObject({ kind: 'found', stamp: { origin: alone.origin, acceptTime: 1 } });
  });

  test('persists when the replica is reopened', () => {
    const home = homeOf('home', NO_WINDOW, EAGER);
    home.replica.accept(put('x', 1, 'k', 'v'), 0);
    fold(home.replica);
    const { base } = home.replica.status;
    home.replica = openOver(home.storage, 'home', NO_WINDOW, EAGER);
    expect([home.replica.status.base, home.replica.status.logSize, store(home.replica)]).toEqual([base, 0, ['k=v']]);
    expect(home.replica.accept(put('x', 2, 'k', 'w'), 0)).toMatchObject({ stamp: { acceptTime: base + 1 } });
  });
});

describe('the retry window', () => {
  test('keeps writes younger than two windows in the log', () => {
    const replicas = clusterOf(['a', 'b'], { retryWindowMs: 10 });
    const [a, b] = replicas as [KvReplica, KvReplica];
    for (let i = 1; i <= 30; i++) a.accept(put('x', i, `k${i}`, 'v'), 0);
    settle(replicas);
    expect(a.status.base).toBe(a.status.stable - 20);
    expect(a.status.stable).toBeGreaterThanOrEqual(30);
    expect(log(a).map((line) => Number(line.split('@')[0]))).toEqual(
      Array.from({ length: 30 }, (_, i) => i + 1).filter((time) => time > a.status.base),
    );
    expect(b.status.logSize).toBe(30 - b.status.base);
  });

  test('is in milliseconds with a hybrid clock, and elapses without writes', () => {
    const replicas = clusterOf(['a', 'b'], { retryWindowMs: MINUTE, clock: 'hybrid' });
    const [a, b] = replicas as [KvReplica, KvReplica];
    a.accept(put('x', 1, 'k', 'v'), 1_000_000);
    exchange(replicas, 1_000_000);
    settle(replicas, 1_000_000 + 2 * MINUTE - 1);
    expect(sizes(replicas)).toEqual([1, 1]);
    // It counts from the arrival of the write, which is noted to a sixteenth of the period.
    settle(replicas, 1_000_000 + 2 * MINUTE + (2 * MINUTE) / 16);
    expect([...sizes(replicas), get(b, 'k')]).toEqual([0, 0, 'v']);
  });

  test('deduplicates a retry, even after its first stamp was compacted', () => {
    const replicas = clusterOf(['a', 'b'], { retryWindowMs: 10 });
    const [a, b] = replicas as [KvReplica, KvReplica];
    a.accept(put('x', 1, 'k', 'mine'), 0);
    a.accept(put('y', 1, 'k', 'theirs'), 0);
    // The answer to x was lost, and b has not heard of it.
    expect(b.accept(put('x', 1, 'k', 'mine', 5), 0)).toMatchObject({ stamp: { origin: b.origin, acceptTime: 6 } });
    exchange(replicas);
    expect([get(a, 'k'), get(b, 'k')]).toEqual(['theirs', 'theirs']);
    // Only the first two are due, and the duplicate is younger than the base.
    a.accept(put('z', 1, 'l', 'clock', 22), 0);
    for (let upTo = 0; upTo < 20 && a.status.base < 2; upTo++) {
      exchange(replicas, 0, 1);
      a.compact(0);
    }
    expect(a.status.base).toBeGreaterThanOrEqual(2);
    expect(a.status.base).toBeLessThan(6);
    expect(get(a, 'k')).toBe('theirs');
    settle(replicas);
    expect([get(a, 'k'), get(b, 'k')]).toEqual(['theirs', 'theirs']);
    expect(log(a).filter((line) => line.endsWith(' k'))).toEqual([]);
  });

  test('deduplicates a retry from a joining replica, whether all or some members have compacted', () => {
    const terms = { clock: 'hybrid', retryWindowMs: 1_000 } as const;
    const now = 1_000_000;
    const replicas = clusterOf(['a', 'b'], terms);
    const [a, b] = replicas as [KvReplica, KvReplica];
    const late = replicaOf('late', terms);
    a.accept(put('x', 1, 'k', 'mine'), now);
    late.accept(put('y', 1, 'k', 'theirs'), now + 250);
    // The answer of a was lost.
    late.accept(put('x', 1, 'k', 'mine'), now + 500);
    exchange(replicas, now + 1_010);
    // With a retention of only one window, one of them would have compacted the first stamp by now, and the other not.
    fold(a, now + 1_010);
    exchange([a, b, late], now + 1_020);
    expect([a, b, late].map((replica) => get(replica, 'k'))).toEqual(['theirs', 'theirs', 'theirs']);
    settle([a, b, late], now + 100_000);
    expect([a, b, late].map((replica) => get(replica, 'k'))).toEqual(['theirs', 'theirs', 'theirs']);
  });

  test('answers a retry of a compacted write with its first stamp', () => {
    const alone = homeOf('alone', NO_WINDOW, EAGER).replica;
    const first = alone.accept(put('x', 1, 'k', 'v'), 0);
    fold(alone);
    expect(alone.accept(put('x', 1, 'k', 'v'), 0)).toEqual(first);
    expect(alone.accept(put('x', 1, 'k', 'other'), 0)).toMatchObject({ code: 'ERR_CLIENT_TIME' });
    expect(alone.status.logSize).toBe(0);
  });
});

describe('a tombstone', () => {
  test('moves to the archive when it is compacted', () => {
    const homes = ['a', 'b'].map((id) => homeOf(id, NO_WINDOW)) as [Home, Home];
    const replicas = homes.map(({ replica }) => replica);
    introduce(replicas);
    const [a] = replicas as [KvReplica];
    a.accept(put('x', 1, 'k', 'v'), 0);
    a.accept(remove('y', 1, 'k'), 0);
    exchange(replicas);
    expect(homes.map(({ replica }) => replica.status.counts.keys)).toEqual([1, 1]);
    settle(replicas);
    for (const { storage, replica } of homes) {
      expect([storage.base('k'), replica.status.counts]).toMatchObject([null, { keys: 0, tombstones: 1 }]);
    }
    expect(get(a, 'k')).toBe('absent');
  });

  test('is kept by a lone replica, since others may join that hold the deleted value', () => {
    const home = homeOf('alone', NO_WINDOW, EAGER);
    home.replica.accept(put('x', 1, 'k', 'v'), 0);
    const other = replicaOf('other', NO_WINDOW);
    other.accept(put('y', 1, 'k', 'older'), 0);
    home.replica.accept(remove('x', 2, 'k'), 0);
    fold(home.replica);
    expect(home.replica.status.counts).toMatchObject({ keys: 0, tombstones: 1 });
    expect([get(home.replica, 'k'), home.replica.status.logSize]).toEqual(['absent', 0]);
    exchange([home.replica, other]);
    expect([store(home.replica), store(other)]).toEqual([[], []]);
  });
});

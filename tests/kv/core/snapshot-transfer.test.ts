import { beforeEach, describe, expect, test } from 'vitest';
import { NOBODY } from '../../../src/kv/core/messages/bundle.js';
import type { PullBatch, SnapshotPage } from '../../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import {
  clusterOf,
  EAGER,
  exchange,
  fold,
  get,
  type Home,
  homeOf,
  type KvReplica,
  LIMITS,
  log,
  NO_WINDOW,
  openOver,
  pull,
  put,
  replicaOf,
  serve,
  settle,
  sizes,
  store,
  tryPull,
} from './replicas.js';

const MINUTE = 60_000;

/** The part of a snapshot in one reply. */
function pageOf(batch: PullBatch<KvOperation>): SnapshotPage<KvOperation> {
  if (batch.store === null) throw new Error('the answer is no part of a base store');
  return batch.store;
}

/** One step of a pull: what it delivered, and whether another follows. */
function step(to: KvReplica, from: KvReplica, writesMax: number): { keys: string[]; more: boolean } {
  const request = to.nextPull(from.id, { ...LIMITS, writesMax });
  const batch = serve(from, request);
  const outcome = to.integrate(from.id, request, batch, 0);
  if (outcome.kind !== 'integrated') throw new Error(JSON.stringify(outcome));
  return { keys: (batch.store?.entries ?? batch.writes).map(({ key }) => key), more: outcome.more };
}

/** Pulls the rest, and returns the keys delivered. */
function takeRest(to: KvReplica, from: KvReplica, writesMax: number): string[] {
  const keys: string[] = [];
  for (;;) {
    const { keys: brought, more } = step(to, from, writesMax);
    keys.push(...brought);
    if (!more) return keys;
  }
}

describe('a replica that lacks the snapshot', () => {
  const KEYS = Array.from({ length: 10 }, (_, i) => `k${i}`);
  let a: KvReplica;
  let b: KvReplica;
  let late: Home;
  beforeEach(() => {
    const replicas = clusterOf(['a', 'b']);
    [a, b] = replicas as [KvReplica, KvReplica];
    for (const [i, key] of KEYS.entries()) a.accept(put('x', i + 1, key, `v${i}`), 0);
    settle(replicas);
    expect(sizes(replicas)).toEqual([0, 0]);
    // The same snapshot, and the same tail.
    expect(a.status.base).toBe(b.status.base);
    for (let i = 0; i < 4; i++) a.accept(put('y', i + 1, `t${i}`, 'tail'), 0);
    pull(b, a);
    late = homeOf('late', NO_WINDOW);
  });

  const expectAll = (): void => {
    expect(store(late.replica)).toEqual(store(a));
    expect(late.replica.status.base).toBe(a.status.base);
    expect(log(late.replica)).toEqual(log(a));
    expect(late.replica.seen().dominates(a.seen())).toBe(true);
  };

  test('gets it page by page, in the order of its keys, and then the tail', () => {
    const brought = takeRest(late.replica, a, 3);
    expect(brought).toEqual([...KEYS, 't0', 't1', 't2', 't3']);
    expectAll();
  });

  test('gets pages of a bounded size', () => {
    const big = homeOf('big', NO_WINDOW, EAGER).replica;
    for (const [i, key] of KEYS.entries()) big.accept(put('x', i + 1, key, 'v'.repeat(1_000)), 0);
    fold(big);
    const request = late.replica.nextPull(big.id, { writesMax: 100, bytesMax: 3_500 });
    expect(pageOf(serve(big, request))).toMatchObject({ after: null, upTo: 'k2', entries: { length: 3 } });
    // One at least, however large.
    const small = late.replica.nextPull(big.id, { writesMax: 100, bytesMax: 1 });
    expect(pageOf(serve(big, small)).entries).toHaveLength(1);
  });

  test('claims, replicates and compacts none of it until the tail has arrived', () => {
    const needs = a.seen();
    for (let more = true; more;) {
      more = step(late.replica, a, 3).more;
      if (!more) break;
      expect(late.replica.seen().get(a.origin)).toBe(0);
      expect(get(late.replica, 'k0', needs)).toBe('missing');
      expect(late.replica.compact(0)).toBe(false);
      const request = b.nextPull(late.replica.id, LIMITS);
      const answer = serve(late.replica, request);
      expect([answer.store, answer.writes, answer.seen.get(a.origin)]).toEqual([null, [], 0]);
      b.interrupted(late.replica.id);
    }
    expect(get(late.replica, 'k0', needs)).toBe('v0');
    expect(tryPull(b, late.replica)).toMatchObject({ kind: 'integrated' });
  });

  test('holds off further compaction until a minute after the last page', () => {
    step(late.replica, a, 3);
    // As a member it would delay compaction by itself.
    a.retire(late.replica.id);
    exchange([a, b]);
    expect(a.status.stable).toBeGreaterThan(a.status.base);
    expect([a.compact(0), a.compact(MINUTE - 1), a.status.logSize]).toEqual([false, false, 4]);
    fold(a, MINUTE);
    expect(a.status.logSize).toBe(0);
  });

  test('holds off further compaction for at most an hour', () => {
    const { base } = a.status;
    exchange([a, b]);
    for (let minute = 0; minute < 60; minute++) {
      // The export of a bundle makes nobody a member.
      const request = { ...late.replica.nextPull(a.id, { ...LIMITS, writesMax: 1 }), from: NOBODY };
      serve(a, request, minute * MINUTE);
      fold(a, minute * MINUTE);
      expect(a.status.base).toBe(base);
    }
    fold(a, 60 * MINUTE);
    expect(a.status.base).toBeGreaterThan(base);
  });

  for (const at of [1, 2, 3, 4, 5]) {
    test(`resumes when it is reopened after step ${at}`, () => {
      const brought: string[] = [];
      for (let i = 0; i < at; i++) brought.push(...step(late.replica, a, 3).keys);
      late.replica = openOver(late.storage, 'late', NO_WINDOW, { life: 1 });
      brought.push(...takeRest(late.replica, a, 3));
      expect(brought).toEqual([...KEYS, 't0', 't1', 't2', 't3']);
      expectAll();
    });

    test(`resumes with another peer that has the same snapshot when the first is lost after step ${at}`, () => {
      const brought: string[] = [];
      for (let i = 0; i < at; i++) brought.push(...step(late.replica, a, 3).keys);
      late.replica.interrupted(a.id);
      brought.push(...takeRest(late.replica, b, 3));
      expect(brought).toEqual([...KEYS, 't0', 't1', 't2', 't3']);
      expectAll();
    });

    test(`loses at most one page when a reply is lost after step ${at} and it is reopened`, () => {
      const brought: string[] = [];
      for (let i = 0; i < at; i++) brought.push(...step(late.replica, a, 3).keys);
      // One more is in flight, with no receiver.
      const lost = serve(a, late.replica.nextPull(a.id, { ...LIMITS, writesMax: 3 }));
      late.replica = openOver(late.storage, 'late', NO_WINDOW, { life: 1 });
      const rest = takeRest(late.replica, b, 3);
      expect([...brought, ...rest]).toEqual([...KEYS, 't0', 't1', 't2', 't3']);
      expect((lost.store?.entries ?? lost.writes).length).toBeLessThanOrEqual(3);
      expectAll();
    });
  }

  test('continues with a peer that has compacted more, fetches the newer bases again, and ends with that snapshot', () => {
    exchange([a, b]);
    fold(b);
    step(late.replica, a, 3);
    late.replica.interrupted(a.id);
    expect(b.status.logSize).toBe(0);
    a.accept(put('z', 1, 'tail', 'v'), 0);
    pull(b, a);
    const newer = ['t0', 't1', 't2', 't3'];
    expect(takeRest(late.replica, b, 3)).toEqual([...KEYS.slice(3), ...newer, ...newer, 'tail']);
    expect([store(late.replica), late.replica.status.base, log(late.replica)]).toEqual([
      store(b),
      b.status.base,
      log(b),
    ]);
  });

  test('gets no page again if the peer has merely compacted further', () => {
    takeRest(late.replica, a, 3);
    settle([a, b, late.replica], MINUTE);
    a.accept(put('z', 1, 'new', 'v'), 0);
    exchange([a, b, late.replica], MINUTE);
    fold(a, MINUTE);
    expect([a.status.logSize, late.replica.status.logSize]).toEqual([0, 1]);
    const batch = serve(a, late.replica.nextPull(a.id, LIMITS));
    expect([batch.store, batch.writes, batch.more]).toEqual([null, [], false]);
  });

  test('can claim it from any peer even if nothing has happened since everything was compacted', () => {
    settle([a, b]);
    expect(sizes([a, b])).toEqual([0, 0]);
    for (let i = 0; i < 10; i++) {
      tryPull(late.replica, b);
      // They have nothing to compact, and so request no attestation.
      pull(a, b);
      pull(b, a);
    }
    expect(late.replica.seen().dominates(b.seen())).toBe(true);
  });

  test('passes it on to the next replica', () => {
    pull(late.replica, a);
    const next = replicaOf('next', NO_WINDOW);
    pull(next, late.replica);
    expect(store(next)).toEqual(store(a));
  });

  test('keeps its own writes that follow it', () => {
    late.replica.accept(put('own', 1, 'own', 'mine', 1_000), 0);
    pull(late.replica, a);
    expect(store(late.replica)).toEqual([...store(a), 'own=mine'].sort());
    expect(tryPull(a, late.replica)).toMatchObject({ kind: 'integrated' });
    expect(get(a, 'own')).toBe('mine');
  });
});

describe('a snapshot page is refused', () => {
  const a = homeOf('a', NO_WINDOW, EAGER).replica;
  for (let i = 0; i < 6; i++) a.accept(put('x', i + 1, `k${i}`, 'v'), 0);
  fold(a);
  const late = replicaOf('late', NO_WINDOW);
  const request = late.nextPull(a.id, { ...LIMITS, writesMax: 3 });
  const batch = serve(a, request);
  const page = pageOf(batch);
  const [first, second, third] = page.entries;
  if (first === undefined || second === undefined || third === undefined) throw new Error('three entries');

  const pages: readonly [string, Partial<SnapshotPage<KvOperation>>][] = [
    ['whose keys are not in order', { entries: [second, first, third] }],
    ['with a key twice', { entries: [first, first] }],
    ['with a key beyond its end', { upTo: 'k1' }],
    ['with a key at or before its beginning', { after: 'k0' }],
    [
      'of an earlier edition with a write that it does not cover',
      { vector: new VersionVector(), forgotten: undefined },
    ],
    ['with a write that stands after its base store', { time: 1 }],
    ['that does not get on', { after: 'k5', entries: [], upTo: 'k5' }],
  ];
  const batches: readonly (readonly [string, Partial<PullBatch<KvOperation>>])[] = [
    ...pages.map(([what, change]) => [what, { store: { ...page, ...change } }] as const),
    ['with writes beside it', { writes: [first] }],
    ['after which nothing comes', { more: false }],
  ];
  test.each(batches)('%s', (_what, change) => {
    const outcome = late.integrate(a.id, request, { ...batch, ...change }, 0);
    expect(outcome).toMatchObject({ kind: 'refused', code: 'ERR_PROTOCOL' });
    expect([store(late), late.status.staged, late.status.logSize]).toEqual([[], [], 0]);
  });

  test('only if it is invalid: the unmodified page is accepted', () => {
    expect(late.integrate(a.id, request, batch, 0)).toMatchObject({ kind: 'integrated', more: true });
    expect(late.status.staged).toMatchObject([{ count: 3 }]);
  });
});

describe('a transfer of the log', () => {
  for (const at of [1, 2, 4]) {
    test(`resumes when the requester is reopened after batch ${at}`, () => {
      const a = replicaOf('a');
      for (let i = 0; i < 10; i++) a.accept(put('x', i + 1, `k${i}`, 'v'), 0);
      const late = homeOf('late');
      const brought: string[] = [];
      for (let i = 0; i < at; i++) brought.push(...step(late.replica, a, 2).keys);
      late.replica = openOver(late.storage, 'late', {}, { life: 1 });
      expect(late.replica.nextPull(a.id, LIMITS).resume).not.toBeNull();
      late.replica.interrupted(a.id);
      brought.push(...takeRest(late.replica, a, 2));
      expect(brought).toEqual(Array.from({ length: 10 }, (_, i) => `k${i}`));
      expect(log(late.replica)).toEqual(log(a));
      expect(late.replica.nextPull(a.id, LIMITS).resume).toBeNull();
    });
  }

  test('is forgotten by the storage when a clock correction drops what it delivered', () => {
    const a = replicaOf('a');
    for (let i = 0; i < 4; i++) a.accept(put('x', i + 1, `k${i}`, 'v'), 0);
    const late = homeOf('late');
    step(late.replica, a, 2);
    const request = late.replica.nextPull(a.id, LIMITS);
    const corrections = [{ origin: a.origin, after: 1, upTo: 4 }];
    late.replica.integrate(a.id, request, { ...serve(a, request), corrections }, 0);
    late.replica = openOver(late.storage, 'late', {}, { life: 1 });
    expect([late.replica.status.hidden, late.replica.nextPull(a.id, LIMITS).resume]).toEqual([1, null]);
  });

  test('is forgotten once it is complete, also by the storage', () => {
    const a = replicaOf('a');
    for (let i = 0; i < 4; i++) a.accept(put('x', i + 1, `k${i}`, 'v'), 0);
    const late = homeOf('late');
    takeRest(late.replica, a, 1);
    late.replica = openOver(late.storage, 'late', {}, { life: 1 });
    expect(late.replica.nextPull(a.id, LIMITS).resume).toBeNull();
  });
});

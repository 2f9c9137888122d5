import { describe, expect, test } from 'vitest';
import { type KvOperation, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import {
  copyOf,
  exchange,
  fold,
  get,
  homeOf,
  type KvReplica,
  NO_WINDOW,
  openOver,
  pull,
  put,
  remove,
  replicaOf,
  serve,
  settle,
  store,
  tryPull,
} from './replicas.js';

/** A replica that knows of no other yet, except `peers`. */
function founderOf(
  id: string,
  { aloneWritesMax = 3, peers = [] as Iterable<string>, retryWindowMs = 0 } = {},
): KvReplica {
  const storage = new MemoryStorage<KvOperation>(kvOperationCodec);
  return openOver(storage, id, { retryWindowMs }, { aloneWritesMax, peers });
}

function change(replica: KvReplica, key: string, operation: KvOperation, clientTime: number): void {
  replica.accept({ client: replica.id, clientTime, key, operation, needs: null, after: 0 } as never, 0);
}

describe('a replica that knows of no other', () => {
  test('starts compacting only once its log is long, and then continues', () => {
    const a = founderOf('a');
    for (let i = 1; i <= 3; i++) a.accept(put('x', i, `k${i}`, 'v'), 0);
    fold(a);
    expect([a.status.base, a.status.logSize]).toEqual([0, 3]);
    a.accept(put('x', 4, 'k4', 'v'), 0);
    fold(a);
    expect([a.status.base > 0, a.status.logSize]).toEqual([true, 0]);
    a.accept(put('x', 5, 'k5', 'v'), 0);
    fold(a);
    expect(a.status.logSize).toBe(0);
    expect(store(a)).toHaveLength(5);
  });

  test('merges its increments, set additions and deletes with those of others when they sync', () => {
    const replicas = ['a', 'b', 'c'].map((id) => founderOf(id, { aloneWritesMax: 100 }));
    const [a, b, c] = replicas as [KvReplica, KvReplica, KvReplica];
    c.accept(put('y', 1, 'gone', 'v'), 0);
    for (const [i, replica] of replicas.entries()) {
      change(replica, 'sold', { kind: 'increment', by: 10 ** i }, 1);
      change(replica, 'seen', { kind: 'setAdd', member: replica.id }, 2);
    }
    for (const [i, replica] of [a, b].entries()) replica.accept(remove('z', i + 1, 'gone'), 0);
    for (const replica of replicas) fold(replica);
    settle(replicas);
    for (const replica of replicas) {
      expect(store(replica)).toEqual(['seen=["a","b","c"]', 'sold=111']);
      expect(replica.origin).toMatch(/#1$/);
    }
  });
});

describe('a replica with peers that it has never heard from', () => {
  test('compacts nothing, reports whom it waits for, and reports nothing as stable', () => {
    const peers = new Set(['b', 'hub.example:7070']);
    const a = founderOf('a', { aloneWritesMax: 0, peers });
    const b = replicaOf('b', NO_WINDOW);
    a.accept(put('x', 1, 'k', 'v'), 0);
    fold(a);
    expect([a.status.base, a.status.stable, a.membership.unmet]).toEqual([0, 0, ['b', 'hub.example:7070']]);
    exchange([a, b]);
    for (const replica of [a, b]) fold(replica);
    expect([a.status.base, b.status.base, a.status.stable, b.status.stable]).toEqual([0, 0, 0, 0]);
    expect([a.membership.unmet, b.membership.waitsFor()]).toEqual([['hub.example:7070'], [a.origin]]);
    // It turned out not to be a member.
    peers.delete('hub.example:7070');
    settle([a, b]);
    expect([a.status.logSize, b.status.logSize, a.membership.unmet]).toEqual([0, 0, []]);
  });

  test('promises nothing meanwhile, so that it can still accept much older writes', () => {
    const [a, b] = [founderOf('a', { peers: ['c'] }), replicaOf('b', NO_WINDOW)];
    const c = founderOf('c', { peers: ['a'] });
    c.accept(put('x', 1, 'early', 'v'), 0);
    for (let i = 1; i <= 50; i++) a.accept(put('y', i, 'k', `${i}`), 0);
    exchange([a, b]);
    expect(tryPull(a, c)).toMatchObject({ kind: 'integrated' });
    expect(tryPull(c, a)).toMatchObject({ kind: 'integrated' });
    expect([get(a, 'early'), get(c, 'k')]).toEqual(['v', '50']);
    expect(c.origin).toBe('c#1');
  });

  test('retires no member whose writes are still in flight to it', () => {
    const retryWindowMs = 10;
    const members = [founderOf('a', { retryWindowMs }), founderOf('b', { retryWindowMs })] as const;
    const [a, b] = members;
    for (let i = 1; i <= 50; i++) a.accept(put('x', i, `k${i}`, 'v'), 0);
    exchange(members);
    const newcomer = founderOf('c', { retryWindowMs, peers: ['a', 'b'] });
    const request = newcomer.nextPull(b.id, { writesMax: 1, bytesMax: 1_000, report: false });
    const first = newcomer.integrate(b.id, request, serve(b, request), 0);
    expect(first).toMatchObject({ kind: 'integrated', more: true });
    newcomer.accept({ ...put('y', 1, 'new', 'v'), after: 1_000 }, 0);
    expect(tryPull(a, newcomer)).toMatchObject({ kind: 'integrated' });
    expect(get(a, 'new')).toBe('v');
  });

  test("accepts a cluster's earlier writes, even after syncing with another new replica", () => {
    const [a, b, first, second] = ['a', 'b', 'first', 'second'].map((id) => founderOf(id, { retryWindowMs: 10 })) as [
      KvReplica,
      KvReplica,
      KvReplica,
      KvReplica,
    ];
    for (let i = 1; i <= 50; i++) a.accept(put('x', i, `k${i}`, 'v'), 0);
    exchange([a, b]);
    pull(second, first);
    expect(tryPull(second, a)).toMatchObject({ kind: 'integrated' });
    expect([get(second, 'k1'), second.origin]).toEqual(['v', 'second#1']);
  });

  test.each([
    ['', false],
    [', also after a restart', true],
  ])('restored from a backup, retires no member that joined since%s', (_, restarts) => {
    const late = homeOf('late', NO_WINDOW);
    const [a, lost] = [replicaOf('a', NO_WINDOW), homeOf('lost', NO_WINDOW)];
    a.accept(put('y', 10, 'old', 'v'), 0);
    exchange([a, lost.replica]);
    const backup = copyOf(lost.storage);
    exchange([a, lost.replica, late.replica]);
    late.replica.accept(put('x', 1, 'k', 'v'), 0);
    for (let i = 1; i <= 9; i++) a.accept(put('y', i, `k${i}`, 'v'), 0);
    exchange([a]);
    const restored = openOver(backup, 'lost', NO_WINDOW, { incarnation: 2 });
    // It learns the time up to which others may have compacted before it learns who they are.
    for (let i = 1; i <= 2; i++) {
      const request = restored.nextPull(a.id, { writesMax: 1, bytesMax: 1_000, report: false });
      expect(restored.integrate(a.id, request, serve(a, request), 0)).toMatchObject({ more: true });
    }
    pull(late.replica, a);
    if (restarts) late.replica = openOver(late.storage, 'late', NO_WINDOW, { life: 1 });
    expect(tryPull(late.replica, restored)).toMatchObject({ kind: 'integrated' });
    exchange([a, late.replica, restored]);
    expect(get(restored, 'k')).toBe('v');
  });

  test('keeps compacting if it had already started', () => {
    const peers = new Set<string>();
    const a = founderOf('a', { aloneWritesMax: 0, peers });
    a.accept(put('x', 1, 'k', 'v'), 0);
    fold(a);
    peers.add('b');
    expect(a.membership.unmet).toEqual([]);
    a.accept(put('x', 2, 'l', 'v'), 0);
    fold(a);
    expect(a.status.logSize).toBe(0);
  });

  test('keeps its incarnation and its writes if all members that knew it have ended', () => {
    const [a, c, d] = [replicaOf('a', NO_WINDOW), replicaOf('c', NO_WINDOW), replicaOf('d', NO_WINDOW)];
    exchange([a, c]);
    d.accept({ ...put('x', 1, 'k', 'v'), after: 20 }, 0);
    exchange([a, d]);
    for (let i = 1; i <= 50; i++) c.accept(put('y', i, 'l', 'v'), 0);
    serve(c, d.nextPull(c.id, { writesMax: 1, bytesMax: 1_000, report: true }));
    expect(tryPull(d, c)).toMatchObject({ kind: 'integrated' });
    exchange([openOver(new MemoryStorage(kvOperationCodec), 'a', NO_WINDOW, { incarnation: 2 }), d]);
    expect(tryPull(d, c)).toMatchObject({ kind: 'integrated' });
    exchange([c, d]);
    for (const replica of [c, d]) expect(store(replica)).toEqual(['k=v', 'l=v']);
  });
});

import { describe, expect, test } from 'vitest';
import type { ClientId } from '../../../src/base/ids.js';
import { type Change, cursorBehind, START } from '../../../src/kv/core/messages/watch.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { nameStamp } from '../../../src/kv/core/model/write.js';
import { kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { dismissal } from '../../../src/kv/machine/kv-conflicts.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import {
  clusterOf,
  exchange,
  introduce,
  type KvReplica,
  LIMITS,
  NO_WINDOW,
  openOver,
  pull,
  put,
  remove,
  replicaOf,
  serve,
  settle,
} from './replicas.js';
import { ask, code, drain, nameOf, now, on } from './watching.js';

describe('a watch', () => {
  test('delivers the writes under its prefix since it began, including deletes', () => {
    const a = replicaOf('a');
    a.accept(put('c', 1, 'k', 'before'), 0);
    const begun = now(a);
    a.accept(put('c', 2, 'k/1', 'v'), 0);
    a.accept(put('c', 3, 'other', 'v'), 0);
    a.accept(remove('d', 1, 'k/1'), 0);
    expect(drain(a, begun, 'k').told).toEqual(['k/1(v)', 'k/1']);
    expect(drain(a, begun, '').told).toEqual(['k/1(v)', 'other=v', 'k/1']);
  });

  test('from the start delivers all existing keys, then changes', () => {
    const a = replicaOf('a');
    a.accept(put('c', 1, 'k', '1'), 0);
    const { told, cursor } = drain(a, START, 'k');
    expect(told).toEqual(['k=1']);
    a.accept(put('c', 2, 'k', '2'), 0);
    expect(drain(a, cursor, 'k').told).toEqual(['k=2']);
  });

  test('from a stamp delivers the writes after it, and new arrivals at any position', () => {
    const [a, b] = [replicaOf('a'), replicaOf('b')];
    a.accept(put('c', 1, 'k/1', 'v'), 0);
    a.accept(put('c', 2, 'k/2', 'v'), 0);
    a.accept(put('c', 3, 'k/3', 'v'), 0);
    const stamp = { origin: a.origin, acceptTime: 2 };
    const { cursor } = ask(a, { kind: 'stamp', stamp });
    b.accept(put('d', 1, 'late', 'v'), 0);
    pull(a, b);
    expect(drain(a, cursor).told).toEqual(['late=v', 'k/3=v']);
    expect(code(() => ask(b, { kind: 'stamp', stamp }))).toBe('ERR_DEP');
  });

  test('delivers only the replacement of a write that is pruned meanwhile', () => {
    const a = replicaOf('a');
    const begun = now(a);
    for (let i = 1; i <= 3; i++) a.accept(put('c', i, 'k', `${i}`), 0);
    expect(drain(a, begun).told).toEqual(['k=3']);
  });

  test('does not deliver unclaimed writes of a transfer', () => {
    const [a, b] = [replicaOf('a'), replicaOf('b')];
    for (let i = 1; i <= 3; i++) a.accept(put('c', i, `k/${i}`, 'v'), 0);
    const begun = now(b);
    const request = b.nextPull(a.id, { ...LIMITS, writesMax: 2 });
    b.integrate(a.id, request, serve(a, request), 0);
    expect(b.reader.watches.hasUnclaimed).toBe(true);
    expect(ask(b, on(begun))).toMatchObject({ changes: [], more: false });
    pull(b, a);
    expect(b.reader.watches.hasUnclaimed).toBe(false);
    expect(drain(b, begun).told).toEqual(['k/1=v', 'k/2=v', 'k/3=v']);
  });

  test('reports a late write that precedes a delivered one as lost, with the value unchanged', () => {
    const [a, b] = [replicaOf('a'), replicaOf('b')];
    a.accept(put('early', 1, 'k', 'old'), 0);
    b.accept(put('other', 1, 'x', ''), 0);
    b.accept(put('late', 1, 'k', 'new'), 0);
    const first = drain(b, START, 'k');
    expect(first.told).toEqual(['k=new']);
    pull(b, a);
    expect(drain(b, first.cursor, 'k').told).toEqual(['~k=new(old)']);
    const [change] = ask(b, on(first.cursor), 'k').changes;
    expect(change).toMatchObject({
      client: 'early' as ClientId,
      stamp: { origin: a.origin, acceptTime: 1 },
      standing: { origin: b.origin, acceptTime: 2 },
    });
  });

  test.each([
    ['delivered', true],
    ['skipped', false],
  ])('flags a late write that precedes a %s write whose value was dropped', (_, isDelivered) => {
    const [a, b] = [replicaOf('a'), replicaOf('b')];
    a.accept(put('early', 1, 'k', 'old'), 0);
    b.accept(put('c', 1, 'x', ''), 0);
    b.accept(put('c', 2, 'k', 'v'.repeat(1_000)), 0);
    const first = isDelivered ? drain(b, START).cursor : START;
    b.accept(put('c', 3, 'y', ''), 0);
    b.accept(put('d', 1, 'k', 'new', 2), 0);
    expect([...b.log(null)].filter(({ valueDropped }) => valueDropped)).toMatchObject([{ key: 'k', client: 'c' }]);
    const { changes, cursor } = ask(b, on(first), '', isDelivered ? 1 : 2);
    expect(changes.map(nameOf)).toEqual(isDelivered ? ['y='] : ['x=', 'y=']);
    pull(b, a);
    expect(drain(b, cursor).told).toEqual(['~k=new(old)', 'k=new']);
  });

  test('does not flag a late write that precedes only a dismissal', () => {
    const [a, b] = [replicaOf('a'), replicaOf('b')];
    a.accept(put('early', 1, 'k', 'v'), 0);
    b.accept(put('c', 1, 'x', ''), 0);
    b.accept({ ...put('c', 2, 'k', ''), operation: dismissal(nameStamp({ origin: b.origin, acceptTime: 1 })) }, 0);
    const first = drain(b, START, 'k');
    expect(first.told).toEqual([]);
    pull(b, a);
    expect(drain(b, first.cursor, 'k').told).toEqual(['k=v']);
  });

  test('delivers an operation that two replicas accepted once, unless its position changes', () => {
    const [a, b] = [replicaOf('a'), replicaOf('b')];
    b.accept(put('x', 1, 'x', ''), 0);
    a.accept(put('c', 1, 'k', 'v'), 0);
    b.accept(put('c', 1, 'k', 'v'), 0);
    const atA = drain(a, START, 'k');
    const atB = drain(b, START, 'k');
    expect([atA.told, atB.told]).toEqual([['k=v'], ['k=v']]);
    pull(a, b);
    pull(b, a);
    // It took effect at a, and so does nothing at b's stamp. A watch that saw that stamp is notified of the new
    // position.
    expect(drain(a, atA.cursor, 'k').told).toEqual([]);
    expect(drain(b, atB.cursor, 'k').told).toEqual(['~k=v']);
  });

  test('can stop after any change, and resume after it elsewhere', () => {
    const [a, b] = [replicaOf('a'), replicaOf('b')];
    const begun = now(a);
    for (let i = 1; i <= 4; i++) a.accept(put('c', i, `k/${i}`, 'v'), 0);
    const reply = ask(a, on(begun), 'k', 3);
    const left = cursorBehind(begun, reply.cursor, reply.changes[0] as Change<Uint8Array>, reply.changes[1]);
    expect(code(() => ask(b, on(left)))).toBe('ERR_DEP');
    pull(b, a);
    expect(drain(b, left, 'k').told).toEqual(['k/2=v', 'k/3=v', 'k/4=v']);
  });
});

describe('a watch of compacted data', () => {
  /** Two members that have compacted all they hold: `k/1` to `k/5`, `k/deleted` and `other`. */
  function folded(): KvReplica[] {
    const replicas = clusterOf(['a', 'b']);
    const [a] = replicas as [KvReplica];
    for (let i = 1; i <= 5; i++) a.accept(put('c', i, `k/${i}`, `${i}`), 0);
    a.accept(put('c', 6, 'k/deleted', ''), 0);
    a.accept(remove('c', 7, 'k/deleted'), 0);
    a.accept(put('c', 8, 'other', ''), 0);
    settle(replicas);
    expect(replicas.map(({ status }) => status.logSize)).toEqual([0, 0]);
    return replicas;
  }

  test('from the start delivers the snapshot by key, then the log, each once, even across replicas', () => {
    const [a, b] = folded() as [KvReplica, KvReplica];
    a.accept(put('d', 1, 'k/2', 'new'), 0);
    const reply = ask(a, on(START), 'k/', 3);
    expect(reply.changes.map(nameOf)).toEqual(['k/1=1', 'k/2=new(2)', 'k/3=3']);
    const left = cursorBehind(START, reply.cursor, reply.changes[1] as Change<Uint8Array>, reply.changes[2]);
    expect(left.store).toEqual({ time: a.status.base, after: 'k/2' });
    pull(b, a);
    expect(drain(b, left, 'k/').told).toEqual(['k/3=3', 'k/4=4', 'k/5=5', 'k/2=new']);
    expect(drain(a, START, '').told).toHaveLength(7);
  });

  test('delivers a key that equals the prefix', () => {
    const replicas = clusterOf(['a', 'b']);
    (replicas[0] as KvReplica).accept(put('c', 1, 'k', 'v'), 0);
    settle(replicas);
    expect(drain(replicas[0] as KvReplica, START, 'k').told).toEqual(['k=v']);
  });

  test('delivers a compacted delete, from a cursor or from a stamp', () => {
    const replicas = clusterOf(['a', 'b']);
    const [a, b] = replicas as [KvReplica, KvReplica];
    a.accept(put('c', 1, 'k', 'v'), 0);
    const begun = now(a);
    a.accept(remove('c', 2, 'k'), 0);
    settle(replicas);
    for (const replica of [a, b]) expect(drain(replica, begun).told).toEqual(['k']);
    const stamp = { origin: a.origin, acceptTime: 1 };
    expect(drain(a, ask(a, { kind: 'stamp', stamp }).cursor).told).toEqual(['k']);
    expect(drain(a, START).told).toEqual([]);
  });

  test('delivers the compacted delete of a write that was pruned', () => {
    const replicas = clusterOf(['a', 'b']);
    const [a, b] = replicas as [KvReplica, KvReplica];
    a.accept(put('c', 1, 'k', 'v'), 0);
    const { cursor, told } = drain(a, START);
    expect(told).toEqual(['k=v']);
    pull(b, a);
    b.accept(remove('c', 2, 'k'), 0);
    settle(replicas);
    expect(drain(b, cursor).told).toEqual(['k']);
  });

  test('continues if it has seen all of it', () => {
    const [a] = folded() as [KvReplica];
    const begun = now(a);
    a.accept(put('d', 1, 'k/1', 'v'), 0);
    expect(drain(a, begun).told).toEqual(['k/1=v']);
  });

  test('holds off compaction while it reads the snapshot, and continues if compaction happens anyway', () => {
    const replicas = folded();
    const [a, b] = replicas as [KvReplica, KvReplica];
    const { base } = a.status;
    const { cursor } = ask(a, on(START), 'k/', 2);
    a.accept(put('d', 1, 'k/9', 'v'), 0);
    exchange(replicas);
    expect(a.compact(1_000)).toBe(false);
    expect(a.status.base).toBe(base);
    while (b.compact(1_000));
    expect(b.status.base).toBeGreaterThan(base);
    for (const replica of replicas) {
      expect(drain(replica, cursor, 'k/').told).toEqual(['k/3=3', 'k/4=4', 'k/5=5', 'k/9=v']);
    }
  });

  test('delivers a snapshot that a new replica receives, if it watched from the beginning', () => {
    const replicas = folded();
    const [a] = replicas as [KvReplica];
    const c = replicaOf('c', NO_WINDOW);
    introduce([c]);
    const begun = now(c);
    const request = c.nextPull(a.id, { ...LIMITS, writesMax: 2 });
    c.integrate(a.id, request, serve(a, request), 0);
    expect(c.status.isCatchingUp).toBe(true);
    expect(ask(c, on(begun))).toMatchObject({ changes: [], cursor: begun, more: false });
    pull(c, a);
    expect(drain(c, begun, 'k/').told).toEqual(['k/1=1', 'k/2=2', 'k/3=3', 'k/4=4', 'k/5=5']);
  });
});

test('a watch does not wait forever for writes that only a lost disk held', () => {
  const replicas = clusterOf(['a', 'b', 'c']);
  const [a, b, c] = replicas as [KvReplica, KvReplica, KvReplica];
  exchange(replicas);
  const begun = now(c);
  c.accept(put('x', 1, 'k', 'lost'), 0);
  const { told, cursor } = drain(c, begun);
  expect(told).toEqual(['k=lost']);
  const again = openOver(new MemoryStorage(kvOperationCodec), 'c', NO_WINDOW, { incarnation: 2 });
  pull(again, a);
  // Another member might have it yet.
  expect(code(() => ask(a, on(cursor)))).toBe('ERR_DEP');
  exchange([a, b, again], 0, 6);
  expect(code(() => ask(a, on(cursor)))).toBe('ERR_FOLDED');
});

test('a waiting watch retains no more of its cursor than the replica knows', () => {
  const a = replicaOf('a');
  a.accept(put('c', 1, 'k', 'v'), 0);
  const { target } = now(a);
  const strange = target.clone();
  for (let i = 0; i < 1_000; i++) strange.raise(`x${i}#1` as typeof a.origin, 0);
  const narrowed = a.reader.watches.narrowed({ told: new VersionVector(), target: strange, store: null });
  expect(narrowed.target.equals(target)).toBe(true);
  expect(narrowed.told.size).toBe(0);
});

import { describe, expect, test } from 'vitest';
import { type ClientId, originOf, type ReplicaId } from '../../../src/base/ids.js';
import type { ClusterTerms } from '../../../src/kv/core/messages/messages.js';
import { cursorBehind, START, type WatchCursor } from '../../../src/kv/core/messages/watch.js';
import type { CoreLimits } from '../../../src/kv/core/model/limits.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import {
  fold,
  get,
  homeOf,
  introduce,
  type KvReplica,
  NO_WINDOW,
  pull,
  put,
  remove,
  renew,
  settle,
  TERMS,
} from './replicas.js';
import { ask, code, drain, nameOf, now, on } from './watching.js';

/** Counts the writes and keys that its iterators yield. */
class CountingStorage extends MemoryStorage<KvOperation> {
  examined = 0;

  override *run(...range: Parameters<MemoryStorage<KvOperation>['run']>) {
    const run = super.run(...range);
    for (let next = run.next(); next.done !== true; next = run.next()) {
      this.examined += 1;
      yield next.value;
    }
  }

  override *keys(after?: string) {
    for (const key of super.keys(after)) {
      this.examined += 1;
      yield key;
    }
  }
}

function open(id: string, terms: Partial<ClusterTerms>, limits: Partial<CoreLimits>, storage = countingStorage()) {
  return new Replica({
    origin: originOf(id as ReplicaId, 1),
    terms: { ...TERMS, retryWindowMs: 0, ...terms },
    machine: kvMachine,
    storage,
    limits: { aloneWritesMax: 0, ...limits },
  });
}

const countingStorage = (): CountingStorage => new CountingStorage(kvOperationCodec);

function pair(terms: Partial<ClusterTerms> = {}, limits: Partial<CoreLimits> = {}) {
  const storage = countingStorage();
  const [a, b] = [open('a', terms, limits, storage), open('b', terms, limits)];
  introduce([a, b]);
  /** The changes after the cursor at `a`, and the number of writes and keys that were examined for them. */
  const resume = (cursor: WatchCursor, prefix: string) => {
    storage.examined = 0;
    return { told: drain(a, cursor, prefix).told, examined: storage.examined };
  };
  return { a, b, resume };
}

let clientTime = 0;
/** An hour later, when no watch holds off compaction any more. */
const LATER = 3_600_000;

function fill(replica: KvReplica, prefix: string, count: number): void {
  for (let i = 0; i < count; i++) replica.accept(put('filler', ++clientTime, `${prefix}${clientTime}`, 'x'), 0);
}

function write(client: string, key: string, operation: KvOperation) {
  return { client: client as ClientId, clientTime: ++clientTime, key, operation, after: 0, needs: null };
}

describe('the cost of resuming', () => {
  test.each(['in the log', 'compacted'])('does not depend on writes to other keys that are %s', (where) => {
    const costs = [200, 5_000].map((others) => {
      const { a, b, resume } = pair();
      fill(a, 'mine/old', 5);
      const begun = now(a);
      fill(a, 'theirs/', others);
      a.accept(put('c', 1, 'mine/1', 'tea'), 0);
      if (where === 'compacted') settle([a, b]);
      const { told, examined } = resume(begun, 'mine/');
      expect(told).toEqual(['mine/1=tea']);
      return examined;
    });
    expect(costs[1]).toBe(costs[0]);
    expect(costs[0]).toBeLessThan(100);
  });

  test('does not depend on the size of the prefix if the log is short', () => {
    const { a, resume } = pair();
    fill(a, 'mine/old', 3_000);
    const begun = now(a);
    fill(a, 'theirs/', 100);
    a.accept(put('c', 1, 'mine/1', 'tea'), 0);
    const { told, examined } = resume(begun, 'mine/');
    expect(told).toEqual(['mine/1=tea']);
    expect(examined).toBeLessThan(300);
  });

  test('is bounded for each reply if the prefix and the log are both long', () => {
    const { a } = pair();
    fill(a, 'mine/old', 17_000);
    const begun = now(a);
    fill(a, 'theirs/', 4_200);
    a.accept(put('c', 1, 'mine/1', 'tea'), 0);
    const first = ask(a, on(begun), 'mine/');
    expect([first.changes, first.more]).toEqual([[], true]);
    expect(ask(a, on(first.cursor), 'mine/').changes.map(nameOf)).toEqual(['mine/1=tea']);
  });
});

test('a search of the prefix delivers writes in stamp order, and a batch in one reply', () => {
  const { a } = pair({}, { watchOtherWrites: 0 });
  const begun = now(a);
  const operation = { kind: 'put', value: new TextEncoder().encode('v') } as const;
  // The search ends at the first part, so the other parts come from it.
  const parts = ['a', 'b', 'c', 'm/1', 'm/2', 'z'].map((key) => ({ key, operation }));
  a.accept({ client: 'c' as ClientId, clientTime: 1, parts, after: 0, needs: null }, 0);
  fill(a, 'theirs/', 10);
  a.accept(put('c', 2, 'm/3', 'v'), 0);
  a.accept(put('c', 3, 'm/0', 'v'), 0);
  const first = ask(a, on(begun), 'm/', 1);
  expect(first.changes.map(nameOf)).toEqual(['m/1=v', 'm/2=v']);
  expect(drain(a, first.cursor, 'm/').told).toEqual(['m/3=v', 'm/0=v']);
});

describe('a cursor that precedes compacted writes', () => {
  test('continues if they are on other keys', () => {
    const { a, b } = pair();
    a.accept(put('c', 1, 'mine/1', 'tea'), 0);
    const begun = now(a);
    a.accept(put('c', 2, 'theirs/1', 'wine'), 0);
    settle([a, b]);
    expect(a.status.logSize).toBe(0);
    a.accept(put('c', 3, 'mine/2', 'water'), 0);
    expect(drain(a, begun, 'mine/').told).toEqual(['mine/2=water']);
  });

  test('gets each changed key once, and then the log', () => {
    const { a, b } = pair();
    for (const key of ['k', 'k/deleted', 'k/same', 'k/again']) a.accept(put('c', ++clientTime, key, 'old'), 0);
    const begun = now(a);
    for (let i = 0; i < 3; i++) a.accept(write('d', 'k/count', { kind: 'increment', by: 2 }), 0);
    for (const key of ['k', 'k/deleted', 'k/again']) a.accept(remove('d', ++clientTime, key), 0);
    settle([a, b]);
    a.accept(put('e', 1, 'k/again', 'new'), 0);
    expect(drain(a, begun, 'k').told).toEqual(['k', 'k/again=new()', 'k/count=6', 'k/deleted', 'k/again=new']);
  });

  test('can stop after any key, and continue at a replica that has compacted more', () => {
    const { a, b } = pair();
    a.accept(put('c', 1, 'other', ''), 0);
    const begun = now(a);
    for (let i = 1; i <= 4; i++) a.accept(put('d', i, `k/${i}`, 'v'), 0);
    settle([a, b]);
    const { changes, cursor } = ask(a, on(begun), 'k/');
    const left = cursorBehind(begun, cursor, changes[1] as (typeof changes)[number], changes[2]);
    a.accept(remove('e', 1, 'k/1'), 0);
    a.accept(put('e', 2, 'k/3', 'w'), 0);
    settle([a, b], LATER);
    expect(b.status.logSize).toBe(0);
    expect(drain(b, left, 'k/').told).toEqual(['k/4=v', 'k/1', 'k/3=w']);
  });

  describe('from within the first batch that it received', () => {
    function stopped(a: KvReplica, after: number): WatchCursor {
      const parts = ['k/1', 'k/2'].map((key) => ({ key, operation: put('c', 1, key, 'v').operation }));
      a.accept({ client: 'c' as ClientId, clientTime: 1, parts, after, needs: null }, 0);
      const { changes, cursor } = ask(a, on(START), 'k/');
      return cursorBehind(START, cursor, changes[0] as (typeof changes)[number], changes[1]);
    }

    test('reports the delete of a part that was delivered', () => {
      const { a, b } = pair();
      const left = stopped(a, 5);
      a.accept(remove('d', 1, 'k/1'), 0);
      settle([a, b]);
      expect(drain(b, left, 'k/').told).toEqual(['k/1', 'k/2=v']);
    });

    test('fails if no accept time precedes the batch, instead of missing the delete', () => {
      const { a, b } = pair();
      const left = stopped(a, 0);
      expect(drain(a, left, 'k/').told).toEqual(['k/1=v', 'k/2=v']);
      a.accept(remove('d', 1, 'k/1'), 0);
      settle([a, b]);
      expect(code(() => drain(b, left, 'k/'))).toBe('ERR_FOLDED');
    });

    test('waits at a replica that lacks the batch', () => {
      const { a, b } = pair();
      expect(code(() => drain(b, stopped(a, 5), 'k/'))).toBe('ERR_DEP');
    });
  });

  test('lists the existing keys from a stamp before all writes', () => {
    const { a, b } = pair();
    a.accept(put('c', 1, 'k', 'v'), 0);
    settle([a, b]);
    const { cursor } = ask(a, { kind: 'stamp', stamp: { origin: a.origin, acceptTime: 0 } });
    expect(drain(a, cursor).told).toEqual(['k=v']);
  });

  test('continues from within a snapshot, in the form that release 0.1.0 stored', () => {
    const { a, b } = pair();
    for (let i = 1; i <= 3; i++) a.accept(put('c', i, `k/${i}`, 'v'), 0);
    settle([a, b]);
    const target = new VersionVector([[a.origin, 3]]);
    const stored = { told: new VersionVector(), target, store: { time: a.status.base, after: 'k/1' } };
    a.accept(remove('c', 4, 'k/1'), 0);
    settle([a, b]);
    expect(drain(a, stored, 'k/').told).toEqual(['k/2=v', 'k/3=v', 'k/1']);
  });

  test('gets a counter again that a late increment has changed', () => {
    const { a, b } = pair();
    b.accept(write('late', 'k', { kind: 'increment', by: 1 }), 0);
    fill(a, 'other', 2);
    a.accept(write('c', 'k', { kind: 'increment', by: 10 }), 0);
    const { told, cursor } = drain(a, START, 'k');
    settle([a, b]);
    expect([told, drain(a, cursor, 'k').told]).toEqual([['k=10'], ['~k=11']]);
  });

  test('gets a late write that lost, and that cancelled its retry', () => {
    const { a, b } = pair({ retryWindowMs: 10 });
    b.accept(put('c', 1, 'k', 'retried'), 0);
    fill(a, 'other', 1);
    a.accept(put('d', 1, 'k', 'between'), 0);
    a.accept(put('c', 1, 'k', 'retried'), 0);
    const begun = now(a);
    expect(get(a, 'k')).toBe('retried');
    pull(a, b);
    fill(a, 'other', 50);
    settle([a, b], LATER);
    expect(a.status.base).toBeGreaterThan(3);
    expect(drain(a, begun, 'k').told).toEqual(['~k=between(retried)']);
  });

  test('is refused only if it precedes a delete whose tombstone was dropped', () => {
    const { a, b } = pair({}, { tombstonesMax: 0 });
    a.accept(put('c', 1, 'k', 'v'), 0);
    const before = now(a);
    a.accept(remove('c', 2, 'k'), 0);
    const after = now(a);
    a.accept(put('c', 3, 'k/2', 'v'), 0);
    settle([a, b]);
    expect(code(() => ask(a, on(before), 'k'))).toBe('ERR_FOLDED');
    expect(code(() => ask(a, { kind: 'stamp', stamp: { origin: a.origin, acceptTime: 1 } }))).toBe('ERR_FOLDED');
    for (const cursor of [after, START]) expect(drain(a, cursor, 'k').told).toEqual(['k/2=v']);
  });

  test('is refused if a snapshot without the tombstone replaced the delete', () => {
    const home = homeOf('a', NO_WINDOW);
    const b = open('b', {}, { tombstonesMax: 0 });
    home.replica.accept(put('c', 1, 'k', 'v'), 0);
    const begun = now(home.replica);
    home.replica.accept(remove('c', 2, 'k'), 0);
    pull(b, home.replica);
    b.retire(home.replica.id);
    b.accept(put('c', 3, 'other', 'v'), 0);
    fold(b);
    renew(home);
    pull(home.replica, b);
    expect(home.replica.status.logSize).toBe(0);
    expect(code(() => ask(home.replica, on(begun), 'k'))).toBe('ERR_FOLDED');
  });

  test('continues if a snapshot omits a put that a write in the log has replaced', () => {
    const terms = { retryWindowMs: 5 };
    const home = homeOf('a', terms);
    const b = open('b', terms, {});
    home.replica.accept(put('e', 1, 'before', 'v'), 0);
    const begun = now(home.replica);
    home.replica.accept(put('c', 1, 'k', 'old'), 0);
    home.replica.accept(put('e', 2, 'after', 'v'), 0);
    pull(b, home.replica);
    b.retire(home.replica.id);
    fill(b, 'other', 5);
    b.accept(put('c', 2, 'k', 'new'), 0);
    fill(b, 'more', 7);
    fold(b);
    expect(b.status.base).toBeGreaterThan(3);
    expect([...b.log(null)].map(({ key }) => key)).toContain('k');
    renew(home);
    pull(home.replica, b);
    expect(drain(home.replica, begun, 'k').told).toEqual(['k=new']);
  });

  test('is refused if merges may read other keys, and a compacted write may have been late', () => {
    const { a, b } = pair({ history: 'whole' });
    a.accept(put('c', 1, 'k/1', 'v'), 0);
    const begun = now(a);
    a.accept(put('c', 2, 'k/2', 'v'), 0);
    settle([a, b]);
    const { told, cursor } = drain(a, begun, 'k/');
    expect(told).toEqual(['k/2=v']);
    b.accept(put('d', 1, 'other', 'v'), 0);
    settle([a, b], LATER);
    expect(code(() => ask(a, on(cursor), 'k/'))).toBe('ERR_FOLDED');
  });
});

import { describe, expect, test } from 'vitest';
import { bytesOf, textOf } from '../../../src/base/byte-codec.js';
import type { ClientId } from '../../../src/base/ids.js';
import type { WriteRequest } from '../../../src/kv/core/messages/messages.js';
import { START, type WatchCursor } from '../../../src/kv/core/messages/watch.js';
import { type KvOperation, kvMachineWith, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { Procedures } from '../../../src/kv/machine/procedures.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import {
  clusterOf,
  exchange,
  fold,
  get,
  introduce,
  type KvReplica,
  LIMITS,
  openOver,
  pull,
  put,
  remove,
  serve,
  settle,
  sizes,
  store,
} from './replicas.js';

const WHOLE = { history: 'whole', retryWindowMs: 0 } as const;

/** A merge that reads other keys: with `if-there` it puts the value if they are there. */
function merge(
  client: string,
  clientTime: number,
  key: string,
  text: string,
  reads: readonly string[],
  procedure = 'if-there@1',
): WriteRequest<KvOperation> {
  const operation: KvOperation = { kind: 'merge', procedure, value: bytesOf(text), expects: null, reads };
  return { client: client as ClientId, clientTime, key, operation, after: 0, needs: null };
}

function two(): readonly [KvReplica, KvReplica] {
  const [a, b] = clusterOf(['a', 'b'], WHOLE);
  return [a, b] as [KvReplica, KvReplica];
}

describe('a merge that reads other keys', () => {
  test('sees the writes that precede it, at every replica', () => {
    const [a, b] = two();
    a.accept(merge('ana', 1, 'order', 'espresso', ['table']), 0);
    a.accept(put('ana', 2, 'table', '4'), 0);
    a.accept(merge('ana', 3, 'bill', '3.50', ['table']), 0);
    a.accept(remove('ana', 4, 'table'), 0);
    pull(b, a);
    expect([store(a), store(b)]).toEqual([['bill=3.50'], ['bill=3.50']]);
  });

  test('is rerun when a late write precedes it, as are the merges that read it', () => {
    const [a, b] = two();
    b.accept(put('ben', 1, 'table', '4'), 0);
    a.accept(put('ana', 1, 'aside', 'v'), 0);
    a.accept(merge('ana', 2, 'order', 'espresso', ['table']), 0);
    a.accept(merge('ana', 3, 'bill', '3.50', ['order', 'aside']), 0);
    a.accept(merge('ana', 4, 'receipt', '#1', ['bill']), 0);
    expect(store(a)).toEqual(['aside=v']);
    pull(a, b);
    expect(store(a)).toEqual(['aside=v', 'bill=3.50', 'order=espresso', 'receipt=#1', 'table=4']);
    pull(b, a);
    expect(store(b)).toEqual(store(a));
  });

  test('changes its result when its inputs change, even after it was read', () => {
    const [a, b] = two();
    a.accept(put('ana', 1, 'table', '4'), 0);
    pull(b, a);
    b.accept(remove('ben', 1, 'table'), 0);
    a.accept(put('ana', 2, 'aside', 'v'), 0);
    a.accept(merge('ana', 3, 'order', 'espresso', ['table']), 0);
    expect(get(a, 'order')).toBe('espresso');
    pull(a, b);
    expect(get(a, 'order')).toBe('absent');
  });

  test("keeps no stale input from before the key's history when part of that is compacted", () => {
    const [a, b] = two();
    const add = (clientTime: number) => ({
      ...put('ana', clientTime, 'sum', ''),
      operation: { kind: 'increment', by: 1 } as const,
    });
    a.accept(merge('ana', 1, 'order', 'espresso', ['sum']), 0);
    for (let i = 1; i <= 40; i++) a.accept(add(1 + i), 0);
    exchange([a, b]);
    for (let i = 41; i <= 120; i++) a.accept(add(1 + i), 0);
    expect(get(a, 'order')).toBe('absent');
    fold(a);
    expect(a.status.logSize).toBe(80);
    expect(get(a, 'sum')).toBe('120');
  });

  test('in a batch reads the state before the whole batch', () => {
    const [a] = two();
    a.accept(put('ana', 1, 'free', 'yes'), 0);
    const book = (clientTime: number, who: string) => {
      const parts = [
        { key: 'guest', operation: merge('', 0, '', who, ['free']).operation },
        { key: 'free', operation: { kind: 'delete' } as const },
      ];
      return { client: who as ClientId, clientTime, parts, after: 0, needs: null };
    };
    a.accept(book(1, 'ben'), 0);
    a.accept(book(1, 'eva'), 0);
    expect(store(a)).toEqual(['guest=ben']);
  });

  test('has the same result after its inputs are compacted', () => {
    const [a, b] = two();
    a.accept(put('ana', 1, 'table', '4'), 0);
    a.accept(merge('ana', 2, 'order', 'espresso', ['table']), 0);
    a.accept(remove('ana', 3, 'table'), 0);
    a.accept(merge('ana', 4, 'note', 'gone', ['table'], 'unless-there@1'), 0);
    settle([a, b]);
    expect(sizes([a, b])).toEqual([0, 0]);
    expect([store(a), store(b)]).toEqual([
      ['note=gone', 'order=espresso'],
      ['note=gone', 'order=espresso'],
    ]);
  });

  test("keeps its client's overwritten writes in the log until they are compacted", () => {
    const [a, b] = two();
    for (let i = 1; i <= 3; i++) a.accept(put('ana', i, 'table', `${i}`), 0);
    expect(sizes([a])).toEqual([3]);
    // It is ordered between the second and the third.
    b.accept(merge('ben', 1, 'late', 'v', ['table']), 0);
    pull(b, a);
    pull(a, b);
    expect([store(a), store(b)]).toEqual([['late=v', 'table=3'], store(a)]);
    settle([a, b]);
    expect(sizes([a, b])).toEqual([0, 0]);
  });

  test('is unknown, as are its readers, if a procedure that it depends on is missing', () => {
    const procedures = new Procedures();
    const knowing = new Procedures();
    knowing.add('mine@1', ({ value }) => value);
    const [a, b] = [procedures, knowing].map((known, i) =>
      openOver(new MemoryStorage(kvOperationCodec), 'ab'[i] as string, WHOLE, { machine: kvMachineWith(known) }),
    ) as [KvReplica, KvReplica];
    introduce([a, b]);
    b.accept(merge('ben', 1, 'table', '4', ['nothing'], 'mine@1'), 0);
    b.accept(merge('ben', 2, 'order', 'espresso', ['table']), 0);
    pull(a, b);
    expect([get(a, 'table'), get(a, 'order')]).toEqual(['refused', 'refused']);
    exchange([a, b]);
    fold(a);
    expect(sizes([a])).toEqual([2]);
    procedures.add('mine@1', ({ value }) => value);
    expect([get(a, 'table'), get(a, 'order')]).toEqual(['4', 'espresso']);
  });

  test('shows its earlier value to a scan that began before it changed', () => {
    const [a, b] = two();
    b.accept(put('ben', 1, 'z-table', '4'), 0);
    a.accept(put('ana', 1, 'a-first', 'v'), 0);
    a.accept(merge('ana', 2, 'order', 'espresso', ['z-table']), 0);
    const range = { from: null, before: null };
    const scan = { range, reverse: false, entriesMax: 1, hold: true, needs: null };
    const first = a.reader.scan({ ...scan, after: null, snapshot: null }, 0);
    if (first.kind !== 'page') throw new Error(first.kind);
    pull(a, b);
    expect(get(a, 'order')).toBe('espresso');
    const rest = a.reader.scan({ ...scan, entriesMax: 9, after: first.upTo, snapshot: first.snapshot }, 0);
    expect([first, rest].flatMap((page) => (page.kind === 'page' ? page.entries.map(({ key }) => key) : []))).toEqual([
      'a-first',
    ]);
  });

  test('is delivered to watchers again when its result changes', () => {
    const [a, b] = two();
    a.accept(put('ana', 1, 'else', 'v'), 0);
    a.accept(merge('ana', 2, 'order', 'espresso', ['table']), 0);
    const watch = (cursor: WatchCursor) => {
      const from = { kind: 'cursor', cursor } as const;
      const request = { prefix: 'order', from, needs: null, changesMax: 9, budgetMs: 0, name: null };
      const reply = a.reader.watch(request, 0);
      if (reply.kind !== 'changes') throw new Error(reply.kind);
      const told = reply.changes.map(({ value, reordered }) => [value === null ? null : textOf(value), reordered]);
      return { told, cursor: reply.cursor };
    };
    const first = watch(START);
    expect(first.told).toEqual([[null, false]]);
    b.accept(put('ben', 1, 'table', '4'), 0);
    pull(a, b);
    const second = watch(first.cursor);
    expect(second.told).toEqual([['espresso', true]]);
    expect(watch(second.cursor).told).toEqual([]);
  });

  test('is reported as a conflict when it loses to what it reads', () => {
    const [a, b] = two();
    a.accept(put('ana', 1, 'else', 'v'), 0);
    a.accept(merge('ana', 2, 'order', 'espresso', ['closed'], 'unless-there@1'), 0);
    const begun = a.reader.conflicts({ prefix: '', from: { kind: 'now' }, needs: null, conflictsMax: 9 });
    if (begun.kind !== 'conflicts') throw new Error(begun.kind);
    b.accept(put('ben', 1, 'closed', 'yes'), 0);
    pull(a, b);
    const from = { kind: 'cursor', cursor: begun.cursor } as const;
    const reply = a.reader.conflicts({ prefix: 'order', from, needs: null, conflictsMax: 9 });
    expect(reply).toMatchObject({ conflicts: [{ key: 'order', rule: 'inapplicable', lost: { client: 'ana' } }] });
  });
});

describe('where history is pruned', () => {
  test('a merge that reads other keys is refused', () => {
    const [a] = clusterOf(['a']) as [KvReplica];
    expect(a.accept(merge('ana', 1, 'order', 'v', ['table']), 0)).toMatchObject({ code: 'ERR_PRUNED' });
    expect(store(a)).toEqual([]);
  });

  test('a peer that keeps the whole history is refused, as is a batch with a cross-key merge', () => {
    const [a] = clusterOf(['a']) as [KvReplica];
    const [b] = clusterOf(['b'], WHOLE) as [KvReplica];
    expect(a.serve(b.nextPull(a.id, LIMITS), 0)).toMatchObject({ code: 'ERR_HISTORY_MISMATCH' });
    b.accept(merge('ben', 1, 'order', 'v', ['table']), 0);
    const request = a.nextPull(b.id, LIMITS);
    const batch = serve(b, { ...request, terms: b.terms });
    expect(a.integrate(b.id, request, batch, 0)).toMatchObject({ kind: 'refused', code: 'ERR_PROTOCOL' });
    expect(store(a)).toEqual([]);
  });
});

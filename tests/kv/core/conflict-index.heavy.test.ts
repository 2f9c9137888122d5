import { expect, test, vi } from 'vitest';
import { conflictsOf, copyOf, fold, homeOf, introduce, openOver, pull, put, replicaOf } from './replicas.js';

const START = {
  kind: 'cursor',
  cursor: replicaOf('none').reader.conflicts({ prefix: '', from: { kind: 'start' }, needs: null }).cursor,
};
const pageOf = (replica, from = START) => replica.reader.conflicts({ prefix: '', from, needs: null, conflictsMax: 2 });
const operationOf = (client, clientTime, key, operation) => ({ ...put(client, clientTime, key, ''), operation });

/** A replica with three conflicts among 6,000 updated keys and 1,000 counters. */
function shop() {
  const [home, till] = [homeOf('a'), replicaOf('b')];
  const { replica } = home;
  introduce([replica, till]);
  for (const key of ['x', 'y', 'z']) till.accept(put('ben', 1, key, 'lost'), 0);
  for (let i = 1; i <= 6_000; i++) for (const client of ['ana', 'cem']) replica.accept(put(client, i, `k${i}`, 'v'), 0);
  for (let i = 1; i <= 2_000; i++)
    replica.accept(operationOf('dan', i, `n${i % 1_000}`, { kind: 'increment', by: 1 }), 0);
  for (const key of ['x', 'y', 'z']) replica.accept(put('eve', 1, key, 'won'), 0);
  pull(replica, till);
  return home;
}

/** The number of histories that the first page reads. */
function readsOf(replica, storage): number {
  const history = vi.spyOn(storage, 'history');
  expect(pageOf(replica)).toMatchObject({ conflicts: [{ key: 'x' }, { key: 'y' }], total: 3, more: true });
  const { length } = history.mock.calls;
  history.mockRestore();
  return length;
}

test('a page and the total read only the keys with conflicts, also after a restart', () => {
  const { replica, storage } = shop();
  fold(replica);
  expect(readsOf(replica, storage)).toBeLessThan(20);
  const copy = copyOf(storage);
  expect(readsOf(openOver(copy, 'a'), copy)).toBeLessThan(20);
});

test('the conflicts in the log of an earlier release, or from before a crash, are found by a walk through it', () => {
  const { storage } = shop();
  const { compaction, ...state } = storage.loadState();
  storage.saveState({ ...state, compaction: { ...compaction, judged: undefined } });
  const replica = openOver(storage, 'a');
  expect(conflictsOf(replica).map(({ key }) => key)).toEqual(['x', 'y', 'z']);
  fold(replica);
  const copy = copyOf(storage);
  expect(readsOf(openOver(copy, 'a'), copy)).toBeLessThan(20);
});

test('the names of the keys with conflicts are not counted as keys', () => {
  const { replica } = shop();
  fold(replica);
  expect(replica.status.counts.keys).toBe(7_003);
});

test('the operations at the end of a long history are judged without changing the earlier conflicts', () => {
  const replica = replicaOf('a');
  let time = 0;
  const apply = (operation) => replica.accept(operationOf('ana', ++time, 'n', operation), 0).stamp.acceptTime;
  const lost = [];
  for (let round = 0; round < 4; round++) {
    for (let i = 0; i < 400; i++) apply({ kind: 'increment', by: 1 });
    lost.push(apply({ kind: 'setAdd', member: 'm' }));
    expect(conflictsOf(replica).map((it) => [it.lost.stamp.acceptTime, it.winner.stamp.acceptTime])).toEqual(
      lost.map((at) => [at, at - 1]),
    );
  }
});

test('a long run of patches loses to a late one that has not seen its first', () => {
  const [replica, till] = [replicaOf('a'), replicaOf('b')];
  introduce([replica, till]);
  const patch = (text) => ({
    kind: 'merge',
    procedure: 'json-merge-patch@1',
    expects: null,
    value: new TextEncoder().encode(text),
  });
  replica.accept(operationOf('ana', 1, 'note', patch('{"title":"first"}')), 0);
  for (let i = 2; i <= 900; i++) {
    replica.accept(operationOf('ana', i, 'note', patch(`{"text":${i}}`)), 0);
    if (i % 100 === 0) expect(conflictsOf(replica)).toEqual([]);
  }
  till.accept({ ...operationOf('ben', 1, 'note', patch('{"title":"other","text":0}')), after: 900 }, 0);
  pull(replica, till);
  expect(conflictsOf(replica).map(({ lost }) => lost.stamp.acceptTime)).toEqual([1, 900]);
});

import { expect, test } from 'vitest';
import type { Origin } from '../../../src/base/ids.js';
import { kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import {
  exchange,
  fold,
  introduce,
  type KvReplica,
  LIMITS,
  log,
  openOver,
  pull,
  put,
  replicaOf,
  serve,
  store,
} from './replicas.js';

const TERMS = { clock: 'hybrid', retryWindowMs: 1_000_000 } as const;
const NOW = 1_000_000;
const LATER = NOW + 10_000;

/** `b` accepts two writes, `a` gets the first by an interrupted transfer, and `b` loses its disk. */
function leaveOrphan(): { readonly a: KvReplica; readonly c: KvReplica; readonly b2: KvReplica } {
  const [a, b, c] = ['a', 'b', 'c'].map((id) => replicaOf(id, TERMS)) as [KvReplica, KvReplica, KvReplica];
  introduce([a, b, c]);
  exchange([a, b, c], NOW);
  b.accept(put('x', 1, 'k', 'orphan'), NOW);
  b.accept(put('y', 1, 'lost', 'with the disk'), NOW);
  const request = a.nextPull(b.id, { ...LIMITS, writesMax: 1 });
  expect(a.integrate(b.id, request, serve(b, request, NOW), NOW)).toMatchObject({ more: true });
  a.interrupted(b.id);
  const b2 = openOver(new MemoryStorage(kvOperationCodec), 'b', TERMS, { incarnation: 2 });
  return { a, c, b2 };
}

test("writes delivered only by an interrupted transfer survive the loss of their origin's disk", () => {
  const { a, c, b2 } = leaveOrphan();
  for (const replica of [a, c]) replica.meet(b2.origin);
  exchange([a, c, b2], LATER);
  expect([a, c, b2].map((replica) => replica.status.hidden)).toEqual([1, 0, 0]);
  fold(a, LATER);
  exchange([a, c, b2], LATER);
  expect([a, c, b2].map((replica) => store(replica))).toEqual([['k=orphan'], ['k=orphan'], ['k=orphan']]);
  expect(log(a)).toEqual(log(c));
  expect(c.seen().equals(a.seen())).toBe(true);
  // A retry of the operation is still the same one.
  expect(b2.accept(put('x', 1, 'k', 'orphan'), LATER)).toMatchObject({ stamp: { origin: 'b#1' } });
});

test('an orphaned write that was overwritten meanwhile does not reappear', () => {
  const { a, c, b2 } = leaveOrphan();
  c.accept(put('z', 1, 'k', 'newer'), LATER);
  pull(a, c, LIMITS, LATER);
  for (const replica of [a, c]) replica.meet(b2.origin);
  exchange([a, c, b2], LATER);
  fold(a, LATER);
  exchange([a, c, b2], LATER);
  expect([a, c, b2].map((replica) => store(replica))).toEqual([['k=newer'], ['k=newer'], ['k=newer']]);
  expect(log(a)).toEqual(log(c));
});

test('an orphaned write is not claimed while a member may still replicate it', () => {
  const { a, c, b2 } = leaveOrphan();
  a.meet(b2.origin);
  exchange([a, b2], LATER);
  fold(a, LATER);
  expect([a.status.hidden, a.seen().get('b#1' as Origin)]).toEqual([1, 0]);
  exchange([a, c, b2], LATER);
  fold(a, LATER);
  expect(log(a)).toEqual([`${a.seen().get('b#1' as Origin)}@b#1 k`]);
});

test('an interrupted transfer is claimed a horizon after its last write arrived, not after its first', () => {
  let uptime = 0;
  const [a, b] = ['a', 'b'].map((id) => replicaOf(id, TERMS, null, () => uptime));
  introduce([a, b]);
  a.setHorizon(100_000, NOW);
  for (const key of ['k', 'l', 'm']) b.accept(put(key, 1, key, 'v'), NOW);
  const compactAt = (ms) => {
    uptime = ms;
    fold(a, NOW + ms);
    return a.seen().get(b.origin) > 0;
  };
  const pullOne = () => {
    const request = a.nextPull(b.id, { ...LIMITS, writesMax: 1 });
    expect(a.integrate(b.id, request, serve(b, request, NOW), NOW + uptime)).toMatchObject({ more: true });
    a.interrupted(b.id);
  };
  compactAt(0);
  pullOne();
  compactAt(90_000);
  pullOne();
  expect([compactAt(150_000), compactAt(250_000)]).toEqual([false, true]);
});

test('the holder of an orphaned write attests no later time until it has claimed the write', () => {
  const { a, c, b2 } = leaveOrphan();
  const attested = () => {
    const { report } = serve(a, c.nextPull(a.id, { ...LIMITS, report: true }), LATER);
    return report.attestations.find(({ origin }) => origin === a.origin).held;
  };
  for (const replica of [a, c]) replica.meet(b2.origin);
  exchange([a, c, b2], LATER);
  const unclaimed = attested();
  fold(a, LATER);
  exchange([a, c, b2], LATER);
  const orphan = a.seen().get('b#1' as Origin);
  expect(unclaimed).toBe(orphan);
  expect(attested()).toBeGreaterThan(orphan);
});

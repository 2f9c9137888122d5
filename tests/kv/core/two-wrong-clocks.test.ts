import { describe, expect, test } from 'vitest';
import { originOf, type ReplicaId } from '../../../src/base/ids.js';
import { Replica } from '../../../src/kv/core/replica.js';
import { Session } from '../../../src/kv/core/session.js';
import { kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { exchange, introduce, type KvReplica, put, replicaOf, settle, TERMS, tryPull } from './replicas.js';

const NOW = 1_700_000_000_000;
const YEAR = 365 * 86_400_000;
const HYBRID = { clock: 'hybrid', retryWindowMs: 1_000 } as const;

function accepted(replica: KvReplica, request: ReturnType<typeof put>, now: number): number {
  const reply = replica.accept(request, now);
  if (reply.kind !== 'accepted') throw new Error(`the write is ${reply.kind}`);
  return reply.stamp.acceptTime;
}

/** Replica `a` compacts a write, writes while its clock is ahead by each of the spans in turn, and corrects the clock. */
function corrected(aheadMs: readonly number[]) {
  const storage = new MemoryStorage(kvOperationCodec);
  const open = (incarnation: number): KvReplica => {
    const origin = originOf('a' as ReplicaId, incarnation);
    return new Replica({ origin, terms: { ...TERMS, ...HYBRID }, machine: kvMachine, storage, maxDriftMs: 60_000 });
  };
  const [a, b] = [open(1), replicaOf('b', HYBRID, 60_000)];
  introduce([a, b]);
  const compacted = accepted(a, put('c', 1, 'first', 'x'), NOW);
  exchange([a, b], NOW);
  settle([a, b], NOW + 10_000);
  expect(a.logSize).toBe(0);
  const wrong = aheadMs.map((ms, i) => accepted(a, put('c', 2 + i, `k${i}`, 'x'), NOW + ms));
  const now = NOW + 20_000;
  expect(tryPull(a, b, now).kind).toBe('renew');
  a.leave(now);
  return { replica: open(2), compacted, wrong, now };
}

describe('a replica that has corrected its clock', () => {
  test('serves the sessions of that clock, and refuses those of another wrong clock', () => {
    const { replica, wrong, now } = corrected([2 * YEAR]);
    expect(replica.accept(put('c', 9, 'k', 'y', wrong[0]), now).kind).toBe('accepted');
    const other = accepted(replicaOf('e', HYBRID), put('d', 1, 'k', 'x'), NOW + YEAR);
    expect(replica.accept(put('d', 2, 'k', 'y', other), now)).toMatchObject({ code: 'ERR_CLOCK_DRIFT' });
  });

  test('orders the later writes of a session of that clock after its reads again', () => {
    const { replica, wrong, now } = corrected([2 * YEAR]);
    const session = new Session('s');
    const write = () => {
      const request = session.write('k', { kind: 'delete' });
      const { stamp } = replica.accept(request, now);
      session.stamped(request, stamp);
      return stamp.acceptTime;
    };
    session.found('old', { origin: replica.origin, acceptTime: wrong[0] });
    const ahead = write() + 100_000;
    session.found('k', { origin: 'e#1', acceptTime: ahead });
    expect(write()).toBeGreaterThan(ahead);
  });

  test('shifts no write before one of its own that is compacted, although the clock has jumped twice', () => {
    const { replica, compacted } = corrected([YEAR, 2 * YEAR]);
    expect([...replica.log(null)].map(({ acceptTime }) => acceptTime > compacted)).toEqual([true, true]);
  });
});

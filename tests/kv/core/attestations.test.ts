import { describe, expect, test } from 'vitest';
import {
  clusterOf,
  homeOf,
  type KvReplica,
  LIMITS,
  NO_WINDOW,
  openOver,
  pull,
  put,
  serve,
  tryPull,
} from './replicas.js';

/** Writes this many keys of its own. */
function write(replica: KvReplica, count: number): void {
  for (let i = 1; i <= count; i++) replica.accept(put(`of ${replica.id}`, i, `${replica.id}${i}`, 'x'), 0);
}

describe("a member's attestation", () => {
  test('counts for a peer only once the peer holds everything that the member claims', () => {
    const [a, b] = clusterOf(['a', 'b']) as [KvReplica, KvReplica];
    write(a, 2);
    write(b, 10);
    tryPull(a, b);
    const request = b.nextPull(a.id, { ...LIMITS, writesMax: 1, report: true });
    const outcome = b.integrate(a.id, request, serve(a, request), 0);
    expect(outcome).toMatchObject({ kind: 'integrated', more: true });
    b.compact(0);
    expect([b.status.stable, b.status.base]).toEqual([0, 0]);
    expect(tryPull(b, a)).toMatchObject({ kind: 'integrated' });
    expect(b.status.logSize).toBe(12);
  });

  test('still binds the member after it is reopened', () => {
    const { storage, replica: a } = homeOf('a', NO_WINDOW);
    const [b] = clusterOf(['b']) as [KvReplica];
    b.accept(put('x', 1, 'k', 'v', 99), 0);
    // It advances past the requester's clock, and attests that.
    const batch = serve(a, b.nextPull(a.id, { ...LIMITS, report: true }));
    const clock = batch.report?.attestations.find(({ origin }) => origin === a.origin)?.clock ?? 0;
    expect(clock).toBeGreaterThanOrEqual(100);
    const again = openOver(storage, 'a', NO_WINDOW);
    const reply = again.accept(put('y', 1, 'k', 'w'), 0);
    expect(reply.kind === 'accepted' ? reply.stamp.acceptTime : 0).toBeGreaterThan(clock);
  });

  test('does not cover writes that the member has not received, however far its clock has advanced', () => {
    const [a, b, c] = clusterOf(['a', 'b', 'c']) as [KvReplica, KvReplica, KvReplica];
    write(a, 1);
    for (const other of [b, c]) {
      write(other, 5);
      tryPull(a, other);
    }
    a.compact(0);
    expect([a.status.stable, a.status.base, a.status.logSize]).toEqual([0, 0, 11]);
    pull(b, a);
    expect(b.status.logSize).toBe(11);
  });
});

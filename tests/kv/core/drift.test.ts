import { beforeEach, describe, expect, test } from 'vitest';
import { originOf, type ReplicaId } from '../../../src/base/ids.js';
import type { DeferredPull, Integrated } from '../../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { get, type KvReplica, LIMITS, log, put, replicaOf, serve, TERMS } from './replicas.js';
import { DAY, HOUR, increment, MINUTE, Sites } from './sites.js';

const HYBRID = { ...TERMS, clock: 'hybrid' } as const;
const MAX_DRIFT_MS = 1_000;
const NOW = 1_000_000;
const TICKS_PER_MS = 2048;

/** `to` pulls from `from` until it ends, one way or the other, at the wall-clock time `now` of both. */
function pullAt(now: number, to: KvReplica, from: KvReplica, limits = LIMITS): Integrated | DeferredPull {
  for (;;) {
    const request = to.nextPull(from.id, limits);
    const outcome = to.integrate(from.id, request, serve(from, request, now), now);
    if (outcome.kind === 'refused' || outcome.kind === 'renew') throw new Error(outcome.message);
    if (outcome.kind === 'deferred' || !outcome.more) return outcome;
  }
}

/** The accept time of a new write. */
function stampAt(now: number, replica: KvReplica, after = 0): number {
  const reply = replica.accept(put('probe', replica.status.logSize + 1, 'probe', 'x', after), now);
  if (reply.kind !== 'accepted') throw new Error(`not accepted: ${JSON.stringify(reply)}`);
  return reply.stamp.acceptTime;
}

describe('a write beyond an explicit drift limit', () => {
  let right: KvReplica;
  let fast: KvReplica;
  let third: KvReplica;
  beforeEach(() => {
    [right, fast, third] = ['right', 'fast', 'third'].map((id) => replicaOf(id, HYBRID, MAX_DRIFT_MS)) as [
      KvReplica,
      KvReplica,
      KvReplica,
    ];
    fast.accept(put('c', 1, 'before', 'good'), NOW);
    // Its clock jumps.
    fast.accept(put('c', 2, 'ahead', 'early'), NOW + 10_000);
  });

  test('is deferred with the whole pull, so that nothing is shown that is not passed on', () => {
    expect(pullAt(NOW, right, fast)).toEqual({ kind: 'deferred', origin: fast.origin, aheadMs: 10_000 });
    expect([get(right, 'before'), get(right, 'ahead')]).toEqual(['absent', 'absent']);
    expect(right.seen().get(fast.origin)).toBe(0);
  });

  test('does not drag the clock', () => {
    pullAt(NOW, right, fast);
    expect(stampAt(NOW, right)).toBeLessThan((NOW + 1) * TICKS_PER_MS);
  });

  test('arrives automatically once time has caught up, and nothing is lost', () => {
    for (const now of [NOW, NOW + 5_000, NOW + 8_999])
      expect(pullAt(now, right, fast)).toMatchObject({ kind: 'deferred' });
    expect(pullAt(NOW + 9_000, right, fast)).toMatchObject({ kind: 'integrated', more: false });
    expect(get(right, 'ahead')).toBe('early');
    expect(log(right)).toEqual(log(fast));
    expect(right.seen().equals(fast.seen())).toBe(true);
  });

  test('does not keep other transfers waiting', () => {
    third.accept(put('d', 1, 'k', 'x'), NOW);
    pullAt(NOW, right, fast);
    expect(pullAt(NOW, right, third)).toMatchObject({ kind: 'integrated' });
    expect(right.seen().covers(third.origin, 1)).toBe(true);
  });

  test('does not let the previous write to its key be claimed in its place', () => {
    // The good one was replaced by the one ahead before anybody else had it.
    const [author, reader] = [replicaOf('author', HYBRID, MAX_DRIFT_MS), replicaOf('reader', HYBRID, MAX_DRIFT_MS)];
    author.accept(put('c', 1, 'k', 'old'), NOW);
    pullAt(NOW, third, author);
    const held = third.seen();
    author.accept(put('c', 2, 'k', 'new'), NOW + 10_000);
    expect(pullAt(NOW, reader, author)).toMatchObject({ kind: 'deferred' });
    expect([get(third, 'k', held), get(reader, 'k', held)]).toEqual(['old', 'missing']);
  });

  test("does not drag the clock through a requester's vector", () => {
    serve(right, fast.nextPull(right.id, LIMITS), NOW);
    expect(stampAt(NOW, right)).toBeLessThan((NOW + 1) * TICKS_PER_MS);
  });

  test('is not claimed by a vector alone', () => {
    const ghost = originOf('ghost' as ReplicaId, 1);
    const request = right.nextPull(fast.id, LIMITS);
    const seen = new VersionVector([[ghost, (NOW + 60_000) * TICKS_PER_MS]]);
    const batch = { ...serve(fast, request, NOW), writes: [], seen, more: false };
    expect(right.integrate(fast.id, request, batch, NOW)).toEqual({ kind: 'deferred', origin: ghost, aheadMs: 60_000 });
    expect(right.seen().has(ghost)).toBe(false);
  });

  test('is accepted by a replica that allows the drift, and by one with a counter clock', () => {
    const open = replicaOf('open', HYBRID, null);
    expect(pullAt(NOW, open, fast)).toMatchObject({ kind: 'integrated' });
    const [a, b] = [replicaOf('a', TERMS, MAX_DRIFT_MS), replicaOf('b', TERMS, MAX_DRIFT_MS)];
    a.accept(put('c', 1, 'k', 'x', 1e15), NOW);
    expect(pullAt(NOW, b, a)).toMatchObject({ kind: 'integrated' });
  });
});

describe('a session beyond an explicit drift limit', () => {
  test('cannot write, except where the clock is that far already', () => {
    const [right, fast] = [replicaOf('right', HYBRID, MAX_DRIFT_MS), replicaOf('fast', HYBRID, MAX_DRIFT_MS)];
    const after = stampAt(NOW + 10_000, fast);
    expect(right.accept(put('c', 1, 'k', 'x', after), NOW)).toMatchObject({ kind: 'refused', code: 'ERR_CLOCK_DRIFT' });
    expect(stampAt(NOW, right)).toBeLessThan((NOW + 1) * TICKS_PER_MS);
    // The fast replica's wall clock was corrected; its stamps remain.
    expect(stampAt(NOW, fast, after)).toBe(after + 1);
    expect(stampAt(NOW + 9_000, right, after)).toBe(after + 1);
  });

  test('can write at the replica that gave it the time, although that clock has advanced since its last write', () => {
    let passedMs = 0;
    const fast = replicaOf('fast', HYBRID, MAX_DRIFT_MS, () => passedMs);
    const last = stampAt(NOW + 10_000, fast);
    passedMs = 500;
    const after = fast.reading(NOW + passedMs);
    expect(after).toBeGreaterThan(last);
    expect(stampAt(NOW + passedMs, fast, after)).toBe(after + 1);
  });

  test('may be ahead by the allowed drift', () => {
    const right = replicaOf('right', HYBRID, MAX_DRIFT_MS);
    const after = (NOW + MAX_DRIFT_MS) * TICKS_PER_MS;
    expect(stampAt(NOW, right, after)).toBe(after + 1);
  });
});

describe('by default', () => {
  const request = (after: number) => ({ ...put('app', after % 1e9, 'k', 'x', after), client: `app ${after}` });

  /** An office, and a restricted till that has sold with this error of its clock. */
  function sold(skewMs: number) {
    const sites = Sites.today();
    sites.restricted.add('till');
    const [office, till] = sites.cluster('office', 'till');
    till.boot(skewMs);
    till.write('sold', increment(1));
    return { sites, office, till };
  }

  test.each([DAY, -DAY])('a restricted replica syncs with an error of %i ms', (skewMs) => {
    const { sites, office, till } = sold(skewMs);
    office.write('sold', increment(10));
    sites.exchange(office, till);
    expect([office.get('sold'), till.get('sold')]).toEqual(['11', '11']);
  });

  test('a restricted replica is refused whole beyond 26 hours, until the time has come', () => {
    const { sites, office, till } = sold(27 * HOUR);
    till.pull(office);
    expect(office.pull(till)).toMatchObject({ kind: 'deferred', origin: 'till#1' });
    expect([office.get('sold'), office.leadHours]).toEqual(['absent', 0]);
    sites.now += HOUR + MINUTE;
    office.pull(till);
    expect(office.get('sold')).toBe('1');
  });

  test('a session is refused beyond 26 hours', () => {
    const [office] = Sites.today().cluster('office');
    const ahead = (ms: number) => office.replica.accept(request((office.now + ms) * TICKS_PER_MS), office.now);
    expect(ahead(26 * HOUR + MINUTE)).toMatchObject({ code: 'ERR_CLOCK_DRIFT' });
    expect(ahead(26 * HOUR - MINUTE).kind).toBe('accepted');
  });

  test('an unrestricted peer is refused only for stamps from 2090 on, which no clock that is set gives', () => {
    const [office, faulty] = Sites.today().cluster('office', 'faulty');
    const pullWith = (year: number) => {
      const request = office.replica.nextPull(faulty.replica.id, LIMITS);
      const seen = new VersionVector([['ghost#1', Date.UTC(year, 0, 2) * TICKS_PER_MS]]);
      const batch = { ...serve(faulty.replica, request, faulty.now), seen };
      return office.replica.integrate(faulty.replica.id, request, batch, office.now).kind;
    };
    expect([pullWith(2090), pullWith(2089)]).toEqual(['deferred', 'integrated']);
  });

  describe('in a cluster whose accept time is a month ahead', () => {
    function ahead() {
      const { sites, office, till } = sold(0);
      office.boot(30 * DAY);
      office.write('sold', increment(10));
      office.skewMs = 0;
      sites.exchange(office, till);
      return { sites, office, till };
    }

    test('a restricted replica continues to sync', () => {
      const { sites, office, till } = ahead();
      for (const ms of [1_000, HOUR, DAY]) {
        sites.now += ms;
        till.write('sold', increment(100));
        expect(office.pull(till).kind).toBe('integrated');
      }
      expect(office.get('sold')).toBe('311');
    });

    test('a session advances it by at most a minute in each minute', () => {
      const { sites, office } = ahead();
      const push = (ms: number) =>
        office.replica.accept(request(office.replica.reading(office.now) + ms * TICKS_PER_MS), office.now).kind;
      expect([push(61_000), push(40_000), push(40_000)]).toEqual(['refused', 'accepted', 'refused']);
      sites.now += MINUTE;
      expect([push(70_000), push(20_000)]).toEqual(['accepted', 'refused']);
    });
  });
});

import { beforeEach, describe, expect, test } from 'vitest';
import { pullAhead, substitutesFor } from '../../../src/kv/core/anti-entropy/pull-ahead.js';
import type { Integrated, PullRequest } from '../../../src/kv/core/messages/messages.js';
import { clusterOf, type KvReplica, LIMITS, NO_WINDOW, put, replicaOf, serve, settle, store } from './replicas.js';

const FEW = { ...LIMITS, writesMax: 2 };

describe('the next pull request, computed before the batch is integrated,', () => {
  let from: KvReplica;
  let to: KvReplica;
  beforeEach(() => {
    [from, to] = ['from', 'to'].map((id) => replicaOf(id)) as [KvReplica, KvReplica];
    for (let i = 1; i <= 5; i++) from.accept(put('c', i, `k${i}`, 'v'), 0);
  });

  test('equals the one computed afterwards', () => {
    const request = to.nextPull(from.id, FEW);
    const batch = serve(from, request);
    const ahead = pullAhead(request, batch) as PullRequest;
    expect(substitutesFor(ahead, to.nextPull(from.id, FEW))).toBe(false);
    to.integrate(from.id, request, batch, 0);
    const next = to.nextPull(from.id, FEW);
    expect(substitutesFor(ahead, next)).toBe(true);
    expect([`${ahead.resume?.received}`, `${ahead.resume?.target}`]).toEqual([
      `${next.resume?.received}`,
      `${next.resume?.target}`,
    ]);
  });

  test('claims nothing that is not yet durable', () => {
    const request = to.nextPull(from.id, FEW);
    to.accept(put('d', 1, 'own', 'v'), 0);
    expect(pullAhead(request, serve(from, request))?.seen.get(to.origin)).toBe(0);
  });

  test('fetches everything, despite local and remote writes in between', () => {
    let request = to.nextPull(from.id, FEW);
    let batch = serve(from, request);
    for (let i = 1; ; i++) {
      const ahead = pullAhead(request, batch);
      const early = ahead === null ? null : serve(from, ahead);
      from.accept(put('c', 5 + i, `new${i}`, 'v'), 0);
      if (i < 4) to.accept(put('d', i, `own${i}`, 'v'), 0);
      const outcome = to.integrate(from.id, request, batch, 0);
      expect(outcome.kind).toBe('integrated');
      if (ahead === null || early === null) break;
      expect(substitutesFor(ahead, to.nextPull(from.id, FEW))).toBe(true);
      [request, batch] = [ahead, early];
    }
    expect(to.seen().equals(batch.seen) || to.seen().dominates(batch.seen)).toBe(true);
    expect(store(to).filter((entry) => entry.startsWith('k'))).toHaveLength(5);
  });

  test('is discarded if the transfer was abandoned meanwhile', () => {
    const request = to.nextPull(from.id, FEW);
    const batch = serve(from, request);
    const ahead = pullAhead(request, batch) as PullRequest;
    to.integrate(from.id, request, batch, 0);
    to.leave(0);
    expect(substitutesFor(ahead, to.nextPull(from.id, FEW))).toBe(false);
  });

  test('continues a snapshot page by page, and then the log after it', () => {
    const [a, b] = clusterOf(['a', 'b']) as [KvReplica, KvReplica];
    for (let i = 1; i <= 5; i++) a.accept(put('c', i, `k${i}`, 'v'), 0);
    settle([a, b]);
    a.accept(put('c', 6, 'k6', 'v'), 0);
    const newcomer = replicaOf('new', NO_WINDOW);
    let ahead: PullRequest | null = null;
    const used: boolean[] = [];
    for (let more = true; more;) {
      const next = newcomer.nextPull(a.id, FEW);
      const isUsed = ahead !== null && substitutesFor(ahead, next);
      const request: PullRequest = isUsed && ahead !== null ? ahead : next;
      const batch = serve(a, request);
      used.push(isUsed);
      ahead = pullAhead(request, batch);
      more = (newcomer.integrate(a.id, request, batch, 0) as Integrated).more;
    }
    // After the last page it must say what it has.
    expect(used).toEqual([false, true, true, false]);
    expect(store(newcomer)).toEqual(store(a));
  });

  test('is absent if there is no next batch, or the batch is invalid', () => {
    const request = to.nextPull(from.id, LIMITS);
    const whole = serve(from, request);
    expect(pullAhead(request, whole)).toBe(null);
    const forged = { ...whole, more: true, seen: to.seen() };
    expect(pullAhead(request, forged)).toBe(null);
  });
});

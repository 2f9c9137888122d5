import { beforeEach, describe, expect, test } from 'vitest';
import { clusterOf, exchange, fold, type KvReplica, LIMITS, log, pull, put, replicaOf, serve } from './replicas.js';

/*
 * An operation that two replicas accepted takes effect at its lowest stamp. Once that is compacted, the duplicate
 * leaves the log too. A replica that receives the snapshot must reach the same state, whatever it got from peers that
 * have yet to compact.
 */

const TERMS = { retryWindowMs: 200 } as const;

describe('a duplicate of a write that is compacted elsewhere', () => {
  let a: KvReplica;
  let b: KvReplica;
  let newcomer: KvReplica;
  beforeEach(() => {
    [a, b] = clusterOf(['a', 'b'], TERMS) as [KvReplica, KvReplica];
    a.accept(put('x', 1, 'k', 'v'), 0);
    b.accept(put('x', 1, 'k', 'v', 149), 0);
    b.accept(put('y', 1, 'other', 'w'), 0);
    a.accept(put('z', 1, 'late', 'w', 420), 0);
    exchange([a, b]);
    fold(a);
    expect([a.status.base, b.status.base]).toEqual([expect.toSatisfy((base) => base > 1 && base < 150), 0]);
    expect(log(a)).not.toContain('150@b#1 k');
    expect(log(b)).toEqual(['1@a#1 k', '150@b#1 k', '151@b#1 other', '421@a#1 late']);
    newcomer = replicaOf('n', TERMS);
  });

  /** The new replica's state once all have compacted as far as they can. */
  const end = (): unknown => {
    for (let round = 0; round < 3; round++) exchange([a, b, newcomer]);
    return newcomer.read({ key: 'k', needs: null }, 0);
  };

  test('from an interrupted transfer is dropped when the snapshot arrives', () => {
    // So that the transfer cannot resume at a.
    b.accept(put('y', 2, 'new', 'w'), 0);
    const request = newcomer.nextPull(b.id, { ...LIMITS, writesMax: 2 });
    expect(newcomer.integrate(b.id, request, serve(b, request), 0)).toMatchObject({ more: true });
    newcomer.interrupted(b.id);
    expect(log(newcomer)).toEqual(['1@a#1 k', '150@b#1 k']);
    pull(newcomer, a);
    expect(newcomer.read({ key: 'k', needs: null }, 0)).toEqual(a.read({ key: 'k', needs: null }, 0));
    expect(end()).toEqual(a.read({ key: 'k', needs: null }, 0));
  });

  test('counts once if it comes from a peer that has yet to compact the original, while that is staged', () => {
    for (let more = true; more;) {
      const request = newcomer.nextPull(a.id, LIMITS);
      const batch = serve(a, request);
      if (batch.store === null) break;
      const outcome = newcomer.integrate(a.id, request, batch, 0);
      more = outcome.kind === 'integrated' && outcome.more;
    }
    newcomer.interrupted(a.id);
    expect(newcomer.status.staged).toHaveLength(1);
    pull(newcomer, b);
    pull(newcomer, a);
    expect(newcomer.read({ key: 'k', needs: null }, 0)).toEqual(a.read({ key: 'k', needs: null }, 0));
    expect(end()).toEqual(a.read({ key: 'k', needs: null }, 0));
  });
});

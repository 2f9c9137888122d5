import { beforeEach, describe, expect, test } from 'vitest';
import { originOf, type ReplicaId } from '../../../src/base/ids.js';
import type { PullRequest } from '../../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import {
  conflictsOf,
  EAGER,
  exchange,
  fold,
  get,
  type Home,
  homeOf,
  introduce,
  type KvReplica,
  LIMITS,
  log,
  meetUp,
  openOver,
  pull,
  put,
  remove,
  renew,
  replicaOf,
  serve,
  settle,
  store,
  TERMS,
  tryPull,
} from './replicas.js';

/** Writes older than a second are compacted once all members hold them. */
const SHORT_WINDOW = { clock: 'hybrid', retryWindowMs: 1_000 } as const;
const NOW = 1_000_000;
/** The time at which all earlier writes may be compacted. */
const LATER = NOW + 20_000;

/** Everything that the members hold is compacted. */
function foldedCluster(ids: readonly string[]): Home[] {
  const homes = ids.map((id) => homeOf(id, SHORT_WINDOW));
  const replicas = homes.map(({ replica }) => replica);
  introduce(replicas);
  replicas[0]?.accept(put('founder', 1, 'old', 'of the cluster'), NOW);
  exchange(replicas, NOW);
  settle(replicas, LATER);
  expect(replicas.map(({ status }) => status.logSize)).toEqual(ids.map(() => 0));
  return homes;
}

function pullNow(to: KvReplica, from: KvReplica): void {
  pull(to, from, LIMITS, NOW);
}

function expectEqual(homes: readonly Home[]): void {
  const [first] = homes as readonly [Home];
  for (const { replica } of homes) {
    expect(store(replica)).toEqual(store(first.replica));
    expect(log(replica)).toEqual(log(first.replica));
    expect(`${replica.seen()}`).toBe(`${first.replica.seen()}`);
  }
}

describe('a member that is retired', () => {
  let a: Home;
  let b: Home;
  let c: Home;
  beforeEach(() => {
    [a, b, c] = ['a', 'b', 'c'].map((id) => homeOf(id, SHORT_WINDOW)) as [Home, Home, Home];
    introduce([a, b, c].map(({ replica }) => replica));
    a.replica.accept(put('x', 1, 'k', 'v'), NOW);
    exchange([a.replica, b.replica, c.replica], NOW);
    a.replica.accept(put('x', 2, 'k', 'w'), NOW);
  });

  test('is no longer waited for by any member that learns of it indirectly', () => {
    // While time stands still, all attest the same clock, and nothing tells which of them is absent.
    for (const { replica } of [a, b]) tryPull(replica, c.replica, NOW + 1);
    settle([a.replica, b.replica], LATER);
    expect([a.replica.status.logSize, a.replica.membership.waitsFor()]).toEqual([1, [c.replica.origin]]);
    expect(a.replica.retire(c.replica.id)).toBeNull();
    const d = replicaOf('d', SHORT_WINDOW);
    settle([a.replica, b.replica], LATER);
    tryPull(d, b.replica, LATER);
    expect([a.replica, b.replica, d].map(({ membership }) => membership.retired)).toEqual([['c#1'], ['c#1'], ['c#1']]);
    // The new replica has taken the snapshot, which pauses compaction for a minute.
    settle([a.replica, b.replica, d], LATER + 60_000);
    expect([a.replica, b.replica, d].map(({ status }) => status.logSize)).toEqual([0, 0, 0]);
    expect(store(d)).toEqual(['k=w']);
  });

  test('stays retired when a replica that learned of it is reopened', () => {
    a.replica.retire(c.replica.id);
    a.replica = openOver(a.storage, 'a', SHORT_WINDOW, { life: 1 });
    expect(a.replica.membership.retired).toEqual(['c#1']);
  });

  test('is refused, but its writes are accepted', () => {
    a.replica.retire(c.replica.id);
    const request = c.replica.nextPull(a.replica.id, LIMITS);
    expect(a.replica.serve(request, NOW)).toMatchObject({ kind: 'refused', code: 'ERR_RETIRED' });
    c.replica.accept(put('y', 1, 'mine', 'v'), NOW);
    const news = c.replica.nextNews(a.replica.id, new VersionVector());
    if (news === null) throw new Error('there is news');
    expect(a.replica.refusalOf(news)).toMatchObject({ kind: 'refused', code: 'ERR_RETIRED' });
    expect(tryPull(a.replica, c.replica, LATER)).toMatchObject({ kind: 'integrated' });
    expect(a.replica.status.members).not.toContain(c.replica.origin);
    expect(get(a.replica, 'mine')).toBe('v');
  });

  test.each([
    [2, 'absent'],
    [3, 'v'],
  ])('has its bundle of edition %i refused only if it may have resubmitted the writes', (edition, shown) => {
    a.replica.retire(c.replica.id);
    c.replica.accept(put('y', 1, 'mine', 'v'), NOW);
    const request = a.replica.nextPull(c.replica.id, LIMITS);
    a.replica.integrate(c.replica.id, request, { ...serve(c.replica, request, NOW), edition }, NOW, null);
    expect(get(a.replica, 'mine')).toBe(shown);
  });

  test('cannot be the replica that is asked, or an unknown one', () => {
    expect(a.replica.retire(a.replica.id)).toMatchObject({ kind: 'refused', code: 'ERR_IDENTITY' });
    expect(a.replica.retire('z' as ReplicaId)).toMatchObject({ kind: 'refused', code: 'ERR_UNKNOWN_ID' });
    expect(a.replica.membership.retired).toEqual([]);
  });

  for (const folded of [false, true]) {
    describe(`and returns when the others have ${folded ? 'compacted everything' : 'everything in their logs'}`, () => {
      const retireAndGoOn = (): void => {
        a.replica.retire(c.replica.id);
        exchange([a.replica, b.replica], NOW);
        if (folded) settle([a.replica, b.replica], LATER);
      };

      test('takes another incarnation, and its writes keep their stamps', () => {
        c.replica.accept(put('y', 1, 'own', '1'), NOW);
        c.replica.accept(put('y', 2, 'own', '2'), NOW);
        c.replica.accept(put('z', 1, 'other', '3'), NOW);
        c.replica.accept(remove('z', 2, 'k'), NOW);
        retireAndGoOn();
        expect(tryPull(c.replica, a.replica, LATER)).toMatchObject({ kind: 'refused', code: 'ERR_RETIRED' });
        renew(c);
        expect(c.replica.origin).toBe('c#2');
        // Nothing is compacted yet, so every write is still visible.
        for (const to of [c, a, b, c]) for (const from of [a, c]) if (to !== from) pullNow(to.replica, from.replica);
        for (const { replica } of [a, c]) expect(store(replica)).toEqual(['other=3', 'own=2']);
        const own = log(a.replica).filter((line) => line.includes('@c#'));
        expect(own.map((line) => line.split('@')[1]).sort()).toEqual(['c#1 k', 'c#1 other', 'c#1 own']);
        meetUp([a, b, c], LATER);
        expectEqual([a, b, c]);
        expect([a.replica.status.logSize, store(b.replica)]).toEqual([0, ['other=3', 'own=2']]);
      });

      test('keeps a write that one of the others had received', () => {
        c.replica.accept(put('y', 1, 'shared', '1'), NOW);
        pullNow(b.replica, c.replica);
        c.replica.accept(put('y', 2, 'own', '2'), NOW);
        retireAndGoOn();
        meetUp([a, b, c], LATER);
        expectEqual([a, b, c]);
        expect(store(a.replica)).toEqual(['k=w', 'own=2', 'shared=1']);
        const reply = a.replica.read({ key: 'shared', needs: null }, 0);
        expect(reply).toMatchObject({ kind: 'found', stamp: { origin: 'c#1' } });
      });

      test('does not bring back what its client has overwritten elsewhere', () => {
        const reply = c.replica.accept(put('y', 1, 'moved', 'old'), NOW);
        const after = reply.kind === 'accepted' ? reply.stamp.acceptTime : 0;
        a.replica.accept(put('y', 2, 'moved', 'new', after), NOW);
        a.replica.retire(c.replica.id);
        settle([a.replica, b.replica], LATER);
        meetUp([a, b, c], LATER);
        expectEqual([a, b, c]);
        expect(get(c.replica, 'moved')).toBe('new');
      });

      test('may be retired again, and return again', () => {
        retireAndGoOn();
        meetUp([a, b, c], LATER);
        expect(c.replica.origin).toBe('c#2');
        c.replica.accept(put('y', 1, 'own', 'of the second'), NOW);
        expect(a.replica.retire(c.replica.id)).toBeNull();
        settle([a.replica, b.replica], LATER);
        meetUp([a, b, c], LATER);
        expect(c.replica.origin).toBe('c#3');
        expectEqual([a, b, c]);
        expect(get(a.replica, 'own')).toBe('of the second');
      });
    });
  }

  test('and returns to the last member, which still lacks the tail of its snapshot, blocks neither of them', () => {
    const [one, late] = ['one', 'late'].map((id) => homeOf(id, SHORT_WINDOW, EAGER)) as [Home, Home];
    one.replica.accept(put('x', 1, 'k', 'v'), NOW);
    fold(one.replica, LATER);
    late.replica.meet(one.replica.origin);
    const request = late.replica.nextPull(one.replica.id, LIMITS);
    late.replica.integrate(one.replica.id, request, serve(one.replica, request, LATER), LATER);
    late.replica.interrupted(one.replica.id);
    expect([late.replica.status.staged.length, late.replica.seen().get(one.replica.origin)]).toEqual([1, 0]);
    late.replica.accept(put('y', 1, 'l', 'w'), LATER);
    expect(late.replica.retire(one.replica.id)).toBeNull();
    meetUp([one, late], LATER);
    expectEqual([one, late]);
    expect(store(one.replica)).toEqual(['k=v', 'l=w']);
  });

  test('reports that it has left, even if it is reopened before it has a new incarnation', () => {
    expect(c.replica.incarnation.hasLeft).toBe(false);
    c.replica.leave(0);
    expect(c.replica.incarnation.hasLeft).toBe(true);
    expect(openOver(c.storage, 'c', SHORT_WINDOW).incarnation.hasLeft).toBe(true);
    expect(openOver(c.storage, 'c', SHORT_WINDOW, { incarnation: 2 }).incarnation.hasLeft).toBe(false);
  });
});

describe('a replica that wrote alone', () => {
  test('joins a cluster that has compacted beyond its writes, and loses none', () => {
    const [a, b] = foldedCluster(['a', 'b']) as [Home, Home];
    const loner = homeOf('loner', SHORT_WINDOW);
    for (let i = 1; i <= 5; i++) loner.replica.accept(put('y', i, `own${i}`, `v${i}`), NOW);
    loner.replica.accept(put('y', 6, 'old', 'of the loner'), NOW);
    meetUp([a, b, loner], LATER);
    expectEqual([a, b, loner]);
    expect([loner.replica.origin, a.replica.origin, b.replica.origin]).toEqual(['loner#1', 'a#1', 'b#1']);
    expect(store(a.replica)).toEqual(['old=of the loner', 'own1=v1', 'own2=v2', 'own3=v3', 'own4=v4', 'own5=v5']);
    expect(a.replica.status.logSize).toBe(0);
  });

  test('replicates its delete of a key to another replica that wrote alone', () => {
    const [a, b] = ['a', 'b'].map((id) => homeOf(id, SHORT_WINDOW)) as [Home, Home];
    a.replica.accept(put('x', 1, 'k', 'v'), NOW);
    pullNow(b.replica, a.replica);
    const apart = openOver(b.storage, 'b', SHORT_WINDOW);
    apart.accept(remove('x', 2, 'k'), NOW);
    b.replica = apart;
    meetUp([a, b], LATER);
    expectEqual([a, b]);
    expect(store(a.replica)).toEqual([]);
  });

  for (const [what, aheadMs] of [
    ['less', -1],
    ['as much', 0],
    ['more', 1],
  ] as const) {
    test(`and compacted ${what} joins a cluster that has also compacted, and nothing is lost`, () => {
      const [a, b] = foldedCluster(['a', 'b']) as [Home, Home];
      const loner = homeOf('loner', SHORT_WINDOW, EAGER);
      for (let i = 1; i <= 3; i++) loner.replica.accept(put('y', i, `own${i}`, `v${i}`), NOW);
      fold(loner.replica, LATER + aheadMs);
      expect(loner.replica.status.logSize).toBe(0);
      meetUp([a, b, loner], LATER);
      expect(store(a.replica)).toEqual(['old=of the cluster', 'own1=v1', 'own2=v2', 'own3=v3']);
      expectEqual([a, b, loner]);
    });

    test(`and compacted ${what} joins a larger cluster, and nothing is lost`, () => {
      const cluster = foldedCluster(['x', 'y', 'z']);
      const loner = homeOf('a', SHORT_WINDOW, EAGER);
      loner.replica.accept(put('q', 1, 'own', 'v'), NOW);
      fold(loner.replica, LATER + aheadMs);
      meetUp([...cluster, loner], LATER);
      expectEqual([loner, ...cluster]);
      expect(store(loner.replica)).toEqual(['old=of the cluster', 'own=v']);
    });

    test(`and compacted ${what} than another such replica: the later write wins, and the other is listed`, () => {
      const [x, y] = ['x', 'y'].map((id) => homeOf(id, SHORT_WINDOW, EAGER)) as [Home, Home];
      for (let i = 1; i <= 3; i++) {
        x.replica.accept(put('p', i, `x${i}`, `v${i}`), NOW);
        y.replica.accept(put('q', i, `y${i}`, `v${i}`), NOW);
      }
      x.replica.accept(put('p', 6, 'both', 'of x'), NOW + 1);
      y.replica.accept(put('q', 6, 'both', 'of y'), NOW);
      fold(x.replica, LATER);
      fold(y.replica, LATER + aheadMs);
      expect([x.replica.status.logSize, y.replica.status.logSize]).toEqual([0, 0]);
      meetUp([x, y], LATER);
      expectEqual([x, y]);
      expect([x.replica.origin, y.replica.origin]).toEqual(['x#1', 'y#1']);
      for (const { replica } of [x, y])
        expect(conflictsOf(replica)).toMatchObject([{ key: 'both', lost: { client: 'q' } }]);
      const each = ['x', 'y'].flatMap((id) => [1, 2, 3].map((i) => `${id}${i}=v${i}`));
      expect(store(x.replica)).toEqual(['both=of x', ...each]);
      expect(x.replica.status.logSize).toBe(0);
    });
  }

  test('is admitted unchanged by a cluster that could not have compacted beyond its writes', () => {
    const [a, loner] = ['a', 'loner'].map((id) => homeOf(id, SHORT_WINDOW)) as [Home, Home];
    a.replica.accept(put('x', 1, 'k', 'v'), NOW);
    for (let i = 1; i <= 5; i++) loner.replica.accept(put('y', i, `own${i}`, 'v'), NOW);
    meetUp([a, loner], NOW);
    expectEqual([a, loner]);
    expect(loner.replica.origin).toBe('loner#1');
  });
});

describe('an interrupted transfer', () => {
  test('blocks no join once the writes that it delivered were replaced', () => {
    const [one, other, gone] = ['one', 'other', 'gone'].map((id) => homeOf(id, SHORT_WINDOW)) as [Home, Home, Home];
    for (const [i, key] of ['k', 'l'].entries()) other.replica.accept(put('x', i + 1, key, 'old'), NOW);
    const request = one.replica.nextPull(other.replica.id, { ...LIMITS, writesMax: 1 });
    one.replica.integrate(other.replica.id, request, serve(other.replica, request, NOW), NOW);
    one.replica.interrupted(other.replica.id);
    expect(one.replica.status.hidden).toBe(1);
    one.replica.accept(put('y', 1, 'own', 'w'), LATER);
    // From here on this replica, which is not heard from again, may have compacted up to a second earlier.
    tryPull(gone.replica, one.replica, LATER);
    tryPull(one.replica, gone.replica, LATER);
    tryPull(gone.replica, one.replica, LATER);
    for (const [i, key] of ['k', 'l'].entries()) other.replica.accept(put('x', i + 3, key, 'new'), LATER);
    meetUp([other, one], LATER);
    expectEqual([one, other]);
    expect(store(one.replica)).toEqual(['k=new', 'l=new', 'own=w']);
  });
});

describe('a newer incarnation', () => {
  test('takes the place of the older one, whose process is refused', () => {
    const a = homeOf('a', SHORT_WINDOW);
    const [old, young] = [1, 2].map((incarnation) => {
      const { storage } = homeOf('c', SHORT_WINDOW);
      return openOver(storage, 'c', SHORT_WINDOW, { incarnation });
    }) as [KvReplica, KvReplica];
    introduce([a.replica, old]);
    old.accept(put('x', 1, 'k', 'v'), NOW);
    pullNow(a.replica, old);
    a.replica.meet(young.origin);
    tryPull(a.replica, young, LATER);
    expect(a.replica.serve(old.nextPull(a.replica.id, LIMITS), NOW)).toMatchObject({ code: 'ERR_IDENTITY' });
    old.accept(put('x', 2, 'k', 'w'), NOW);
    expect(tryPull(a.replica, old, NOW)).toMatchObject({ kind: 'integrated' });
    // Only the newer one is waited for, and the writes of the older one remain.
    exchange([a.replica, young], LATER);
    settle([a.replica, young], 2 * LATER);
    expect([a.replica.status.logSize, young.status.logSize]).toEqual([0, 0]);
    expect([store(a.replica), store(young)]).toEqual([['k=w'], ['k=w']]);
  });
});

describe('copy detection', () => {
  let a: KvReplica;
  let c: Home;
  beforeEach(() => {
    a = replicaOf('a');
    c = homeOf('c');
    for (let i = 1; i <= 3; i++) c.replica.accept(put('x', i, `k${i}`, 'v'), 0);
    pull(a, c.replica);
  });

  const asked = (change: Partial<PullRequest> = {}): PullRequest => ({
    ...c.replica.nextPull(a.id, LIMITS),
    ...change,
  });

  test("ignores a request that was overtaken by its sender's own writes", () => {
    const request = asked();
    c.replica.accept(put('x', 4, 'k4', 'v'), 0);
    serve(a, request);
    pull(a, c.replica);
    serve(a, request);
  });

  test('ignores an abandoned request and its successor that were both overtaken', () => {
    const [first, second] = [asked(), asked()];
    c.replica.accept(put('x', 4, 'k4', 'v'), 0);
    pull(a, c.replica);
    serve(a, first);
    serve(a, second);
  });

  test('makes a replica that sees stamps it never issued stop writing and replicating, but not reading', () => {
    // Its storage is an older one.
    const older = { replica: openOver(homeOf('c').storage, 'c', TERMS, { life: 1 }) };
    older.replica.accept(put('y', 1, 'here', 'v'), 0);
    const request = older.replica.nextPull(a.id, LIMITS);
    expect(older.replica.integrate(a.id, request, serve(a, request), 0)).toMatchObject({ code: 'ERR_FORGED_STAMPS' });
    expect(older.replica.accept(put('y', 2, 'more', 'v'), 0)).toMatchObject({ kind: 'refused', code: 'ERR_COPIED' });
    expect(get(older.replica, 'here')).toBe('v');
    const asks = a.nextPull(older.replica.id, LIMITS);
    expect(older.replica.serve(asks, 0)).toMatchObject({ kind: 'refused', code: 'ERR_FORGED_STAMPS' });
    expect(older.replica.status.logSize).toBe(1);
  });

  test('works in the replica itself even if the first revealing reply is lost', () => {
    const older = openOver(homeOf('c').storage, 'c', TERMS, { life: 1 });
    serve(a, older.nextPull(a.id, LIMITS));
    older.interrupted(a.id);
    const again = older.nextPull(a.id, LIMITS);
    expect(older.integrate(a.id, again, serve(a, again), 0)).toMatchObject({ code: 'ERR_FORGED_STAMPS' });
    expect(older.accept(put('y', 1, 'k', 'v'), 0)).toMatchObject({ kind: 'refused', code: 'ERR_COPIED' });
  });

  test('lets a copy that is opened under a new incarnation be a normal member', () => {
    const copy = openOver(c.storage, 'c', TERMS, { incarnation: 2 });
    expect(copy.origin).toBe(originOf('c' as ReplicaId, 2));
    expect(copy.accept(put('y', 1, 'more', 'v'), 0)).toMatchObject({ kind: 'accepted', stamp: { acceptTime: 4 } });
    pull(a, copy);
    expect(get(a, 'more')).toBe('v');
  });
});

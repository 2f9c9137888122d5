import { describe, expect, test } from 'vitest';
import { type ClientId, type Origin, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { compactLog } from '../../../src/kv/core/compaction/compact.js';
import type { AcceptStamp } from '../../../src/kv/core/model/write.js';
import { stampOrder } from '../../../src/kv/core/model/write.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import {
  copyOf,
  exchange,
  fold,
  get,
  type Home,
  homeOf,
  introduce,
  type KvReplica,
  LIMITS,
  log,
  logOver,
  meetUp,
  openOver,
  pull,
  put,
  renew,
  serve,
  store,
  tryPull,
} from './replicas.js';

/* A replica that returns after a retirement or a restore holds writes that the others have compacted since. */

const WINDOW_MS = 1_000;
const TERMS = { clock: 'hybrid', retryWindowMs: WINDOW_MS } as const;
const NOW = 1_000_000;
const LATER = NOW + 20_000;
const REPEATED = NOW + WINDOW_MS - 100;

const INCREMENT = { ...put('x', 1, 'k', ''), operation: { kind: 'increment', by: 1 } } as const;

function three(): [Home, Home, Home] {
  const homes = ['a', 'b', 'c'].map((id) => homeOf(id, TERMS)) as [Home, Home, Home];
  introduce(homes.map(({ replica }) => replica));
  exchange(
    homes.map(({ replica }) => replica),
    NOW,
  );
  return homes;
}

function accept(replica: KvReplica, ...[request, now]: Parameters<KvReplica['accept']>): AcceptStamp {
  const reply = replica.accept(request, now);
  if (reply.kind !== 'accepted') throw new Error(JSON.stringify(reply));
  return reply.stamp;
}

/** They compact up to `stamp`, and little further. Returns the time reached. */
function foldUpTo(homes: readonly Home[], stamp: AcceptStamp): number {
  const replicas = homes.map(({ replica }) => replica);
  let now = NOW + WINDOW_MS;
  for (; replicas.some(({ status }) => status.base < stamp.acceptTime); now += 50) {
    exchange(replicas, now, 2);
    for (const replica of replicas) fold(replica, now);
  }
  return now;
}

test.each([
  ['a write', []],
  // The origin's compacted prefix then extends beyond the write itself.
  ['a write before others that are folded too', [put('z', 1, 'l', 'folded')]],
] as const)('%s that the others have overwritten does not reappear when its origin returns', (_, more) => {
  const [a, b, c] = three();
  const old = accept(c.replica, put('x', 1, 'k', 'old'), NOW);
  for (const request of more) accept(c.replica, request, NOW);
  pull(a.replica, c.replica, LIMITS, NOW);
  // Its client's next write replaces it, and another client's that one.
  const next = accept(a.replica, put('x', 2, 'k', 'next', old.acceptTime), NOW);
  const last = accept(a.replica, put('y', 1, 'k', 'last', next.acceptTime), NOW);
  a.replica.retire(c.replica.id);
  const now = foldUpTo([a, b], last);
  renew(c);
  pull(c.replica, a.replica, LIMITS, now);
  pull(a.replica, c.replica, LIMITS, now);
  for (const { replica } of [a, c]) expect(store(replica)).toEqual(['k=last', ...more.map(() => 'l=folded')]);
});

describe.each([
  ['a put', put('x', 1, 'k', '1')],
  ['an increment', INCREMENT],
] as const)('%s that was sent twice, and compacted with its duplicate', (_, request) => {
  /** A has the first copy, which `c` lacks, and both have the retry that `c` accepted. */
  function sentTwice(): { readonly homes: [Home, Home, Home]; readonly first: AcceptStamp } {
    const homes = three();
    const [a, , c] = homes;
    const first = accept(a.replica, request, NOW);
    if (request.operation.kind === 'put') accept(a.replica, put('y', 1, 'k', 'between', first.acceptTime), NOW);
    accept(c.replica, request, REPEATED);
    return { homes, first };
  }

  test('counts once with a retired replica that has only the duplicate', () => {
    const { homes, first } = sentTwice();
    const [a, b, c] = homes;
    pull(a.replica, c.replica, LIMITS, REPEATED);
    const expected = store(a.replica);
    a.replica.retire(c.replica.id);
    const now = foldUpTo([a, b], first);
    renew(c);
    pull(c.replica, a.replica, LIMITS, now);
    expect(store(c.replica)).toEqual(expected);
    meetUp(homes, now);
    for (const { replica } of homes) expect(store(replica)).toEqual(expected);
  });

  test('counts once with a replica restored from a backup that has only the duplicate', () => {
    const { homes, first } = sentTwice();
    const [a, b, c] = homes;
    const backup = copyOf(c.storage);
    const now = foldUpTo([a, b, c], first);
    const expected = store(a.replica);
    c.replica = openOver(backup, 'c', TERMS, { incarnation: 2, life: 1 });
    pull(c.replica, a.replica, LIMITS, now);
    expect(store(c.replica)).toEqual(expected);
  });

  test('counts once with a retired replica that syncs with a peer that has not compacted it', () => {
    const { homes, first } = sentTwice();
    const [a, b, c] = homes;
    pull(a.replica, c.replica, LIMITS, REPEATED);
    const expected = store(a.replica);
    a.replica.retire(c.replica.id);
    // B attests, and does not compact.
    let now = NOW + WINDOW_MS;
    for (; a.replica.status.base < first.acceptTime; now += 50) {
      exchange([a.replica, b.replica], now, 2);
      fold(a.replica, now);
    }
    renew(c);
    pull(c.replica, a.replica, LIMITS, now);
    pull(c.replica, b.replica, LIMITS, now);
    expect(store(c.replica)).toEqual(expected);
    meetUp(homes, now);
    for (const { replica } of homes) expect(store(replica)).toEqual(expected);
  });
});

test('a replica that received a snapshot continues if the equally compacted members are gone', () => {
  const homes = three();
  const [a, b, c] = homes;
  const first = accept(a.replica, INCREMENT, NOW);
  accept(b.replica, put('y', 1, 'l', 'v'), NOW);
  a.replica.retire(c.replica.id);
  let now = NOW + WINDOW_MS;
  for (; a.replica.status.base < first.acceptTime; now += 50) {
    exchange([a.replica, b.replica], now, 2);
    fold(a.replica, now);
  }
  accept(c.replica, { ...INCREMENT, client: 'z' as ClientId }, now);
  renew(c);
  const request = c.replica.nextPull(a.replica.id, LIMITS);
  c.replica.integrate(a.replica.id, request, serve(a.replica, request, now), now);
  c.replica.interrupted(a.replica.id);
  expect([a.replica.status.base > b.replica.status.base, c.replica.status.staged.length]).toEqual([true, 1]);
  pull(c.replica, b.replica, LIMITS, now);
  expect([c.replica.status.isJoining, c.replica.status.staged]).toEqual([false, []]);
  pull(b.replica, c.replica, LIMITS, now);
  for (const { replica } of [b, c]) expect(store(replica)).toEqual(['k=2', 'l=v']);
});

test('increments count once if they come in a page of one peer, and then in the log of another', () => {
  const homes = three();
  const [a, b] = homes;
  accept(a.replica, INCREMENT, NOW);
  const first = accept(a.replica, { ...INCREMENT, key: 'l', clientTime: 2 }, NOW);
  accept(a.replica, { ...INCREMENT, client: 'y' as ClientId, clientTime: 1 }, NOW);
  let now = NOW + WINDOW_MS;
  for (; a.replica.status.base < first.acceptTime; now += 50) {
    exchange(
      homes.map(({ replica }) => replica),
      now,
      2,
    );
    fold(a.replica, now);
  }
  const late = homeOf('late', TERMS);
  accept(late.replica, { ...INCREMENT, client: 'z' as ClientId }, now);
  const request = late.replica.nextPull(a.replica.id, { ...LIMITS, writesMax: 1 });
  late.replica.integrate(a.replica.id, request, serve(a.replica, request, now), now);
  late.replica.interrupted(a.replica.id);
  expect([get(late.replica, 'k'), late.replica.status.staged.length, b.replica.status.base]).toEqual(['1', 1, 0]);
  pull(late.replica, b.replica, LIMITS, now);
  expect([late.replica.status.isCatchingUp, late.replica.status.staged]).toEqual([false, []]);
  pull(b.replica, late.replica, LIMITS, now);
  for (const { replica } of [b, late]) expect(store(replica)).toEqual(['k=3', 'l=1']);
});

describe("a retired replica's writes, partly delivered by an interrupted transfer,", () => {
  /**
   * All have compacted something; `a` has one of two increments that `c` accepted since, unclaimed. Returns the current
   * time.
   */
  function cutShort(): { readonly homes: [Home, Home, Home]; readonly now: number } {
    const homes = three();
    const [a, , c] = homes;
    const now = foldUpTo(homes, accept(a.replica, put('y', 1, 'folded', ''), NOW));
    accept(c.replica, INCREMENT, now);
    accept(c.replica, { ...INCREMENT, clientTime: 2 }, now);
    const request = a.replica.nextPull(c.replica.id, { ...LIMITS, writesMax: 1 });
    expect(a.replica.integrate(c.replica.id, request, serve(c.replica, request, now), now)).toMatchObject({
      more: true,
    });
    a.replica.interrupted(c.replica.id);
    a.replica.retire(c.replica.id);
    return { homes, now };
  }

  test('count once when the replica returns', () => {
    const { homes, now } = cutShort();
    const [a, , c] = homes;
    renew(c);
    pull(c.replica, a.replica, LIMITS, now + 2 * WINDOW_MS);
    pull(a.replica, c.replica, LIMITS, now + 2 * WINDOW_MS);
    meetUp(homes, now + 4 * WINDOW_MS);
    for (const { replica } of homes) expect(get(replica, 'k')).toBe('2');
  });

  test('are claimed after a new replica has received the snapshot', () => {
    const { homes, now } = cutShort();
    const [a, b] = homes;
    const late = homeOf('late', TERMS);
    pull(late.replica, a.replica, LIMITS, now);
    meetUp([a, b, late], now);
    for (const { replica } of [a, b, late]) expect(get(replica, 'k')).toBe('1');
  });
});

test('compacted state never depends on unclaimed writes', () => {
  const retryWindow = 100;
  const rules = { machine: kvMachine, order: stampOrder('higher'), retryWindow };
  const log = logOver(rules);
  const write = { client: 'x' as ClientId, clientTime: 1, key: 'k', operation: INCREMENT.operation };
  const [member, stranger] = ['a', 'b'].map((id) => originOf(id as ReplicaId, 1)) as [Origin, Origin];
  const unclaimed = { ...write, origin: stranger, acceptTime: 50, resubmitted: true } as const;
  log.insertAllReceived([{ ...write, origin: member, acceptTime: 1 }, unclaimed]);
  log.raiseSeen(member, 1);
  for (const upTo of [1, 50]) compactLog(log, { upTo, settled: upTo, waits: () => false });
  expect(log.storage.size).toBe(1);
  log.drop(unclaimed);
  expect(log.read('k')).toMatchObject({ value: new TextEncoder().encode('1') });
});

test('a replica that returns after the retry window does not bring back what its client has overwritten elsewhere', () => {
  const [a, b, c] = ['a', 'b', 'c'].map((id) => homeOf(id, TERMS)) as [Home, Home, Home];
  introduce([a, b, c].map(({ replica }) => replica));
  exchange([a.replica, b.replica, c.replica], NOW);
  const reply = c.replica.accept(put('y', 1, 'moved', 'old'), NOW);
  const after = reply.kind === 'accepted' ? reply.stamp.acceptTime : 0;
  a.replica.accept(put('y', 2, 'moved', 'new', after), NOW);
  a.replica.retire(c.replica.id);
  expect(tryPull(c.replica, a.replica, LATER)).toMatchObject({ kind: 'refused', code: 'ERR_RETIRED' });
  renew(c);
  pull(c.replica, a.replica, LIMITS, LATER);
  pull(a.replica, c.replica, LIMITS, LATER);
  expect([a, c].map(({ replica }) => get(replica, 'moved'))).toEqual(['new', 'new']);
});

test('a replica that has left accepts nothing before its next incarnation, even after a restart', () => {
  const [a, c] = ['a', 'c'].map((id) => homeOf(id, TERMS)) as [Home, Home];
  introduce([a.replica, c.replica]);
  exchange([a.replica, c.replica], NOW);
  c.replica.accept(put('y', 1, 'of c', 'v'), NOW);
  a.replica.accept(put('x', 1, 'of a', 'w'), NOW);
  const request = c.replica.nextPull(a.replica.id, LIMITS);
  const batch = serve(a.replica, request, NOW);
  a.replica.retire(c.replica.id);
  c.replica.leave(0);
  const before = log(c.replica);
  // What was asked for before it left, and what it asks for since.
  expect(c.replica.integrate(a.replica.id, request, batch, NOW)).toMatchObject({
    kind: 'refused',
    code: 'ERR_RETIRED',
  });
  const b = homeOf('b', TERMS);
  c.replica = openOver(c.storage, 'c', TERMS, { life: 1 });
  expect(tryPull(c.replica, b.replica, LATER)).toMatchObject({ kind: 'refused', code: 'ERR_RETIRED' });
  expect(log(c.replica)).toEqual(before);
  c.replica = openOver(c.storage, 'c', TERMS, { incarnation: 2, life: 2 });
  pull(c.replica, a.replica, LIMITS, LATER);
  pull(a.replica, c.replica, LIMITS, LATER);
  for (const { replica } of [a, c]) expect(store(replica)).toEqual(['of a=w', 'of c=v']);
});

test('a replica sends old writes to a peer that does not know it', () => {
  const [a, b] = ['a', 'b'].map((id) => homeOf(id, TERMS)) as [Home, Home];
  introduce([a.replica, b.replica]);
  exchange([a.replica, b.replica], NOW);
  a.replica.accept(put('x', 1, 'of a', 'old'), NOW);
  const c = homeOf('c', TERMS);
  pull(c.replica, a.replica, LIMITS, LATER);
  tryPull(a.replica, b.replica, 2 * LATER);
  expect(tryPull(c.replica, b.replica, 2 * LATER)).toMatchObject({ kind: 'integrated' });
  pull(b.replica, c.replica, LIMITS, 2 * LATER);
  expect(log(b.replica)).toEqual(log(a.replica));
});

test('replicas of two clusters with one member in common exchange their writes', () => {
  const homes = ['vouched', 'member', 'larger', 'x', 'y'].map((id) => homeOf(id, TERMS));
  const [vouched, member, larger, x, y] = homes as [Home, Home, Home, Home, Home];
  introduce([vouched.replica, member.replica]);
  introduce([larger.replica, x.replica, y.replica]);
  larger.replica.meet(member.replica.origin);
  vouched.replica.accept(put('v', 1, 'of vouched', 'v'), NOW);
  larger.replica.accept(put('l', 1, 'of larger', 'l'), NOW);
  exchange([vouched.replica, member.replica], LATER);
  tryPull(x.replica, larger.replica, LATER);
  meetUp([vouched, larger], LATER);
  for (const { replica } of [vouched, larger]) expect(store(replica)).toEqual(['of larger=l', 'of vouched=v']);
});

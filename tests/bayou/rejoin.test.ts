import { expect, test } from 'vitest';
import { type ClientId, type Origin, originOf, type ReplicaId } from '../../src/base/ids.js';
import { foldHistory } from '../../src/bayou/key-history.js';
import { dissolveBase, resubmitMissing } from '../../src/bayou/rejoin.js';
import { stampOrder, VersionVector } from '../../src/bayou/write.js';
import { WriteLog } from '../../src/bayou/write-log.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../src/machine/kv.js';
import { MemoryStorage } from '../../src/storage/memory.js';
import {
  exchange,
  get,
  type Home,
  homeOf,
  introduce,
  LIMITS,
  log,
  meetUp,
  openOver,
  pull,
  put,
  rejoin,
  serve,
  store,
  tryPull,
} from './replicas.js';

const TERMS = { clock: 'hybrid', retryWindowMs: 1_000 } as const;
const NOW = 1_000_000;
/** When a repeat takes effect again. */
const LATER = NOW + 20_000;

test('who rejoins after the retry window does not bring back what its client has overwritten elsewhere', () => {
  const [a, b, c] = ['a', 'b', 'c'].map((id) => homeOf(id, TERMS)) as [Home, Home, Home];
  introduce([a, b, c].map(({ replica }) => replica));
  exchange([a.replica, b.replica, c.replica], NOW);
  const reply = c.replica.accept(put('y', 1, 'moved', 'old'), NOW);
  const after = reply.kind === 'accepted' ? reply.stamp.acceptTime : 0;
  a.replica.accept(put('y', 2, 'moved', 'new', after), NOW);
  a.replica.retire(c.replica.id);
  expect(tryPull(c.replica, a.replica, LATER)).toMatchObject({ kind: 'refused', code: 'ERR_RETIRED' });
  rejoin(c, a.replica);
  pull(c.replica, a.replica, LIMITS, LATER);
  pull(a.replica, c.replica, LIMITS, LATER);
  expect([a, c].map(({ replica }) => get(replica, 'moved'))).toEqual(['new', 'new']);
});

test('who has left takes nothing before it begins again, be it opened again as it was', () => {
  const [a, c] = ['a', 'c'].map((id) => homeOf(id, TERMS)) as [Home, Home];
  introduce([a.replica, c.replica]);
  exchange([a.replica, c.replica], NOW);
  c.replica.accept(put('y', 1, 'of c', 'v'), NOW);
  a.replica.accept(put('x', 1, 'of a', 'w'), NOW);
  const request = c.replica.nextPull(a.replica.id, LIMITS);
  const batch = serve(a.replica, request, NOW);
  a.replica.retire(c.replica.id);
  c.replica.leave(a.replica.id);
  const before = log(c.replica);
  // What was asked for before it left, and what it asks for since.
  expect(c.replica.integrate(a.replica.id, request, batch, NOW)).toMatchObject({
    kind: 'refused',
    code: 'ERR_RETIRED',
  });
  const b = homeOf('b', TERMS);
  c.replica = openOver(c.storage, 'c', TERMS, { life: 1 });
  expect(tryPull(c.replica, b.replica, LATER)).toMatchObject({ kind: 'refused', code: 'ERR_RETIRED' });
  expect([log(c.replica), c.replica.isBehind]).toEqual([before, true]);
  c.replica = openOver(c.storage, 'c', TERMS, { incarnation: 2, life: 2 });
  pull(c.replica, a.replica, LIMITS, LATER);
  pull(a.replica, c.replica, LIMITS, LATER);
  for (const { replica } of [a, c]) expect(store(replica)).toEqual(['of a=w', 'of c=v']);
});

test('a base store that is taken apart leaves in the log what is claimed, since nobody sends that again', () => {
  const storage = new MemoryStorage<KvOperation>(kvOperationCodec);
  const log = new WriteLog(
    storage,
    stampOrder('higher'),
    { machine: kvMachine, retryWindow: 0 },
    originOf('x' as ReplicaId, 1),
  );
  const origin = originOf('a' as ReplicaId, 1);
  for (const [key, acceptTime] of [
    ['claimed', 1],
    ['of others', 2],
  ] as const) {
    const operation: KvOperation = { kind: 'put', value: new Uint8Array([acceptTime]) };
    storage.insert({ origin, acceptTime, client: 'x' as ClientId, clientTime: acceptTime, key, operation }, 0);
    storage.settle(key, true);
  }
  log.raiseSeen(origin, 1);
  const adopted: string[] = [];
  const known = new VersionVector([[origin, 1]]);
  expect(
    dissolveBase(
      log,
      null,
      known,
      10,
      () => 0,
      ({ key }) => adopted.push(key),
    ),
  ).toBeNull();
  expect(adopted).toEqual(['of others']);
  expect(log.read('claimed')).toMatchObject({ value: new Uint8Array([1]) });
  expect([storage.base('claimed'), storage.base('of others')]).toEqual([null, null]);
});

test('what operations came to is accepted anew though the one that it is named after was: that brings back no other', () => {
  const [self, ended, operation] = ['x', 'a', 'b'].map((id) => originOf(id as ReplicaId, 1)) as [
    Origin,
    Origin,
    Origin,
  ];
  const rules = { machine: kvMachine, retryWindow: 100 };
  const log = new WriteLog(new MemoryStorage<KvOperation>(kvOperationCodec), stampOrder('higher'), rules, self);
  const name = { client: 'c' as ClientId, clientTime: 2, key: 'k', resubmitted: true } as const;
  const bytes = new TextEncoder().encode('two;');
  const value = new TextEncoder().encode('one;two;');
  log.insertReceived({ ...name, origin: ended, acceptTime: 10, operation: { kind: 'total', value } });
  log.insertReceived({ ...name, origin: operation, acceptTime: 20, operation: { kind: 'append', bytes } });
  for (const origin of [ended, operation]) log.raiseSeen(origin, 20);
  const adopted: string[] = [];
  const known = new VersionVector([[operation, 20]]);
  resubmitMissing(
    log,
    (origin) => (origin === ended ? 10 : 20),
    known,
    10,
    (writes) => adopted.push(...writes.map(({ operation }) => operation.kind)),
  );
  expect(adopted).toEqual(['total']);
});

test('what operations came to is not pruned: copies of the one that it is named after must find it', () => {
  const [a, b] = ['a', 'b'].map((id) => originOf(id as ReplicaId, 1)) as [Origin, Origin];
  const rules = { machine: kvMachine, retryWindow: 100 };
  const name = { client: 'c' as ClientId, key: 'k', resubmitted: true } as const;
  const value = new TextEncoder().encode('1');
  const total = { ...name, clientTime: 2, origin: a, acceptTime: 10, operation: { kind: 'total', value } } as const;
  const later = { ...name, clientTime: 3, origin: b, acceptTime: 20, operation: { kind: 'total', value } } as const;
  const copy = { ...name, clientTime: 2, origin: b, acceptTime: 30, operation: { kind: 'increment', by: 1 } } as const;
  for (const order of [
    [total, later, copy],
    [copy, later, total],
    [later, total, copy],
  ]) {
    const log = new WriteLog(
      new MemoryStorage<KvOperation>(kvOperationCodec),
      stampOrder('higher'),
      rules,
      originOf('x' as ReplicaId, 1),
    );
    for (const write of order) {
      log.insertReceived(write);
      log.claim(new VersionVector([[write.origin, write.acceptTime]]));
    }
    expect(log.read('k')).toMatchObject({ value });
  }
});

test('an overwritten write that was resubmitted hides no other: replicas show the same with its original copy and without', () => {
  const rules = { machine: kvMachine, retryWindow: 100 };
  const write = (acceptTime: number, client: string, clientTime: number, text: string | null) => ({
    origin: originOf('a' as ReplicaId, 1),
    acceptTime,
    client: client as ClientId,
    clientTime,
    key: 'k',
    ...(text === null
      ? ({ operation: { kind: 'delete' }, replaced: true } as const)
      : ({ operation: { kind: 'put', value: new TextEncoder().encode(text) } } as const)),
  });
  const original = write(10, 'c', 2, null);
  const rest = [
    write(20, 'd', 1, 'of another'),
    { ...write(30, 'c', 1, 'came late'), resubmitted: true } as const,
    { ...write(40, 'c', 2, null), resubmitted: true } as const,
  ];
  for (const history of [rest, [original, ...rest]]) {
    expect(foldHistory(null, history, rules)).toMatchObject({ last: { acceptTime: 30 } });
  }
});

test('a peer that does not know a replica is no reason to rejoin, if it knows the origins of its old writes', () => {
  const [a, b] = ['a', 'b'].map((id) => homeOf(id, TERMS)) as [Home, Home];
  introduce([a.replica, b.replica]);
  exchange([a.replica, b.replica], NOW);
  a.replica.accept(put('x', 1, 'of a', 'old'), NOW);
  const c = homeOf('c', TERMS);
  pull(c.replica, a.replica, LIMITS, LATER);
  // The floor of b rises past the clock of c, which is not let in by its request then.
  tryPull(a.replica, b.replica, 2 * LATER);
  expect(tryPull(c.replica, b.replica, 2 * LATER)).toMatchObject({ kind: 'integrated' });
  pull(b.replica, c.replica, LIMITS, 2 * LATER);
  expect(log(b.replica)).toEqual(log(a.replica));
});

test('the larger of two strangers rejoins if a member vouches for the other, which so does not', () => {
  const homes = ['vouched', 'member', 'larger', 'x', 'y'].map((id) => homeOf(id, TERMS));
  const [vouched, member, larger, x, y] = homes as [Home, Home, Home, Home, Home];
  introduce([vouched.replica, member.replica]);
  introduce([larger.replica, x.replica, y.replica]);
  larger.replica.meet(member.replica.origin);
  vouched.replica.accept(put('v', 1, 'of vouched', 'v'), NOW);
  larger.replica.accept(put('l', 1, 'of larger', 'l'), NOW);
  exchange([vouched.replica, member.replica], LATER);
  tryPull(x.replica, larger.replica, LATER);
  expect(tryPull(vouched.replica, larger.replica, LATER)).toMatchObject({ code: 'ERR_BEHIND' });
  expect(tryPull(larger.replica, vouched.replica, LATER)).toMatchObject({ kind: 'rejoin' });
  meetUp([vouched, larger], LATER);
  for (const { replica } of [vouched, larger]) expect(store(replica)).toEqual(['of larger=l', 'of vouched=v']);
});

import { expect, test } from 'vitest';
import {
  clusterOf,
  EAGER,
  exchange,
  fold,
  type Home,
  homeOf,
  introduce,
  type KvReplica,
  LIMITS,
  NO_WINDOW,
  openOver,
  put,
  replicaOf,
  serve,
  settle,
  store,
  tryPull,
} from './replicas.js';

const TERMS = { clock: 'hybrid', retryWindowMs: 60_000 } as const;
const NOW = 1_000_000_000;
const LATER = NOW + 3_600_000;

test('a new replica that just wrote alone has compacted nothing, and every member keeps its incarnation', () => {
  // Since one member is away, the others keep what is older than two windows in their logs.
  const [a, b] = clusterOf(['a', 'b', 'away'], TERMS) as [KvReplica, KvReplica];
  a.accept(put('x', 1, 'old', 'v'), NOW);
  tryPull(b, a, NOW);
  const newcomer = homeOf('new', TERMS, EAGER).replica;
  newcomer.accept(put('y', 1, 'fresh', 'w'), LATER);
  fold(newcomer, LATER);
  expect(newcomer.status.base).toBe(0);
  for (let round = 0; round < 3; round++) {
    for (const [to, from] of [
      [a, newcomer],
      [newcomer, a],
      [b, newcomer],
      [newcomer, b],
    ] as const) {
      expect(tryPull(to, from, LATER)).toMatchObject({ kind: 'integrated' });
    }
  }
  for (const each of [a, b, newcomer]) expect(store(each)).toEqual(['fresh=w', 'old=v']);
});

test('a new replica joins at a restarted member while another is offline and everything is compacted', () => {
  const [a, b, away] = ['a', 'b', 'away'].map((id) => homeOf(id, NO_WINDOW)) as [Home, Home, Home];
  const members = [a.replica, b.replica, away.replica];
  introduce(members);
  for (const each of members) each.accept(put(each.id, 1, `of ${each.id}`, 'v'), 0);
  settle(members);
  for (const each of members) expect([each.status.logSize, each.status.base > 0]).toEqual([0, true]);
  // The member has forgotten what it heard from the others, and has nothing left to compact that would make it ask
  // them.
  a.replica = openOver(a.storage, 'a', NO_WINDOW, { life: 1 });
  const newcomer = replicaOf('new', NO_WINDOW);
  expect(tryPull(newcomer, a.replica)).toMatchObject({ kind: 'integrated' });
  expect(newcomer.status.isBehind).toBe(false);
  expect(store(newcomer)).toEqual(['of a=v', 'of away=v', 'of b=v']);
});

test('a new replica that is partitioned after its first batch ends no incarnation, although another new replica depends on it', () => {
  const members = clusterOf(['a', 'b']);
  const [a, b] = members as [KvReplica, KvReplica];
  for (let i = 1; i < 4; i++) a.accept(put('x', i, `k${i}`, 'v'), 0);
  exchange(members);
  const { storage } = homeOf('new', NO_WINDOW);
  const newcomer = openOver(storage, 'new', NO_WINDOW, { peers: ['a', 'b'] });
  const request = newcomer.nextPull(a.id, { ...LIMITS, writesMax: 1 });
  expect(newcomer.integrate(a.id, request, serve(a, request), 0)).toMatchObject({ more: true });
  newcomer.interrupted(a.id);
  exchange([newcomer, replicaOf('other', NO_WINDOW)]);
  // It has promised to stamp nothing among the members' writes. No replica can have compacted on that promise.
  for (const member of members) expect(tryPull(member, newcomer)).toMatchObject({ kind: 'integrated' });
  expect(tryPull(newcomer, b)).toMatchObject({ kind: 'integrated' });
  expect(store(newcomer)).toEqual(['k1=v', 'k2=v', 'k3=v']);
});

import { describe, expect, test } from 'vitest';
import type { ClientId } from '../../../src/base/ids.js';
import {
  type Conflict,
  type ConflictCursor,
  type ConflictsFrom,
  type ConflictsReply,
  cursorBehindLoser,
} from '../../../src/kv/core/messages/conflict.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import type { AcceptStamp } from '../../../src/kv/core/model/write.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import { onlyLong } from '../../support/length.js';
import {
  clusterOf,
  homeOf,
  introduce,
  type KvReplica,
  LIMITS,
  NO_WINDOW,
  pull,
  put,
  remove,
  renew,
  replicaOf,
  serve,
  settle,
} from './replicas.js';

type Told = Extract<ConflictsReply<KvOperation>, { kind: 'conflicts' }>;

const START: ConflictsFrom = { kind: 'start' };

function ask(replica: KvReplica, from: ConflictsFrom, prefix = '', conflictsMax = 100): Told {
  const reply = replica.reader.conflicts({ prefix, from, needs: null, conflictsMax });
  if (reply.kind !== 'conflicts') throw new Error(reply.kind === 'refused' ? reply.code : 'ERR_DEP');
  if (from.kind === 'cursor' || from.kind === 'now') return reply;
  expect(reply).toMatchObject({ conflicts: [], more: true });
  return ask(replica, { kind: 'cursor', cursor: reply.cursor }, prefix, conflictsMax);
}

const on = (cursor: ConflictCursor): ConflictsFrom => ({ kind: 'cursor', cursor });
const now = (replica: KvReplica): ConflictCursor => ask(replica, { kind: 'now' }).cursor;

const nameOf = ({ acceptTime, origin }: AcceptStamp): string => `${acceptTime}@${origin.slice(0, -2)}`;

/** `k: 1@a ana overwritten by 2@b ben (unknown)`. */
function inWords({ key, lost, rule, winner, concurrent }: Conflict<KvOperation>): string {
  const to = winner === null ? 'nothing' : `${nameOf(winner.stamp)} ${winner.client}`;
  return `${key}: ${nameOf(lost.stamp)} ${lost.client} ${rule} ${to} (${concurrent})`;
}

/** All remaining conflicts, `conflictsMax` at a time. */
function drain(replica: KvReplica, from: ConflictsFrom, prefix = '', conflictsMax = 2) {
  const told: string[] = [];
  for (let next = from; ;) {
    const reply = ask(replica, next, prefix, conflictsMax);
    expect(reply.conflicts.length).toBeLessThanOrEqual(conflictsMax);
    told.push(...reply.conflicts.map(inWords));
    next = on(reply.cursor);
    if (!reply.more) return { told, cursor: reply.cursor };
    if (told.length > 1_000) throw new Error('it tells without end');
  }
}

const operationOf = (client: string, clientTime: number, key: string, operation: KvOperation) => ({
  ...put(client, clientTime, key, ''),
  operation,
});
const add = (client: string, clientTime: number, key = 'k') =>
  operationOf(client, clientTime, key, { kind: 'increment', by: 1 });
const claim = (client: string, key = 'k') =>
  operationOf(client, 1, key, { kind: 'putIfAbsent', value: new TextEncoder().encode(client) });

/** Replicas that know each other and exchange nothing. */
function apart(...ids: readonly string[]): KvReplica[] {
  const replicas = ids.map((id) => replicaOf(id));
  introduce(replicas);
  return replicas;
}

describe('a conflict', () => {
  test('is a write that another client overwrote, and names what overwrote it', () => {
    const [a, b] = apart('a', 'b') as [KvReplica, KvReplica];
    a.accept(put('ana', 1, 'k', 'a'), 0);
    b.accept(put('ben', 1, 'k', 'b'), 0);
    a.accept(put('ana', 2, 'l', 'a'), 0);
    b.accept(put('ben', 2, 'other', 'b'), 0);
    a.accept(remove('ana', 3, 'other'), 0);
    expect(drain(a, START).told).toEqual([]);
    pull(a, b);
    expect(drain(a, START).told).toEqual([
      'k: 1@a ana overwritten 1@b ben (yes)',
      'other: 2@b ben overwritten 3@a ana (yes)',
    ]);
    expect(drain(a, START, 'k').told).toHaveLength(1);
    expect(ask(a, START).conflicts[0]?.operation).toMatchObject({ kind: 'put' });
  });

  test('does not arise when a client overwrites its own write', () => {
    const [a, b] = apart('a', 'b') as [KvReplica, KvReplica];
    a.accept(put('ana', 1, 'k', '1'), 0);
    b.accept(put('x', 1, 'x', ''), 0);
    b.accept(add('ben', 1), 0);
    a.accept(put('x', 2, 'x', ''), 0);
    a.accept(put('ana', 2, 'k', '2'), 0);
    pull(a, b);
    // Not pruned, since an operation lies between.
    expect(drain(a, START).told).toEqual(['k: 2@b ben overwritten 3@a ana (yes)']);
  });

  test('does not arise from an update of a value that its writer had seen, wherever that was written', () => {
    const [a, b, c] = apart('a', 'b', 'c') as [KvReplica, KvReplica, KvReplica];
    a.accept(put('ana', 1, 'k', '1'), 0);
    a.accept(put('ben', 1, 'k', '2'), 0);
    b.accept(put('x', 1, 'x', ''), 0);
    b.accept(put('x', 2, 'x', ''), 0);
    b.accept(add('cem', 1), 0);
    pull(c, a);
    pull(c, b);
    c.accept(put('dan', 1, 'k', '3'), 0);
    pull(a, c);
    a.accept(remove('eve', 1, 'k'), 0);
    expect(drain(a, START).told).toEqual([]);
    // Concurrent writes are a conflict, even after both were overwritten.
    b.accept(put('fay', 1, 'k', '4'), 0);
    pull(a, b);
    a.accept(put('gus', 1, 'k', '5'), 0);
    expect(drain(a, START).told).toEqual(['k: 4@b fay overwritten 4@c dan (yes)']);
  });

  test('is still listed if the losing client keeps writing after it has seen the winner', () => {
    const [phone, laptop] = apart('phone', 'laptop') as [KvReplica, KvReplica];
    phone.accept(put('ana', 1, 'k', 'phone'), 0);
    laptop.accept(put('x', 1, 'x', ''), 0);
    laptop.accept(put('ben', 1, 'k', 'laptop'), 0);
    pull(laptop, phone);
    laptop.accept(put('ben', 2, 'k', 'laptop again'), 0);
    expect(drain(laptop, START).told).toEqual(['k: 1@phone ana overwritten 2@laptop ben (yes)']);
  });

  test('includes an operation that does not apply at its position, whoever wrote the value', () => {
    const a = replicaOf('a');
    a.accept(put('ana', 1, 'k', 'text'), 0);
    a.accept(add('ana', 2), 0);
    a.accept(claim('ben'), 0);
    a.accept(operationOf('ben', 2, 's', { kind: 'setAdd', member: 'm' }), 0);
    // Its effect already holds.
    a.accept(operationOf('ana', 3, 's', { kind: 'setAdd', member: 'm' }), 0);
    expect(drain(a, START).told).toEqual([
      'k: 2@a ana inapplicable 1@a ana (no)',
      'k: 3@a ben inapplicable 1@a ana (no)',
    ]);
  });

  test('does not arise from a duplicate, whose operation takes effect elsewhere', () => {
    const [a, b] = apart('a', 'b') as [KvReplica, KvReplica];
    a.accept(add('ana', 1), 0);
    b.accept(put('ben', 1, 'x', 'x'), 0);
    b.accept(add('ana', 1), 0);
    pull(a, b);
    expect(drain(a, START).told).toEqual([]);
  });

  test('is reported only among claimed writes', () => {
    const [a, b] = apart('a', 'b') as [KvReplica, KvReplica];
    pull(a, b);
    b.accept(put('ana', 1, 'k', '1'), 0);
    b.accept(put('ben', 1, 'k', '2'), 0);
    b.accept(put('ben', 2, 'l', '2'), 0);
    const request = a.nextPull(b.id, { ...LIMITS, writesMax: 2 });
    a.integrate(b.id, request, serve(b, request), 0);
    expect(drain(a, START).told).toEqual([]);
    pull(a, b);
    expect(drain(a, START).told).toEqual([]);
    a.accept(add('cem', 1, 'l'), 0);
    b.accept(put('x', 1, 'x', ''), 0);
    b.accept(put('x', 2, 'x', ''), 0);
    b.accept(remove('ben', 3, 'l'), 0);
    const cut = a.nextPull(b.id, { ...LIMITS, writesMax: 1 });
    a.integrate(b.id, cut, serve(b, cut), 0);
    expect(drain(a, START).told).toEqual([]);
    pull(a, b);
    expect(drain(a, START).told).toEqual(['l: 4@a cem overwritten 6@b ben (yes)']);
  });
});

describe('conflicts read from a cursor', () => {
  test('are each reported once, in pages, whichever of the two writes arrived later', () => {
    const [a, b] = apart('a', 'b') as [KvReplica, KvReplica];
    for (let i = 1; i <= 5; i++) {
      a.accept(put('ana', i, `k${i}`, 'a'), 0);
      b.accept(put('ben', i, `k${i}`, 'b'), 0);
    }
    let cursor = now(a);
    expect(drain(a, on(cursor)).told).toEqual([]);
    pull(a, b);
    const first = drain(a, on(cursor));
    expect(first.told).toEqual([1, 2, 3, 4, 5].map((i) => `k${i}: ${i}@a ana overwritten ${i}@b ben (yes)`));
    cursor = first.cursor;
    expect(drain(a, on(cursor)).told).toEqual([]);
    a.accept(put('cem', 1, 'k3', 'c'), 0);
    expect(drain(a, on(cursor)).told).toEqual([]);
  });

  test('include a late write that loses, marked as concurrent with the winner', () => {
    const [a, b] = apart('a', 'b') as [KvReplica, KvReplica];
    b.accept(put('ben', 1, 'k', 'b'), 0);
    for (let i = 1; i <= 3; i++) a.accept(put('ana', i, 'k', `${i}`), 0);
    const cursor = now(a);
    pull(a, b);
    expect(drain(a, on(cursor)).told).toEqual(['k: 1@b ben overwritten 3@a ana (yes)']);
    expect(drain(a, START).told).toEqual(['k: 1@b ben overwritten 3@a ana (yes)']);
  });

  test('include the loss of an already reported write that another deprives of its effect', () => {
    const [a, b] = apart('a', 'b') as [KvReplica, KvReplica];
    b.accept(claim('ben'), 0);
    a.accept(put('x', 1, 'x', 'x'), 0);
    a.accept(claim('ana'), 0);
    const cursor = drain(a, START).cursor;
    pull(a, b);
    expect(drain(a, on(cursor)).told).toEqual(['k: 2@a ana inapplicable 1@b ben (yes)']);
  });

  test('are not reported again when the winning client writes again', () => {
    const [a, b] = apart('a', 'b') as [KvReplica, KvReplica];
    a.accept(put('ana', 1, 'k', 'a'), 0);
    b.accept(put('x', 1, 'x', ''), 0);
    b.accept(put('ben', 1, 'k', '1'), 0);
    pull(b, a);
    let { cursor, told } = drain(b, START);
    told = [...told];
    for (let i = 2; i <= 4; i++) {
      b.accept(put('ben', i, 'k', `${i}`), 0);
      const more = drain(b, on(cursor));
      told.push(...more.told);
      cursor = more.cursor;
    }
    expect(told).toEqual(['k: 1@a ana overwritten 2@b ben (yes)']);
    // Another reader gets the existing conflicts.
    expect(drain(b, START).told).toEqual(told);
  });

  test('include the loser for a reader that has seen only the winner, whatever others have seen', () => {
    const [a, b] = apart('a', 'b') as [KvReplica, KvReplica];
    b.accept(put('ben', 1, 'k', 'b'), 0);
    a.accept(put('ana', 1, 'x', 'a'), 0);
    a.accept(put('ana', 2, 'k', 'a'), 0);
    const early = now(a);
    pull(a, b);
    expect(drain(a, START).told).toHaveLength(1);
    expect(drain(a, on(early)).told).toEqual(['k: 1@b ben overwritten 2@a ana (yes)']);
  });

  test('resume mid-part after any loser, at another replica, even if more writes have arrived', () => {
    const [a, b] = apart('a', 'b') as [KvReplica, KvReplica];
    for (let i = 1; i <= 6; i++) a.accept(add(`c${i}`, 1), 0);
    b.accept({ ...put('ana', 1, 'k', '0'), after: 6 }, 0);
    pull(a, b);
    pull(b, a);
    const before = { told: new VersionVector(), target: new VersionVector(), after: null };
    const whole = ask(a, START);
    expect(whole.conflicts).toHaveLength(6);
    const losers = whole.conflicts.map(inWords);
    const cut = ask(a, START, '', 4);
    for (const reply of [whole, cut]) {
      for (const [at, { lost }] of reply.conflicts.entries()) {
        const cursor = cursorBehindLoser(before, reply.cursor, lost.stamp);
        expect(drain(a, on(cursor)).told).toEqual(losers.slice(at + 1));
      }
    }
    const middle = cursorBehindLoser(before, whole.cursor, (whole.conflicts[2] as Conflict<KvOperation>).lost.stamp);
    a.accept(put('x', 1, 'x', ''), 0);
    const later = cursorBehindLoser(
      before,
      ask(a, START).cursor,
      (whole.conflicts[2] as Conflict<KvOperation>).lost.stamp,
    );
    expect(() => drain(b, on(later))).toThrow('ERR_DEP');
    b.accept(put('ben', 1, 'l', 'b'), 0);
    expect(drain(b, on(middle)).told).toEqual(losers.slice(3));
  });

  onlyLong('a reply ends at 4,096 losers, and the next continues behind them', () => {
    const [a, b] = apart('a', 'b') as [KvReplica, KvReplica];
    for (let i = 1; i <= 9_000; i++) a.accept(add('ben', i), 0);
    b.accept({ ...put('ana', 1, 'k', '0'), after: 9_000 }, 0);
    pull(a, b);
    const pages: number[][] = [];
    for (let next: ConflictsFrom = START, more = true; more;) {
      const reply = ask(a, next, '', 65_536);
      pages.push([reply.conflicts.length, reply.total]);
      [next, more] = [on(reply.cursor), reply.more];
    }
    expect(pages).toEqual([
      [4_096, 9_000],
      [4_096, 4_904],
      [808, 808],
    ]);
  });

  test('can start at a stamp, covering the writes after it and new arrivals', () => {
    const [a, b] = apart('a', 'b') as [KvReplica, KvReplica];
    const c = replicaOf('c');
    introduce([a, b, c]);
    for (const [client, key] of Object.entries({ ana: 'k', ben: 'x', cem: 'l' })) a.accept(put(client, 1, key, ''), 0);
    for (const [client, key] of Object.entries({ x: 'v', y: 'w', z: 'y', dan: 'l' }))
      c.accept(put(client, 1, key, ''), 0);
    pull(a, c);
    b.accept(put('eve', 1, 'm', ''), 0);
    a.accept(put('fay', 1, 'm', ''), 0);
    const from = { kind: 'stamp', stamp: { origin: a.origin, acceptTime: 3 } } as const;
    const first = drain(a, from);
    expect(first.told).toEqual(['l: 3@a cem overwritten 4@c dan (yes)']);
    pull(a, b);
    expect(drain(a, on(first.cursor)).told).toEqual(['m: 1@b eve overwritten 5@a fay (yes)']);
    expect(() => ask(a, { kind: 'stamp', stamp: { origin: a.origin, acceptTime: 99 } })).toThrow('ERR_DEP');
  });

  test('continue after compaction, and omit a write that its winner had seen', () => {
    const [a, b] = clusterOf(['a', 'b']) as [KvReplica, KvReplica];
    const begun = now(a);
    a.accept(put('ana', 1, 'k', 'a'), 0);
    a.accept(put('ben', 1, 'k', 'b'), 0);
    settle([a, b]);
    expect(a.status.logSize).toBe(0);
    expect(drain(a, on(begun)).told).toEqual([]);
    expect(drain(a, { kind: 'stamp', stamp: { origin: a.origin, acceptTime: 1 } }).told).toEqual([]);
    expect(drain(a, START).told).toEqual([]);
    a.accept(add('cem', 1), 0);
    expect(drain(a, START).told).toEqual(['k: 4@a cem inapplicable 2@a ben (no)']);
  });

  test('are refused while a new replica receives the snapshot', () => {
    const [a, b] = clusterOf(['a', 'b']) as [KvReplica, KvReplica];
    a.accept(put('ana', 1, 'k', 'a'), 0);
    b.accept(put('ben', 1, 'k', 'b'), 0);
    settle([a, b]);
    const late = replicaOf('late', NO_WINDOW);
    const request = late.nextPull(a.id, LIMITS);
    late.integrate(a.id, request, serve(a, request), 0);
    expect(() => ask(late, START)).toThrow('ERR_BEHIND');
    pull(late, a);
    expect(drain(late, START).told).toEqual(['k: 1@a ana overwritten 1@b ben (yes)']);
  });

  test('report a write of an earlier incarnation under its first stamp', () => {
    const [a, home] = [replicaOf('a', NO_WINDOW), homeOf('b', NO_WINDOW)];
    introduce([a, home.replica]);
    home.replica.accept(put('ben', 1, 'k', 'b'), 0);
    renew(home);
    a.accept(put('ana', 1, 'x', 'a'), 0);
    a.accept(put('ana', 2, 'k', 'a'), 0);
    pull(home.replica, a);
    expect(drain(home.replica, START).told).toEqual(['k: 1@b ben overwritten 2@a ana (yes)']);
  });

  test("require the session's dependencies", () => {
    const a = replicaOf('a');
    const needs = new VersionVector([[a.origin, 1]]);
    const request = { prefix: '', from: START, needs, conflictsMax: 1 };
    expect(a.reader.conflicts(request)).toEqual({ kind: 'missing', missing: needs });
    a.accept({ ...put('ana', 1, 'k', ''), client: 'ana' as ClientId }, 0);
    expect(a.reader.conflicts(request)).toMatchObject({ kind: 'conflicts', conflicts: [], more: true });
  });
});

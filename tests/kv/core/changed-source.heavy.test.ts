import { beforeEach, expect, test } from 'vitest';
import {
  clusterOf,
  exchange,
  fold,
  type Home,
  homeOf,
  type KvReplica,
  LIMITS,
  NO_WINDOW,
  openOver,
  pull,
  put,
  serve,
  store,
  tryPull,
} from './replicas.js';

/* A new replica takes a snapshot from one member, and continues with another that has compacted less. */

/** More than one step of compaction takes. */
const KEYS = 5_000;
const MANY = { writesMax: 10_000, bytesMax: 10_000_000 };

let ahead: KvReplica;
let behind: KvReplica;
let late: Home;

/** One step of a pull. Returns whether another follows. */
function step(from: KvReplica, writesMax: number): boolean {
  const request = late.replica.nextPull(from.id, { ...MANY, writesMax });
  const outcome = late.replica.integrate(from.id, request, serve(from, request), 0);
  if (outcome.kind !== 'integrated') throw new Error(JSON.stringify(outcome));
  return outcome.more;
}

function expectAll(): void {
  for (let steps = 0; step(ahead, MANY.writesMax); steps++) expect(steps).toBeLessThan(10);
  expect(late.replica.seen().dominates(ahead.seen())).toBe(true);
  expect(store(late.replica)).toEqual(store(ahead));
}

/**
 * One of two members has compacted, and has a tail. The other holds the same writes in its log, except for the tail.
 */
beforeEach(() => {
  [ahead, behind] = clusterOf(['a', 'b']) as [KvReplica, KvReplica];
  for (let i = 0; i < KEYS; i++) ahead.accept(put('x', i + 1, `k${i}`, `v${i}`), 0);
  pull(behind, ahead, MANY);
  exchange([ahead, behind]);
  fold(ahead);
  expect([ahead.status.logSize, behind.status.logSize]).toEqual([0, KEYS]);
  for (let i = 0; i < 4; i++) ahead.accept(put('y', i + 1, `t${i}`, 'tail'), 0);
  late = homeOf('late', NO_WINDOW);
  step(ahead, MANY.writesMax);
  step(ahead, 2);
  expect(late.replica.status.staged).toHaveLength(1);
  late.replica.interrupted(ahead.id);
});

for (const steps of [1, 2]) {
  test(`a delayed answer completes the transfer after ${steps} batches from a member that has not compacted`, () => {
    // Both resume the interrupted transfer, and the replies arrive one after the other.
    const request = late.replica.nextPull(ahead.id, LIMITS);
    const rest = serve(ahead, request);
    expect(rest.more).toBe(false);
    for (let i = 0; i < steps; i++) step(behind, 100);
    expect(late.replica.status.staged).toHaveLength(1);
    late.replica.integrate(ahead.id, request, rest, 0);
    expectAll();
  });
}

for (const steps of [1, 2]) {
  test(`a restart after ${steps} batches from an uncompacted member loses nothing of the snapshot`, () => {
    for (let i = 0; i < steps; i++) step(behind, 100);
    late.replica = openOver(late.storage, 'late', NO_WINDOW, { life: 1 });
    expectAll();
  });
}

test('the member that has not compacted can send everything', () => {
  for (let steps = 0; step(behind, MANY.writesMax); steps++) expect(steps).toBeLessThan(10);
  const held = new Set(store(late.replica));
  expect(store(behind).filter((entry) => !held.has(entry))).toEqual([]);
  expect(tryPull(late.replica, ahead)).toMatchObject({ kind: 'integrated' });
  expect(store(late.replica)).toEqual(store(ahead));
});

import { expect, test } from 'vitest';
import {
  exchange,
  fold,
  type Home,
  homeOf,
  type KvReplica,
  NO_WINDOW,
  openOver,
  put,
  remove,
  serve,
  store,
} from './replicas.js';

test('a delete holds when a snapshot transfer is interrupted and continues with an empty replica', () => {
  const [a, b, c] = ['a', 'b', 'c'].map((id) => homeOf(id, NO_WINDOW)) as [Home, Home, Home];
  a.replica.accept(put('x', 1, 'gone', 'v'), 0);
  a.replica.accept(remove('x', 2, 'gone'), 0);
  for (let i = 3; i < 6; i++) a.replica.accept(put('x', i, `k${i}`, 'v'), 0);
  exchange([a.replica, b.replica, c.replica]);
  fold(a.replica);
  // Its disk is replaced, so it lacks the snapshot.
  b.replica = openOver(homeOf('b').storage, 'b', NO_WINDOW, { incarnation: 2 });
  const step = (from: KvReplica): void => {
    const request = b.replica.nextPull(from.id, { writesMax: 1, bytesMax: 1_000 });
    b.replica.integrate(from.id, request, serve(from, request), 0);
  };
  step(a.replica);
  b.replica.interrupted(a.replica.id);
  // The next responder has lost its disk, and holds nothing yet.
  const empty = homeOf('d', NO_WINDOW);
  step(empty.replica);
  expect(b.replica.seen().get(a.replica.origin)).toBe(0);
  const all = [a, b, c, empty].map(({ replica }) => replica);
  exchange(all);
  for (const replica of all) expect(store(replica)).toEqual(['k3=v', 'k4=v', 'k5=v']);
});

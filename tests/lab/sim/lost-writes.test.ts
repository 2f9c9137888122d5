import { expect, test } from 'vitest';
import { originOf, type ReplicaId } from '../../../src/base/ids.js';
import { LostWrites } from '../../../src/lab/sim/lost-writes.js';

const A1 = originOf('a' as ReplicaId, 1);
const A2 = originOf('a' as ReplicaId, 2);

function acceptedUpTo(time: number): LostWrites {
  const lost = new LostWrites();
  lost.take({ type: 'accept', at: 0, stamp: [time, 'a', 1], writes: [] });
  return lost;
}

test('a lost disk excuses no write that its replica accepts afterwards', () => {
  const lost = acceptedUpTo(5);
  lost.lose('a');
  lost.take({ type: 'accept', at: 1, stamp: [6, 'a', 2], writes: [] });
  expect([lost.includes(A1, 5), lost.includes(A2, 6)]).toEqual([true, false]);
});

test('a temporary disk excuses only its own origin', () => {
  const lost = acceptedUpTo(5);
  lost.lose('a', A2);
  expect([lost.includes(A1, 5), lost.includes(A2, 5)]).toEqual([false, true]);
});

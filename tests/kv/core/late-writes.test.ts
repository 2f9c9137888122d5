import { expect, test } from 'vitest';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import { clusterOf, exchange, get, type KvReplica, log, pull, store } from './replicas.js';

const TIMES = 3_000;

/** An operation on one key, now and then on another, as a client of its own would have it. */
function change(replica: KvReplica, i: number): void {
  const key = i % 7 === 0 ? 'other' : 'hot';
  const operation: KvOperation =
    i % 500 === 0 ? { kind: 'put', value: new TextEncoder().encode(`${i}`) } : { kind: 'increment', by: 1 };
  replica.accept({ client: `${replica.id}${i % 3}`, clientTime: i, key, operation, needs: null, after: 0 } as never, 0);
}

test('two replicas that wrote much to one key while partitioned match one that received each write in time', () => {
  const [a, b, witness] = clusterOf(['a', 'b', 'c']) as [KvReplica, KvReplica, KvReplica];
  for (let i = 1; i <= TIMES; i++) {
    for (const replica of [a, b]) change(replica, i);
    // In small batches, each close to the end.
    if (i % 50 === 0) for (const replica of [a, b]) pull(witness, replica);
  }
  for (const replica of [a, b]) pull(witness, replica);
  exchange([a, b], 0, 2);
  expect(log(a)).toEqual(log(witness));
  expect([log(b), store(a), store(b)]).toEqual([log(a), store(witness), store(witness)]);
  expect(get(a, 'hot')).toBe(get(witness, 'hot'));
});

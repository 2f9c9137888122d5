import { expect, test } from 'vitest';
import { type ClientId, type Origin, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { foldHistory } from '../../../src/kv/core/keys/key-history.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { stampOrder } from '../../../src/kv/core/model/write.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { logOver } from './replicas.js';

/* Earlier editions resubmitted writes under new stamps. Their logs may still hold such writes. */

const rules = { machine: kvMachine, order: stampOrder('higher'), retryWindow: 100 };

test('the result of operations is not pruned, since copies of the write it is named after must find it', () => {
  const [a, b] = ['a', 'b'].map((id) => originOf(id as ReplicaId, 1)) as [Origin, Origin];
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
    const log = logOver(rules);
    for (const write of order) {
      log.insertAllReceived([write]);
      log.claim(new VersionVector([[write.origin, write.acceptTime]]));
    }
    expect(log.read('k')).toMatchObject({ value });
  }
});

test('an overwritten write that was resubmitted hides no other: replicas show the same with its original copy and without', () => {
  const write = (acceptTime: number, client: string, clientTime: number, text: string | null) => ({
    origin: originOf('a' as ReplicaId, 1),
    acceptTime,
    client: client as ClientId,
    clientTime,
    key: 'k',
    ...(text === null
      ? ({ operation: { kind: 'delete' }, valueDropped: true } as const)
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

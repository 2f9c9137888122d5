import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { json } from '../../../src/client/session/json-codec.js';
import { createCluster } from '../../../src/testing/library.js';
import { DAY, HOUR } from './office.js';

/*
 * Compares the kept history with a plain list of a story's writes. The replicas share a clock, so the list is in their
 * order. Each record starts with both fields, and patches never create one.
 */

const KEYS = ['k/1', 'k/2', 'k/n'];
const record = fc.constantFrom('k/1', 'k/2');
const number = fc.integer({ min: 1, max: 99 });
const operation = fc.oneof(
  fc.record({ kind: fc.constant('put'), key: record, value: fc.record({ p: number, q: number }) }),
  fc.record({
    kind: fc.constant('patch'),
    key: record,
    value: fc.oneof(fc.record({ p: number }), fc.record({ q: number })),
  }),
  fc.record({ kind: fc.constant('delete'), key: record }),
  fc.record({ kind: fc.constant('increment'), key: fc.constant('k/n'), value: number }),
  fc.record({ kind: fc.constant('put'), key: fc.constant('k/n'), value: number }),
);
const replica = fc.constantFrom(0, 1, 2);
const event = fc.oneof(
  { weight: 6, arbitrary: fc.record({ at: replica, user: fc.constantFrom('ana', 'ben'), operation }) },
  fc.record({ isolate: replica }),
  fc.record({ heal: fc.constant(true) }),
  fc.record({ restart: replica }),
  fc.record({ wait: fc.constantFrom(HOUR, 30 * HOUR) }),
);

function applied(current, { kind, value }) {
  if (kind === 'patch') return current && { ...current, ...value };
  return kind === 'increment' ? current + value : value;
}

const valueAfter = (writes, key) =>
  writes.map((it) => it.operation).reduce((value, it) => (it.key === key ? applied(value, it) : value), undefined);

/** The value without these writes. A patch of a record that only they had created keeps that record. */
function valueWithout(writes, key, isUndone) {
  let [actual, wanted] = [undefined, undefined];
  for (const write of writes.filter((it) => it.operation.key === key)) {
    const before = actual;
    actual = applied(actual, write.operation);
    if (isUndone(write)) continue;
    const isChange = JSON.stringify(before) !== JSON.stringify(actual);
    wanted =
      write.operation.kind === 'patch' && wanted === undefined && isChange ? actual : applied(wanted, write.operation);
  }
  return wanted;
}

function send(values, { kind, key, value }) {
  if (kind === 'patch') return values.collection('').merge(key, value, { create: false });
  return kind === 'delete' ? values.delete(key) : values[kind](key, value);
}

test('asOf, history and undo agree with the list of writes, under partitions and restarts', async () => {
  const story = fc.array(event, { minLength: 10, maxLength: 40 });
  const property = fc.asyncProperty(story, fc.nat(), fc.nat(), async (events, seed, from) => {
    await using cluster = createCluster({ seed });
    const replicas = [];
    for (const id of ['a', 'b', 'c']) replicas.push(await cluster.openReplica({ id }));
    const session = (at, user = 'reader') => replicas[at].session({ user, codec: json() });
    const writes = [];
    const write = async (at, user, operation) => {
      await cluster.advance(2_000);
      await send(session(at, user), operation);
      writes.push({ user, operation, time: cluster.now });
      await cluster.advance(2_000);
    };
    for (const key of KEYS) await write(0, 'eva', { kind: 'put', key, value: key === 'k/n' ? 0 : { p: 0, q: 0 } });
    await cluster.converge();
    await replicas[0].keepHistory('k/', 60 * DAY);
    await cluster.converge();

    for (const { at, user, operation, isolate, heal, restart, wait } of events) {
      if (operation) await write(at, user, operation);
      else if (heal) cluster.heal();
      else if (wait) await cluster.advance(wait);
      else if (isolate !== undefined) cluster.partition(replicas[isolate]);
      else replicas[restart] = await cluster.restart(replicas[restart]);
    }
    cluster.heal();
    await cluster.advance(HOUR);
    replicas.push(await cluster.openReplica({ id: 'new' }));
    await cluster.converge();

    const kept = writes.slice(KEYS.length);
    for (const at of replicas.keys()) {
      for (const key of KEYS) {
        const own = kept.filter((it) => it.operation.key === key);
        const upTo = ({ time }) => writes.filter((it) => it.time <= time);
        const listed = (await session(at).history(key)).writes.filter(({ madeAt }) => madeAt !== undefined);
        expect(listed.map(({ user, value }) => [user, value])).toEqual(
          own.map((it) => [it.user, valueAfter(upTo(it), key)]),
        );
        for (const it of kept)
          expect((await session(at).get(key, { asOf: it.time + 1_000 })).value).toEqual(valueAfter(upTo(it), key));
      }
    }

    const since = (kept[from % kept.length]?.time ?? cluster.now) - 1_000;
    cluster.partition(replicas[1]);
    for (const at of [0, 1, 0]) await replicas[at].undo({ prefix: 'k/', user: 'ben', since });
    cluster.heal();
    await cluster.advance(HOUR);
    const isUndone = ({ user, time }) => user === 'ben' && time > since;
    for (const at of replicas.keys())
      for (const key of KEYS) expect((await session(at).get(key)).value).toEqual(valueWithout(writes, key, isUndone));
  });
  await fc.assert(property, { numRuns: 25 });
}, 300_000);

import { textOf } from '../../base/byte-codec.js';
import { incarnationOf, type Origin, replicaIdOf } from '../../base/ids.js';
import { assert } from '../../base/outcome.js';
import type { VersionVector } from '../../kv/core/model/version-vector.js';
import type { AcceptStamp, Write } from '../../kv/core/model/write.js';
import { acceptTimeSpan, type ClockKind } from '../../kv/core/time/clock.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { LoggedWrite, Stamp, Vector, WriteEvent } from '../check/history.js';

/*
 * Converts the state of replicas, and the writes of clients, to the form of a recorded history.
 */

/** Caches the parts of origins. */
const PARTS = new Map<Origin, readonly [id: string, incarnation: number]>();

export function stampOf({ origin, acceptTime }: AcceptStamp): Stamp {
  let parts = PARTS.get(origin);
  if (parts === undefined) {
    parts = [replicaIdOf(origin), incarnationOf(origin)];
    PARTS.set(origin, parts);
  }
  return [acceptTime, parts[0], parts[1]];
}

export function vectorOf(vector: VersionVector): Vector {
  const stamps: Stamp[] = [];
  for (const [origin, acceptTime] of vector.entries()) stamps.push(stampOf({ origin, acceptTime }));
  return stamps;
}

export function loggedOf(write: Write<KvOperation>, clock: ClockKind): LoggedWrite {
  const { client, clientTime, key, operation, part, valueDropped, date } = write;
  if (valueDropped === true) return { stamp: stampOf(write), client, clientTime, key, value: null, replaced: true };
  const isPlain = operation.kind === 'put' && operation.ttlMs === undefined && operation.expires === undefined;
  if (isPlain && part !== true && date === undefined) {
    return { stamp: stampOf(write), client, clientTime, key, value: shownOf(operation.value) };
  }
  const logged = { stamp: stampOf(write), client, clientTime, key, ...whatOf(operation, clock), ...endOf(operation) };
  return { ...logged, ...(part && { part }), ...(date !== undefined && { date }) };
}

type Carried = Pick<WriteEvent, 'value' | 'change' | 'ttl'>;

/** Returns the content of a client's write, in the form of a history. */
export function carriedBy(operation: KvOperation, clock: ClockKind): Carried {
  const { value, change, ttl } = whatOf(operation, clock);
  assert(change !== 'total', 'no client sends a total');
  if (ttl !== undefined) return change === undefined ? { value, ttl } : { value, change, ttl };
  return change === undefined ? { value } : { value, change };
}

function endOf(operation: KvOperation): Pick<LoggedWrite, 'expires'> {
  return 'expires' in operation ? { expires: operation.expires } : {};
}

function whatOf(operation: KvOperation, clock: ClockKind): Pick<LoggedWrite, 'value' | 'change' | 'ttl'> {
  switch (operation.kind) {
    case 'put':
      return operation.ttlMs === undefined
        ? { value: shownOf(operation.value) }
        : { value: shownOf(operation.value), ...ttlOf(operation, clock) };
    case 'delete':
      return { value: null };
    case 'increment':
      return { value: String(operation.by), change: 'increment' };
    case 'append':
      return { value: shownOf(operation.bytes), change: 'append' };
    case 'setAdd':
    case 'setRemove':
      return { value: operation.member, change: operation.kind };
    case 'merge': {
      const { procedure, value, expects, reads } = operation;
      const carried = { procedure, value: shownOf(value), ...(reads === undefined ? {} : { reads }) };
      if (expects === null) return { value: JSON.stringify(carried), change: 'merge' };
      const expected = expects === 'absent' ? null : shownOf(expects);
      return { value: JSON.stringify({ ...carried, expects: expected }), change: 'merge' };
    }
    case 'putIfAbsent':
      return { value: shownOf(operation.value), change: operation.kind, ...ttlOf(operation, clock) };
    case 'total':
      return { value: shownOf(operation.value), change: operation.kind };
  }
}

function ttlOf({ ttlMs }: { readonly ttlMs?: number }, clock: ClockKind): Pick<LoggedWrite, 'ttl'> {
  return ttlMs === undefined ? {} : { ttl: acceptTimeSpan(clock, ttlMs) };
}

/** Returns a value in the form of a history. Clients of a simulation write only text. */
export function shownOf(value: Uint8Array): string {
  const text = textOf(value);
  assert(text !== null, 'values of a simulation are text');
  return text;
}

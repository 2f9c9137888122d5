import { assert } from '../../base/outcome.js';
import { type AuthenticateReply, type AuthenticateRequest, checksOf } from '../../kv/core/messages/calls.js';
import type {
  BatchCheck,
  BatchPart,
  BatchRequest,
  FoundBefore,
  ReadReply,
  ReadRequest,
  WriteReply,
  WriteRequest,
} from '../../kv/core/messages/messages.js';
import {
  type FoundValue,
  type HoldsReply,
  type HoldsRequest,
  READ_KEYS_MAX,
  type ReadManyReply,
  type ReadManyRequest,
  type ScanEntry,
  type ScanReply,
  type ScanRequest,
  type WriteState,
  type WriteStateRequest,
} from '../../kv/core/messages/read.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { checkParts, excessOfChecks } from '../../kv/machine/kv-batch.js';
import { FieldError, malformed } from '../../net/field-error.js';
import { bool, type Codec, list, mapped, nullable, optional, recordOf, required, structOf, unionOf } from '../codec.js';
import {
  absentKey,
  acceptStamp,
  clientId,
  clusterName,
  count,
  elementsMax,
  key,
  type Missing,
  milliseconds,
  missingReply,
  origin,
  present,
  time,
  token,
  value,
  versionVector,
} from '../schema.js';
import { sentOperation } from './operation-codec.js';

/* The messages of service KeyValue. A put and a delete are one kind of request here, and two methods on the wire. */

type KvWrite = WriteRequest<KvOperation>;

export const putRequest: Codec<KvWrite> = structOf<KvWrite>('PutRequest')
  .required(1, 'client', clientId, (request) => request.client)
  .required(2, 'clientTime', time, (request) => request.clientTime)
  .required(3, 'key', key, (request) => request.key)
  .required(4, 'value', value, ({ operation }) => {
    assert(
      operation.kind === 'put' && operation.ttlMs === undefined,
      'PutRequest requires a put without a time to live',
    );
    return operation.value;
  })
  .optional(5, 'after', time, afterOf)
  .optional(6, 'needs', versionVector, (request) => request.needs)
  .build((client, clientTime, key, value, after, needs) => ({
    client,
    clientTime,
    key,
    operation: { kind: 'put', value },
    after: after ?? 0,
    needs,
  }));

export const deleteRequest: Codec<KvWrite> = structOf<KvWrite>('DeleteRequest')
  .required(1, 'client', clientId, (request) => request.client)
  .required(2, 'clientTime', time, (request) => request.clientTime)
  .required(3, 'key', key, (request) => request.key)
  .optional(4, 'after', time, afterOf)
  .optional(5, 'needs', versionVector, (request) => request.needs)
  .build((client, clientTime, key, after, needs) => ({
    client,
    clientTime,
    key,
    operation: { kind: 'delete' },
    after: after ?? 0,
    needs,
  }));

export const writeRequest: Codec<KvWrite> = structOf<KvWrite>('WriteRequest')
  .required(1, 'client', clientId, (request) => request.client)
  .required(2, 'clientTime', time, (request) => request.clientTime)
  .required(3, 'key', key, (request) => request.key)
  .required(4, 'operation', sentOperation, (request) => request.operation)
  .optional(5, 'after', time, afterOf)
  .optional(6, 'needs', versionVector, (request) => request.needs)
  .optional(7, 'asOf', time, (request) => request.asOf ?? null)
  .build((client, clientTime, key, operation, after, needs, asOf) => {
    const request = { client, clientTime, key, operation, after: after ?? 0, needs };
    return asOf === null ? request : { ...request, asOf };
  });

type KvBatch = BatchRequest<KvOperation>;
type KvPart = BatchPart<KvOperation>;

const batchPart: Codec<KvPart> = structOf<KvPart>('BatchPart')
  .required(1, 'key', key, (part) => part.key)
  .required(2, 'operation', sentOperation, (part) => part.operation)
  .build((key, operation) => ({ key, operation }));

const batchMessage: Codec<KvBatch> = structOf<KvBatch>('BatchRequest')
  .required(1, 'client', clientId, (request) => request.client)
  .required(2, 'clientTime', time, (request) => request.clientTime)
  .required(3, 'parts', list(batchPart), (request) => request.parts)
  .optional(4, 'after', time, afterOf)
  .optional(5, 'needs', versionVector, (request) => request.needs)
  .optional(6, 'asOf', time, (request) => request.asOf ?? null)
  .build((client, clientTime, parts, after, needs, asOf) => {
    const request = { client, clientTime, parts, after: after ?? 0, needs };
    return asOf === null ? request : { ...request, asOf };
  });

/** A batch that a client may send. */
export const batchRequest: Codec<KvBatch> = {
  ...batchMessage,
  read: (reader) => {
    const request = batchMessage.read(reader);
    const wrong = checkParts(request.parts);
    if (wrong !== null) throw new FieldError(wrong.code, wrong.message);
    return request;
  },
};

const batchCheck: Codec<BatchCheck> = structOf<BatchCheck>('BatchCheck')
  .required(1, 'key', key, (check) => check.key)
  .optional(2, 'expected', value, (check) => check.expected)
  .build((key, expected) => ({ key, expected }));

/** It has its own method, since an earlier release would skip a new field, and write without the checks. */
export const checkedBatchRequest: Codec<KvBatch> = structOf<KvBatch>('CheckedBatchRequest')
  .required(1, 'batch', batchRequest, (request) => request)
  .required(2, 'checks', list(batchCheck), checksOf)
  .build((batch, checks) => {
    const excess = excessOfChecks(checks);
    if (excess !== null) throw new FieldError('ERR_BATCH', excess.message);
    return { ...batch, checks };
  });

function afterOf(request: Pick<KvWrite, 'after'>): number | null {
  return request.after === 0 ? null : request.after;
}

type Accepted = Extract<WriteReply, { kind: 'accepted' }>;

/** Encoded as an AcceptStamp. */
const acceptedReply: Codec<Accepted> = {
  shape: acceptStamp.shape,
  wireType: acceptStamp.wireType,
  read: (reader) => ({ kind: 'accepted', stamp: acceptStamp.read(reader) }),
  write: (writer, reply) => acceptStamp.write(writer, reply.stamp),
};

const foundBefore = structOf<FoundBefore>('FoundBefore')
  .required(1, 'key', key, (found) => found.key)
  .required(2, 'value', value, (found) => found.value)
  .build((key, value) => ({ key, value }));

const acceptedOverReply = structOf<Accepted>('AcceptedOverReply')
  .required(1, 'stamp', acceptStamp, (reply) => reply.stamp)
  .required(2, 'found', list(foundBefore), (reply) => reply.found ?? [])
  .build((stamp, found) => ({ kind: 'accepted', stamp, found }));

export const writeReply: Codec<WriteReply> = unionOf<WriteReply>('WriteReply')
  .arm(
    1,
    'accepted',
    acceptedReply,
    (reply): reply is Accepted => reply.kind === 'accepted' && reply.found === undefined,
  )
  .arm(2, 'missing', missingReply, (reply) => reply.kind === 'missing')
  .arm(3, 'acceptedOver', acceptedOverReply, (reply) => reply.kind === 'accepted')
  .build();

export const getRequest: Codec<ReadRequest> = structOf<ReadRequest>('GetRequest')
  .required(1, 'key', key, (request) => request.key)
  .optional(2, 'needs', versionVector, (request) => request.needs)
  .optional(3, 'asOf', time, (request) => request.asOf ?? null)
  .build((key, needs, asOf) => (asOf === null ? { key, needs } : { key, needs, asOf }));

type GetReply = ReadReply<Uint8Array>;
type Found = Extract<GetReply, { kind: 'found' }>;
type Absent = Extract<GetReply, { kind: 'absent' }>;

const foundReply: Codec<Found> = structOf<Found>('FoundReply')
  .required(1, 'value', value, (reply) => reply.value)
  .required(2, 'stamp', acceptStamp, (reply) => reply.stamp)
  .optional(3, 'basis', versionVector, (reply) => reply.basis ?? null)
  .optional(4, 'expires', time, (reply) => reply.expires ?? null)
  .optional(5, 'endsAt', time, (reply) => reply.endsAt ?? null)
  .optional(6, 'date', time, (reply) => reply.date ?? null)
  .build((value, stamp, basis, expires, endsAt, date) =>
    basis === null && expires === null && date === null
      ? { kind: 'found', value, stamp }
      : { kind: 'found', value, stamp, ...present({ basis, expires, endsAt, date }) },
  );

const absentReply: Codec<Absent> = structOf<Absent>('AbsentReply')
  .optional(1, 'expired', time, (reply) => reply.expired ?? null)
  .optional(2, 'basis', versionVector, (reply) => reply.basis ?? null)
  .build((expired, basis) => ({ kind: 'absent', ...(expired === null ? {} : { expired }), ...(basis && { basis }) }));

export const getReply: Codec<GetReply> = unionOf<GetReply>('GetReply')
  .arm(1, 'found', foundReply, (reply) => reply.kind === 'found')
  .arm(2, 'absent', absentReply, (reply) => reply.kind === 'absent')
  .arm(3, 'missing', missingReply, (reply) => reply.kind === 'missing')
  .build();

export const holdsRequest: Codec<HoldsRequest> = recordOf<HoldsRequest>('HoldsRequest', {
  needs: required(1, versionVector),
  budgetMs: required(2, milliseconds),
});

export const holdsReply: Codec<HoldsReply> = structOf<HoldsReply>('HoldsReply')
  .optional(1, 'missing', versionVector)
  .optional(2, 'now', time)
  .optional(3, 'isPartial', bool)
  .build((missing, now, isPartial) => ({
    missing,
    ...(now !== null && { now }),
    ...(isPartial === true && { isPartial }),
  }));

export const writeStateRequest: Codec<WriteStateRequest> = recordOf<WriteStateRequest>('WriteStateRequest', {
  stamp: required(1, acceptStamp),
  holders: required(2, count),
  stable: required(3, bool),
  budgetMs: required(4, milliseconds),
});

export const writeStateReply: Codec<WriteState> = recordOf<WriteState>('WriteStateReply', {
  holders: required(1, list(origin)),
  waitsFor: required(2, list(origin)),
  stable: required(3, bool),
  inMemory: optional(4, list(origin)),
});

/* The messages of service KeyValue that read several keys. */

export const getManyRequest: Codec<ReadManyRequest> = structOf<ReadManyRequest>('GetManyRequest')
  .required(1, 'keys', list(key), (request) => checkedKeys(request.keys))
  .optional(2, 'needs', versionVector, (request) => request.needs)
  .optional(3, 'asOf', time, (request) => request.asOf ?? null)
  .build((keys, needs, asOf) => ({ keys: checkedKeys(keys), needs, ...(asOf === null ? {} : { asOf }) }));

function checkedKeys(keys: readonly string[]): readonly string[] {
  if (keys.length > READ_KEYS_MAX) throw malformed(`${keys.length} keys, where ${READ_KEYS_MAX} are allowed`);
  return keys;
}

type Lookup = Exclude<GetReply, { kind: 'missing' }>;

const lookup: Codec<Lookup> = unionOf<Lookup>('Lookup')
  .arm(1, 'found', foundReply, (reply) => reply.kind === 'found')
  .arm(2, 'absent', absentReply, (reply) => reply.kind === 'absent')
  .build();

type Values = Extract<ReadManyReply<Uint8Array>, { kind: 'values' }>;

const foundOrNull = mapped<Lookup, FoundValue<Uint8Array> | null>(
  lookup,
  (reply) => {
    if (reply.kind === 'absent') return null;
    const { kind: _, ...found } = reply;
    return found;
  },
  (found) => (found === null ? { kind: 'absent' } : { kind: 'found', ...found }),
);

const lookups: Codec<Values> = structOf<Values>('Lookups')
  .required(1, 'lookups', list(foundOrNull), (reply) => reply.values)
  .optional(2, 'expired', time, (reply) => reply.expired ?? null)
  .optional(3, 'absent', list(absentKey), (reply) => reply.absent ?? null)
  .optional(4, 'unnamed', versionVector, (reply) => reply.unnamed ?? null)
  .build((values, expired, absent, unnamed) => ({
    kind: 'values',
    values,
    ...(expired === null ? {} : { expired }),
    ...(absent && { absent }),
    ...(unnamed && { unnamed }),
  }));

export const getManyReply: Codec<ReadManyReply<Uint8Array>> = unionOf<Values | Missing>('GetManyReply')
  .arm(1, 'values', lookups, (reply) => reply.kind === 'values')
  .arm(2, 'missing', missingReply, (reply) => reply.kind === 'missing')
  .build();

export const scanRequest: Codec<ScanRequest> = structOf<ScanRequest>('ScanRequest')
  .optional(1, 'atLeast', key, (request) => request.range.from)
  .optional(2, 'below', key, (request) => request.range.before)
  .required(3, 'reverse', bool, (request) => request.reverse)
  .optional(4, 'after', key, (request) => request.after)
  .required(5, 'entriesMax', elementsMax, (request) => request.entriesMax)
  .required(6, 'hold', bool, (request) => request.hold)
  .optional(7, 'snapshot', time, (request) => request.snapshot)
  .optional(8, 'needs', versionVector, (request) => request.needs)
  .optional(9, 'asOf', time, (request) => request.asOf ?? null)
  .optional(10, 'complete', bool, (request) => request.complete ?? null)
  .build((from, before, reverse, after, entriesMax, hold, snapshot, needs, asOf, complete) => ({
    ...(complete === true && { complete }),
    range: { from, before },
    reverse,
    after,
    entriesMax,
    hold,
    snapshot,
    needs,
    ...(asOf === null ? {} : { asOf }),
  }));

type Entry = ScanEntry<Uint8Array>;

const scanEntry: Codec<Entry> = structOf<Entry>('ScanEntry')
  .required(1, 'key', key, (entry) => entry.key)
  .required(2, 'value', value, (entry) => entry.value)
  .required(3, 'stamp', acceptStamp, (entry) => entry.stamp)
  .optional(4, 'basis', versionVector, (entry) => entry.basis ?? null)
  .optional(5, 'expires', time, (entry) => entry.expires ?? null)
  .optional(6, 'endsAt', time, (entry) => entry.endsAt ?? null)
  .optional(7, 'date', time, (entry) => entry.date ?? null)
  .build((key, value, stamp, basis, expires, endsAt, date) => ({
    key,
    value,
    stamp,
    ...present({ basis, expires, endsAt, date }),
  }));

type Page = Extract<ScanReply<Uint8Array>, { kind: 'page' }>;

const scanPage: Codec<Page> = structOf<Page>('ScanPage').buildWith(
  {
    entries: required(1, list(scanEntry)),
    upTo: nullable(2, key),
    snapshot: nullable(3, time),
    expired: optional(4, time),
    absent: optional(5, list(absentKey)),
    unnamed: optional(6, versionVector),
  },
  () => ({ kind: 'page' }),
);

export const scanReply: Codec<ScanReply<Uint8Array>> = unionOf<Page | Missing>('ScanReply')
  .arm(1, 'page', scanPage, (reply) => reply.kind === 'page')
  .arm(2, 'missing', missingReply, (reply) => reply.kind === 'missing')
  .build();

export const authenticateRequest: Codec<AuthenticateRequest> = recordOf<AuthenticateRequest>('AuthenticateRequest', {
  token: required(1, token),
});

export const authenticateReply: Codec<AuthenticateReply> = structOf<AuthenticateReply>('AuthenticateReply')
  .required(1, 'user', clusterName, ({ user }) => user.name)
  .build((name) => ({ user: { kind: 'user', name } }));

import { BaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import { type GroupCallName, type GroupService, isGroupCall, NO_GROUP } from '../../group/host/calls.js';
import {
  type Answering,
  answerCall,
  Caller,
  type CallName,
  isBatch,
  type Submission,
} from '../../kv/core/messages/calls.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { FRAME_BYTES_MAX, PACKED_FRAME_BYTES_MAX } from '../../net/limits.js';
import { BinaryWriter } from '../../net/thrift.js';
import type { Codec } from '../../rpc/codec.js';
import { METHODS, type Method, methodOf } from '../../rpc/services.js';
import type { Host } from './host.js';
import type { CallTable, Network } from './network.js';

/** The part of a frame's structure that packing leaves. It is an estimate, so that no run depends on the version of zlib. */
const PACKED_PART = 1 / 6;

export interface ReplicaService extends Answering<KvOperation, Uint8Array> {
  /** Serves the group calls; absent: the replica has no group. */
  readonly group?: GroupService;
  /** Extends the deadlines of imports, because a part of a large call has arrived. */
  readonly arriving?: () => void;
}
export type ReplicaHost = Host<ReplicaService, SimConnection>;
export type ReplicaNetwork = Network<ReplicaService, SimConnection>;
type Channel = Parameters<CallTable<ReplicaService, SimConnection>['open']>[0];

/** Calls a replica over a simulated connection. */
export class SimConnection extends Caller<KvOperation, Uint8Array> {
  readonly #channel: Channel;

  constructor(channel: Channel) {
    super();
    this.#channel = channel;
  }

  call(name: CallName | GroupCallName, request: unknown, timeoutMs: number, done: Done<never>): void {
    this.#channel.call(name, request, timeoutMs, done);
  }

  close(): void {
    this.#channel.close();
  }
}

/** A refusal whose advice has a fixed length, so that seeds replay when the error catalogue changes. */
const REFUSAL = new BaristaError('ERR_BEHIND', 'a refusal of about this length', { advice: ' '.repeat(156) });
const WITHOUT_REPLY: ReadonlySet<string> = new Set([
  'news',
  'found',
  'keepSession',
  'handOver',
  'rescue',
  'leave',
  'fence',
  'controlPostgres',
]);
const writer = new BinaryWriter(FRAME_BYTES_MAX);

type Answer = (request: unknown, done: Done<never>) => void;

/** The calls of replicas, groups and their clients. */
export const REPLICA_CALLS: CallTable<ReplicaService, SimConnection> = {
  names: [
    'write',
    'read',
    'pull',
    'news',
    'status',
    'link',
    'unlink',
    'stabilize',
    'store',
    'log',
    'retire',
    'shutdown',
    ...(Object.keys(NO_GROUP) as GroupCallName[]),
    'throttle',
  ] satisfies (CallName | GroupCallName)[],
  answer: (service, name: CallName | GroupCallName, request, done) => {
    if (!isGroupCall(name)) return answerCall(service as never, name, request, done);
    const { group = NO_GROUP } = service;
    (group[name] as Answer).call(group, request, done);
  },
  arriving: (service) => service.arriving?.(),
  open: (channel) => new SimConnection(channel),
  /** Encodes the message as a replica or client does. The bytes that `deflates` saves depend on the version of zlib. */
  bytesOf: (name: CallName | GroupCallName, what, message, deflates) => {
    const {
      callHead,
      replyHead,
      arguments: request,
      result,
      usesDeltas,
    } = formOf(name, what === 'request' ? message : undefined);
    writer.deflates = deflates;
    writer.begin(what === 'request' ? callHead : replyHead, 1);
    const content: number[] = [];
    writer.content = usesDeltas && !deflates ? content : null;
    if (what === 'request') (request as Codec<unknown>).write(writer, message);
    // For a call that has a reply, a missing one is a refusal.
    else
      result.write(writer, message !== undefined || WITHOUT_REPLY.has(name) ? succeed(message ?? {}) : fail(REFUSAL));
    writer.end();
    const { length } = writer;
    const isPacked = writer.content !== null && length <= PACKED_FRAME_BYTES_MAX;
    writer.content = null;
    writer.release(false);
    const contentBytes = content.reduce((sum, value, at) => sum + (at % 2) * value, 0);
    return isPacked ? contentBytes + Math.ceil((length - contentBytes) * PACKED_PART) : length;
  },
  detailOf: (answer) => {
    if ('writes' in answer && Array.isArray(answer.writes)) return 1_000 + answer.writes.length;
    if ('stamp' in answer) return (answer.stamp as { readonly acceptTime: number }).acceptTime;
    return 'index' in answer ? (answer.index as number) : 2;
  },
};

/** Returns the method of barista.thrift. A write goes as `write` unless it is a batch. */
function formOf(name: CallName | GroupCallName, request: unknown): Method<unknown, unknown> {
  // All commands to a group have one kind of answer.
  if (name === 'agree' && request === undefined) return METHODS.change as Method<unknown, unknown>;
  if (name !== 'write') return methodOf(name, request);
  const isOfSeveral = request !== undefined && isBatch(request as Submission<KvOperation>);
  return (isOfSeveral ? METHODS.batch : METHODS.write) as Method<unknown, unknown>;
}

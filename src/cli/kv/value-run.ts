import { randomUUID } from 'node:crypto';
import { describeNoEffect } from '../../../master/output/format.js';
import { partFrom } from '../../../master/parsing/operation-syntax.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { ClientId, ReplicaId } from '../../base/ids.js';
import { BATCH_BYTES_MAX } from '../../base/limits.js';
import { promised } from '../../base/outcome.js';
import { quoted } from '../../base/printable.js';
import { Client } from '../../client/client.js';
import { entryFields } from '../../formats/entry-json.js';
import { ScriptBytes } from '../../formats/script-bytes.js';
import type { ScriptLine } from '../../formats/script-source.js';
import type { BatchPart, WriteReply } from '../../kv/core/messages/messages.js';
import type { HoldsReply } from '../../kv/core/messages/read.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import { Session } from '../../kv/core/sessions/session.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { secureDialer } from '../../net/secure-dialer.js';
import { ReplicaConnection } from '../../rpc/client.js';
import { printFailure, readStandardInput, show, showLines, showValue, valueFrom } from '../standard-streams.js';
import type { ClientRequest } from './client-request.js';
import { accepted, missingWritesError } from './connections.js';

/** The maximum input size of a batch. Quoted operations may be longer than their content. */
const BATCH_INPUT_BYTES_MAX = 8 * BATCH_BYTES_MAX;

async function operationOf(task: WriteTask): Promise<KvOperation> {
  switch (task.kind) {
    case 'put':
      return {
        kind: task.ifAbsent ? 'putIfAbsent' : 'put',
        value: await valueFrom(task.value),
        ...(task.ttlMs === null ? {} : { ttlMs: task.ttlMs }),
      };
    case 'delete':
      return { kind: 'delete' };
    case 'increment':
      return { kind: 'increment', by: task.by };
    case 'append':
      return { kind: 'append', bytes: await valueFrom(task.value) };
    case 'add-to-set':
      return { kind: 'setAdd', member: task.member };
    case 'remove-from-set':
      return { kind: 'setRemove', member: task.member };
    case 'merge': {
      const { procedure, expects } = task;
      const expected = expects?.kind === 'value' ? Buffer.from(expects.text) : (expects?.kind ?? null);
      const reading = task.reads.length === 0 ? {} : { reads: task.reads };
      return { kind: 'merge', procedure, expects: expected, value: await valueFrom(task.value), ...reading };
    }
  }
}

/** Parses the operations of a batch, one per line. Throws ERR_SYNTAX, which names the invalid one. */
async function partsFrom(operations: readonly string[]): Promise<BatchPart<KvOperation>[]> {
  const parts: (BatchPart<KvOperation> | null)[] = [];
  const lines = operations.length > 0 ? operations.map(lineOf) : new ScriptBytes(standardInput(BATCH_INPUT_BYTES_MAX));
  for await (const line of lines) {
    if (line.kind === 'refused') {
      const { message, advice, reason } = line.error;
      const what =
        reason === 'not-utf8' || reason === 'line-too-long' ? message.replace('the line', 'standard input') : message;
      throw new BaristaError('ERR_SYNTAX', `${what}, in line ${line.number}`, { cause: line.error, advice });
    }
    try {
      parts.push(partFrom(line.text));
    } catch (thrown) {
      const error = toBaristaError(thrown);
      throw error.told(`operation ${line.number}: ${error.message}`);
    }
  }
  return parts.filter((part) => part !== null);
}

function lineOf(text: string, at: number): ScriptLine {
  return { kind: 'text', number: at + 1, text };
}

async function* standardInput(bytesMax: number): AsyncGenerator<Uint8Array> {
  yield await readStandardInput(bytesMax, 'Split it into several batches.');
}

/** Milliseconds that a put waits for the replica's current accept time. */
const TIME_WAIT_MS = 500;

async function withClient(request: ClientRequest, work: (client: Client) => Promise<number>): Promise<number> {
  const client = new Client(new Session<KvOperation>(randomUUID() as ClientId), request.timeoutMs);
  client.retryAt = request.retryAt ?? 'any-replica';
  const secure = secureDialer(request.tls);
  const connections = request.at.map((address) => new ReplicaConnection({ address, secure }));
  try {
    const ordered = await wholeFirst(connections, request.timeoutMs);
    // A client tries replicas in the order of their ids, so their positions serve as ids.
    for (const [index, connection] of ordered.entries()) client.attach(`${index}` as ReplicaId, connection);
    if (request.task.kind === 'put') client.session.recordTime(await timeAt(ordered[0], request.timeoutMs));
    return await work(client);
  } finally {
    client.close();
  }
}

/** Puts the first whole replica that responds first. Without one, the partial replicas come before those that do not respond. */
async function wholeFirst(
  replicas: readonly ReplicaConnection[],
  timeoutMs: number,
): Promise<readonly ReplicaConnection[]> {
  if (replicas.length === 1) return replicas;
  const request = { needs: new VersionVector(), budgetMs: 0 };
  const partial: ReplicaConnection[] = [];
  const silent: ReplicaConnection[] = [];
  for (const [at, replica] of replicas.entries()) {
    const isLastChoice = at === replicas.length - 1 && partial.length === 0;
    const reply = isLastChoice
      ? { isPartial: false }
      : await promised<HoldsReply>((done) => replica.holds(request, timeoutMs, done)).catch(() => null);
    if (reply !== null && reply.isPartial !== true) return [...replicas.slice(at), ...partial, ...silent];
    (reply === null ? silent : partial).push(replica);
  }
  return [...partial, ...silent];
}

/**
 * Returns the replica's current accept time; 0 if it does not respond quickly. A put ordered after that time
 * permanently replaces the current value.
 */
async function timeAt(replica: ReplicaConnection | undefined, timeoutMs: number): Promise<number> {
  const request = { needs: new VersionVector(), budgetMs: 0 };
  const asked = promised<HoldsReply>((done) => replica?.holds(request, Math.min(timeoutMs, TIME_WAIT_MS), done));
  return replica === undefined ? 0 : asked.then(({ now = 0 }) => now).catch(() => 0);
}

/**
 * Prints a remark for each operation without effect. This is not a failure, since a late write may still make it apply.
 */
async function reportNoEffects(
  client: Client,
  parts: readonly BatchPart<KvOperation>[],
  reply: WriteReply,
): Promise<void> {
  if (reply.kind === 'missing') return;
  for (const { key, operation } of parts) {
    const why = await promised<string | null>((done) => client.explainNoEffect(key, operation, reply.stamp, done));
    if (why !== null) process.stderr.write(`barista: ${describeNoEffect(key, why)}\n`);
  }
}

async function get(client: Client, { key, form }: GetTask): Promise<number> {
  const reply = await client.get(key);
  if (reply.kind === 'missing') throw missingWritesError(reply.missing);
  if (reply.kind === 'absent') {
    const message = `key ${quoted(key)} not found`;
    printFailure({ code: 'ERR_KEY', message, advice: 'Write it first, or query a replica that has received it.' });
    return 1;
  }
  const { value, expires, endsAt = expires } = reply;
  if (form === 'json') await showLines([JSON.stringify(entryFields(key, value, endsAt))]);
  else if (form === 'raw') await show(value);
  else await showValue(value);
  return 0;
}

export async function handleWrite(request: ClientRequest, task: WriteTask): Promise<number> {
  const operation = await operationOf(task);
  return withClient(request, async (client) => {
    const reply = await promised<WriteReply>((done) => client.write(task.key, operation, done));
    await reportNoEffects(client, [{ key: task.key, operation }], reply);
    return accepted(request, reply);
  });
}

export async function handleBatch(request: ClientRequest, task: BatchTask): Promise<number> {
  const parts = await partsFrom(task.operations);
  return withClient(request, async (client) => {
    const reply = await promised<WriteReply>((done) => client.batch(parts, done));
    await reportNoEffects(client, parts, reply);
    return accepted(request, reply);
  });
}

export async function handleGet(request: ClientRequest, task: GetTask): Promise<number> {
  return withClient(request, (client) => get(client, task));
}

export type WriteTask =
  | {
      readonly kind: 'put';
      readonly key: string;
      readonly value: string;
      readonly ifAbsent: boolean;
      /** The time to live; null for no expiry. */
      readonly ttlMs: number | null;
    }
  | { readonly kind: 'increment'; readonly key: string; readonly by: number }
  | { readonly kind: 'append'; readonly key: string; readonly value: string }
  | {
      readonly kind: 'merge';
      readonly key: string;
      readonly value: string;
      /** `name@version`. */
      readonly procedure: string;
      /** The value that the merge expects; null for no expectation. */
      readonly expects: { readonly kind: 'value'; readonly text: string } | { readonly kind: 'absent' } | null;
      /** Other keys whose values the procedure receives. */
      readonly reads: readonly string[];
    }
  | { readonly kind: 'add-to-set'; readonly key: string; readonly member: string }
  | { readonly kind: 'remove-from-set'; readonly key: string; readonly member: string }
  | { readonly kind: 'delete'; readonly key: string };

/** If `operations` is empty, they are read from standard input. */
export type BatchTask = { readonly kind: 'batch'; readonly operations: readonly string[] };

export type GetTask = { readonly kind: 'get'; readonly key: string; readonly form: 'text' | 'raw' | 'json' };

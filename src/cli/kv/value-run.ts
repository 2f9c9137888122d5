import { describeNoEffect } from '../../../master/output/format.js';
import { partFrom } from '../../../master/parsing/operation-syntax.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { BATCH_BYTES_MAX } from '../../base/limits.js';
import { quoted } from '../../base/printable.js';
import { binary } from '../../client/session/binary-codec.js';
import type { Batch, Operation, Write } from '../../client/session/calls.js';
import { openSession } from '../../client/session/open-session.js';
import { decodeOperation, encodeOperation, ttlOption } from '../../client/session/operations.js';
import type { Session } from '../../client/session/session.js';
import { entryFields } from '../../formats/entry-json.js';
import { ScriptBytes } from '../../formats/script-bytes.js';
import type { ScriptLine } from '../../formats/script-source.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import { hasSameStamp } from '../../kv/core/model/write.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { describeMismatch, mayMismatch } from '../../kv/machine/type-mismatch.js';
import { printFailure, readStandardInput, show, showLines, showValue, valueFrom } from '../standard-streams.js';
import type { ClientRequest } from './client-request.js';
import { accepted, missingWritesError } from './connections.js';
import { OrderedRoute } from './ordered-route.js';
import { millisecondsAt } from './past-time.js';

/** The maximum input size of a batch. Quoted operations may be longer than their content. */
const BATCH_INPUT_BYTES_MAX = 8 * BATCH_BYTES_MAX;

interface GetFlags {
  readonly raw?: true;
  readonly json?: true;
  readonly asOf?: string;
}

interface WriteFlags {
  readonly ifAbsent?: true;
  readonly ttl?: number;
  readonly with: string;
  readonly expects?: string;
  readonly expectsAbsent?: true;
  readonly reads: readonly string[];
}

export async function put(request: ClientRequest, key: string, word: string, { ifAbsent, ttl }: WriteFlags) {
  return write(request, key, {
    kind: ifAbsent ? 'putIfAbsent' : 'put',
    value: await valueFrom(word),
    ...ttlOption(ttl),
  });
}

export const remove = (request: ClientRequest, key: string) => write(request, key, { kind: 'delete' });

export const increment = (request: ClientRequest, key: string, by: number) =>
  write(request, key, { kind: 'increment', by });

export const append = async (request: ClientRequest, key: string, word: string) =>
  write(request, key, { kind: 'append', value: await valueFrom(word) });

export const addToSet = (request: ClientRequest, key: string, member: string) =>
  write(request, key, { kind: 'setAdd', member });

export const removeFromSet = (request: ClientRequest, key: string, member: string) =>
  write(request, key, { kind: 'setRemove', member });

export async function merge(request: ClientRequest, key: string, word: string, flags: WriteFlags) {
  const { with: procedure, expects, expectsAbsent = false, reads } = flags;
  return write(request, key, {
    kind: 'merge',
    procedure,
    value: await valueFrom(word),
    expectsAbsent,
    ...(expects !== undefined && { expects: Buffer.from(expects) }),
    ...(reads.length > 0 && { reads }),
  });
}

function write(request: ClientRequest, key: string, operation: Operation<Uint8Array>): Promise<number> {
  return withSession(request, async (session, route) => {
    if (operation.kind === 'put' || operation.kind === 'putIfAbsent') await route.hearFirst();
    const written = await session.write(key, operation);
    return finish(request, session, [{ key, operation: encodeOperation(binary, operation) }], written);
  });
}

/** If there are no `operations`, they are read from standard input. */
export async function batch(request: ClientRequest, operations: readonly string[]): Promise<number> {
  const parts = await partsFrom(operations);
  const decoded = parts.map(({ key, operation }) => ({ key, ...decodeOperation(binary, key, operation) }));
  return withSession(request, async (session) => finish(request, session, parts, await session.batch(decoded)));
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

async function withSession<T>(
  request: ClientRequest,
  work: (session: Session<Uint8Array>, route: OrderedRoute) => Promise<T>,
): Promise<T> {
  using route = new OrderedRoute(request);
  await route.preferSynced();
  const { retryAt = 'any-replica' } = request;
  return await work(openSession(route, { codec: binary, onMissing: 'try-another', retryAt }), route);
}

/**
 * Prints a remark for each operation without effect, and waits for replication. No effect is no failure, since a late
 * write may still make the operation apply.
 */
async function finish(
  request: ClientRequest,
  session: Session<Uint8Array>,
  parts: readonly BatchPart<KvOperation>[],
  written: Write | Batch,
): Promise<number> {
  if (written.kind === 'missing') throw missingWritesError(written);
  for (const { key, operation } of parts.filter((part) => mayMismatch(part.operation))) {
    // The write is accepted, so a read that fails must not fail the command.
    const read = await session.get(key).catch(() => null);
    if (read === null || read.kind === 'missing') continue;
    if (read.kind === 'found' && hasSameStamp(read.stamp, written.stamp)) continue;
    const why = describeMismatch(operation, read.kind === 'found' ? read.value : undefined);
    if (why !== null) process.stderr.write(`barista: ${describeNoEffect(key, why)}\n`);
  }
  return accepted(request, written);
}

export async function get(request: ClientRequest, key: string, { raw, json, asOf }: GetFlags): Promise<number> {
  const options = asOf === undefined ? {} : { asOf: millisecondsAt(asOf) };
  const reply = await withSession(request, (session) => session.get(key, options));
  if (reply.kind === 'missing') throw missingWritesError(reply);
  if (reply.kind === 'absent' && asOf !== undefined) {
    const message = `key ${quoted(key)} was absent at that time`;
    printFailure({ code: 'ERR_KEY', message, advice: '`barista history` lists its writes.' });
    return 1;
  }
  if (reply.kind === 'absent') {
    const message = `key ${quoted(key)} not found`;
    printFailure({ code: 'ERR_KEY', message, advice: 'Write it first, or query a replica that has received it.' });
    return 1;
  }
  const { value, expires: endsAt } = reply;
  if (json) await showLines([JSON.stringify(entryFields(key, value, endsAt))]);
  else if (raw) await show(value);
  else await showValue(value);
  return 0;
}

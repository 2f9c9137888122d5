import { randomUUID } from 'node:crypto';
import { fstatSync } from 'node:fs';
import { describeMisfit, formatEntry, formatWrite } from '../../../master/format.js';
import { partFrom } from '../../../master/operation-words.js';
import { logPages, storePages } from '../../../master/pages.js';
import type { Address } from '../../base/address.js';
import { TOO_LONG } from '../../base/checks.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import type { ClientId, ReplicaId } from '../../base/ids.js';
import { BATCH_BYTES_MAX, DEFAULT_LIMITS } from '../../base/limits.js';
import { assert, fail, promised, succeed } from '../../base/outcome.js';
import { formatCount, quoted } from '../../base/printable.js';
import { Failover, UNTIMED } from '../../base/retry/failover.js';
import { isUnreachable } from '../../base/retry/failures.js';
import { Client } from '../../client/client.js';
import { entryFields } from '../../formats/entry-json.js';
import { ScriptBytes } from '../../formats/script-bytes.js';
import type { ScriptLine } from '../../formats/script-source.js';
import type { LogReply, StabilizeReply, Status, StoreReply } from '../../kv/core/messages/admin.js';
import type { BatchPart, WriteReply } from '../../kv/core/messages/messages.js';
import type { HoldsReply } from '../../kv/core/messages/read.js';
import { Session } from '../../kv/core/session.js';
import { VersionVector } from '../../kv/core/version-vector.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { type SecureDialer, secureDialer } from '../../net/secure-dialer.js';
import { ReplicaConnection } from '../../rpc/client.js';
import { describeFailure, PIPE_CLOSED_STATUS } from '../failure.js';
import { printableLines } from '../printable-lines.js';
import { forStandardOutput } from '../terminal-output.js';
import { formatForTerminal, formatStatus, formatStatusJson, linkNote } from './client-format.js';
import type { ClientRequest, ClientTask, ValueOrigin } from './client-request.js';
import { advisedFor } from './command-advice.js';

/** The most bytes that are read for the operations of a batch. Quoted operations may be longer than their content. */
const BATCH_INPUT_BYTES_MAX = 8 * BATCH_BYTES_MAX;

/** Milliseconds that a replica takes at most to find out how a new link works. */
const LINKING_MS = 2_000;

/** Runs the task of a command, and closes its connections. Returns the exit status; rejects with a coded error. */
export async function runClient(request: ClientRequest): Promise<number> {
  // `show` handles errors of standard output. Errors of standard error are ignored, since the exit status says the
  // same.
  process.stdout.on('error', () => {});
  process.stderr.on('error', () => {});
  try {
    return await runTask(request);
  } catch (thrown) {
    if (isPipeClosed(thrown)) return PIPE_CLOSED_STATUS;
    throw thrown instanceof BaristaError ? advisedFor(request, thrown) : thrown;
  }
}

async function runTask(request: ClientRequest): Promise<number> {
  const { task, timeoutMs } = request;
  switch (task.kind) {
    case 'put':
    case 'increment':
    case 'append':
    case 'add-to-set':
    case 'remove-from-set':
    case 'merge':
    case 'delete': {
      const operation = await operationOf(task);
      return withClient(request, async (client) => {
        const reply = await promised<WriteReply>((done) => client.write(task.key, operation, done));
        await tellMisfits(client, [{ key: task.key, operation }], reply);
        return accepted(request, reply);
      });
    }
    case 'batch': {
      const parts = await partsFrom(task.operations);
      return withClient(request, async (client) => {
        const reply = await promised<WriteReply>((done) => client.batch(parts, done));
        await tellMisfits(client, parts, reply);
        return accepted(request, reply);
      });
    }
    case 'get':
      return withClient(request, (client) => get(client, task));
    case 'watch': {
      const { watchLines } = await import('./watch-run.js');
      for await (const line of watchLines(request, task)) await showLines([line]);
      return 0;
    }
    case 'history': {
      const { historyLines } = await import('./conflict-run.js');
      for await (const lines of historyLines(request, task)) await showLines(lines);
      return 0;
    }
    case 'restore':
    case 'dismiss': {
      const { resolve } = await import('./conflict-run.js');
      return accepted(request, await resolve(request, task));
    }
    case 'conflicts': {
      const { conflictLines } = await import('./conflict-run.js');
      for await (const line of conflictLines(request, task)) await showLines([line]);
      return 0;
    }
    case 'status':
      return showEachStatus(request, task.json);
    case 'verify': {
      const { verify } = await import('../admin/verify-run.js');
      const secure = secureDialer(request.tls);
      return verify(request, task, (address) => new ReplicaConnection({ address, secure }), showLines);
    }
    case 'link':
      return withReplica(request, async (replica) => {
        const { id, host, port } = task.peer;
        const peer = id as ReplicaId;
        const request = { peer, address: { host, port }, incarnation: null, by: 'operator' } as const;
        await promised<void>((done) => replica.link(request, timeoutMs + LINKING_MS, done));
        const status = await promised<Status>((done) => replica.status(timeoutMs, done));
        const note = linkNote(status, peer);
        if (note !== null) process.stderr.write(`barista: ${note}\n`);
      });
    case 'unlink':
      return withReplica(request, async (replica) => {
        const { strangerNote } = await import('../admin/known-replicas.js');
        const note = await strangerNote(replica, timeoutMs, task.peer);
        await promised<void>((done) => replica.unlink({ peer: task.peer as ReplicaId }, timeoutMs, done));
        if (note !== null) process.stderr.write(`barista: ${note}\n`);
      });
    case 'retire':
      return withReplica(request, async (replica) => {
        await promised<void>((done) => replica.retire({ id: task.id as ReplicaId }, timeoutMs, done));
      });
    case 'compact':
      return compact(request);
    case 'group': {
      const { groupLines } = await import('../../client/group/group-admin.js');
      await showLines(await groupLines(request, task));
      return 0;
    }
    case 'postgres': {
      const { postgresLines } = await import('../postgres/postgres-run.js');
      await showLines(await postgresLines(request, task));
      return 0;
    }
    case 'tree': {
      if (task.isEphemeral) {
        const { holdNode } = await import('../group/hold-run.js');
        return holdNode(request, task, task.value === null ? new Uint8Array() : await valueFrom(task.value), show);
      }
      const { treeOutput } = await import('../group/tree-run.js');
      for await (const output of treeOutput(request, task, valueFrom)) await showNodes(output);
      return 0;
    }
    case 'group-keys': {
      const { groupKeysOutput } = await import('../group/group-keys-run.js');
      for await (const output of groupKeysOutput(request, task, valueFrom)) await showNodes(output);
      return 0;
    }
    case 'sql': {
      const { runSql } = await import('../sql/run.js');
      await runSql(request, task, show);
      return 0;
    }
    case 'keys': {
      const { keyLines } = await import('./keys-run.js');
      for await (const lines of keyLines(request, task)) await showLines(lines);
      return 0;
    }
    case 'store':
      return withReplica(request, async (replica) => {
        const format = task.json
          ? (key: string, value: Uint8Array) => JSON.stringify(entryFields(key, value))
          : formatEntry;
        const pages = storePages((page) =>
          promised<StoreReply<Uint8Array>>((done) => replica.store(page, timeoutMs, done)),
        );
        for await (const page of pages) await showLines(page.map(({ key, value }) => format(key, value)));
      });
    case 'dump': {
      const { dumpText, dumpTo } = await import('./dump-run.js');
      if (task.path !== null) await showLines(await dumpTo(task.path, request, task));
      else for await (const text of dumpText(request, task)) await show(forStandardOutput(text));
      return 0;
    }
    case 'load': {
      const { load } = await import('./load-run.js');
      await showLines(await load(request, task));
      return 0;
    }
    case 'export': {
      const { makeBundle } = await import('../admin/bundle-run.js');
      return withReplica(request, async (replica) => {
        await showLines(await makeBundle(replica, timeoutMs, task));
      });
    }
    case 'import': {
      const { takeBundle } = await import('../admin/bundle-run.js');
      return withReplica(request, async (replica) => {
        await showLines(await takeBundle(replica, timeoutMs, task, request.tls));
      });
    }
    case 'backup': {
      const { backupLines } = await import('../admin/backup-run.js');
      return withReplica(request, async (replica) => {
        await showLines(await backupLines(replica, timeoutMs, task));
      });
    }
    case 'verify-backup': {
      const { verifyLines } = await import('../admin/backup-run.js');
      await showLines(await verifyLines(task, request.tls));
      return 0;
    }
    case 'restore-data': {
      const { restoreLines } = await import('../admin/backup-run.js');
      await showLines(await restoreLines(task, request.tls));
      return 0;
    }
    case 'user': {
      const { credentialsOf, manageUsers } = await import('../admin/rights-run.js');
      const tls = credentialsOf(task, request.tls);
      return withAny({ ...request, tls }, async (replica) => {
        await showLines(await manageUsers(replica, timeoutMs, task, tls));
      });
    }
    case 'limit': {
      const { credentialsOf, limitReplica, warnOfMembership } = await import('../admin/rights-run.js');
      const { strangerNote } = await import('../admin/known-replicas.js');
      let note: string | null = null;
      // Replicas tell each other their status, and tell it to users with rights; the authority has none.
      await withAny({ ...request, tls: credentialsOf(task, request.tls, 'replica') }, async (replica) => {
        note = await strangerNote(replica, timeoutMs, task.replica).catch((thrown) => {
          // The holder of the CA key must be able to change limits even if this name was revoked.
          if (thrown instanceof BaristaError && thrown.code === 'ERR_DENIED') return null;
          throw thrown;
        });
        await warnOfMembership(replica, timeoutMs, task);
      });
      const tls = credentialsOf(task, request.tls);
      return withAny({ ...request, tls }, (replica) => limitReplica(replica, timeoutMs, task, tls, note));
    }
    case 'log':
      return withReplica(request, async (replica) => {
        const pages = logPages((page) => promised<LogReply<KvOperation>>((done) => replica.log(page, timeoutMs, done)));
        for await (const page of pages) await showLines(page.map(formatWrite));
      });
  }
}

type WriteTask = Extract<
  ClientTask,
  { readonly kind: 'put' | 'delete' | 'increment' | 'append' | 'add-to-set' | 'remove-from-set' | 'merge' }
>;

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

/** Milliseconds that a put waits for the accept time of the replica. */
const TIME_WAIT_MS = 500;

async function withClient(request: ClientRequest, work: (client: Client) => Promise<number>): Promise<number> {
  const client = new Client(new Session<KvOperation>(randomUUID() as ClientId), request.timeoutMs);
  // A client tries replicas in the order of their ids, so their positions serve as ids.
  const secure = secureDialer(request.tls);
  const connections = request.at.map((address) => new ReplicaConnection({ address, secure }));
  for (const [place, connection] of connections.entries()) client.attach(`${place}` as ReplicaId, connection);
  try {
    if (request.task.kind === 'put') client.session.heard(await timeAt(connections[0], request.timeoutMs));
    return await work(client);
  } finally {
    client.close();
  }
}

/**
 * Returns the accept time at the replica; 0 if it does not answer soon. A put that is ordered after it replaces the
 * present value for good.
 */
async function timeAt(replica: ReplicaConnection | undefined, timeoutMs: number): Promise<number> {
  const request = { needs: new VersionVector(), budgetMs: 0 };
  const asked = promised<HoldsReply>((done) => replica?.holds(request, Math.min(timeoutMs, TIME_WAIT_MS), done));
  return replica === undefined ? 0 : asked.then(({ now = 0 }) => now).catch(() => 0);
}

/**
 * Compacts the log of a replica. Reports each neighbour from which the replica could not pull, since that may have
 * writes which others know only through it.
 */
async function compact(request: ClientRequest): Promise<number> {
  const { timeoutMs } = request;
  let status = 0;
  await withReplica(request, async (replica) => {
    const ask = (): Promise<Status> => promised((done) => replica.status(timeoutMs, done));
    const before = await ask();
    const order = { peers: null, budgetMs: timeoutMs, compact: true };
    const reply = await promised<StabilizeReply>((done) => replica.stabilize(order, 2 * timeoutMs, done));
    const after = await ask();
    await showLines([`base ${before.base} ${after.base}`, `writes ${before.writes} ${after.writes}`]);
    for (const { peer, done, error } of reply.outcomes) {
      if (done) continue;
      status = 1;
      const code = error?.code ?? 'ERR_TIMEOUT';
      tell(BaristaError.of(code, `the pull from replica ${peer}: ${error?.message ?? 'it is still in progress'}`));
    }
  });
  return status;
}

async function withReplica(
  { at, tls }: ClientRequest,
  work: (replica: ReplicaConnection) => Promise<void>,
): Promise<number> {
  const [address] = at;
  assert(address !== undefined && at.length === 1, 'the command speaks to one replica');
  await withConnection(address, secureDialer(tls), work);
  return 0;
}

/** Has the first replica that can be reached do the work. */
async function withAny(request: ClientRequest, work: (replica: ReplicaConnection) => Promise<void>): Promise<number> {
  const failover = new Failover<Address, number>();
  let step = failover.round(request.at, UNTIMED);
  while (step.kind === 'send') {
    const outcome = await withReplica({ ...request, at: [step.to] }, work).then(succeed, (thrown) => {
      // Work that a replica has refused may be partly done, and is not repeated elsewhere.
      if (thrown instanceof BaristaError && isUnreachable(thrown.code)) return fail<number>(thrown);
      throw thrown;
    });
    step = failover.after(outcome, UNTIMED);
  }
  if (step.kind === 'reply') return step.reply;
  throw failover.lastError;
}

async function withConnection<T>(
  address: Address,
  secure: SecureDialer | undefined,
  work: (replica: ReplicaConnection) => Promise<T>,
): Promise<T> {
  const replica = new ReplicaConnection({ address, secure });
  try {
    return await work(replica);
  } finally {
    replica.close();
  }
}

async function accepted({ at, timeoutMs, tls, goal }: ClientRequest, reply: WriteReply): Promise<number> {
  if (reply.kind === 'missing') throw lacking(reply.missing);
  if (goal === null) return 0;
  const { waitForWrite } = await import('../../client/wait-for-write.js');
  const { WRITE_STANDS } = await import('../../client/session/replica-session.js');
  try {
    await waitForWrite(at, secureDialer(tls), timeoutMs, reply.stamp, goal);
  } catch (thrown) {
    throw toBaristaError(thrown).advised(WRITE_STANDS);
  }
  return 0;
}

/**
 * Prints a remark for each operation without effect. That is no failure, since a write that arrives late may still make
 * it apply.
 */
async function tellMisfits(client: Client, parts: readonly BatchPart<KvOperation>[], reply: WriteReply): Promise<void> {
  if (reply.kind === 'missing') return;
  for (const { key, operation } of parts) {
    const why = await promised<string | null>((done) => client.misfit(key, operation, reply.stamp, done));
    if (why !== null) process.stderr.write(`barista: ${describeMisfit(key, why)}\n`);
  }
}

async function get(client: Client, { key, form }: Extract<ClientTask, { kind: 'get' }>): Promise<number> {
  const reply = await client.get(key);
  if (reply.kind === 'missing') throw lacking(reply.missing);
  if (reply.kind === 'absent') {
    const message = `key ${quoted(key)} not found`;
    tell({ code: 'ERR_KEY', message, advice: 'Write it first, or query a replica that has received it.' });
    return 1;
  }
  const { value, expires, endsAt = expires } = reply;
  if (form === 'json') await showLines([JSON.stringify(entryFields(key, value, endsAt))]);
  else if (form === 'raw') await show(value);
  else await showValue(value);
  return 0;
}

/** Prints a value and a line end. A pipe or a file gets the exact bytes. */
function showValue(value: Uint8Array): Promise<void> {
  return show(process.stdout.isTTY ? `${formatForTerminal(value)}\n` : Buffer.concat([value, Buffer.from('\n')]));
}

/** Prints the output of a command about the nodes of a group: lines, or one value. */
function showNodes(output: string | Uint8Array): Promise<void> {
  return typeof output === 'string' ? show(printableLines(output)) : showValue(output);
}

/** Prints the status of each replica. Reports replicas that cannot be reached, and prints the others all the same. */
async function showEachStatus(request: ClientRequest, json: boolean): Promise<number> {
  const { at, timeoutMs } = request;
  const secure = secureDialer(request.tls);
  const statuses = await Promise.allSettled(
    at.map((address) =>
      withConnection(address, secure, (replica) => promised<Status>((done) => replica.status(timeoutMs, done))),
    ),
  );
  let shown = 0;
  for (const status of statuses) {
    if (status.status === 'rejected') {
      tell(advisedFor(request, toBaristaError(status.reason)));
    } else if (json) {
      await showLines([formatStatusJson(status.value)]);
    } else {
      await showLines([...(shown > 0 ? [''] : []), ...formatStatus(status.value)]);
      shown++;
    }
  }
  return statuses.every(({ status }) => status === 'fulfilled') ? 0 : 1;
}

async function valueFrom(origin: ValueOrigin): Promise<Uint8Array> {
  return origin.kind === 'word'
    ? new TextEncoder().encode(origin.text)
    : readStandardInput(DEFAULT_LIMITS.valueBytesMax, `That is the maximum size of a value. ${TOO_LONG}`);
}

async function readStandardInput(bytesMax: number, advice: string): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  try {
    // Node treats a directory as an empty stream.
    if (fstatSync(process.stdin.fd).isDirectory())
      throw fileError('ERR_OPTION', null, 'read', 'standard input', 'EISDIR');
    for await (const chunk of process.stdin as AsyncIterable<Uint8Array>) {
      chunks.push(chunk);
      bytes += chunk.length;
      // The rest is not read, since it may have no end.
      if (bytes > bytesMax) break;
    }
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', 'standard input');
  }
  if (bytes <= bytesMax) return Buffer.concat(chunks);
  throw new BaristaError('ERR_INVALID_VALUE', `standard input has more than ${formatCount(bytesMax)} bytes`, {
    advice,
  });
}

function lacking(missing: VersionVector): BaristaError {
  return new BaristaError('ERR_DEP', `no responding replica has the writes that the session depends on: ${missing}`);
}

function tell(failure: Parameters<typeof describeFailure>[1]): void {
  process.stderr.write(describeFailure('barista: ', failure));
}

/** Thrown when nobody reads standard output any more, which is not reported as a failure. */
class PipeClosed extends Error {}

/** True also for an error that names the place in a text at which the reader was gone. */
function isPipeClosed(thrown: unknown): boolean {
  return thrown instanceof PipeClosed || (thrown instanceof Error && isPipeClosed(thrown.cause));
}

/** Prints lines with their control characters escaped. That also suits JSON, in which DEL and C1 may be raw. */
async function showLines(lines: readonly string[]): Promise<void> {
  if (lines.length > 0) await show(printableLines(`${lines.join('\n')}\n`));
}

/** Prints text. Resolves when it has left the process, so that output for a slow reader does not accumulate. */
function show(text: string | Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    process.stdout.write(text, (error) => {
      if (error === null || error === undefined) return resolve();
      if ('code' in error && error.code === 'EPIPE') return reject(new PipeClosed());
      reject(fileError('ERR_OUTPUT', error, 'write to', 'standard output'));
    });
  });
}

import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { ClientId } from '../../../src/base/ids.js';
import { SILENT_LOG } from '../../../src/base/log.js';
import { promised } from '../../../src/base/outcome.js';
import type { LogReply, Status, StoreReply } from '../../../src/kv/core/messages/admin.js';
import type { ReadReply, WriteReply } from '../../../src/kv/core/messages/messages.js';
import type { Write } from '../../../src/kv/core/model/write.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import { Procedures } from '../../../src/kv/machine/procedures.js';
import { type RunningReplica, startReplica } from '../../../src/server/replica.js';

/*
 * The data directories of versions before the first release open unchanged. Version 2 of the protocol had no operations but
 * put and delete, version 3 no merges and batches, version 4 no time to live.
 *
 * `protocol-N/` was made by a version with protocol N. `data.tar.gz` is a data directory with a log, compacted writes,
 * a resubmitted write and a retired replica. Except for version 3 it also has a checkpoint and an interrupted transfer.
 * For version 4 it has merges and batches in log, checkpoint and transfer, both compacted and resubmitted. `data.json`
 * is what it showed.
 */

interface Shown {
  readonly store: readonly string[];
  readonly log: readonly string[];
  readonly seen: string;
  readonly base: number;
  readonly retired: readonly string[];
}

/** What a version left behind. */
function leftBy(protocol: number) {
  const made = fileURLToPath(new URL(`./protocol-${protocol}/`, import.meta.url));
  const json = (name: string): unknown => JSON.parse(readFileSync(join(made, name), 'utf8'));
  return {
    protocol,
    shown: json('data.json') as Shown,
    archive: join(made, 'data.tar.gz'),
  };
}

type Left = ReturnType<typeof leftBy>;

let folder: string;
let replica: RunningReplica;
let isNew: boolean;

/** The directory is unpacked, and so a copy: the first time it takes a new incarnation. */
async function open(horizonMs?: number): Promise<void> {
  replica = await startReplica({
    horizonMs,
    id: 'a',
    cluster: 'old',
    tieBreak: 'higher',
    clock: 'logical',
    retryWindowMs: 4,
    incarnation: 2,
    newIncarnation: isNew,
    dataDir: join(folder, 'data'),
    listen: { host: '127.0.0.1', port: 0 },
    peers: [],
    advertised: null,
    maxDriftMs: null,
    antiEntropyMs: null,
    hasMaster: true,
    procedures: new Procedures(),
    log: SILENT_LOG,
    onShutdown: () => undefined,
  });
  isNew = false;
}

async function close(): Promise<void> {
  await new Promise<void>((resolve) => replica.close(resolve));
}

async function openLeft({ archive }: Left): Promise<void> {
  folder = mkdtempSync(join(tmpdir(), 'barista-earlier-'));
  execFileSync('tar', ['-xzf', archive, '-C', folder]);
  isNew = true;
  await open();
}

afterEach(async () => {
  await close();
  rmSync(folder, { recursive: true, force: true });
});

async function shown(): Promise<Shown> {
  const { driver } = replica;
  const status = await promised<Status>((done) => driver.status(done));
  const store = await promised<StoreReply<Uint8Array>>((done) => driver.store({ after: null, entriesMax: 100 }, done));
  const log = await promised<LogReply<KvOperation>>((done) => driver.log({ after: null, writesMax: 100 }, done));
  return {
    store: store.entries.map(({ key, value }) => `${key}=${new TextDecoder().decode(value).slice(0, 12)}`),
    log: log.entries.map(lineOf),
    seen: status.seen.toString(),
    base: status.base,
    retired: status.retired,
  };
}

function lineOf(write: Write<KvOperation>): string {
  const { acceptTime, origin, client, clientTime, operation, key, part, resubmitted } = write;
  const expects = operation.kind === 'merge' ? operation.expects : null;
  const expected = expects instanceof Uint8Array ? new TextDecoder().decode(expects) : expects;
  const marks = [
    ...(expected === null ? [] : [`expects ${expected}`]),
    ...(part === true ? ['part'] : []),
    ...(resubmitted === true ? ['anew'] : []),
  ];
  return `${acceptTime}@${origin} ${client}:${clientTime} ${[operation.kind, key, ...marks].join(' ')}`;
}

async function write(clientTime: number, key: string, operation: KvOperation): Promise<WriteReply> {
  const request = { client: 'now' as ClientId, clientTime, key, operation, after: 0, needs: null };
  return promised<WriteReply>((done) => replica.driver.write(request, done));
}

async function textOf(key: string): Promise<string> {
  const reply = await promised<ReadReply<Uint8Array>>((done) => replica.driver.read({ key, needs: null }, done));
  return reply.kind === 'found' ? new TextDecoder().decode(reply.value) : reply.kind;
}

/** What it claims now that it has another incarnation. */
function claimedBy({ shown: { seen } }: Left): string {
  return seen.replace(/^(a#1:\d+)/, '$1 a#2:0');
}

describe.each([2, 3, 4].map(leftBy))('of protocol $protocol', (left) => {
  beforeEach(() => openLeft(left));
  // These keys came in a transfer from b that was cut, so they are hidden.
  const claimed = left.shown.store.filter((line) => !line.startsWith('cut'));

  test('the data directory opens with all that it held, as its next incarnation', async () => {
    expect(await shown()).toEqual({ ...left.shown, store: claimed, seen: claimedBy(left) });
    for (const id of ['b', 'c']) await promised((done) => replica.driver.retire({ id }, done));
    await promised((done) => replica.driver.stabilize({ peers: null, budgetMs: 10_000, compact: true }, done));
    expect((await shown()).store).toEqual(left.shown.store);
  });

  test('its log waits for a horizon from the upgrade on', async () => {
    await close();
    await open(60_000);
    await promised((done) => replica.driver.stabilize({ peers: null, budgetMs: 10_000, compact: true }, done));
    const { store, log } = await shown();
    expect({ store, log }).toEqual({ store: claimed, log: left.shown.log });
  });

  test('it takes operations that it did not know, and keeps them', async () => {
    const before = await textOf('of-c');
    await write(1, 'of-c', { kind: 'append', bytes: bytes(', more') });
    await write(2, 'count', { kind: 'increment', by: 3 });
    await write(3, 'v', { kind: 'put', value: bytes('12') });
    await write(4, 'v', { kind: 'merge', procedure: 'highest@1', value: bytes('20'), expects: null });
    await write(5, 'lock', { kind: 'putIfAbsent', value: bytes('held'), ttlMs: 1_000 });
    await close();
    await open();
    expect(await textOf('lock')).toBe('held');
    expect([await textOf('of-c'), await textOf('count'), await textOf('v')]).toEqual([`${before}, more`, '3', '20']);
    const { store, log } = await shown();
    const others = (lines: readonly string[]) => lines.filter((line) => !/^(count|lock|of-c|v)=/.test(line));
    expect(others(store)).toEqual(others(claimed));
    expect(log.slice(0, left.shown.log.length)).toEqual(left.shown.log);
  });
});

function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

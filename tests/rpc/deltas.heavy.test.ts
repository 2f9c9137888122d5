import { deflateRawSync } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { ByteWriter } from '../../src/base/byte-codec.js';
import { BaristaError } from '../../src/base/errors.js';
import { type Origin, originOf, type ReplicaId } from '../../src/base/ids.js';
import { ORIGINS_MAX } from '../../src/base/limits.js';
import { type Done, fail, succeed } from '../../src/base/outcome.js';
import type { PullBatch, PullRequest, Report } from '../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { HYBRID_TICKS_PER_MS } from '../../src/kv/core/time/clock.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';
import { FRAME_BYTES_MAX, SERVED_ROWS_MAX } from '../../src/net/limits.js';
import {
  BinaryReader,
  BinaryWriter,
  HAS_DELTAS,
  MessageHeader,
  MessageType,
  messageHead,
} from '../../src/net/thrift.js';
import type { ReplicaConnection } from '../../src/rpc/client.js';
import { type Codec, list } from '../../src/rpc/codec.js';
import { Deltas } from '../../src/rpc/deltas.js';
import { report as reportCodec } from '../../src/rpc/kv/pull-codec.js';
import { versionVector } from '../../src/rpc/schema.js';
import { METHODS } from '../../src/rpc/services.js';
import './equality.js';
import { memoryService, ORIGIN, STANDING, TERMS } from './memory-service.js';
import { RawClient, readReply } from './raw-client.js';
import { connectTo, errorOf, reply, startServer } from './replica.js';

type Batch = PullBatch<KvOperation>;

const NOW = 1_800_000_000_000 * HYBRID_TICKS_PER_MS;
const originAt = (i: number): Origin => originOf(`till-${i}` as ReplicaId, 1 + (i % 3));

/** A vector in which only the first entry depends on `step`. */
function vectorOf(size: number, step = 0): VersionVector {
  return new VersionVector(Array.from({ length: size }, (_, i) => [originAt(i), NOW + (i === 0 ? step : i)]));
}

function requestOf(seen: VersionVector): PullRequest {
  const limits = { writesMax: 10, bytesMax: 1_000 };
  const rest = { resume: null, store: null, report: false, clock: 0, life: 1, outside: false };
  return { terms: TERMS, from: originAt(0), to: 'r1' as ReplicaId, seen, ...limits, ...rest };
}

function batchOf(seen: VersionVector, report: Report | null = null): Batch {
  return {
    from: ORIGIN,
    resumed: false,
    writes: [],
    seen,
    more: false,
    standing: STANDING,
    store: null,
    left: null,
    report,
  };
}

const echo = (request: PullRequest, done: Done<Batch>): void => done(succeed(batchOf(request.seen)));

function pull(connection: ReplicaConnection, seen: VersionVector): Promise<Batch> {
  return reply((ms, done) => connection.pull(requestOf(seen), ms, done));
}

/** Runs calls, and returns the bytes that they sent and received together. */
async function bytesOf({ traffic }: ReplicaConnection, calls: () => Promise<unknown>): Promise<number> {
  const before = traffic.sent + traffic.received;
  await calls();
  return traffic.sent + traffic.received - before;
}

const HEAD = messageHead(MessageType.reply, new Uint8Array());

function frameOf<T>(deltas: Deltas, codec: Codec<T>, value: T, head = HEAD): Buffer {
  const writer = new BinaryWriter(FRAME_BYTES_MAX);
  writer.begin(head, 1);
  deltas.write(writer, codec, value);
  return writer.frames();
}

function readFrame<T>(deltas: Deltas, codec: Codec<T>, frame: Buffer): T {
  const [reader, header] = [new BinaryReader(), new MessageHeader()];
  reader.reset(frame, 4, frame.length);
  header.read(reader);
  if ((header.flags & HAS_DELTAS) !== 0) deltas.read(reader);
  const value = codec.read(reader);
  expect(reader.remaining).toBe(0);
  return value;
}

describe('deltas decode to the original', () => {
  const time = fc.oneof(fc.nat(2), fc.constant(Number.MAX_SAFE_INTEGER), fc.maxSafeNat());
  const origins = fc.shuffledSubarray([...Array.from({ length: 24 }, (_, i) => originAt(i)), 'é#☕#7' as Origin], {
    minLength: 14,
  });

  /** Sends each value from the server (true) or the client, and passes it with its decoded copy to `check`. */
  async function exchange<T>(codec: Codec<T>, values: fc.Arbitrary<T>, check: (decoded: T, sent: T) => void) {
    const property = fc.property(fc.array(fc.tuple(fc.boolean(), values), { minLength: 4 }), (messages) => {
      const [server, client] = [new Deltas('server'), new Deltas('client')];
      for (const [isReply, value] of messages) {
        const [from, to] = isReply ? [server, client] : [client, server];
        check(readFrame(to, codec, frameOf(from, codec, value)), value);
      }
    });
    await fc.assert(property, { numRuns: 40 });
  }

  test('vectors, whichever entries are added, removed, raised or lowered', async () => {
    const vector = fc
      .tuple(origins, fc.array(time, { minLength: 1 }))
      .map(([all, times]) => new VersionVector(all.map((origin, i) => [origin, times[i] ?? 0])));
    await exchange(list(versionVector), fc.array(vector, { maxLength: 12 }), (decoded, sent) =>
      expect(decoded).toEqual(sent),
    );
  });

  test('reports', async () => {
    const row = fc.record(
      { clock: time, held: time, view: time, edition: fc.nat() },
      { requiredKeys: ['clock', 'held', 'view'], noNullPrototype: true },
    );
    const reports = fc.tuple(origins, origins, fc.array(row, { minLength: 1 })).map(
      ([members, retired, rows]): Report => ({
        attestations: members.map((origin, i) => ({ origin, ...(rows[i] ?? { clock: 1, held: 0, view: 2 }) })),
        retired,
      }),
    );
    const unordered = ({ attestations, retired }: Report) => [
      new Map(attestations.map((one) => [one.origin, one])),
      retired.toSorted(),
    ];
    await exchange(reportCodec, reports, (decoded, sent) => expect(unordered(decoded)).toEqual(unordered(sent)));
  });
});

describe('a connection', () => {
  async function connected(handler = echo, options: { frameBytesMax?: number; heldBytesMax?: number } = {}) {
    const { address } = await startServer({ service: memoryService({ pull: handler }), ...options });
    return connectTo(address);
  }

  test('stays consistent through pipelined calls that are reordered, fail or time out', async () => {
    const held: (readonly [PullRequest, Done<Batch>])[] = [];
    let holds = false;
    const connection = await connected((request, done) =>
      holds ? void held.push([request, done]) : echo(request, done),
    );
    await pull(connection, vectorOf(100));
    holds = true;
    const failing = (step: number, ms?: number) =>
      errorOf((timeoutMs, done) => connection.pull(requestOf(vectorOf(100 + step, step)), timeoutMs, done), ms);
    const [late, refused] = [failing(1, 1), failing(2)];
    const others = [3, 4].map((step) => pull(connection, vectorOf(100 + step, step)));
    expect((await late).code).toBe('ERR_TIMEOUT');
    await vi.waitUntil(() => held.length === 4, { interval: 5, timeout: 30_000 });
    for (const [request, done] of held.reverse()) {
      if (request.seen.size === 102) done(fail(new BaristaError('ERR_BEHIND', 'refused', { advice: 'Retry.' })));
      else echo(request, done);
    }
    expect((await refused).code).toBe('ERR_BEHIND');
    expect((await Promise.all(others)).map(({ seen }) => seen)).toEqual([vectorOf(103, 3), vectorOf(104, 4)]);
    holds = false;
    const last = async () => expect((await pull(connection, vectorOf(104, 5))).seen).toEqual(vectorOf(104, 5));
    expect(await bytesOf(connection, last)).toBeLessThan(600);
  });

  test('stays consistent after a call or a reply that cannot be encoded', async () => {
    const connection = await connected((request, done) =>
      done(succeed({ ...batchOf(request.seen), edition: request.seen.size === 101 ? -1 : 1 })),
    );
    await pull(connection, vectorOf(100));
    const send = (request: PullRequest) => errorOf((ms, done) => connection.pull(request, ms, done));
    expect((await send({ ...requestOf(vectorOf(102, 1)), life: -1 })).code).toBe('ERR_INVALID_TIME');
    expect((await send(requestOf(vectorOf(101, 2)))).code).toBe('ERR_INTERNAL');
    expect((await pull(connection, vectorOf(102, 3))).seen).toEqual(vectorOf(102, 3));
  });

  test('starts from whole vectors after a reconnect', async () => {
    const connection = await connected(echo, { frameBytesMax: 20_000 });
    for (const step of [1, 2]) await pull(connection, vectorOf(100, step));
    const news = {
      terms: TERMS,
      from: ORIGIN,
      to: 'r1' as ReplicaId,
      fresh: vectorOf(1),
      told: Array(5_000).fill('other'),
    };
    expect((await errorOf((ms, done) => connection.news(news, ms, done))).code).toBe('ERR_FRAME_TOO_LARGE');
    const again = async () => expect((await pull(connection, vectorOf(100, 3))).seen).toEqual(vectorOf(100, 3));
    expect(await bytesOf(connection, again)).toBeGreaterThan(4_000);
    expect(await bytesOf(connection, again)).toBeLessThan(500);
  });

  test('sends deltas in turned pulls', async () => {
    const seen: VersionVector[] = [];
    const service = memoryService({
      beginImport: (offer, done) => done(succeed({ number: 1, request: requestOf(offer.seen) })),
      importBatch: ({ number, batch }, done) => {
        if (batch.ok) seen.push(batch.value.seen);
        done(succeed({ number, request: null }));
      },
    });
    const connection = connectTo((await startServer({ service })).address);
    const push = async (vector: VersionVector): Promise<void> => {
      const offer = { terms: TERMS, from: ORIGIN, since: new VersionVector(), seen: vector, live: true };
      await reply((ms, done) => connection.beginImport(offer, ms, done));
      await reply((ms, done) => connection.importBatch({ number: 1, batch: succeed(batchOf(vector)) }, ms, done));
    };
    await push(vectorOf(1_000));
    expect(await bytesOf(connection, () => push(vectorOf(1_000, 1)))).toBeLessThan(1_000);
    expect(seen).toEqual([vectorOf(1_000), vectorOf(1_000, 1)]);
  });

  test('sends only the changed attestations of 1,000 members', async () => {
    const jitter = await fc.sample(fc.noBias(fc.nat(10_000)), { seed: 1, numRuns: 4_000 });
    /** Each member attests at its own moment of a round of 10 seconds. */
    const attestationOf = (i: number, round: number) => {
      const at = (k: number): number =>
        NOW + (round * 10_000 + (jitter[4 * i + 2 * (round % 2) + k] as number)) * HYBRID_TICKS_PER_MS;
      return {
        origin: originAt(i),
        clock: at(0),
        held: at(1) - 60_000 * HYBRID_TICKS_PER_MS,
        view: 2 ** 52,
        edition: 2,
      };
    };
    const reportOf = (changed: number): Report => ({
      attestations: Array.from({ length: 1_000 }, (_, i) => attestationOf(i, i < changed ? 1 : 0)),
      retired: [],
    });
    let report = reportOf(0);
    const connection = await connected(({ seen }, done) => done(succeed(batchOf(seen, report))));
    const bytesWith = async (changed: number): Promise<number> => {
      report = reportOf(0);
      await pull(connection, vectorOf(1_000));
      report = reportOf(changed);
      return bytesOf(connection, async () => expect((await pull(connection, vectorOf(1_000))).report).toEqual(report));
    };
    const [one, all] = [await bytesWith(1), await bytesWith(1_000)];
    const whole = frameOf(new Deltas('client'), reportCodec, report).length;
    console.info(
      `a pull with a report: ${one} bytes if one attestation changed, ${all} if all did; a whole report: ${whole}`,
    );
    expect(one).toBeLessThan(500);
    expect(all).toBeLessThan(7_000);
  });

  test('is not read while its open calls expand to too many entries', async () => {
    const held: (() => void)[] = [];
    let [holds, most] = [false, 0];
    const connection = await connected((request, done) => {
      if (!holds) return echo(request, done);
      most = Math.max(
        most,
        held.push(() => done(succeed(batchOf(new VersionVector())))),
      );
    });
    const seen = vectorOf(ORIGINS_MAX);
    await pull(connection, seen);
    holds = true;
    const allowed = SERVED_ROWS_MAX / ORIGINS_MAX + 1;
    const calls = Array.from({ length: allowed + 2 }, () => pull(connection, seen));
    await vi.waitUntil(() => held.length >= allowed, { interval: 5, timeout: 30_000 });
    holds = false;
    for (const answer of held) answer();
    await Promise.all(calls);
    expect(most).toBe(allowed);
  });

  test('sends whole vectors if the server is short of memory', async () => {
    const { address } = await startServer({ service: memoryService({ pull: echo }), heldBytesMax: 70_000 });
    const [first, second] = [connectTo(address), connectTo(address)];
    const bytesOn = async (connection: ReplicaConnection, size: number): Promise<number> => {
      await pull(connection, vectorOf(size));
      return bytesOf(connection, () => pull(connection, vectorOf(size)));
    };
    expect(await bytesOn(first, 1_000)).toBeLessThan(500);
    expect(await bytesOn(second, 100)).toBeGreaterThan(7_000);
    expect(await bytesOn(first, 1_000)).toBeLessThan(500);
  });
});

describe('a server', () => {
  const { pull: method } = METHODS;
  const plainCall = (head: Uint8Array): Buffer =>
    frameOf(new Deltas('client'), method.arguments, requestOf(vectorOf(20)), head);

  async function rawClient(): Promise<RawClient> {
    const { address } = await startServer({ service: memoryService({ pull: echo }) });
    const client = await RawClient.connect(address);
    onTestFinished(() => client.close());
    return client;
  }

  /** A call whose vectors refer to these tables, with this trailer. */
  function callWith(
    trailer: Uint8Array,
    indexes: readonly number[] = [0],
    compression = 1,
    length = trailer.length,
  ): Buffer {
    const writer = new BinaryWriter(FRAME_BYTES_MAX);
    const seen = vectorOf(20);
    const table = { kind: 'origins', origins: [], cells: new Float64Array() } as const;
    const next = [...indexes];
    // The codec refers to a table by the length that `push` returns.
    writer.tables = Object.assign([table], { push: () => (next.shift() as number) + 1 });
    writer.begin(method.callHead, 2);
    const resume = indexes.length > 1 ? { received: seen, target: new VersionVector() } : null;
    method.arguments.write(writer, { ...requestOf(seen), resume });
    writer.raw(trailer);
    writer.i32(length);
    writer.byte(compression);
    writer.flag(HAS_DELTAS);
    writer.end();
    return writer.frames();
  }

  function packed(...parts: readonly (number | string)[]): Uint8Array {
    const bytes = new ByteWriter();
    for (const part of parts) typeof part === 'string' ? bytes.text(part) : bytes.number(part);
    return bytes.take();
  }

  /** One table, for slot 0 and with that slot as its base. */
  const SLOT_0 = [1, 0, 1] as const;
  const UNCHANGED = packed(...SLOT_0, 0, 0, 0);

  test('sends whole vectors to a caller that does not accept deltas', async () => {
    const client = await rawClient();
    for (let i = 0; i < 2; i++) {
      client.send(plainCall(messageHead(MessageType.call, method.callName)));
      expect(readReply(await client.frame(), method).value).toEqual(batchOf(vectorOf(20)));
    }
  });

  test('rejects deltas before it has sent any', async () => {
    const client = await rawClient();
    client.send(callWith(packed(1, 0, 0, 0, 0, 0)));
    expect(readReply(await client.frame(), method).value).toBe('ERR_PROTOCOL');
    await client.ended();
  });

  test.each<readonly [string, Buffer]>([
    ['no table', callWith(packed(0))],
    ['nine tables', callWith(packed(9, ...Array(9).fill([0, 1, 0, 0, 0]).flat()))],
    ['an unknown slot', callWith(packed(1, 6, 0, 0, 0, 0))],
    ['a base of another kind', callWith(packed(1, 0, 5, 0, 0, 0))],
    ['the removal of a missing row', callWith(packed(...SLOT_0, 1, 20, 0, 0))],
    ['too many rows', callWith(packed(...SLOT_0, 0, 2 ** 40))],
    ['a duplicate origin', callWith(packed(...SLOT_0, 0, 1, 'till-0', 1, 0))],
    ['an invalid id', callWith(packed(...SLOT_0, 0, 1, '\n', 1, 0))],
    ['incarnation 0', callWith(packed(...SLOT_0, 0, 1, 'new', 0, 0))],
    ['a change of a missing row', callWith(packed(...SLOT_0, 0, 0, 1, 40, 1))],
    ['a negative time', callWith(packed(...SLOT_0, 0, 0, 1, 1, NOW + 1))],
    ['a time beyond 2^53 - 1', callWith(packed(...SLOT_0, 0, 0, 1, 0, Number.MAX_SAFE_INTEGER))],
    ['a truncated delta', callWith(packed(...SLOT_0, 0, 0, 2 ** 40))],
    ['bytes after the last delta', callWith(packed(...SLOT_0, 0, 0, 0, 0))],
    ['an unknown compression', callWith(UNCHANGED, [0], 3)],
    ['a length beyond the frame', callWith(UNCHANGED, [0], 1, -1)],
    ['data that inflates beyond a frame', callWith(deflateRawSync(Buffer.alloc(FRAME_BYTES_MAX + 1)), [0], 2)],
  ])('closes the connection after a trailer with %s', async (_, call) => {
    const client = await rawClient();
    client.send(plainCall(method.callHead));
    await client.frame();
    client.send(call);
    expect(readReply(await client.frame(), method)).toMatchObject({
      type: MessageType.exception,
      value: 'ERR_PROTOCOL',
    });
    await client.ended();
  });

  test('rejects a call that uses a table twice or a missing one, and applies its trailer', async () => {
    const client = await rawClient();
    const deltas = new Deltas('client');
    const answerTo = async (call: Buffer) => {
      client.send(call);
      const outcome = readFrame(
        deltas,
        method.result,
        Buffer.concat([Buffer.alloc(4), (await client.frame()) as Buffer]),
      );
      return outcome.ok ? outcome.value.seen : outcome.error.code;
    };
    expect(await answerTo(plainCall(method.callHead))).toEqual(vectorOf(20));
    for (const indexes of [[0, 0], [1]]) {
      expect(await answerTo(callWith(packed(...SLOT_0, 0, 0, 1, 0, 1), indexes))).toBe('ERR_PROTOCOL');
    }
    expect(await answerTo(callWith(UNCHANGED))).toEqual(vectorOf(20, 2));
  });
});

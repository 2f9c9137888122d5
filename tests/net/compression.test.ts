import { inflateRawSync } from 'node:zlib';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { type ClientId, originOf, type ReplicaId } from '../../src/base/ids.js';
import { succeed } from '../../src/base/outcome.js';
import type { PullRequest } from '../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { isLoopback } from '../../src/net/local-network.js';
import { ReplicaConnection } from '../../src/rpc/client.js';
import '../rpc/equality.js';
import { memoryService, ORIGIN, STANDING, TERMS } from '../rpc/memory-service.js';
import { unpack } from '../rpc/packed.js';
import { connectTo, reply, startServer } from '../rpc/replica.js';
import { stock, stockClient } from '../rpc/stock.js';

/* When a server deflates what it sends. */

const value = new TextEncoder().encode('the same again and again');
const writes = Array.from({ length: 200 }, (_, i) => ({
  origin: ORIGIN,
  acceptTime: i + 1,
  client: 'c' as ClientId,
  clientTime: i,
  key: `key ${i}`,
  operation: { kind: 'put' as const, value },
}));
const batch = {
  from: ORIGIN,
  resumed: false,
  writes,
  seen: new VersionVector(),
  more: true,
  standing: STANDING,
  store: { time: 1, vector: new VersionVector(), after: null, entries: writes, upTo: null },
  left: null,
  report: null,
};
const service = memoryService({ pull: (_request, done) => done(succeed(batch)) });

interface Packed {
  readonly compression: number;
  readonly bytes: Buffer;
}

/** The writes of a batch and of a page as a stock client gets them; `says` is what the client declares. */
async function pulled(says: { inflates?: boolean }): Promise<readonly Packed[]> {
  const { address } = await startServer({ service });
  const client = stockClient(address);
  onTestFinished(() => client.end());
  const request = stock('PullRequest', {
    terms: { protocol: 3, cluster: 'test', tieBreak: 1, clock: 1, retryWindowMs: 1 },
    sender: { id: 'r2', incarnation: 1 },
    recipient: 'r1',
    seen: [],
    report: false,
    clock: 1,
    life: 0,
    outside: false,
    writesMax: 10,
    bytesMax: 1000,
    ...says,
  });
  const { writes, store } = await client.call('Replication', 'pull', request);
  return [writes as Packed, (store as { entries: Packed }).entries];
}

describe('writes are deflated', () => {
  test('for a peer that asks for it, whatever its address', async () => {
    for (const { compression, bytes } of await pulled({ inflates: true })) {
      expect(compression).toBe(2);
      expect(unpack(inflateRawSync(bytes))).toHaveLength(200);
    }
  });

  test.each([
    ['for who does not say it can read that', {}],
    ['for who says it cannot', { inflates: false }],
  ])('not %s', async (_, says) => {
    for (const { compression, bytes } of await pulled(says)) {
      expect(compression).toBe(1);
      expect(unpack(bytes)).toHaveLength(200);
    }
  });

  test('in a form that our own client reads', async () => {
    const { address } = await startServer({ service });
    const replica = connectTo(address);
    const request: PullRequest = {
      terms: TERMS,
      from: originOf('r2' as ReplicaId, 1),
      to: 'r1' as ReplicaId,
      seen: new VersionVector(),
      resume: null,
      store: null,
      report: false,
      clock: 2,
      life: 1,
      outside: false,
      writesMax: 1000,
      bytesMax: 1_000_000,
    };
    expect(await reply((timeoutMs, done) => replica.pull(request, timeoutMs, done))).toEqual(batch);
  });
});

test.each([
  ['127.0.0.1', true],
  ['127.8.9.1', true],
  ['::1', true],
  ['::ffff:127.0.0.1', true],
  ['10.0.0.1', false],
  ['1.127.0.0', false],
  ['127.hub.example', false],
  ['::2', false],
  ['::1:1', false],
  ['fe80::1', false],
  [undefined, false],
])('%s is loopback: %s', (address, expected) => {
  expect(isLoopback(address)).toBe(expected);
});

describe('our own client', () => {
  const seen = new VersionVector();
  const asker = { terms: TERMS, from: originOf('r2', 1), to: 'r1', clock: 2, life: 1, outside: false, report: false };
  const first = { ...asker, seen, resume: null, store: null, writesMax: 10, bytesMax: 1000 };
  const next = { ...first, resume: { received: seen, target: seen } };
  const valueBytes = 2 * writes.length * value.length;

  test.each([
    ['a distant link', 20, first, true],
    ['a near link', 1, first, false],
    ['a near link with a backlog', 1, next, false],
  ])('asks for compression where the link may be the limit: %s', async (_, roundTripMs, request, isCompressed) => {
    let now = performance.now();
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
    onTestFinished(() => clock.mockRestore());
    const replica = connectTo((await startServer({ service })).address);
    const bytesOfPull = async () => {
      const before = replica.traffic.received;
      const pulling = reply((ms, done) => replica.pull(request, ms, done));
      now += roundTripMs;
      await pulling;
      return replica.traffic.received - before;
    };
    await bytesOfPull();
    expect((await bytesOfPull()) < valueBytes).toBe(isCompressed);
  });

  test.each([
    ['a distant link', 20, true],
    ['a near link', 1, false],
  ])('compresses a pushed batch where the link may be the limit: %s', async (_, roundTripMs, isCompressed) => {
    let now = performance.now();
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
    onTestFinished(() => clock.mockRestore());
    const keys = [];
    const importBatch = ({ number, batch: pushed }, done) => {
      keys.push(...pushed.value.writes.map(({ key }) => key));
      done(succeed({ number, request: null }));
    };
    const { address } = await startServer({ service: memoryService({ importBatch }) });
    const replica = new ReplicaConnection({ address });
    onTestFinished(() => replica.close());
    const asking = reply((ms, done) => replica.status(ms, done));
    now += roundTripMs;
    await asking;
    await reply((ms, done) => replica.importBatch({ number: 1, batch: succeed(batch) }, ms, done));
    expect(keys).toEqual(writes.map(({ key }) => key));
    expect(replica.traffic.sent < valueBytes).toBe(isCompressed);
  });
});

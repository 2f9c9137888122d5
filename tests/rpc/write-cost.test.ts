import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Address } from '../../src/base/address.js';
import { type ClientId, originOf, type ReplicaId } from '../../src/base/ids.js';
import { succeed } from '../../src/base/outcome.js';
import { reversePull } from '../../src/kv/core/anti-entropy/reverse-pull.js';
import type { StabilizeReply } from '../../src/kv/core/messages/admin.js';
import type { ExportReply } from '../../src/kv/core/messages/bundle.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { HYBRID_TICKS_PER_MS } from '../../src/kv/core/time/clock.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';
import { type EmbeddedReplica, openReplica } from '../../src/server/library.js';
import { connectTo, PATIENCE_MS, reply } from './replica.js';

/** Listens on loopback, forwards each connection to `target()`, and counts the bytes of both directions. */
async function countingProxy(target: () => Address, traffic: { bytes: number }): Promise<string> {
  const server = createServer({ noDelay: true }, (inbound) => {
    const outbound = connect({ ...target(), noDelay: true });
    for (const [from, to] of [
      [inbound, outbound],
      [outbound, inbound],
    ] as const) {
      from.on('data', (chunk: Buffer) => {
        traffic.bytes += chunk.length;
      });
      from.on('error', () => undefined).on('close', () => to.destroy());
      from.pipe(to);
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Imports one write from each of `count` other replicas. */
async function addOrigins(replica: EmbeddedReplica, count: number): Promise<void> {
  const connection = connectTo(replica.address as Address);
  const now = Date.now();
  const since = new VersionVector();
  const { terms, batch } = await reply<ExportReply<KvOperation>>((ms, done) =>
    connection.exportBatch({ since, resume: null, store: null, writesMax: 1, bytesMax: 1 }, ms, done),
  );
  const writes = Array.from({ length: count }, (_, i) => ({
    origin: originOf(`till-${i}` as ReplicaId, 1),
    acceptTime: (now - count + i) * HYBRID_TICKS_PER_MS,
    client: `client-${i}` as ClientId,
    clientTime: 1,
    key: `key-${i}`,
    operation: { kind: 'put', value: Uint8Array.of(1) } as const,
  }));
  const seen = new VersionVector(writes.map(({ origin, acceptTime }) => [origin, acceptTime]));
  const from = originOf('till-0' as ReplicaId, 1);
  const imported = { ...batch, from, writes, seen, report: null };
  await reply<void>((ms, done) =>
    reversePull<KvOperation>(
      connection,
      { terms, from, since, seen },
      { pull: (_request, _ms, answer) => answer(succeed(imported)) },
      ms,
      done,
    ),
  );
}

test('one write costs a link less than 2 kB, although its vectors have 1,000 origins', async () => {
  const traffic = { bytes: 0 };
  const open = async (id: string, peers: readonly string[]) => {
    const advertise = await countingProxy(() => replica.address as Address, traffic);
    const replica: EmbeddedReplica = await openReplica({ id, listen: 0, advertise, peers, antiEntropyMs: 600_000 });
    onTestFinished(() => replica.close());
    return { replica, advertise, admin: connectTo(replica.address as Address) };
  };
  const a = await open('a', []);
  await addOrigins(a.replica, 998);
  const b = await open('b', [a.advertise]);
  /** Waits until both directions of the link have nothing left to pull. */
  const isSettled = async (): Promise<boolean> => {
    for (const { admin } of [b, a]) {
      const { outcomes } = await reply<StabilizeReply>((ms, done) =>
        admin.stabilize({ peers: null, budgetMs: ms, compact: false }, ms, done),
      );
      if (outcomes.length === 0 || !outcomes.every(({ done }) => done)) return false;
    }
    return true;
  };
  await vi.waitUntil(isSettled, { timeout: PATIENCE_MS });
  for (const { replica } of [a, b]) expect((await replica.status()).seen.size).toBe(1_000);

  const writes = 10;
  const before = traffic.bytes;
  const watch = b.replica.watch('price');
  onTestFinished(() => watch.close());
  await watch.begun();
  const changes = watch[Symbol.asyncIterator]();
  for (let i = 0; i < writes; i++) {
    const value = `${i}`.padEnd(100, '.');
    await a.replica.session().put('price', value);
    expect((await changes.next()).value).toMatchObject({ value });
  }
  const bytes = (traffic.bytes - before) / writes;
  console.info(`one write: ${bytes} bytes in both directions together; the initial transfer: ${before}`);
  expect(bytes).toBeGreaterThan(100);
  expect(bytes).toBeLessThan(2_000);
});

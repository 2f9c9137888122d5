import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { execa } from 'execa';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Address } from '../../src/base/address.js';
import type { ClientId, ReplicaId } from '../../src/base/ids.js';
import { promised } from '../../src/base/outcome.js';
import { seededRandom } from '../../src/base/random.js';
import type { StabilizeReply, Status, StoreReply } from '../../src/kv/core/messages/admin.js';
import type { ReadReply, WriteReply } from '../../src/kv/core/messages/messages.js';
import { ReplicaConnection } from '../../src/rpc/client.js';
import { CLI } from '../support/barista.js';
import { freePort } from '../support/ports.js';

/*
 * Durable replica processes, killed with SIGKILL at random moments: while clients write, while they compact, and while
 * they receive a snapshot.
 */

const ROUNDS = Number(process.env['BARISTA_KILLS'] ?? 100);
const IN_FLIGHT = 16;
const PATIENCE_MS = 60_000;

type Server = ReturnType<typeof spawnServer>;

const servers = new Set<Server>();
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-kills-'));
});

afterEach(async () => {
  for (const server of servers) server.kill('SIGKILL');
  await Promise.all(servers);
  rmSync(folder, { recursive: true, force: true });
});

function spawnServer(id: string, port: number) {
  const data = ['--data-dir', join(folder, id), '--anti-entropy', '200ms', '--retry-window', '50ms'];
  return execa(process.execPath, [CLI, 'server', '--id', id, '--port', `${port}`, ...data], {
    reject: false,
    stderr: 'ignore',
  });
}

async function startServer(id: string, port = 0): Promise<{ readonly server: Server; readonly address: Address }> {
  const server = spawnServer(id, port || (await freePort()));
  servers.add(server);
  void server.finally(() => servers.delete(server));
  const lines = createInterface({ input: server.stdout });
  const [line] = (await once(lines, 'line', { signal: AbortSignal.timeout(PATIENCE_MS) })) as [string];
  const said = JSON.parse(line) as { event: string; host: string; port: number };
  expect(said.event, line).toBe('listening');
  return { server, address: { host: said.host, port: said.port } };
}

async function link(line: ReplicaConnection, peer: string, address: Address): Promise<void> {
  await promised<void>((done) => line.link({ peer: peer as ReplicaId, address, incarnation: null }, 5_000, done));
}

/** Writes until the replica is gone; the keys whose writes were acknowledged. */
async function writeUntilKilled(line: ReplicaConnection, round: number): Promise<string[]> {
  const acknowledged: string[] = [];
  let clientTime = 0;
  const writer = async (name: number): Promise<void> => {
    for (;;) {
      clientTime += 1;
      const key = `r${round}-${name}-${clientTime}`;
      const operation = { kind: 'put', value: new Uint8Array(100) } as const;
      const request = { client: `c${round}` as ClientId, clientTime, key, operation, after: 0, needs: null };
      try {
        await promised<WriteReply>((done) => line.write(request, 10_000, done));
      } catch {
        return;
      }
      acknowledged.push(key);
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, (_, name) => writer(name)));
  return acknowledged;
}

/** Makes the replica get attestations from its neighbours, and compact what all members hold. */
function compact(line: ReplicaConnection): Promise<StabilizeReply> {
  const request = { peers: null, budgetMs: 10_000, compact: true };
  return promised<StabilizeReply>((done) => line.stabilize(request, 20_000, done));
}

/** Until each has compacted further. */
async function foldMore(lines: readonly ReplicaConnection[]): Promise<void> {
  const bases = async (): Promise<number[]> => Promise.all(lines.map(async (line) => (await statusOf(line)).base));
  const before = await bases();
  for (let waited = 0; waited < PATIENCE_MS; waited += 50) {
    for (const line of lines) await compact(line).catch(() => null);
    const after = await bases();
    if (after.every((base, i) => base > (before[i] as number))) return;
    await delay(50);
  }
  throw new Error('nothing was folded');
}

function statusOf(line: ReplicaConnection): Promise<Status> {
  return promised<Status>((done) => line.status(10_000, done));
}

async function storeOf(line: ReplicaConnection): Promise<string[]> {
  const found: string[] = [];
  for (let after: string | null = null, more = true; more;) {
    const request = { after, entriesMax: 1_000 };
    const page = await promised<StoreReply<Uint8Array>>((done) => line.store(request, 10_000, done));
    for (const { key, value } of page.entries) found.push(`${key}=${value.length}`);
    more = page.more;
    after = page.entries.at(-1)?.key ?? null;
  }
  return found;
}

async function missing(line: ReplicaConnection, keys: readonly string[]): Promise<string[]> {
  const found = await Promise.all(
    keys.map((key) => promised<ReadReply<Uint8Array>>((done) => line.read({ key, needs: null }, 10_000, done))),
  );
  return keys.filter((_, i) => found[i]?.kind !== 'found');
}

test(`every acknowledged write is there after kill -9, ${ROUNDS} times`, { timeout: 3_600_000 }, async () => {
  const random = seededRandom(9);
  const peer = await startServer('peer');
  const peerLine = new ReplicaConnection({ address: peer.address });
  let port = 0;
  const all: string[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const { server, address } = await startServer('killed', port);
    port = address.port;
    const line = new ReplicaConnection({ address });
    await link(line, 'peer', peer.address);
    await link(peerLine, 'killed', address);
    // What the last round acknowledged, and a sample of all before.
    const sample = Array.from({ length: Math.min(50, all.length) }, () => all[random.below(all.length)] as string);
    expect(await missing(line, [...all.slice(-500), ...sample])).toEqual([]);
    const folding = [line, peerLine].map((each) => compact(each).catch(() => null));
    const writing = writeUntilKilled(line, round);
    // Often during compaction; sometimes compaction finishes first, however slow the machine is.
    if (round % 10 === 0) await foldMore([line, peerLine]);
    else await delay(random.below(60));
    server.kill('SIGKILL');
    await server;
    all.push(...(await writing));
    await Promise.all(folding);
    line.close();
  }
  const { address } = await startServer('killed', port);
  const line = new ReplicaConnection({ address });
  await link(line, 'peer', peer.address);
  for (let at = 0; at < all.length; at += 500) expect(await missing(line, all.slice(at, at + 500))).toEqual([]);
  for (let waited = 0; waited < PATIENCE_MS; waited += 200) {
    if ((await missing(peerLine, all.slice(-500))).length === 0) break;
    await delay(200);
  }
  for (let at = 0; at < all.length; at += 500) expect(await missing(peerLine, all.slice(at, at + 500))).toEqual([]);
  expect(all.length).toBeGreaterThan(ROUNDS);
  // Much of it had left the logs by then. Each write has a key of its own, also those that nobody acknowledged.
  for (const each of [line, peerLine]) {
    const { base, origin, writes } = await statusOf(each);
    expect([base > 0, writes < (await storeOf(each)).length], origin).toEqual([true, true]);
  }
  line.close();
  peerLine.close();
});

test('a late joiner gets the snapshot and then the log, even if it is killed midway', {
  timeout: 600_000,
}, async () => {
  const [a, b] = [await startServer('a'), await startServer('b')];
  const [aLine, bLine] = [a, b].map(({ address }) => new ReplicaConnection({ address })) as [
    ReplicaConnection,
    ReplicaConnection,
  ];
  await link(aLine, 'b', b.address);
  await link(bLine, 'a', a.address);
  const write = async (line: ReplicaConnection, name: string, count: number): Promise<void> => {
    let written = 0;
    const writer = async (): Promise<void> => {
      while (written < count) {
        const clientTime = ++written;
        const operation = { kind: 'put', value: new Uint8Array(1_000) } as const;
        const request = { client: name as ClientId, clientTime, key: `${name}${clientTime}`, operation, after: 0 };
        await promised<WriteReply>((done) => line.write({ ...request, needs: null }, 10_000, done));
      }
    };
    await Promise.all(Array.from({ length: 64 }, writer));
  };
  await Promise.all([write(aLine, 'a', 6_000), write(bLine, 'b', 6_000)]);
  for (let waited = 0; waited < PATIENCE_MS; waited += 100) {
    for (const line of [aLine, bLine]) await compact(line);
    const [ofA, ofB] = [await statusOf(aLine), await statusOf(bLine)];
    if (ofA.writes === 0 && ofB.writes === 0) break;
    await delay(100);
  }
  expect([(await statusOf(aLine)).writes, (await statusOf(bLine)).writes]).toEqual([0, 0]);
  await write(aLine, 'rest', 100);

  const introduce = async (line: ReplicaConnection, address: Address): Promise<void> => {
    for (const each of [aLine, bLine]) await link(each, 'late', address);
    await link(line, 'a', a.address);
    await link(line, 'b', b.address);
  };
  const first = await startServer('late');
  const firstLine = new ReplicaConnection({ address: first.address });
  await introduce(firstLine, first.address);
  for (let waited = 0; waited < PATIENCE_MS; waited += 1) {
    const { links, base } = await statusOf(firstLine);
    if (base > 0 || links.some(({ progress }) => progress !== null)) break;
    await delay(1);
  }
  first.server.kill('SIGKILL');
  await first.server;
  firstLine.close();

  const again = await startServer('late', first.address.port);
  const line = new ReplicaConnection({ address: again.address });
  const taken = (await storeOf(line)).length;
  expect(taken).toBeLessThanOrEqual(12_100);
  await introduce(line, again.address);
  for (let waited = 0; waited < PATIENCE_MS; waited += 100) {
    const [ofA, ofLate] = [await statusOf(aLine), await statusOf(line)];
    if (ofLate.seen.dominates(ofA.seen)) break;
    await delay(100);
  }
  const expected = await storeOf(aLine);
  expect(expected).toHaveLength(12_100);
  expect(await storeOf(line)).toEqual(expected);
  const { base, seen } = await statusOf(line);
  expect(base).toBeGreaterThan(0);
  expect(seen.dominates((await statusOf(bLine)).seen)).toBe(true);
  for (const each of [line, aLine, bLine]) each.close();
});

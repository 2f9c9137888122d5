import { initFolder } from '../src/net/tls/authority.js';
import { ReplicaConnection } from '../src/rpc/client.js';
import { pingPong, startEcho } from './echo.js';
import { type KeyValuePeer, type MaybePeer, startEtcd, startRedis } from './key-value-peers.js';
import { KEY_BYTES, keyOf, putRequest, VALUE_BYTES, valueFor } from './load.js';
import { loneRow, type Row, rateRow, rateRows, report, seconds } from './measure.js';
import { startProxy } from './proxy.js';
import { IS_QUICK } from './quick.js';
import { startRaw } from './raw-server.js';
import { type Call, roundTripRate, roundTripRates, roundTrips } from './round-trips.js';
import { freshPath } from './scratch.js';
import { type Server, startServer } from './servers.js';

/*
 * Gets and durable puts over one connection, each server in its own process: a durable replica; one with TLS; raw
 * sockets that send the same bytes, split frames and, for a put, append and sync them; Redis with `appendfsync always`;
 * and single-member etcd over gRPC.
 */

const IN_FLIGHT = [1, 64];
const KEYS = 10_000;
const WARM_UP_MS = IS_QUICK ? 500 : 1_000;
const ECHOED = 10_000;
const ECHO_ROUNDS = 5;
const TIMEOUT_MS = 60_000;

type Kind = 'get' | 'put';
type Side = Readonly<Record<Kind, Call>> & { close(): Promise<void> };

function barista(connection: ReplicaConnection): Readonly<Record<Kind, Call>> {
  let next = 0;
  return {
    get: (done) => {
      connection.read({ key: keyOf(next++ % KEYS), needs: null }, TIMEOUT_MS, (outcome) => {
        if (!outcome.ok) throw outcome.error;
        if (outcome.value.kind !== 'found') throw new Error('a key is not there');
        done();
      });
    },
    put: (done) => {
      const i = next++;
      connection.write(putRequest('c', keyOf(i % KEYS), valueFor(i)), TIMEOUT_MS, (outcome) => {
        if (!outcome.ok) throw outcome.error;
        done();
      });
    },
  };
}

function keyValue({ get, put, close }: KeyValuePeer): Side {
  let next = 0;
  return {
    get: (done) => get(keyOf(next++ % KEYS))(done),
    put: (done) => {
      const i = next++;
      put(keyOf(i % KEYS), valueFor(i))(done);
    },
    close,
  };
}

/**
 * Raw sockets that send as many bytes as Barista does each way. `gathers` coalesces the writes of one event loop turn,
 * as Barista does.
 */
async function raw(server: Server, gathers: boolean): Promise<Side> {
  const proxy = await startProxy(server.address);
  const connection = new ReplicaConnection({ address: proxy.address });
  const calls = barista(connection);
  const lengths = async (call: Call): Promise<readonly [number, number]> => {
    await roundTrips(1, 1, call);
    proxy.take();
    await roundTrips(100, 1, call);
    const { bytesTo, bytesFrom } = proxy.take();
    return [Math.round(bytesTo / 100), Math.round(bytesFrom / 100)];
  };
  const puts = await startRaw(...(await lengths(calls.put)), freshPath('raw'), gathers);
  const gets = await startRaw(...(await lengths(calls.get)), null, gathers);
  connection.close();
  proxy.close();
  return {
    get: gets.call,
    put: puts.call,
    close: async () => {
      await gets.close();
      await puts.close();
    },
  };
}

/** The throughput that a bare echo loses to TLS with one message in flight: the minimum overhead on Node. */
async function bareTls(certificates: string): Promise<Row> {
  const sides = [await startEcho(certificates), await startEcho()] as const;
  const rates: [number[], number[]] = [[], []];
  for (let round = 0; round <= ECHO_ROUNDS; round++) {
    for (const [i, echo] of sides.entries()) {
      const rate = ECHOED / (await seconds(() => pingPong(echo, new Uint8Array(VALUE_BYTES), ECHOED)));
      if (round > 0) rates[i]?.push(rate);
    }
  }
  for (const echo of sides) echo.close();
  const [secure, plain] = rates;
  const row = rateRow('a bare echo over TLS, 1 in flight', secure, 'the same over TCP', plain);
  return { ...row, barista: '', beside: `${row.barista}; ${row.beside}` };
}

async function main(): Promise<void> {
  const server = await startServer({ id: 'a', dataDir: freshPath('a') });
  const ours: Side = { ...barista(server.connection), close: () => server.kill() };
  await roundTripRate(ours.put, 64, WARM_UP_MS);
  const certificates = freshPath('certificates');
  initFolder(certificates, 'bench', [{ kind: 'replica', name: 'a' }], 1);
  const sides = new Map<string, Side>([['barista', ours]]);
  const peers = new Map<string, MaybePeer>([['redis', await startRedis()]]);
  if (!IS_QUICK) {
    const secure = await startServer({ id: 'a', dataDir: freshPath('secure'), certificates });
    sides.set('over TLS', { ...barista(secure.connection), close: () => secure.kill() });
    sides.set('raw', await raw(server, false)).set('raw, gathered', await raw(server, true));
    peers.set('etcd', await startEtcd());
  }
  const absent = new Map<string, string>();
  for (const [name, peer] of peers) {
    if (typeof peer === 'string') absent.set(name, peer);
    else sides.set(name, keyValue(peer));
  }
  // Every key must exist before it is read.
  for (const side of sides.values()) await roundTrips(KEYS, 64, side.put);
  const rows: Row[] = [];
  for (const kind of ['get', 'put'] as const) {
    for (const inFlight of IN_FLIGHT) {
      const calls = new Map([...sides].map(([name, side]) => [name, side[kind]]));
      const measured = await roundTripRates(calls, inFlight, WARM_UP_MS);
      const what = kind === 'put' ? 'durable put' : 'get';
      const measure = `${what}, ${inFlight} in flight (${KEY_BYTES} B key, ${VALUE_BYTES} B value)`;
      rows.push(...rateRows(measure, measured));
      for (const why of absent.values()) rows.push(loneRow(measure, measured, why));
    }
  }
  for (const side of sides.values()) await side.close();
  if (!IS_QUICK) rows.push(await bareTls(certificates));
  report('network', rows);
}

await main();

import type { KvOperation } from '../src/kv/machine/kv.js';
import { get, keyOf, put, putRequest, valueFor } from './load.js';
import { median, type Row, report, seconds } from './measure.js';
import { freshPath } from './scratch.js';
import { linkBoth, type Server, startServer, sync } from './servers.js';

/*
 * The total cost per increment of one key, accepted by five replicas and synced until all show the sum, by log length.
 * It is compared with puts of distinct keys in the same logs, and with a short log. The replicas are separate processes
 * with in-memory storage, so no disk is measured.
 */

const REPLICAS = 5;
/** Increments in the log when a batch is measured. */
const LOGS = [1_000, 10_000, 100_000];
const ROUNDS = 5;
const EACH = 200;
const WARM_UP = 4_000;
const IN_FLIGHT = 64;
const TIMEOUT_MS = 600_000;
const HOT = 'hot';
const BY_ONE: KvOperation = { kind: 'increment', by: 1 };

/** Makes `count` calls, many in flight. */
function all(count: number, call: (i: number, done: (error: Error | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    let [next, left] = [0, count];
    const more = (): void => {
      if (next >= count) return;
      call(next++, (error) => {
        if (error !== null) return reject(error);
        left -= 1;
        if (left === 0) resolve();
        else more();
      });
    };
    for (let i = 0; i < IN_FLIGHT; i++) more();
  });
}

function increment(server: Server, count: number, key = HOT): Promise<void> {
  return all(count, (_, done) => {
    const request = { ...putRequest(`c-${server.id}`, key, new Uint8Array()), operation: BY_ONE };
    server.connection.write(request, TIMEOUT_MS, (outcome) => done(outcome.ok ? null : outcome.error));
  });
}

let nextKey = 0;
function putKeys(server: Server, count: number): Promise<void> {
  return all(count, (_, done) => {
    const i = nextKey++;
    put(server.connection, `p-${server.id}`, keyOf(i), valueFor(i)).then(
      () => done(null),
      (error: Error) => done(error),
    );
  });
}

/** Syncs around the ring and back, after which all replicas have the same writes. */
async function exchange(servers: readonly Server[]): Promise<void> {
  for (const [i, server] of servers.entries()) if (i > 0) await sync(server, servers[i - 1] as Server);
  for (const [i, server] of [...servers].reverse().entries()) {
    if (i > 0) await sync(server, servers[servers.length - i] as Server);
  }
}

async function expectSum(servers: readonly Server[], sum: number): Promise<void> {
  for (const { id, connection } of servers) {
    const reply = await get(connection, HOT);
    const shown = reply.kind === 'found' ? new TextDecoder().decode(reply.value) : reply.kind;
    if (shown !== String(sum)) throw new Error(`${id} shows ${shown}, not ${sum}`);
  }
}

async function main(): Promise<void> {
  const servers: Server[] = [];
  for (let i = 0; i < REPLICAS; i++) servers.push(await startServer({ id: `r${i}`, dataDir: null }));
  for (const [i, server] of servers.entries()) if (i > 0) await linkBoth(servers[i - 1] as Server, server);
  // Warm up the JIT.
  for (const server of servers) await increment(server, WARM_UP, 'warm');
  for (const server of servers) await putKeys(server, WARM_UP);
  await exchange(servers);
  const batch = REPLICAS * EACH;
  let sum = 0;
  const rows: Row[] = [];
  let first: number | null = null;
  for (const log of LOGS) {
    const lacking = Math.max(0, Math.floor((log - sum) / REPLICAS));
    for (const server of servers) await increment(server, lacking);
    sum += lacking * REPLICAS;
    await exchange(servers);
    await expectSum(servers, sum);
    const times: { readonly increments: number; readonly puts: number }[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const increments = await seconds(async () => {
        await Promise.all(servers.map((server) => increment(server, EACH)));
        await exchange(servers);
        sum += batch;
        await expectSum(servers, sum);
      });
      const puts = await seconds(async () => {
        await Promise.all(servers.map((server) => putKeys(server, EACH)));
        await exchange(servers);
      });
      times.push({ increments, puts });
    }
    const each = (time: number): number => (time / batch) * 1e6;
    const [increments, puts] = [
      median(times.map(({ increments }) => each(increments))),
      median(times.map(({ puts }) => each(puts))),
    ];
    const measure = `an increment, ${log.toLocaleString('en-US')} in the log`;
    rows.push({ measure, barista: us(increments), beside: `a put ${us(puts)}`, ratio: (increments / puts).toFixed(2) });
    first ??= increments;
    if (log !== LOGS[0]) {
      const ratio = (increments / first).toFixed(2);
      rows.push({
        measure,
        barista: us(increments),
        beside: `${LOGS[0]?.toLocaleString('en-US')} in it ${us(first)}`,
        ratio,
      });
    }
  }
  for (const server of servers) await server.kill();
  report('hot', [...rows, ...(await fromDisk())]);
}

/** The time for a restarted replica, with its log only on disk, to send the increments of one key to another. */
async function fromDisk(): Promise<readonly Row[]> {
  const times: number[] = [];
  for (const count of LOGS) {
    const taken: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const dataDir = freshPath('hot');
      const writer = await startServer({ id: 'a', dataDir });
      await increment(writer, count);
      await writer.end();
      const [from, to] = [await startServer({ id: 'a', dataDir }), await startServer({ id: 'b', dataDir: null })];
      await linkBoth(from, to);
      taken.push((await seconds(() => sync(to, from))) / count);
      await expectSum([to], count);
      for (const server of [from, to]) await server.kill();
    }
    times.push(median(taken) * 1e6);
  }
  const [first = 0] = times;
  return LOGS.slice(1).map((log, i) => {
    const time = times[i + 1] as number;
    return {
      measure: `one of ${log.toLocaleString('en-US')} increments, from disk to another`,
      barista: us(time),
      beside: `one of ${LOGS[0]?.toLocaleString('en-US')} ${us(first)}`,
      ratio: (time / first).toFixed(2),
    };
  });
}

function us(microseconds: number): string {
  return `${microseconds.toFixed(0)} µs`;
}

await main();

import { setTimeout as delay } from 'node:timers/promises';
import { seededRandom } from '../src/base/random.js';
import { connect, type Session } from '../src/client/library.js';
import { type Round, roundOf } from './cpu.js';
import { startRedis } from './key-value-peers.js';
import { inFlight, keyOf } from './load.js';
import { isSelected, loneRow, median, type Row, report, roundsRow } from './measure.js';
import { freshPath } from './scratch.js';
import { compact, linkBoth, procBytes, type Server, startServer, statusOf } from './servers.js';

/*
 * YCSB's workloads A, B and F, and counters, through the library on three durable replicas. The baseline is Redis with two
 * replicas.
 */

const RECORDS = 10_000;
const RECORD_BYTES = 1_000;
const ZIPF_EXPONENT = 0.99;
const WORKERS = 64;
/** With these, a run compacts about as many writes as it makes, as a long one does with the defaults. */
const COMPACT_MS = 4_000;
const RETRY_WINDOW = '2s';
const WARM_UP_MS = 5_000;
const BARISTA_MS = 20_000;
const REDIS_MS = 1_000;
const TIMEOUT_MS = 60_000;

/** Records the most CPU time that a server's main thread uses between two turns of its event loop, and sends it on SIGUSR2. */
const STALL_PROBE = `import { readFileSync } from 'node:fs';
const now = () => parseInt(readFileSync('/proc/thread-self/schedstat', 'utf8')) / 1e6;
let last = now(), longest = 0;
setInterval(() => { const at = now(); longest = Math.max(longest, at - last); last = at; }, 2).unref();
process.on('SIGUSR2', () => { process.send(longest); longest = 0; });`;

interface Store {
  get(key: string): Promise<unknown>;
  put(key: string, value: string): Promise<unknown>;
  increment(key: string): Promise<unknown>;
}

/** One request. `dice` is from 0 to 99. */
type Workload = (store: Store, key: string, dice: number) => Promise<unknown>;

const random = seededRandom(1);
const record = (): string => String(random.below(2 ** 32)).padEnd(RECORD_BYTES, 'x');

const WORKLOADS = {
  A: (store, key, dice) => (dice < 50 ? store.get(key) : store.put(key, record())),
  B: (store, key, dice) => (dice < 95 ? store.get(key) : store.put(key, record())),
  F: (store, key, dice) => (dice < 50 ? store.get(key) : store.get(key).then(() => store.put(key, record()))),
  counters: (store, key) => store.increment(`n${key}`),
} satisfies Record<string, Workload>;

/** Each key as often as its Zipfian weight, so that a uniform pick has that distribution. */
const KEYS = Array.from({ length: RECORDS }, (_, rank) => {
  // The popular keys are spread over the key space.
  const key = keyOf((rank * 7_919) % RECORDS);
  return new Array<string>(Math.round(4 * (RECORDS / (rank + 1)) ** ZIPF_EXPONENT)).fill(key);
}).flat();

interface Measured extends Round {
  readonly p99Ms: number;
}

async function run(workload: Workload, storeOf: (worker: number) => Store, ms: number): Promise<Measured> {
  const latencies: number[] = [];
  const round = await roundOf(async () => {
    const end = performance.now() + ms;
    await inFlight(WORKERS, WORKERS, async (worker) => {
      for (let start = performance.now(); start < end; start = performance.now()) {
        await workload(storeOf(worker), KEYS[random.below(KEYS.length)] as string, random.below(100));
        latencies.push(performance.now() - start);
      }
    });
    return latencies.length;
  });
  return { ...round, p99Ms: Float64Array.from(latencies).sort()[Math.floor(0.99 * latencies.length)] as number };
}

function load(store: Store): Promise<void> {
  return inFlight(RECORDS, WORKERS, (i) => store.put(keyOf(i), record()));
}

async function longestStall(servers: readonly Server[]): Promise<number> {
  const ask = ({ child }: Server) => new Promise<number>((resolve) => child.once('message', resolve).kill('SIGUSR2'));
  return Math.max(...(await Promise.all(servers.map(ask))));
}

/** Replicas exchange reports every 10 seconds, so on their own they would compact most writes only after the run. */
async function keepCompacting(servers: readonly Server[], ms: number): Promise<void> {
  for (const end = performance.now() + ms; performance.now() + COMPACT_MS < end; ) {
    await delay(COMPACT_MS);
    await compact(servers);
  }
}

interface Shape {
  readonly name: keyof typeof WORKLOADS;
  readonly isLasting: boolean;
  /** The number of replicas that take requests. */
  readonly accepting: number;
}

async function ours({ name, isLasting, accepting }: Shape) {
  const nodeFlags = accepting > 1 ? ['--import', `data:text/javascript,${encodeURIComponent(STALL_PROBE)}`] : [];
  const start = (id: string) =>
    startServer({ id, dataDir: freshPath(id), antiEntropy: '1s', retryWindow: RETRY_WINDOW, nodeFlags });
  const servers = await Promise.all(['a', 'b', 'c'].map(start));
  for (const [at, server] of servers.entries()) for (const other of servers.slice(0, at)) await linkBoth(server, other);
  const endpoints = servers.slice(0, accepting).map(({ address }) => `${address.host}:${address.port}`);
  const clients = await Promise.all(
    endpoints.map((at) => connect({ endpoints: [at], timeoutMs: TIMEOUT_MS, attemptMs: TIMEOUT_MS })),
  );
  const open = (worker: number): Store => {
    const session = clients[worker % accepting]?.session({ timeoutMs: TIMEOUT_MS }) as Session;
    return {
      get: (key) => session.get(key),
      put: (key, value) => session.put(key, value),
      increment: (key) => session.increment(key, 1),
    };
  };
  const lasting = Array.from({ length: WORKERS }, (_, worker) => open(worker));
  const storeOf = isLasting ? (worker: number) => lasting[worker] as Store : open;
  await load(open(0));
  await run(WORKLOADS[name], storeOf, WARM_UP_MS);
  await compact(servers);
  if (accepting > 1) await longestStall(servers);
  const { base } = await statusOf(servers[0] as Server);
  const [measured] = await Promise.all([
    run(WORKLOADS[name], storeOf, BARISTA_MS),
    keepCompacting(servers, BARISTA_MS),
  ]);
  const bytes = Math.max(...servers.map(({ pid }) => procBytes(pid, 'RssAnon')));
  const stallMs = accepting > 1 ? await longestStall(servers) : null;
  if ((await statusOf(servers[0] as Server)).base <= base) throw new Error('the run included no compaction');
  for (const client of clients) await client.close();
  await Promise.all(servers.map((server) => server.kill()));
  return { ...measured, bytes, stallMs };
}

const redis = await startRedis(2, RECORD_BYTES);

async function rowsOf(measure: string, shape: Shape): Promise<Row[]> {
  if (typeof redis === 'string') return [loneRow(measure, new Map([['barista', [await ours(shape)]]]), redis)];
  const store: Store = {
    get: (key) => redis.call('GET', key),
    put: (key, value) => redis.call('SET', key, value),
    increment: (key) => redis.call('INCR', key),
  };
  const round = () => run(WORKLOADS[shape.name], () => store, REDIS_MS);
  await load(store);
  const theirs = [await round(), await round()];
  const barista = await ours(shape);
  theirs.push(await round(), await round());
  const row: Row = {
    ...roundsRow(
      measure,
      theirs.map(() => barista),
      'redis',
      theirs,
    ),
    p99: [barista.p99Ms, median(theirs.map(({ p99Ms }) => p99Ms))].map((ms) => `${ms.toFixed(1)} ms`).join(' / '),
    memory: [barista.bytes, procBytes(redis.pid, 'RssAnon')]
      .map((bytes) => `${Math.round(bytes / 1e6)} MB`)
      .join(' / '),
  };
  if (barista.stallMs === null) return [row];
  return [
    row,
    { measure: 'the longest stall in that run', barista: `${barista.stallMs.toFixed(0)} ms`, beside: '', ratio: '' },
  ];
}

const shapes = (Object.keys(WORKLOADS) as Shape['name'][]).flatMap((name) =>
  [true, false].map((isLasting): Shape => ({ name, isLasting, accepting: 1 })),
);
shapes.push({ name: 'A', isLasting: false, accepting: 3 });

const rows: Row[] = [];
for (const shape of shapes) {
  const sessions = shape.isLasting ? 'lasting sessions' : 'a session for each request';
  const measure = `${shape.name}, ${sessions}${shape.accepting > 1 ? ', at all three replicas' : ''}`;
  if (isSelected(measure)) rows.push(...(await rowsOf(measure, shape)));
}
if (typeof redis !== 'string') await redis.close();
report('ycsb', rows);

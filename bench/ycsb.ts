import { setTimeout as delay } from 'node:timers/promises';
import { connect, type Session } from '../src/client/library.js';
import { isSelected, loneRow, median, type Row, report, roundsRow } from './measure.js';
import { freshPath } from './scratch.js';
import { compact, linkBoth, procBytes, type Server, startServer, statusOf } from './servers.js';
import { BASELINES } from './ycsb-baselines.js';
import { load, type Measured, run, type Store, storeOver, WORKERS, WORKLOADS } from './ycsb-loads.js';

/* YCSB through the library on three durable replicas, beside three servers each of Redis, PostgreSQL and etcd. */

/** With these, a run compacts about as many writes as it makes, as a long one does with the defaults. */
const COMPACT_MS = 4_000;
const RETRY_WINDOW = '2s';
const WARM_UP_MS = 5_000;
const BARISTA_MS = 20_000;
const BASELINE_MS = 2_000;
const BASELINE_ROUNDS = 3;
const TIMEOUT_MS = 60_000;

/** Records the most CPU time that a server's main thread uses between two turns of its event loop, and sends it on SIGUSR2. */
const STALL_PROBE = `import { readFileSync } from 'node:fs';
const now = () => parseInt(readFileSync('/proc/thread-self/schedstat', 'utf8')) / 1e6;
let last = now(), longest = 0;
setInterval(() => { const at = now(); longest = Math.max(longest, at - last); last = at; }, 2).unref();
process.on('SIGUSR2', () => { process.send(longest); longest = 0; });`;

async function longestStall(servers: readonly Server[]): Promise<number> {
  const ask = ({ child }: Server) => new Promise<number>((resolve) => child.once('message', resolve).kill('SIGUSR2'));
  return Math.max(...(await Promise.all(servers.map(ask))));
}

/** Replicas exchange reports every 10 seconds, so on their own they would compact most writes only after the run. */
async function keepCompacting(servers: readonly Server[], ms: number): Promise<void> {
  for (const end = performance.now() + ms; performance.now() + COMPACT_MS < end;) {
    await delay(COMPACT_MS);
    await compact(servers);
  }
}

const SESSIONS = { lasting: 'lasting sessions', fresh: 'a session for each request', shared: 'one shared session' };

interface Shape {
  readonly name: keyof typeof WORKLOADS;
  readonly sessions: keyof typeof SESSIONS;
  /** The number of replicas that take requests. */
  readonly accepting: number;
}

async function ours({ name, sessions, accepting }: Shape) {
  const nodeFlags = accepting > 1 ? ['--import', `data:text/javascript,${encodeURIComponent(STALL_PROBE)}`] : [];
  const start = (id: string) =>
    startServer({ id, dataDir: freshPath(id), antiEntropy: '1s', retryWindow: RETRY_WINDOW, nodeFlags });
  const servers = await Promise.all(['a', 'b', 'c'].map(start));
  for (const [at, server] of servers.entries()) for (const other of servers.slice(0, at)) await linkBoth(server, other);
  const endpoints = servers.slice(0, accepting).map(({ address }) => `${address.host}:${address.port}`);
  const clients = await Promise.all(
    endpoints.map((at) => connect({ endpoints: [at], timeoutMs: TIMEOUT_MS, attemptMs: TIMEOUT_MS })),
  );
  const open = (worker: number): Store =>
    storeOver(clients[worker % accepting]?.session({ timeoutMs: TIMEOUT_MS }) as Session);
  const lasting = Array.from({ length: sessions === 'shared' ? 1 : WORKERS }, (_, worker) => open(worker));
  const storeOf = sessions === 'fresh' ? open : (worker: number) => lasting[worker % lasting.length] as Store;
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

type Load = Shape['name'];

/** By baseline, its rounds of each load that it supports, or the reason why it is unavailable. */
async function theirs(loads: ReadonlySet<Load>): Promise<ReadonlyMap<string, ReadonlyMap<Load, Measured[]> | string>> {
  const results = new Map<string, Map<Load, Measured[]> | string>();
  // One runs at a time, because the CPU time of a round is that of all processes.
  for (const [name, start] of Object.entries(BASELINES)) {
    const baseline = await start();
    const byLoad = new Map<Load, Measured[]>();
    results.set(name, typeof baseline === 'string' ? baseline : byLoad);
    if (typeof baseline === 'string') continue;

    await load(baseline.store);
    for (const each of loads) {
      if (each === 'counters' && !baseline.hasCounters) continue;
      const rounds: Measured[] = [];
      while (rounds.length <= BASELINE_ROUNDS)
        rounds.push(await run(WORKLOADS[each], () => baseline.store, BASELINE_MS));
      // The first round warms up.
      byLoad.set(each, rounds.slice(1));
    }
    await baseline.close();
  }
  return results;
}

function rowOf(measure: string, barista: Measured, name: string, rounds: readonly Measured[]): Row {
  const p99 = [barista.p99Ms, median(rounds.map(({ p99Ms }) => p99Ms))].map((ms) => `${ms.toFixed(1)} ms`).join(' / ');
  const repeated = rounds.map(() => barista);
  return { ...roundsRow(measure, repeated, name, rounds), p99 };
}

function measureOf({ name, sessions, accepting }: Shape): string {
  return `${name}, ${SESSIONS[sessions]}${accepting > 1 ? ', at all three replicas' : ''}`;
}

const shapes = (Object.keys(WORKLOADS) as Load[])
  .flatMap((name) => (['lasting', 'fresh'] as const).map((sessions): Shape => ({ name, sessions, accepting: 1 })))
  .concat({ name: 'A', sessions: 'shared', accepting: 1 }, { name: 'A', sessions: 'fresh', accepting: 3 })
  .filter((shape) => isSelected(measureOf(shape)));
const baselines = await theirs(new Set(shapes.map(({ name }) => name)));

const rows: Row[] = [];
for (const shape of shapes) {
  const measure = measureOf(shape);
  const barista = await ours(shape);
  const memory = `${Math.round(barista.bytes / 1e6)} MB`;
  // The baselines have no sessions, so all but Redis appear once for each load.
  for (const [name, results] of [...baselines].filter(([name]) => shape.sessions === 'lasting' || name === 'redis')) {
    const rounds = typeof results === 'string' ? results : results.get(shape.name);
    if (typeof rounds === 'string') rows.push(loneRow(measure, new Map([['barista', [barista]]]), rounds));
    else if (rounds !== undefined) rows.push({ ...rowOf(measure, barista, name, rounds), memory });
  }
  if (barista.stallMs !== null)
    rows.push({
      measure: 'the longest stall in that run',
      barista: `${barista.stallMs.toFixed(0)} ms`,
      beside: '',
      ratio: '',
    });
}
report('ycsb', rows);

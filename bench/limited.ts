import { setTimeout as sleep } from 'node:timers/promises';
import { sameBytes } from '../src/base/byte-codec.js';
import { fill, get, KEY_BYTES, keyOf, put, VALUE_BYTES, valueFor } from './load.js';
import { report, seconds } from './measure.js';
import { limitMemory, type MemoryLimit } from './memory-limit.js';
import { bytesOnDisk, freshPath } from './scratch.js';
import { linkBoth, procBytes, type Server, startServer, statusOf, sync } from './servers.js';

/*
 * A server under a memory limit of 256 MB. It is loaded with a million keys at full speed, which a peer without a limit
 * then pulls. Both overwrite random keys at a steady rate for ten minutes, while they sync and compact. The run fails if
 * the server is killed, or lacks a write afterwards. Where no cgroup can be created, the server gets the limit as
 * `--memory`, and the run fails if its anonymous memory exceeds it. The variables below change the run.
 */

const WRITERS = 64;
const KEYS = setting('BARISTA_BENCH_KEYS', 1_000_000);
const SECONDS = setting('BARISTA_BENCH_SECONDS', 600);
const LIMIT_MB = setting('BARISTA_BENCH_MEMORY_MB', 256);
/** Puts a second, for both servers together. */
const RATE = setting('BARISTA_BENCH_RATE', 2_000);
const SAMPLE_MS = 50;
const PROGRESS_MS = 10_000;
const LIVE_BYTES = KEYS * (KEY_BYTES + VALUE_BYTES);
/** The short retry window lets compaction begin four minutes after the first write. */
const SPEC = { isInstalled: true, antiEntropy: '1s', retryWindow: '2m' } as const;

function setting(name: string, otherwise: number): number {
  const value = Number(process.env[name] ?? otherwise);
  if (!Number.isSafeInteger(value) || value < WRITERS) throw new Error(`${name} must be an integer from ${WRITERS}`);
  return value;
}

function enforcedLimit(): MemoryLimit | null {
  try {
    return limitMemory(LIMIT_MB * 1e6);
  } catch (thrown) {
    console.error(`No cgroup could be created, so the limit is not enforced: ${(thrown as Error).message}`);
    return null;
  }
}

/** Overwrites random keys, and notes the last value of each in `values`. Returns the latencies in milliseconds. */
async function overwrite(servers: readonly Server[], values: Map<number, number>): Promise<number[]> {
  const latencies: number[] = [];
  const start = performance.now();
  // Each key has one writer, so its last value is known.
  const write = async (writer: number): Promise<void> => {
    const { connection } = servers[writer % servers.length] as Server;
    for (let turn = writer; performance.now() < start + SECONDS * 1_000; turn += WRITERS) {
      const early = start + (1_000 * turn) / RATE - performance.now();
      if (early > 0) await sleep(early);
      const key = writer + WRITERS * Math.floor(Math.random() * Math.floor(KEYS / WRITERS));
      const took = await seconds(async () => void (await put(connection, `w${writer}`, keyOf(key), valueFor(-turn))));
      values.set(key, -turn);
      if (writer % servers.length === 0) latencies.push(took * 1_000);
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
  return latencies.sort((a, b) => a - b);
}

/** Checks every hundredth key or so. */
async function checkValues(server: Server, values: ReadonlyMap<number, number>): Promise<void> {
  for (let key = 0; key < KEYS; key += 101) {
    const reply = await get(server.connection, keyOf(key));
    if (reply.kind !== 'found' || !sameBytes(reply.value, valueFor(values.get(key) ?? key)))
      throw new Error(`${keyOf(key)} does not have its last value`);
  }
}

async function measure(server: Server, dataDir: string, peer: Server, isEnforced: boolean): Promise<void> {
  const peak = { memory: 0, disk: 0 };
  const sampling = setInterval(() => {
    peak.memory = Math.max(peak.memory, procBytes(server.pid, 'RssAnon') || 0);
  }, SAMPLE_MS);
  const progress = setInterval(() => {
    peak.disk = Math.max(peak.disk, bytesOnDisk(dataDir));
    const now = megabytes(procBytes(server.pid, 'RssAnon'));
    console.error(`memory ${now}, at most ${megabytes(peak.memory)}; disk at most ${megabytes(peak.disk)}`);
  }, PROGRESS_MS);
  server.child.once('exit', () => {
    for (const timer of [sampling, progress]) clearInterval(timer);
  });
  const loading = await seconds(() => fill(server.connection, 'c', 0, KEYS));
  console.error(`loaded in ${loading.toFixed(0)} s`);
  await linkBoth(server, peer);
  console.error(`the peer caught up in ${(await seconds(() => sync(peer, server))).toFixed(0)} s`);
  const values = new Map<number, number>();
  const latencies = await overwrite([server, peer], values);
  const lag = await seconds(() => sync(server, peer));
  await checkValues(server, values);
  if (peak.memory > LIMIT_MB * 1e6) throw new Error(`the server used ${megabytes(peak.memory)}`);
  const { writes } = await statusOf(server);
  const limit = `${isEnforced ? 'cgroup limit' : 'budget, not enforced,'} ${LIMIT_MB} MB`;
  const ms = (share: number): string => `${latencies[Math.floor(share * (latencies.length - 1))]?.toFixed(0)} ms`;
  const rate = latencies.length / SECONDS;
  const alone = (measure: string, barista: string) => ({ measure, barista, beside: '', ratio: '' });
  report('limited', [
    {
      measure: `peak anonymous memory, ${KEYS.toLocaleString('en')} keys, ${SECONDS} s of overwrites`,
      barista: megabytes(peak.memory),
      beside: limit,
      ratio: (peak.memory / 1e6 / LIMIT_MB).toFixed(2),
    },
    {
      measure: 'peak bytes on disk',
      barista: megabytes(peak.disk),
      beside: `live bytes ${megabytes(LIVE_BYTES)}`,
      ratio: (peak.disk / LIVE_BYTES).toFixed(2),
    },
    alone('puts while loading', `${Math.round(KEYS / loading).toLocaleString('en')}/s`),
    {
      measure: "overwrites, besides the peer's",
      barista: `${Math.round(rate).toLocaleString('en')}/s`,
      beside: `offered ${(RATE / 2).toLocaleString('en')}/s`,
      ratio: ((2 * rate) / RATE).toFixed(2),
    },
    alone('their latency: median, 99th percentile, maximum', [0.5, 0.99, 1].map(ms).join(', ')),
    alone("pulling the peer's last writes", `${lag.toFixed(1)} s`),
    alone('writes not yet compacted at the end', writes.toLocaleString('en')),
  ]);
}

function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(0)} MB`;
}

async function main(): Promise<void> {
  const limit = enforcedLimit();
  const servers: Server[] = [];
  try {
    const dataDir = freshPath('a');
    const limited = limit === null ? { options: ['--memory', `${LIMIT_MB}MB`] } : { launcher: limit.launcher };
    const server = await startServer({ id: 'a', dataDir, ...SPEC, ...limited });
    servers.push(server);
    const peer = await startServer({ id: 'b', dataDir: freshPath('b'), ...SPEC });
    servers.push(peer);
    const exited = new Promise<never>((_, reject) =>
      server.child.once('exit', (status, signal) => reject(new Error(`the server exited with ${signal ?? status}`))),
    );
    // A call fails before the exit is reported, and says less.
    const explained = (thrown: unknown) => Promise.race([exited, sleep(1_000).then(() => Promise.reject(thrown))]);
    await Promise.race([exited, measure(server, dataDir, peer, limit !== null).catch(explained)]);
  } finally {
    for (const server of servers) await server.kill();
    limit?.remove();
  }
}

await main();

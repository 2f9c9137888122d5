import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { Cluster, ClusterOptions } from '../master/cluster/cluster.js';
import { openCluster } from '../master/cluster/open-cluster.js';
import type { Output } from '../master/commands/command.js';
import { Runner, runScript } from '../master/runner.js';
import { childEnvironment } from '../master/worlds/processes/child-environment.js';
import { seededRandom } from '../src/base/random.js';
import { ScriptBytes } from '../src/formats/script-bytes.js';
import { type Round, roundOf } from './cpu.js';
import { pingPong, startEcho } from './echo.js';
import { median, type Row, report, roundsRow, seconds } from './measure.js';
import { IS_QUICK } from './quick.js';

const RUNS = IS_QUICK ? 3 : 5;
const REPLICAS = 5;
const CLIENTS = 25;
const OPERATIONS = 20_000;
const COMPILED_AFTER = 200_000;
const STABILIZE_EVERY = 1_000;
const MERGE_SIZES = [8_000, 16_000, 32_000, 64_000];

/** The released command, as bundled by scripts/bundle.mjs. */
const COMMAND = fileURLToPath(new URL('../src/bin/main.cjs', import.meta.url));

const OPTIONS: ClusterOptions = {
  tieBreak: 'higher',
  clock: 'logical',
  retryWindowMs: 600_000,
  guarantees: ['read-your-writes', 'monotonic-reads'],
  maxDriftMs: 60_000,
  history: 'pruned',
  antiEntropyMs: null,
  timeoutMs: 2_000,
  basePort: null,
  dataDir: null,
};

const SILENT: Output = { print: () => undefined, drained: () => undefined, flush: () => undefined };

async function withCluster<T>(use: (cluster: Cluster) => Promise<T>): Promise<T> {
  const cluster = await openCluster('processes', OPTIONS, {
    report: (error) => {
      throw error;
    },
    warn: (message) => console.error(message),
  });
  try {
    return await use(cluster);
  } finally {
    await cluster.close();
  }
}

/** Runs a script as the master does: from bytes, with the same lexer, runner and output. */
async function runLines(cluster: Cluster, lines: readonly string[]): Promise<void> {
  const bytes = new TextEncoder().encode(`${lines.join('\n')}\n`);
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield bytes;
  }
  const runner = new Runner(cluster, SILENT, (line, error) => {
    throw new Error(`line ${line}: ${error.message}`);
  });
  await runScript(new ScriptBytes(chunks()), runner, SILENT);
}

function joins(): string[] {
  const servers = Array.from({ length: REPLICAS }, (_, i) => `joinServer ${i}`);
  const clients = Array.from({ length: CLIENTS }, (_, i) => `joinClient c${i} ${i % REPLICAS}`);
  return [...servers, ...clients, ...Array.from({ length: CLIENTS }, (_, i) => `get c${i} warm`)];
}

function randomOperations(seed: number, stabilizeEvery: number): string[] {
  const random = seededRandom(seed);
  return Array.from({ length: OPERATIONS }, (_, i) => {
    if (stabilizeEvery > 0 && i % stabilizeEvery === stabilizeEvery - 1) return 'stabilize';
    const client = `c${random.below(CLIENTS)}`;
    const key = `key-${random.below(1_000)}`;
    const dice = random.below(20);
    if (dice < 10) return `get ${client} ${key}`;
    return dice < 19 ? `put ${client} ${key} value-${i}` : `delete ${client} ${key}`;
  });
}

/**
 * Measures the first operations of a fresh cluster, the same number again, and once more after the JIT has warmed up.
 */
async function operations(): Promise<Row[]> {
  const echo = await startEcho();
  const message = new Uint8Array(100);
  await pingPong(echo, message, OPERATIONS);
  const rows: Row[] = [];
  for (const [name, every] of [
    ['operations', 0],
    [`operations, a stabilize every ${STABILIZE_EVERY}`, STABILIZE_EVERY],
  ] as const) {
    const [fresh, warm, compiled]: [Round[], Round[], Round[]] = [[], [], []];
    const raw: Round[] = [];
    for (let run = 0; run < RUNS; run++) {
      await withCluster(async (cluster) => {
        await runLines(cluster, joins());
        for (const rates of IS_QUICK ? [fresh] : [fresh, warm, compiled]) {
          const lines = randomOperations(run + 1, every);
          if (rates === compiled) {
            for (let before = 0; before < COMPILED_AFTER; before += OPERATIONS) await runLines(cluster, lines);
          }
          rates.push(await roundOf(() => runLines(cluster, lines).then(() => OPERATIONS)));
        }
      });
      raw.push(await roundOf(() => pingPong(echo, message, OPERATIONS).then(() => OPERATIONS)));
    }
    for (const [when, rates] of [
      ['the first 20,000', fresh],
      ['20,000 more', warm],
      ['20,000 after 240,000', compiled],
    ] as const) {
      if (rates.length > 0) rows.push(roundsRow(`${name}, ${when}`, rates, 'raw ping-pong', raw));
    }
  }
  echo.close();
  return rows;
}

/** The minimum that a replica does at startup: hold a lifeline, listen, and announce it. */
const ONLY_LISTENS = `process.stdin.on('end', () => process.exit()).resume();
require('node:net').createServer().listen(0, '127.0.0.1', () => process.stdout.write('listens'));`;

/**
 * The end-to-end time of a script that starts replicas. The baselines start as many Node processes concurrently, in the
 * replicas' environment: empty ones show the cost of the processes alone, and ones that only listen give the lower
 * bound.
 */
async function startUp(replicas: number): Promise<Row[]> {
  const joins = Array.from({ length: replicas }, (_, i) => `joinServer ${i}\n`);
  const script = `${joins.join('')}printMembers 0\n`;
  const start = async (words: readonly string[], input: string): Promise<void> => {
    const child = spawn(process.execPath, words, { env: childEnvironment(), stdio: ['pipe', 'ignore', 'inherit'] });
    child.stdin.end(input);
    const [status] = await once(child, 'exit');
    if (status !== 0) throw new Error(`${words.join(' ')} ended with status ${status}`);
  };
  const ours: number[] = [];
  const others = [
    { name: 'bare Node processes', program: '0', times: [] as number[] },
    { name: 'Node processes that only listen', program: ONLY_LISTENS, times: [] as number[] },
  ];
  for (let run = 0; run < RUNS; run++) {
    ours.push(await seconds(() => start([COMMAND, 'master'], script)));
    for (const { program, times } of others) {
      times.push(await seconds(async () => void (await Promise.all(joins.map(() => start(['-e', program], ''))))));
    }
  }
  return others.map(({ name, times }) => ({
    measure: `a script that starts ${replicas} replicas`,
    barista: milliseconds(median(ours)),
    beside: `${replicas} ${name} ${milliseconds(median(times))}`,
    ratio: median(ours.map((time, i) => time / (times[i] as number))).toFixed(2),
  }));
}

/** Two partitions of two replicas write N keys each. Then the partition heals and the cluster is stabilized. */
async function merges(): Promise<Row[]> {
  const perWrite: number[] = [];
  const rows: Row[] = [];
  for (const size of MERGE_SIZES) {
    const times: number[] = [];
    for (let run = 0; run < RUNS; run++) {
      await withCluster(async (cluster) => {
        await runLines(cluster, [
          'joinServer 1',
          'joinServer 2',
          'joinServer 3',
          'joinServer 4',
          'joinClient a 1',
          'joinClient b 3',
        ]);
        await runLines(cluster, [
          'breakConnection 1 3',
          'breakConnection 1 4',
          'breakConnection 2 3',
          'breakConnection 2 4',
        ]);
        await runLines(
          cluster,
          Array.from({ length: size }, (_, i) => [`put a key-${i} a-${i}`, `put b key-${i} b-${i}`]).flat(),
        );
        await runLines(cluster, ['stabilize', 'createConnection 1 3', 'createConnection 2 4']);
        times.push(await seconds(() => runLines(cluster, ['stabilize'])));
      });
    }
    const time = median(times);
    perWrite.push(time / (2 * size));
    rows.push({
      measure: `merge of two partitions, ${size / 1_000}k writes each`,
      barista: milliseconds(time),
      beside: `${((time / (2 * size)) * 1e6).toFixed(2)} µs a write; at ${(MERGE_SIZES[0] as number) / 1_000}k ${((perWrite[0] as number) * 1e6).toFixed(2)}`,
      ratio: (time / (2 * size) / (perWrite[0] as number)).toFixed(2),
    });
  }
  return rows;
}

function milliseconds(time: number): string {
  return `${(time * 1_000).toFixed(0)} ms`;
}

const rows = await operations();
if (!IS_QUICK) rows.push(...(await startUp(5)), ...(await startUp(20)), ...(await merges()));
report('master', rows);

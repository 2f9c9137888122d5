import { promised } from '../src/base/outcome.js';
import { connect } from '../src/client/library.js';
import type { WriteReply } from '../src/kv/core/messages/messages.js';
import { cpuOfTree } from './cpu.js';
import { get, inFlight, keyOf, putRequest, valueFor } from './load.js';
import { isSelected, type Row, report } from './measure.js';
import { freshPath } from './scratch.js';
import { compact, linkBoth, procBytes, type Server, startServer, statusOf, sync } from './servers.js';

/* A server's CPU time for each operation while a replica is away, beside that with histories a tenth as long. */

const IN_FLIGHT = 512;
const GETS = 30_000;
const SCANS = 1_000;
const TIMEOUT_MS = 600_000;

interface Load {
  readonly kind: 'put' | 'increment';
  readonly writes: number;
  readonly keys: number;
  readonly memory?: string;
}

const LOADS: readonly Load[] = [
  { kind: 'put', writes: 300_000, keys: 1 },
  { kind: 'put', writes: 1_000_000, keys: 1_000 },
  { kind: 'increment', writes: 1_000_000, keys: 1_000, memory: '256MB' },
];

/** The CPU microseconds of each server during `work`, for each of `count` operations. */
async function costs(servers: readonly Server[], count: number, work: () => Promise<void>): Promise<number[]> {
  const before = servers.map(({ pid }) => cpuOfTree(pid));
  await work();
  return servers.map(({ pid }, at) => ((cpuOfTree(pid) - (before[at] as number)) * 1e6) / count);
}

async function away({ kind, writes, keys, memory }: Load): Promise<Record<string, number | undefined>> {
  const options = memory === undefined ? [] : ['--memory', memory];
  const start = (id: string) => startServer({ id, dataDir: freshPath(id), retryWindow: '0ms', options });
  const [a, b] = [await start('a'), await start('b')];
  await linkBoth(a, b);
  await compact([a, b]);
  const write = async (i: number): Promise<void> => {
    // Each put has its own session. The increments share one.
    const put = putRequest(kind === 'put' ? `session-${keyOf(i)}` : 'shop', keyOf(i % keys), valueFor(i));
    const request = kind === 'put' ? put : { ...put, operation: { kind, by: 1 } };
    await promised<WriteReply>((done) => a.connection.write(request, TIMEOUT_MS, done));
  };
  const half = writes / 2;
  await inFlight(half, IN_FLIGHT, write);
  const [written] = await costs([a], half, () => inFlight(half, IN_FLIGHT, (i) => write(half + i)));
  const gets = () => inFlight(GETS, IN_FLIGHT, (i) => get(a.connection, keyOf(i % keys)));
  await gets();
  const [read] = await costs([a], GETS, gets);
  const megabytes = procBytes(a.pid, 'RssAnon') / 1e6;
  if ((await statusOf(a)).writes !== writes) throw new Error('the log does not have all writes');
  const [send, receive] = await costs([a, b], writes, () => sync(b, a));
  const [compacted] = await costs([a], writes, () => compact([a, b]));
  if ((await statusOf(a)).writes > 1) throw new Error('the log was not compacted');
  await Promise.all([a.kill(), b.kill()]);
  return { [kind]: written, get: read, send, receive, compact: compacted, memory: megabytes };
}

/** The cost of taking and deleting the first job, after this many were deleted. */
async function queue(deleted: number): Promise<number | undefined> {
  const server = await startServer({ id: 'a', dataDir: freshPath('a') });
  const client = await connect({ endpoints: [`${server.address.host}:${server.address.port}`], timeoutMs: TIMEOUT_MS });
  const jobs = client.session().collection('job/');
  await inFlight(deleted + 2 * SCANS, IN_FLIGHT, (i) => jobs.put(keyOf(i), 'job'));
  await inFlight(deleted, IN_FLIGHT, (i) => jobs.delete(keyOf(i)));
  const work = () =>
    inFlight(SCANS, 1, async () => {
      const [job] = await jobs.scan({ limit: 1 }).toArray();
      await jobs.delete(job?.key as string);
    });
  await work();
  const [cost] = await costs([server], SCANS, work);
  await client.close();
  await server.kill();
  return cost;
}

function rowOf(measure: string, long = Number.NaN, short = Number.NaN): Row {
  const unit = measure.endsWith('memory') ? 'MB' : 'µs';
  const [barista, tenth] = [long, short].map((it) => `${it.toFixed(it < 100 ? 1 : 0)} ${unit}`) as [string, string];
  return { measure, barista, beside: `a tenth as many ${tenth}`, ratio: (long / short).toFixed(2) };
}

const rows: Row[] = [];
for (const load of LOADS) {
  const { kind, writes, keys, memory } = load;
  const where = keys === 1 ? 'one key' : `${keys.toLocaleString('en')} keys`;
  const name = `${writes.toLocaleString('en')} ${kind}s on ${where}${memory === undefined ? '' : ` with ${memory}`}`;
  if (!isSelected(name)) continue;
  console.error(`${name}...`);
  const [short, long] = [await away({ ...load, writes: writes / 10 }), await away(load)];
  for (const what of Object.keys(long)) rows.push(rowOf(`${name}: ${what}`, long[what], short[what]));
}
const QUEUE = '80,000 deleted jobs: take and delete the next';
if (isSelected(QUEUE)) rows.push(rowOf(QUEUE, await queue(80_000), await queue(8_000)));
report('histories', rows);

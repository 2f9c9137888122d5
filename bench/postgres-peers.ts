import { type ChildProcess, execFile, fork, spawn } from 'node:child_process';
import { chmodSync, chownSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import pg from 'pg';
import type { Installation } from '../src/group/postgres/server/installation.js';
import { type Row, rateRow } from './measure.js';
import { freePort, freshPath, killed, minded } from './scratch.js';

/* The databases that the PostgreSQL benchmarks compare. All use this machine's disk. */

const CLI = fileURLToPath(new URL('../src/bin/main.cjs', import.meta.url));
const RELAY = fileURLToPath(new URL('./relay.js', import.meta.url));

const run = promisify(execFile);

/** With BARISTA_BENCH_SHORT=1 each benchmark takes about a minute. Its figures are rough, and are not stored. */
export const IS_SHORT = process.env['BARISTA_BENCH_SHORT'] === '1';

const STANDBYS = ['standby_1', 'standby_2'];
/** The timeout for the standbys to start streaming, in milliseconds. */
const STREAMING_MS = 60_000;

/** The routes to a database, as the rows name them. */
const SIDES = {
  direct: 'direct port',
  proxy: 'proxy',
  otherProxy: 'proxy of another member',
  replicated: 'PostgreSQL with two standbys',
  relayed: 'the same through a relay',
} as const;

export type Side = keyof typeof SIDES;

/** Each side of Barista, and the plain PostgreSQL that it is compared with. */
const COMPARISONS: readonly (readonly [ours: Side, theirs: Side])[] = [
  ['direct', 'replicated'],
  ['proxy', 'relayed'],
  ['proxy', 'replicated'],
  ['otherProxy', 'relayed'],
];

export interface PostgresPeers {
  readonly ports: ReadonlyMap<Side, number>;
  /** One port of each of the two databases. */
  readonly databases: readonly number[];
  end(): Promise<void>;
}

/** Starts a group of three, and a plain primary with two standbys, of which one confirms each commit. */
export async function startPostgresPeers(installation: Installation): Promise<PostgresPeers> {
  const { port: replicated, servers } = await startWithStandbys(installation);
  await query(replicated, `alter system set synchronous_standby_names = 'ANY 1 (${STANDBYS.join(', ')})'`);
  await query(replicated, 'select pg_reload_conf()');
  await untilStreaming(replicated);
  const relay = minded(fork(RELAY, [`${replicated}`]));
  const relayed = await new Promise<number>((resolve) => relay.once('message', (port) => resolve(Number(port))));
  const { cluster, ...barista } = await startBarista();
  const ports = new Map(Object.entries({ ...barista, replicated, relayed }) as [Side, number][]);
  const end = async (): Promise<void> => {
    // SIGQUIT is PostgreSQL's immediate shutdown, which stops its children too.
    await Promise.all([killed(cluster, 'SIGTERM'), killed(relay), ...servers.map((one) => killed(one, 'SIGQUIT'))]);
  };
  return { ports, databases: [barista.direct, replicated], end };
}

/** Starts a plain primary with two standbys, and returns the primary's port. */
export async function startWithStandbys(
  installation: Installation,
): Promise<{ readonly port: number; readonly servers: readonly ChildProcess[] }> {
  const { port, server } = await startPlain(installation, 'primary');
  const servers = [server];
  for (const name of STANDBYS) {
    const follows = { primary_conninfo: `host=127.0.0.1 port=${port} user=postgres application_name=${name}` };
    servers.push((await startPlain(installation, name, follows, port)).server);
  }
  return { port, servers };
}

/** Measures the sides in alternating rounds, so that background load affects all equally. The first round warms up. */
export async function compareSides(
  measure: string,
  sides: readonly Side[],
  rate: (side: Side, seconds: number) => Promise<number>,
  unit?: string,
): Promise<readonly Row[]> {
  const [rounds, seconds] = IS_SHORT ? [3, 1] : [5, 3];
  const measured = new Map<Side, number[]>(sides.map((side) => [side, []]));
  for (let round = 0; round <= rounds; round++) {
    for (const [side, rates] of measured) {
      const found = await rate(side, seconds);
      if (round > 0) rates.push(found);
    }
  }
  return COMPARISONS.map(([ours, theirs]) =>
    rateRow(`${measure}, ${SIDES[ours]}`, measured.get(ours) ?? [], SIDES[theirs], measured.get(theirs) ?? [], unit),
  );
}

async function query(port: number, text: string, options = ''): Promise<readonly Record<string, unknown>[]> {
  const client = new pg.Client({ host: '127.0.0.1', port, user: 'postgres', database: 'postgres', options });
  await client.connect();
  return (await client.query(text).finally(() => client.end())).rows;
}

/** Waits until both standbys of a primary stream over TCP. In the state `quorum`, they count for its commits. */
export async function untilStreaming(port: number, state: 'quorum' | 'async' = 'quorum'): Promise<void> {
  const streaming = `select from pg_stat_replication where sync_state = '${state}' and client_addr is not null`;
  for (
    const until = Date.now() + STREAMING_MS;
    (await query(port, streaming)).length < STANDBYS.length;
    await pause(100)
  ) {
    if (Date.now() > until) throw new Error(`the standbys of port ${port} do not stream directly`);
  }
}

/** Starts a PostgreSQL without Barista, on a local port. */
export async function startPlain(
  { program, runsAs }: Installation,
  name: string,
  settings: Readonly<Record<string, string>> = {},
  primary: number | null = null,
): Promise<{ readonly port: number; readonly server: ChildProcess }> {
  const folder = freshPath(name);
  mkdirSync(folder);
  chmodSync(dirname(folder), 0o711);
  if (runsAs !== null) chownSync(folder, runsAs.uid, runsAs.gid);
  const data = join(folder, 'data');
  const options = { ...runsAs, cwd: '/' };
  const own = { listen_addresses: '127.0.0.1', unix_socket_directories: folder, ...settings };
  if (primary === null) {
    const words = ['-U', 'postgres', '--data-checksums', '-E', 'UTF8', '--locale=C'];
    await run(program('initdb') ?? '', ['-D', data, ...words], options);
  } else {
    const from = ['-h', '127.0.0.1', '-p', `${primary}`, '-U', 'postgres'];
    await run(program('pg_basebackup') ?? '', ['-D', data, ...from, '-c', 'fast'], options);
    writeFileSync(join(data, 'standby.signal'), '');
  }
  const port = await freePort();
  const words = Object.entries(own).flatMap(([key, value]) => ['-c', `${key}=${value}`]);
  const server = minded(
    spawn(program('postgres') ?? '', ['-D', data, '-p', `${port}`, ...words], { ...options, stdio: 'ignore' }),
  );
  await untilAnswers(port);
  return { port, server };
}

async function untilAnswers(port: number): Promise<void> {
  for (;;) {
    const client = new pg.Client({ host: '127.0.0.1', port, user: 'postgres', database: 'postgres' });
    client.on('error', () => undefined);
    try {
      await client.connect();
      return;
    } catch {
      await pause(100);
    } finally {
      void client.end().catch(() => undefined);
    }
  }
}

/** Starts three members. Returns the two ports of the primary, and the proxy of another member. */
async function startBarista(): Promise<Record<'direct' | 'proxy' | 'otherProxy', number> & { cluster: ChildProcess }> {
  const words = [
    'cluster',
    '3',
    '--group',
    '--postgres',
    '--postgres-direct',
    '--data-dir',
    freshPath('cluster'),
    '--json',
  ];
  const cluster = minded(spawn(process.execPath, [CLI, ...words], { stdio: ['ignore', 'pipe', 'inherit'] }));
  const line = await new Promise<string>((resolve, reject) => {
    createInterface({ input: cluster.stdout }).once('line', resolve);
    cluster.once('exit', () => reject(new Error('the cluster has ended before it served')));
  });
  const { replicas } = JSON.parse(line) as { replicas: readonly Record<'postgres' | 'postgresDirect', string>[] };
  const portOf = (address = ''): number => Number(address.split(':')[1]);
  const recovering = await Promise.all(
    replicas.map(({ postgres }) => query(portOf(postgres), 'select where pg_is_in_recovery()', '-c barista.read=here')),
  );
  const primary = replicas[recovering.findIndex((rows) => rows.length === 0)];
  const other = replicas.find((replica) => replica !== primary);
  const [direct, proxy] = [portOf(primary?.postgresDirect), portOf(primary?.postgres)];
  await untilAnswers(direct);
  await untilStreaming(direct);
  return { direct, proxy, otherProxy: portOf(other?.postgres), cluster };
}

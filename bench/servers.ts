import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { Address } from '../src/base/address.js';
import type { ReplicaId } from '../src/base/ids.js';
import { promised } from '../src/base/outcome.js';
import type { StabilizeReply, Status } from '../src/kv/core/messages/admin.js';
import { secureDialer } from '../src/net/secure-dialer.js';
import { optionsOfReplica } from '../src/net/tls/folder.js';
import { ReplicaConnection } from '../src/rpc/client.js';
import { killed, minded } from './scratch.js';

/* Replicas in their own processes, started by the command that operators use. */

const CLI = fileURLToPath(new URL('../src/cli/main.js', import.meta.url));
const INSTALLED = fileURLToPath(new URL('../src/bin/main.cjs', import.meta.url));

/** Long enough for any benchmark, such as a pull of millions of writes. */
const PATIENCE_MS = 3_600_000;
const PULL_RETRIES = 100;

/** Lets a server report its memory use after a garbage collection. */
const MEMORY_PROBE = `data:text/javascript,process.on('message', () => { gc(); process.send(process.memoryUsage()) })`;

export interface ServerSpec {
  readonly id: string;
  /** Null: in memory. */
  readonly dataDir: string | null;
  /** True if `dataDir` is a copy of another one. */
  readonly isCopy?: boolean;
  /** The sync interval. Default: `off`, so that no background work affects the measurement. */
  readonly antiEntropy?: string;
  /** How long the log retains writes that every member has. Default: 10 minutes. */
  readonly retryWindow?: string;
  /** The certificate directory, for a server with TLS. */
  readonly certificates?: string;
  /** Further options of the server. */
  readonly options?: readonly string[];
  /** Flags of Node, such as the size of the heap. */
  readonly nodeFlags?: readonly string[];
  /** True to run the installed command as it is, with its code cache. `memory` is then unavailable. */
  readonly isInstalled?: boolean;
  /** The words of a command that executes Node in its own process, such as under a limit. */
  readonly launcher?: readonly string[];
  /** The command line to run; by default that of this checkout. */
  readonly program?: string;
}

export interface Server {
  readonly id: ReplicaId;
  readonly address: Address;
  readonly pid: number;
  readonly connection: ReplicaConnection;
  readonly child: ChildProcess;
  /** Sends SIGKILL. */
  kill(): Promise<void>;
  /** Shuts it down cleanly. */
  end(): Promise<void>;
  /** After a garbage collection. */
  memory(): Promise<NodeJS.MemoryUsage>;
}

export async function startServer(spec: ServerSpec): Promise<Server> {
  const { id, dataDir, isCopy = false, antiEntropy = 'off', retryWindow = '10m', certificates, nodeFlags = [] } = spec;
  const program =
    spec.isInstalled === true
      ? [INSTALLED]
      : ['--expose-gc', '--import', MEMORY_PROBE, ...nodeFlags, spec.program ?? CLI];
  const options = ['--id', id, '--cluster', 'bench', '--anti-entropy', antiEntropy];
  options.push(...(isCopy ? ['--new-incarnation'] : ['--incarnation', '1']));
  options.push('--retry-window', retryWindow, ...(spec.options ?? []));
  if (dataDir !== null) options.push('--data-dir', dataDir);
  const tls = certificates === undefined ? null : optionsOfReplica({ cert: certificates }, id);
  if (tls?.cert !== undefined) options.push('--tls-cert', tls.cert);
  const [command, ...words] = [...(spec.launcher ?? []), process.execPath];
  const child = minded(
    spawn(command, [...words, ...program, 'server', ...options, '--lifeline'], {
      stdio: ['pipe', 'pipe', 'pipe', 'ipc'],
    }),
  );
  passOn(child);
  const address = await listening(child, id);
  const connection = new ReplicaConnection({ address, secure: secureDialer(tls) });
  return {
    id: id as ReplicaId,
    address,
    pid: child.pid as number,
    connection,
    child,
    kill: async () => {
      connection.close();
      await killed(child);
    },
    end: async () => {
      const gone = new Promise((resolve) => child.once('exit', resolve));
      await promised<void>((done) => connection.shutdown(PATIENCE_MS, done));
      connection.close();
      await gone;
    },
    memory: () =>
      new Promise((resolve) => {
        child.once('message', (usage) => resolve(usage as NodeJS.MemoryUsage));
        child.send('gc');
      }),
  };
}

async function listening(child: ChildProcess, id: string): Promise<Address> {
  if (child.stdout !== null) {
    for await (const line of createInterface(child.stdout)) {
      const said = JSON.parse(line) as { event: string; host: string; port: number };
      if (said.event === 'listening') return { host: said.host, port: said.port };
      throw new Error(`server ${id}: ${line}`);
    }
  }
  throw new Error(`server ${id} ended before it listened`);
}

/** Forwards its log, except for pulls that reached the neighbour before the link did. */
function passOn(child: ChildProcess): void {
  if (child.stderr === null) return;
  createInterface(child.stderr).on('line', (line) => {
    if (!line.includes('ERR_NOT_LINKED')) console.error(line);
  });
}

/** Links two servers in both directions. */
export async function linkBoth(a: Server, b: Server, bSeesA: Address = a.address): Promise<void> {
  await link(a, b.id, b.address);
  await link(b, a.id, bSeesA);
}

function link(from: Server, peer: ReplicaId, address: Address): Promise<void> {
  return promised((done) => from.connection.link({ peer, address, incarnation: null }, PATIENCE_MS, done));
}

export function unlink(from: Server, peer: Server): Promise<void> {
  return promised((done) => from.connection.unlink({ peer: peer.id }, PATIENCE_MS, done));
}

export function statusOf(server: Server): Promise<Status> {
  return promised((done) => server.connection.status(PATIENCE_MS, done));
}

export async function webPortOf(server: Server): Promise<number> {
  return Number(new URL((await statusOf(server)).web ?? '').port);
}

/** Makes `to` pull everything from `from`, and resolves when it is durable. */
export async function sync(to: Server, from: Server): Promise<void> {
  await pullAll(to, [from.id], false);
}

/** Makes the servers exchange their vectors, and compact the writes that all of them have. */
export async function compact(servers: readonly Server[]): Promise<void> {
  for (let round = 0; round < 3; round++) {
    for (const server of servers) await pullAll(server, null, true);
  }
}

/** `peers`: null for all that are linked. */
export function stabilize(
  server: Server,
  peers: readonly ReplicaId[] | null,
  compact = false,
): Promise<StabilizeReply> {
  const request = { peers, budgetMs: PATIENCE_MS, compact };
  return promised((done) => server.connection.stabilize(request, PATIENCE_MS, done));
}

/** On a busy machine a pull may time out. The next one resumes it. */
async function pullAll(server: Server, peers: readonly ReplicaId[] | null, compacts: boolean): Promise<void> {
  let { outcomes } = await stabilize(server, peers, compacts);
  for (let left = PULL_RETRIES; left > 0 && outcomes.some(({ error }) => error?.code === 'ERR_TIMEOUT'); left--)
    ({ outcomes } = await stabilize(server, peers, compacts));
  for (const { peer, done, error } of outcomes) {
    if (!done) throw new Error(`the pull from ${peer} did not end: ${error?.code} ${error?.message}`);
  }
}

/** Reads /proc/PID/status: the peak resident size including mapped files, or the current anonymous memory. */
export function procBytes(pid: number, name: 'VmHWM' | 'RssAnon'): number {
  const line = readFileSync(`/proc/${pid}/status`, 'utf8').match(new RegExp(`^${name}:\\s+(\\d+) kB$`, 'm'));
  return Number(line?.[1] ?? Number.NaN) * 1024;
}

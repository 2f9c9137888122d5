import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { promised } from '../../../../src/base/outcome.js';
import { retrying } from '../../../../src/client/session/retrying.js';
import { ReplicaConnection } from '../../../../src/rpc/client.js';
import { CLI } from '../../../support/barista.js';
import { freePort } from '../../../support/ports.js';

const MACHINE = fileURLToPath(new URL('./machine.cjs', import.meta.url));
const PATIENCE_MS = 150_000;
/** A busy server may close an idle connection just as it is reused. */
const ONE_REQUEST = { headers: { connection: 'close' } };

export interface Sample {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

/** The samples of each replica at one moment; null for a replica that does not respond. */
export interface Scrape {
  readonly unixSeconds: number;
  readonly replicas: Readonly<Record<string, readonly Sample[] | null>>;
}

/** The values of a metric at one replica, for the series that have `labels`. */
export function valuesOf({ replicas }: Scrape, id: string, name: string, labels = {}): number[] {
  return (replicas[id] ?? [])
    .filter((sample) => sample.name === name && Object.entries(labels).every(([key, is]) => sample.labels[key] === is))
    .map(({ value }) => value);
}

function samplesIn(text: string): Sample[] {
  return [...text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)].map(([, name, labels = '', value]) => ({
    name,
    labels: Object.fromEntries([...labels.matchAll(/(\w+)="([^"]*)"/g)].map(([, key, is]) => [key, is])),
    value: Number(value.replace('Inf', 'Infinity')),
  }));
}

/** A cluster of real servers with metrics ports. All such clusters have the same name and the same replica IDs. */
export class Watched {
  readonly folder = mkdtempSync(join(tmpdir(), 'barista-alerts-'));
  readonly servers = new Map();
  readonly #connections: ReplicaConnection[] = [];
  #clientTime = 0;

  /** Starts a replica, or starts it again at the same port. */
  async start(id: string, words: readonly string[] = []): Promise<void> {
    const port = this.servers.get(id)?.port ?? (await freePort());
    const own = ['--id', id, '--port', `${port}`, '--metrics-port', '0', '--data-dir', this.dataDir(id), '--lifeline'];
    const options = { reject: false, ipc: true, stdin: 'pipe', cwd: this.folder } as const;
    const child = execa(process.execPath, ['--require', MACHINE, CLI, 'server', ...own, ...words], options);
    this.servers.set(id, { child, port });
    const signal = AbortSignal.timeout(PATIENCE_MS);
    const [line] = await once(createInterface({ input: child.stdout }), 'line', { signal });
    if (JSON.parse(line).event !== 'listening') throw new Error(`replica ${id} did not start: ${line}`);
    this.servers.set(id, { child, ...JSON.parse(line) });
  }

  /** Starts a worker of a hub. Without `url`, its database is down. */
  async startWorker(id: string, words: readonly string[], url?: string): Promise<void> {
    const engine = url ?? `postgres://hub@127.0.0.1:${await freePort()}/hub`;
    const own = ['--port', '0', '--metrics-port', '0', '--engine', engine];
    const child = execa(process.execPath, [CLI, 'hub', 'serve', ...own, ...words], { reject: false, cwd: this.folder });
    this.servers.set(id, { child });
    const signal = AbortSignal.timeout(PATIENCE_MS);
    const [line] = await once(createInterface({ input: child.stdout }), 'line', { signal });
    this.servers.set(id, { child, ...JSON.parse(line) });
  }

  /** Starts a, and then b with a link to it. Resolves when both know each other. */
  async startPair(words: readonly string[] = []): Promise<void> {
    await this.start('a', words);
    await this.start('b', [...words, ...this.peer('a')]);
    await this.put('a', 'k');
    await this.put('b', 'l');
    await this.untilSynced();
  }

  untilSynced(): Promise<Scrape> {
    return this.until((now) =>
      ['a', 'b'].every(
        (id) => valuesOf(now, id, 'barista_peer_up')[0] === 1 && valuesOf(now, id, 'barista_peer_lag_writes')[0] === 0,
      ),
    );
  }

  /** Starts a, b and c, without links, as the group `shop`. */
  async startGroup(words: readonly string[] = []): Promise<void> {
    await Promise.all(['a', 'b', 'c'].map((id) => this.start(id, ['--group', 'shop', ...words])));
    await this.run('group', 'init', ...this.at('a', 'b', 'c'));
  }

  dataDir(id: string): string {
    return join(this.folder, id);
  }

  address(id: string): string {
    return `127.0.0.1:${this.servers.get(id).port}`;
  }

  at(...ids: readonly string[]): string[] {
    return ['--at', ids.map((id) => this.address(id)).join()];
  }

  peer(id: string): string[] {
    return ['--peer', `${id}=${this.address(id)}`];
  }

  /** Runs a command in the cluster's folder, and rejects if it fails. */
  run(...words: readonly string[]) {
    return this.runWith([], ...words);
  }

  runWith(nodeFlags: readonly string[], ...words: readonly string[]) {
    return execa(process.execPath, [...nodeFlags, CLI, ...words], { cwd: this.folder });
  }

  connect(id: string): ReplicaConnection {
    const connection = new ReplicaConnection({ address: { host: '127.0.0.1', port: this.servers.get(id).port } });
    this.#connections.push(connection);
    return connection;
  }

  async call(id: string, name: string, request?: unknown) {
    const connection = this.connect(id);
    return promised((done) => connection.call(name, request, PATIENCE_MS, done)).finally(() => connection.close());
  }

  put(id: string, key: string, value: Uint8Array = Buffer.from('v')) {
    const operation = { kind: 'put', value };
    const request = { client: id, clientTime: ++this.#clientTime, key, operation, after: 0, needs: null };
    // A replica refuses writes for a second after its clock has jumped.
    return retrying(() => this.call(id, 'write', request), { pauseMs: 500, withinMs: PATIENCE_MS });
  }

  /** Changes the machine of a replica; see machine.cjs. */
  async change(id: string, changes: { clockErrorMs?: number; freeBytes?: number; syncMs?: number }): Promise<void> {
    const child = this.servers.get(id).child.nodeChildProcess;
    const changed = once(child, 'message');
    child.send(changes);
    await changed;
  }

  /** Makes the replica's writes fail beyond this offset of a file. */
  async limitFiles(id: string, bytes: number | 'unlimited'): Promise<void> {
    await execa('prlimit', ['--pid', `${this.servers.get(id).child.pid}`, `--fsize=${bytes}:unlimited`]);
  }

  async stop(id: string, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const { child } = this.servers.get(id);
    child.kill(signal);
    await child;
  }

  async scrape(): Promise<Scrape> {
    const replicas = [...this.servers].map(async ([id, { child, metricsPort }]) => {
      // Another process may have taken the port.
      const { exitCode, signalCode } = child.nodeChildProcess;
      if (exitCode !== null || signalCode !== null) return [id, null];
      return [id, samplesIn(await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`, ONE_REQUEST)).text())];
    });
    return { unixSeconds: Date.now() / 1_000, replicas: Object.fromEntries(await Promise.all(replicas)) };
  }

  /** Returns the first scrape that shows a state. */
  async until(shows: (scrape: Scrape) => boolean): Promise<Scrape> {
    for (const end = Date.now() + PATIENCE_MS; Date.now() < end; await pause(500)) {
      const scrape = await this.scrape();
      if (shows(scrape)) return scrape;
    }
    throw new Error(`no scrape showed ${shows}`);
  }

  async end(): Promise<void> {
    for (const connection of this.#connections) connection.close();
    await Promise.all([...this.servers.keys()].map((id) => this.stop(id)));
    // A PostgreSQL stops a moment after its replica.
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 20 });
  }
}

/** Runs `work` with a new cluster, and stops the cluster afterwards. */
export async function watching<T>(work: (cluster: Watched) => Promise<T>): Promise<T> {
  const cluster = new Watched();
  try {
    return await work(cluster);
  } finally {
    await cluster.end();
  }
}

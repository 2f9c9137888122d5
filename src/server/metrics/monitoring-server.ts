import { createServer, type Server, type ServerResponse } from 'node:http';
import { type Address, formatAddress } from '../../base/address.js';
import { BaristaError, messageOf } from '../../base/errors.js';
import { systemCodeOf } from '../../base/file-error.js';
import type { Log } from '../../base/log.js';
import { promised } from '../../base/outcome.js';
import type { GroupStatus, PostgresState } from '../../group/host/calls.js';
import { DESCRIPTORS } from '../../net/descriptors.js';
import { monotonicMs } from '../../net/system.js';
import type { RunningReplica } from '../replica.js';
import { version } from '../version.js';
import { diskUse } from './disk.js';
import { Exporter } from './exporter.js';
import { Meter } from './meter.js';
import type { Readings } from './metric-list.js';
import { notReadyReason } from './readiness.js';

const CONNECTIONS_MAX = 64;
/** How long a client may take to send its request. */
const REQUEST_MS_MAX = 10_000;

/** The address of the monitoring endpoint, and the replica that it reports on. */
export interface MonitoringOptions extends Address {
  readonly cluster: string;
  readonly dataDir: string | null;
  readonly log: Log;
}

interface Page {
  readonly status: number;
  readonly text: string;
  readonly type?: string;
}

/**
 * The HTTP monitoring endpoint: `/metrics` for Prometheus, `/health` for liveness, `/ready` for readiness, and
 * `/primary` and `/replica`, which succeed if the local PostgreSQL has that role.
 */
export class MonitoringServer {
  readonly meter = new Meter(monotonicMs, (run) => process.nextTick(run));
  readonly #options: MonitoringOptions;
  readonly #exporter = new Exporter();
  readonly #server: Server;
  readonly #pages: Readonly<Record<string, () => Page | Promise<Page>>> = {
    '/metrics': () => this.#metrics(),
    '/health': () => ({ status: 200, text: 'the process lives\n' }),
    '/ready': () => this.#ready(),
    '/primary': () => this.#postgres('serves'),
    '/replica': () => this.#postgres('follows'),
  };
  #replica: RunningReplica | null = null;

  private constructor(options: MonitoringOptions) {
    this.#options = options;
    this.#server = createServer({ requestTimeout: REQUEST_MS_MAX }, ({ method, url = '' }, response) => {
      void this.#answer(method, url.split('?')[0] ?? '', response);
    });
    this.#server.maxConnections = CONNECTIONS_MAX;
    this.#server.on('connection', (socket) => {
      if (!DESCRIPTORS.grant('replica')) socket.destroy();
    });
  }

  /** Starts listening, even before the replica has started. */
  static async start(options: MonitoringOptions): Promise<MonitoringServer> {
    const monitoring = new MonitoringServer(options);
    const { host, port } = options;
    await new Promise<void>((resolve, reject) => {
      monitoring.#server.once('error', (cause) => reject(startError(options, cause)));
      monitoring.#server.listen(port, host, resolve);
    });
    return monitoring;
  }

  get address(): Address {
    const bound = this.#server.address();
    return { host: this.#options.host, port: typeof bound === 'object' && bound !== null ? bound.port : 0 };
  }

  /** Attaches the replica once it has started. */
  watch(replica: RunningReplica): void {
    this.#replica = replica;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #answer(method: string | undefined, path: string, response: ServerResponse): Promise<void> {
    const { status, text, type = 'text/plain; charset=utf-8' } = await this.#page(method, path);
    response.writeHead(status, { 'content-type': type, 'content-length': Buffer.byteLength(text) });
    response.end(method === 'HEAD' ? undefined : text);
  }

  async #page(method: string | undefined, path: string): Promise<Page> {
    if (method !== 'GET' && method !== 'HEAD') return { status: 405, text: `${method} is not allowed; use GET\n` };
    const page = Object.hasOwn(this.#pages, path) ? this.#pages[path] : undefined;
    if (page === undefined)
      return { status: 404, text: `not found; available: ${Object.keys(this.#pages).join(', ')}\n` };
    try {
      return await page();
    } catch (thrown) {
      this.#options.log.warn({ path }, `cannot serve ${path}: ${messageOf(thrown)}`);
      return { status: 500, text: `${messageOf(thrown)}\n` };
    }
  }

  async #metrics(): Promise<Page> {
    const readings = await this.#read();
    if (readings === null) return { status: 503, text: 'the replica has not started yet\n' };
    return { status: 200, text: await this.#exporter.text(readings), type: this.#exporter.contentType };
  }

  async #ready(): Promise<Page> {
    const readings = await this.#read();
    const why = readings === null ? 'it has not started yet' : readings.unready;
    return why === null ? { status: 200, text: 'ready\n' } : { status: 503, text: `not ready: ${why}\n` };
  }

  #postgres(wanted: PostgresState['role']): Page {
    const role = this.#replica?.postgres?.state()?.role;
    return {
      status: role === wanted ? 200 : 503,
      text: role === undefined ? 'no PostgreSQL runs here\n' : `${role}\n`,
    };
  }

  async #read(): Promise<Readings | null> {
    const { dataDir, cluster } = this.#options;
    const disk = dataDir === null ? null : await diskUse(dataDir);
    if (this.#replica === null) return null;
    const { driver, listener } = this.#replica;
    const replica = driver.observe();
    return {
      replica,
      hub: this.#replica.uplink?.state ?? null,
      meter: this.meter,
      load: listener?.load ?? { connections: 0, heldBytes: 0 },
      attachments: this.#replica.attachments.counts(),
      web: this.#replica.web?.counts(),
      disk,
      access: this.#replica.access(),
      backupAgeMs: this.#replica.backupAgeMs(),
      group: await groupOf(this.#replica),
      unready: notReadyReason(replica, disk),
      version: version(),
      cluster,
    };
  }
}

/** Returns the replica's group status; null if it is not a member. */
async function groupOf({ group }: RunningReplica): Promise<GroupStatus | null> {
  const state = await promised<GroupStatus>((done) => group.groupState(undefined, done)).catch(() => null);
  return state === null || state.id === null ? null : state;
}

function startError(address: Address, cause: Error): BaristaError {
  const at = formatAddress(address);
  if (systemCodeOf(cause) === 'EADDRINUSE') {
    const advice = 'Choose another --metrics-port (0 picks a free one).';
    return new BaristaError('ERR_PORT_IN_USE', `${at} (--metrics-port) is in use`, { cause, advice });
  }
  const advice = 'Use an address of this machine for --metrics-host, and a port that you are allowed to bind.';
  return new BaristaError('ERR_START', `cannot listen on ${at} for metrics: ${cause.message}`, { cause, advice });
}

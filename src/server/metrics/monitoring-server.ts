import { createServer, type Server, type ServerResponse } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Address, formatAddress } from '../../base/address.js';
import { BaristaError, messageOf } from '../../base/errors.js';
import { systemCodeOf } from '../../base/file-error.js';
import type { Log } from '../../base/log.js';
import { promised } from '../../base/outcome.js';
import type { PostgresState } from '../../group/host/calls.js';
import { DESCRIPTORS } from '../../net/descriptors.js';
import { type MetricsAccess, type MetricsGate, openMetricsGate } from '../../net/metrics-gate.js';
import { monotonicMs } from '../../net/system.js';
import type { FleetMember } from '../../rpc/fleet.js';
import type { RunningReplica } from '../replica.js';
import { version } from '../version.js';
import { diskUse } from './disk.js';
import { Exporter } from './exporter.js';
import { groupFailure, groupOf, memberFailure, parseLag, roleFailure } from './group-checks.js';
import { Meter } from './meter.js';
import type { Readings } from './metric-list.js';
import { notReadyReason } from './readiness.js';

const CONNECTIONS_MAX = 64;
/** HAProxy checks with OPTIONS by default. */
const METHODS: readonly string[] = ['GET', 'HEAD', 'OPTIONS'];
/** How long a client may take to send its request. */
const REQUEST_MS_MAX = 10_000;
const FLEET_MS_MAX = 1_000;
const NOT_STARTED = 'it has not started yet';

/** The address of the monitoring endpoint, and the replica that it reports on. */
export interface MonitoringOptions extends MetricsAccess {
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
 * The HTTP monitoring endpoint: `/metrics` for Prometheus, `/health` for liveness, `/ready` for readiness, `/quorum` for
 * rolling restarts, and `/primary` and `/replica`, which succeed if the local PostgreSQL has that role.
 */
export class MonitoringServer {
  readonly meter = new Meter(monotonicMs, (run) => process.nextTick(run));
  readonly #options: MonitoringOptions;
  readonly #exporter = new Exporter();
  readonly #server: Server;
  readonly #pages: Readonly<Record<string, (lagBytesMax: number | null) => Page | Promise<Page>>> = {
    '/metrics': () => this.#metrics(),
    '/health': () => ({ status: 200, text: 'the process lives\n' }),
    '/ready': () => this.#ready(),
    '/primary': () => this.#postgres('serves', null),
    '/replica': (lagBytesMax) => this.#postgres('follows', lagBytesMax),
    '/quorum': (lagBytesMax) => this.#quorum(lagBytesMax),
  };
  #replica: RunningReplica | null = null;

  private constructor(options: MonitoringOptions, admits: MetricsGate) {
    this.#options = options;
    this.#server = createServer({ requestTimeout: REQUEST_MS_MAX }, (request, response) => {
      const { method = '', url = '' } = request;
      // A liveness probe learns no more than from the connection itself.
      if (url === '/health' || admits(request, response)) void this.#answer(method, url, response);
    });
    this.#server.maxConnections = CONNECTIONS_MAX;
    this.#server.on('connection', (socket) => {
      if (!DESCRIPTORS.grant('replica')) socket.destroy();
    });
  }

  /** Starts listening, even before the replica has started. */
  static async start(options: MonitoringOptions): Promise<MonitoringServer> {
    const monitoring = new MonitoringServer(options, await openMetricsGate(options));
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

  async #answer(method: string, url: string, response: ServerResponse): Promise<void> {
    const { status, text, type = 'text/plain; charset=utf-8' } = await this.#page(method, url);
    const body = method === 'OPTIONS' ? '' : text;
    response.writeHead(status, {
      allow: METHODS.join(', '),
      'content-type': type,
      'content-length': Buffer.byteLength(body),
    });
    response.end(method === 'HEAD' ? undefined : body);
  }

  async #page(method: string, url: string): Promise<Page> {
    if (!METHODS.includes(method)) return { status: 405, text: `${method} is not allowed; use GET\n` };
    const [path = '', query] = url.split('?');
    const page = Object.hasOwn(this.#pages, path) ? this.#pages[path] : undefined;
    if (page === undefined)
      return { status: 404, text: `not found; available: ${Object.keys(this.#pages).join(', ')}\n` };
    const lag = new URLSearchParams(query).get('lag');
    const lagBytesMax = lag === null ? null : parseLag(lag);
    if (lag !== null && lagBytesMax === null)
      return { status: 400, text: 'lag must be a number of bytes, such as 1048576 or 16MB\n' };
    try {
      return await page(lagBytesMax);
    } catch (thrown) {
      this.#options.log.warn({ path }, `cannot serve ${path}: ${messageOf(thrown)}`);
      return { status: 500, text: `${messageOf(thrown)}\n` };
    }
  }

  async #metrics(): Promise<Page> {
    const readings = await this.#read();
    if (readings === null) return { status: 503, text: 'the replica has not started yet\n' };
    // The table waits for a flush, and a stalled disk must not hide the other metrics.
    const table = promised<readonly FleetMember[]>((done) => this.#replica?.fleet(done)).catch(() => []);
    const fleet = await Promise.race([table, sleep(FLEET_MS_MAX, [], { ref: false })]);
    return { status: 200, text: await this.#exporter.text({ fleet, ...readings }), type: this.#exporter.contentType };
  }

  async #ready(): Promise<Page> {
    const readings = await this.#read();
    return readinessPage(readings === null ? NOT_STARTED : readings.unready);
  }

  #postgres(wanted: PostgresState['role'], lagBytesMax: number | null): Page {
    const why = roleFailure(this.#replica?.postgres ?? null, wanted, lagBytesMax);
    return { status: why === null ? 200 : 503, text: `${why ?? wanted}\n` };
  }

  async #quorum(lagBytesMax: number | null): Promise<Page> {
    const replica = this.#replica;
    return readinessPage(
      replica === null ? NOT_STARTED : await memberFailure(replica.group, replica.postgres ?? null, lagBytesMax),
    );
  }

  async #read(): Promise<Readings | null> {
    const { dataDir, cluster } = this.#options;
    const disk = dataDir === null ? null : await diskUse(dataDir);
    if (this.#replica === null) return null;
    const { driver, listener } = this.#replica;
    const group = await groupOf(this.#replica.group);
    const replica = driver.observe();
    return {
      replica: { ...replica, unsent: replica.unsent + this.#replica.attachments.unsent().count },
      hub: this.#replica.uplink?.state ?? null,
      trafficOf: this.#replica.trafficOf,
      meter: this.meter,
      load: listener?.load ?? { connections: 0, heldBytes: 0 },
      attachments: this.#replica.attachments.counts(),
      web: this.#replica.web?.counts(),
      disk,
      access: this.#replica.access(),
      backupAgeMs: this.#replica.backupAgeMs(),
      group,
      unready: this.#replica.connectionFault() ?? notReadyReason(replica, disk) ?? groupFailure(group),
      version: version(),
      cluster,
    };
  }
}

function readinessPage(why: string | null): Page {
  return why === null ? { status: 200, text: 'ready\n' } : { status: 503, text: `not ready: ${why}\n` };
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

/// <reference lib="esnext.disposable" preserve="true" />

import { resolve } from 'node:path';
import { type Address, parseAddress, parseRemoteAddress } from '../base/address.js';
import { checkId } from '../base/checks.js';
import { BaristaError } from '../base/errors.js';
import type { ThrottleOptions } from '../base/flow/link-limit.js';
import { type Origin, type ReplicaId, replicaIdOf } from '../base/ids.js';
import { RETRY_WINDOW_MS_DEFAULT } from '../base/limits.js';
import { type Log, SILENT_LOG } from '../base/log.js';
import { type Done, promised } from '../base/outcome.js';
import type { Bundles } from '../client/bundle/library.js';
import { RoutedStore } from '../client/bundle/routed-store.js';
import type { Group } from '../client/group/group.js';
import type { LocalSession, LocalSessions } from '../client/query/local-session.js';
import { Queries } from '../client/query/queries.js';
import { checkOptions, type OptionNames } from '../client/session/call-options.js';
import type { CallOptions, SessionOptions } from '../client/session/calls.js';
import { Deadline } from '../client/session/deadline.js';
import { kindName } from '../client/session/kind-name.js';
import { SLICE_MS, TIMEOUT_MS, TIMEOUT_MS_MAX } from '../client/session/limits.js';
import { LocalRoute } from '../client/session/local-route.js';
import { type AnyProcedure, type ProcedureRegistry, ProgramProcedures } from '../client/session/procedures.js';
import type { Ask } from '../client/session/route.js';
import { ORDER_NAMES } from '../group/raft/election-policy.js';
import { FIRST_SYNC_MODES } from '../kv/core/anti-entropy/first-sync.js';
import type { Status } from '../kv/core/messages/admin.js';
import type { HistoryKind } from '../kv/core/messages/messages.js';
import type { TieBreak } from '../kv/core/model/write.js';
import type { ClockKind } from '../kv/core/time/clock.js';
import { Procedures } from '../kv/machine/procedures.js';
import { HttpProxy } from '../net/proxy.js';
import { TLS_OPTIONS, type TlsOptions } from '../net/tls/options.js';
import type { ReplicaOptions } from './assembly/options.js';
import type { DropOptions, Dropped } from './drop-archived.js';
import type { Invitation } from './invitation/file.js';
import { ReplicaSource } from './query-source.js';
import { type RunningReplica, startReplica } from './replica.js';
import { throttleOf, throttlesOf } from './throttle-options.js';
import type { DeviceServer, HttpServer, ServeDevicesOptions, WebOptions } from './web/api.js';
import type { WebPortOptions } from './web/options.js';

/** The options of `openReplica`. */
export interface OpenOptions {
  /** The replica's name, unique in the cluster. */
  readonly id: string;
  /**
   * The data directory, created if it is missing, and used by one process at a time. Absent: data is kept in memory
   * only.
   */
  readonly dataDir?: string;
  /**
   * The address for peers and clients: a port on localhost, or `host:port`. Port 0 picks a free one. Without `tls`,
   * everyone who can reach it has full access. Default: the replica does not listen.
   */
  readonly listen?: number | string;
  /**
   * The replicas to sync with, each as `host:port` or as a `wss://` URL. Links are bidirectional, and reconnect automatically. Requires
   * `listen`, since peers pull this replica's writes.
   */
  readonly peers?: readonly string[];
  /**
   * The address at which peers reach the replica, as `host:port`, if it differs from `listen`, such as behind a
   * forwarded port.
   */
  readonly advertise?: string;
  /**
   * An HTTP proxy for the peers and the hub, as `http://user:password@host:port`, or `env` for that of HTTPS_PROXY and
   * NO_PROXY. Hosts on the local network are reached directly. Default: none.
   */
  readonly proxy?: string | undefined;
  /**
   * Limits or pauses the links to these replicas, by their IDs: `{ office: { bytesPerSecond: 20_000 } }`. At each start it
   * replaces what `throttle` has stored for the same field. Default: none.
   */
  readonly throttle?: Readonly<Record<string, ThrottleOptions>> | undefined;
  /** The name of the cluster. Replicas sync only within one cluster. Default: "default". */
  readonly cluster?: string;
  /** Which replica id wins when accept times are equal. Must be the same in the whole cluster. Default: higher. */
  readonly tieBreak?: TieBreak;
  /**
   * `hybrid` orders writes by the wall clock, `logical` by a counter. Must be the same in the whole cluster. Default:
   * hybrid.
   */
  readonly clock?: ClockKind;
  /**
   * Milliseconds within which a retried write is deduplicated. Must be the same in the whole cluster. Default: 600,000.
   */
  readonly retryWindowMs?: number;
  /**
   * Log retention. `whole` keeps every write until all members have it, which allows merges to read other keys.
   * `pruned`, the default, keeps the log short while members are offline. Must be the same in the whole cluster, and
   * cannot be changed later.
   */
  readonly history?: HistoryKind;
  /**
   * Milliseconds of uptime for which compaction waits for absent replicas; null: without limit. The setting is stored
   * and replicated to the whole cluster, where the last one set applies. Default: unchanged, which is 30 days in a new
   * cluster, and null in one that an earlier version created.
   */
  readonly horizonMs?: number | null;
  /**
   * Milliseconds that the timestamps of a peer or session may be ahead of the time of day, with the hybrid clock; null:
   * no limit. Default: 26 hours for restricted peers and for sessions, and no limit for other peers.
   */
  readonly maxDriftMs?: number | null;
  /**
   * Milliseconds between the periodic pulls from each peer. A peer's update notice also triggers a pull. Null disables
   * automatic pulls. Default: 1,000.
   */
  readonly antiEntropyMs?: number | null;
  /** Milliseconds between the heartbeats of an idle link. Lower it if a firewall drops idle connections. Default: 180,000. */
  readonly heartbeatMs?: number;
  /**
   * Milliseconds for which the content of an attachment is kept after its last reference is gone, at least 100. It must
   * exceed the time between an upload and the write of its reference. Default: 24 hours.
   */
  readonly attachmentGraceMs?: number;
  /**
   * What a new replica does until its first sync has ended. `auto`: once that sync has begun, reads, checks and devices wait for as
   * long as it moves. `wait`: they wait from the start, also while no peer is reachable. `serve`: nothing waits, and a check may miss a key
   * that is yet to arrive. Default: auto.
   */
  readonly firstSync?: 'auto' | 'wait' | 'serve';
  /** True to open a copy or a restored backup of a data directory. Omit it on later starts. */
  readonly newIncarnation?: boolean;
  /**
   * Certificates, as file paths or PEM strings. With them, the replica requires TLS 1.3 and authenticates peers and
   * clients. Default: no encryption and no authentication.
   */
  readonly tls?: TlsOptions;
  /**
   * True to find and link the cluster's replicas on the local network, by DNS-SD. Requires `tls`, and `listen` on an
   * address that they can reach. Default: false.
   */
  readonly discover?: boolean;
  /**
   * The group that the replica joins, in addition to its key-value store. Requires `listen`. Initialize the group once,
   * with `client.initGroup()` or `barista group init`. Default: none.
   */
  readonly group?: string;
  /**
   * The group's leader election protocol: Raft, Viewstamped Replication or Multi-Paxos. It is fixed when the group is
   * initialized. Default: the group's, and `raft` for a new group.
   */
  readonly order?: 'raft' | 'vr' | 'paxos';
  /** True to also host the group's SQL databases. Must be the same on all members. Default: false. */
  readonly sql?: boolean;
  /** Serves devices and the HTTP API: a port on localhost, `host:port`, or options. Default: no web port. */
  readonly web?: number | string | WebOptions;
  /**
   * The workers of a hub, each as `host:port` or as a `wss://` URL. The replica sends the cluster's changes there, and
   * applies the hub's feeds. `cluster` is the site's name. Default: none.
   */
  readonly hub?: readonly string[];
  /** The site's token, from `barista hub add`. Default: the certificate in `tls` identifies the site. */
  readonly hubToken?: string;
  /** The CA of the workers' certificates, as a file path or a PEM string. Default: the system's CAs. */
  readonly hubCa?: string;
  /** Limits or pauses the link to the hub, like `throttle`. Default: none. */
  readonly hubThrottle?: ThrottleOptions | undefined;
  /** Merge procedures to register at startup. */
  readonly procedures?: readonly AnyProcedure[];
  /**
   * Receives the replica's log messages: `console`, or pino(). If it has `debug`, as `console` does, it also gets a
   * message for each sync. Default: none.
   */
  readonly log?: Log;
}

/**
 * The options of `openReplica` for an invited replica. The invitation supplies `id`, `peers`, the certificates and the
 * cluster's settings, and `listen` defaults to a free port on all IPv4 addresses.
 */
export interface JoinOptions extends Partial<Omit<OpenOptions, 'tls'>> {
  /** The file that `barista invite` created, as a path or as its text. It is needed at every start. */
  readonly join: string;
  /** Replaces the invitation's CA certificates. */
  readonly tls?: Pick<TlsOptions, 'ca'>;
}

const OPEN_OPTIONS: OptionNames<OpenOptions & JoinOptions> = {
  id: true,
  join: true,
  dataDir: true,
  listen: true,
  peers: true,
  advertise: true,
  proxy: true,
  cluster: true,
  tieBreak: true,
  clock: true,
  retryWindowMs: true,
  history: true,
  horizonMs: true,
  maxDriftMs: true,
  antiEntropyMs: true,
  heartbeatMs: true,
  attachmentGraceMs: true,
  firstSync: true,
  newIncarnation: true,
  tls: true,
  discover: true,
  group: true,
  order: true,
  sql: true,
  web: true,
  hub: true,
  hubToken: true,
  hubCa: true,
  throttle: true,
  hubThrottle: true,
  procedures: true,
  log: true,
};

/** A replica in this process. Until it is closed, it holds its directory and port, and keeps the process alive. */
export interface EmbeddedReplica extends LocalSessions, Bundles, AsyncDisposable {
  /** The replica, as `id#incarnation`. */
  readonly origin: string;
  /** The address that it listens on; null if it does not. */
  readonly address: Address | null;
  /** The URL of its web port, for the option `servers` of a device; null if it has none. */
  readonly web: string | null;
  /** The strongly consistent tree and keys of the group named in the option `group`. */
  readonly group: Group;
  /** The replica's merge procedures. */
  readonly procedures: ProcedureRegistry;
  /**
   * Serves devices and the HTTP API on the program's own server. The server's listeners keep all other requests and
   * upgrades. Rejects with ERR_OPTION for an invalid option.
   */
  serveDevices(server: HttpServer, options?: ServeDevicesOptions): Promise<DeviceServer>;
  /**
   * Links the replica `id` at `address` (`host:port`) in both directions, or changes the address of its link, like
   * `barista link`. The link is stored in the data directory. If nothing responds there yet, syncing starts when the
   * peer does. Requires `listen`. Rejects with ERR_IDENTITY or ERR_CLUSTER_MISMATCH if another replica is at the address.
   */
  link(id: string, address: string): Promise<void>;
  /**
   * Stops syncing with the replica `id` in both directions, like `barista unlink`. The peer cannot restore the link
   * itself. A missing link is not an error.
   */
  unlink(id: string): Promise<void>;
  /**
   * Limits the rate of the link to the replica `id`, or pauses it, like `barista throttle`. It takes effect at once, in both
   * directions, and is stored in the data directory. Rejects with ERR_NOT_LINKED if there is no such link.
   */
  throttle(id: string, options: ThrottleOptions): Promise<void>;
  /** Does the same for the link to the hub. Requires `hub`. */
  throttleHub(options: ThrottleOptions): Promise<void>;
  /**
   * Deletes the keys of a range whose present values the hub has and archives, like `barista drop`. Requires `hub`.
   * Rejects if the hub is unreachable, or with ERR_HUB if it does not archive a key. It is safe to call it again.
   */
  dropArchived(options: DropOptions): Promise<Dropped>;
  /**
   * Waits until the first sync has ended, so that the replica has been whole. It resolves at once for a replica without peers,
   * unless `firstSync` is `wait`. Rejects with ERR_TIMEOUT after `timeoutMs`, by default and at most an hour. The sync continues.
   */
  waitForFirstSync(options?: Pick<CallOptions, 'timeoutMs' | 'signal'>): Promise<void>;
  /** Returns the replica's identity, replication progress and links. */
  status(): Promise<Status>;
  /**
   * Completes the writes in flight and stops the replica. Other calls in flight fail with ERR_CLOSED. Releases all
   * timers, ports, locks and child processes.
   */
  close(): Promise<void>;
}

/**
 * Opens a replica in this process. Rejects with ERR_LOCKED if another process uses its directory, ERR_COPIED if that is
 * a copy, ERR_CORRUPT if it is corrupt, ERR_PORT_IN_USE, or ERR_OPTION for an invalid option.
 */
export function openReplica(options: OpenOptions | JoinOptions): Promise<EmbeddedReplica>;
/** The last signature is the one that `Parameters<typeof openReplica>` yields. */
export function openReplica(options: OpenOptions): Promise<EmbeddedReplica>;
export async function openReplica(options: OpenOptions | JoinOptions): Promise<EmbeddedReplica> {
  // A JavaScript program can pass anything, which `embed` reports.
  if ((options as JoinOptions | null)?.join === undefined || Array.isArray(options))
    return embed(options as OpenOptions, start);
  const { invitation, completed } = await joined(options as JoinOptions);
  const peers = invitation.peers.map(({ id, ...address }) => ({ id: id as ReplicaId, address }));
  return embed(completed, (checked) =>
    start({ ...checked, invited: invitation.records, ...(options.peers === undefined && { peers }) }),
  );
}

async function start(checked: ReplicaOptions): Promise<Started> {
  const replica = await startReplica(checked);
  return { replica, queries: new Queries(new ReplicaSource(replica.driver.feeds)) };
}

/** Reads the invitation, and completes the options with it. */
async function joined(
  options: JoinOptions,
): Promise<{ readonly invitation: Invitation; readonly completed: OpenOptions }> {
  const { join, tls = {}, listen = '0.0.0.0:0' } = options;
  if (typeof join !== 'string') {
    throw new BaristaError('ERR_OPTION', `join must be a path or the text of an invitation, not ${kindName(join)}`);
  }
  checkOptions(tls, { ca: true }, 'with join, the option tls');
  const { checkAgreement, readInvitation } = await import('./invitation/file.js');
  const invitation = readInvitation(join);
  checkAgreement(invitation, options, (name) => name);
  return {
    invitation,
    completed: { ...options, ...invitation.settings, listen, tls: { ...tls, cert: invitation.cert } },
  };
}

/** A running replica, with its indexes and live queries. */
export interface Started {
  readonly replica: RunningReplica;
  readonly queries: Queries;
}

/** Checks the options of `openReplica`, and returns the public API of the replica that `start` makes from them. */
export async function embed(
  options: OpenOptions,
  start: (checked: ReplicaOptions) => Promise<Started>,
): Promise<EmbeddedReplica> {
  checkOptions<OpenOptions>(options, OPEN_OPTIONS, 'openReplica');
  checkTypes(options);
  if (options.tls !== undefined) checkOptions(options.tls, TLS_OPTIONS, 'the option tls');
  if ('dataDir' in options && options.dataDir === undefined) {
    // Probably an unset variable, as in `dataDir: process.env.DATA`.
    process.emitWarning(
      'dataDir is undefined, so the replica keeps its data in memory only; omit the option if that is intended',
    );
  }
  const { listen, peers, advertised } = addressesOf(options);
  const cluster = options.cluster ?? 'default';
  const log = options.log ?? SILENT_LOG;
  let opened: Embedded | null = null;
  const procedures = new Procedures();
  const registry = new ProgramProcedures(procedures, log);
  for (const procedure of options.procedures ?? []) registry.register(procedure);
  const started = await start({
    id: options.id,
    cluster,
    tieBreak: oneOf('tieBreak', options.tieBreak ?? 'higher', ['higher', 'lower']),
    clock: oneOf('clock', options.clock ?? 'hybrid', ['logical', 'hybrid']),
    retryWindowMs: wholeMs('retryWindowMs', options.retryWindowMs ?? RETRY_WINDOW_MS_DEFAULT, 0),
    history: oneOf('history', options.history ?? 'pruned', ['pruned', 'whole']),
    horizonMs: options.horizonMs == null ? options.horizonMs : wholeMs('horizonMs', options.horizonMs, 1),
    maxDriftMs: options.maxDriftMs == null ? options.maxDriftMs : wholeMs('maxDriftMs', options.maxDriftMs, 0),
    firstSync: oneOf('firstSync', options.firstSync ?? 'auto', FIRST_SYNC_MODES),
    antiEntropyMs: options.antiEntropyMs === null ? null : wholeMs('antiEntropyMs', options.antiEntropyMs ?? 1_000, 1),
    heartbeatMs:
      options.heartbeatMs === undefined ? undefined : wholeMs('heartbeatMs', options.heartbeatMs, 1, 3_600_000),
    attachmentGraceMs:
      options.attachmentGraceMs === undefined
        ? undefined
        : wholeMs('attachmentGraceMs', options.attachmentGraceMs, 100),
    incarnation: null,
    newIncarnation: options.newIncarnation === true,
    // The program may change its working directory later.
    dataDir: options.dataDir ? resolve(options.dataDir) : (options.dataDir ?? null),
    listen,
    peers: peers.map((address) => ({ address, id: null })),
    advertised,
    proxy: HttpProxy.of(options.proxy),
    throttles: throttlesOf(options),
    hasMaster: false,
    tls: options.tls ?? null,
    discover: options.discover === true,
    group: options.group,
    order: options.order === undefined ? undefined : oneOf('order', options.order, ORDER_NAMES),
    sql: options.sql === true,
    web: webOf(options.web),
    hub: options.hub === undefined ? undefined : { workers: options.hub, token: options.hubToken, ca: options.hubCa },
    procedures,
    log,
    // `close` never rejects.
    onShutdown: () => void opened?.close(),
  });
  opened = new Embedded(started, cluster, registry);
  return opened;
}

class Embedded extends RoutedStore<LocalRoute> implements EmbeddedReplica {
  readonly #replica: RunningReplica;
  readonly procedures: ProcedureRegistry;
  /** The connections of the drops in flight. */
  readonly #hubLinks = new Set<{ close(): void }>();
  #closed: Promise<void> | null = null;

  constructor({ replica, queries }: Started, cluster: string, procedures: ProcedureRegistry) {
    super(new LocalRoute(cluster, replica.service, replica.group, queries));
    this.#replica = replica;
    this.procedures = procedures;
  }

  get origin(): Origin {
    return this.#replica.origin();
  }

  get address(): Address | null {
    return this.#replica.listener?.address ?? null;
  }

  get web(): string | null {
    return this.#replica.web?.url ?? null;
  }

  async serveDevices(server: HttpServer, options: ServeDevicesOptions = {}): Promise<DeviceServer> {
    return (await this.#replica.openWeb()).serve(server, options);
  }

  override session<V>(options?: SessionOptions<V>): LocalSession<V> {
    // The collections of every session have the query methods, which work on a route with `queries`.
    return super.session(options) as LocalSession<V>;
  }

  async link(id: string, address: string): Promise<void> {
    const request = { peer: peerIdOf(id), address: addressOf('the address', `${address}`, 1), incarnation: null };
    if (this.address === null) {
      throw new BaristaError('ERR_OPTION', 'link requires listen: peers connect to this replica to pull its writes');
    }
    return this.#changeLinks('link', (done) => this.#replica.service.link({ ...request, by: 'operator' }, done));
  }

  async unlink(id: string): Promise<void> {
    const peer = peerIdOf(id);
    return this.#changeLinks('unlink', (done) => this.#replica.service.unlink({ peer }, done));
  }

  async throttle(id: string, options: ThrottleOptions): Promise<void> {
    const request = throttleOf(peerIdOf(id), options);
    return this.#changeLinks('throttle', (done) => this.#replica.service.throttle(request, done));
  }

  async throttleHub(options: ThrottleOptions): Promise<void> {
    const request = throttleOf(null, options);
    return this.#changeLinks('throttle', (done) => this.#replica.service.throttle(request, done));
  }

  /** It counts as a write, so that `close` waits for it. A link that was made afterwards would never be closed. */
  #changeLinks(what: string, change: (done: Done<void>) => void): Promise<void> {
    const deadline = new Deadline(TIMEOUT_MS, undefined);
    return this.route.ask<void>((_connection, _ms, done) => change(done), { what, deadline, isWrite: true });
  }

  async dropArchived(options: DropOptions): Promise<Dropped> {
    checkOptions<DropOptions>(options, { prefix: true, before: true, dryRun: true, attachments: true }, 'dropArchived');
    const { checkRange, dropArchived } = await import('./drop-archived.js');
    checkRange(options);
    const hub = this.#replica.openHubLink?.();
    if (hub === undefined) throw new BaristaError('ERR_OPTION', 'dropArchived requires the option hub');
    this.#hubLinks.add(hub);
    try {
      return await dropArchived(this, hub, options);
    } finally {
      this.#hubLinks.delete(hub);
      hub.close();
    }
  }

  async waitForFirstSync(options: Pick<CallOptions, 'timeoutMs' | 'signal'> = {}): Promise<void> {
    checkOptions(options, { timeoutMs: true, signal: true }, 'waitForFirstSync');
    const how = { what: 'the first sync', deadline: new Deadline(options.timeoutMs ?? TIMEOUT_MS_MAX, options.signal) };
    const ask: Ask<boolean> = (_connection, leftMs, done) =>
      this.#replica.driver.awaitFirstSync(Math.ceil(Math.min(leftMs, SLICE_MS)), done);
    while (!(await this.route.ask(ask, how))) how.deadline.check(how.what);
  }

  async status(): Promise<Status> {
    if (this.#closed !== null) throw new BaristaError('ERR_CLOSED', `replica ${replicaIdOf(this.origin)} was closed`);
    return promised((done) => this.#replica.status(done));
  }

  close(): Promise<void> {
    for (const hub of this.#hubLinks) hub.close();
    this.#closed ??= this.route.close().then(() => new Promise((resolve) => this.#replica.close(resolve)));
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Throws for options of the wrong type, which JavaScript callers can pass. */
function checkTypes(options: OpenOptions): void {
  const { id, dataDir, peers = [], procedures = [], log, sql = false, discover = false } = options;
  if (id === undefined)
    throw new BaristaError('ERR_INVALID_ID', 'the replica needs an id: openReplica({ id: "till" })');
  if (typeof (dataDir ?? '') !== 'string') {
    throw new BaristaError('ERR_OPTION', `dataDir must be a string, not ${kindName(dataDir)}`);
  }
  if (typeof sql !== 'boolean') throw new BaristaError('ERR_OPTION', `sql must be a boolean, not ${kindName(sql)}`);
  if (typeof discover !== 'boolean') {
    throw new BaristaError('ERR_OPTION', `discover must be a boolean, not ${kindName(discover)}`);
  }
  if (options.hub === undefined && (options.hubToken ?? options.hubCa) !== undefined) {
    throw new BaristaError('ERR_OPTION', 'hubToken and hubCa require hub');
  }
  if (!Array.isArray(peers)) throw new BaristaError('ERR_OPTION', `peers must be an array, not ${kindName(peers)}`);
  if (!Array.isArray(procedures)) {
    throw new BaristaError('ERR_OPTION', `procedures must be an array, not ${kindName(procedures)}`);
  }
  // Otherwise the process would crash at the first log message, which may be months later.
  const { info, warn } = log ?? SILENT_LOG;
  if (typeof info !== 'function' || typeof warn !== 'function') {
    const message = `log must have the functions info and warn, like console and pino(); got ${kindName(log)}`;
    throw new BaristaError('ERR_OPTION', message);
  }
}

function addressesOf({ listen, peers = [], advertise, group, order, sql }: OpenOptions): {
  readonly listen: Address | null;
  readonly peers: readonly Address[];
  readonly advertised: Address | null;
} {
  if (peers.length > 0 && listen === undefined) {
    throw new BaristaError('ERR_OPTION', 'peers requires listen: peers connect to this replica to pull its writes');
  }
  if (sql === true && group === undefined) {
    throw new BaristaError('ERR_OPTION', 'sql requires a group: openReplica({ group, sql: true })');
  }
  if (order !== undefined && group === undefined) {
    throw new BaristaError('ERR_OPTION', 'order requires a group: openReplica({ group, order })');
  }
  if (group !== undefined && listen === undefined) {
    throw new BaristaError('ERR_OPTION', 'group requires listen: the other members connect to this replica');
  }
  return {
    listen: listen === undefined ? null : listenAddressOf('listen', listen),
    peers: peers.map((peer) => addressOf('a peer', peer, 1)),
    advertised: advertise === undefined ? null : addressOf('advertise', advertise, 1),
  };
}

function webOf(web: OpenOptions['web']): WebPortOptions | undefined {
  if (web === undefined) return undefined;
  if (typeof web !== 'object' || web === null) return { listen: listenAddressOf('web', web) };
  return { ...web, listen: listenAddressOf('web.listen', web.listen) };
}

function listenAddressOf(what: string, listen: number | string): Address {
  // A port from an environment variable is a string.
  const isPort = typeof listen === 'number' || /^\d+$/.test(listen);
  return isPort ? { host: '127.0.0.1', port: portOf(Number(listen), 0) } : addressOf(what, `${listen}`, 0);
}

function peerIdOf(id: string): ReplicaId {
  const wrong = checkId(id);
  if (wrong !== null) throw wrong;
  return id as ReplicaId;
}

function addressOf(what: string, text: string, portMin: number): Address {
  // Only an address to listen on may have port 0.
  const address = portMin === 0 ? parseAddress(text) : parseRemoteAddress(text);
  if (address === null) throw new BaristaError('ERR_OPTION', `${what} is ${JSON.stringify(text)}, not host:port`);
  return { ...address, port: portOf(address.port, portMin) };
}

function portOf(port: number, min: number): number {
  if (Number.isInteger(port) && port >= min && port <= 65_535) return port;
  throw new BaristaError('ERR_OPTION', `${port} is not a valid port: use ${min} to 65535`);
}

function wholeMs(name: string, ms: number, min: number, max?: number): number {
  if (Number.isSafeInteger(ms) && ms >= min && ms <= (max ?? ms)) return ms;
  const range = max === undefined ? `from ${min}` : `from ${min} to ${max}`;
  throw new BaristaError('ERR_OPTION', `${name} is ${ms}, not an integer number of milliseconds ${range}`);
}

function oneOf<T extends string>(name: string, value: T, choices: readonly T[]): T {
  if (choices.includes(value)) return value;
  throw new BaristaError('ERR_OPTION', `${name} must be ${choices.join(' or ')}, not ${value}`);
}

import type { Address } from '../base/address.js';
import { BaristaError } from '../base/errors.js';
import type { ThrottleOptions } from '../base/flow/link-limit.js';
import { type Origin, type ReplicaId, replicaIdOf } from '../base/ids.js';
import { SILENT_LOG } from '../base/log.js';
import { type Done, promised } from '../base/outcome.js';
import type { Bundles } from '../client/bundle/library.js';
import { RoutedStore } from '../client/bundle/routed-store.js';
import type { Group } from '../client/group/group.js';
import type { LocalSession, LocalSessions } from '../client/query/local-session.js';
import { Queries } from '../client/query/queries.js';
import { checkOptions } from '../client/session/call-options.js';
import type { CallOptions, SessionOptions } from '../client/session/calls.js';
import { Deadline } from '../client/session/deadline.js';
import type { Histories } from '../client/session/kept-history.js';
import { kindName } from '../client/session/kind-name.js';
import { SLICE_MS, TIMEOUT_MS, TIMEOUT_MS_MAX } from '../client/session/limits.js';
import { LocalRoute } from '../client/session/local-route.js';
import { type ProcedureRegistry, ProgramProcedures } from '../client/session/procedures.js';
import type { Ask } from '../client/session/route.js';
import type { Status } from '../kv/core/messages/admin.js';
import { Procedures } from '../kv/machine/procedures.js';
import type { ReplicaOptions } from './assembly/options.js';
import type { DropOptions, Dropped } from './drop-archived.js';
import type { Invitation } from './invitation/file.js';
import {
  addressOf,
  checkOpenOptions,
  type JoinOptions,
  type OpenOptions,
  peerIdOf,
  replicaOptionsOf,
} from './open-options.js';
import { ReplicaSource } from './query-source.js';
import { type RunningReplica, startReplica } from './replica.js';
import { throttleOf } from './throttle-options.js';
import type { DeviceServer, HttpServer, ServeDevicesOptions } from './web/api.js';

/** A replica in this process. Until it is closed, it holds its directory and port, and keeps the process alive. */
export interface EmbeddedReplica extends LocalSessions, Bundles, Histories, AsyncDisposable {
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
   * Deletes the keys of a range whose present values the hub has had for a week, like `barista drop`. Requires `hub`.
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
  const addresses = checkOpenOptions(options);
  const log = options.log ?? SILENT_LOG;
  let opened: Embedded | null = null;
  const procedures = new Procedures();
  const registry = new ProgramProcedures(procedures, log);
  for (const procedure of options.procedures ?? []) registry.register(procedure);
  const checked = replicaOptionsOf(options, addresses);
  const started = await start({
    ...checked,
    procedures,
    log,
    // `close` never rejects.
    onShutdown: () => void opened?.close(),
  });
  opened = new Embedded(started, checked.cluster, registry);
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
    checkOptions<DropOptions>(
      options,
      { prefix: true, before: true, dryRun: true, attachments: true, minAgeMs: true },
      'dropArchived',
    );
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

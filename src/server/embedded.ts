/// <reference lib="esnext.disposable" preserve="true" />
import { resolve } from 'node:path';
import { type Address, readAddress } from '../base/address.js';
import { BaristaError } from '../base/errors.js';
import { type Origin, replicaIdOf } from '../base/ids.js';
import { RETRY_WINDOW_MS_DEFAULT } from '../base/limits.js';
import { type Log, SILENT_LOG } from '../base/log.js';
import { promised } from '../base/outcome.js';
import type { Bundles } from '../client/bundle/library.js';
import { RoutedStore } from '../client/bundle/routed-store.js';
import type { Group } from '../client/group/group.js';
import { checkOptions, kindName, type OptionNames } from '../client/session/arguments.js';
import { LocalRoute } from '../client/session/local-route.js';
import { type AnyProcedure, type ProcedureRegistry, ProgramProcedures } from '../client/session/procedures.js';
import type { Sessions } from '../client/session/session.js';
import { ORDER_NAMES } from '../group/raft/order.js';
import type { ClockKind } from '../kv/core/clock.js';
import type { Status } from '../kv/core/messages/admin.js';
import type { HistoryKind } from '../kv/core/messages/messages.js';
import type { TieBreak } from '../kv/core/write.js';
import { Procedures } from '../kv/machine/procedures.js';
import { TLS_OPTIONS, type TlsOptions } from '../net/tls/options.js';
import { type RunningReplica, startReplica } from './replica.js';

/** Says what a replica is called, where its data is, and whom it exchanges writes with. */
export interface OpenOptions {
  /** The replica's name, unique in the cluster. */
  readonly id: string;
  /**
   * The data directory, created if it is missing, and used by one process at a time. Absent: data is kept in memory
   * only.
   */
  readonly dataDir?: string;
  /**
   * The address for peers and clients: a port on this machine, or `host:port`. Port 0 picks a free one. Absent: the
   * replica does not listen. Without `tls` it trusts everyone who can reach this address.
   */
  readonly listen?: number | string;
  /**
   * Replicas to exchange writes with, each as `host:port`. The replica links with each, in both directions, and keeps
   * trying. Needs `listen`, since peers ask it for its writes.
   */
  readonly peers?: readonly string[];
  /**
   * The address at which peers reach the replica, as `host:port`, if it differs from `listen`, such as behind a
   * forwarded port.
   */
  readonly advertise?: string;
  /** The name of the cluster. Replicas exchange writes only within one. Default: "default". */
  readonly cluster?: string;
  /** Which replica id wins on equal accept times; the same in the whole cluster. Default: higher. */
  readonly tieBreak?: TieBreak;
  /**
   * `hybrid` orders writes by the wall clock, `logical` by a counter; the same in the whole cluster. Default: hybrid.
   */
  readonly clock?: ClockKind;
  /**
   * Milliseconds within which a write that is sent again takes effect once; the same in the whole cluster. Default:
   * 600,000.
   */
  readonly retryWindowMs?: number;
  /**
   * `whole` allows merges to read other keys than their own, and keeps every write in the log until all members hold
   * it. `pruned`, the default, keeps the log short while members are away. The same in the whole cluster, from its
   * beginning.
   */
  readonly history?: HistoryKind;
  /**
   * Milliseconds of uptime for which compaction waits for absent replicas; null: without limit. The setting is stored
   * and replicated to the whole cluster, where the last one set applies. Default: unchanged, which is 30 days in a new
   * cluster, and null in one that an earlier version created.
   */
  readonly horizonMs?: number | null;
  /**
   * Milliseconds that a write of another replica may be ahead of this one's wall clock, with the hybrid clock; null: no
   * limit. Default: 60,000.
   */
  readonly maxDriftMs?: number | null;
  /**
   * Milliseconds between the periodic pulls from each peer. Pulls also follow a peer's notice of new writes. Null: the
   * replica does not pull by itself. Default: 1,000.
   */
  readonly antiEntropyMs?: number | null;
  /** Milliseconds between the heartbeats of an idle link. Lower it if a firewall drops idle connections. Default: 180,000. */
  readonly heartbeatMs?: number;
  /** True to open a copy, or a restored backup, of a data directory. Leave it out from the next start on. */
  readonly newIncarnation?: boolean;
  /**
   * Certificates, as paths of files or as PEM. With them the replica speaks TLS 1.3 alone, and knows peers and clients by
   * their certificates. Absent: it speaks plain text, and serves everybody who can reach it.
   */
  readonly tls?: TlsOptions;
  /**
   * The group that the replica takes part in, besides its own store. Needs `listen`. Found the group once, with
   * `client.initGroup()` or `barista group init`. Default: none.
   */
  readonly group?: string;
  /**
   * The leader election protocol of the group: Raft, Viewstamped Replication or Multi-Paxos. It is fixed when the group is
   * founded. Default: the group's, and `raft` for a new group.
   */
  readonly order?: 'raft' | 'vr' | 'paxos';
  /** True to keep the SQL databases of the group too. All of its members do, or none. Default: false. */
  readonly sql?: boolean;
  /** Merge procedures that the replica knows from the start. */
  readonly procedures?: readonly AnyProcedure[];
  /**
   * Receives the replica's log messages: `console`, or pino(). If it has `debug`, as `console` does, it also gets one for
   * each exchange of writes. Default: none.
   */
  readonly log?: Log;
}

const OPEN_OPTIONS: OptionNames<OpenOptions> = {
  id: true,
  dataDir: true,
  listen: true,
  peers: true,
  advertise: true,
  cluster: true,
  tieBreak: true,
  clock: true,
  retryWindowMs: true,
  history: true,
  horizonMs: true,
  maxDriftMs: true,
  antiEntropyMs: true,
  heartbeatMs: true,
  newIncarnation: true,
  tls: true,
  group: true,
  order: true,
  sql: true,
  procedures: true,
  log: true,
};

/** A replica in this process. Close it: until then it keeps its directory, its port and the process. */
export interface EmbeddedReplica extends Sessions, Bundles, AsyncDisposable {
  /** The replica, as `id#incarnation`. */
  readonly origin: string;
  /** The address that it listens on; null if it does not. */
  readonly address: Address | null;
  /** The tree and keys that the group of the option `group` agrees on. */
  readonly group: Group;
  /** The merge procedures that it knows. */
  readonly procedures: ProcedureRegistry;
  /** Tells what the replica is, holds and is linked with. */
  status(): Promise<Status>;
  /**
   * Completes the writes in progress and ends the replica. Other calls in progress fail with ERR_CLOSED. No timer, port,
   * lock or process is left.
   */
  close(): Promise<void>;
}

/**
 * Opens a replica in this process. Rejects with ERR_LOCKED if another process uses its directory, ERR_COPIED if that is
 * a copy, ERR_CORRUPT if it is damaged, ERR_PORT_IN_USE, or ERR_OPTION for a wrong option.
 */
export async function openReplica(options: OpenOptions): Promise<EmbeddedReplica> {
  checkOptions(options, OPEN_OPTIONS, 'openReplica');
  checkTypes(options);
  if (options.tls !== undefined) checkOptions(options.tls, TLS_OPTIONS, 'the option tls');
  if ('dataDir' in options && options.dataDir === undefined) {
    // A setting may be missing, as in `dataDir: process.env.DATA`.
    process.emitWarning(
      'dataDir is undefined, so the replica keeps its data in memory only: leave it out if you mean that',
    );
  }
  const { listen, peers, advertised } = addressesOf(options);
  const cluster = options.cluster ?? 'default';
  const log = options.log ?? SILENT_LOG;
  let opened: Embedded | null = null;
  const procedures = new Procedures();
  const registry = new ProgramProcedures(procedures, log);
  for (const procedure of options.procedures ?? []) registry.register(procedure);
  const replica = await startReplica({
    id: options.id,
    cluster,
    tieBreak: oneOf('tieBreak', options.tieBreak ?? 'higher', ['higher', 'lower']),
    clock: oneOf('clock', options.clock ?? 'hybrid', ['logical', 'hybrid']),
    retryWindowMs: wholeMs('retryWindowMs', options.retryWindowMs ?? RETRY_WINDOW_MS_DEFAULT, 0),
    history: oneOf('history', options.history ?? 'pruned', ['pruned', 'whole']),
    horizonMs: options.horizonMs == null ? options.horizonMs : wholeMs('horizonMs', options.horizonMs, 1),
    maxDriftMs: options.maxDriftMs === null ? null : wholeMs('maxDriftMs', options.maxDriftMs ?? 60_000, 0),
    antiEntropyMs: options.antiEntropyMs === null ? null : wholeMs('antiEntropyMs', options.antiEntropyMs ?? 1_000, 1),
    heartbeatMs:
      options.heartbeatMs === undefined ? undefined : wholeMs('heartbeatMs', options.heartbeatMs, 1, 3_600_000),
    incarnation: null,
    newIncarnation: options.newIncarnation === true,
    // The program may go to another folder.
    dataDir: options.dataDir ? resolve(options.dataDir) : (options.dataDir ?? null),
    listen,
    peers: peers.map((address) => ({ address, id: null })),
    advertised,
    hasMaster: false,
    tls: options.tls ?? null,
    group: options.group,
    order: options.order === undefined ? undefined : oneOf('order', options.order, ORDER_NAMES),
    sql: options.sql === true,
    procedures,
    log,
    // `close` never rejects.
    onShutdown: () => void opened?.close(),
  });
  opened = new Embedded(replica, cluster, registry);
  return opened;
}

class Embedded extends RoutedStore<LocalRoute> implements EmbeddedReplica {
  readonly #replica: RunningReplica;
  readonly procedures: ProcedureRegistry;
  #closed: Promise<void> | null = null;

  constructor(replica: RunningReplica, cluster: string, procedures: ProcedureRegistry) {
    super(new LocalRoute(cluster, replica.service, replica.group));
    this.#replica = replica;
    this.procedures = procedures;
  }

  get origin(): Origin {
    return this.#replica.origin();
  }

  get address(): Address | null {
    return this.#replica.listener?.address ?? null;
  }

  async status(): Promise<Status> {
    if (this.#closed !== null) throw new BaristaError('ERR_CLOSED', `replica ${replicaIdOf(this.origin)} was closed`);
    return promised((done) => this.#replica.status(done));
  }

  close(): Promise<void> {
    this.#closed ??= this.route.close().then(() => new Promise((resolve) => this.#replica.close(resolve)));
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Throws for options of a wrong type, which a program in JavaScript can give. */
function checkTypes(options: OpenOptions): void {
  const { id, dataDir, peers = [], procedures = [], log, sql = false } = options;
  if (id === undefined)
    throw new BaristaError('ERR_INVALID_ID', 'the replica needs an id: openReplica({ id: "till" })');
  if (typeof (dataDir ?? '') !== 'string') {
    throw new BaristaError('ERR_OPTION', `dataDir is the path of a folder, as a string, not ${kindName(dataDir)}`);
  }
  if (typeof sql !== 'boolean') throw new BaristaError('ERR_OPTION', `sql is true or false, not ${kindName(sql)}`);
  if (!Array.isArray(peers)) throw new BaristaError('ERR_OPTION', `peers are an array, not ${kindName(peers)}`);
  if (!Array.isArray(procedures)) {
    throw new BaristaError('ERR_OPTION', `procedures are an array, not ${kindName(procedures)}`);
  }
  // Otherwise the process would end at the first message, which may be months later.
  const { info, warn } = log ?? SILENT_LOG;
  if (typeof info !== 'function' || typeof warn !== 'function') {
    const message = `log has the functions info and warn, as console and pino() do: ${kindName(log)} has not`;
    throw new BaristaError('ERR_OPTION', message);
  }
}

function addressesOf({ listen, peers = [], advertise, group, order, sql }: OpenOptions): {
  readonly listen: Address | null;
  readonly peers: readonly Address[];
  readonly advertised: Address | null;
} {
  if (peers.length > 0 && listen === undefined) {
    throw new BaristaError('ERR_OPTION', 'a replica with peers must listen: they ask it for its writes');
  }
  if (sql === true && group === undefined) {
    throw new BaristaError('ERR_OPTION', 'the SQL databases belong to a group: openReplica({ group, sql: true })');
  }
  if (order !== undefined && group === undefined) {
    throw new BaristaError('ERR_OPTION', 'order needs a group: openReplica({ group, order })');
  }
  if (group !== undefined && listen === undefined) {
    throw new BaristaError('ERR_OPTION', 'a replica of a group must listen: the other members ask it');
  }
  // Programs take their port from the environment, which has text alone.
  const isPort = typeof listen === 'number' || /^\d+$/.test(listen ?? '');
  const host = isPort ? { host: '127.0.0.1', port: portOf(Number(listen), 0) } : null;
  return {
    listen: listen === undefined ? null : (host ?? addressOf('listen', `${listen}`, 0)),
    peers: peers.map((peer) => addressOf('a peer', peer, 1)),
    advertised: advertise === undefined ? null : addressOf('advertise', advertise, 1),
  };
}

function addressOf(what: string, text: string, portMin: number): Address {
  const address = readAddress(text);
  if (address === null) throw new BaristaError('ERR_OPTION', `${what} is ${JSON.stringify(text)}, not host:port`);
  return { ...address, port: portOf(address.port, portMin) };
}

function portOf(port: number, min: number): number {
  if (Number.isInteger(port) && port >= min && port <= 65_535) return port;
  throw new BaristaError('ERR_OPTION', `${port} is no port: they go from ${min} to 65535`);
}

function wholeMs(name: string, ms: number, min: number, max?: number): number {
  if (Number.isSafeInteger(ms) && ms >= min && ms <= (max ?? ms)) return ms;
  const range = max === undefined ? `from ${min}` : `from ${min} to ${max}`;
  throw new BaristaError('ERR_OPTION', `${name} is ${ms}, not a whole number of milliseconds ${range}`);
}

function oneOf<T extends string>(name: string, value: T, choices: readonly T[]): T {
  if (choices.includes(value)) return value;
  throw new BaristaError('ERR_OPTION', `${name} is ${value}, where ${choices.join(' and ')} are allowed`);
}

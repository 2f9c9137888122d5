import type { BaristaError } from '../../src/base/errors.js';
import type { Origin } from '../../src/base/ids.js';
import type { Done } from '../../src/base/outcome.js';
import type { Conflict } from '../../src/kv/core/messages/conflict.js';
import type { BatchCheck, BatchPart } from '../../src/kv/core/messages/messages.js';
import type { VersionVector } from '../../src/kv/core/model/version-vector.js';
import type { Guarantee, SessionState } from '../../src/kv/core/sessions/session.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';
import type { Plan } from '../../src/lab/sim/plan.js';
import type { PlanChecker } from '../../src/lab/sim/verdict.js';
import type { TlsOptions } from '../../src/net/tls/options.js';
import type { LogSink } from '../worlds/processes/replica-log.js';
import type { Simulation } from '../worlds/simulation.js';
import type { GetResult, LogEntry, Remarks, WriteResult } from './results.js';
import type { ScriptedDevices } from './scripted-devices.js';
import type { ScriptedGroup } from './scripted-group.js';
import type { Layout } from './topology.js';

/** The IDs of a script, by kind. */
export interface Ids {
  readonly servers: readonly string[];
  readonly clients: readonly string[];
  /** Absent if there are none. */
  readonly devices?: readonly string[];
}

/** Receives errors that do not come from a command: a replica that died, a record that could not be written. */
export interface ErrorSink {
  report(error: BaristaError): void;
  warn(message: string): void;
  /** Receives the logs of replica processes; absent: standard error. */
  readonly log?: LogSink;
}

export type GroupOfScript = Pick<ScriptedGroup, keyof ScriptedGroup>;

/**
 * A cluster that a script controls. There is one implementation, over two worlds: real processes that communicate by
 * Thrift, and one process on virtual time. A call that rejects with a BaristaError, such as for an unknown id, has
 * changed nothing.
 *
 * Each call checks its ids, and registers the id of a join, before it returns its promise. So several joins may be
 * started without awaiting them, and then overlap.
 */
export interface Cluster {
  /** Starts a replica and links it both ways with every live replica. */
  joinServer(id: string): Promise<void>;
  /** Kills a replica with SIGKILL, and resolves when it has exited. The id may join again, as a new incarnation. */
  killServer(id: string): Promise<void>;
  /**
   * Restarts a killed replica with its store and incarnation, and links it with every live replica. Possible only if
   * replicas keep their data.
   */
  restartServer(id: string): Promise<void>;
  /** Starts a client linked to one replica. Without `guarantees` it has those of the run. */
  joinClient(id: string, server: string, guarantees?: readonly Guarantee[]): Promise<void>;
  /** Starts a device linked to one replica. The calls for clients also take its ID. Resolves with remarks on its sync. */
  joinDevice(id: string, server: string, prefixes: readonly string[]): Promise<Remarks>;
  readonly devices: Pick<ScriptedDevices, 'has' | 'get' | 'sync' | 'delay' | 'catchUp'>;
  /** Disconnects two replicas, or a client and a replica. Symmetric and idempotent. */
  breakConnection(a: string, b: string): Promise<Remarks>;
  createConnection(a: string, b: string): Promise<void>;
  /** Changes many links between replicas at once. */
  relink(layout: Layout): Promise<Remarks>;
  isLinked(a: string, b: string): boolean;
  /** Makes `to` pull from `from`, once. */
  sync(from: string, to: string): Promise<void>;
  /** Resolves when all replicas in each network partition have the same writes. */
  stabilize(): Promise<Remarks>;
  /**
   * Stabilizes, then compacts into each replica's snapshot the writes that all members have and no client can retry.
   */
  compact(): Promise<void>;
  /**
   * Removes a server from the membership, so that no replica waits for it. If it is still running, it continues as a
   * new incarnation.
   */
  retireServer(id: string): Promise<void>;
  write(client: string, key: string, operation: KvOperation): Promise<WriteResult>;
  /** Writes several keys as one atomic write. */
  batch(client: string, parts: readonly BatchPart<KvOperation>[], checks?: readonly BatchCheck[]): Promise<WriteResult>;
  get(client: string, key: string): Promise<GetResult>;
  /**
   * Pipelines a `write`: starts it before earlier calls have completed. `pipelineGet` does the same for `get`. Returns
   * false, and does nothing, if the result could differ from sequential execution. Pipelined calls may complete out of
   * order.
   */
  pipelineWrite(client: string, key: string, operation: KvOperation, done: Done<WriteResult>): boolean;
  pipelineGet(client: string, key: string, done: Done<GetResult>): boolean;
  /** Waits until `begin` calls `done`, which it does when a pipelined call completes. */
  waitFor(begin: (done: Done<void>) => void): Promise<void>;
  /** Yields the replica's store, ascending by key. */
  store(server: string): AsyncIterable<{ readonly key: string; readonly value: Uint8Array }>;
  /** Yields the replica's write log, in total order. */
  log(server: string): AsyncIterable<LogEntry>;
  /** Yields the conflicts that the replica knows, ordered by the losing write. */
  conflicts(server: string): AsyncIterable<Conflict<KvOperation>>;
  session(client: string): SessionState;
  clock(server: string): Promise<VersionVector>;
  /** Resolves with the members that the replica knows. */
  members(server: string): Promise<readonly Origin[]>;
  /** Makes a replica's wall clock wrong by this many milliseconds. */
  setClock(server: string, offsetMs: number): Promise<void>;
  /** Suspends a replica (SIGSTOP). */
  pause(server: string): Promise<void>;
  resume(server: string): Promise<Remarks>;
  sleep(ms: number): Promise<void>;
  /** Ends the sleep in progress. Returns false if there is none. */
  wake(): boolean;
  /** The Raft group that a script initializes from its servers, with its tree and keys. */
  readonly group: GroupOfScript;
  /**
   * Returns the simulation that a script plans and runs, separately from the cluster's replicas. Throws if time is not
   * virtual.
   */
  simulation(): Simulation;
  /** Returns the ids that have joined and were not killed, for completion and hints. */
  ids(): Ids;
  /** Stops every replica, and leaves no process behind. Idempotent. */
  close(): Promise<void>;
}

/** The options of a run. They have the same meaning in both worlds. */
export interface ClusterOptions {
  readonly tieBreak: 'higher' | 'lower';
  readonly clock: 'logical' | 'hybrid';
  /** Milliseconds within which a retried operation is applied only once. */
  readonly retryWindowMs: number;
  /** `whole`: merges may read other keys, and no write is pruned. */
  readonly history: 'pruned' | 'whole';
  /** See `ReplicaConfig.maxDriftMs`. */
  readonly maxDriftMs?: number | null | undefined;
  readonly guarantees: readonly Guarantee[];
  /** The period of anti-entropy in milliseconds; null: replicas exchange writes only when `stabilize` asks. */
  readonly antiEntropyMs: number | null;
  /** False for purely periodic anti-entropy; absent: true. */
  readonly updateNotices?: boolean;
  /** True if requested pulls also carry stability reports, and the log says which writes are stable. */
  readonly stability?: boolean;
  /** Milliseconds that a client waits for one replica before it tries the next. */
  readonly timeoutMs: number;
  /** True if a replica process that is not paused gets PATIENCE_MS instead. */
  readonly isPatient?: boolean;
  /** The port of the first replica; the others get the next ones. Null: the system picks the ports. */
  readonly basePort: number | null;
  /** The data directory, with a subdirectory for each run; null keeps data in memory. */
  readonly dataDir: string | null;
  /** True to keep data in a temporary directory if there is no `dataDir`. */
  readonly durable?: boolean;
  /** Seeds the random choices of the simulated world; absent: 1. */
  readonly seed?: number;
  /** The longest extra delay of a link between simulated replicas, in milliseconds; absent: 0. */
  readonly delayMs?: number;
  /** Modules that export merge procedures for the replicas. */
  readonly procedureFiles?: readonly string[];
  /** The directory with the replicas' certificates; absent or null for no TLS. */
  readonly tls?: TlsOptions | null;
  /** True if replica processes open a web port, which devices need. */
  readonly web?: boolean;
  /** Returns the checker of a simulation. Without it, simulations have no SQL databases. */
  readonly checkerFor?: (plan: Plan) => Promise<PlanChecker>;
}

import type { Origin } from '../src/base/ids.js';
import type { Done } from '../src/base/outcome.js';
import type { BatchPart } from '../src/kv/core/messages/messages.js';
import type { Guarantee } from '../src/kv/core/session.js';
import type { VersionVector } from '../src/kv/core/version-vector.js';
import type { Write } from '../src/kv/core/write.js';
import type { KvOperation } from '../src/kv/machine/kv.js';
import type { Plan } from '../src/lab/sim/plan.js';
import type { Judge } from '../src/lab/sim/verdict.js';
import type { TlsOptions } from '../src/net/tls/options.js';
import type { ScriptedGroup } from './scripted-group.js';
import type { Simulation } from './simulation.js';

/** The result of a client's read. `ERR_CONN`: no linked replica answered. */
export type GetResult =
  | { readonly kind: 'found'; readonly value: Uint8Array }
  | { readonly kind: 'ERR_KEY' }
  | { readonly kind: 'ERR_DEP' }
  | { readonly kind: 'ERR_CONN' };

export type GroupOfScript = Pick<ScriptedGroup, keyof ScriptedGroup>;

/**
 * A cluster that a script controls. There is one implementation, over two worlds: real processes that speak Thrift, and
 * one process on virtual time. If a call rejects with a BaristaError, such as for an unknown id, it has changed
 * nothing.
 *
 * Each call checks its ids, and registers the id of a join, before it returns its promise. So several joins may be
 * started before the first is awaited, and then overlap.
 */
export interface Cluster {
  /** Starts a replica and links it both ways with every live replica. */
  joinServer(id: string): Promise<void>;
  /** Kills a replica at once (SIGKILL), and resolves when it is gone. The id may join again, as a new incarnation. */
  killServer(id: string): Promise<void>;
  /**
   * Restarts a killed replica with its store and incarnation, and links it with every live replica. Possible only if
   * replicas keep their data.
   */
  restartServer(id: string): Promise<void>;
  /** Starts a client linked to one replica. */
  joinClient(id: string, server: string): Promise<void>;
  /** Cuts the link between two replicas, or a client and a replica. Symmetric, idempotent. */
  breakConnection(a: string, b: string): Promise<void>;
  createConnection(a: string, b: string): Promise<void>;
  /** Resolves when all replicas in each connected part of the network hold the same writes. */
  stabilize(): Promise<void>;
  /**
   * Does the same, and then folds into the base store of every replica the writes that all members hold and no client
   * may send again.
   */
  compact(): Promise<void>;
  /**
   * Removes a server from the members, so that no replica waits for it any more. If it still runs it continues
   * under its next incarnation.
   */
  retireServer(id: string): Promise<void>;
  /** Writes one key. Resolves with the reason if the operation was accepted and has no effect, else with undefined. */
  write(client: string, key: string, operation: KvOperation): Promise<readonly string[] | undefined>;
  /**
   * Writes several keys as one atomic write. Resolves with the reasons of the operations that have no effect, or
   * undefined.
   */
  batch(client: string, parts: readonly BatchPart<KvOperation>[]): Promise<readonly string[] | undefined>;
  get(client: string, key: string): Promise<GetResult>;
  /**
   * Begins a `write` before earlier calls have ended, as does `getAhead` for `get`. Returns false, and does nothing, if
   * the result could differ from that of calls one after the other. The calls may end in another order than they began
   * in.
   */
  writeAhead(client: string, key: string, operation: KvOperation, done: Done<void>): boolean;
  getAhead(client: string, key: string, done: Done<GetResult>): boolean;
  /** Waits until `begin` calls `done`, as it does when a call that was begun ahead has ended. */
  waitFor(begin: (done: Done<void>) => void): Promise<void>;
  /** Yields the replica's store, ascending by key. */
  store(server: string): AsyncIterable<{ readonly key: string; readonly value: Uint8Array }>;
  /** Yields the replica's write log, in total order. */
  log(server: string): AsyncIterable<Write<KvOperation>>;
  clock(server: string): Promise<VersionVector>;
  /** Resolves with the members that the replica knows. */
  members(server: string): Promise<readonly Origin[]>;
  /** Hangs a replica (SIGSTOP). */
  pause(server: string): Promise<void>;
  resume(server: string): Promise<void>;
  sleep(ms: number): Promise<void>;
  /** The group that a script founds of its servers, with the tree and the keys that they agree on. */
  readonly group: GroupOfScript;
  /**
   * Returns the simulation that a script plans and runs, apart from the replicas of the cluster. Throws if time is not
   * virtual.
   */
  simulation(): Simulation;
  /** Returns the ids that have joined and were not killed, for completion and hints. */
  ids(): { readonly servers: readonly string[]; readonly clients: readonly string[] };
  /** Ends every replica. Idempotent; afterwards no process of the cluster is left. */
  close(): Promise<void>;
}

/** The options of a run. They have the same meaning in both worlds. */
export interface ClusterOptions {
  readonly tieBreak: 'higher' | 'lower';
  readonly clock: 'logical' | 'hybrid';
  /** Milliseconds within which an operation that a client sends again takes effect once. */
  readonly retryWindowMs: number;
  /** `whole`: merges may read other keys, and no write is pruned. */
  readonly history: 'pruned' | 'whole';
  /**
   * Milliseconds that a write of another replica may be ahead of the wall clock, with the hybrid clock; null: no limit.
   */
  readonly maxDriftMs: number | null;
  readonly guarantees: readonly Guarantee[];
  /** The period of anti-entropy in milliseconds; null: replicas exchange writes only when `stabilize` asks. */
  readonly antiEntropyMs: number | null;
  /** Milliseconds that a client waits for one replica before it tries the next. */
  readonly timeoutMs: number;
  /** The port of the first replica; the others get the next ones. Null: the system picks the ports. */
  readonly basePort: number | null;
  /**
   * The directory for the data of replicas, with a folder for each run; null: data is in memory and ends with the
   * process.
   */
  readonly dataDir: string | null;
  /** Modules that export merge procedures for the replicas. */
  readonly procedureFiles?: readonly string[];
  /** A folder with the certificates of the replicas; absent or null: they speak plain text. */
  readonly tls?: TlsOptions | null;
  /** Returns the judge of a simulation; absent: simulations have no SQL databases. */
  readonly judgeFor?: (plan: Plan) => Promise<Judge>;
}

import type { Address } from '../base/address.js';
import type { BaristaSqlPorts } from '../gateways/barista-sql/start.js';
import type { OrderName } from '../group/raft/election-policy.js';
import type { HubOptions } from '../hub/site/options.js';
import type { TlsOptions } from '../net/tls/options.js';
import type { DataOptions } from './data.js';
import type { LogLevel } from './log.js';
import type { PostgresRequest } from './replica.js';
import type { WebPortOptions } from './web/options.js';

export interface ServerOptions extends DataOptions {
  readonly host: string;
  /** Port 0: the system picks one. */
  readonly port: number;
  readonly peers: readonly { readonly id: string; readonly host: string; readonly port: number }[];
  /** The address at which peers reach the replica; null: the one it listens on. */
  readonly advertised: Address | null;
  /** See `ReplicaConfig.maxDriftMs`. */
  readonly maxDriftMs?: number | null | undefined;
  readonly antiEntropyMs: number | null;
  /** See `DriverSettings`; absent: true. */
  readonly updateNotices?: boolean;
  /** The error of the clock at the start, in milliseconds. Only a master sets it. */
  readonly clockOffsetMs?: number;
  /** The interval of heartbeats on idle links; absent: the default. */
  readonly heartbeatMs?: number | undefined;
  /** Sets the horizon of the cluster, in milliseconds; null: never. Absent: it is unchanged. */
  readonly horizonMs?: number | null | undefined;
  /** How long the content of an attachment is kept after its last reference is gone; absent: the default. */
  readonly attachmentGraceMs?: number | undefined;
  /** The address of the HTTP monitoring endpoint; null: none. */
  readonly metricsAt: Address | null;
  readonly logLevel: LogLevel;
  /** The name of the group that the replica joins; absent: none. */
  readonly group?: string | undefined;
  /** The leader election protocol that the group must have; absent: any, and `raft` for a new group. */
  readonly order?: OrderName | undefined;
  /** True to also host the group's SQL databases. */
  readonly sql?: boolean;
  /** The port that serves the group's tree to metaDR clients; absent: none. 0 picks a free port. */
  readonly metadrPort?: number | undefined;
  /** Runs PostgreSQL alongside the group member; absent: none. */
  readonly postgres?: PostgresRequest | undefined;
  /** The port that serves a database of the group to ReSqlite clients; absent: none. 0 picks a free port. */
  readonly resqlitePort?: number | undefined;
  /** The ports that serve that PostgreSQL to Barista SQL clients; absent: none. */
  readonly baristaSql?: BaristaSqlPorts | undefined;
  /** The port for devices and the HTTP API; absent: none. */
  readonly web?: WebPortOptions | undefined;
  /** The hub that receives the cluster's changes; absent: none. */
  readonly hub?: HubOptions | undefined;
  /** Modules that export merge procedures. */
  readonly procedureFiles: readonly string[];
  /** The server's certificates; null: no encryption and no authentication. */
  readonly tls: TlsOptions | null;
  /** The signed records of the invitation that the server is started with, by key; absent: it has none. */
  readonly invited?: ReadonlyMap<string, Uint8Array> | undefined;
  /** True to find and link the cluster's replicas on the local network. */
  readonly discover?: boolean | undefined;
  /** True to exit when the process that holds the other end of standard input exits. */
  readonly lifeline: boolean;
  /** True to announce the address as JSON in a terminal too. */
  readonly json?: boolean;
  /**
   * Identifies the master's run in the process list. The master assigns its replicas' incarnations. Null: no master.
   */
  readonly runId: string | null;
}

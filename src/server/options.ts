import type { Address } from '../base/address.js';
import type { BaristaSqlPorts } from '../gateways/barista-sql/start.js';
import type { OrderName } from '../group/raft/order.js';
import type { TlsOptions } from '../net/tls/options.js';
import type { DataOptions } from './data.js';
import type { LogLevel } from './log.js';
import type { PostgresRequest } from './replica.js';

export interface ServerOptions extends DataOptions {
  readonly host: string;
  /** Port 0: the system picks one. */
  readonly port: number;
  readonly peers: readonly { readonly id: string; readonly host: string; readonly port: number }[];
  /** The address at which peers reach the replica; null: the one it listens on. */
  readonly advertised: Address | null;
  /**
   * Milliseconds that a write of another replica may be ahead of the wall clock, with the hybrid clock; null: no limit.
   */
  readonly maxDriftMs: number | null;
  readonly antiEntropyMs: number | null;
  /** The interval of heartbeats on idle links; absent: the default. */
  readonly heartbeatMs?: number | undefined;
  /** Sets the horizon of the cluster, in milliseconds; null: never. Absent: it is unchanged. */
  readonly horizonMs?: number | null | undefined;
  /** The address that answers how the replica is, over HTTP; null: none. */
  readonly metricsAt: Address | null;
  readonly logLevel: LogLevel;
  /** The name of the group that the replica takes part in; absent: none. */
  readonly group?: string | undefined;
  /** The leader election protocol that the group must have; absent: any, and `raft` for a new group. */
  readonly order?: OrderName | undefined;
  /** True if it also keeps the SQL databases of the group. */
  readonly sql?: boolean;
  /** The port that answers metaDR's clients from the tree of the group; absent: none. Port 0: the system picks one. */
  readonly metadrPort?: number | undefined;
  /** Has a PostgreSQL run beside the member of the group; absent: none. */
  readonly postgres?: PostgresRequest | undefined;
  /** The port that answers ReSqlite's clients from a database of the group; absent: none. Port 0: the system picks one. */
  readonly resqlitePort?: number | undefined;
  /** The ports that answer clients of Barista SQL from that PostgreSQL; absent: none. */
  readonly baristaSql?: BaristaSqlPorts | undefined;
  /** Modules that export merge procedures. */
  readonly procedureFiles: readonly string[];
  /** The certificates of the server; null: it serves everybody who reaches it, in plain text. */
  readonly tls: TlsOptions | null;
  /** True to end the replica when the process that holds the other end of standard input ends. */
  readonly lifeline: boolean;
  /** True to announce the address as JSON in a terminal too. */
  readonly json?: boolean;
  /**
   * Names the master's run, so that the process list shows it. The master counts the incarnations of its replicas.
   * Null: no master.
   */
  readonly runId: string | null;
}

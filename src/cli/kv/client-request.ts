import type { Address } from '../../base/address.js';
import type { RetryAt } from '../../client/session/calls.js';
import type { WriteGoal } from '../../client/wait-for-write.js';
import type { ClientTlsOptions } from '../../net/tls/options.js';

/** What a command was asked to do. The advice for its failures uses its name and its key. */
export interface ClientTask {
  readonly kind: string;
  readonly subcommand?: string | undefined;
  /** The key, or the path of a node. */
  readonly key?: string | undefined;
  /** The arguments of the command, and then its options. */
  readonly given: readonly unknown[];
  /** Loads the handler of the command and runs it. Returns the exit status. */
  readonly execute: (request: ClientRequest) => Promise<number>;
}

/** The request of a command that connects to running replicas. */
export interface ClientRequest {
  /** The addresses, in the order in which to try them. Empty only if the task needs no replica. */
  readonly at: readonly Address[];
  /** The timeout for one response, in milliseconds. */
  readonly timeoutMs: number;
  /** The certificates or token for TLS; null for no TLS. */
  readonly tls: ClientTlsOptions | null;
  /** The replication to wait for before exiting; null to wait only until the write is accepted. */
  readonly goal: WriteGoal | null;
  /** Absent for a command that does not write. */
  readonly retryAt?: RetryAt;
  readonly task: ClientTask;
}

/** The options of a command whose only own option is `--json`. */
export interface JsonFlags {
  readonly json?: boolean;
}

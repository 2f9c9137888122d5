import type { Address } from '../../base/address.js';
import type { WriteGoal } from '../../client/wait-for-write.js';
import type { ClientTlsOptions } from '../../net/tls/options.js';

/** The source of a value. Standard input can have any bytes. */
export type ValueOrigin = { readonly kind: 'word'; readonly text: string } | { readonly kind: 'standard-input' };

/**
 * An export. `since` is a bundle or a vector; null: no write is left out. With a passphrase the bundle is encrypted;
 * null: it is not.
 */

/** The task of a client command, with the fields that the advice for its failures uses. */
export interface ClientTask {
  readonly kind: string;
  readonly deed?: string;
  readonly key?: string;
  readonly path?: string | null;
  /** Loads the handler of the command and runs it. Returns the exit status. */
  readonly execute: (request: ClientRequest) => Promise<number>;
}

/** Binds a task to its handler, which is loaded only when the command runs. */
export function handledBy<Task extends Omit<ClientTask, 'execute'>>(
  load: () => Promise<(request: ClientRequest, task: Task) => Promise<number>>,
  task: NoInfer<Task>,
): ClientTask {
  return { ...task, execute: async (request) => (await load())(request, task) };
}

/** The request of a command that speaks to running replicas. */
export interface ClientRequest {
  /** The addresses, in the order in which to try them: at least one, unless the task speaks to no replica. */
  readonly at: readonly Address[];
  /** Milliseconds that one answer may take. */
  readonly timeoutMs: number;
  /** The certificates, or a token, for replicas that speak TLS; null: plain text. */
  readonly tls: ClientTlsOptions | null;
  /** Says how far a write must have spread before the command ends; null: it must be accepted. */
  readonly goal: WriteGoal | null;
  readonly task: ClientTask;
}

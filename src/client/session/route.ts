import type { Done } from '../../base/outcome.js';
import type { Pin, RoutingRules } from '../../base/retry/routing.js';
import type { GroupCallName } from '../../group/host/calls.js';
import type { BundleConnection, SessionConnection } from '../../kv/core/ports.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { Deadline } from './arguments.js';

/** Makes calls about a group. `done` gets the reply that `GroupCalls` has for the name. */
interface GroupConnection {
  call(name: GroupCallName, request: unknown, timeoutMs: number, done: Done<never>): void;
}

export type Connection = SessionConnection<KvOperation, Uint8Array> & BundleConnection<KvOperation> & GroupConnection;

/** Sends one request to the given replica. Answers within `timeoutMs`. */
export type Ask<T> = (connection: Connection, timeoutMs: number, done: Done<T>) => void;

export type { Pin };

/** Says how a route treats one request. */
export interface AskOptions<T> extends RoutingRules<T> {
  /** The name of the request in messages, such as "get". */
  readonly what: string;
  readonly deadline: Deadline;
  /** Milliseconds that this request may take beyond others, since it waits at the replica. */
  readonly waitsMs?: number;
  /** True for a write. It is not sent again after the retry window of the cluster. */
  readonly isWrite?: boolean;
  /** True for a watch. Watches have a limit of their own, since they wait. */
  readonly isWatch?: boolean;
}

/**
 * Carries the requests of sessions to the replica in this process, or to one of several over the wire. It may send a
 * request more than once, to the same or another replica. A write has a name that makes it take effect once.
 */
export interface Route {
  /** The cluster of the replicas. */
  readonly cluster: string;
  /**
   * The highest accept time that replicas have told on this route; 0 if none has. Sessions write after it, so that a
   * write overwrites for good every earlier write, of any client.
   */
  readonly heard: number;
  /** Records an accept time that a replica has told. */
  hear(acceptTime: number): void;
  /** Resolves with the first answer that is enough, else with one that is not. Rejects if no replica answers. */
  ask<T>(ask: Ask<T>, options: AskOptions<T>): Promise<T>;
}

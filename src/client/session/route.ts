import type { Done } from '../../base/outcome.js';
import type { Pin, RoutingRules } from '../../base/retry/routing.js';
import type { GroupCallName } from '../../group/host/calls.js';
import type { BundleConnection, SessionConnection } from '../../kv/core/ports/connections.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { RestoreWatch } from '../group/fencing.js';
import type { Queries } from '../query/queries.js';
import type { Deadline } from './deadline.js';
import type { FirstReplica, Identifiable } from './first-replica.js';

/** Makes group calls. `done` receives the reply type that `GroupCalls` gives for the name. */
interface GroupConnection {
  call(name: GroupCallName, request: unknown, timeoutMs: number, done: Done<never>): void;
}

export type Connection = SessionConnection<KvOperation, Uint8Array> &
  BundleConnection<KvOperation> &
  GroupConnection &
  Identifiable;

/** Sends one request to the given replica, and calls `done` within `timeoutMs`. */
export type Ask<T> = (connection: Connection, timeoutMs: number, done: Done<T>) => void;

export type { Pin };

/** How a route handles one request. */
export interface AskOptions<T> extends RoutingRules<T> {
  /** The name of the request in messages, such as "get". */
  readonly what: string;
  readonly deadline: Deadline;
  /** Extra milliseconds allowed for a request that waits at the replica. */
  readonly waitsMs?: number;
  /** True for a write, which is not retried after the cluster's retry window. */
  readonly isWrite?: boolean;
  /** Set for a write that is retried only at the first replica that may have accepted it. */
  readonly firstReplica?: FirstReplica | undefined;
  /** True for a watch. Watches are long-lived, so they have a separate concurrency limit. */
  readonly isWatch?: boolean;
  /** True for the content of an attachment, which has a connection of its own so that other requests overtake it. */
  readonly isBulk?: boolean;
}

/**
 * Carries session requests to the embedded replica, or to one of several remote ones. It may send a request more than
 * once, to the same or another replica. A write's name makes that idempotent.
 */
export interface Route {
  readonly cluster: string;
  /** The indexes and live queries of an embedded replica; absent for remote ones. */
  readonly queries?: Queries | undefined;
  /** Absent if the route has only one replica. */
  readonly restores?: RestoreWatch | undefined;
  /**
   * The highest accept time that replicas have reported on this route; 0 if none has. Sessions stamp their writes after
   * it, so that a write permanently overwrites every earlier write of any client.
   */
  readonly heard: number;
  /** Makes `close` wait for a write that has yet to be sent. Absent if `close` waits for no write. */
  prepares?(write: Promise<unknown>): void;
  /** Records an accept time that a replica reported. */
  hear(acceptTime: number): void;
  /**
   * Resolves with the first reply that satisfies `isEnough`, or else with one that does not. Rejects if no replica
   * responds.
   */
  ask<T>(ask: Ask<T>, options: AskOptions<T>): Promise<T>;
}

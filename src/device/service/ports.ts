import type { BaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import type { Done } from '../../base/outcome.js';
import type { Clock, Timers } from '../../base/time.js';
import type { Answering, Submission } from '../../kv/core/messages/calls.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import type { ChangeFeeds } from '../../kv/feed/feeds.js';
import type { KvOperation } from '../../kv/machine/kv.js';

/** What the user of a connection may do. */
export interface Grant {
  /** It must be the user that the device names. */
  readonly user: string;
  /** Key prefixes. The empty string covers all ordinary keys. */
  readonly read: readonly string[];
  readonly write: readonly string[];
  /** The wall clock at which the connection ends, so that the device presents a new token; null: never. */
  readonly expiresAt: number | null;
}

/** Authenticates the user that a device names. An error ends the connection. */
export type Authorize<G extends Grant> = (user: string, token: string | undefined, done: Done<G>) => void;

/** The part of a replica's driver that serves devices. */
export interface DeviceHost extends Pick<Answering<KvOperation, Uint8Array>, 'writeState' | 'conflicts'> {
  readonly feeds: ChangeFeeds;
  /** Stamps a write or batch, or returns why not. It is durable after `feeds.settle`. See `Replica.accept`. */
  accept(request: Submission<KvOperation>, isJoined?: boolean): BaristaError | null;
  /** Returns why the disk cannot store writes, if it has failed and still fails a local test. */
  diskRefusal(): BaristaError | null;
}

export interface DeviceServiceOptions<G extends Grant> {
  readonly host: DeviceHost;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
  /**
   * Checks a write that the permissions allow. ERR_DENIED refuses it for good, and any other error makes the device send
   * it again later. The earlier writes of the device are in the store by then.
   */
  readonly validate?: ((parts: readonly BatchPart<KvOperation>[], grant: G, done: Done<void>) => void) | undefined;
  /** False to refuse the writes that devices send again after a restore. Default: true. */
  readonly resend?: boolean | undefined;
  /** True if the replica keeps its data only in memory. */
  readonly isInMemory?: boolean | undefined;
  /** True if all servers that a device can reach are known to be of one cluster, whatever data they have lost. */
  readonly isOneCluster?: boolean | undefined;
}

/** Totals since the start, for metrics. */
export interface DeviceCounts {
  accepted: number;
  refused: number;
  states: number;
  /** Connections that ended with an error message. */
  rejected: number;
}

export interface ServiceContext<G extends Grant> extends DeviceServiceOptions<G> {
  readonly counts: DeviceCounts;
}

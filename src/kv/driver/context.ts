import type { BaristaError } from '../../base/errors.js';
import type { ReplicaId } from '../../base/ids.js';
import type { Log } from '../../base/log.js';
import type { Clock, Timers } from '../../base/time.js';
import type { LinkLimits } from './link-limits.js';
import type { FlushGate } from './loop/flush-gate.js';
import type { DriverSettings } from './settings.js';

export interface DriverContext {
  readonly settings: DriverSettings;
  readonly timers: Timers;
  readonly clock: Clock;
  readonly log: Log;
  /** The bytes that the sockets of a peer have received; undefined on a simulated network. */
  readonly receivedBytesOf?: ((peer: ReplicaId) => number | undefined) | undefined;
  /** Absent if the links cannot be throttled. */
  readonly limits?: LinkLimits | undefined;
}

export interface ReadContext extends DriverContext {
  readonly gate: FlushGate;
  /** The error while nothing can be read; null if reads are possible. */
  readonly outage: () => BaristaError | null;
}

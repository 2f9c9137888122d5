import { randomInt } from 'node:crypto';
import type { Address } from '../base/address.js';
import type { Log } from '../base/log.js';
import type { Metrics } from '../base/metrics.js';
import type { Done } from '../base/outcome.js';
import type { Random } from '../base/random.js';
import type { Clock, Timers } from '../base/time.js';
import type { Asking } from '../kv/core/messages/calls.js';
import type { KvOperation } from '../kv/machine/kv.js';
import { isExposed } from '../net/exposure.js';
import { monotonicMs, systemClock, systemTimers } from '../net/system.js';
import { ReplicaConnection, type ReplicaConnectionOptions } from '../rpc/client.js';
import { type Listener, type ListenOptions, listen } from '../rpc/server.js';
import { DiskFiles, type Files, MemoryFiles } from './attachments/files.js';
import { type Data, type DataOptions, openData } from './data.js';

/** A connection to another replica's store. */
export interface StoreConnection extends Asking<KvOperation, Uint8Array> {
  close(): void;
}

/** The time, randomness, storage and network of a replica's store. `barista/testing` supplies its own. */
export interface Environment {
  readonly clock: Clock;
  /** A monotonic clock, in milliseconds. */
  readonly steady: () => number;
  readonly timers: Timers;
  readonly random: Random;
  /** True if an operator can ask for the fleet. Elsewhere its records would only add pulls. */
  readonly hasOperator?: true;
  openData(options: DataOptions, log: Log, metrics?: Metrics): Promise<Data>;
  /** Returns the files that hold the content of attachments. */
  openFiles(options: DataOptions): Files;
  connect(options: ReplicaConnectionOptions): StoreConnection;
  /** True if other machines could connect to a port at the address. */
  readonly isExposed: (address: Address) => Promise<boolean>;
  listen(options: ListenOptions, done: Done<Listener>): void;
}

export const SYSTEM: Environment = {
  clock: systemClock,
  steady: monotonicMs,
  timers: systemTimers,
  random: { below: (limit) => randomInt(limit) },
  hasOperator: true,
  openData,
  openFiles: ({ dataDir }) => (dataDir === null ? new MemoryFiles() : new DiskFiles(dataDir)),
  connect: (options) => new ReplicaConnection(options),
  isExposed,
  listen,
};

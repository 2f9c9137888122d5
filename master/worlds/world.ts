import type { Address } from '../../src/base/address.js';
import type { BaristaError } from '../../src/base/errors.js';
import type { ReplicaId } from '../../src/base/ids.js';
import type { Done } from '../../src/base/outcome.js';
import type { CoreOptions } from '../../src/device/core/device-core.js';
import type { Channel, ChannelEvents } from '../../src/device/protocol/messages.js';
import type { GroupCallName } from '../../src/group/host/calls.js';
import type { Asking } from '../../src/kv/core/messages/calls.js';
import type { AdminConnection, ClientConnection } from '../../src/kv/core/ports/connections.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';
import type { Simulation } from './simulation.js';

/** Carries group calls. */
export interface GroupCaller {
  call(name: GroupCallName, request: unknown, timeoutMs: number, done: Done<never>): void;
}

export type Admin = AdminConnection<KvOperation, Uint8Array> &
  Asking<KvOperation, Uint8Array, 'conflicts'> &
  GroupCaller;

/** A client's own connection to one replica. `status` replies after everything sent earlier on this connection. */
export type ScriptConnection = ClientConnection<KvOperation, Uint8Array> & Pick<Admin, 'status' | 'call'>;

export type DevicePlatform = Pick<CoreOptions, 'clock' | 'timers' | 'procedures'>;

/** A replica that runs in a world. */
export interface ReplicaHandle {
  /** Resolves with the address once the replica listens. Rejects if it cannot start. */
  readonly ready: Promise<Address>;
  /** The operator's connection. Available only after `ready`. */
  readonly admin: Admin;
  /** Opens a connection for a client. Available only after `ready`. */
  connectClient(): ScriptConnection;
  /** Opens a connection for a device. Available only after `World.devicePlatform`. */
  dialDevice(device: string, events: ChannelEvents): Channel;
  /**
   * Answers a read-only call immediately, without advancing virtual time; null if the replica cannot. Absent if time is
   * not virtual.
   */
  peek?(name: string, request: unknown): unknown;
  /** Makes its wall clock wrong by this many milliseconds. The error survives a restart with the same data. */
  setClock(offsetMs: number): Promise<void>;
  pause(): Promise<void>;
  resume(): Promise<void>;
  /** Resolves when the replica is gone, whatever state it was in. */
  kill(): Promise<void>;
}

/** Runs replicas: as real processes that communicate by Thrift, or in one process on virtual time. */
export interface World {
  /** True if a replica's data survives a restart. */
  readonly keepsData: boolean;
  /** True if each call to a replica that is not paused waits for PATIENCE_MS, whatever its own timeout. */
  readonly isPatient?: boolean;
  /** The simulation; null if time is not virtual. */
  readonly simulation: Simulation | null;
  /**
   * Starts a replica without waiting, so that several can start concurrently. Calls `onDeath` if it exits without being
   * killed.
   */
  startReplica(id: ReplicaId, incarnation: number, onDeath: (error: BaristaError) => void): ReplicaHandle;
  /** Loads what devices need. Rejects if the replicas cannot serve any. */
  devicePlatform(): Promise<DevicePlatform>;
  /** Waits for a call to complete; rejects with its error. */
  answer<T>(call: (done: Done<T>) => void): Promise<T>;
  /** Resolves early if the signal is aborted. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
  /** Stops all replicas. Idempotent. */
  close(): Promise<void>;
}

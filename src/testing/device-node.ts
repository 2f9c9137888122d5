import { BaristaError } from '../base/errors.js';
import type { Device, DeviceOptions } from '../device/api.js';
import type { OpenDevice } from '../device/device.js';
import { openOn, type Platform } from '../device/open.js';
import { queriesOf } from '../device/query-source.js';
import { dialInMemory, fetchInMemory } from './device-transport.js';
import type { Machine } from './machine.js';
import { MemoryDeviceStorage } from './memory-storage.js';
import type { Network } from './network.js';
import type { ReplicaNode } from './replica-node.js';

/** What a device is opened with. */
interface DeviceSetup {
  readonly options: Omit<DeviceOptions, 'servers' | 'storage'>;
  readonly servers: readonly ReplicaNode[];
}

/** A device of a test cluster, with the storage that it keeps while it is closed. */
export class DeviceNode {
  readonly machine: Machine;
  readonly #network: Network;
  #setup: DeviceSetup;
  #storage: MemoryDeviceStorage;
  #opening: Promise<Device> | null = null;
  #device: OpenDevice | null = null;

  constructor(machine: Machine, network: Network, setup: DeviceSetup) {
    this.machine = machine;
    this.#network = network;
    this.#setup = setup;
    this.#storage = new MemoryDeviceStorage(() => machine.wrote());
  }

  /** Null while it is closed. */
  get running(): OpenDevice | null {
    return this.#device?.core.closed === null ? this.#device : null;
  }

  get servers(): readonly ReplicaNode[] {
    return this.#setup.servers;
  }

  /** Opens the device, by default as it was opened last. */
  async open(setup = this.#setup): Promise<Device> {
    if (this.#opening !== null || this.running !== null) {
      const advice = 'Close it first, or give the new device the option id.';
      throw new BaristaError('ERR_LOCKED', `${this.machine.name} is open already`, { advice });
    }
    this.#setup = setup;
    const servers = setup.servers.map(({ url }) => url);
    const { token } = setup.options;
    const awaited = token === undefined ? {} : { token: this.machine.awaiting(token) };
    this.#opening = openOn(this.#platform(), { ...setup.options, ...awaited, servers });
    try {
      return await this.#opening;
    } finally {
      this.#opening = null;
    }
  }

  async close(): Promise<void> {
    await this.#opening?.catch(() => undefined);
    this.#network.disconnect(this.machine);
    await this.#device?.close();
  }

  /** Replaces the storage of the closed device by an empty one. */
  erase(): void {
    this.#storage = new MemoryDeviceStorage(() => this.machine.wrote());
  }

  /** Connects without waiting for the backoff. */
  reconnect(): void {
    const core = this.running?.core;
    if (core?.linkState.server === null) core.wake();
  }

  /** Makes live queries notice that values have expired. Their own timers run on real time. */
  refreshQueries(): void {
    if (this.running !== null) queriesOf(this.running.core).wake();
  }

  #platform(): Platform {
    const { machine, servers } = this;
    const { clock, steady, timers, random } = machine;
    const serverAt = (url: string): ReplicaNode => servers.find((server) => server.url === url) as ReplicaNode;
    return {
      environment: {
        clock,
        steady,
        timers,
        random,
        fetch: (url, request) => {
          const { origin, pathname, search } = new URL(url);
          return fetchInMemory(this.#network, machine, serverAt(origin), pathname + search, request);
        },
      },
      dial: (url, events) => dialInMemory(this.#network, machine, serverAt(url), events),
      openStorage: async () => this.#storage,
      start: (device) => {
        this.#device = device;
        device.core.lead(true);
      },
    };
  }
}

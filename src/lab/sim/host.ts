import type { Address } from '../../base/address.js';
import { SimProcess } from './process.js';
import type { Scheduler } from './scheduler.js';

/** A call that a process has received and not answered yet. */
export interface Served {
  readonly name: string;
  readonly since: number;
  /** Notifies the caller that the process has exited. */
  lost(): void;
}

/** A service that a process offers, and the calls that it has not answered. */
interface Endpoint<Service> {
  readonly process: SimProcess;
  readonly service: Service;
  readonly calls: Set<Served>;
}

/** The part of the network that a host uses. */
interface HostNetwork<Connection> {
  readonly scheduler: Scheduler;
  connect(from: AnyHost, address: Address): Connection;
  /** Forgets the connections that the process has opened. */
  forgetCaller(process: SimProcess): void;
}

/** A machine in the network: it has an address and a clock, and runs one process at a time. */
export class Host<Service, Connection> {
  readonly name: string;
  readonly number: number;
  /** The address, which changes when the host moves. */
  address: Address;
  /** The service that answers; null if there is none. */
  endpoint: Endpoint<Service> | null = null;
  process: SimProcess;
  /** False if the machine has no power. Callers then get no answer, not even a refusal. */
  isOn = true;
  /** True if the host accepts no connections, as behind NAT. It can still open them. */
  isHidden = false;
  /** True if only clients, which serve no calls themselves, can connect to it. */
  isBehindNat = false;
  /** The time until which messages from the host are lost. */
  mutedUntil = 0;
  /** The number of its requests that arrive a second time. */
  copies = 0;
  readonly #network: HostNetwork<Connection>;
  #skewMs = 0;

  constructor(network: HostNetwork<Connection>, name: string, number: number, address: Address) {
    this.#network = network;
    this.name = name;
    this.number = number;
    this.address = address;
    this.process = new SimProcess(network.scheduler);
  }

  /** Milliseconds by which the wall clock is ahead of the world's. */
  get skewMs(): number {
    return this.#skewMs;
  }

  set skewMs(skewMs: number) {
    this.#skewMs = skewMs;
    this.process.skewMs = skewMs;
  }

  /** Starts another process. `guard` runs each of its steps, and handles their exceptions. */
  start(guard?: (step: () => void) => void): SimProcess {
    this.isOn = true;
    this.process = new SimProcess(this.#network.scheduler, guard);
    this.process.skewMs = this.#skewMs;
    return this.process;
  }

  /** Makes the process serve calls. */
  serve(service: Service): void {
    this.endpoint = { process: this.process, service, calls: new Set() };
  }

  /** Opens a connection from the process to the address. */
  connect(address: Address): Connection {
    return this.#network.connect(this, address);
  }

  /** Kills the process. With `power` its callers are not notified. */
  end(how: 'kill' | 'power' = 'kill'): void {
    this.isOn = how === 'kill';
    const { process, endpoint } = this;
    process.kill();
    this.endpoint = null;
    if (this.isOn) for (const { lost } of [...(endpoint?.calls ?? [])]) lost();
    this.#network.forgetCaller(process);
  }
}

/** A host in a network of any kind. */
export type AnyHost = Host<unknown, unknown>;

import type { Address } from '../../base/address.js';
import type { Done } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import { SLOWEST_BYTES_PER_MS } from '../../net/limits.js';
import { CALM, type NetworkConditions } from './actions.js';
import { Channel } from './channel.js';
import { type AnyHost, Host } from './host.js';
import type { SimProcess } from './process.js';
import type { Recorder } from './recorder.js';
import type { Scheduler } from './scheduler.js';
import { type OnPacket, Wire } from './wire.js';

/*
 * A network with realistic faults. TCP neither loses, repeats nor reorders frames within a connection. But connections
 * break, at a different moment for each side, and a frame may arrive after later frames of the next connection. So
 * here:
 *
 * - A lost message fails its call: the caller gets ERR_TIMEOUT, or the whole connection breaks (ERR_CONN for all its
 *   calls in flight).
 * - A request may arrive twice, except for SQL statements. The duplicate is served too, and its reply is ignored, as
 *   for a caller that retried over another connection.
 * - A reordered message arrives up to `LATE_MS_MAX` later than messages that were sent after it.
 * - A reply is matched to its call, and dropped if the caller has abandoned the call.
 * - A link may have limited bandwidth: a message queues behind earlier ones, and takes time for its bytes.
 * - A connection may be blackholed: neither side learns that it is dead, while a new one works.
 *
 * This is harsher than TCP only in that it also repeats and delays calls that no caller would retry. Without faults
 * each message takes a few milliseconds, and those from one host to another keep their order.
 */

/** The slowest link, in bytes per second, over which replicas must still converge. */
const SLOWEST = 1_000 * SLOWEST_BYTES_PER_MS;

/** The longest delay, in milliseconds, of a reordered or duplicated message. */
const LATE_MS_MAX = 3_000;

/**
 * The calls that a network carries between services. A network for services of another kind takes another table:
 * `Service` answers the calls, and `Connection` has their methods for callers.
 */
export interface CallTable<Service, Connection> {
  /** The calls that the hash of a run distinguishes. */
  readonly names: readonly string[];
  /** Dispatches a call to the service. */
  answer(service: Service, call: string, request: unknown, done: Done<never>): void;
  /** Tells the service that a part of a large call has arrived, as a server does. */
  arriving?(service: Service): void;
  /** Returns a connection whose calls go through the channel. */
  open(channel: Pick<Channel<Service>, 'call' | 'close'>): Connection;
  /**
   * Returns the size of a message on the wire in bytes. `message` is undefined if the answer is an error. With
   * `deflates` large messages are compressed.
   */
  bytesOf(call: string, what: 'request' | 'reply', message: unknown, deflates: boolean): number;
  /** Returns a number that distinguishes the answer from others in the hash of a run. */
  detailOf(answer: object): number;
}

/** Carries calls between the hosts of a simulated world. */
export class Network<Service, Connection> {
  conditions: NetworkConditions = CALM;
  /** True if `recorder.bytes` counts the bytes of all messages. That takes time, since each is encoded. */
  countsBytes = false;
  readonly calls: CallTable<Service, Connection>;
  readonly scheduler: Scheduler;
  readonly recorder: Recorder;
  readonly #random: Random;
  readonly #hosts: Host<Service, Connection>[] = [];
  readonly #byName = new Map<string, Host<Service, Connection>>();
  readonly #wires = new Map<number, Wire>();
  readonly #channels = new Set<Channel<Service>>();
  readonly #numbers: ReadonlyMap<string, number>;
  #moves = 0;

  constructor(calls: CallTable<Service, Connection>, scheduler: Scheduler, random: Random, recorder: Recorder) {
    this.calls = calls;
    this.scheduler = scheduler;
    this.#random = random;
    this.recorder = recorder;
    this.#numbers = new Map(calls.names.map((name, i) => [name, 2 * i]));
  }

  /** Returns the number of a call in the hash of a run. Its answer has the next one. */
  numberOf(call: string): number {
    return this.#numbers.get(call) ?? 0;
  }

  /** Returns the host of that name, creating it on first use. */
  host(name: string): Host<Service, Connection> {
    let host = this.#byName.get(name);
    if (host === undefined) {
      const number = this.#hosts.length + 1;
      host = new Host(this, name, number, { host: 'simulated', port: number });
      this.#hosts.push(host);
      this.#byName.set(name, host);
    }
    return host;
  }

  /** Returns the host that is, or was, at the address; undefined if none ever was. */
  hostAt({ port }: Address): Host<Service, Connection> | undefined {
    return this.#hosts[port - 1];
  }

  /** Gives the host another address. Its connections are blackholed. */
  move(host: AnyHost): void {
    this.silence(host);
    this.#moves += 1;
    host.address = { host: `simulated-${this.#moves}`, port: host.number };
  }

  /** Prevents new connections to the host, and blackholes the existing ones. */
  hide(host: AnyHost): void {
    host.isHidden = true;
    for (const channel of this.#channels) if (channel.to === host) channel.silence();
  }

  /** Connects the process of a host to whatever is at the address. */
  connect(from: AnyHost, address: Address): Connection {
    const to = this.hostAt(address) ?? new Host(this, 'nobody', 0, address);
    const channel = new Channel<Service>(this, from, to, address);
    this.#channels.add(channel);
    return this.calls.open(channel);
  }

  /** Forgets a closed channel. */
  forget(channel: Channel<Service>): void {
    this.#channels.delete(channel);
  }

  /** Forgets the channels of a process that has exited. */
  forgetCaller(process: SimProcess): void {
    for (const channel of this.#channels) if (channel.caller === process) this.#channels.delete(channel);
  }

  /** Cuts the link from one host to another. Calls in progress between them break, or hang until they time out. */
  cut(from: AnyHost, to: AnyHost): void {
    const wire = this.wire(from, to);
    if (wire.isCut) return;
    wire.isCut = true;
    wire.cuts += 1;
    wire.drop(null);
    if (this.#random.below(2) === 0) return;
    for (const channel of this.#channels) {
      if (channel.uses(wire) && channel.break()) this.recorder.fault('connection-break');
    }
  }

  /** The bandwidth of the slowest link, in bytes per second; infinite if none is limited. */
  get slowest(): number {
    return Math.min(
      ...Array.from(this.#wires.values(), ({ pace }) => pace?.bytesPerSecond ?? Number.POSITIVE_INFINITY),
    );
  }

  /** Blackholes the host's current connections, or only those with `other`. New ones work. */
  silence(host: AnyHost, other = host): void {
    for (const channel of this.#channels) if (channel.touches(host) && channel.touches(other)) channel.silence();
  }

  /** Ends all network faults except slow links. Those get at least the bandwidth at which replicas must converge. */
  calm(): void {
    this.conditions = CALM;
    for (const wire of this.#wires.values()) {
      const { pace } = wire;
      if (pace !== null) wire.pace = { ...pace, bytesPerSecond: Math.max(pace.bytesPerSecond, SLOWEST) };
      wire.isCut = false;
      wire.cloggedUntil = wire.narrowed.until = 0;
    }
    for (const host of this.#hosts) host.mutedUntil = 0;
  }

  /** Returns the size of a message in bytes; 0 if nothing depends on it. */
  bytesOf(wire: Wire, call: string, what: 'request' | 'reply', message: unknown): number {
    if (wire.pace === null && !wire.isNarrowed && !this.countsBytes) return 0;
    return this.calls.bytesOf(call, what, message, this.countsBytes);
  }

  /** Sends a message of the channel over a wire. Returns false if it is lost. */
  send(wire: Wire, channel: object, bytes: number, onPacket: OnPacket, arrive: () => void): boolean {
    const { recorder } = this;
    recorder.messages += 1;
    if (wire.isCut) return this.#lose('cut');
    if (wire.isTooNarrowFor(bytes)) return this.#lose('narrow');
    recorder.bytes += bytes;
    if (this.#happens(this.conditions.loss)) return this.#lose('loss');
    if (wire.pace === null) {
      this.#deliver(wire, arrive);
    } else {
      recorder.fault('slow-link');
      wire.carry(channel, bytes, onPacket, () => this.#deliver(wire, arrive));
    }
    return true;
  }

  #deliver(wire: Wire, arrive: () => void): void {
    const { reordering, delayMs } = this.conditions;
    const { now } = this.scheduler;
    let at = now + delayMs[0] + this.#random.below(delayMs[1] - delayMs[0] + 1) + (wire.pace?.delayMs ?? 0);
    at += wire.latencyMs;
    if (delayMs[1] > CALM.delayMs[1]) this.recorder.fault('delay');
    if (this.#happens(reordering)) {
      this.recorder.fault('reordering');
      at += 1 + this.#random.below(LATE_MS_MAX);
    } else {
      at = Math.max(at, wire.lastArrival);
      wire.lastArrival = at;
    }
    if (at < wire.cloggedUntil) {
      this.recorder.fault('clog');
      at = wire.cloggedUntil;
    }
    this.scheduler.after(at - now, arrive);
  }

  /** Draws the delay of a duplicate of the message, in milliseconds; null if there is none. */
  copyAfter(): number | null {
    if (!this.#happens(this.conditions.duplication)) return null;
    this.recorder.fault('duplication');
    return this.#random.below(LATE_MS_MAX);
  }

  /** Draws after how many milliseconds the loss of a message breaks the connection; null: it does not. */
  breakAfter(): number | null {
    return this.#random.below(2) === 0 ? null : this.#random.below(1_000);
  }

  #lose(kind: string): false {
    this.recorder.fault(kind);
    return false;
  }

  #happens(chance: number): boolean {
    return chance > 0 && this.#random.below(1_000_000) < chance * 1_000_000;
  }

  /** Returns the link from one host to another. */
  wire(from: AnyHost, to: AnyHost): Wire {
    const name = from.number * 65_536 + to.number;
    let wire = this.#wires.get(name);
    if (wire === undefined) {
      wire = new Wire(this.scheduler);
      this.#wires.set(name, wire);
    }
    return wire;
  }
}

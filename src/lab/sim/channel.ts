import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { hashText } from '../../base/hash.js';
import { type Done, fail, type Outcome } from '../../base/outcome.js';
import type { AnyHost, Host, Served } from './host.js';
import { Line, type LineCall } from './line.js';
import type { SimProcess } from './process.js';
import type { Recorder } from './recorder.js';
import type { Scheduler } from './scheduler.js';
import type { OnPacket, Wire } from './wire.js';

/** The part of the network that a channel uses. `Network` documents the methods. */
interface Transport<Service> {
  readonly scheduler: Scheduler;
  readonly recorder: Recorder;
  readonly calls: {
    answer(service: Service, call: string, request: unknown, done: Done<never>): void;
    arriving?(service: Service): void;
    detailOf(answer: object): number;
  };
  numberOf(call: string): number;
  wire(from: AnyHost, to: AnyHost): Wire;
  bytesOf(wire: Wire, call: string, what: 'request' | 'reply', message: unknown): number;
  send(wire: Wire, channel: Channel<Service>, bytes: number, onPacket: OnPacket, arrive: () => void): boolean;
  copyAfter(): number | null;
  breakAfter(): number | null;
  forget(channel: Channel<Service>): void;
}

/** A request that is in flight or being served. */
interface Request<T> {
  readonly name: string;
  readonly message: unknown;
  readonly call: LineCall;
  readonly line: Line;
  /** Receives the reply; null for a duplicate, whose reply is ignored. */
  readonly settle: Done<T> | null;
}

/**
 * A caller's connection, which reconnects after it breaks: the simulated counterpart of `ReplicaConnection`. Every call
 * completes exactly once.
 */
export class Channel<Service> {
  /** The process that calls. */
  readonly caller: SimProcess;
  readonly to: Host<Service, unknown>;
  readonly #from: AnyHost;
  readonly #network: Transport<Service>;
  /** The address that the caller dials. */
  readonly #address: Address;
  readonly #outbound: Wire;
  readonly #inbound: Wire;
  readonly #open = new Set<(error: BaristaError) => void>();
  #line: Line;
  #closed = false;

  constructor(network: Transport<Service>, from: AnyHost, to: Host<Service, unknown>, address: Address) {
    this.#network = network;
    this.caller = from.process;
    this.#from = from;
    this.to = to;
    this.#address = address;
    this.#outbound = network.wire(from, to);
    this.#inbound = network.wire(to, from);
    this.#line = new Line(this.caller.steadyMs);
  }

  uses(wire: Wire): boolean {
    return wire === this.#outbound || wire === this.#inbound;
  }

  /** True if the host is at one of its ends. */
  touches(host: AnyHost): boolean {
    return host === this.#from || host === this.to;
  }

  /** Blackholes the current connection: it drops everything, and neither side notices. */
  silence(): void {
    this.#line.isSilent = true;
    this.#drop();
  }

  call<T>(name: string, message: unknown, timeoutMs: number, done: Done<T>): void {
    const { caller } = this;
    const line = this.#line;
    let answered = false;
    const settle = (outcome: Outcome<T>): void => {
      if (answered) return;
      answered = true;
      cancelTimer();
      this.#open.delete(abort);
      done(outcome);
    };
    const abort = (error: BaristaError): void => settle(fail(error));
    const bytes = this.#network.bytesOf(this.#outbound, name, 'request', message);
    const call: LineCall = { sentAt: caller.steadyMs, timeoutMs, bytes, isAlone: this.#open.size === 0 };
    const expire = (): void => {
      const leftMs = line.waitsUntil(call) - caller.steadyMs;
      if (leftMs > 0) {
        cancelTimer = caller.after(Math.ceil(leftMs), expire);
        return;
      }
      this.#open.delete(abort);
      if (line.timedOut(caller.steadyMs, call, this.#open.size === 0) && line === this.#line) this.break();
      abort(TIMEOUT);
    };
    let cancelTimer = caller.after(timeoutMs, expire);
    this.#open.add(abort);
    line.sent(call);
    // The answer never arrives before this method returns.
    if (this.#closed) return caller.soon(() => abort(CLOSED));
    if (!caller.isDead) this.#send({ name, message, call, line, settle });
  }

  /** Breaks the connection. The next call opens a new one. Returns true if calls were in progress. */
  break(): boolean {
    this.#drop();
    this.#line = new Line(this.caller.steadyMs);
    const open = [...this.#open];
    this.caller.run(() => {
      for (const abort of open) abort(BROKEN);
    });
    return open.length > 0;
  }

  close(): void {
    this.#closed = true;
    this.#network.forget(this);
    for (const abort of [...this.#open]) abort(CLOSED);
  }

  #drop(): void {
    this.#outbound.drop(this);
    this.#inbound.drop(this);
  }

  #send<T>(request: Request<T>): void {
    const { scheduler, recorder } = this.#network;
    const { line, call } = request;
    const from = this.#from;
    if (from.mutedUntil > scheduler.now) return recorder.fault('mute');
    const onPacket = (_bytes: number, isPartial: boolean): void => {
      // Progress reports travel over the same connection.
      if (!isPartial || line.isSilent || !line.arriving(this.caller.steadyMs)) return;
      const { endpoint } = this.to;
      if (endpoint !== null && !endpoint.process.isAsleep)
        endpoint.process.run(() => this.#network.calls.arriving?.(endpoint.service));
    };
    const isSent = this.#network.send(this.#outbound, this, call.bytes, onPacket, () => this.#arrive(request));
    if (!isSent) return this.#breakLater();
    // SQL is never duplicated: a client that retries knows it, and does not mistake one attempt's rejection for the
    // other's outcome.
    if (request.name === 'sql') return;
    const copyAfter = this.#network.copyAfter();
    if (copyAfter === null) return;
    from.copies += 1;
    scheduler.after(copyAfter, () => this.#arrive({ ...request, settle: null }));
    recorder.event(99, this.to.number, copyAfter);
  }

  #arrive<T>(request: Request<T>): void {
    const { to } = this;
    const { recorder, scheduler, calls } = this.#network;
    const { name, message, line } = request;
    const { endpoint } = to;
    const isShielded = to.isHidden || (to.isBehindNat && this.#from.endpoint !== null);
    if (isShielded || to.address.host !== this.#address.host) return recorder.fault('out-of-reach');
    if (line.isSilent || endpoint?.process.isAsleep === true) return recorder.fault('silence');
    recorder.event(this.#network.numberOf(name), to.number, this.#from.number);
    if (endpoint === null || endpoint.process.isDead) {
      if (to.isOn) this.#answer<T>(request, fail(REFUSED));
      return;
    }
    const { process, service, calls: open } = endpoint;
    const served: Served = { name, since: scheduler.now, lost: () => this.#answer<T>(request, fail(BROKEN)) };
    open.add(served);
    process.run(() =>
      calls.answer(service, name, message, (outcome) => {
        if (process.isDead) return;
        if (!open.delete(served)) recorder.failed(`${to.name} answered a ${name} twice`);
        this.#answer(request, outcome);
      }),
    );
  }

  #answer<T>({ name, call, line, settle }: Request<T>, outcome: Outcome<T>): void {
    if (settle === null) return;
    const { caller, to } = this;
    const { recorder, scheduler } = this.#network;
    if (to.mutedUntil > scheduler.now) return recorder.fault('mute');
    if (line.isSilent) return recorder.fault('silence');
    const hasPace = this.#inbound.pace !== null;
    const bytes = this.#network.bytesOf(this.#inbound, name, 'reply', outcome.ok ? outcome.value : undefined);
    const onPacket = (packetBytes: number, isPartial: boolean): void =>
      line.received(caller.steadyMs, packetBytes, isPartial);
    const isSent = this.#network.send(this.#inbound, this, bytes, onPacket, () => {
      if (line.isSilent) return recorder.fault('silence');
      if (!hasPace) line.received(caller.steadyMs, 0, false);
      line.answered(caller.steadyMs, call);
      recorder.event(this.#network.numberOf(name) + 1, this.#from.number, this.#detailOf(outcome));
      caller.run(() => settle(outcome));
    });
    if (isSent) return;
    // TCP delivers nothing behind a segment that never passes, so no report of an upload extends the wait for this reply.
    if (this.#inbound.isTooNarrowFor(bytes)) line.isSilent = true;
    this.#breakLater();
  }

  #breakLater(): void {
    const after = this.#network.breakAfter();
    if (after !== null) this.#network.scheduler.after(after, () => this.break());
  }

  /** Returns a number that distinguishes an answer from others in the hash of a run. */
  #detailOf(outcome: Outcome<unknown>): number {
    if (!outcome.ok) return hashText(outcome.error.code);
    const { value } = outcome;
    return typeof value === 'object' && value !== null ? this.#network.calls.detailOf(value) : 1;
  }
}

const TIMEOUT = new BaristaError('ERR_TIMEOUT', 'no answer in time');
const CLOSED = new BaristaError('ERR_CLOSED', 'the connection was closed');
const BROKEN = new BaristaError('ERR_CONN', 'the connection broke');
const REFUSED = new BaristaError('ERR_CONN', 'nobody listens there', {
  cause: Object.assign(new Error('connection refused'), { code: 'ECONNREFUSED' }),
});

import type { Socket } from 'node:net';
import { type Address, nameAddress } from '../base/address.js';
import { BaristaError, toBaristaError } from '../base/errors.js';
import { type Done, fail, type Outcome } from '../base/outcome.js';
import { RingMap } from '../base/ring-map.js';
import type { GroupCallName } from '../group/host/calls.js';
import { Caller, type CallName } from '../kv/core/calls.js';
import type { KvOperation } from '../kv/machine/kv.js';
import { type DialOptions, dial } from '../net/dial.js';
import { FieldError, malformed } from '../net/field-error.js';
import { FrameSplitter, Outbound, Patience } from '../net/frames.js';
import {
  BATCH_BYTES_MAX,
  CALLS_IN_FLIGHT_MAX,
  FRAME_BYTES_MAX,
  LARGE_REQUEST_BYTES_MIN,
  QUICK_ANSWER_MS_MAX,
  SILENT_MS_MIN,
  SILENT_TIMEOUTS_MAX,
  STALL_MS_MAX,
  UNSENT_REQUESTS_BYTES_MAX,
} from '../net/limits.js';
import type { SecureDialer } from '../net/secure-dialer.js';
import { BinaryReader, BinaryWriter, HAS_DELTAS, MessageHeader, MessageType, TELLS_ARRIVAL } from '../net/thrift.js';
import { Deltas } from './deltas.js';
import { applicationException } from './failure-codec.js';
import { type Method, methodOf } from './services.js';

const NO_NAME = new Uint8Array();
/** How long a server may take to answer a token. */
const AUTHENTICATION_MS = 30_000;

export interface ReplicaConnectionOptions {
  readonly address: Address;
  /** The name of the replica in messages; absent: its address. */
  readonly name?: string;
  /** Secures the connection with TLS; absent: plain TCP. */
  readonly secure?: SecureDialer | undefined;
  /** The id that the certificate of the replica must name; absent: any. */
  readonly expects?: string | undefined;
  /** As in `DialOptions`. */
  readonly isBudgeted?: boolean | undefined;
  /** The limits; limits.ts explains them and has their defaults. */
  readonly frameBytesMax?: number;
  readonly callsInFlightMax?: number;
  readonly stallMsMax?: number;
}

/**
 * The connection of a peer, client or operator to a replica: one TCP connection, made at the first call, and again at
 * the next call after it was lost. Any number of calls share it. Each call answers once, and never before its method
 * returns. The `timeoutMs` of a call limits the silence, not the time that a large message takes (`Patience`). A
 * connection that went silent is replaced by a new one. A call that was sent and lost may have taken effect, so a write
 * must be retried under the same client time.
 */
export class ReplicaConnection extends Caller<KvOperation, Uint8Array> {
  readonly #address: Address;
  readonly #name: string;
  readonly #security: Pick<ReplicaConnectionOptions, 'secure' | 'expects' | 'isBudgeted'>;
  readonly #frameBytesMax: number;
  readonly #callsInFlightMax: number;
  readonly #stallMsMax: number;
  readonly #header = new MessageHeader();
  readonly #pending: PendingCalls;
  #socket: ClientSocket | null = null;
  #closed = false;
  /** The id of the last call on this socket. Ids start at 1 on each socket. */
  #sequenceId = 0;
  #idsWrapped = false;
  #silentTimeouts = 0;
  #patience: Patience;
  /**
   * The number of bytes of the current request that the server reported as arrived, and the number of sent bytes that
   * it has not reported.
   */
  readonly #arrival = { told: 0, untold: 0 };
  /** The number of bytes that were sent and received over all its sockets. */
  readonly traffic = { sent: 0, received: 0 };
  /** True if the server reports the arrival of large requests. */
  #isTold = false;
  /** The number and the size of the large requests that are not answered. */
  readonly #large = { calls: 0, bytes: 0 };

  constructor(options: ReplicaConnectionOptions) {
    super();
    const { address, name, secure, expects, frameBytesMax, callsInFlightMax, stallMsMax } = options;
    this.#address = address;
    this.#name = name ?? nameAddress(address);
    this.#security = { secure, expects, isBudgeted: options.isBudgeted };
    this.#frameBytesMax = frameBytesMax ?? FRAME_BYTES_MAX;
    this.#callsInFlightMax = callsInFlightMax ?? CALLS_IN_FLIGHT_MAX;
    this.#stallMsMax = stallMsMax ?? STALL_MS_MAX;
    this.#patience = new Patience(performance.now(), this.#stallMsMax);
    this.#pending = new PendingCalls(
      (call) => this.#patience.waitsUntil(call, this.#large.bytes, this.#isTold),
      (calls) => this.#giveUp(calls),
    );
  }

  close(): void {
    this.#closed = true;
    this.#drop(this.#closedError());
  }

  call(name: CallName | GroupCallName, request: unknown, timeoutMs: number, done: Done<never>): void {
    // A call with a budget may wait at the replica for something to happen.
    const isHeld = ((request as { readonly budgetMs?: number } | undefined)?.budgetMs ?? 0) > 0;
    let error: BaristaError | null;
    if (this.#closed) error = this.#closedError();
    else if (this.#pending.size >= this.#callsInFlightMax) error = this.#overloaded('calls');
    else error = this.#send(methodOf(name, request), request, timeoutMs, isHeld, done as Done<unknown>);
    // The answer comes after this method has returned, so that a caller that tries again at once does not recurse.
    if (error !== null) process.nextTick(done, fail(error));
  }

  /** Sends a call. If it cannot be sent, returns the error, and nothing of the call stays. */
  #send(
    method: Method<unknown, unknown>,
    request: unknown,
    timeoutMs: number,
    isHeld: boolean,
    done: Done<unknown>,
  ): BaristaError | null {
    const socket = this.#socket ?? this.#connect();
    const { outbound } = socket;
    if (outbound.unsentBytes > UNSENT_REQUESTS_BYTES_MAX) return this.#overloaded('bytes');
    const { writer } = outbound;
    const sequenceId = this.#nextSequenceId();
    const before = writer.length;
    try {
      writer.begin(outbound.isQuick ? method.quickCallHead : method.callHead, sequenceId);
      if (method.usesDeltas) socket.deltas.write(writer, method.arguments, request);
      else {
        method.arguments.write(writer, request);
        writer.end();
      }
    } catch (thrown) {
      writer.abandon();
      return thrown instanceof FieldError ? thrown.toBaristaError(method.name) : toBaristaError(thrown);
    }
    const bytes = writer.length - before;
    this.#arrival.untold += bytes;
    this.traffic.sent += bytes;
    if (bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(1, bytes);
    const isAlone = this.#pending.size === this.#pending.held;
    const sentAt = performance.now();
    const deadline = sentAt + timeoutMs;
    this.#pending.add(sequenceId, { method, done, timeoutMs, isHeld, isAlone, bytes, sentAt, deadline });
    socket.flushSoon();
    return null;
  }

  #connect(): ClientSocket {
    const events: ClientSocketEvents = {
      onReached: () => this.#patience.connected(performance.now()),
      onConnected: () => this.#patience.connected(performance.now()),
      onBytes: (bytes, isPartial) => {
        this.traffic.received += bytes;
        this.#patience.received(performance.now(), bytes, isPartial);
      },
      onFrame: (reader) => this.#receive(reader),
      onLost: (error) => this.#drop(error),
    };
    const socket = new ClientSocket(this.#address, this.#frameBytesMax, events, this.#security);
    this.#socket = socket;
    this.#sequenceId = 0;
    this.#idsWrapped = false;
    this.#silentTimeouts = 0;
    this.#patience = new Patience(performance.now(), this.#stallMsMax);
    this.#arrival.told = 0;
    this.#arrival.untold = 0;
    this.#large.calls = 0;
    this.#large.bytes = 0;
    const { secure } = this.#security;
    if (secure?.token !== undefined) this.#authenticate(secure.token);
    return socket;
  }

  /** Says who calls, before the first call. The calls after it need not wait for the answer. */
  #authenticate(token: string): void {
    this.#send(methodOf('authenticate', undefined), { token }, AUTHENTICATION_MS, false, (outcome) => {
      if (!outcome.ok && outcome.error.code === 'ERR_DENIED') this.#drop(outcome.error);
    });
  }

  /** Ends the socket, if there is one, and answers every call in flight with `error`. */
  #drop(error: BaristaError): void {
    this.#socket?.destroy();
    this.#socket = null;
    this.#pending.failAll(error);
  }

  #receive(reader: BinaryReader): void {
    this.#silentTimeouts = 0;
    const header = this.#header;
    let call: PendingCall | undefined;
    let outcome: Outcome<unknown>;
    try {
      header.read(reader);
      // Later deltas build on these, even if the call has timed out.
      if ((header.flags & HAS_DELTAS) !== 0) this.#socket?.deltas.read(reader);
      if (header.type === MessageType.oneway) {
        if (!header.isNamed(reader, NO_NAME)) throw malformed('a oneway message with a name');
        return this.#arriving(header.sequenceId);
      }
      call = this.#pending.take(header.sequenceId);
      if (call !== undefined) this.#learn(call);
      if (call === undefined && this.#wasIssued(header.sequenceId)) return; // It came after its call timed out.
      if (header.type === MessageType.exception) outcome = fail(applicationException.read(reader));
      else if (header.type !== MessageType.reply) throw malformed(`a message of type ${header.type}`);
      else if (call === undefined) throw malformed(`the reply to call ${header.sequenceId}, which was not made`);
      else if (!header.isNamed(reader, call.method.replyName)) throw malformed('the reply to another method');
      else {
        outcome = call.method.result.read(reader);
        if (reader.remaining > 0) throw malformed(`${reader.remaining} bytes after the end of the reply`);
      }
    } catch (thrown) {
      if (!(thrown instanceof FieldError)) throw thrown;
      const error = thrown.toBaristaError(`reply of ${this.#name}`, 'ERR_PROTOCOL');
      this.#drop(error);
      call?.done(fail(error));
      return;
    }
    // Before it ends the connection, the replica says why.
    if (!outcome.ok && (call === undefined || (header.type === MessageType.exception && isFinal(outcome.error)))) {
      this.#drop(outcome.error);
    }
    call?.done(outcome);
  }

  /**
   * Handles the server's report of how many bytes of a request have arrived. Reports beyond the bytes that were sent
   * are ignored.
   */
  #arriving(told: number): void {
    const { told: before, untold } = this.#arrival;
    const bytes = Math.min(told > before ? told - before : told, untold);
    if (bytes <= 0) return;
    this.#arrival.told = told;
    this.#arrival.untold -= bytes;
    this.#patience.sending(performance.now(), bytes);
  }

  #nextSequenceId(): number {
    this.#idsWrapped ||= this.#sequenceId === 0x7fff_ffff;
    this.#sequenceId = this.#sequenceId === 0x7fff_ffff ? 1 : this.#sequenceId + 1;
    return this.#sequenceId;
  }

  #wasIssued(sequenceId: number): boolean {
    return sequenceId > 0 && (this.#idsWrapped || sequenceId <= this.#sequenceId);
  }

  /** Learns from an answer about the connection: its delay, and whether the server reports arrivals. */
  #learn(call: PendingCall): void {
    this.#isTold = (this.#header.flags & TELLS_ARRIVAL) !== 0;
    if (call.bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(-1, -call.bytes);
    else if (!call.isHeld) {
      const now = performance.now();
      this.#patience.answered(now, call.sentAt, call.isAlone);
      if (now - call.sentAt <= QUICK_ANSWER_MS_MAX) this.#socket?.outbound.speedUp();
    }
  }

  #countLarge(calls: number, bytes: number): void {
    this.#large.calls += calls;
    this.#large.bytes += bytes;
    if (this.#large.calls === 0) this.#patience.sent();
  }

  #giveUp(calls: readonly PendingCall[]): void {
    for (const { bytes } of calls) if (bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(-1, -bytes);
    this.#silentTimeouts += calls.length;
    const now = performance.now();
    const silentMs = Math.max(...calls.map((call) => this.#patience.silentMs(now, call)));
    const isLost = silentMs >= SILENT_MS_MIN;
    if (isLost || this.#isUseless()) {
      const message = `the connection to ${this.#name} was given up: nothing was heard for ${Math.round(silentMs)} ms`;
      this.#drop(new BaristaError('ERR_CONN', message));
    }
    for (const call of calls) {
      const message = `${this.#name} did not answer ${call.method.name} within ${call.timeoutMs} ms`;
      call.done(fail(new BaristaError('ERR_TIMEOUT', message)));
    }
  }

  /**
   * True if the connection carries no call, and either was never made or has timed out too often. So even calls with
   * short timeouts replace a silent connection in the end.
   */
  #isUseless(): boolean {
    if (this.#socket === null || this.#pending.size > 0) return false;
    return !this.#socket.isConnected || this.#silentTimeouts >= SILENT_TIMEOUTS_MAX;
  }

  #overloaded(what: 'calls' | 'bytes'): BaristaError {
    const message = `too many ${what} wait for ${this.#name}`;
    return new BaristaError('ERR_OVERLOADED', message);
  }

  #closedError(): BaristaError {
    return new BaristaError('ERR_CLOSED', `the connection to ${this.#name} was closed`);
  }
}

/** True for an exception after which the replica cannot find the beginning of the next message. */
function isFinal({ code }: BaristaError): boolean {
  return code === 'ERR_PROTOCOL' || code === 'ERR_FRAME_TOO_LARGE' || code === 'ERR_TLS';
}

const READ_BUFFER_BYTES = 64 * 1024;

interface ClientSocketEvents {
  /** Reports that TCP has connected. A handshake may follow before `onConnected`. */
  onReached(): void;
  onConnected(): void;
  /**
   * Reports the arrival of bytes, after `onFrame` was called. `isPartial` is true if they end in the middle of a frame.
   */
  onBytes(bytes: number, isPartial: boolean): void;
  /** Reports a whole frame. The reader is valid until this returns. */
  onFrame(reader: BinaryReader): void;
  /** Reports that the connection was refused or lost, at most once, and never after `destroy`. */
  onLost(error: BaristaError): void;
}

/** A TCP connection to a server, from the attempt to connect to its end. It sends and receives frames. */
class ClientSocket {
  readonly #address: Address;
  readonly #events: ClientSocketEvents;
  readonly #splitter: FrameSplitter;
  readonly #reader = new BinaryReader();
  readonly outbound: Outbound;
  readonly deltas = new Deltas('client');
  readonly #cancelDial: () => void;
  /** The socket; null until it is connected. */
  #socket: Socket | null = null;
  #over = false;
  #receiving = false;
  #flushScheduled = false;

  constructor(
    address: Address,
    frameBytesMax: number,
    events: ClientSocketEvents,
    security: Pick<DialOptions, 'secure' | 'expects' | 'isBudgeted'> = {},
  ) {
    this.#address = address;
    this.#events = events;
    this.#splitter = new FrameSplitter(frameBytesMax);
    this.outbound = new Outbound(null, new BinaryWriter(frameBytesMax));
    this.#cancelDial = dial(
      address,
      (outcome) => {
        if (outcome.ok) this.#connected(outcome.value);
        else this.#lose(outcome.error);
      },
      {
        ...security,
        onReached: () => events.onReached(),
        // All data is read into one buffer. Replies copy what they keep.
        onread: () => ({
          buffer: Buffer.allocUnsafeSlow(READ_BUFFER_BYTES),
          callback: (length, buffer) => {
            this.#receive(buffer as Buffer, length);
            return true;
          },
        }),
      },
    );
  }

  #connected(socket: Socket): void {
    this.#socket = socket;
    let cause: Error | undefined;
    socket.on('error', (error) => {
      cause = error;
    });
    socket.on('end', () => this.#lose(this.#lost(undefined)));
    socket.on('close', () => this.#lose(this.#lost(cause)));
    this.#events.onConnected();
    this.outbound.connected(socket);
  }

  get isConnected(): boolean {
    return this.#socket !== null;
  }

  /** Sends the data of the writer, together with everything that is written in this turn of the event loop. */
  flushSoon(): void {
    if (!this.isConnected || this.#flushScheduled) return;
    // A receiver of frames may answer them with new calls. These are sent after the last frame.
    if (this.outbound.writer.length > BATCH_BYTES_MAX) this.outbound.flush();
    if (this.#receiving) return;
    this.#flushScheduled = true;
    process.nextTick(() => {
      this.#flushScheduled = false;
      this.outbound.flush();
    });
  }

  destroy(): void {
    this.#over = true;
    this.#cancelDial();
    this.#socket?.destroy();
  }

  #receive(bytes: Buffer, length: number): void {
    if (this.#over) return;
    this.#receiving = true;
    try {
      this.#splitter.push(bytes, length);
      while (this.#nextFrame()) this.#events.onFrame(this.#reader);
      if (!this.#over) this.#events.onBytes(length, this.#splitter.hasPartialFrame);
    } finally {
      this.#receiving = false;
    }
    this.outbound.flush();
  }

  #nextFrame(): boolean {
    if (this.#over) return false;
    try {
      return this.#splitter.next(this.#reader);
    } catch (thrown) {
      if (!(thrown instanceof BaristaError)) throw thrown;
      this.#lose(thrown);
      return false;
    }
  }

  #lose(error: BaristaError): void {
    if (this.#over) return;
    this.destroy();
    this.#events.onLost(error);
  }

  #lost(cause: Error | undefined): BaristaError {
    const what = `the connection to ${nameAddress(this.#address)} was lost`;
    return new BaristaError('ERR_CONN', cause === undefined ? what : `${what}: ${cause.message}`, { cause });
  }
}

/** A call that waits for its reply. Its times are on the clock of `performance.now()`. */
interface PendingCall {
  readonly method: Method<unknown, unknown>;
  readonly done: Done<unknown>;
  /** How long the connection may be silent before the call is given up. */
  readonly timeoutMs: number;
  /** True if the replica may hold the answer back. */
  readonly isHeld: boolean;
  /** True if only held calls were under way. */
  readonly isAlone: boolean;
  readonly bytes: number;
  readonly sentAt: number;
  /** When to check whether the call has waited too long. */
  deadline: number;
}

/**
 * The calls in flight on one connection, by sequence id. One timer serves them all. It is set to the earliest deadline
 * and not changed when calls are answered, so calls that are answered in time never touch it. At its deadline a call is
 * given up, unless it may wait longer by then.
 */
class PendingCalls {
  readonly #calls = new RingMap<PendingCall>();
  readonly #waitsUntil: (call: PendingCall) => number;
  readonly #onTimeouts: (calls: readonly PendingCall[]) => void;
  #timer: NodeJS.Timeout | null = null;
  #timerAt = Number.POSITIVE_INFINITY;
  /** The number of calls whose answers the replica may hold back. They do not delay other calls. */
  held = 0;

  constructor(waitsUntil: (call: PendingCall) => number, onTimeouts: (calls: readonly PendingCall[]) => void) {
    this.#waitsUntil = waitsUntil;
    this.#onTimeouts = onTimeouts;
  }

  get size(): number {
    return this.#calls.size;
  }

  add(sequenceId: number, call: PendingCall): void {
    this.#calls.add(sequenceId, call);
    if (call.isHeld) this.held++;
    if (call.deadline < this.#timerAt) this.#arm(call.deadline);
  }

  take(sequenceId: number): PendingCall | undefined {
    const call = this.#calls.take(sequenceId);
    if (call?.isHeld === true) this.held--;
    return call;
  }

  failAll(error: BaristaError): void {
    const calls = this.#calls.entries();
    this.#calls.clear();
    this.held = 0;
    this.#disarm();
    for (const [, call] of calls) call.done(fail(error));
  }

  #arm(deadline: number): void {
    this.#disarm();
    this.#timerAt = deadline;
    const delayMs = Math.min(Math.ceil(deadline - performance.now()), 0x7fff_ffff);
    // The timer does not keep the process alive, since the socket does while a call waits. After a pause of the
    // process, answers that arrived meanwhile are read before any call is given up.
    this.#timer = setTimeout(() => setImmediate(() => this.#expire()), Math.max(delayMs, 1)).unref();
  }

  #disarm(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    this.#timerAt = Number.POSITIVE_INFINITY;
  }

  #expire(): void {
    this.#disarm();
    if (this.#calls.size === 0) return;
    const now = performance.now();
    const expired: PendingCall[] = [];
    let earliest = Number.POSITIVE_INFINITY;
    for (const [sequenceId, call] of this.#calls.entries()) {
      if (call.deadline <= now) call.deadline = this.#waitsUntil(call);
      if (call.deadline <= now) {
        this.take(sequenceId);
        expired.push(call);
      } else if (call.deadline < earliest) earliest = call.deadline;
    }
    if (earliest < Number.POSITIVE_INFINITY) this.#arm(earliest);
    if (expired.length > 0) this.#onTimeouts(expired);
  }
}

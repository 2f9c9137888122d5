import type { Socket } from 'node:net';
import { type Address, formatAddress } from '../base/address.js';
import { BaristaError, toBaristaError } from '../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../base/outcome.js';
import { RingMap } from '../base/ring-map.js';
import type { Identity } from '../kv/core/messages/admin.js';
import { Caller } from '../kv/core/messages/calls.js';
import type { PullRequest } from '../kv/core/messages/messages.js';
import type { KvOperation } from '../kv/machine/kv.js';
import { type CompressReplies, compressesFor } from '../net/compression.js';
import { type DialOptions, dial } from '../net/dial.js';
import { FieldError, malformed } from '../net/field-error.js';
import { FrameHistory } from '../net/frame-history.js';
import { AdaptiveTimeout, FrameSplitter, Outbound } from '../net/frames.js';
import {
  BATCH_BYTES_MAX,
  CALLS_IN_FLIGHT_MAX,
  EARLY_FLUSH_FRAMES,
  FRAME_BYTES_MAX,
  LARGE_REQUEST_BYTES_MIN,
  QUICK_REPLY_MS_MAX,
  SILENT_MS_MIN,
  SILENT_TIMEOUTS_MAX,
  STALL_MS_MAX,
  UNSENT_REQUESTS_BYTES_MAX,
} from '../net/limits.js';
import type { SecureDialer } from '../net/secure-dialer.js';
import {
  ASKS_FOR_PACKED,
  BinaryReader,
  BinaryWriter,
  HAS_DELTAS,
  MessageHeader,
  MessageType,
  REPORTS_PROGRESS,
} from '../net/thrift.js';
import type { TrafficMeter } from '../net/traffic-meter.js';
import type { Codec } from './codec.js';
import { Deltas } from './deltas.js';
import { applicationException } from './failure-codec.js';
import { type Method, methodOf, type ServedCallName } from './services.js';

const NO_NAME = new Uint8Array();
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
  /** Overrides for the defaults in limits.ts. */
  readonly frameBytesMax?: number;
  readonly callsInFlightMax?: number;
  readonly stallMsMax?: number;
  /** When to compress the batches of a push or a bundle. */
  readonly compressImports?: CompressReplies;
  readonly meter?: TrafficMeter | undefined;
}

/**
 * A connection from a peer, client or operator to a replica. It connects at the first call, reconnects at the next call
 * after a loss, and multiplexes any number of calls. Each call completes exactly once, and asynchronously. A call's
 * `timeoutMs` limits inactivity, not the transfer time of a large message (`AdaptiveTimeout`). An inactive connection is
 * replaced. A call that was sent and lost may have taken effect, so a write must be retried with the same client time.
 */
export class ReplicaConnection extends Caller<KvOperation, Uint8Array> {
  readonly #address: Address;
  readonly #name: string;
  readonly #security: Pick<ReplicaConnectionOptions, 'secure' | 'expects' | 'isBudgeted'>;
  readonly #frameBytesMax: number;
  readonly #callsInFlightMax: number;
  readonly #stallMsMax: number;
  readonly #compressImports: CompressReplies | undefined;
  readonly #meter: TrafficMeter | undefined;
  readonly #header = new MessageHeader();
  readonly #pending: PendingCalls;
  #socket: ClientSocket | null = null;
  /** The replica behind the socket, or the callers of `identify` that wait for it; null if nobody has asked. */
  #identity: Identity | Done<Identity>[] | null = null;
  #closed = false;
  /** The id of the last call on this socket. Ids start at 1 on each socket. */
  #sequenceId = 0;
  #idsWrapped = false;
  #silentTimeouts = 0;
  #timeout: AdaptiveTimeout;
  /** The bytes of the current request that the server has reported as received, and the sent bytes not yet reported. */
  readonly #arrival = { reported: 0, unreported: 0 };
  /** The bytes sent and received, summed over reconnects. */
  readonly traffic = { sent: 0, received: 0 };
  /** True if the server sends progress reports for large requests. */
  #reportsProgress = false;
  /** The number and total size of the large requests in flight. */
  readonly #large = { calls: 0, bytes: 0 };

  constructor(options: ReplicaConnectionOptions) {
    super();
    const { address, name, secure, expects, frameBytesMax, callsInFlightMax, stallMsMax } = options;
    this.#address = address;
    this.#name = name ?? formatAddress(address);
    this.#security = { secure, expects, isBudgeted: options.isBudgeted };
    this.#frameBytesMax = frameBytesMax ?? FRAME_BYTES_MAX;
    this.#callsInFlightMax = callsInFlightMax ?? CALLS_IN_FLIGHT_MAX;
    this.#stallMsMax = stallMsMax ?? STALL_MS_MAX;
    this.#compressImports = options.compressImports;
    this.#meter = options.meter;
    this.#timeout = new AdaptiveTimeout(performance.now(), this.#stallMsMax);
    this.#pending = new PendingCalls(
      (call) => this.#timeout.deadlineOf(call, this.#large.bytes, this.#reportsProgress),
      (calls) => this.#timeOut(calls),
    );
  }

  close(): void {
    this.#closed = true;
    this.#drop(this.#closedError());
  }

  /**
   * Reports the replica at the other end. A call that `done` makes uses the same socket, and so reaches that replica.
   * This costs one request per socket; afterwards `done` is called synchronously. Callers are answered in order.
   */
  identify(timeoutMs: number, done: Done<Identity>): void {
    const known = this.#identity;
    if (Array.isArray(known)) return void known.push(done);
    if (known !== null) return done(succeed(known));
    const waiting = [done];
    this.#identity = waiting;
    this.status(timeoutMs, (status) => {
      const outcome = status.ok ? succeed({ origin: status.value.origin, terms: status.value.terms }) : status;
      if (this.#identity === waiting) this.#identity = outcome.ok ? outcome.value : null;
      for (const caller of waiting) caller(outcome);
    });
  }

  call(name: ServedCallName, request: unknown, timeoutMs: number, done: Done<never>): void {
    // A call with a budget is a long poll: the replica may hold it until an event occurs.
    const isLongPoll = ((request as { readonly budgetMs?: number } | undefined)?.budgetMs ?? 0) > 0;
    const { secure, expects } = this.#security;
    let error = this.#closed ? this.#closedError() : (secure?.refusalOf(expects) ?? null);
    if (this.#pending.size >= this.#callsInFlightMax) error ??= this.#overloaded('calls');
    error ??= this.#send(methodOf(name, request), request, timeoutMs, isLongPoll, done as Done<unknown>);
    // Fail asynchronously, so that a caller that retries immediately does not recurse.
    if (error !== null) process.nextTick(done, fail(error));
  }

  /** Sends a call. On failure, returns the error and leaves no state behind. */
  #send(
    method: Method<unknown, unknown>,
    request: unknown,
    timeoutMs: number,
    isLongPoll: boolean,
    done: Done<unknown>,
  ): BaristaError | null {
    const socket = this.#socket ?? this.#connect();
    const { outbound } = socket;
    if (outbound.unsentBytes > UNSENT_REQUESTS_BYTES_MAX) return this.#overloaded('bytes');
    const { writer } = outbound;
    const sequenceId = this.#nextSequenceId();
    const before = writer.length;
    // Every release reads compressed batches.
    writer.deflates = method.name === 'importBatch' && compressesFor(socket.remoteAddress, this.#compressImports);
    writer.asksForDeflate = !socket.isNear || method.name !== 'pull' || continuesTransfer(request as PullRequest);
    try {
      writer.begin(outbound.isQuick ? method.quickCallHead : method.callHead, sequenceId);
      if (method.usesDeltas) socket.writeOfLink(method.arguments, request);
      else {
        method.arguments.write(writer, request);
        writer.end();
      }
    } catch (thrown) {
      writer.abandon();
      return thrown instanceof FieldError ? thrown.toBaristaError(method.name) : toBaristaError(thrown);
    }
    const bytes = writer.length - before;
    this.#arrival.unreported += bytes;
    this.traffic.sent += bytes;
    if (bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(1, bytes);
    const isAlone = this.#pending.size === this.#pending.held;
    const sentAt = performance.now();
    const deadline = sentAt + timeoutMs;
    const isOfLink = method.name === 'pull' || method.name === 'news';
    this.#pending.add(sequenceId, { method, done, timeoutMs, isOfLink, isLongPoll, isAlone, bytes, sentAt, deadline });
    socket.flushSoon();
    return null;
  }

  #connect(): ClientSocket {
    let countTraffic: (() => void) | undefined;
    const events: ClientSocketEvents = {
      onReached: () => this.#timeout.connected(performance.now()),
      onConnected: (connected) => {
        countTraffic = this.#meter?.watch(connected);
        this.#timeout.connected(performance.now());
      },
      onClosing: () => countTraffic?.(),
      onBytes: (bytes, isPartial) => {
        countTraffic?.();
        this.traffic.received += bytes;
        this.#timeout.received(performance.now(), bytes, isPartial);
      },
      onFrame: (reader) => this.#receive(reader),
      onLost: (error) => this.#drop(error),
    };
    const socket = new ClientSocket(this.#address, this.#frameBytesMax, events, this.#security);
    this.#socket = socket;
    this.#sequenceId = 0;
    this.#idsWrapped = false;
    this.#silentTimeouts = 0;
    this.#timeout = new AdaptiveTimeout(performance.now(), this.#stallMsMax);
    this.#arrival.reported = 0;
    this.#arrival.unreported = 0;
    this.#large.calls = 0;
    this.#large.bytes = 0;
    const { secure } = this.#security;
    if (secure?.token !== undefined) this.#authenticate(secure.token);
    return socket;
  }

  /** Sends the token before the first call. Later calls are pipelined behind it. */
  #authenticate(token: string): void {
    this.#send(methodOf('authenticate', undefined), { token }, AUTHENTICATION_MS, false, (outcome) => {
      if (!outcome.ok && outcome.error.code === 'ERR_DENIED') this.#drop(outcome.error);
    });
  }

  /** Closes the socket, if any, and fails every call in flight with `error`. */
  #drop(error: BaristaError): void {
    this.#socket?.destroy();
    this.#socket = null;
    this.#identity = null;
    this.#pending.failAll(error);
  }

  #receive(reader: BinaryReader): void {
    this.#silentTimeouts = 0;
    const header = this.#header;
    let call: PendingCall | undefined;
    let outcome: Outcome<unknown>;
    try {
      this.#socket?.unpack(reader);
      header.read(reader);
      // Later deltas build on these, even if the call has timed out.
      if ((header.flags & HAS_DELTAS) !== 0) this.#socket?.deltas.read(reader);
      if (header.type === MessageType.oneway) {
        if (!header.isNamed(reader, NO_NAME)) throw malformed('unexpected named oneway message');
        return this.#onProgress(header.sequenceId);
      }
      call = this.#pending.take(header.sequenceId);
      if (call !== undefined) this.#learn(call);
      if (call === undefined && this.#wasIssued(header.sequenceId)) return; // Its call has timed out.
      if (header.type === MessageType.exception) outcome = fail(applicationException.read(reader));
      else if (header.type !== MessageType.reply) throw malformed(`unexpected message type ${header.type}`);
      else if (call === undefined) throw malformed(`reply to unknown call ${header.sequenceId}`);
      else if (!header.isNamed(reader, call.method.replyName)) throw malformed('reply for a different method');
      else {
        outcome = call.method.result.read(reader);
        if (reader.remaining > 0) throw malformed(`${reader.remaining} bytes after the end of the reply`);
      }
    } catch (thrown) {
      if (!(thrown instanceof FieldError)) throw thrown;
      const error = thrown.toBaristaError(`reply from ${this.#name}`, 'ERR_PROTOCOL');
      this.#drop(error);
      call?.done(fail(error));
      return;
    }
    // The replica sends the reason before it closes the connection.
    if (!outcome.ok && (call === undefined || (header.type === MessageType.exception && isFinal(outcome.error)))) {
      this.#drop(outcome.error);
    }
    call?.done(outcome);
  }

  /** Handles the server's progress report for a request. Reports beyond the bytes sent are ignored. */
  #onProgress(reported: number): void {
    const { reported: before, unreported } = this.#arrival;
    const bytes = Math.min(reported > before ? reported - before : reported, unreported);
    if (bytes <= 0) return;
    this.#arrival.reported = reported;
    this.#arrival.unreported -= bytes;
    this.#timeout.sending(performance.now(), bytes);
  }

  #nextSequenceId(): number {
    this.#idsWrapped ||= this.#sequenceId === 0x7fff_ffff;
    this.#sequenceId = this.#sequenceId === 0x7fff_ffff ? 1 : this.#sequenceId + 1;
    return this.#sequenceId;
  }

  #wasIssued(sequenceId: number): boolean {
    return sequenceId > 0 && (this.#idsWrapped || sequenceId <= this.#sequenceId);
  }

  /** Updates the connection's round-trip time, and whether the server reports progress. */
  #learn(call: PendingCall): void {
    this.#reportsProgress = (this.#header.flags & REPORTS_PROGRESS) !== 0;
    if (call.method.name === 'importBatch') this.#timeout.pushed(performance.now());
    if (call.bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(-1, -call.bytes);
    else if (!call.isLongPoll) {
      const now = performance.now();
      this.#timeout.answered(now, call.sentAt, call.isAlone);
      if (now - call.sentAt <= QUICK_REPLY_MS_MAX) this.#socket?.noteQuickReply();
    }
  }

  #countLarge(calls: number, bytes: number): void {
    this.#large.calls += calls;
    this.#large.bytes += bytes;
    if (this.#large.calls === 0) this.#timeout.sent();
  }

  #timeOut(calls: readonly PendingCall[]): void {
    for (const { bytes } of calls) if (bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(-1, -bytes);
    this.#silentTimeouts += calls.length;
    const now = performance.now();
    const silentMs = Math.max(...calls.map((call) => this.#timeout.silentMs(now, call)));
    const isLost = silentMs >= SILENT_MS_MIN;
    if (isLost || this.#isUseless()) {
      const message = `closed the connection to ${this.#name}: no data received for ${Math.round(silentMs)} ms`;
      this.#drop(new BaristaError('ERR_CONN', message));
    }
    for (const call of calls) {
      const message = `${this.#name} did not respond to ${call.method.name} within ${call.timeoutMs} ms`;
      call.done(fail(new BaristaError('ERR_TIMEOUT', message)));
    }
  }

  /**
   * True if the connection has no calls, and was never established or has timed out too often. So even calls with short
   * timeouts eventually replace a dead connection.
   */
  #isUseless(): boolean {
    if (this.#socket === null || this.#pending.size > 0) return false;
    return !this.#socket.isConnected || this.#silentTimeouts >= SILENT_TIMEOUTS_MAX;
  }

  #overloaded(what: 'calls' | 'bytes'): BaristaError {
    const message = `too many ${what} are queued for ${this.#name}`;
    return new BaristaError('ERR_OVERLOADED', message);
  }

  #closedError(): BaristaError {
    return new BaristaError('ERR_CLOSED', `the connection to ${this.#name} was closed`);
  }
}

/** A near link may still be thin. If it is the limit, a backlog forms, and pulls have several batches. */
function continuesTransfer({ resume, store, ahead }: PullRequest): boolean {
  return resume !== null || store !== null || ahead === true;
}

/** True for an exception after which the replica has lost the message boundaries. */
function isFinal({ code }: BaristaError): boolean {
  return code === 'ERR_PROTOCOL' || code === 'ERR_FRAME_TOO_LARGE' || code === 'ERR_TLS';
}

const READ_BUFFER_BYTES = 64 * 1024;

interface ClientSocketEvents {
  /** Reports that TCP has connected. A handshake may follow before `onConnected`. */
  onReached(): void;
  onConnected(socket: Socket): void;
  onClosing(): void;
  /**
   * Reports the arrival of bytes, after `onFrame` was called. `isPartial` is true if they end in the middle of a frame.
   */
  onBytes(bytes: number, isPartial: boolean): void;
  /** Reports a whole frame. The reader is valid until this returns. */
  onFrame(reader: BinaryReader): void;
  /** Reports that the connection was refused or lost, at most once, and never after `destroy`. */
  onLost(error: BaristaError): void;
}

/** One TCP connection to a server, from dial to close. It sends and receives frames. */
class ClientSocket {
  readonly #address: Address;
  readonly #events: ClientSocketEvents;
  readonly #splitter: FrameSplitter;
  readonly #reader = new BinaryReader();
  readonly outbound: Outbound;
  readonly deltas = new Deltas('client');
  readonly #frameBytesMax: number;
  /** Null until the server has sent a packed frame, and so has shown that it reads them. */
  #history: { readonly sent: FrameHistory; readonly received: FrameHistory } | null = null;
  /** True once a reply has come as quickly as on a local network. */
  isNear = false;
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
    this.#frameBytesMax = frameBytesMax;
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
    this.#events.onConnected(socket);
    this.outbound.connected(socket);
  }

  /** Completes a call that replicas repeat on a link. Unless the link is near, the call and its reply are packed. */
  writeOfLink(codec: Codec<unknown>, request: unknown): void {
    const { writer } = this.outbound;
    const write = (): void => this.deltas.write(writer, codec, request);
    if (this.isNear) return write();
    writer.flag(ASKS_FOR_PACKED);
    if (this.#history === null) write();
    else this.#history.sent.pack(writer, write);
  }

  /** Points the reader at the message of its frame, if that is packed. */
  unpack(reader: BinaryReader): void {
    if (!FrameHistory.isPacked(reader)) return;
    this.#history ??= { sent: new FrameHistory(), received: new FrameHistory() };
    this.#history.received.unpack(reader, this.#frameBytesMax);
  }

  noteQuickReply(): void {
    this.isNear = true;
    this.outbound.speedUp();
  }

  get remoteAddress(): string | undefined {
    return this.#socket?.remoteAddress;
  }

  get isConnected(): boolean {
    return this.#socket !== null;
  }

  /** Sends the writer's data, together with everything written in this turn of the event loop. */
  flushSoon(): void {
    if (!this.isConnected || this.#flushScheduled) return;
    // Frame handlers may issue new calls, which are sent after the last frame.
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
    this.#events.onClosing();
    this.#socket?.destroy();
  }

  #receive(bytes: Buffer, length: number): void {
    if (this.#over) return;
    this.#receiving = true;
    try {
      this.#splitter.push(bytes, length);
      for (let frames = 1; this.#nextFrame(); frames++) {
        this.#events.onFrame(this.#reader);
        if (frames === EARLY_FLUSH_FRAMES) this.outbound.flush();
      }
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
    const what = `the connection to ${formatAddress(this.#address)} was lost`;
    return new BaristaError('ERR_CONN', cause === undefined ? what : `${what}: ${cause.message}`, { cause });
  }
}

/** A call in flight. Its times are from `performance.now()`. */
interface PendingCall {
  readonly method: Method<unknown, unknown>;
  readonly done: Done<unknown>;
  /** The inactivity timeout. */
  readonly timeoutMs: number;
  /** True for a long poll, whose reply the replica may delay. */
  readonly isLongPoll: boolean;
  /** True if only long polls were in flight when it was sent. */
  readonly isAlone: boolean;
  /** See `Waiting`. */
  readonly isOfLink: boolean;
  readonly bytes: number;
  readonly sentAt: number;
  /** When to check whether the call has timed out. */
  deadline: number;
}

/**
 * The calls in flight on one connection, by sequence id. They share one timer, which is set to the earliest deadline
 * and not touched when calls complete. At its deadline a call times out, unless the deadline has been extended.
 */
class PendingCalls {
  readonly #calls = new RingMap<PendingCall>();
  readonly #deadlineOf: (call: PendingCall) => number;
  readonly #onTimeouts: (calls: readonly PendingCall[]) => void;
  #timer: NodeJS.Timeout | null = null;
  #timerAt = Number.POSITIVE_INFINITY;
  /** The number of long polls. They do not delay other calls. */
  held = 0;

  constructor(deadlineOf: (call: PendingCall) => number, onTimeouts: (calls: readonly PendingCall[]) => void) {
    this.#deadlineOf = deadlineOf;
    this.#onTimeouts = onTimeouts;
  }

  get size(): number {
    return this.#calls.size;
  }

  add(sequenceId: number, call: PendingCall): void {
    this.#calls.add(sequenceId, call);
    if (call.isLongPoll) this.held++;
    if (call.deadline < this.#timerAt) this.#arm(call.deadline);
  }

  take(sequenceId: number): PendingCall | undefined {
    const call = this.#calls.take(sequenceId);
    if (call?.isLongPoll === true) this.held--;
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
    // The timer need not keep the process alive: the socket does. `setImmediate` ensures that replies that arrived
    // while the process was paused are read before any call times out.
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
      if (call.deadline <= now) call.deadline = this.#deadlineOf(call);
      if (call.deadline <= now) {
        this.take(sequenceId);
        expired.push(call);
      } else if (call.deadline < earliest) earliest = call.deadline;
    }
    if (earliest < Number.POSITIVE_INFINITY) this.#arm(earliest);
    if (expired.length > 0) this.#onTimeouts(expired);
  }
}

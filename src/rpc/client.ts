import { type Address, formatAddress } from '../base/address.js';
import { BaristaError, toBaristaError } from '../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../base/outcome.js';
import { type Step, StepError } from '../base/step-error.js';
import type { Identity } from '../kv/core/messages/admin.js';
import { Caller } from '../kv/core/messages/calls.js';
import type { KvOperation } from '../kv/machine/kv.js';
import { COMMAND_NETWORK } from '../net/command-network.js';
import { FieldError, malformed } from '../net/field-error.js';
import { AdaptiveTimeout } from '../net/frames.js';
import {
  CALLS_IN_FLIGHT_MAX,
  CONNECT_MS_MAX,
  FRAME_BYTES_MAX,
  LARGE_REQUEST_BYTES_MIN,
  LINK_PATIENCE,
  LOOKUP_MS_MAX,
  QUEUED_KEPT_MS,
  QUEUED_REPLY_MS_MIN,
  QUICK_REPLY_MS_MAX,
  SERVED_CALLS_MAX,
  SILENCE_TICK_MS,
  SILENT_MS_MIN,
  SILENT_TIMEOUTS_MAX,
  STALL_MS_MAX,
  TRANSFER_PATIENCE,
  UNSENT_REQUESTS_BYTES_MAX,
} from '../net/limits.js';
import type { HttpProxy } from '../net/proxy.js';
import type { SecureDialer } from '../net/secure-dialer.js';
import { Cuts } from '../net/silence-watch.js';
import { type BinaryReader, HAS_DELTAS, MessageHeader, MessageType, REPORTS_PROGRESS } from '../net/thrift.js';
import type { TrafficMeter } from '../net/traffic-meter.js';
import {
  ClientSocket,
  type ClientSocketEvents,
  type ClientSocketOptions,
  PING_NAME,
  silenceError,
} from './client-socket.js';
import { applicationException } from './failure-codec.js';
import { type PendingCall, PendingCalls } from './pending-calls.js';
import { type Method, methodOf, type ServedCallName } from './services.js';

const NO_NAME = new Uint8Array();
const AUTHENTICATION_MS = 30_000;

/** What a call has waited for, if it times out before the connection is open. */
const AWAITED: Partial<Record<Step, string>> = {
  lookup: ': the DNS lookup has not ended',
  connection: ': the attempt to connect got no answer',
  proxy: ': the proxy has not answered',
  tls: ': the TLS handshake has not ended',
};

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
  /** Absent: none, or that of the running command. */
  readonly proxy?: HttpProxy | undefined;
  /** True if a lookup does not count against the timeouts of calls. It never does for those of a link. */
  readonly awaitsLookups?: boolean;
  /** True if the connection may carry a link, whose compression depends on its distance. */
  readonly mayCarryLink?: boolean;
  /** Overrides for the defaults in limits.ts. */
  readonly frameBytesMax?: number;
  readonly callsInFlightMax?: number;
  readonly stallMsMax?: number;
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
  readonly #route: ClientSocketOptions['route'];
  readonly #awaitsLookups: boolean;
  readonly #mayCarryLink: boolean;
  readonly #cuts = new Cuts();
  readonly #frameBytesMax: number;
  readonly #callsInFlightMax: number;
  readonly #stallMsMax: number;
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
  /** Until when the link counts as having a deep queue. */
  #queuedUntil = 0;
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
    this.#route = { secure, expects, isBudgeted: options.isBudgeted, proxy: options.proxy ?? COMMAND_NETWORK.proxy };
    this.#awaitsLookups = options.awaitsLookups ?? COMMAND_NETWORK.awaitsLookups;
    this.#mayCarryLink = options.mayCarryLink ?? false;
    this.#frameBytesMax = frameBytesMax ?? FRAME_BYTES_MAX;
    this.#callsInFlightMax = callsInFlightMax ?? CALLS_IN_FLIGHT_MAX;
    this.#stallMsMax = stallMsMax ?? STALL_MS_MAX;
    this.#meter = options.meter;
    this.#timeout = new AdaptiveTimeout(performance.now(), this.#stallMsMax);
    this.#pending = new PendingCalls(
      (call) => this.#deadlineOf(call),
      (calls) => this.#timeOut(calls),
    );
  }

  close(): void {
    this.#closed = true;
    this.#drop(this.#closedError());
  }

  [Symbol.dispose](): void {
    this.close();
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
    const { secure, expects } = this.#route;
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
    if (this.#isAttemptStale()) this.#drop(this.#closedError());
    const socket = this.#socket ?? this.#connect(this.#mayCarryLink && method.usesDeltas);
    const { outbound } = socket;
    if (outbound.unsentBytes > UNSENT_REQUESTS_BYTES_MAX) return this.#overloaded('bytes');
    const { writer } = outbound;
    const sequenceId = this.#nextSequenceId();
    const before = writer.length;
    // Every release reads compressed batches.
    writer.asksForDeflate = socket.speed.compresses;
    writer.deflates = writer.asksForDeflate && method.name === 'importBatch';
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

  #connect(measuresDistance: boolean): ClientSocket {
    let countTraffic: (() => void) | undefined;
    const events: ClientSocketEvents = {
      // A server with its most calls open reads no ping.
      awaitsReply: () => this.#pending.size > this.#pending.held && this.#pending.size < SERVED_CALLS_MAX,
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
    const options = {
      address: this.#address,
      route: this.#route,
      frameBytesMax: this.#frameBytesMax,
      cuts: this.#cuts,
    };
    const socket = new ClientSocket({ ...options, measuresDistance }, events);
    this.#socket = socket;
    this.#sequenceId = 0;
    this.#idsWrapped = false;
    this.#silentTimeouts = 0;
    this.#timeout = new AdaptiveTimeout(performance.now(), this.#stallMsMax);
    this.#arrival.reported = 0;
    this.#arrival.unreported = 0;
    this.#large.calls = 0;
    this.#large.bytes = 0;
    const { secure } = this.#route;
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
      if (header.type === MessageType.exception && header.isNamed(reader, PING_NAME)) return this.#onPong(reader);
      call = this.#pending.take(header.sequenceId);
      if (call !== undefined) this.#learn(call, reader.remaining);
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

  #onPong(reader: BinaryReader): void {
    const error = applicationException.read(reader);
    // A server that refuses the connection answers its first call with the reason.
    if (error.code === 'ERR_UNKNOWN_METHOD') this.#socket?.ponged();
    else this.#drop(error);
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
  #learn(call: PendingCall, replyBytes: number): void {
    if (call.bytes + replyBytes >= LARGE_REQUEST_BYTES_MIN) this.#cuts.forget();
    if (call.method.usesDeltas && !call.isLongPoll) this.#learnOfLink(call, replyBytes);
    this.#reportsProgress = (this.#header.flags & REPORTS_PROGRESS) !== 0;
    if (call.method.name === 'importBatch') this.#timeout.pushed(performance.now());
    if (call.bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(-1, -call.bytes);
    else if (!call.isLongPoll) {
      const now = performance.now();
      this.#timeout.answered(now, call.sentAt, call.isAlone);
      if (now - call.sentAt <= QUICK_REPLY_MS_MAX) this.#socket?.noteQuickReply();
    }
  }

  #learnOfLink({ bytes, sentAt }: PendingCall, replyBytes: number): void {
    const now = performance.now();
    this.#socket?.speed.exchanged(bytes, replyBytes, sentAt);
    if (now - sentAt >= QUEUED_REPLY_MS_MIN) this.#queuedUntil = now + QUEUED_KEPT_MS;
  }

  #countLarge(calls: number, bytes: number): void {
    this.#large.calls += calls;
    this.#large.bytes += bytes;
    if (this.#large.calls === 0) this.#timeout.sent();
  }

  /** A link has no other replica to turn to, and a transfer would start again. So both outlast a deep queue. */
  #deadlineOf(call: PendingCall): number {
    const deadline = this.#timeout.deadlineOf(call, this.#large.bytes, this.#reportsProgress);
    const { step, stepSince = 0 } = this.#socket ?? {};
    if (step === 'lookup' || step === 'proxy') {
      if (!call.isOfLink && !this.#awaitsLookups) return deadline;
      // The step has its own limit, and may end at any time.
      const limit = stepSince + LOOKUP_MS_MAX + SILENCE_TICK_MS;
      return Math.max(deadline, Math.min(performance.now() + SILENCE_TICK_MS, limit));
    }
    if (step === 'connection')
      return this.#timeout.deadlineOf({ ...call, sentAt: Math.max(call.sentAt, stepSince) }, 0, false);
    if (call.isLongPoll || !(call.isOfLink || this.#timeout.isMoving)) return deadline;
    const ofLink = performance.now() < this.#queuedUntil ? 2 * LINK_PATIENCE : LINK_PATIENCE;
    const patience = call.isOfLink ? ofLink : TRANSFER_PATIENCE;
    return Math.max(deadline, this.#timeout.idleFrom(call.sentAt) + patience * call.timeoutMs);
  }

  #timeOut(calls: readonly PendingCall[]): void {
    const step = this.#socket?.step ?? 'transfer';
    for (const { bytes } of calls) if (bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(-1, -bytes);
    this.#silentTimeouts += calls.length;
    const now = performance.now();
    const silentMs = Math.max(...calls.map((call) => this.#timeout.silentMs(now, call)));
    const isLost = silentMs >= SILENT_MS_MIN;
    // A link must learn soon that its peer is unreachable. If a queue only delays the attempt, its next call can use it.
    const keepsAttempt = step === 'connection' && !this.#isAttemptOld() && calls.every(({ isOfLink }) => isOfLink);
    if ((isLost || this.#isUseless()) && !keepsAttempt) this.#drop(silenceError(this.#name, silentMs, step));
    for (const call of calls) {
      const message = `${this.#name} did not respond to ${call.method.name} within ${call.timeoutMs} ms`;
      call.done(fail(new StepError(step, 'ERR_TIMEOUT', `${message}${AWAITED[step] ?? ''}`)));
    }
  }

  #isAttemptOld(): boolean {
    return this.#socket?.step === 'connection' && performance.now() - this.#socket.stepSince >= CONNECT_MS_MAX;
  }

  /** True if an attempt to connect has outlasted its calls for so long that a new one is faster. */
  #isAttemptStale(): boolean {
    return this.#pending.size === 0 && this.#isAttemptOld();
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

/** True for an exception after which the replica has lost the message boundaries. */
function isFinal({ code }: BaristaError): boolean {
  return code === 'ERR_PROTOCOL' || code === 'ERR_FRAME_TOO_LARGE' || code === 'ERR_TLS';
}

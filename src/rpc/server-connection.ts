import type { Socket } from 'node:net';
import { BaristaError, isError, toBaristaError } from '../base/errors.js';
import type { Log } from '../base/log.js';
import { fail, type Outcome } from '../base/outcome.js';
import type { Principal } from '../base/principal.js';
import { carrierOf } from '../net/carrier.js';
import type { ConnectionTable, TableEntry } from '../net/connection-table.js';
import { FieldError } from '../net/field-error.js';
import { FrameHistory } from '../net/frame-history.js';
import { FrameSplitter, Outbound, StallTimer, UnframedError } from '../net/frames.js';
import {
  BATCH_BYTES_MAX,
  EARLY_FLUSH_FRAMES,
  LINGER_MS_MAX,
  SERVED_CALLS_MAX,
  SERVED_ROWS_MAX,
  UNSENT_REPLIES_BYTES_MAX,
  WAITING_BYTES_MAX,
} from '../net/limits.js';
import {
  ACCEPTS_DELTAS,
  ASKS_FOR_PACKED,
  BinaryReader,
  BinaryWriter,
  FLAGS_AT,
  HAS_DELTAS,
  IS_QUICK,
  MessageHeader,
  MessageType,
  messageHead,
  REPORTS_PROGRESS,
} from '../net/thrift.js';
import type { Turns } from '../net/turns.js';
import { Backlog } from './backlog.js';
import { CallingPeer, type LinkedPeers } from './calling-peer.js';
import { Deltas } from './deltas.js';
import { applicationException } from './failure-codec.js';
import type { Replier, ServedCall, ServedMethod } from './served-methods.js';
import type { ReplyForm } from './services.js';

/** The header of a progress report on a partial frame. Its sequence id carries the number of bytes received. */
const PROGRESS_HEAD = messageHead(MessageType.oneway, new Uint8Array(), REPORTS_PROGRESS);

/** Shared by all calls that were queued too long, since creating an error costs more than the call. */
const OVERLOADED = new BaristaError('ERR_OVERLOADED', 'the replica is overloaded: the call was queued for too long');

/** The size of Node's socket reads. A shorter chunk means that the socket is drained. */
const READ_BYTES = 64 * 1024;

/** The number of calls that a connection serves before checking whether others are waiting. */
const TURN_CALLS = 16;

interface ConnectionSettings {
  /** The table that holds the connection. */
  readonly table: Pick<ConnectionTable<TableEntry>, 'used' | 'holds' | 'isHalfFull'>;
  /** Shares the event loop among the connections. */
  readonly turns: Turns;
  readonly methods: readonly ServedMethod[];
  /** Called on progress of a call that is too large to arrive at once. */
  readonly onArriving: () => void;
  readonly frameBytesMax: number;
  readonly stallMsMax: number;
  readonly waitMsMax: number;
  /** See `ListenOptions`. */
  readonly peers?: LinkedPeers | undefined;
  readonly log: Log;
  /** A throttled log for rejected clients, which may retry every second. */
  readonly refusals: Log;
}

/**
 * The server side of one client's connection. It dispatches calls to the service, and sends replies in completion
 * order, batched per turn of the event loop. It applies backpressure: it stops reading while the client has too many
 * calls in flight or unread replies, and disconnects a client that stalls.
 */
export class ServerConnection implements Replier, TableEntry {
  readonly #socket: Socket;
  readonly #settings: ConnectionSettings;
  readonly #splitter: FrameSplitter;
  readonly #reader = new BinaryReader();
  readonly #header = new MessageHeader();
  readonly #outbound: Outbound;
  readonly #refusal: BaristaError | null;
  principal: Principal;
  #callsOpen = 0;
  /** The number of rows that the deltas of the open calls expanded to. */
  #rowsOpen = 0;
  readonly #deltas = new Deltas('server');
  #acceptsDeltas = false;
  /** Null until the client has asked for packed frames. */
  #history: { readonly sent: FrameHistory; readonly received: FrameHistory } | null = null;
  /** True if the last call of a link asked for them. */
  #packs = false;
  readonly peer: CallingPeer;
  /** The size of the large replies sent since the connection last asked for a turn. */
  #repliedBytes = 0;
  #working = false;
  #workScheduled = false;
  #paused = false;
  /** True while calls have arrived that must wait for their turn. */
  #awaitsTurn = false;
  /** True from an exhausted time slice until no work is left. Meanwhile the connection is served only in turns. */
  #isBusy = false;
  readonly #backlog = new Backlog();
  /** The arrival time of the current requests; null if they were not queued. */
  #arrivedAt: number | null = null;
  /** Calls that arrived up to this time are shed. */
  #shedUpTo = Number.NEGATIVE_INFINITY;
  /** The time of the last read while the connection is busy. The next chunk arrived after it. */
  #readAt = 0;
  /** True if the socket was drained while the connection waits for its turn. Reading resumes with the next turn. */
  #isDrained = false;
  /** True while the client causes its own delay: it has too many calls in flight, or does not read its replies. */
  #isHeldByClient = false;
  readonly #takeTurn = (): void => {
    this.#awaitsTurn = false;
    this.#isDrained = false;
    this.#shedIfLate();
    this.#work();
  };
  /** True once the final message was sent. Further input is discarded. */
  #ended = false;
  /** True if the client requested progress reports. */
  #reportsProgress = false;
  readonly #stall: StallTimer;

  /** If `refusal` is not null, it is the reply to the first call, after which the connection closes. */
  constructor(socket: Socket, principal: Principal, settings: ConnectionSettings, refusal: BaristaError | null = null) {
    this.#socket = socket;
    this.principal = principal;
    this.#refusal = refusal;
    this.#settings = settings;
    this.#splitter = new FrameSplitter(settings.frameBytesMax);
    this.#outbound = new Outbound(socket, new BinaryWriter(settings.frameBytesMax));
    this.#stall = new StallTimer(settings.stallMsMax, {
      isArriving: (bytes) => {
        settings.onArriving();
        this.#reportProgress(bytes);
      },
      isStalled: () => {
        settings.log.warn(
          { stallMsMax: settings.stallMsMax },
          `closed a stalled connection: the peer neither completed a message nor read its replies for ${settings.stallMsMax} ms`,
        );
        socket.destroy();
      },
    });
    this.peer = new CallingPeer(socket, principal, settings.peers);
    socket.on('data', (chunk: Buffer) => {
      this.peer.countTraffic();
      if (this.#ended) return;
      if (this.#awaitsTurn) return this.#enqueue(chunk);
      this.#splitter.push(chunk);
      this.#arrivedAt = null;
      this.#work();
    });
    socket.on('end', () => this.peer.countTraffic());
    socket.on('drain', () => this.#work());
    // A reset by the client affects only this connection; 'close' follows.
    socket.on('error', () => undefined);
    socket.on('close', () => {
      this.#ended = true;
      this.#stall.clear();
      settings.turns.leave(this.#takeTurn);
    });
  }

  /** Sends the pending replies and closes the connection. */
  close(): void {
    this.#outbound.finish();
    if (this.#socket.writableLength > 0) this.#end();
    else this.#socket.destroy();
    this.#ended = true;
  }

  get isIdle(): boolean {
    return this.#callsOpen === 0;
  }

  evict(why: string): void {
    this.#settings.log.warn({ peer: carrierOf(this.#socket).remoteAddress ?? null }, why);
    this.#ended = true;
    this.#socket.destroy();
  }

  reply<Reply>(form: ReplyForm<Reply>, call: ServedCall, outcome: Outcome<Reply>): void {
    this.#callsOpen--;
    this.#rowsOpen -= call.rows;
    if (this.#ended) return;
    const problem = this.#tryReply(form, call, outcome);
    if (problem !== null) this.#tryReply(form, call, fail<Reply>(problem));
    if (this.#outbound.writer.length > BATCH_BYTES_MAX) {
      this.#repliedBytes += this.#outbound.writer.length;
      this.#outbound.flush();
      this.#countHeld();
    }
    this.#workSoon();
  }

  reportBug(message: string, thrown: unknown): void {
    const fields = thrown === undefined ? {} : { error: isError(thrown) ? (thrown.stack ?? '') : String(thrown) };
    this.#settings.log.warn({ ...fields, code: toBaristaError(thrown).code }, message);
  }

  /** Writes a reply. On failure, discards the partial reply and returns the error. */
  #tryReply<Reply>(form: ReplyForm<Reply>, call: ServedCall, outcome: Outcome<Reply>): BaristaError | null {
    const { writer } = this.#outbound;
    writer.deflates = call.inflates;
    try {
      writer.begin(this.#reportsProgress ? form.progressReplyHead : form.replyHead, call.sequenceId);
      if (form.usesDeltas && this.#packs && this.#history !== null)
        this.#history.sent.pack(writer, () => this.#writeResult(form, outcome));
      else this.#writeResult(form, outcome);
      return null;
    } catch (thrown) {
      writer.abandon();
      const error =
        thrown instanceof FieldError ? thrown.toBaristaError('result', 'ERR_INTERNAL') : toBaristaError(thrown);
      if (error.code === 'ERR_INTERNAL') this.reportBug('cannot encode a reply', error);
      return error;
    }
  }

  #writeResult<Reply>(form: ReplyForm<Reply>, outcome: Outcome<Reply>): void {
    const { writer } = this.#outbound;
    if (form.usesDeltas && this.#sendsDeltas()) return this.#deltas.write(writer, form.result, outcome);
    form.result.write(writer, outcome);
    writer.end();
  }

  /** Under memory pressure, no further connection starts using deltas. */
  #sendsDeltas(): boolean {
    return this.#acceptsDeltas && (this.#deltas.isActive || !this.#settings.table.isHalfFull);
  }

  /** Sends the replies of one turn of the event loop together at its end. */
  #workSoon(): void {
    if (this.#working || this.#workScheduled) return;
    this.#workScheduled = true;
    process.nextTick(() => {
      this.#workScheduled = false;
      this.#work();
    });
  }

  /** Serves the received calls as far as the limits allow, and sends the replies. */
  #work(): void {
    if (this.#working || this.#ended) return;
    this.#working = true;
    let served = 0;
    if (this.#isHeldByClient) this.#restartWait();
    if (this.#isBusy) this.#askForTurn();
    try {
      while (!this.#isBlocked() && this.#nextFrame()) {
        served++;
        this.#serve();
        if (served === EARLY_FLUSH_FRAMES) this.#outbound.flush();
        if (served % TURN_CALLS === 0 || this.#repliedBytes >= BATCH_BYTES_MAX) this.#askForTurn();
      }
    } catch (thrown) {
      if (thrown instanceof FieldError) this.#refuse(thrown.toBaristaError('message'), false);
      else if (thrown instanceof BaristaError) this.#refuse(thrown, this.#hasHeader());
      else throw thrown;
    } finally {
      this.#working = false;
    }
    this.#outbound.flush();
    if (served > 0) this.#settings.table.used(this);
    this.#countHeld();
    if (!this.#ended) this.#adjustFlow(served > 0);
  }

  /** Points the reader at the next whole frame. False if there is none yet. */
  #nextFrame(): boolean {
    while (!this.#splitter.next(this.#reader)) {
      const queued = this.#backlog.next();
      if (queued === null) return false;
      this.#splitter.push(queued.chunk);
      this.#arrivedAt = queued.arrivedAt;
    }
    return true;
  }

  /** Queues data that arrives while others are served, with its arrival time. */
  #enqueue(chunk: Buffer): void {
    this.#backlog.push(chunk, this.#readAt);
    this.#readAt = performance.now();
    this.#isDrained = chunk.length < READ_BYTES;
    this.#countHeld();
    this.#adjustFlow(false);
  }

  /**
   * Sheds all queued calls if the oldest has waited too long, so that new ones are served in time. A client that delays
   * only itself is never shed.
   */
  #shedIfLate(): void {
    if (!this.#settings.turns.isShared) return this.#restartWait();
    const now = performance.now();
    if (this.#arrivedAt !== null && now - this.#arrivedAt > this.#settings.waitMsMax) this.#shedUpTo = now;
  }

  /** Resets the queueing time, because so far the client caused its own delay. */
  #restartWait(): void {
    const now = performance.now();
    if (this.#arrivedAt !== null) this.#arrivedAt = now;
    this.#readAt = now;
    this.#backlog.restart(now);
  }

  /** The error for the next call if it is shed; otherwise null. */
  get overload(): BaristaError | null {
    return this.#arrivedAt !== null && this.#arrivedAt <= this.#shedUpTo ? OVERLOADED : null;
  }

  /** Yields to other connections if the time slice is used up. */
  #askForTurn(): void {
    this.#repliedBytes = 0;
    if (this.#settings.turns.mayContinue()) return;
    this.#awaitsTurn = true;
    const now = performance.now();
    if (!this.#isBusy) this.#readAt = now;
    this.#isBusy = true;
    this.#arrivedAt ??= now;
    this.#settings.turns.wait(this.#takeTurn);
  }

  #countHeld(): void {
    const frameBytes = this.#splitter.heldBytes + this.#backlog.bytes + this.#outbound.unsentBytes;
    const historyBytes = this.#history === null ? 0 : this.#history.sent.heldBytes + this.#history.received.heldBytes;
    this.#settings.table.holds(this, frameBytes + this.#deltas.heldBytes + historyBytes);
  }

  #isBlocked(): boolean {
    return this.#ended || this.#awaitsTurn || this.#isBlockedByClient();
  }

  #isBlockedByClient(): boolean {
    return this.#callsOpen >= SERVED_CALLS_MAX || this.#rowsOpen > SERVED_ROWS_MAX || this.#isUnread();
  }

  #isUnread(): boolean {
    return this.#outbound.unsentBytes > UNSENT_REPLIES_BYTES_MAX;
  }

  #adjustFlow(progressed: boolean): void {
    const blocked = this.#isBlocked();
    this.#isHeldByClient = this.#isBlockedByClient();
    if (!blocked) this.#isBusy = false;
    const hasEnough = this.#backlog.bytes > WAITING_BYTES_MAX || (this.#awaitsTurn && this.#isDrained);
    const pauses = this.#isHeldByClient || hasEnough;
    if (pauses !== this.#paused) {
      this.#paused = pauses;
      if (pauses) this.#socket.pause();
      else this.#socket.resume();
    }
    if (progressed) this.#stall.clear();
    if (blocked && this.#isUnread()) this.#stall.watchReplies(this.#socket, this.#reportsProgress);
    else if (!blocked && this.#splitter.hasPartialFrame) this.#stall.watchFrame(this.#splitter);
    else this.#stall.clear();
  }

  #reportProgress(bytes: number): void {
    this.#reportsProgress ||= (this.#splitter.partialByteAt(FLAGS_AT) & REPORTS_PROGRESS) !== 0;
    if (!this.#reportsProgress || this.#ended) return;
    const { writer } = this.#outbound;
    writer.begin(PROGRESS_HEAD, bytes);
    writer.stop();
    writer.end();
    this.#outbound.flush();
  }

  #serve(): void {
    const reader = this.#reader;
    const header = this.#header;
    if (this.#history !== null && FrameHistory.isPacked(reader))
      this.#history.received.unpack(reader, this.#settings.frameBytesMax);
    header.read(reader);
    this.#reportsProgress = (header.flags & REPORTS_PROGRESS) !== 0;
    if ((header.flags & IS_QUICK) !== 0) this.#outbound.speedUp();
    if ((header.flags & ACCEPTS_DELTAS) !== 0) this.#noteLinkCall(header.flags);
    // Later deltas build on these, even if the call is refused.
    if ((header.flags & HAS_DELTAS) !== 0) this.#deltas.read(reader);
    if (header.type === MessageType.oneway) {
      // No method is one-way, and a one-way message must get no reply, not even an error.
      const method = header.nameIn(reader);
      this.#settings.log.warn({ method }, `dropped a one-way call to ${method}: no method is one-way`);
      return;
    }
    if (header.type !== MessageType.call) {
      const message = `unexpected message type ${header.type}, expected a call`;
      return this.#refuse(new BaristaError('ERR_PROTOCOL', message), true);
    }
    if (this.#refusal !== null) return this.#refuse(this.#refusal, true);
    for (const method of this.#settings.methods) {
      if (!header.isNamed(reader, method.name)) continue;
      this.#callsOpen++;
      this.#rowsOpen += reader.tableRows;
      method.serve(reader, header.sequenceId, this);
      return;
    }
    const name = header.nameIn(reader);
    const hint = name.includes(':') ? '' : ': name its service with TMultiplexedProtocol, such as "KeyValue"';
    const error = new BaristaError('ERR_UNKNOWN_METHOD', `unknown method "${name}"${hint}`);
    this.#writeException(header.methodIn(reader), header.sequenceId, error);
  }

  /** Records how a replica wants its replies. Under memory pressure, no further connection starts packing them. */
  #noteLinkCall(flags: number): void {
    this.#acceptsDeltas = true;
    this.#packs = (flags & ASKS_FOR_PACKED) !== 0;
    if (this.#packs && !this.#settings.table.isHalfFull)
      this.#history ??= { sent: new FrameHistory(), received: new FrameHistory() };
  }

  /** Reads the header of the rejected frame. False if it has no valid one. */
  #hasHeader(): boolean {
    try {
      this.#header.read(this.#reader);
      return true;
    } catch (thrown) {
      if (thrown instanceof FieldError) return false;
      throw thrown;
    }
  }

  /**
   * Reports an error after which the message boundaries are lost, and closes the connection. If `isNamed` is true, the
   * reply echoes the last header, because some Thrift clients ignore any other reply.
   */
  #refuse(error: BaristaError, isNamed: boolean): void {
    const peer = carrierOf(this.#socket).remoteAddress ?? null;
    this.#settings.refusals.warn({ code: error.code, peer }, `rejected a client: ${error.message}`);
    const header = this.#header;
    this.#outbound.finish();
    this.#writeException(
      isNamed ? header.methodIn(this.#reader) : new Uint8Array(),
      isNamed ? header.sequenceId : 0,
      error,
    );
    if (error instanceof UnframedError) this.#outbound.finishUnframed();
    else this.#outbound.finish();
    this.#end();
  }

  #writeException(name: Uint8Array, sequenceId: number, error: BaristaError): void {
    const { writer } = this.#outbound;
    writer.begin(messageHead(MessageType.exception, name), sequenceId);
    applicationException.write(writer, error);
    writer.end();
  }

  /**
   * Half-closes the connection, and closes it fully once the peer has been quiet for a moment. Until then all input is
   * drained, so that a reset cannot discard our last message before a client that is still sending reads it.
   */
  #end(): void {
    const socket = this.#socket;
    this.#ended = true;
    this.#stall.clear();
    socket.resume();
    socket.end();
    const until = performance.now() + this.#settings.stallMsMax;
    const timer = setTimeout(() => socket.destroy(), LINGER_MS_MAX).unref();
    socket.on('data', () => {
      if (performance.now() < until) timer.refresh();
    });
  }
}

import type { Socket } from 'node:net';
import { BaristaError } from '../base/errors.js';
import { assert } from '../base/outcome.js';
import {
  BURST_BYTES_MAX,
  PAUSES_KNOWN_BYTES_MIN,
  PROGRESS_INTERVAL_MS,
  QUICK_HANDSHAKE_MS_MAX,
  ROUND_TRIP_MS_MAX,
  SLOW_RECORD_BYTES_MAX,
  SLOWEST_BYTES_PER_MS,
  STALL_BYTES_MIN,
  STALL_MS_MAX,
  UPLOAD_MS_MAX,
} from './limits.js';
import type { BinaryReader, BinaryWriter } from './thrift.js';

/*
 * Framing for clients and servers: `FrameSplitter` extracts incoming frames, `Outbound` sends frames, and `AdaptiveTimeout`
 * (client) and `StallTimer` (server) distinguish a slow link from a dead one.
 */

const EMPTY: Buffer = Buffer.alloc(0);
const PREFIX_BYTES = 4;
/** The number of leading bytes of a frame that suffice to identify its method. */
const HEAD_BYTES = 512;
/** The first two bytes of a TLS handshake and of a TLS alert, which look like a frame of about 350 MB. */
const TLS_RECORDS: readonly number[] = [0x1603, 0x1503];
/** The first two bytes of a message in Thrift's binary protocol, and the first in its compact protocol. */
const BINARY_PROTOCOL = 0x8001;
const COMPACT_PROTOCOL = 0x82;
const STACK = 'use the framed transport (TFramedTransport), with TBinaryProtocol inside TMultiplexedProtocol';
const CAPACITY_MIN = 4 * 1024;
const CAPACITY_KEPT_MAX = 64 * 1024;

/** The peer has sent a message without a frame, as the buffered transport of Thrift's tutorial does. */
export class UnframedError extends BaristaError {
  constructor() {
    super('ERR_PROTOCOL', `the message has no frame: ${STACK}`);
  }
}

/**
 * Splits a byte stream into frames. A frame that arrived in one chunk is read in place. Any other is reassembled in a
 * buffer that grows with the data received, never with the length that the prefix claims.
 */
export class FrameSplitter {
  readonly #frameBytesMax: number;
  /** The unconsumed part of the last chunk. */
  #chunk = EMPTY;
  #at = 0;
  #end = 0;
  /** The beginning of an incomplete frame, with its prefix. */
  #partial = EMPTY;
  #partialBytes = 0;

  constructor(frameBytesMax: number) {
    this.#frameBytesMax = frameBytesMax;
  }

  /** Takes received data. The chunk may be overwritten once `next` has returned false. */
  push(chunk: Buffer, length = chunk.length): void {
    assert(this.#at === this.#end, 'the previous chunk was not consumed');
    this.#chunk = chunk;
    this.#at = 0;
    this.#end = length;
  }

  get hasPartialFrame(): boolean {
    return this.#partialBytes > 0;
  }

  /** The number of bytes received of the incomplete frame, with its prefix. */
  get partialBytes(): number {
    return this.#partialBytes;
  }

  /** The byte at this offset of the incomplete frame, without its prefix; 0 if it has not arrived. */
  partialByteAt(at: number): number {
    return this.#partialBytes > PREFIX_BYTES + at ? (this.#partial[PREFIX_BYTES + at] as number) : 0;
  }

  /** The memory that is kept for an incomplete frame, or for the next one, in bytes. */
  get heldBytes(): number {
    return this.#partial.length;
  }

  /**
   * Points the reader at the next whole frame. False if there is none yet. Throws if the length is invalid. If the
   * frame is too large or missing, the reader then points at the part of its beginning that has arrived.
   */
  next(reader: BinaryReader): boolean {
    if (this.#partialBytes > 0) return this.#completePartial(reader);
    const available = this.#end - this.#at;
    if (available >= PREFIX_BYTES) {
      const frameBytes = this.#lengthAt(this.#chunk, this.#at, this.#end, reader);
      if (frameBytes > this.#frameBytesMax) {
        reader.reset(this.#chunk, this.#at + PREFIX_BYTES, this.#end);
        throw this.#tooLarge(frameBytes);
      }
      if (available - PREFIX_BYTES >= frameBytes) {
        const start = this.#at + PREFIX_BYTES;
        this.#at = start + frameBytes;
        reader.reset(this.#chunk, start, this.#at);
        return true;
      }
    }
    this.#gather(available);
    reader.clear();
    return false;
  }

  #completePartial(reader: BinaryReader): boolean {
    if (this.#partialBytes < PREFIX_BYTES) this.#gather(PREFIX_BYTES - this.#partialBytes);
    if (this.#partialBytes < PREFIX_BYTES) return false;
    const frameBytes = this.#lengthAt(this.#partial, 0, this.#partialBytes, reader);
    if (frameBytes > this.#frameBytesMax) {
      this.#gather(HEAD_BYTES);
      reader.reset(this.#partial, PREFIX_BYTES, this.#partialBytes);
      throw this.#tooLarge(frameBytes);
    }
    const whole = PREFIX_BYTES + frameBytes;
    this.#gather(whole - this.#partialBytes);
    if (this.#partialBytes < whole) return false;
    reader.reset(this.#partial, PREFIX_BYTES, whole);
    this.#partialBytes = 0;
    if (this.#partial.length > CAPACITY_KEPT_MAX) this.#partial = EMPTY;
    return true;
  }

  /** Moves up to `wanted` bytes from the chunk to the incomplete frame, and releases the chunk once it is consumed. */
  #gather(wanted: number): void {
    const bytes = Math.min(wanted, this.#end - this.#at);
    if (bytes > 0) {
      const needed = this.#partialBytes + bytes;
      if (needed > this.#partial.length) {
        const larger = Buffer.allocUnsafeSlow(Math.max(needed, this.#partial.length * 2, CAPACITY_MIN));
        this.#partial.copy(larger, 0, 0, this.#partialBytes);
        this.#partial = larger;
      }
      this.#chunk.copy(this.#partial, this.#partialBytes, this.#at, this.#at + bytes);
      this.#partialBytes = needed;
      this.#at += bytes;
    }
    if (this.#at === this.#end) this.#chunk = EMPTY;
  }

  #lengthAt(bytes: Buffer, at: number, end: number, reader: BinaryReader): number {
    const length = bytes.readInt32BE(at);
    if (length >= 0) return length;
    if (length >>> 24 === COMPACT_PROTOCOL)
      throw new BaristaError('ERR_PROTOCOL', `the message is in the compact protocol: ${STACK}`);
    if (length >>> 16 !== BINARY_PROTOCOL) throw new BaristaError('ERR_PROTOCOL', `invalid frame length ${length}`);
    reader.reset(bytes, at, end);
    throw new UnframedError();
  }

  #tooLarge(bytes: number): BaristaError {
    if (TLS_RECORDS.includes(bytes >>> 16)) {
      const advice = 'Enable TLS on both sides or on neither: --tls-cert and --tls-ca (library: tls).';
      return new BaristaError('ERR_TLS', 'the peer uses TLS, but this side does not', { advice });
    }
    const message = `a frame of ${bytes} bytes exceeds the limit of ${this.#frameBytesMax}: this is probably not a Barista message${hintFor(bytes)}`;
    const advice =
      'Check the address: another program may be listening there. If it is a replica, request less data at a time.';
    return new BaristaError('ERR_FRAME_TOO_LARGE', message, { advice });
  }
}

/** Names the protocol whose first bytes were taken for the length of a frame, if it is a common mistake. */
function hintFor(length: number): string {
  const start = String.fromCharCode(length >>> 24, (length >>> 16) & 0xff, (length >>> 8) & 0xff);
  if (start === '[1,') return `. It is in the JSON protocol: ${STACK}`;
  const isHttp = /^(?:HTT|GET|HEA|POS|PUT|PAT|DEL|OPT)$/.test(start);
  return isHttp ? '. It is HTTP: devices and HTTP clients use the port of --web, and other clients that of --port' : '';
}

/** The size up to which frames for a secure socket are copied, which costs less than a new buffer for the next ones. */
const COPIED_BYTES_MAX = 64 * 1024;

/** The sending half of a connection. Frames accumulate in the writer and are sent in one system call. */
export class Outbound {
  readonly writer: BinaryWriter;
  #socket: Socket | null = null;
  #isSecure = false;
  #isQuick = true;
  /** True if frames for a secure socket wait for the end of this turn of the event loop. */
  #isScheduled = false;

  /** `socket` is null until the connection is made. Until then frames wait in the writer. */
  constructor(socket: Socket | null, writer: BinaryWriter) {
    this.writer = writer;
    if (socket !== null) this.connected(socket);
  }

  connected(socket: Socket): void {
    this.#socket = socket;
    // An instance check would load `node:tls`, which takes long, in every replica.
    this.#isSecure = 'encrypted' in socket;
    this.#isQuick = !mayBeSlow(socket);
    this.flush();
  }

  /** True if a secure socket may send records of full size. */
  get isQuick(): boolean {
    return this.#isSecure && this.#isQuick;
  }

  /** Marks the link as fast, despite a slow handshake. */
  speedUp(): void {
    this.#isQuick = true;
  }

  get unsentBytes(): number {
    return this.writer.length + (this.#socket?.writableLength ?? 0);
  }

  /** Sends the frames, at the latest at the end of this turn of the event loop. */
  flush(): void {
    // Data sent together over TLS arrives in several records, and would otherwise get one write per record.
    if (!this.#isSecure || !this.#isWriting()) return this.finish();
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.finish();
    });
  }

  /** Sends the frames immediately. */
  finish(): void {
    const socket = this.#socket;
    if (socket === null || this.writer.length === 0) return;
    const frames = this.writer.frames();
    // A TLS socket retains its input until the end of the turn.
    const isCopied = this.#isSecure && frames.length <= COPIED_BYTES_MAX;
    const sent = isCopied ? Buffer.from(frames) : frames;
    if (socket.writable) {
      if (this.#isQuick) socket.write(sent);
      else writeSmallRecords(socket, sent);
    }
    // If nothing is queued, the kernel has copied everything, and the memory is free for the next frames.
    this.writer.release(!isCopied && socket.writableLength > 0);
  }

  /** Sends the only frame in the writer without its prefix, for a peer that reads no frames. */
  finishUnframed(): void {
    if (this.#socket?.writable === true) this.#socket.write(Buffer.from(this.writer.frames().subarray(PREFIX_BYTES)));
    this.writer.release(false);
  }

  /** True if a write is still in progress, and there is little to add. */
  #isWriting(): boolean {
    return (this.#socket?.writableLength ?? 0) > 0 && this.writer.length <= COPIED_BYTES_MAX;
  }
}

/*
 * TLS delivers data only in complete records. On a slow link a large record would look like a stall, so records stay
 * small until the link is known to be fast. OpenSSL can lower a connection's record size but not raise it again, so
 * each record is written separately.
 */

const SLOW = new WeakSet<Socket>();

/** Records the duration of a TLS handshake: about 2 KB and a round trip. */
export function noteHandshake(socket: Socket, tookMs: number): void {
  if (tookMs > QUICK_HANDSHAKE_MS_MAX) SLOW.add(socket);
}

/** True if the link of the socket may be slow: its handshake took long. */
function mayBeSlow(socket: Socket): boolean {
  return SLOW.has(socket);
}

/** Writes to a secure socket in records that fit a slow link. */
function writeSmallRecords(socket: Socket, bytes: Uint8Array): void {
  // Otherwise the stream would coalesce all queued chunks into one record.
  Object.assign(socket, { _writev: null });
  for (let at = 0; at < bytes.length; at += SLOW_RECORD_BYTES_MAX) {
    socket.write(bytes.subarray(at, at + SLOW_RECORD_BYTES_MAX));
  }
}

/** The factor by which the next pause may exceed earlier ones. */
const MARGIN = 3;
/** The decay factor of the longest pause, applied with each chunk. */
const DECAY = 0.9;

/** The properties of a call that decide how long it may wait. */
export interface Waiting {
  readonly sentAt: number;
  readonly timeoutMs: number;
  /** True for a call of a link, which has no other replica to turn to. */
  readonly isOfLink?: boolean;
}

/**
 * The adaptive timeout for the calls of one connection. A call's `timeoutMs` limits inactivity, not total time. While a
 * large message makes progress in either direction, every call keeps waiting, because its reply may be queued behind
 * it. Small replies to other calls do not count, because a replica may serve them and still be stuck on this call. Nor
 * does a trickle of less than STALL_BYTES_MIN in `stallMsMax`. Times are on the caller's clock.
 */
export class AdaptiveTimeout {
  /** When data was last received; initially, when connecting started. */
  #receivedAt: number;
  /** When a large message last made progress. */
  #movedAt = Number.NEGATIVE_INFINITY;
  /** True while a reply has arrived in part. */
  #isReceiving = false;
  /** True from the server's report of a partially received request until all large requests have their replies. */
  #isSending = false;
  #movedBytes = 0;
  /** The bytes received since `#enoughAt`, the last time at which there were enough for a working link. */
  #newBytes = 0;
  #enoughAt = 0;
  /** The longest recent pause between two chunks of a large message. */
  #pauseMs = 0;
  /** The round-trip time of a small call; null before the first reply. */
  #roundTripMs: number | null = null;
  readonly #stallMsMax: number;

  constructor(now: number, stallMsMax = STALL_MS_MAX) {
    this.#receivedAt = now;
    this.#stallMsMax = stallMsMax;
  }

  connected(now: number): void {
    this.#receivedAt = now;
    this.#movedAt = now;
  }

  /** How long the connection has been inactive for this call; 0 if anything was received, even if not its reply. */
  silentMs(now: number, { sentAt }: Waiting): number {
    const from = this.idleFrom(sentAt);
    return this.#receivedAt > from ? 0 : now - from;
  }

  /** Records received bytes. `isPartial` is true if they end in the middle of a frame. */
  received(now: number, bytes: number, isPartial: boolean): void {
    const hasMoved = (isPartial || this.#isReceiving) && this.#moved(now, bytes);
    this.#isReceiving = isPartial;
    if (hasMoved || !isPartial) this.#receivedAt = now;
  }

  /** Records the server's report that `bytes` more of a request have arrived. */
  sending(now: number, bytes = BURST_BYTES_MAX): void {
    this.#moved(now, bytes, BURST_BYTES_MAX);
    this.#isSending = true;
  }

  /** Records that a batch of a push has arrived. Calls queue behind those batches as they do behind one large request. */
  pushed(now: number): void {
    this.#movedAt = now;
  }

  /** Records that no large request is in flight any more. */
  sent(): void {
    this.#isSending = false;
  }

  /**
   * Records a reply that the server did not delay. If `wasAlone`, nothing else was in flight, so it measures the round
   * trip.
   */
  answered(now: number, sentAt: number, wasAlone: boolean): void {
    const tookMs = Math.min(now - sentAt, ROUND_TRIP_MS_MAX);
    if (wasAlone || this.#roundTripMs === null || tookMs < this.#roundTripMs) this.#roundTripMs = tookMs;
  }

  /** The current deadline of a call. `large` is the total size of the large requests in flight. */
  deadlineOf({ sentAt, timeoutMs, isOfLink = false }: Waiting, large: number, reportsProgress: boolean): number {
    const from = this.idleFrom(sentAt);
    const silenceMs = this.#idleLimitMs(timeoutMs, isOfLink);
    if (large === 0) return from + silenceMs;
    if (reportsProgress) return from + Math.max(silenceMs, 2 * PROGRESS_INTERVAL_MS);
    return from + silenceMs + Math.min(large / SLOWEST_BYTES_PER_MS, UPLOAD_MS_MAX);
  }

  /** The time from which inactivity counts. After a large message the link may pause once more. */
  idleFrom(sentAt: number): number {
    return Math.max(sentAt, this.#movedAt + (this.isMoving ? 0 : this.#pauseMs));
  }

  /** True in the middle of a large message. */
  get isMoving(): boolean {
    return this.#isReceiving || this.#isSending;
  }

  #idleLimitMs(timeoutMs: number, isOfLink: boolean): number {
    if (this.#isReceiving || this.#isSending) return MARGIN * timeoutMs + this.#nextPauseMs();
    if (this.#roundTripMs !== null) return Math.max(timeoutMs, MARGIN * this.#roundTripMs);
    // The round-trip time is unknown before the first reply. A tunnel or proxy accepts a connection at once, and then needs
    // a round trip to open its own.
    const roundTrips = isOfLink && Number.isFinite(this.#movedAt) ? 2 : 1;
    return Math.min(roundTrips * MARGIN * timeoutMs, timeoutMs + roundTrips * ROUND_TRIP_MS_MAX);
  }

  #nextPauseMs(): number {
    const pauseMs = MARGIN * this.#pauseMs;
    if (this.#movedBytes >= PAUSES_KNOWN_BYTES_MIN) return pauseMs;
    return Math.max(pauseMs, Math.min(this.#movedBytes, BURST_BYTES_MAX) / SLOWEST_BYTES_PER_MS);
  }

  /**
   * Records progress. Returns false if there are too few bytes to count. `burst` is the amount that may be in transit
   * with them.
   */
  #moved(now: number, bytes: number, burst = bytes): boolean {
    const isInProgress = this.#isReceiving || this.#isSending;
    this.#newBytes = isInProgress ? this.#newBytes + bytes : bytes;
    if (!isInProgress || this.#newBytes >= STALL_BYTES_MIN) {
      this.#newBytes = 0;
      this.#enoughAt = now;
    } else if (now - this.#enoughAt >= this.#stallMsMax) return false;
    const pauseMs = isInProgress ? Math.min(now - this.#movedAt, this.#stallMsMax) : 0;
    this.#pauseMs = Math.max(DECAY * this.#pauseMs, pauseMs);
    this.#movedAt = now;
    this.#movedBytes += burst;
    return true;
  }
}

/**
 * Extends the time to read replies for a client that asked for progress reports. The server cannot see replies leave
 * the kernel's buffers, and such a client closes a dead connection itself.
 */
const HIDDEN_FACTOR = 20;

interface StallEvents {
  /** Reports progress on an incoming frame. `bytes` is the total received so far. */
  isArriving(bytes: number): void;
  isStalled(): void;
}

/** Detects a client that makes no progress in sending a frame or reading its replies. */
export class StallTimer {
  readonly #stallMsMax: number;
  readonly #events: StallEvents;
  #timer: NodeJS.Timeout | null = null;
  #socket: Socket | null = null;

  constructor(stallMsMax: number, events: StallEvents) {
    this.#stallMsMax = stallMsMax;
    this.#events = events;
  }

  /** Starts monitoring the incomplete frame, unless it is monitored already. */
  watchFrame(splitter: FrameSplitter): void {
    if (this.#timer !== null) return;
    this.clear();
    let reported = 0;
    let enough = splitter.partialBytes + STALL_BYTES_MIN;
    let since = performance.now();
    const check = (): void => {
      const bytes = splitter.partialBytes;
      const now = performance.now();
      if (bytes >= enough) {
        enough = bytes + STALL_BYTES_MIN;
        since = now;
      } else if (now - since >= this.#stallMsMax) {
        this.clear();
        return this.#events.isStalled();
      }
      if (bytes > reported) this.#events.isArriving(bytes);
      reported = bytes;
    };
    this.#timer = setInterval(check, Math.min(PROGRESS_INTERVAL_MS, this.#stallMsMax)).unref();
  }

  /**
   * Starts monitoring that replies are read, unless it does already. `hasOwnTimeout` is true if the client has its own
   * timeout.
   */
  watchReplies(socket: Socket, hasOwnTimeout: boolean): void {
    if (this.#socket !== null) return;
    this.clear();
    this.#socket = socket;
    // Node waits twice as long, because at the first check data may have left since the last write.
    socket.setTimeout((this.#stallMsMax / 2) * (hasOwnTimeout ? HIDDEN_FACTOR : 1), this.#events.isStalled);
  }

  clear(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
    this.#socket?.setTimeout(0, this.#events.isStalled);
    this.#socket = null;
  }
}

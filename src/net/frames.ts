import type { Socket } from 'node:net';
import { BaristaError } from '../base/errors.js';
import { assert } from '../base/outcome.js';
import {
  BURST_BYTES_MAX,
  DISTANCE_MS_MAX,
  PAUSES_KNOWN_BYTES_MIN,
  QUICK_HANDSHAKE_MS_MAX,
  SLOW_RECORD_BYTES_MAX,
  SLOWEST_BYTES_PER_MS,
  STALL_BYTES_MIN,
  STALL_MS_MAX,
  TOLD_EVERY_MS,
  UPLOAD_MS_MAX,
} from './limits.js';
import type { BinaryReader, BinaryWriter } from './thrift.js';

/*
 * Frames on their way over a connection: `FrameSplitter` finds them in what comes, `Outbound` sends them, and `Patience`
 * and `StallTimer` tell a slow link from a dead one, for a client and a server.
 */

const EMPTY: Buffer = Buffer.alloc(0);
const PREFIX_BYTES = 4;
/** The number of bytes at the beginning of a frame that are enough to tell its method. */
const HEAD_BYTES = 512;
/** The first two bytes of a TLS handshake and of a TLS alert, which would begin a frame of some 350 MB. */
const TLS_RECORDS: readonly number[] = [0x1603, 0x1503];
const CAPACITY_MIN = 4 * 1024;
const CAPACITY_KEPT_MAX = 64 * 1024;

/**
 * Divides a byte stream into frames. A frame that arrived in one piece is read in place. The pieces of any other frame
 * are gathered in memory that grows with the data received, and never with the length that the prefix claims.
 */
export class FrameSplitter {
  readonly #frameBytesMax: number;
  /** The last data received, as far as it is unused. */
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
    assert(this.#at === this.#end, 'the last chunk must be used up first');
    this.#chunk = chunk;
    this.#at = 0;
    this.#end = length;
  }

  /** True while a frame has arrived only in part. */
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
   * frame is too large, the reader then points at the part of its beginning that has arrived.
   */
  next(reader: BinaryReader): boolean {
    if (this.#partialBytes > 0) return this.#completePartial(reader);
    const available = this.#end - this.#at;
    if (available >= PREFIX_BYTES) {
      const frameBytes = this.#lengthAt(this.#chunk, this.#at);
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
    const frameBytes = this.#lengthAt(this.#partial, 0);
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

  /** Moves up to `wanted` bytes of the chunk to the incomplete frame, and releases a chunk that is used up. */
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

  #lengthAt(bytes: Buffer, at: number): number {
    const length = bytes.readInt32BE(at);
    if (length < 0) throw new BaristaError('ERR_PROTOCOL', `a frame of ${length} bytes`);
    return length;
  }

  #tooLarge(bytes: number): BaristaError {
    if (TLS_RECORDS.includes(bytes >>> 16)) {
      const advice = 'Give both sides certificates, or neither: --tls-cert and --tls-ca (the option tls).';
      return new BaristaError('ERR_TLS', 'the other side speaks TLS, and this one does not', { advice });
    }
    const message = `a frame of ${bytes} bytes, where ${this.#frameBytesMax} are allowed: this is probably not a message of Barista`;
    const advice = 'Check the address: another program may listen there. If it is a replica, ask for less at a time.';
    return new BaristaError('ERR_FRAME_TOO_LARGE', message, { advice });
  }
}

/** The size up to which frames for a secure socket are copied, which costs less than a new buffer for the next ones. */
const COPIED_BYTES_MAX = 64 * 1024;

/** The sending half of a connection. Frames gather in the writer and are sent in one system call. */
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

  /** Notes that the link is quick, though the handshake took long. */
  speedUp(): void {
    this.#isQuick = true;
  }

  get unsentBytes(): number {
    return this.writer.length + (this.#socket?.writableLength ?? 0);
  }

  /** Sends the frames, at the latest at the end of this turn of the event loop. */
  flush(): void {
    // Data that arrives together over TLS comes in several records, and would else be answered record by record.
    if (!this.#isSecure || !this.#isWriting()) return this.finish();
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.finish();
    });
  }

  /** Sends the frames at once. */
  finish(): void {
    const socket = this.#socket;
    if (socket === null || this.writer.length === 0) return;
    const frames = this.writer.frames();
    // A secure socket holds what it is given until the turn is over.
    const isCopied = this.#isSecure && frames.length <= COPIED_BYTES_MAX;
    const sent = isCopied ? Buffer.from(frames) : frames;
    if (socket.writable) {
      if (this.#isQuick) socket.write(sent);
      else writeSmallRecords(socket, sent);
    }
    // If nothing is queued, the kernel has copied everything, and the memory is free for the next frames.
    this.writer.release(!isCopied && socket.writableLength > 0);
  }

  /** True if the socket still writes, and there is little to add. */
  #isWriting(): boolean {
    return (this.#socket?.writableLength ?? 0) > 0 && this.writer.length <= COPIED_BYTES_MAX;
  }
}

/*
 * Data that comes over TLS is known to have arrived only when its whole record is there. On a slow link a large record
 * would look like silence, so records are small until the link is known to be quick. OpenSSL can make the records of a
 * connection smaller, and not larger again, so each is written by itself.
 */

const SLOW = new WeakSet<Socket>();

/** Notes how long the handshake of a secure socket took: some 2 KB and a round trip. */
export function noteHandshake(socket: Socket, tookMs: number): void {
  if (tookMs > QUICK_HANDSHAKE_MS_MAX) SLOW.add(socket);
}

/** True if the link of the socket may be slow: its handshake took long. */
function mayBeSlow(socket: Socket): boolean {
  return SLOW.has(socket);
}

/** Writes to a secure socket in records that fit a slow link. */
function writeSmallRecords(socket: Socket, bytes: Uint8Array): void {
  // Otherwise the stream writes all that waits at once, as one record.
  Object.assign(socket, { _writev: null });
  for (let at = 0; at < bytes.length; at += SLOW_RECORD_BYTES_MAX) {
    socket.write(bytes.subarray(at, at + SLOW_RECORD_BYTES_MAX));
  }
}

/** The factor by which the next silence may exceed the earlier ones. */
const MARGIN = 3;
/** The share of the longest pause that is kept with each further piece. */
const KEPT = 0.9;

/** The properties of a call that decide how long it may wait. */
export interface Waiting {
  readonly sentAt: number;
  readonly timeoutMs: number;
}

/**
 * Decides how long the calls of one connection may wait. The `timeoutMs` of a call limits the silence, not the whole
 * time. While bytes of a large message move in either direction, every call of the connection continues to wait,
 * because its answer may be queued behind them. Small answers to other calls do not count, because a replica may serve
 * them and still be stuck with this call. A few bytes now and then do not count either: less than STALL_BYTES_MIN in
 * `stallMsMax` is silence. Times are on the caller's clock.
 */
export class Patience {
  /** When anything was last received; at first, when the connection was begun. */
  #heardAt: number;
  /** When bytes of a large message were last known to move. */
  #movedAt = Number.NEGATIVE_INFINITY;
  /** True while a reply has arrived in part. */
  #isReceiving = false;
  /** True while the server has reported that a request arrived in part, and large requests are not answered yet. */
  #isSending = false;
  #movedBytes = 0;
  /** The bytes received since `#enoughAt`, the last time at which there were enough for a working link. */
  #newBytes = 0;
  #enoughAt = 0;
  /** The longest recent pause between two pieces of a large message. */
  #pauseMs = 0;
  /** The round trip of a small call; null while none was answered. */
  #distanceMs: number | null = null;
  readonly #stallMsMax: number;

  constructor(now: number, stallMsMax = STALL_MS_MAX) {
    this.#heardAt = now;
    this.#stallMsMax = stallMsMax;
  }

  /** Records that the connection was made. */
  connected(now: number): void {
    this.#heardAt = now;
    this.#movedAt = now;
  }

  /**
   * How long the call has heard nothing that could be a sign of life; 0 if something came, even if the call is not
   * answered.
   */
  silentMs(now: number, { sentAt }: Waiting): number {
    const from = this.#silentFrom(sentAt);
    return this.#heardAt > from ? 0 : now - from;
  }

  /** Records received bytes. `isPartial` is true if they end in the middle of a frame. */
  received(now: number, bytes: number, isPartial: boolean): void {
    const hasMoved = (isPartial || this.#isReceiving) && this.#moved(now, bytes);
    this.#isReceiving = isPartial;
    if (hasMoved || !isPartial) this.#heardAt = now;
  }

  /** Records that the server reports `bytes` more of a request as arrived. */
  sending(now: number, bytes = BURST_BYTES_MAX): void {
    this.#moved(now, bytes, BURST_BYTES_MAX);
    this.#isSending = true;
  }

  /** Records that no large request waits for its answer any more. */
  sent(): void {
    this.#isSending = false;
  }

  /**
   * Records an answer that the server did not hold back. `wasAlone` is true if nothing else was under way, so
   * that the time is that of the round trip.
   */
  answered(now: number, sentAt: number, wasAlone: boolean): void {
    const tookMs = Math.min(now - sentAt, DISTANCE_MS_MAX);
    if (wasAlone || this.#distanceMs === null || tookMs < this.#distanceMs) this.#distanceMs = tookMs;
  }

  /**
   * The time until which a call may wait, as far as is known now. `large` is the size of the large requests that are
   * not answered.
   */
  waitsUntil({ sentAt, timeoutMs }: Waiting, large: number, isTold: boolean): number {
    const from = this.#silentFrom(sentAt);
    const silenceMs = this.#silenceMs(timeoutMs);
    if (large === 0) return from + silenceMs;
    if (isTold) return from + Math.max(silenceMs, 2 * TOLD_EVERY_MS);
    return from + silenceMs + Math.min(large / SLOWEST_BYTES_PER_MS, UPLOAD_MS_MAX);
  }

  /**
   * The beginning of the silence for a call that hears nothing more. After a large message the link may pause once
   * more.
   */
  #silentFrom(sentAt: number): number {
    const isMoving = this.#isReceiving || this.#isSending;
    return Math.max(sentAt, this.#movedAt + (isMoving ? 0 : this.#pauseMs));
  }

  #silenceMs(timeoutMs: number): number {
    if (this.#isReceiving || this.#isSending) return MARGIN * timeoutMs + this.#nextPauseMs();
    // Before the first answer the distance is not known.
    if (this.#distanceMs === null) return Math.min(MARGIN * timeoutMs, timeoutMs + DISTANCE_MS_MAX);
    return Math.max(timeoutMs, MARGIN * this.#distanceMs);
  }

  #nextPauseMs(): number {
    const pauseMs = MARGIN * this.#pauseMs;
    if (this.#movedBytes >= PAUSES_KNOWN_BYTES_MIN) return pauseMs;
    return Math.max(pauseMs, Math.min(this.#movedBytes, BURST_BYTES_MAX) / SLOWEST_BYTES_PER_MS);
  }

  /**
   * Records moving bytes. False if there are too few to count. `burst` is the amount that may be on its way with
   * them.
   */
  #moved(now: number, bytes: number, burst = bytes): boolean {
    const isGoingOn = this.#isReceiving || this.#isSending;
    this.#newBytes = isGoingOn ? this.#newBytes + bytes : bytes;
    if (!isGoingOn || this.#newBytes >= STALL_BYTES_MIN) {
      this.#newBytes = 0;
      this.#enoughAt = now;
    } else if (now - this.#enoughAt >= this.#stallMsMax) return false;
    const pauseMs = isGoingOn ? Math.min(now - this.#movedAt, this.#stallMsMax) : 0;
    this.#pauseMs = Math.max(KEPT * this.#pauseMs, pauseMs);
    this.#movedAt = now;
    this.#movedBytes += burst;
    return true;
  }
}

/**
 * The factor by which a client that wants to be told of arrivals gets more time to read its replies. Nothing shows when
 * replies leave the kernel's buffers, and such a client can give up a connection by itself.
 */
const HIDDEN_FACTOR = 20;

interface StallEvents {
  /** Reports that more of a frame has arrived. `bytes` is the number of all its bytes so far. */
  isArriving(bytes: number): void;
  isStalled(): void;
}

/**
 * Detects that a client has stalled, in the middle of a frame or in reading its replies. While bytes move it has not.
 */
export class StallTimer {
  readonly #stallMsMax: number;
  readonly #events: StallEvents;
  #timer: NodeJS.Timeout | null = null;
  #socket: Socket | null = null;

  constructor(stallMsMax: number, events: StallEvents) {
    this.#stallMsMax = stallMsMax;
    this.#events = events;
  }

  /** Expects more of the incomplete frame to arrive from now on. Does nothing if it expects that already. */
  watchFrame(splitter: FrameSplitter): void {
    if (this.#timer !== null) return;
    this.clear();
    let told = 0;
    let enough = splitter.partialBytes + STALL_BYTES_MIN;
    let since = performance.now();
    const look = (): void => {
      const bytes = splitter.partialBytes;
      const now = performance.now();
      if (bytes >= enough) {
        enough = bytes + STALL_BYTES_MIN;
        since = now;
      } else if (now - since >= this.#stallMsMax) {
        this.clear();
        return this.#events.isStalled();
      }
      if (bytes > told) this.#events.isArriving(bytes);
      told = bytes;
    };
    this.#timer = setInterval(look, Math.min(TOLD_EVERY_MS, this.#stallMsMax)).unref();
  }

  /**
   * Expects replies to be read from now on. `isPatient` is true if the client gives up by itself. Does nothing if it
   * expects that already.
   */
  watchReplies(socket: Socket, isPatient: boolean): void {
    if (this.#socket !== null) return;
    this.clear();
    this.#socket = socket;
    // Node waits twice as long, because at the first check data may have left since the last write.
    socket.setTimeout((this.#stallMsMax / 2) * (isPatient ? HIDDEN_FACTOR : 1), this.#events.isStalled);
  }

  clear(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
    this.#socket?.setTimeout(0, this.#events.isStalled);
    this.#socket = null;
  }
}

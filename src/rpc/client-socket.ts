import type { Socket } from 'node:net';
import { type Address, formatAddress, isWebAddress } from '../base/address.js';
import { BaristaError } from '../base/errors.js';
import { type Step, StepError } from '../base/step-error.js';
import { carrierOf } from '../net/carrier.js';
import { type DialOptions, dial } from '../net/dial.js';
import { FrameHistory } from '../net/frame-history.js';
import { FrameSplitter, Outbound } from '../net/frames.js';
import {
  BATCH_BYTES_MAX,
  DISTANCE_JITTER_MS,
  DISTANCE_MS_MAX,
  DISTANCE_PINGS_MAX,
  EARLY_FLUSH_FRAMES,
  QUICK_REPLY_MS_MAX,
} from '../net/limits.js';
import { LinkSpeed } from '../net/link-speed.js';
import { type Cuts, probeOf, SilenceWatch } from '../net/silence-watch.js';
import {
  ASKS_FOR_PACKED,
  BinaryReader,
  BinaryWriter,
  MessageType,
  messageHead,
  REPORTS_PROGRESS,
} from '../net/thrift.js';
import type { Codec } from './codec.js';
import { Deltas } from './deltas.js';

/** A ping is a call of a method that does not exist. Every release answers it at once, and does nothing else. */
export const PING_NAME = Buffer.from('ping');
const PING_HEAD = messageHead(MessageType.call, Buffer.from('Admin:ping'), REPORTS_PROGRESS);

export interface ClientSocketOptions {
  readonly address: Address;
  readonly route: Pick<DialOptions, 'secure' | 'expects' | 'isBudgeted' | 'proxy'>;
  readonly frameBytesMax: number;
  /** True to measure the round trip before the first call. The replies of a backlog would never show it. */
  readonly measuresDistance: boolean;
  readonly cuts: Cuts;
}

const READ_BUFFER_BYTES = 64 * 1024;

export interface ClientSocketEvents {
  /** True while a call is in flight that the server does not hold on purpose. */
  awaitsReply(): boolean;
  /** Reports that TCP has connected, and each later step before `onConnected`. */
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
export class ClientSocket {
  readonly #address: Address;
  readonly #events: ClientSocketEvents;
  readonly #splitter: FrameSplitter;
  readonly #reader = new BinaryReader();
  readonly outbound: Outbound;
  readonly deltas = new Deltas('client');
  readonly #frameBytesMax: number;
  /** Null until the server has sent a packed frame, and so has shown that it reads them. */
  #history: { readonly sent: FrameHistory; readonly received: FrameHistory } | null = null;
  readonly speed = new LinkSpeed();
  /** The step that the connection is at, and when that began. */
  step: Step = 'lookup';
  stepSince = performance.now();
  readonly #watch: SilenceWatch;
  #receivedBytes = 0;
  #hasReceivedFrame = false;
  /** The measurement for which the first calls wait; null if there is none. */
  #distance: { pings: number; sentAt: number; lastMs: number; readonly timer: NodeJS.Timeout } | null = null;
  readonly #cancelDial: () => void;
  /** The socket; null until it is connected. */
  #socket: Socket | null = null;
  #over = false;
  #receiving = false;
  #flushScheduled = false;

  constructor(
    { address, route, frameBytesMax, measuresDistance, cuts }: ClientSocketOptions,
    events: ClientSocketEvents,
  ) {
    this.#address = address;
    this.#events = events;
    this.#frameBytesMax = frameBytesMax;
    this.#splitter = new FrameSplitter(frameBytesMax);
    this.outbound = new Outbound(null, new BinaryWriter(frameBytesMax));
    this.#watch = new SilenceWatch(
      {
        isWaiting: () => this.#splitter.hasPartialFrame || events.awaitsReply(),
        heard: () => this.#receivedBytes,
        localAddress: () => carrierOf(this.#socket as Socket).localAddress,
        ping: () => this.#ping(),
        probe: probeOf(address, route),
        dead: (silentMs) => this.#lose(silenceError(formatAddress(address), silentMs)),
      },
      cuts,
    );
    this.#cancelDial = dial(
      address,
      (outcome) => {
        if (outcome.ok) this.#connected(outcome.value, measuresDistance);
        else this.#lose(outcome.error);
      },
      {
        ...route,
        onStep: (step) => {
          this.#begin(step);
          if (step === 'proxy' || step === 'tls') events.onReached();
        },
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

  #begin(step: Step): void {
    this.step = step;
    this.stepSince = performance.now();
  }

  #connected(socket: Socket, measuresDistance: boolean): void {
    this.#begin('transfer');
    this.#socket = socket;
    let cause: Error | undefined;
    socket.on('error', (error) => {
      cause = error;
    });
    socket.on('end', () => this.#lose(this.#lost(undefined)));
    socket.on('close', () => this.#lose(this.#lost(cause)));
    this.#events.onConnected(socket);
    this.#watch.start();
    if (!measuresDistance || isWebAddress(this.#address)) return this.outbound.connected(socket);
    const timer = setTimeout(() => this.#endMeasurement(), DISTANCE_MS_MAX);
    this.#distance = { pings: 1, sentAt: performance.now(), lastMs: 0, timer };
    this.#ping();
  }

  /** Sends a ping at once. The socket has been given only whole frames. */
  #ping(): void {
    const writer = new BinaryWriter(this.#frameBytesMax);
    writer.begin(PING_HEAD, 0);
    writer.stop();
    writer.end();
    if (this.#socket?.writable === true) this.#socket.write(writer.frames());
  }

  /** Records the answer to a ping. A busy machine is late with some, so one quick answer decides. */
  ponged(): void {
    const distance = this.#distance;
    if (distance === null) return;
    const now = performance.now();
    const tookMs = now - distance.sentAt;
    if (tookMs <= QUICK_REPLY_MS_MAX) this.noteQuickReply();
    const isSteady = Math.abs(tookMs - distance.lastMs) <= DISTANCE_JITTER_MS;
    if (this.speed.isNear || isSteady || distance.pings === DISTANCE_PINGS_MAX) return this.#endMeasurement();
    distance.pings += 1;
    distance.sentAt = now;
    distance.lastMs = tookMs;
    distance.timer.refresh();
    this.#ping();
  }

  #endMeasurement(): void {
    clearTimeout(this.#distance?.timer);
    this.#distance = null;
    this.outbound.connected(this.#socket as Socket);
    if (this.speed.isNear) this.outbound.speedUp();
  }

  /** Completes a call that replicas repeat on a link. If the link is worth compressing, the call and its reply are packed. */
  writeOfLink(codec: Codec<unknown>, request: unknown): void {
    const { writer } = this.outbound;
    const write = (): void => this.deltas.write(writer, codec, request);
    if (!this.speed.compresses) return write();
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
    // A peer behind an ingress never counts as local.
    this.speed.isNear ||= !isWebAddress(this.#address);
    this.outbound.speedUp();
  }

  get isConnected(): boolean {
    return this.#socket !== null;
  }

  /** Sends the writer's data, together with everything written in this turn of the event loop. */
  flushSoon(): void {
    if (!this.isConnected || this.#flushScheduled) return;
    this.#watch.start();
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
    this.#watch.stop();
    clearTimeout(this.#distance?.timer);
    this.#events.onClosing();
    this.#socket?.destroy();
  }

  #receive(bytes: Buffer, length: number): void {
    if (this.#over) return;
    this.#receiving = true;
    this.#receivedBytes += length;
    try {
      this.#splitter.push(bytes, length);
      for (let frames = 1; this.#nextFrame(); frames++) {
        this.#hasReceivedFrame = true;
        this.#events.onFrame(this.#reader);
        if (frames === EARLY_FLUSH_FRAMES) this.outbound.flush();
      }
      if (!this.#over) this.#noteBytes(length, this.#splitter.hasPartialFrame);
    } finally {
      this.#receiving = false;
    }
    this.outbound.flush();
  }

  #noteBytes(length: number, isPartial: boolean): void {
    this.speed.received(length, isPartial);
    this.#events.onBytes(length, isPartial);
    if (isPartial) this.#watch.start();
  }

  #nextFrame(): boolean {
    if (this.#over) return false;
    try {
      return this.#splitter.next(this.#reader);
    } catch (thrown) {
      if (!(thrown instanceof BaristaError)) throw thrown;
      // What is not a frame may come from a login page or a filter.
      const { code, message, advice } = thrown;
      const step = code === 'ERR_TLS' ? 'tls' : this.#hasReceivedFrame ? 'transfer' : 'connection';
      this.#lose(new StepError(step, code, message, { advice }));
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
    return new StepError('transfer', 'ERR_CONN', cause === undefined ? what : `${what}: ${cause.message}`, { cause });
  }
}

export function silenceError(name: string, silentMs: number, step: Step = 'transfer'): BaristaError {
  const message = `closed the connection to ${name}: no data received for ${Math.round(silentMs)} ms`;
  return new StepError(step, 'ERR_CONN', message);
}

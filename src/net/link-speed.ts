import {
  FAST_KEPT_MS,
  LARGE_REQUEST_BYTES_MIN,
  SPEED_WINDOW_MS,
  THIN_ARRIVAL_BYTES_PER_MS,
  THIN_EXCHANGE_BYTES_PER_MS,
  THIN_KEPT_MS,
} from './limits.js';

/** On the thinnest links, the flow control keeps every batch small. Such a batch counts if no disk explains its delay. */
const SMALL_BATCH = { bytesMin: 1_400, msMin: 50 };

/** The clocks of a measurement, in milliseconds. */
export interface SpeedClocks {
  now(): number;
  /** The total time for which this thread has had nothing to do. Its own work must not count against the link. */
  idle(): number;
}

const CLOCKS: SpeedClocks = { now: () => performance.now(), idle: () => performance.nodeTiming.idleTime };

/** Bytes and the time that they took, over windows of a fixed time. */
class Rate {
  readonly #bytesPerMsMin: number;
  #bytes = 0;
  #ms = 0;

  constructor(bytesPerMsMin: number) {
    this.#bytesPerMsMin = bytesPerMsMin;
  }

  /** Returns true if this ends a window whose rate was below the minimum. */
  add(bytes: number, ms: number): boolean {
    this.#bytes += bytes;
    this.#ms += ms;
    if (this.#ms < SPEED_WINDOW_MS) return false;
    const isLow = this.#bytes < this.#bytesPerMsMin * this.#ms;
    this.#bytes = 0;
    this.#ms = 0;
    return isLow;
  }
}

/**
 * Decides whether a connection is worth compressing, from what it has shown. Its address says nothing: a tunnel that
 * starts on this machine may cross a satellite. A link is *near* once a round trip was as short as on a local network.
 * A near link may still be *thin*.
 */
export class LinkSpeed {
  isNear = false;
  readonly #clocks: SpeedClocks;
  /** The rate within large replies, which is the link's own. */
  readonly #arrival = new Rate(THIN_ARRIVAL_BYTES_PER_MS);
  /** The rate of whole exchanges, which includes the server's work. It is all that an upload shows. */
  readonly #exchange = new Rate(THIN_EXCHANGE_BYTES_PER_MS);
  /** The idle time at the last chunk; null if that ended a frame. */
  #chunkIdle: number | null = null;
  #last = { at: 0, idle: 0 };
  /** When the link stops counting as thin, unless it proves so again; null if it does not. */
  #thinUntil: number | null = null;
  /** Until when a fast exchange shows that slow replies wait for the server, and not for the link. */
  #fastUntil = 0;

  constructor(clocks: SpeedClocks = CLOCKS) {
    this.#clocks = clocks;
  }

  get compresses(): boolean {
    if (this.#thinUntil !== null && this.#clocks.now() >= this.#thinUntil) this.#thinUntil = null;
    return !this.isNear || this.#thinUntil !== null;
  }

  /** Records received bytes. `isPartial` is true if they end in the middle of a frame. */
  received(bytes: number, isPartial: boolean): void {
    const before = this.#chunkIdle;
    if (before === null && !isPartial) return;
    const idle = this.#clocks.idle();
    this.#chunkIdle = isPartial ? idle : null;
    if (before !== null && this.#arrival.add(bytes, idle - before)) this.#noteThin();
  }

  /** Records the reply to a call that carries a batch. */
  exchanged(requestBytes: number, replyBytes: number, sentAt: number): void {
    const bytes = requestBytes + replyBytes;
    if (bytes < SMALL_BATCH.bytesMin) return;
    const [at, idle] = [this.#clocks.now(), this.#clocks.idle()];
    if (bytes < LARGE_REQUEST_BYTES_MIN && at - sentAt < SMALL_BATCH.msMin) return;
    const waitedMs = Math.min(at - Math.max(sentAt, this.#last.at), idle - this.#last.idle);
    this.#last = { at, idle };
    if (replyBytes >= Math.max(LARGE_REQUEST_BYTES_MIN, THIN_EXCHANGE_BYTES_PER_MS * (at - sentAt)))
      this.#fastUntil = at + FAST_KEPT_MS;
    // If the link has become thin since, the arrival of its replies shows that.
    if (at < this.#fastUntil && replyBytes > requestBytes) return;
    if (this.#exchange.add(bytes, waitedMs)) this.#noteThin();
  }

  #noteThin(): void {
    this.#thinUntil = this.#clocks.now() + THIN_KEPT_MS;
  }
}

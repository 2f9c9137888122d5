import { assert } from '../outcome.js';
import { BaseDelay } from './base-delay.js';

/*
 * The flow control of all bulk transfers. As in LEDBAT (RFC 6817), the data in flight follows the queueing delay, which is
 * the round trip beyond the shortest one. The window is the measured rate times the wanted round trip, so it shrinks within
 * a round trip when the queue grows. docs/internals/protocol/flow-control.md has the reasons.
 *
 *     probing ──1──▶ growing ◀──2──▶ steady
 *        ▲──────────────┴──────3───────┘
 *
 * Probing. The flow cannot tell its own queue from a long path, so it lets its pieces drain and then sends one small piece
 * alone. That round trip is the base delay. Every flow begins here.
 *
 * Growing. Pieces arrive with hardly more than the base delay, so the link has room. The window is multiplied in each round
 * trip, by a gain that rises for as long as no queue appears.
 *
 * Steady. A queue has appeared, or the window is at its largest. The window is what the link carries in the base delay plus
 * the target, and one spare piece.
 *
 * 1. The probe is sent. After a periodic probe the window is as before, so a steady flow stays steady.
 * 2. The added delay passes a quarter of the target, or has stayed below that for two round trips.
 * 3. The base delay is due for a measurement, the connection broke, or the link has changed between two transfers. In the
 *    last two cases the window starts again from two small pieces, and recovers at once if the base delay is unchanged.
 */

/** The queueing delay that a transfer aims at, in milliseconds, and the most that any option allows. */
const TARGET_MS = 50;
const TARGET_MS_MAX = 30_000;
/** The time for which a piece should occupy the link. */
const PIECE_MS = 40;
/** About one packet. Smaller pieces would consist largely of headers. */
const PIECE_BYTES_MIN = 1_400;
/** The factor by which the window grows in each round trip without a queue: after a queue, and at most. */
const GAIN_MIN = 1.2;
const GAIN_MAX = 3;
/** The fewest arrivals by which the link is judged, so that one late piece changes nothing. */
const SAMPLES_MIN = 3;
/** Arrivals are bursty if this share of so many is bunched. Longer delays do not count: TCP's recovery from a loss has them. */
const BURSTS = { share: 0.4, samples: 16, delayMsMax: 500 };
/** The target grows by this multiple of the jitter, up to a limit. A busy machine or a radio link delays pieces without a queue. */
const JITTER = { factor: 6, msMax: 70, samples: 16 };
const FEW_PIECES = 3;
/** A transfer that has lost all but this part of its rate checks early whether its path has become longer. */
const SLOWED_PART = 1 / 2;
/** A further piece is sent once this part of it fits into the window. */
const FITTING_PART = 0.8;
/** The part of a round trip over which the pieces of a window are sent. */
const SPREAD = 0.75;
/** Pieces that would be sent within this time of each other are sent together. */
const GAP_MS_MIN = 4;

export interface FlowOptions {
  /** The most pieces in flight. */
  readonly piecesMax: number;
  readonly pieceBytesMax: number;
  readonly pieceBytesMin?: number;
  /** The queueing delay to aim at, in milliseconds. */
  readonly targetMs?: number;
  /** Raises that delay to this many round trips. With one piece in flight, n of them use n / (n + 1) of the link. */
  readonly targetRoundTrips?: number;
}

/** A message in flight: a batch, a page or a chunk. */
export interface Piece {
  readonly sentAt: number;
  /** The size that was sent or requested. */
  readonly bytes: number;
}

interface Sample {
  readonly at: number;
  readonly tookMs: number;
  /** The bytes that arrived while the piece was in flight, with its own. */
  readonly flight: number;
  readonly bytes: number;
  readonly askedBytes: number;
}

/** Decides the size and the time of the pieces in one direction of a link. Times are milliseconds on the caller's clock. */
export class Flow {
  readonly #options: Required<FlowOptions>;
  #base = new BaseDelay();
  #window: number;
  /** The pieces in flight, each with the value of `#delivered` when it was sent. */
  readonly #flight = new Map<Piece, number>();
  #delivered = 0;
  /** The value of `#delivered` when the link was last empty. The pieces sent since then, before any arrived, met no queue. */
  #deliveredAtPause = 0;
  /** The arrivals of the last round trip. */
  #samples: Sample[] = [];
  /** The ratio of the pieces' real size to the requested one. */
  #fill = 1;
  /** The share of the recent pieces that arrived right after another. A slow link would have kept them apart. */
  #bunched = 0;
  /** The mean time by which a piece arrives later than the rate explains, in milliseconds. */
  #jitterMs = 0;
  /** The highest rate since the last probe. */
  #peakPerMs = 0;
  #gain = GAIN_MAX;
  #gainedAt = 0;
  #isGrowing = true;
  /** True from the time at which the base delay is due for a measurement until a small piece has had the link alone. */
  #isProbing = true;
  /** The window and the base delay before a restart. */
  #former = { window: 0, baseMs: 0 };
  /** True if the last piece ended a transfer. */
  #isIdle = false;
  #last: Piece = { sentAt: 0, bytes: 0 };

  constructor(options: FlowOptions) {
    const pieceBytesMin = Math.min(options.pieceBytesMin ?? PIECE_BYTES_MIN, options.pieceBytesMax);
    this.#options = { targetMs: TARGET_MS, targetRoundTrips: 0, ...options, pieceBytesMin };
    this.#window = this.#windowMin;
  }

  /** The size that the next piece should have. */
  get pieceBytes(): number {
    return this.#isProbing ? this.#options.pieceBytesMin : this.#plannedBytes;
  }

  /** The bytes that should be in flight. */
  get windowBytes(): number {
    return this.#isProbing ? this.#options.pieceBytesMin : Math.round(this.#window);
  }

  /** The highest rate of the last round trip, in bytes per millisecond; 0 before the first full piece. */
  get bytesPerMs(): number {
    return Math.max(0, ...this.#samples.map(({ flight, tookMs }) => flight / tookMs));
  }

  /** The round trip of the last full piece; 0 before the first. */
  get roundTripMs(): number {
    return this.#samples.at(-1)?.tookMs ?? 0;
  }

  /** True until the transfer has filled the link, or the largest window. */
  get isGrowing(): boolean {
    return this.#isGrowing;
  }

  /** How long the next piece must wait: 0 if it may be sent now, and infinite if another must arrive first. */
  waitMs(now: number): number {
    const { size } = this.#flight;
    if (size === 0) return 0;
    if (this.#isProbing || size >= this.#options.piecesMax) return Number.POSITIVE_INFINITY;
    let bytes = FITTING_PART * this.#plannedBytes;
    for (const piece of this.#flight.keys()) bytes += piece.bytes;
    if (size > 1 && bytes * this.#fill > this.#window) return Number.POSITIVE_INFINITY;
    // A burst would fill the queue, and TLS would deliver its pieces only together. So they are spread out.
    // After a pause no arrivals hold them back, so a window that fills the link needs its whole round trip.
    const spread = this.#deliveredAtPause === this.#delivered && !this.#isGrowing ? 1 : SPREAD;
    const gapMs = Math.min((this.#last.bytes * this.#fill) / this.#window, 1 / 2) * spread * this.roundTripMs;
    const leftMs = Math.min(this.#last.sentAt - now, 0) + gapMs;
    return leftMs < GAP_MS_MIN ? 0 : Math.ceil(leftMs);
  }

  /** Records that a piece of this size was sent or requested. It must be passed to `arrived` or `dropped` later. */
  sent(now: number, bytes = this.pieceBytes): Piece {
    const piece = { sentAt: now, bytes };
    if (this.#isProbing && this.#flight.size === 0) {
      this.#isProbing = false;
      this.#base.beginPeriod(now);
      this.#peakPerMs = 0;
    }
    if (this.#flight.size === 0) this.#deliveredAtPause = this.#delivered;
    this.#flight.set(piece, this.#delivered);
    this.#last = piece;
    return piece;
  }

  /** Records the acknowledgement or the reply. `isFull` is false if the piece was short because the data had ended. */
  arrived(piece: Piece, now: number, isFull: boolean, bytes = piece.bytes): void {
    const before = this.#flight.get(piece);
    if (before === undefined) return;
    this.#flight.delete(piece);
    this.#delivered += bytes;
    // The clock was set back.
    if (now < piece.sentAt) return;
    const tookMs = Math.max(now - piece.sentAt, 1);
    const beginsTransfer = this.#isIdle;
    this.#isIdle = !isFull;
    this.#base.measured(tookMs);
    if (!isFull || bytes === 0) return;
    // No queue of this flow has delayed the first piece, so the link has changed since the last transfer.
    if (beginsTransfer && tookMs > (9 / 8) * this.#base.ms + this.#targetMs) return this.#restart(this.#window);

    const flight = this.#delivered - before;
    this.#noteSpacing({ at: now, tookMs, flight, bytes });
    // A large piece that had the link to itself shows all there is to know.
    const kept = flight === bytes && 2 * bytes > this.#window ? 0 : SAMPLES_MIN - 1;
    const since = now - Math.min(tookMs, 2 * (this.#base.ms + this.#targetMs));
    this.#samples = this.#samples.filter(({ at }, i, all) => all.length - i <= kept || (kept > 0 && at >= since));
    this.#samples.splice(0, this.#samples.length - this.#options.piecesMax);
    this.#samples.push({ at: now, tookMs, flight, bytes, askedBytes: piece.bytes });
    // The first pieces after a pause have the link to themselves, and do not show what it can carry.
    const isInFirstWindow = before === this.#deliveredAtPause && flight + 2 * bytes < this.#window;
    const ownMs = Math.max(PIECE_MS, isInFirstWindow ? (2 * bytes * this.#base.ms) / this.#window : 0);
    const isUnqueued = tookMs < this.#base.ms + this.#targetMs + ownMs;
    this.#adjust(now, isUnqueued && (isInFirstWindow || 2 * flight < this.#window));
    const rate = this.bytesPerMs;
    this.#peakPerMs = Math.max(this.#peakPerMs, rate);
    this.#isProbing ||= this.#base.isDue(now, !isUnqueued && rate < SLOWED_PART * this.#peakPerMs);
  }

  /** Forgets a piece that was refused, or whose reply is no longer awaited. */
  dropped(piece: Piece): void {
    this.#flight.delete(piece);
  }

  /** Records a lost connection. The next may take another path, and gets less at first, so that something arrives. */
  broke(): void {
    this.#flight.clear();
    this.#restart(Math.max(this.#window, this.#former.window) / 2);
  }

  /** Compares an arrival with the one before. On a steady link it follows after about its own transmission. */
  #noteSpacing({ at, tookMs, flight, bytes }: Omit<Sample, 'askedBytes'>): void {
    const last = this.#samples.at(-1);
    if (last === undefined) return;
    const gapMs = at - last.at;
    const isBunched =
      flight > bytes && 2 * gapMs < (tookMs * bytes) / flight && tookMs < this.#base.ms + BURSTS.delayMsMax;
    this.#bunched += (Number(isBunched) - this.#bunched) / BURSTS.samples;
    const lateMs = flight > bytes ? Math.min(tookMs - last.tookMs, gapMs - (1.5 * bytes) / this.bytesPerMs) : 0;
    this.#jitterMs += (Math.min(Math.max(lateMs, 0), JITTER.msMax) - this.#jitterMs) / JITTER.samples;
  }

  /** Measures the link from scratch. If its round trip is as before, it continues with this window. */
  #restart(window: number): void {
    this.#samples = [];
    this.#former = { window, baseMs: this.#base.ms || this.#former.baseMs };
    this.#base = new BaseDelay();
    this.#window = this.#windowMin;
    this.#gain = GAIN_MAX;
    this.#isGrowing = this.#isProbing = true;
  }

  get #windowMin(): number {
    return Math.min(2, this.#options.piecesMax) * this.#options.pieceBytesMin;
  }

  get #targetMs(): number {
    const { targetMs, targetRoundTrips, pieceBytesMin } = this.#options;
    // On a slow link, the spare piece already covers the jitter.
    const jitterMs = Math.max(
      Math.min(JITTER.factor * this.#jitterMs, JITTER.msMax) - pieceBytesMin / this.bytesPerMs,
      0,
    );
    return Math.min(Math.max(targetMs + jitterMs, targetRoundTrips * this.#base.ms), TARGET_MS_MAX);
  }

  /** The number of pieces in a window. It leaves room for more, in case they turn out short. */
  get #pieces(): number {
    const { piecesMax } = this.#options;
    return Math.min(1 + Math.ceil((this.#base.ms + this.#targetMs) / PIECE_MS), Math.ceil(0.75 * piecesMax));
  }

  get #plannedBytes(): number {
    const { pieceBytesMin, pieceBytesMax } = this.#options;
    const pieces = Math.max(Math.min(this.#pieces, Math.floor(this.#window / pieceBytesMin)), 1);
    // Pieces of whole values fall short of their size.
    const fill = Math.min(Math.max(this.#fill, 1 / 2), 1);
    return Math.min(Math.round(this.#window / pieces / (pieces < this.#pieces ? 1 : fill)), pieceBytesMax);
  }

  /**
   * Sets the window from the arrivals of the last round trip. The window that the measured rate justifies is always
   * allowed. A larger one is tried only while the link shows no queue, since the rate can never exceed what the window has
   * offered. `mayOnlyGrow` is true if too little was in flight to have filled the link.
   */
  #adjust(now: number, mayOnlyGrow: boolean): void {
    const { piecesMax, pieceBytesMax, pieceBytesMin } = this.#options;
    const samples = this.#samples;
    const sum = (of: (sample: Sample) => number): number => samples.reduce((total, it) => total + of(it), 0);
    this.#fill = sum((it) => it.bytes) / sum((it) => it.askedBytes);
    const rate = this.bytesPerMs;
    const quickestMs = Math.min(...samples.map((it) => it.tookMs));
    const wayBytes = rate * (this.#base.ms + this.#targetMs);
    // A piece is acknowledged only when it is whole, so a full link needs one more in flight than its round trip holds.
    const spareBytes =
      piecesMax === 1 ? 0 : Math.max(wayBytes / (this.#pieces - 1), pieceBytesMin) * Math.max(this.#fill, 1);
    const addedMs = quickestMs - this.#base.ms;
    // Bursts come from a peer that is busy or waits for its disk. Less data would not shorten that delay.
    const isBursty = this.#bunched > BURSTS.share;
    // After a collapse of the rate, the quick samples are those from before it.
    const isLate = this.roundTripMs > 2 * quickestMs + BURSTS.delayMsMax;
    // A piece takes longer than the probe, also without a queue. But where the round trip holds few pieces, a further one
    // would double the queue, so only its greater size counts.
    const ownMs = Math.max(spareBytes - (wayBytes < FEW_PIECES * spareBytes ? pieceBytesMin : 0), 0) / rate;
    const isIdle = !isLate && (isBursty || addedMs < ownMs + this.#targetMs / 4);

    if (!isIdle) [this.#gain, this.#gainedAt] = [Math.min(GAIN_MIN, 1 + (2 * TARGET_MS) / this.#base.ms), now];
    else if (now - this.#gainedAt > 2 * quickestMs)
      [this.#gain, this.#gainedAt] = [Math.min(this.#gain ** 3, GAIN_MAX), now];
    // The delay so far grows with the size of the pieces.
    const gain = isBursty
      ? this.#gain
      : Math.min(this.#gain, (this.#targetMs + spareBytes / rate) / Math.max(addedMs, 1));
    const wanted = Math.max(wayBytes + spareBytes, isIdle ? gain * rate * quickestMs : 0);
    const isSameLink = this.#base.ms < 1.5 * this.#former.baseMs;
    if (isSameLink) this.#window = Math.max(this.#window, this.#former.window);
    if (isSameLink || !isIdle) this.#former = { window: 0, baseMs: 0 };
    const windowMax = this.#pieces * pieceBytesMax;
    const least = mayOnlyGrow || isIdle ? this.#window : this.#windowMin;
    this.#window = Math.min(Math.max(wanted, least), windowMax);
    assert(this.#window > 0, 'a flow has a window');
    this.#isGrowing = isIdle && this.#gain > GAIN_MIN && this.#window < windowMax;
  }
}

import { BLOCK_BYTES } from './hashing.js';

/** How long a piece may occupy a link. An ordinary write waits about this long behind a transfer. */
const PIECE_MS = 250;
const PIECE_BYTES_MIN = 256;
/** One round trip in this many is a probe of the minimum size, which measures the round trip. */
const PROBE_EVERY = 16;
/** After a pause this long the link may be another one, so its speed is measured again. */
const STALE_MS = 10_000;
/** The most pieces in flight. A browser opens as many connections to one server. */
const LANES_MAX = 6;

interface Waiting {
  readonly wanted: number | undefined;
  start(bytes: number, isProbe: boolean): void;
}

/**
 * Keeps transfers from filling the queue of a link. All of them together have one window of bytes in flight, whose size
 * follows the delay that it adds to the round trip, as in LEDBAT (RFC 6817).
 */
export class Pace {
  readonly #now: () => number;
  /** The window, and the number of pieces that may share it. */
  #bytes = PIECE_BYTES_MIN;
  #lanes = 1;
  /** The round trips until the next probe. */
  #untilProbe = 0;
  /** The shortest round trips before and since the last probe. */
  #before = Number.POSITIVE_INFINITY;
  #since = Number.POSITIVE_INFINITY;
  #endedAt = Number.NEGATIVE_INFINITY;
  readonly #waiting = new Set<Waiting>();
  readonly #inFlight = { pieces: 0, bytes: 0, isExclusive: false };

  constructor(now = (): number => performance.now()) {
    this.#now = now;
  }

  /**
   * Runs `move` in its turn. It transfers at most `bytesMax` bytes, and returns a result and their number. A piece that
   * says how many bytes it `wanted` shares the window with others. Any other has the link to itself.
   */
  run<T>(move: (bytesMax: number) => Promise<readonly [result: T, bytes: number]>, wanted?: number): Promise<T> {
    return new Promise((resolve, reject) => {
      const start = (bytesMax: number, isProbe: boolean): void =>
        void this.#move(move, bytesMax, isProbe).then(resolve, reject);
      this.#waiting.add({ wanted, start });
      this.#admit();
    });
  }

  #admit(): void {
    const inFlight = this.#inFlight;
    for (const next of this.#waiting) {
      const isIdle = inFlight.pieces === 0;
      if (isIdle && this.#now() - this.#endedAt > STALE_MS) {
        [this.#bytes, this.#lanes, this.#untilProbe] = [PIECE_BYTES_MIN, 1, 0];
      }
      const isProbe = this.#untilProbe <= 0;
      const isExclusive = isProbe || next.wanted === undefined;
      const sharing = isExclusive ? 1 : Math.min(this.#lanes, inFlight.pieces + this.#waiting.size);
      const share = isProbe ? PIECE_BYTES_MIN : Math.max(PIECE_BYTES_MIN, Math.floor(this.#bytes / sharing));
      const bytes = Math.min(share, next.wanted ?? share);
      const fits = inFlight.pieces < this.#lanes && inFlight.bytes + bytes <= this.#bytes + sharing * PIECE_BYTES_MIN;
      if (!isIdle && (isExclusive || inFlight.isExclusive || !fits)) return;
      this.#waiting.delete(next);
      this.#untilProbe = isProbe ? PROBE_EVERY - 1 : this.#untilProbe - 1 / sharing;
      inFlight.isExclusive = isExclusive;
      next.start(bytes, isProbe);
    }
  }

  async #move<T>(move: (bytesMax: number) => Promise<readonly [T, number]>, max: number, isProbe: boolean): Promise<T> {
    const inFlight = this.#inFlight;
    const [startedAt, ahead] = [this.#now(), inFlight.bytes];
    inFlight.pieces += 1;
    inFlight.bytes += max;
    try {
      const [value, bytes] = await move(max);
      this.#endedAt = this.#now();
      const tookMs = this.#endedAt - startedAt;
      if (isProbe) [this.#before, this.#since] = [this.#since, tookMs];
      // A reply without content says nothing about the window.
      else this.#adjust(bytes === 0 ? 0 : ahead + bytes, tookMs);
      return value;
    } catch (thrown) {
      // A failure leaves the measurements stale.
      this.#endedAt = Number.NEGATIVE_INFINITY;
      throw thrown;
    } finally {
      inFlight.pieces -= 1;
      inFlight.bytes -= max;
      this.#admit();
    }
  }

  #adjust(bytes: number, tookMs: number): void {
    this.#since = Math.min(this.#since, tookMs);
    const queuedMs = tookMs - Math.min(this.#before, this.#since);
    this.#lanes = queuedMs < PIECE_MS ? Math.min(this.#lanes + 1, LANES_MAX) : Math.ceil(this.#lanes / 2);
    if (bytes === 0) return;
    // The shortest round trip includes a piece of the minimum size.
    const beyond = bytes - PIECE_BYTES_MIN;
    const fitting = beyond <= 0 ? 2 * bytes : Math.floor(Math.min(4 * bytes, (beyond * PIECE_MS) / queuedMs));
    // A short piece that was quick does not show that a longer one would be slow.
    const next = queuedMs < PIECE_MS ? Math.max(fitting, this.#bytes) : fitting;
    this.#bytes = Math.max(PIECE_BYTES_MIN, Math.min(next, BLOCK_BYTES));
  }
}

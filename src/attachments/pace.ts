import { BLOCK_BYTES } from './hashing.js';

/** How long a piece may occupy a link. An ordinary write waits about this long behind a transfer. */
const PIECE_MS = 250;
const PIECE_BYTES_MIN = 256;
/** One piece in this many is a probe of the minimum size, which measures the round trip. */
const PROBE_EVERY = 16;
/** After a pause this long the link may be another one, so its speed is measured again. */
const STALE_MS = 10_000;

/**
 * Keeps transfers from filling the queue of a link. All of them together have one piece in flight, whose size follows
 * the delay that it adds to the round trip, as in LEDBAT (RFC 6817).
 */
export class Pace {
  readonly #now: () => number;
  #bytes = PIECE_BYTES_MIN;
  #pieces = 0;
  /** The shortest round trips before and since the last probe. */
  #before = Number.POSITIVE_INFINITY;
  #since = Number.POSITIVE_INFINITY;
  #endedAt = Number.NEGATIVE_INFINITY;
  #last: Promise<unknown> = Promise.resolve();

  constructor(now = (): number => performance.now()) {
    this.#now = now;
  }

  /** Runs `move` after all earlier ones. It transfers at most `bytesMax` bytes, and returns a result and their number. */
  run<T>(move: (bytesMax: number) => Promise<readonly [result: T, bytes: number]>): Promise<T> {
    const result = this.#last.then(async () => {
      const startedAt = this.#now();
      if (startedAt - this.#endedAt > STALE_MS) [this.#bytes, this.#pieces] = [PIECE_BYTES_MIN, 0];
      const isProbe = this.#pieces++ % PROBE_EVERY === 0;
      // A failure leaves the measurements stale.
      this.#endedAt = Number.NEGATIVE_INFINITY;
      const [value, bytes] = await move(isProbe ? PIECE_BYTES_MIN : this.#bytes);
      this.#endedAt = this.#now();
      const tookMs = this.#endedAt - startedAt;
      if (isProbe) [this.#before, this.#since] = [this.#since, tookMs];
      else this.#adjust(bytes, tookMs);
      return value;
    });
    this.#last = result.catch(() => undefined);
    return result;
  }

  #adjust(bytes: number, tookMs: number): void {
    this.#since = Math.min(this.#since, tookMs);
    const queuedMs = tookMs - Math.min(this.#before, this.#since);
    // The shortest round trip includes a piece of the minimum size.
    const beyond = bytes - PIECE_BYTES_MIN;
    const fitting = beyond <= 0 ? 2 * bytes : Math.floor(Math.min(4 * bytes, (beyond * PIECE_MS) / queuedMs));
    // A short piece that was quick does not show that a longer one would be slow.
    const next = queuedMs < PIECE_MS ? Math.max(fitting, this.#bytes) : fitting;
    this.#bytes = Math.max(PIECE_BYTES_MIN, Math.min(next, BLOCK_BYTES));
  }
}

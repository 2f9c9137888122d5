import type { BaristaError } from '../errors.js';

/** Milliseconds that an endpoint is skipped after a failure. The pause doubles with each consecutive failure. */
const BACKOFF_MS = 50;
const BACKOFF_MS_MAX = 5_000;

/** Exponential backoff: `firstMs`, doubled once for each of `failures`, and at most `maxMs`. */
export function backoffMs(firstMs: number, failures: number, maxMs: number): number {
  return Math.min(firstMs * 2 ** failures, maxMs);
}

/** Tracks the consecutive failures of one endpoint. All calls of a client share it. */
export class Backoff {
  /** The monotonic time, in milliseconds, from which the endpoint may be used again. */
  untilMs = 0;
  /** The error of the last request; null if that succeeded. */
  lastError: BaristaError | null = null;
  readonly #jitter: () => number;
  #failures = 0;

  /** `jitter` returns a random number from 0 to 1, so that clients do not all return at the same time. */
  constructor(jitter: () => number) {
    this.#jitter = jitter;
  }

  succeeded(): void {
    this.#failures = 0;
    this.untilMs = 0;
    this.lastError = null;
  }

  failed(error: BaristaError, nowMs: number): void {
    this.lastError = error;
    // Calls that fail together, such as with their shared connection, count as one failure.
    if (this.untilMs > nowMs) return;
    const delayMs = backoffMs(BACKOFF_MS, this.#failures, BACKOFF_MS_MAX);
    this.#failures += 1;
    this.untilMs = nowMs + delayMs * (0.5 + this.#jitter() / 2);
  }
}

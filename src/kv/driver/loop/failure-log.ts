/** The interval before the first repetition. It doubles each time, up to the maximum. */
const REPEATED_AFTER_MS = 60_000;
const REPEATED_AFTER_MS_MAX = 6 * 3_600_000;

/** Throttles the logging of consecutive failures: at their start, at growing intervals, and at their end. */
export class FailureLog {
  #since: number | null = null;
  #nextAt = 0;
  #intervalMs = 0;
  readonly #logAfterMs: number;

  /** Failures that end within `logAfterMs` are not logged. */
  constructor(logAfterMs: number) {
    this.#logAfterMs = logAfterMs;
  }

  /** Records a failure. True if it should be logged. */
  failed(now: number): boolean {
    if (this.#since === null) {
      this.#since = now;
      this.#nextAt = now + this.#logAfterMs;
      this.#intervalMs = 0;
    }
    if (now < this.#nextAt) return false;
    this.#intervalMs = Math.min(Math.max(2 * this.#intervalMs, REPEATED_AFTER_MS), REPEATED_AFTER_MS_MAX);
    this.#nextAt = now + this.#intervalMs;
    return true;
  }

  /** Records a success. Returns how many milliseconds the failures lasted if they were logged, else null. */
  succeeded(now: number): number | null {
    const lastedMs = this.#since === null || this.#intervalMs === 0 ? null : now - this.#since;
    this.#since = null;
    return lastedMs;
  }
}

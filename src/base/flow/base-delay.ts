/** A period lasts this many round trips, and at least this long. Each begins with a probe, which idles the link for one. */
const PERIOD_ROUND_TRIPS = 50;
const PERIOD_MS_MIN = 10_000;
/** The first period is this part of the others, since the handshakes of a new connection may have delayed its probe. */
const FIRST_PART = 1 / 4;
/** A measurement counts for two periods, and at least this long. A transfer yields to other traffic for as long. */
const MEMORY_MS_MIN = 30_000;

interface Period {
  readonly begunAt: number;
  shortestMs: number;
}

/** The round trip of a link with an empty queue: the shortest of the last periods. It forgets, because routes change. */
export class BaseDelay {
  /** In milliseconds; 0 before the first measurement. */
  ms = 0;
  #periods: Period[] = [];
  #begun = 0;
  /** Follows the shortest round trip ever, so that the queue of other traffic cannot make the probes rare. */
  #periodMs = Number.POSITIVE_INFINITY;

  /** True if the next period should begin. */
  isDue(now: number): boolean {
    const periodMs = this.#begun === 1 ? FIRST_PART * this.#periodMs : this.#periodMs;
    return Math.abs(now - (this.#periods.at(-1)?.begunAt ?? now)) >= periodMs;
  }

  /** Call this when a small piece is sent while nothing else is in flight. */
  beginPeriod(now: number): void {
    const memoryMs = Math.max(MEMORY_MS_MIN, 1.5 * this.#periodMs);
    this.#periods = this.#periods.filter(({ begunAt }) => begunAt <= now && now - begunAt < memoryMs);
    this.#begun += 1;
    this.#periods.push({ begunAt: now, shortestMs: Number.POSITIVE_INFINITY });
  }

  measured(tookMs: number): void {
    const current = this.#periods.at(-1);
    if (current === undefined) return;
    current.shortestMs = Math.min(current.shortestMs, tookMs);
    this.ms = Math.min(...this.#periods.map(({ shortestMs }) => shortestMs));
    this.#periodMs = Math.min(this.#periodMs, Math.max(PERIOD_ROUND_TRIPS * tookMs, PERIOD_MS_MIN));
  }
}

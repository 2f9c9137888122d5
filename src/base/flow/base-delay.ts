/** A period lasts this many round trips, and at least this long. Each begins with a probe, which idles the link for one. */
const PERIOD_ROUND_TRIPS = 50;
const PERIOD_MS_MIN = 10_000;
/** The first period is this part of the others, since the handshakes of a new connection may have delayed its probe. */
const FIRST_PART = 1 / 4;
/** A measurement counts for two periods, and at least this long. A transfer yields to other traffic for as long. */
const MEMORY_MS_MIN = 30_000;

/**
 * A probe that is late by this much, in milliseconds, may have taken a longer path. A lesser delay costs little of the rate,
 * and no path adds more than a geostationary satellite.
 */
const DETOUR_MS = { min: 60, max: 700 };
/** A queue grows and shrinks. The delay is a path if so many short periods agree within this part of it. */
const STEADY = { periods: 3, tries: 4, periodMs: 1_500, roundTrips: 5, part: 1 / 8 };

interface Period {
  readonly begunAt: number;
  shortestMs: number;
}

/**
 * The round trip of a link with an empty queue: the shortest of the last periods. It forgets, because routes change: after
 * half a minute, or within seconds if the added delay is too steady for a queue.
 */
export class BaseDelay {
  /** In milliseconds; 0 before the first measurement. */
  ms = 0;
  #periods: Period[] = [];
  #begun = 0;
  /** The periods in a row that have looked like a detour. If they do not agree soon, the delay is a queue or jitter. */
  #detours = 0;
  /** Follows the shortest round trip ever, so that the queue of other traffic cannot make the probes rare. */
  #periodMs = Number.POSITIVE_INFINITY;

  /** True if the next period should begin. `hasSlowed` is true if the rate has collapsed during this one. */
  isDue(now: number, hasSlowed: boolean): boolean {
    const current = this.#periods.at(-1);
    if (current === undefined) return false;
    const usualMs = this.#begun === 1 ? FIRST_PART * this.#periodMs : this.#periodMs;
    const shortMs = Math.max(STEADY.periodMs, STEADY.roundTrips * current.shortestMs);
    const isInDoubt = this.#detours < STEADY.tries && (hasSlowed || this.#isDetour(current.shortestMs));
    return Math.abs(now - current.begunAt) >= (isInDoubt ? Math.min(shortMs, usualMs) : usualMs);
  }

  #isDetour(tookMs: number): boolean {
    return tookMs - this.ms >= DETOUR_MS.min && tookMs - this.ms <= DETOUR_MS.max;
  }

  /** Call this when a small piece is sent while nothing else is in flight. */
  beginPeriod(now: number): void {
    const memoryMs = Math.max(MEMORY_MS_MIN, 1.5 * this.#periodMs);
    this.#periods = this.#periods.filter(({ begunAt }) => begunAt <= now && now - begunAt < memoryMs);
    const recent = this.#periods.slice(-STEADY.periods).map(({ shortestMs }) => shortestMs);
    const least = Math.min(...recent);
    const isSteady = recent.length === STEADY.periods && Math.max(...recent) - least <= STEADY.part * (least - this.ms);
    this.#detours = this.#isDetour(recent.at(-1) ?? this.ms) ? this.#detours + 1 : 0;
    if (isSteady && this.#isDetour(least)) this.#periods = this.#periods.slice(-STEADY.periods);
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

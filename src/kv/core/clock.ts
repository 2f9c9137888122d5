import { TIME_MAX, TTL_MS_MAX } from '../../base/limits.js';

/** `logical` is a counter; `hybrid` a hybrid logical clock, so that "last writer" means what people expect. */
export type ClockKind = 'logical' | 'hybrid';

/**
 * A hybrid accept time is the wall clock in milliseconds times 2^11, plus a counter. It fits into 53 bits until 2109.
 */
export const HYBRID_TICKS_PER_MS = 2048;

/**
 * The rate of a hybrid clock that is ahead of the wall clock, by no more than other replicas accept. It runs on, so
 * that values expire in time, but slower, so that the wall clock catches up. The clocks of others may drive it on.
 */
const NEAR_RATE = 15 / 16;
/** The rate of a hybrid clock that is further ahead. Other replicas wait until it is back within what they accept. */
const FAR_RATE = 1 / 16;
/**
 * How long a clock that is further ahead first runs on at full speed, in milliseconds. So a value that was about to
 * expire when the wall clock was set back still does.
 */
const STEADY_MS = 60_000;
/** A clock that is ahead by this many milliseconds more than others accept is corrected, and not waited for. */
export const WRONG_MS = 15 * 60_000;

/**
 * Converts milliseconds to a difference of accept times. A logical clock knows no time: a millisecond is one accept
 * time.
 */
export function acceptTimeSpan(kind: ClockKind, ms: number): number {
  return kind === 'hybrid' ? ms * HYBRID_TICKS_PER_MS : ms;
}

/**
 * Gives accept times, strictly increasing (Lamport 1978; the hybrid form is Kulkarni et al., OPODIS 2014). The clock
 * passes every accept time that it observes, so what a replica has seen stands before what it writes. Its owner
 * observes nothing beyond `limit`, or one wrong wall clock would drag every clock along.
 */
export class AcceptClock {
  #latest = 0;
  readonly kind: ClockKind;
  readonly #maxDriftMs: number | null;
  /**
   * Returns the milliseconds of a clock that nobody sets. If null, this clock stands still while it is ahead of the
   * wall clock.
   */
  readonly #steady: (() => number) | null;
  /** The reading of `#steady` when `#latest` was reached. */
  #reachedAt = 0;
  /**
   * While this clock is further ahead than others accept, the time up to which it runs at full speed, in milliseconds.
   * Else 0.
   */
  #steadyUntil = 0;

  /**
   * `maxDriftMs` is how many milliseconds an accept time of another replica may be ahead of the wall clock; null for
   * any number.
   */
  constructor(kind: ClockKind, maxDriftMs: number | null, steady: (() => number) | null = null) {
    this.kind = kind;
    this.#steady = kind === 'hybrid' ? steady : null;
    this.#maxDriftMs = kind === 'hybrid' ? maxDriftMs : null;
  }

  /** The highest accept time that was given or observed. All that are given later are above it. */
  get latest(): number {
    return this.#latest;
  }

  /**
   * The accept time that this clock shows while the wall clock shows `now`. Values that expire by then are gone. A
   * logical clock does not read `now`.
   */
  reading(now: number): number {
    const wall = this.kind === 'hybrid' ? Math.min(Math.floor(now) * HYBRID_TICKS_PER_MS, TIME_MAX - 1) : 0;
    return Math.max(this.#latest, this.#isAhead(now) ? toTicks(this.#shown(now)) : wall);
  }

  /**
   * The accept time that this clock will show `ms` milliseconds after it gave `acceptTime`, at `now`, if no other clock
   * drives it on.
   */
  after(acceptTime: number, ms: number, now: number): number {
    if (!this.#isAhead(now)) return Math.min(acceptTime + acceptTimeSpan(this.kind, ms), TIME_MAX);
    const wall = Math.floor(now);
    return toTicks(this.#goOn(acceptTime / HYBRID_TICKS_PER_MS, wall, { wall: wall + ms }).time);
  }

  /** The wall clock's time, as an accept time, when this clock will show `acceptTime`. */
  wallAt(acceptTime: number, now: number): number {
    if (!this.#isAhead(now)) return acceptTime;
    return toTicks(this.#goOn(this.#shown(now), Math.floor(now), { time: acceptTime / HYBRID_TICKS_PER_MS }).wall);
  }

  /**
   * The highest accept time to take from others while the wall clock shows `now`. A logical clock has no limit. If this
   * clock is wrong, the wall clock may be the one at fault, and the limit is beyond this clock by eight times
   * the error, or ten years at most.
   */
  limit(now: number): number {
    if (!this.isWrong(this.#latest, now)) return this.wallLimit(now);
    const marginMs = Math.min(8 * this.aheadMs(this.#latest, now), TTL_MS_MAX);
    return Math.min(this.#latest + marginMs * HYBRID_TICKS_PER_MS, TIME_MAX);
  }

  /** The highest accept time that is plausible by the wall clock. */
  wallLimit(now: number): number {
    if (this.#maxDriftMs === null) return TIME_MAX;
    return Math.min((Math.floor(now) + this.#maxDriftMs + 1) * HYBRID_TICKS_PER_MS - 1, TIME_MAX);
  }

  /** True if the accept time is too far ahead of the wall clock to wait for it. */
  isWrong(acceptTime: number, now: number): boolean {
    return acceptTime - WRONG_MS * HYBRID_TICKS_PER_MS > this.wallLimit(now);
  }

  /** Turns the clock back. Only a new origin may use it afterwards. */
  reset(acceptTime: number): void {
    this.#reach(acceptTime);
  }

  /** How many milliseconds a hybrid accept time is ahead of the wall clock. */
  aheadMs(acceptTime: number, now: number): number {
    return Math.floor(acceptTime / HYBRID_TICKS_PER_MS) - Math.floor(now);
  }

  /** Moves past an accept time that was received. */
  observe(acceptTime: number): void {
    if (acceptTime > this.#latest) this.#reach(acceptTime);
  }

  /** Moves a hybrid clock up to the wall clock. */
  advance(now: number): void {
    this.observe(this.reading(now));
  }

  /**
   * Gives the next accept time, above everything given or observed so far and above `after`; null once the largest
   * exact integer is reached. `now` is the wall clock in milliseconds, which a logical clock does not read.
   */
  next(after: number, now: number): number | null {
    let time = Math.max(this.#latest, after) + 1;
    if (this.kind === 'hybrid') time = Math.max(time, Math.floor(now) * HYBRID_TICKS_PER_MS, this.reading(now));
    if (time > TIME_MAX) return null;
    this.#reach(time);
    return time;
  }

  #reach(time: number): void {
    this.#latest = time;
    if (this.#steady !== null) this.#reachedAt = this.#steady();
  }

  /**
   * True if this clock runs on ahead of the wall clock. The lead counts as of when it reached `#latest`, by the wall
   * clock as it is set now.
   */
  #isAhead(now: number): boolean {
    if (this.#steady === null) return false;
    const latest = this.#latest / HYBRID_TICKS_PER_MS;
    const ahead = latest - Math.floor(now) + this.#passed;
    const isFar = this.#maxDriftMs !== null && ahead > this.#maxDriftMs;
    if (!isFar) this.#steadyUntil = 0;
    else if (this.#steadyUntil === 0) this.#steadyUntil = latest + STEADY_MS;
    // A lead of less than a millisecond is only the counter.
    return ahead >= 1;
  }

  /** Milliseconds since this clock reached `#latest`. */
  get #passed(): number {
    return Math.max((this.#steady?.() ?? 0) - this.#reachedAt, 0);
  }

  /** The time that this clock shows while it is ahead, in milliseconds. */
  #shown(now: number): number {
    const wall = Math.floor(now);
    return this.#goOn(this.#latest / HYBRID_TICKS_PER_MS, wall - this.#passed, { wall }).time;
  }

  /**
   * Runs this clock on from `time` and the wall clock from `wall`, until one of them shows its `end`. All are in
   * milliseconds.
   */
  #goOn(
    time: number,
    wall: number,
    end: { readonly time: number } | { readonly wall: number },
  ): { readonly time: number; readonly wall: number } {
    const near = this.#maxDriftMs ?? Number.POSITIVE_INFINITY;
    const [timeEnd, wallEnd] =
      'time' in end ? [end.time, Number.POSITIVE_INFINITY] : [Number.POSITIVE_INFINITY, end.wall];
    while (time > wall && time < timeEnd && wall < wallEnd) {
      const ahead = time - wall;
      let [rate, until] = [NEAR_RATE, ahead / (1 - NEAR_RATE)];
      if (ahead > near && time < this.#steadyUntil) [rate, until] = [1, this.#steadyUntil - time];
      else if (ahead > near) [rate, until] = [FAR_RATE, (ahead - near) / (1 - FAR_RATE)];
      // Each phase lasts at least one tick, or the loop would not end.
      const passed = Math.min(wallEnd - wall, (timeEnd - time) / rate, Math.max(until, 1 / HYBRID_TICKS_PER_MS));
      time += rate * passed;
      wall += passed;
    }
    if (time > wall) return { time, wall };
    const both = Math.max(time, wall, Math.min(timeEnd, wallEnd));
    return { time: both, wall: both };
  }
}

function toTicks(ms: number): number {
  return Math.min(Math.floor(ms * HYBRID_TICKS_PER_MS), TIME_MAX - 1);
}

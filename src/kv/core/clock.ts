import { TIME_MAX, TTL_MS_MAX } from '../../base/limits.js';

/** `logical` is a Lamport clock. `hybrid` is a hybrid logical clock, so that last-write-wins follows real time. */
export type ClockKind = 'logical' | 'hybrid';

/**
 * A hybrid accept time is the wall clock in milliseconds times 2^11, plus a counter. It fits into 53 bits until 2109.
 */
export const HYBRID_TICKS_PER_MS = 2048;

/**
 * The rate of a clock that is ahead of the wall clock within the drift limit: values still expire, and it slews back.
 */
const NEAR_RATE = 15 / 16;
/** The rate of a clock beyond the drift limit. Peers defer its writes until it is within the limit again. */
const FAR_RATE = 1 / 16;
/** A clock beyond the drift limit first keeps full speed for this long, so that imminent expiries still happen. */
const STEADY_MS = 60_000;
/** A clock that exceeds the drift limit by this much is corrected instead of awaited. */
export const WRONG_MS = 15 * 60_000;

/** Converts the machine's wall clock to the cluster's time. See `WallClock`. */
interface Wall {
  at(now: number): number;
  isUnset(now: number): boolean;
}

const PLAIN_WALL: Wall = { at: Math.floor, isUnset: () => false };

/** Converts milliseconds to a difference of accept times. A logical clock counts one per millisecond. */
export function acceptTimeSpan(kind: ClockKind, ms: number): number {
  return kind === 'hybrid' ? ms * HYBRID_TICKS_PER_MS : ms;
}

/**
 * Issues strictly increasing accept times (Lamport 1978; hybrid form: Kulkarni et al., OPODIS 2014). The caller must
 * not observe times beyond `limit`, or one wrong wall clock would drag every clock along.
 */
export class AcceptClock {
  #latest = 0;
  readonly kind: ClockKind;
  readonly #wall: Wall;
  readonly #maxDriftMs: number | null;
  /** A monotonic clock in milliseconds. Without one, this clock stops while it is ahead of the wall clock. */
  readonly #steady: (() => number) | null;
  /** The reading of `#steady` when `#latest` was reached. */
  #reachedAt = 0;
  /** The end of the full-speed phase beyond the drift limit, in milliseconds; 0 within the limit. */
  #steadyUntil = 0;

  /** `maxDriftMs` is how far a peer's accept time may be ahead of the wall clock; null for no limit. */
  constructor(kind: ClockKind, maxDriftMs: number | null, steady: (() => number) | null = null, wall = PLAIN_WALL) {
    this.#wall = wall;
    this.kind = kind;
    this.#steady = kind === 'hybrid' ? steady : null;
    this.#maxDriftMs = kind === 'hybrid' ? maxDriftMs : null;
  }

  /** The highest accept time issued or observed. */
  get latest(): number {
    return this.#latest;
  }

  /** The current accept time, against which values expire. A logical clock ignores `now`. */
  reading(now: number): number {
    const wall = this.kind === 'hybrid' ? Math.min(this.#wall.at(now) * HYBRID_TICKS_PER_MS, TIME_MAX - 1) : 0;
    return Math.max(this.#latest, this.#isAhead(now) ? toTicks(this.#shown(now)) : wall);
  }

  /** The expected reading `ms` milliseconds after this clock issued `acceptTime` at `now`. */
  after(acceptTime: number, ms: number, now: number): number {
    if (!this.#isAhead(now)) return Math.min(acceptTime + acceptTimeSpan(this.kind, ms), TIME_MAX);
    const wall = this.#wall.at(now);
    return toTicks(this.#goOn(acceptTime / HYBRID_TICKS_PER_MS, wall, { wall: wall + ms }).time);
  }

  /** The wall clock time, as an accept time, at which this clock will read `acceptTime`. */
  wallAt(acceptTime: number, now: number): number {
    const offset = acceptTimeSpan(this.kind, this.offsetMs(now));
    if (!this.#isAhead(now)) return Math.max(acceptTime - offset, 0);
    const { wall } = this.#goOn(this.#shown(now), this.#wall.at(now), { time: acceptTime / HYBRID_TICKS_PER_MS });
    return Math.max(toTicks(wall) - offset, 0);
  }

  /** How far the cluster's time is ahead of the machine's wall clock. */
  offsetMs(now: number): number {
    return this.#wall.at(now) - Math.floor(now);
  }

  /**
   * The highest accept time to accept from peers. If this clock looks wrong, the wall clock may be at fault, so the
   * limit is then ahead of this clock by eight times the error, and at most ten years.
   */
  limit(now: number): number {
    if (!this.isWrong(this.#latest, now)) return this.wallLimit(now);
    const marginMs = Math.min(8 * this.aheadMs(this.#latest, now), TTL_MS_MAX);
    return Math.min(this.#latest + marginMs * HYBRID_TICKS_PER_MS, TIME_MAX);
  }

  /** The highest accept time that is plausible by the wall clock. */
  wallLimit(now: number): number {
    if (this.#maxDriftMs === null || this.#wall.isUnset(now)) return TIME_MAX;
    return Math.min((this.#wall.at(now) + this.#maxDriftMs + 1) * HYBRID_TICKS_PER_MS - 1, TIME_MAX);
  }

  /** True if the accept time is too far ahead of the wall clock to wait for it. */
  isWrong(acceptTime: number, now: number): boolean {
    return acceptTime - WRONG_MS * HYBRID_TICKS_PER_MS > this.wallLimit(now);
  }

  /** Sets the clock back. Only a new origin may use it afterwards. */
  reset(acceptTime: number): void {
    this.#reach(acceptTime);
  }

  /** How many milliseconds a hybrid accept time is ahead of the wall clock. */
  aheadMs(acceptTime: number, now: number): number {
    return Math.floor(acceptTime / HYBRID_TICKS_PER_MS) - this.#wall.at(now);
  }

  /** Moves past an accept time that was received. */
  observe(acceptTime: number): void {
    if (acceptTime > this.#latest) this.#reach(acceptTime);
  }

  /** Moves a hybrid clock up to the wall clock. */
  advance(now: number): void {
    this.observe(this.reading(now));
  }

  /** Issues the next accept time, above `latest` and `after`; null once the largest safe integer is reached. */
  next(after: number, now: number): number | null {
    let time = Math.max(this.#latest, after) + 1;
    if (this.kind === 'hybrid') time = Math.max(time, this.#wall.at(now) * HYBRID_TICKS_PER_MS, this.reading(now));
    if (time > TIME_MAX) return null;
    this.#reach(time);
    return time;
  }

  #reach(time: number): void {
    this.#latest = time;
    if (this.#steady !== null) this.#reachedAt = this.#steady();
  }

  /** True if this clock was ahead of the wall clock, as that is set now, when it reached `#latest`. */
  #isAhead(now: number): boolean {
    if (this.#steady === null) return false;
    const latest = this.#latest / HYBRID_TICKS_PER_MS;
    const ahead = latest - this.#wall.at(now) + this.#passed;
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

  /** This clock's reading while it is ahead, in milliseconds. */
  #shown(now: number): number {
    const wall = this.#wall.at(now);
    return this.#goOn(this.#latest / HYBRID_TICKS_PER_MS, wall - this.#passed, { wall }).time;
  }

  /** Projects this clock from `time` and the wall clock from `wall` until one reaches `end`, in milliseconds. */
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

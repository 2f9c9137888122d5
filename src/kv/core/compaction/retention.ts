import { DEFAULT_HORIZON_MS } from '../../../base/limits.js';
import type { Horizon } from '../messages/messages.js';
import type { ArrivalInterval, RetentionState } from '../ports/state.js';

/** The number of intervals into which a period is divided. A write is retained for up to one interval longer. */
export const INTERVALS = 16;

/**
 * Tracks when writes arrived, since every retention period starts then. All are measured in uptime, so neither a
 * clock jump nor downtime shortens the wait for retries or for other members.
 */
export class Retention {
  horizon: Horizon;
  /** See `RetentionState`. */
  isUnlinked: boolean;
  hasDevices: boolean;
  readonly #retainedMs: number;
  /** The arrivals whose retries are awaited, and those that wait for the horizon. */
  readonly #recent: ArrivalInterval[];
  readonly #waiting: ArrivalInterval[];
  #uptime: number;
  /** The monotonic clock when `#uptime` was reached. */
  #at: number | null = null;

  /** `retainedMs` is the minimum time that a write stays in the log. */
  constructor(retainedMs: number, stored: RetentionState) {
    this.#retainedMs = retainedMs;
    this.horizon = stored.horizon;
    this.isUnlinked = stored.isUnlinked === true;
    this.hasDevices = stored.hasDevices === true;
    this.#uptime = stored.uptime;
    this.#recent = copied(stored.recent);
    // An interval that was stored by another clock must not end later than one that begins now.
    limitTo(this.#recent, this.#uptime, retainedMs);
    this.#waiting = copied(stored.waiting);
  }

  get state(): RetentionState {
    const recent = copied(this.#recent);
    const waiting = copied(this.#waiting);
    return {
      horizon: this.horizon,
      uptime: this.#uptime,
      recent,
      waiting,
      ...(this.hasDevices && { hasDevices: true }),
      ...(this.isUnlinked && { isUnlinked: true }),
    };
  }

  /** The replica's total uptime across restarts, in milliseconds. */
  get uptime(): number {
    return this.#uptime;
  }

  /** Adds the time since the last call. `steady` is the reading of a monotonic clock. */
  advance(steady: number): void {
    this.#uptime += Math.max(0, Math.floor(steady) - (this.#at ?? steady));
    this.#at = Math.floor(steady);
  }

  /** True while the time that a write must stay in the log is running. */
  get isRetaining(): boolean {
    return this.#recent.some(({ until }) => until + this.#retainedMs > this.#uptime);
  }

  /** Adopts a horizon if it was set later. True if it was. */
  adopt(horizon: Horizon): boolean {
    const length = ({ ms }: Horizon): number => ms ?? Number.MAX_SAFE_INTEGER;
    const isLater = (horizon.setAt - this.horizon.setAt || length(horizon) - length(this.horizon)) > 0;
    if (isLater) this.horizon = horizon;
    return isLater;
  }

  /** Notes that writes from the accept time `time` on arrived. True if that must be stored. */
  arrived(time: number): boolean {
    const isNew = note(this.#waiting, time, this.#uptime, this.horizon.ms ?? DEFAULT_HORIZON_MS);
    return (this.#retainedMs > 0 && note(this.#recent, time, this.#uptime, this.#retainedMs)) || isNew;
  }

  /** The accept time up to which every write has been here for long enough to be compacted. */
  get retained(): number {
    return olderThan(this.#recent, this.#uptime, this.#retainedMs);
  }

  /** The accept time up to which every write has been here for longer than the horizon. */
  get overdue(): number {
    return this.horizon.ms === null ? 0 : olderThan(this.#waiting, this.#uptime, this.horizon.ms);
  }
}

function copied(intervals: readonly ArrivalInterval[]): ArrivalInterval[] {
  return intervals.map((interval) => ({ ...interval }));
}

function note(intervals: ArrivalInterval[], time: number, now: number, periodMs: number): boolean {
  const last = intervals.at(-1);
  if (last !== undefined && now <= last.until) {
    if (time >= last.time) return false;
    last.time = time;
    return true;
  }
  intervals.push({ until: now + Math.floor(periodMs / INTERVALS), time });
  // The first interval stays, or it would move ahead as fast as a member that lags by a day can follow.
  const [, second, third] = intervals;
  if (intervals.length > 2 * INTERVALS && second !== undefined && third !== undefined) {
    third.time = Math.min(second.time, third.time);
    intervals.splice(1, 1);
  }
  return true;
}

function limitTo(intervals: readonly ArrivalInterval[], now: number, periodMs: number): void {
  for (const interval of intervals) interval.until = Math.min(interval.until, now + Math.floor(periodMs / INTERVALS));
}

function olderThan(intervals: ArrivalInterval[], now: number, periodMs: number): number {
  // The period may have been shortened.
  limitTo(intervals, now, periodMs);
  while (intervals[0] !== undefined && intervals[0].until + periodMs <= now) intervals.shift();
  return Math.max(0, Math.min(...intervals.map(({ time }) => time - 1)));
}

import { DEFAULT_HORIZON_MS } from '../../../base/limits.js';
import type { Horizon } from '../messages/messages.js';

/** Writes with accept times from `time` on arrived in the interval that ends at the uptime `until`. */
interface Mark {
  until: number;
  time: number;
}

/** The number of intervals into which a period is divided. A write is retained for up to one interval longer. */
export const INTERVALS = 16;

/** The horizon of a cluster that an earlier edition created. It overrides the default of a new replica. */
export const INHERITED_HORIZON: Horizon = { ms: null, setAt: 1 };

export interface RetentionState {
  readonly horizon: Horizon;
  readonly uptime: number;
  readonly recent: readonly Mark[];
  readonly waiting: readonly Mark[];
}

/**
 * Tracks when writes arrived, since every retention period starts then. All are measured in uptime, so neither a
 * clock jump nor downtime shortens the wait for retries or for other members.
 */
export class Retention {
  horizon: Horizon;
  readonly #retainedMs: number;
  /** The arrivals whose retries are awaited, and those that wait for the horizon. */
  readonly #recent: Mark[];
  readonly #waiting: Mark[];
  #uptime: number;
  /** The monotonic clock when `#uptime` was reached. */
  #at: number | null = null;

  /** `retainedMs` is the minimum time that a write stays in the log. */
  constructor(retainedMs: number, stored: RetentionState | null, isUpgraded: boolean) {
    this.#retainedMs = retainedMs;
    this.horizon = stored?.horizon ?? (isUpgraded ? INHERITED_HORIZON : { ms: DEFAULT_HORIZON_MS, setAt: 0 });
    this.#uptime = stored?.uptime ?? 0;
    this.#recent = copied(stored?.recent ?? []);
    // Edition 4 measured these by the wall clock.
    limitTo(this.#recent, this.#uptime, retainedMs);
    this.#waiting = copied(stored?.waiting ?? (isUpgraded ? [{ until: 0, time: 0 }] : []));
  }

  get state(): RetentionState {
    const recent = copied(this.#recent);
    const waiting = copied(this.#waiting);
    return { horizon: this.horizon, uptime: this.#uptime, recent, waiting };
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

function copied(marks: readonly Mark[]): Mark[] {
  return marks.map((mark) => ({ ...mark }));
}

function note(marks: Mark[], time: number, now: number, periodMs: number): boolean {
  const last = marks.at(-1);
  if (last !== undefined && now <= last.until) {
    if (time >= last.time) return false;
    last.time = time;
    return true;
  }
  marks.push({ until: now + Math.floor(periodMs / INTERVALS), time });
  // The first mark stays, or it would move ahead as fast as a member that lags by a day can follow.
  const [, second, third] = marks;
  if (marks.length > 2 * INTERVALS && second !== undefined && third !== undefined) {
    third.time = Math.min(second.time, third.time);
    marks.splice(1, 1);
  }
  return true;
}

function limitTo(marks: readonly Mark[], now: number, periodMs: number): void {
  for (const mark of marks) mark.until = Math.min(mark.until, now + Math.floor(periodMs / INTERVALS));
}

function olderThan(marks: Mark[], now: number, periodMs: number): number {
  // The period may have been shortened.
  limitTo(marks, now, periodMs);
  while (marks[0] !== undefined && marks[0].until + periodMs <= now) marks.shift();
  return Math.max(0, Math.min(...marks.map(({ time }) => time - 1)));
}

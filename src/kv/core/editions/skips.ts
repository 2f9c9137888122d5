import { TIME_MAX } from '../../../base/limits.js';
import { type Rewrite, rewriteAll, rewriteBase } from '../forks/rewrite.js';
import { firstOf, summaryOf } from '../keys/summary.js';
import type { WriteLog } from '../log/write-log.js';
import type { ClockSkip, PullBatch } from '../messages/messages.js';
import { withDate, withOperation } from '../model/write.js';
import { acceptTimeSpan, HYBRID_TICKS_PER_MS } from '../time/clock.js';

/**
 * In release 0.3.0, `barista repair-clock` could let a cluster's time skip ahead of UTC, and postponed the expiry of its
 * values by as much. Nothing makes a skip any more, but its offset stays, and a member that was absent must follow it.
 */
export class Skips<Op, Value> {
  readonly #log: WriteLog<Op, Value>;
  last: ClockSkip | null;

  constructor(log: WriteLog<Op, Value>, stored: ClockSkip | null) {
    this.#log = log;
    this.last = stored;
  }

  get offsetMs(): number {
    return this.last?.offsetMs ?? 0;
  }

  /** The UTC date of a write, which is without the offset; undefined if that is its accept time. */
  dateOf(acceptTime: number, date = acceptTime): number | undefined {
    const { last } = this;
    const utc = last === null || date < last.until ? date : date - acceptTimeSpan('hybrid', last.offsetMs);
    return utc === acceptTime || utc < 0 ? undefined : utc;
  }

  /** Follows a peer's skip, unless this replica has. Values keep what is left of their time to live. True if it did. */
  adopt(skip: ClockSkip, now: number): boolean {
    const byMs = skip.offsetMs - this.offsetMs;
    if (byMs <= 0 || now + skip.offsetMs >= TIME_MAX / HYBRID_TICKS_PER_MS) return false;
    rewriteAll(this.#log, this.#postponing(skip, byMs), 1, true);
    this.last = skip;
    return true;
  }

  /** Postpones the expiries in the batch of a peer that has yet to follow the last skip. */
  applyTo(batch: PullBatch<Op>): PullBatch<Op> {
    const byMs = this.offsetMs - (batch.skip?.offsetMs ?? 0);
    // An earlier edition relays postponed expiries without knowing it.
    if (this.last === null || byMs <= 0 || (batch.edition ?? 1) < 4) return batch;
    const postponed = this.#postponing(this.last, byMs);
    const entries = batch.store?.entries.map((base) => rewriteBase(base, postponed, this.#log.rules)) ?? [];
    const store = batch.store && { ...batch.store, entries };
    return { ...batch, writes: batch.writes.map(postponed), store, comparison: undefined };
  }

  /** Postpones the expiry of the values that were alive at the skip. */
  #postponing({ from, until }: ClockSkip, byMs: number): Rewrite<Op> {
    const { rules } = this.#log;
    const by = acceptTimeSpan('hybrid', byMs);
    // `until` is halfway between the right time and the wrong one.
    const wrongTime = until + (until - from);
    return (stored) => {
      const write = stored.date === undefined ? stored : withDate(stored, Math.min(stored.date + by, TIME_MAX));
      const operation = rules.machine.postponed(write.operation, from, by);
      if (operation === write.operation || write.valueDropped === true) return write;
      const summary = write.summary && summaryOf(write, rules);
      const { acceptTime } = summary?.anchor ?? (summary && firstOf(summary, rules.order)) ?? write;
      // The expiry of a value that was set by the wrong clock is right as it is. A member that missed the skip has set
      // later values by the time of day. Those are dated, or have later stamps, or expire before their stamps.
      const isByWrongClock =
        until <= acceptTime &&
        acceptTime <= wrongTime &&
        (write.date === undefined || acceptTime !== write.acceptTime) &&
        rules.machine.postponed(write.operation, acceptTime, by) !== write.operation;
      return isByWrongClock ? write : withOperation(write, operation);
    };
  }
}

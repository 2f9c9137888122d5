import type { Origin } from '../../../base/ids.js';
import type { Correction, PullBatch } from '../messages/messages.js';

/** The corrections of wrong clocks that this replica knows of. They are never forgotten. */
export class Corrections {
  all: readonly Correction[];

  constructor(stored: readonly Correction[] = []) {
    this.all = stored;
  }

  /** True if the accept time came from a clock that was corrected since. */
  covers(acceptTime: number): boolean {
    return this.all.some(({ least = 0, upTo }) => least <= acceptTime && acceptTime <= upTo);
  }

  has({ origin, after }: Correction): boolean {
    return this.all.some((known) => known.origin === origin && known.after <= after);
  }

  add(...corrections: readonly Correction[]): void {
    this.all = [...this.all, ...corrections];
  }

  /**
   * Filters out the wrong stamps that a peer sends before it has received the correction. `compacted` gives the last
   * write of an origin in the bases, which must be claimed, or this replica would never serve a pull again.
   */
  filter<Op>(batch: PullBatch<Op>, compacted: (origin: Origin) => number): PullBatch<Op> {
    if (this.all.length === 0) return batch;
    const stale = this.all.filter(({ origin, after }) => batch.seen.get(origin) > after);
    if (stale.length === 0) return batch;
    const seen = batch.seen.clone();
    for (const { origin, after } of stale) seen.lower(origin, Math.max(after, compacted(origin)));
    return { ...batch, seen, writes: batch.writes.filter((stamp) => seen.includes(stamp)) };
  }
}

import { countBefore } from '../../../base/maps.js';
import { dateMadeOf, madeOf } from '../keys/overruling.js';
import type { Write } from '../model/write.js';

/** Some writes in the order of the dates at which they were made, so that a backlog is placed among them without a scan. */
export class MadeOrder<Op> {
  readonly #dates: readonly number[];
  /** For each position, the write with the highest accept time of making up to there, and with the lowest from there on. */
  readonly #latest: readonly Write<Op>[];
  readonly #earliest: readonly Write<Op>[];

  constructor(writes: readonly Write<Op>[]) {
    const sorted = writes.toSorted((a, b) => dateMadeOf(a) - dateMadeOf(b));
    this.#dates = sorted.map(dateMadeOf);
    this.#latest = running(sorted, 1);
    this.#earliest = running(sorted.toReversed(), -1).reverse();
  }

  /** The writes that decide `placedByDate` for this date: at most one on each side of it. */
  around(date: number): readonly Write<Op>[] {
    const count = countBefore(this.#dates.length, (at) => (this.#dates[at] as number) <= date);
    return [this.#latest[count - 1], this.#earliest[count]].flatMap((write) => write ?? []);
  }
}

function running<Op>(writes: readonly Write<Op>[], direction: 1 | -1): Write<Op>[] {
  let best: Write<Op> | undefined;
  return writes.map((write) => {
    if (best === undefined || direction * (madeOf(write) - madeOf(best)) > 0) best = write;
    return best;
  });
}

import type { History } from '../model/history.js';
import type { Write } from '../model/write.js';

const POSITION_BYTES = 8;

/**
 * Divides a history into streaks, in which each write continues the one before it. A till that puts one key in each of
 * its batches leaves a streak of thousands, of which only the last decides a conflict.
 */
export class Streaks {
  /** The position of the last write of each streak. Later writes have not been examined. */
  readonly #ends: number[] = [];

  get bytes(): number {
    return POSITION_BYTES * this.#ends.length;
  }

  /** Notes that the writes from `position` on have changed or moved. */
  forget(position: number): void {
    const ends = this.#ends;
    const count = ends.length;
    while (ends.length > 0 && (ends.at(-1) as number) >= position) ends.pop();
    if (ends.length < count && position - 1 > (ends.at(-1) ?? -1)) ends.push(position - 1);
  }

  /** The positions, ascending, of the last writes of the streaks. */
  endsIn<Op>(history: History<Op>, continues: (later: Write<Op>, write: Write<Op>) => boolean): readonly number[] {
    const ends = this.#ends;
    for (let at = (ends.at(-1) ?? -1) + 1; at < history.length; at++) {
      if (at > 0 && continues(history.at(at) as Write<Op>, history.at(at - 1) as Write<Op>)) ends.pop();
      ends.push(at);
    }
    return ends;
  }
}

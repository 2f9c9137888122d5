import type { Folding, Reading, StateMachine } from '../../../base/state-machine.js';
import { dateOf, type Write } from '../model/write.js';

/*
 * A record that was deleted and created again is a new record. A replica that is cut off may still save a form of the old one:
 *
 *     9:00    the office deletes Kim's record, and puts Lou's under its key
 *     10:00   the shop adds an allergy to Kim's record
 *
 * By the stamp order, Lou would get the allergy. So a patch that needs its record applies only to the one on which it was made.
 * On any later one it fails, as it does on an absent key. log/births.ts gives the writes the `bornAt` that tells the two apart.
 */

type Machine<Op> = Pick<StateMachine<Op, unknown>, 'isBlind' | 'needsRecord'>;

/** Follows the records of a key through a fold. */
export class RecordLife<Op> {
  /** The earlier records had ended before this accept time; 0 if none is known. */
  bornAt: number;
  readonly #machine: Machine<Op>;

  constructor(machine: Machine<Op>, bornAt = 0) {
    this.#machine = machine;
    this.bornAt = bornAt;
  }

  /** True for a patch of an earlier record. */
  excludes({ bornAt, operation }: Write<Op>): boolean {
    return bornAt !== undefined && bornAt < this.bornAt && this.#machine.needsRecord(operation);
  }

  /** Applies a write, unless it is excluded. True if it has changed the value. */
  apply<Value>(folding: Folding<Op, Value>, write: Write<Op>, readings?: readonly Reading<Value>[]): boolean {
    if (this.excludes(write)) return false;
    const { bornAt, operation } = write;
    const begins = this.#machine.isBlind(operation) || (bornAt !== undefined && folding.value() === undefined);
    const hasChanged = folding.apply(operation, dateOf(write), readings);
    if (begins && hasChanged) this.bornAt = bornAt ?? 0;
    return hasChanged;
  }
}

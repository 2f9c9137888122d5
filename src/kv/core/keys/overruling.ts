import { isDeviceClient, MARK_KEYS } from '../../../base/device-id.js';
import type { StateMachine } from '../../../base/state-machine.js';
import { boundOf, type Write, withCausality } from '../model/write.js';
import type { KeyEntry } from '../ports/storage.js';
import { AHEAD_RATE } from '../time/clock.js';

/*
 * A device's write may be accepted long after it was made, and carries that time in `madeAt`. Its put or delete is
 * overruled by an earlier-stamped write of another client that was made later: it takes no effect, and is a conflict.
 *
 * While both are in the log, the order decides that. If the winner is not a put or delete, or leaves the log first, the
 * loser records the result itself.
 */

type Machine<Op> = Pick<StateMachine<Op, unknown>, 'isBlind'>;

/** The accept time at which a write was made. */
export function madeOf<Op>(write: Write<Op>): number {
  // The `after` of a session says what that had seen, not when it wrote.
  return write.after === undefined ? (boundOf(write) ?? write.acceptTime) : write.acceptTime;
}

/** The time of day at which a write was made. */
function dateMadeOf<Op>(write: Write<Op>): number {
  const { date, acceptTime } = write;
  return date === undefined ? madeOf(write) : date - (acceptTime - madeOf(write)) / AHEAD_RATE;
}

/**
 * Corrects the `estimate` of the accept time at `date`, so that it follows the writes that were made by then, and precedes
 * the others. The estimate is wrong if accept times have jumped since, or were ahead and no longer are.
 */
export function placedByDate<Op>(estimate: number, date: number, entries: readonly KeyEntry<Op>[]): number {
  let least = 0;
  let most = estimate;
  const from = Math.min(estimate, date);
  for (const { base, history } of entries) {
    // Writes with earlier stamps are on the right side already.
    for (let at = history.length - 1; at >= -1; at--) {
      const other = history[at] ?? base;
      if (other === null || other.acceptTime <= from) break;
      if (dateMadeOf(other) <= date) least = Math.max(least, madeOf(other));
      else most = Math.min(most, madeOf(other) - 1);
    }
  }
  return Math.max(least, most);
}

/** True for a put or delete of a device, except on its mark, which no other client writes. */
export function isOverrulable<Op>({ client, key, operation }: Write<Op>, machine: Machine<Op>): boolean {
  return isDeviceClient(client) && machine.isBlind(operation) && !key.startsWith(MARK_KEYS);
}

/** True if the write records that it is overruled. */
export function isOverruled<Op>(write: Write<Op>, machine: Machine<Op>): boolean {
  return write.overruled === true && isOverrulable(write, machine);
}

/** Returns the write with the record that it is overruled. It keeps its names, as it does where the order overrules it. */
export function overruled<Op>(write: Write<Op>): Write<Op> {
  return withCausality(write, { overruled: true });
}

/** True if `earlier` overrules a put or delete of a device that follows it. */
export function overrules<Op>(earlier: Write<Op>, write: Write<Op>): boolean {
  return earlier.client !== write.client && madeOf(earlier) > madeOf(write);
}

/** True if a base overrules the write. The time at which the operations of a total were made is not known. */
export function isOverruledByBase<Op>(
  base: Write<Op>,
  write: Write<Op>,
  machine: Machine<Op> & Pick<StateMachine<Op, unknown>, 'isTotal'>,
): boolean {
  if (!isOverrulable(write, machine) || isOverruled(write, machine) || machine.isTotal(base.operation)) return false;
  return base.acceptTime < write.acceptTime && overrules(base, write);
}

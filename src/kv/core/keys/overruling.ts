import { isDeviceClient, MARK_KEYS } from '../../../base/device-id.js';
import type { StateMachine } from '../../../base/state-machine.js';
import type { History } from '../model/history.js';
import { boundOf, hasSameStamp, plainOf, type Write, withBound, withCausality } from '../model/write.js';
import { AHEAD_RATE } from '../time/clock.js';

/*
 * A device's write may be accepted long after it was made, and carries that time in `madeAt`. Its put or delete is
 * overruled by an earlier-stamped write of another client that was made later: it takes no effect, and is a conflict.
 *
 * While both are in the log, the order decides that. If the winner is not a put or delete, or leaves the log first, the
 * loser records the result itself.
 */

type Machine<Op> = Pick<StateMachine<Op, unknown>, 'isBlind'>;
type BaseMachine<Op> = Pick<StateMachine<Op, unknown>, 'isBlind' | 'isTotal'>;

/** The accept time at which a write was made. */
export function madeOf<Op>(write: Write<Op>): number {
  // The `after` of a session says what that had seen, not when it wrote.
  return write.after === undefined ? (boundOf(write) ?? write.acceptTime) : write.acceptTime;
}

/** Returns a tombstone without its metadata. That of a device keeps the time at which it was made. */
export function tombstoneOf<Op>(base: Write<Op>): Write<Op> {
  const plain = plainOf(base);
  return isDeviceClient(base.client) ? withBound(plain, madeOf(base)) : plain;
}

/** The time of day at which a write was made. */
export function dateMadeOf<Op>(write: Write<Op>): number {
  const { date, acceptTime } = write;
  return date === undefined ? madeOf(write) : date - (acceptTime - madeOf(write)) / AHEAD_RATE;
}

/**
 * Corrects the `estimate` of the accept time at `date`, so that it follows the writes that were made by then, and
 * precedes the others. The estimate is wrong if accept times have jumped since, or were ahead and no longer are.
 */
export function placedByDate<Op>(
  estimate: number,
  date: number,
  entries: readonly { readonly base: Write<Op> | null; readonly history: History<Op> }[],
): number {
  let least = 0;
  let most = estimate;
  const from = Math.min(estimate, date);
  for (const { base, history } of entries) {
    // Writes with earlier stamps are on the right side already.
    for (let at = history.length - 1; at >= -1; at--) {
      const other = at < 0 ? base : (history.at(at) as Write<Op>);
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

/**
 * Returns the write with the record that it is overruled. It keeps its predecessors, as it does where the order
 * overrules it.
 */
export function overruled<Op>(write: Write<Op>): Write<Op> {
  return withCausality(write, { overruled: true });
}

/** True if `earlier` overrules a put or delete of a device that follows it. */
export function overrules<Op>(earlier: Write<Op>, write: Write<Op>): boolean {
  return earlier.client !== write.client && madeOf(earlier) > madeOf(write);
}

/** True if a base overrules the write. As in the log, only a put or delete does, or the replicas would differ. */
export function isOverruledByBase<Op>(base: Write<Op>, write: Write<Op>, machine: BaseMachine<Op>): boolean {
  if (!isOverrulable(write, machine) || isOverruled(write, machine) || !isPutOrDelete(base, machine)) return false;
  // A stored tombstone may lack the time at which a device made its put. The stamp is later, and would overrule too
  // much.
  if (isDeviceClient(base.client) && boundOf(base) === undefined) return false;
  return base.acceptTime < write.acceptTime && overrules(base, write);
}

/**
 * True if a base has the stamp of a put or delete. Operations that leave their key absent are compacted to a delete
 * too, but that has the stamp of an operation.
 */
export function isPutOrDelete<Op>(base: Write<Op>, machine: BaseMachine<Op>): boolean {
  const { operation, summary } = base;
  if (!machine.isBlind(operation) || machine.isTotal(operation)) return false;
  return summary === undefined || (summary.anchor !== null && hasSameStamp(summary.anchor, base));
}

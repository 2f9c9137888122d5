import { isDeviceClient, MARK_KEYS } from '../../../base/device-id.js';
import type { StateMachine } from '../../../base/state-machine.js';
import { marked, type Write, withCausality } from '../write.js';

/*
 * A device's write may be accepted long after it was made, and carries that time in `after`. Its put or delete is
 * overruled by an earlier-stamped write of another client that was made later: it takes no effect, and is a conflict.
 *
 * While both are in the log, the order decides that. If the winner is not a put or delete, or leaves the log first, the
 * loser records the result itself.
 */

/** The `after` of a write that records that it is overruled. */
const OVERRULED = 1;

/** The earliest time at which a device's write counts as made. */
export const MADE_MIN = OVERRULED + 1;

type Machine<Op> = Pick<StateMachine<Op, unknown>, 'isBlind'>;

/** The accept time at which a write was made. */
export function madeOf<Op>({ client, after, acceptTime }: Write<Op>): number {
  return after !== undefined && isDeviceClient(client) ? after : acceptTime;
}

/** True for a put or delete of a device, except on its mark, which no other client writes. */
export function isOverrulable<Op>({ client, key, operation }: Write<Op>, machine: Machine<Op>): boolean {
  return isDeviceClient(client) && machine.isBlind(operation) && !key.startsWith(MARK_KEYS);
}

/** True if the write records that it is overruled. */
export function isOverruled<Op>(write: Write<Op>, machine: Machine<Op>): boolean {
  return write.after === OVERRULED && isOverrulable(write, machine);
}

/** Returns the write with the record that it is overruled. It then overwrites nothing. */
export function overruled<Op>(write: Write<Op>): Write<Op> {
  const { replaced } = write;
  return withCausality(marked(write, false, write.part === true), { after: OVERRULED, ...(replaced && { replaced }) });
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

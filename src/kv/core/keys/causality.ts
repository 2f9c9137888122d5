import { isDeviceClient } from '../../../base/device-id.js';
import { isVoid, withdrawsCopies } from '../editions/resubmitted.js';
import { type AcceptStamp, hasSameStamp, type StampOrder, type Write } from '../model/write.js';

/*
 * What a write knew of the other writes on its key. Stamps order writes, but cannot tell an update from a conflict. So a
 * put or delete carries two records, which `recording.ts` makes:
 *
 * - It *names* the writes whose result it overwrote, in `over` and `overToo`. So does a patch.
 * - It *replaces* the earlier writes of its own client, except those that it *spares*.
 *
 * An overwritten write that is neither named nor replaced is a conflict. Only replaced writes are pruned.
 */

/** The writes that a write names: the last put or delete, and what `overToo` adds. */
export function namesOf<Op>({ over, overToo = [] }: Write<Op>): readonly AcceptStamp[] {
  return over === undefined ? overToo : [over, ...overToo];
}

/** For each origin, the last operation that the write names. It also names that origin's earlier ones, back to `over`. */
export function namedOperationsOf<Op>({ over, overToo = [] }: Write<Op>, order: StampOrder): readonly AcceptStamp[] {
  return over === undefined || overToo.length === 0 ? overToo : overToo.filter((stamp) => order(stamp, over) > 0);
}

/** True if a write names the earlier write `other`. `isBlind` is true if that is a put or delete. */
export function names<Op>(write: Write<Op>, other: AcceptStamp, isBlind: boolean, order: StampOrder): boolean {
  const { over, overToo } = write;
  if (over !== undefined && hasSameStamp(over, other)) return true;
  const isRange = !isBlind && (over === undefined || order(over, other) < 0);
  const covers = ({ origin, acceptTime }: AcceptStamp): boolean =>
    origin === other.origin && (isRange ? acceptTime >= other.acceptTime : acceptTime === other.acceptTime);
  return overToo?.some(covers) === true;
}

/** The `spares` of a write that says that it spares nothing. It is the least value that the encoding has. */
export const SPARES_NOTHING = 1;

/**
 * The accept time up to which a put or delete spares its client's earlier writes. It spares those before an operation that
 * it names, since they may be the input of that operation.
 */
export function sparedBy<Op>(write: Write<Op>, order: StampOrder): number {
  let spared = write.spares ?? 0;
  if (write.overToo === undefined) return spared;
  for (const { acceptTime } of namedOperationsOf(write, order)) spared = Math.max(spared, acceptTime);
  return spared;
}

/** The client time below which a put or delete replaces its client's writes. */
export function reachOf<Op>(write: Write<Op>): number {
  if (isVoid(write)) return 0;
  return withdrawsCopies(write) ? write.clientTime + 1 : write.clientTime;
}

/** True if the put or delete `later` replaces an earlier write. */
export function replaces<Op>(later: Write<Op>, write: Write<Op>, order: StampOrder): boolean {
  return (
    later.client === write.client && write.clientTime < reachOf(later) && sparedBy(later, order) < write.acceptTime
  );
}

/** True if the names in a write show that its writer had the earlier write `other`, or a put or delete after it. */
export function hasSeen<Op>({ over, overToo = [] }: Write<Op>, other: AcceptStamp): boolean {
  if (over !== undefined && (hasSameStamp(over, other) || over.acceptTime > other.acceptTime)) return true;
  return overToo.some((stamp) => stamp.origin === other.origin && stamp.acceptTime >= other.acceptTime);
}

/** Like `hasSeen`, but also true if one replica accepted both. A device may not have what its server has. */
export function knows<Op>(write: Write<Op>, other: AcceptStamp): boolean {
  return (write.origin === other.origin && !isDeviceClient(write.client)) || hasSeen(write, other);
}

/**
 * The put that a write overwrote, if the log is compacted past it and yet has the earlier `base`; else null. A put whose value
 * was dropped leaves no base when it is compacted, so only the write that overwrote it names it.
 */
export function droppedPutOf<Op>(
  { over }: Write<Op>,
  base: AcceptStamp,
  baseTime: number,
  order: StampOrder,
): AcceptStamp | null {
  return over !== undefined && over.acceptTime <= baseTime && order(base, over) < 0 ? over : null;
}

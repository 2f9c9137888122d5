import { isDeviceClient } from '../../../base/device-id.js';
import type { KeyRules } from '../model/key-rules.js';
import { isVoid, withdrawsCopies } from '../model/resubmitted.js';
import { type AcceptStamp, hasSameStamp, type StampOrder, type Write } from '../model/write.js';

/*
 * What a write knew of the other writes on its key. Stamps order writes, but cannot tell an update from a conflict. So
 * a put or delete carries two records, which `recording.ts` makes:
 *
 * - Its *predecessors*, in `over` and `overToo`, are the writes whose result it overwrote knowingly. A patch has them
 *   too.
 * - It *replaces* the earlier writes of its own client, except those up to `keepsOwnWritesUpTo`.
 *
 * An overwritten write that is neither a predecessor nor replaced is a conflict. Only replaced writes are pruned.
 */

/** The recorded predecessors of a write: the last put or delete, and what `overToo` adds. */
export function predecessorsOf<Op>({ over, overToo = [] }: Write<Op>): readonly AcceptStamp[] {
  return over === undefined ? overToo : [over, ...overToo];
}

/**
 * For each origin, the last operation among the predecessors. It implies that origin's earlier ones, back to `over`.
 */
export function precedingOperationsOf<Op>(
  { over, overToo = [] }: Write<Op>,
  order: StampOrder,
): readonly AcceptStamp[] {
  return over === undefined || overToo.length === 0 ? overToo : overToo.filter((stamp) => order(stamp, over) > 0);
}

/**
 * True if the write records this very stamp as a predecessor. That is the only way in which a put or delete can be one.
 */
export function hasRecordedPredecessor<Op>({ over, overToo }: Write<Op>, other: AcceptStamp): boolean {
  if (over !== undefined && hasSameStamp(over, other)) return true;
  if (overToo !== undefined) for (const stamp of overToo) if (hasSameStamp(stamp, other)) return true;
  return false;
}

/** True if the operation `other` is a recorded predecessor, or is implied by a later one of its origin. */
export function hasImpliedPredecessor<Op>(write: Write<Op>, other: AcceptStamp, order: StampOrder): boolean {
  const { over, overToo } = write;
  if (over !== undefined && order(over, other) >= 0) return hasRecordedPredecessor(write, other);
  return overToo?.some(({ origin, acceptTime }) => origin === other.origin && acceptTime >= other.acceptTime) === true;
}

/** True if the earlier write `other` is a predecessor of the write. */
export function hasPredecessor<Op, Value>(write: Write<Op>, other: Write<Op>, rules: KeyRules<Op, Value>): boolean {
  return rules.machine.isBlind(other.operation)
    ? hasRecordedPredecessor(write, other)
    : hasImpliedPredecessor(write, other, rules.order);
}

/**
 * The `keepsOwnWritesUpTo` of a write that says explicitly that it keeps none. It is the least value that the encoding
 * has.
 */
export const KEEPS_NO_OWN_WRITES = 1;

/**
 * The accept time up to which a put or delete keeps its client's earlier writes, instead of replacing them. It keeps
 * those before an operation among its predecessors, since they may be the input of that operation.
 */
export function ownWritesKeptUpTo<Op>(write: Write<Op>, order: StampOrder): number {
  let upTo = write.keepsOwnWritesUpTo ?? 0;
  if (write.overToo === undefined) return upTo;
  const { over } = write;
  for (const stamp of write.overToo) {
    if (stamp.acceptTime > upTo && (over === undefined || order(stamp, over) > 0)) upTo = stamp.acceptTime;
  }
  return upTo;
}

/** The client time below which a put or delete replaces its client's writes. */
export function reachOf<Op>(write: Write<Op>): number {
  if (isVoid(write)) return 0;
  return withdrawsCopies(write) ? write.clientTime + 1 : write.clientTime;
}

/** True if the put or delete `later` replaces an earlier write. */
export function replaces<Op>(later: Write<Op>, write: Write<Op>, order: StampOrder): boolean {
  return (
    later.client === write.client &&
    write.clientTime < reachOf(later) &&
    ownWritesKeptUpTo(later, order) < write.acceptTime
  );
}

/**
 * True if the predecessors of a write show that its writer had the earlier write `other`, or a put or delete after it.
 */
export function hasSeen<Op>({ over, overToo = [] }: Write<Op>, other: AcceptStamp): boolean {
  if (over !== undefined && (hasSameStamp(over, other) || over.acceptTime > other.acceptTime)) return true;
  return overToo.some((stamp) => stamp.origin === other.origin && stamp.acceptTime >= other.acceptTime);
}

/** Like `hasSeen`, but also true if one replica accepted both. A device may not have what its server has. */
export function knows<Op>(write: Write<Op>, other: AcceptStamp): boolean {
  return (write.origin === other.origin && !isDeviceClient(write.client)) || hasSeen(write, other);
}

/**
 * The put that a write overwrote, if the log is compacted past it and yet has the earlier `base`; else null. A put
 * whose value was dropped leaves no base when it is compacted, so its only trace is in the write that overwrote it.
 */
export function droppedPutOf<Op>(
  { over }: Write<Op>,
  base: AcceptStamp,
  baseTime: number,
  order: StampOrder,
): AcceptStamp | null {
  return over !== undefined && over.acceptTime <= baseTime && order(base, over) < 0 ? over : null;
}

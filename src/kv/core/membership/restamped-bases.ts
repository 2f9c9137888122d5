import { isSameReplica, type Origin } from '../../../base/ids.js';
import type { Anchor, Share, Summary } from '../../../base/summary-codec.js';
import { firstOf } from '../compaction/summary.js';
import { withoutTrail } from '../compaction/trail.js';
import type { KeyRules } from '../log/key-rules.js';
import type { Correction, RestampedRun } from '../messages/messages.js';
import type { Draft, Write } from '../write.js';
import { correctedTime, restamped } from './restamp.js';
import { type Rewrite, rewriteBase } from './rewrite.js';

/*
 * A replica may correct stamps that a peer has compacted without its knowledge. With their wrong stamps, the compacted
 * writes would win against all later writes of that replica, so they are moved back too.
 */

/** The stamps of `origin` in `runs` move `back`, and to the origin `to`. */
interface MovedRuns {
  readonly origin: Origin;
  readonly runs: readonly RestampedRun[];
  readonly back: (acceptTime: number) => number;
  readonly to: Origin;
}

/** True if a snapshot of this accept time may include writes that the correction has moved back. */
export function mayBeCompacted({ origin, least = 0, by = 0, moved }: Correction, snapshotTime: number): boolean {
  // A restricted replica must not give its writes the stamps of another.
  return moved !== undefined && isSameReplica(moved.origin, origin) && by > 0 && snapshotTime > least;
}

/** Returns the base with the stamps that the correction gave the copies of its writes. */
export function restampedBase<Op, Value>(
  base: Write<Op>,
  correction: Correction,
  rules: KeyRules<Op, Value>,
): Write<Op> {
  const { origin, moved } = correction;
  if (moved === undefined) return base;
  const back = (acceptTime: number): number => correctedTime(correction, acceptTime);
  const move = { origin, runs: moved.runs, back, to: moved.origin };
  const result = rewriteBase(base, moving(move, rules), rules);
  const retries = base.summary?.repeats.filter((stamp) => isMovedBy(move, stamp)) ?? [];
  // A restamped retry becomes the first copy, and cancels the one in the trail. If a later write of its origin is in the
  // base, the floor covers the retry without its effect, now or once that write is folded.
  const isCovered = ({ acceptTime }: Anchor): boolean =>
    result.summary?.shares.some((share) => share.origin === move.to && share.acceptTime >= back(acceptTime)) === true;
  return retries.some(isCovered) ? withoutTrail(result) : result;
}

function isMovedBy({ origin, runs }: MovedRuns, stamp: Anchor): boolean {
  const time = stamp.written ?? stamp.acceptTime;
  return stamp.origin === origin && runs.some(({ first, last }) => first <= time && time <= last);
}

function moving<Op, Value>(move: MovedRuns, rules: KeyRules<Op, Value>): Rewrite<Op> {
  const isWrong = (stamp: Anchor): boolean => isMovedBy(move, stamp);
  const { back } = move;
  const errorAt = ({ acceptTime, written = acceptTime }: Anchor): number => written - back(written);
  const corrected = <Stamp extends Anchor>(stamp: Stamp): Stamp => {
    if (!isWrong(stamp)) return stamp;
    const written = stamp.written === undefined ? {} : { written: back(stamp.written) };
    return { ...stamp, origin: move.to, acceptTime: stamp.acceptTime - errorAt(stamp), ...written };
  };
  // Operations that move to before the anchor still count, in their old order. If the share stayed, the rest would count twice.
  const correctedShare = (share: Share, anchor: Anchor | null): Share => {
    const { restarts: _, ...whole } = corrected(share);
    // The last operation moves further than the first if the correction does not list its shift.
    const first = Math.min(back(share.first), whole.acceptTime);
    return isWrong(share) ? { ...whole, first: Math.max(first, (anchor?.acceptTime ?? 0) + 1) } : share;
  };
  // A share has only a sum, so it moves whole or not at all. It must also end after the anchor.
  const isMovable = ({ anchor, shares }: Summary): boolean => {
    const share = shares.find(isWrong);
    if (share === undefined) return true;
    if (shares.some((other) => other !== share && other.origin === move.to)) return false;
    const isWhole = isWrong({ origin: share.origin, acceptTime: share.first });
    return isWhole && (anchor === null || corrected(anchor).acceptTime < back(share.acceptTime));
  };
  return (write) => {
    const { summary } = write;
    if (![write, summary?.anchor ?? [], summary?.shares ?? []].flat().some(isWrong)) return write;
    if (summary !== undefined && !isMovable(summary)) return write;
    const draft: Draft<Op> = restamped(write, corrected);
    // The write that set the value has set its expiry too.
    const setter = summary?.anchor ?? (summary && firstOf(summary, rules.order)) ?? write;
    if (isWrong(setter)) draft.operation = rules.machine.postponed(write.operation, errorAt(setter), -errorAt(setter));
    if (summary === undefined) return draft;
    const anchor = summary.anchor && corrected(summary.anchor);
    return {
      ...draft,
      summary: { ...summary, anchor, shares: summary.shares.map((it) => correctedShare(it, anchor)) },
    };
  };
}

import { Effects, setsValue } from '../keys/effects.js';
import { startAt } from '../keys/key-history.js';
import { isIncluded, isRepeat, latestOf, NO_WRITES, summaryOf } from '../keys/summary.js';
import { mergeWrites, replayOf, type Unfolded, unfold } from '../keys/trail.js';
import type { KeyRules } from '../model/key-rules.js';
import { type AcceptStamp, hasSameStamp, type Write } from '../model/write.js';
import type { KeyEntry } from '../ports/storage.js';
import { buildBase } from './bases.js';

/*
 * A floor may have applied its operations in the order of their arrival. A replica without trails does that with every
 * late write, and does not always mark the result as inexact. So a floor yields to a side that can still replay all of its operations.
 */

interface Sides<Op> {
  readonly own: Write<Op> | null;
  /** The claimed writes on the key that are in the local log. */
  readonly logged: readonly Write<Op>[];
  readonly other: Write<Op>;
}

/** The merge in which each side replays the other's floor; null for a side that lacks some of its writes. */
interface Replays<Op> {
  readonly ours: Write<Op> | null;
  readonly theirs: Write<Op> | null;
}

/** Returns the exact base that replaces `joined`, the merge of both bases; null if `joined` stays. */
export function exactReplay<Op, Value>(
  sides: Sides<Op>,
  joined: Write<Op>,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  return exactAmong(replaysOf(sides, rules), sides, joined, rules);
}

/**
 * Like `exactReplay`, for a `joined` that has dropped one of the floors. Without an exact base, it returns one that keeps
 * the operations of both out of order, if exactly one side can replay the other's floor.
 */
export function losslessReplay<Op, Value>(
  sides: Sides<Op>,
  joined: Write<Op>,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  const replays = replaysOf(sides, rules);
  return exactAmong(replays, sides, joined, rules) ?? onlyOf(replays);
}

/**
 * Rebuilds a base with the operations that are still in a peer's log, so that a late write finds its place among them.
 * Null unless the peer has all operations of the floor.
 */
export function replayFromPeer<Op, Value>(
  own: Write<Op>,
  { base, history }: KeyEntry<Op>,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  if (own.valueDropped === true || base?.valueDropped === true) return null;
  const replayed = replayFloor(own, base, history, rules);
  // A merge prefers an exact base. If a repair gave it up for an inexact one, a replica between two peers would take the
  // value of each in turn, and they might never agree.
  return replayed?.summary?.isInexact === true && own.summary?.isInexact !== true ? null : replayed;
}

function replaysOf<Op, Value>({ own, logged, other }: Sides<Op>, rules: KeyRules<Op, Value>): Replays<Op> {
  // An expired base has dropped the values of its operations.
  if (own?.valueDropped === true || other.valueDropped === true) return { ours: null, theirs: null };
  return { ours: replayFloor(other, own, logged, rules), theirs: own && replayFloor(own, other, [], rules) };
}

/** If each side has folded operations that the other has not, neither is more exact. */
function onlyOf<Op>({ ours, theirs }: Replays<Op>): Write<Op> | null {
  return ours !== null && theirs !== null ? null : (ours ?? theirs);
}

function exactAmong<Op, Value>(
  replays: Replays<Op>,
  { own, logged, other }: Sides<Op>,
  joined: Write<Op>,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  const ifExact = (base: Write<Op> | null): Write<Op> | null =>
    base === null || summaryOf(base, rules).isInexact ? null : base;
  const ours = ifExact(replays.ours);
  const exact = onlyOf({ ours, theirs: ifExact(replays.theirs) });
  if (exact === null) return null;
  const isEqual = hasSameStamp(exact, joined) && rules.machine.equal(exact.operation, joined.operation);
  if (!isEqual || joined.summary?.isInexact === true) return exact;
  if (ours === null) return null;
  // The values agree so far, but a late write needs the operations that the peer has folded.
  const latest = latestOf(joined, rules.order);
  const isLate = (write: Write<Op>): boolean => rules.order(write, latest) < 0 && !isIncluded(joined, write, rules);
  return (own?.summary?.trail !== undefined && other.summary?.trail === undefined) || logged.some(isLate) ? ours : null;
}

/** Merges two bases without the floor of `folded`. Null unless `base` and `logged` have all writes of that floor. */
function replayFloor<Op, Value>(
  folded: Write<Op>,
  base: Write<Op> | null,
  logged: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  const { machine, order } = rules;
  if (folded.summary === undefined) return null;
  const { floor, writes: trail } = unfold(folded, rules);
  if (floor?.summary === undefined || floor.summary.opaqueUpTo > 0) return null;
  const { anchor, shares, kind, isInexact } = floor.summary;
  const start = unfold(base, rules);
  const isInBase = (stamp: AcceptStamp): boolean => hasMet(base, start, stamp, rules);
  const added = replayable(logged, (write) => isIncluded(floor, write, rules) && !isInBase(write), rules);
  const operations = added.filter(({ operation }) => !machine.isBlind(operation));
  const writes = mergeWrites(start.writes, operations, order);
  if (!writes.some((write) => isIncluded(floor, write, rules))) return null;
  // Increments give the same sum in any order.
  const isIncrement = ({ operation }: Write<Op>): boolean => typeof machine.effectOf(operation) === 'number';
  if (kind === 'sum' && !isInexact && writes.every(isIncrement)) return null;
  const isAdded = (stamp: AcceptStamp): boolean => added.some((write) => hasSameStamp(write, stamp));
  // The log may hold only the end of a share: the local base is dropped if the peer may have forgotten a delete.
  const firsts = shares.map(({ origin, first, acceptTime }) => ({ origin, acceptTime: first || acceptTime }));
  if (![...shares, ...firsts].every((stamp) => isInBase(stamp) || isAdded(stamp))) return null;
  // An expiry in the trail covers the puts before it, also one that `base` has never met and that had replaced the expired
  // value. The replay would lose that put, so it must be in the floor.
  const holder = anchor?.written === undefined ? start.floor : base;
  if (anchor !== null && !isIncluded(holder, anchor, rules) && !isAdded(anchor)) return null;
  // A base may lack the start of a share too: a put or delete had overwritten it, and a correction then moved that back.
  const own = base === null ? NO_WRITES : summaryOf(base, rules);
  const isLacking = (first: AcceptStamp): boolean =>
    own.shares.some((it) => it.origin === first.origin && it.first > first.acceptTime) &&
    (own.anchor === null || order(own.anchor, first) < 0) &&
    ![...own.repeats, ...added].some((it) => hasSameStamp(it, first));
  if (!isInexact && firsts.some(isLacking)) return null;

  const blind = added.findLast((write) => setsValue(write, rules));
  const replay = replayOf(startAt(start.floor, blind, rules), mergeWrites(writes, trail, order), rules);
  const repeats = [...(base?.summary?.repeats ?? []), ...folded.summary.repeats];
  const isUnchanged =
    base !== null &&
    added.length === 0 &&
    trail.every((write) => isInBase(write) || isRepeat(base, write)) &&
    repeats.every((stamp) => base.summary?.repeats.some((known) => hasSameStamp(known, stamp)));
  return isUnchanged ? base : buildBase({ floor: replay.base, writes: replay.history, repeats, settled: 0 }, rules);
}

/**
 * True if the base includes the write, and a replay with it would change nothing. An expiry in the trail covers all stamps before
 * it, but its place is an estimate. After a clock was fast, it also covers writes that other replicas made after the value
 * had expired. Those would be lost, so a write before such an expiry counts only if the floor or the trail has it.
 */
function hasMet<Op, Value>(
  base: Write<Op> | null,
  { floor, writes }: Unfolded<Op>,
  stamp: AcceptStamp,
  rules: KeyRules<Op, Value>,
): boolean {
  const { anchor, repeats } = base?.summary ?? NO_WRITES;
  if (anchor?.written === undefined || rules.order(stamp, anchor) > 0) return isIncluded(base, stamp, rules);

  const isSame = (known: AcceptStamp): boolean => hasSameStamp(known, stamp);
  return isIncluded(floor, stamp, rules) || writes.some(isSame) || repeats.some(isSame);
}

/** The wanted writes of the log; none if the effect of one of them depends on more than the writes before it. */
function replayable<Op, Value>(
  logged: readonly Write<Op>[],
  isWanted: (write: Write<Op>) => boolean,
  rules: KeyRules<Op, Value>,
): readonly Write<Op>[] {
  const { machine } = rules;
  const wanted = logged.filter(isWanted);
  if (wanted.length === 0) return wanted;
  const effects = new Effects(logged, rules);
  const effective = new Set(logged.filter((write) => effects.take(write)));
  const isPlain = (write: Write<Op>): boolean =>
    effective.has(write) &&
    write.valueDropped !== true &&
    machine.lacks(write.operation) === null &&
    machine.reads(write.operation).length === 0;
  return wanted.every(isPlain) ? wanted : [];
}

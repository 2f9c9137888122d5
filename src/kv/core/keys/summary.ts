import { isDeviceClient } from '../../../base/device-id.js';
import { compareOrigins } from '../../../base/ids.js';
import type { StateMachine } from '../../../base/state-machine.js';
import { RESTARTS_MAX, type Share, type Summary } from '../../../base/summary-codec.js';
import { isWithinRetries, type KeyRules } from '../model/key-rules.js';
import { withdrawsCopies } from '../model/resubmitted.js';
import type { VersionVector } from '../model/version-vector.js';
import {
  type AcceptStamp,
  type Draft,
  dateOf,
  hasSameStamp,
  newWrite,
  type StampOrder,
  stampOf,
  type Write,
  withCausality,
} from '../model/write.js';

/*
 * A base records which writes it includes, so two bases of a key can be merged, and a write can arrive after later ones
 * were compacted. The merge is deterministic and includes both sides, so replicas converge.
 */

type Rules<Op, Value> = Pick<KeyRules<Op, Value>, 'machine' | 'order' | 'hasRestarted'>;

export const NO_WRITES: Summary = {
  anchor: null,
  shares: [],
  repeats: [],
  kind: 'none',
  isSeeded: false,
  isInexact: false,
  opaqueUpTo: 0,
};

/**
 * A put or delete is its own anchor. A total without a summary is opaque: it includes the writes that `compacted`
 * covers.
 */
export function summaryOf<Op, Value>(base: Write<Op>, rules: Rules<Op, Value>, compacted?: VersionVector): Summary {
  const { machine } = rules;
  const { summary, operation, origin, acceptTime } = base;
  if (summary !== undefined) return summary;
  if (!machine.isBlind(operation)) return withWrite(NO_WRITES, base, rules);
  if (!machine.isTotal(operation)) return { ...NO_WRITES, anchor: stampOf(base) };
  const shares = [...new Map([...(compacted?.entries() ?? []), [origin, acceptTime]])].map(([of, time]) => {
    return { origin: of, first: 0, acceptTime: Math.min(time, acceptTime), sum: 0 };
  });
  return { ...NO_WRITES, shares, opaqueUpTo: acceptTime };
}

/** Returns a blind write of the log as a base. A total in the log overwrites all before it, like a put. */
export function anchored<Op, Value>(write: Write<Op>, { machine }: Rules<Op, Value>): Write<Op> {
  if (!machine.isTotal(write.operation)) return write;
  return withCausality(write, { summary: { ...NO_WRITES, anchor: stampOf(write) } });
}

/** Adds an operation that reads its key. One without effect still depends on its position, unless it is a seed. */
export function withWrite<Op, Value>(
  summary: Summary,
  write: Write<Op>,
  rules: Rules<Op, Value>,
  { isEffective = true }: { readonly isEffective?: boolean } = {},
): Summary {
  const effect = rules.machine.effectOf(write.operation);
  const amount = typeof effect === 'number' && isEffective ? effect : 0;
  const next = withShare(summary, write, amount, rules.hasRestarted);
  if (effect === 'seed') return isEffective ? { ...next, isSeeded: true } : next;
  // An increment that failed, as on a text, might have succeeded at another position.
  const ofIncrement = isEffective ? 'sum' : 'other';
  const kind = typeof effect === 'number' ? ofIncrement : effect;
  const isSame = (summary.kind === 'none' || summary.kind === kind) && next.shares.every(isSafe);
  if (!isSame) return withoutSums(next);
  return next.kind === kind ? next : { ...next, kind };
}

/** Returns the summary of operations whose effects cannot be separated. */
export function withoutSums(summary: Summary): Summary {
  const shares = summary.shares.map(({ origin, first, acceptTime }) => ({ origin, first, acceptTime, sum: 0 }));
  return { ...summary, kind: 'other', shares };
}

function isSafe({ sum }: Share): boolean {
  return Number.isSafeInteger(sum);
}

export function withShare(
  summary: Summary,
  { origin, acceptTime }: AcceptStamp,
  amount: number,
  hasRestarted?: KeyRules<never, never>['hasRestarted'],
): Summary {
  const { first = acceptTime, acceptTime: last = 0, sum = 0, restarts = [] } = shareOf(summary, origin) ?? {};
  // The disk may have gone back before this run, and the sum must then be divided between the branches.
  const isRestart =
    last > 0 && last < acceptTime && (sum !== 0 || amount !== 0) && hasRestarted?.(origin, last, acceptTime) === true;
  const kept = isRestart ? [...restarts, { last, next: acceptTime, sum }].slice(-RESTARTS_MAX) : restarts;
  const share = { origin, first, acceptTime: Math.max(last, acceptTime), sum: sum + amount };
  const shares = summary.shares
    .filter((other) => other.origin !== origin)
    .concat(kept.length === 0 ? share : { ...share, restarts: kept });
  if (summary.trail !== undefined) return { ...summary, shares };

  // This runs for each compacted increment, and spreading an object would take most of that time.
  const { anchor, repeats, kind, isSeeded, isInexact, opaqueUpTo } = summary;
  return { anchor, shares, repeats, kind, isSeeded, isInexact, opaqueUpTo };
}

/** The stamp of the last write in a base. It follows the base's own if that write had no effect. */
export function latestOf<Op>(base: Write<Op>, order: StampOrder): AcceptStamp {
  let latest: AcceptStamp = base;
  for (const share of base.summary?.shares ?? []) if (share.first > 0 && order(share, latest) > 0) latest = share;
  return latest;
}

/** The stamp of the first operation after the anchor; undefined if there is none. */
export function firstOf({ shares }: Summary, order: StampOrder): AcceptStamp | undefined {
  return shares.map(({ origin, first }) => ({ origin, acceptTime: first })).sort(order)[0];
}

function shareOf({ shares }: Pick<Summary, 'shares'>, origin: string): Share | undefined {
  return shares.find((share) => share.origin === origin);
}

/** True if the operation commutes with all summarized ones. */
export function commutes<Op, Value>(
  { kind, isSeeded }: Summary,
  operation: Op,
  machine: StateMachine<Op, Value>,
): boolean {
  const effect = machine.effectOf(operation);
  const ownKind = typeof effect === 'number' ? 'sum' : effect;
  if (ownKind === kind) return kind !== 'other';
  return kind === 'none' && !isSeeded;
}

function covers(summary: Summary, stamp: AcceptStamp, order: StampOrder): boolean {
  if (summary.anchor !== null && order(stamp, summary.anchor) <= 0) return true;
  return (shareOf(summary, stamp.origin)?.acceptTime ?? 0) >= stamp.acceptTime;
}

/** True if the write must not be applied to the base: it is a part of it, or was overwritten. */
export function isIncluded<Op, Value>(base: Write<Op> | null, write: AcceptStamp, rules: Rules<Op, Value>): boolean {
  if (base === null || (base.summary === undefined && write.acceptTime > base.acceptTime)) return false;
  return covers(summaryOf(base, rules), write, rules.order);
}

/** True if the write is known to be another copy of an operation that the base includes. */
export function isRetryOf<Op, Value>(base: Write<Op>, write: Write<Op>, rules: KeyRules<Op, Value>): boolean {
  // The copies of a device's batch are dropped whole, by its mark.
  if (isDeviceClient(write.client)) return false;
  if (isRepeat(base, write)) return true;
  if (base.client !== write.client || base.clientTime !== write.clientTime || withdrawsCopies(write)) return false;
  return !hasSameStamp(base, write) && isWithinRetries(Math.abs(base.acceptTime - write.acceptTime), rules);
}

/** True if the base records the write as a retry. */
export function isRepeat<Op>(base: Write<Op>, write: Write<Op>): boolean {
  return !isDeviceClient(write.client) && base.summary?.repeats.some((stamp) => hasSameStamp(stamp, write)) === true;
}

/**
 * Records a retry in the base. The base identifies only its last operation, so after the next one, a replica that
 * still has the retry could not recognize it otherwise.
 */
export function withRepeat<Op, Value>(base: Write<Op>, retry: AcceptStamp, rules: Rules<Op, Value>): Write<Op> {
  const summary = summaryOf(base, rules);
  return withCausality(base, {
    summary: { ...summary, repeats: [...summary.repeats, stampOf(retry)].slice(-REPEATS_MAX) },
  });
}

/** The stamps of the last writes in a base, one for each origin. */
export function stampsOf<Op>(base: Write<Op>): readonly AcceptStamp[] {
  const { anchor, shares, opaqueUpTo } = base.summary ?? NO_WRITES;
  const anchors = anchor === null ? [] : [{ origin: anchor.origin, acceptTime: anchor.written ?? anchor.acceptTime }];
  return [base, ...anchors, ...shares.filter(({ acceptTime }) => acceptTime > opaqueUpTo)];
}

/** True if the base is a single put or delete. Its summary may still record retries. */
export function isOneWrite(base: Write<unknown>): boolean {
  if (base.summary === undefined) return true;
  const { anchor, shares, trail, opaqueUpTo } = base.summary;
  return (
    shares.length === 0 && trail === undefined && opaqueUpTo === 0 && anchor !== null && hasSameStamp(anchor, base)
  );
}

export interface Joined<Op> {
  readonly base: Write<Op>;
  /** The side whose value is not in the result; null if both are. */
  readonly loser: Write<Op> | null;
  /** True if the loser was not simply overwritten: a replay of all writes would have kept some of it. */
  readonly isInexact: boolean;
}

/** Merges two bases of one key. If one includes the other, it is the result. */
export function join<Op, Value>(a: Write<Op>, b: Write<Op>, rules: Rules<Op, Value>): Joined<Op> {
  const { order } = rules;
  const x = sideOf(a, rules);
  const y = sideOf(b, rules);
  const [later, earlier] = rank(x, y, rules) >= 0 ? [x, y] : [y, x];
  const bothWays = [[later, earlier] as const, [earlier, later] as const];
  for (const [one, other] of bothWays) {
    const { anchor, shares } = other.summary;
    const isOver = one.summary.anchor !== null && order(latestOf(other.base, order), one.summary.anchor) < 0;
    const stamps = anchor === null ? shares : [anchor, ...shares];
    if (isOver || stamps.every((stamp) => covers(one.summary, stamp, order))) {
      return { base: one.base, loser: isOver ? other.base : null, isInexact: false };
    }
  }
  const { anchor } = later.summary;
  const isLive = (share: AcceptStamp): boolean => anchor === null || order(share, anchor) > 0;
  // If the two cannot be combined, the side with the last write stays.
  let last = later;
  if (order(a, b) !== 0) last = order(a, b) > 0 ? x : y;
  const lost = last === x ? y : x;
  const build = (start: Side<Op, Value>, value: Value | undefined, fields: Partial<Summary>): Write<Op> => {
    const other = start === x ? y : x;
    const further = furtherThan(start, other).filter(isLive);
    const own = start.summary.shares.filter(
      (it) => isLive(it) && shareOf({ shares: further }, it.origin) === undefined,
    );
    const repeats = [...x.summary.repeats, ...y.summary.repeats].filter(isLive).slice(-REPEATS_MAX);
    // A late put may follow the whole trail, and still precede the last write of the floor. That trail lacks the put,
    // and a replay of it would undo this merge.
    const { trail: _, ...folded } = start.summary;
    const summary = { ...folded, anchor, shares: [...own, ...further], repeats, ...fields };
    return begunWith(
      later.base,
      totalOf(last.base, rules.machine.total(value, start.expires), summary, a.part ?? b.part),
    );
  };
  // Start from the later put or delete if possible, else from the value before it. So no increment is lost.
  for (const [start, other] of bothWays) {
    const added = add(start, other, isLive, rules);
    if (added === null) continue;
    const isLost = start === earlier && !isSameAnchor(x, y);
    const isOutbid = other.summary.isSeeded && other.summary.kind === 'none' && other.digest !== start.digest;
    const base = build(start, added.value, { kind: added.kind, isInexact: start.summary.isInexact || isLost });
    return { base, loser: isLost || isOutbid ? other.base : null, isInexact: isLost || isOutbid };
  }
  const base = build(last, last.value, { kind: 'other', isInexact: true });
  // Equal values prove nothing unless they come from one retried operation: two equal appends should both count.
  const isRetry = lost.base.client === last.base.client && lost.base.clientTime === last.base.clientTime;
  return { base, loser: isRetry && lost.digest === last.digest ? null : lost.base, isInexact: true };
}

/** The most retries that a base remembers. */
export const REPEATS_MAX = 16;

/** Builds a base that summarizes several writes, under the stamp, date, client and client time of the last. */
export function totalOf<Op>(last: Write<Op>, operation: Op, summary: Summary, part: true | undefined): Write<Op> {
  const { origin, acceptTime, client, clientTime, key } = last;
  const total: Draft<Op> = newWrite(origin, acceptTime, client, clientTime, key, operation);
  total.summary = summary;
  if (last.date !== undefined) total.date = last.date;
  if (part !== undefined) total.part = part;
  return total;
}

/** Returns a total with the times of the write that its value began with. A time of 0 is left out. */
export function begunWith<Op>(
  { placedAt = 0, bornAt = 0 }: { readonly placedAt?: number | undefined; readonly bornAt?: number },
  total: Write<Op>,
): Write<Op> {
  if (placedAt === 0 && bornAt === 0) return total;
  return withCausality(total, { ...(placedAt && { placedAt }), ...(bornAt && { bornAt }) });
}

interface Side<Op, Value> {
  readonly base: Write<Op>;
  readonly summary: Summary;
  readonly value: Value | undefined;
  readonly expires: number | null;
  readonly digest: number;
}

function sideOf<Op, Value>(base: Write<Op>, rules: Rules<Op, Value>): Side<Op, Value> {
  const folding = rules.machine.begin(undefined);
  folding.apply(base.operation, base.acceptTime);
  const value = folding.value();
  return {
    base,
    summary: summaryOf(base, rules),
    value,
    expires: folding.expires,
    // A delete ranks above the expired value that it has replaced.
    get digest() {
      return value === undefined ? Number.MAX_SAFE_INTEGER : rules.machine.digest(value);
    },
  };
}

/** A deterministic order: by anchor, then exact before inexact, then by the earlier first operation. */
function rank<Op, Value>(x: Side<Op, Value>, y: Side<Op, Value>, { order }: Rules<Op, Value>): number {
  const a = x.summary;
  const b = y.summary;
  const compare = (one: AcceptStamp | null = null, other: AcceptStamp | null = null): number =>
    one === null || other === null ? Number(one !== null) - Number(other !== null) : order(one, other);
  return (
    compare(a.anchor, b.anchor) ||
    Number(b.isInexact) - Number(a.isInexact) ||
    compare(firstOf(b, order), firstOf(a, order)) ||
    order(x.base, y.base) ||
    x.digest - y.digest ||
    (x.expires ?? 0) - (y.expires ?? 0)
  );
}

function isSameAnchor<Op, Value>({ summary: a }: Side<Op, Value>, { summary: b }: Side<Op, Value>): boolean {
  return a.anchor === null || b.anchor === null ? a.anchor === b.anchor : hasSameStamp(a.anchor, b.anchor);
}

/** The shares of `other` that extend beyond those of `start`, in a deterministic order. */
function furtherThan<Op, Value>(start: Side<Op, Value>, other: Side<Op, Value>): readonly Share[] {
  return other.summary.shares
    .filter(({ origin, acceptTime }) => acceptTime > (shareOf(start.summary, origin)?.acceptTime ?? 0))
    .sort((a, b) => compareOrigins(a.origin, b.origin));
}

/** Adds the operations that only `other` has to the value of `start`; null if their effect cannot be isolated. */
function add<Op, Value>(
  start: Side<Op, Value>,
  other: Side<Op, Value>,
  isLive: (stamp: AcceptStamp) => boolean,
  { machine }: Rules<Op, Value>,
): { readonly value: Value | undefined; readonly kind: Summary['kind'] } | null {
  const ours = start.summary;
  const theirs = other.summary;
  const kind = ours.kind === 'none' ? theirs.kind : ours.kind;
  if (kind === 'other' || (theirs.kind !== 'none' && theirs.kind !== kind)) return null;
  if (theirs.isSeeded && start.value === undefined) return null;
  const further = furtherThan(start, other).filter(isLive);
  // A share has no date, so it is taken to be as far from its stamp as that of its base.
  const lead = other.base.acceptTime - dateOf(other.base);
  if (further.some(({ acceptTime }) => acceptTime - lead >= (start.expires ?? Number.POSITIVE_INFINITY))) return null;
  if (kind === 'union') {
    const isAlike = isSameAnchor(start, other) && !theirs.isSeeded && ours.opaqueUpTo === theirs.opaqueUpTo;
    const value = isAlike ? machine.union(start.value, other.value) : undefined;
    return value === undefined ? null : { value, kind };
  }
  let amount = 0;
  for (const { origin, first, sum } of further) {
    const own = shareOf(ours, origin);
    // A share keeps only a sum, so the part of it that `start` lacks is known in three cases. Both shares begin with
    // the same operation, and the difference is missing. Or this one begins after all that `start` has of the origin.
    // Or it begins after the anchor, so that no part of it was overwritten. Otherwise an increment would count twice.
    const isAligned =
      first === 0 ? ours.opaqueUpTo === theirs.opaqueUpTo && (own?.first ?? 0) === 0 : first === own?.first;
    const isApart = first > (own?.acceptTime ?? ours.anchor?.acceptTime ?? 0) && first > ours.opaqueUpTo;
    const isAfterAnchor = first > 0 && own?.first !== 0 && isLive({ origin, acceptTime: first });
    if (!isAligned && !isApart && !isAfterAnchor) return null;
    // A local share that still counts is replaced by the other. If the other begins later, its side has seen the local
    // operations overwritten, since each origin's operations arrive in order.
    amount += sum - (own !== undefined && (isAligned || isLive(own)) ? own.sum : 0);
  }
  if (theirs.kind === 'none' && amount === 0) return { value: start.value, kind };
  const value = machine.add(start.value, amount);
  return value === undefined ? null : { value, kind };
}

import { assert } from '../../../base/outcome.js';
import type { Anchor, Summary } from '../../../base/summary-codec.js';
import { firstIn } from '../keys/base-rivals.js';
import { Effects } from '../keys/effects.js';
import { KeyFold, startOf } from '../keys/key-history.js';
import { tombstoneOf } from '../keys/overruling.js';
import {
  begunWith,
  commutes,
  isIncluded,
  type Joined,
  join,
  latestOf,
  NO_WRITES,
  REPEATS_MAX,
  stampsOf,
  summaryOf,
  totalOf,
  withShare,
  withWrite,
} from '../keys/summary.js';
import {
  droppedAt,
  mergeWrites,
  replayOf,
  trailBytesOf,
  type Unfolded,
  unfold,
  withoutTrail,
  withTrail,
} from '../keys/trail.js';
import type { KeyRules } from '../model/key-rules.js';
import { CORE_LIMITS } from '../model/limits.js';
import { listOf } from '../model/sequences.js';
import {
  type AcceptStamp,
  dateOf,
  hasSameStamp,
  nameStamp,
  type StampOrder,
  stampOf,
  type Write,
  withCausality,
} from '../model/write.js';

/* Builds the base of a key from its writes, and decides which of them stay in its trail. */

/** A trail is searched for superseded operations whenever its size passes a power of two from this one on. */
const THINNED_BYTES_MIN = 512;

/** The most settled operations that a trail keeps, so that they can be applied to a put which a device made before them. */
export const SPARED_MAX = 256;

/** The writes of a base that is to be built. */
export interface Contents<Op> extends Unfolded<Op> {
  /** Retries of included operations. */
  readonly repeats: readonly AcceptStamp[];
  /** No write up to this accept time is expected any more. */
  readonly settled: number;
  /** The last operations after this accept time stay even if they are settled. Absent: none does. */
  readonly sparedAfter?: number | undefined;
}

/** The base that is replaced, and the operations to apply to it. It saves a replay if none of them is late. */
interface Previous<Op> {
  readonly base: Write<Op> | null;
  readonly added: readonly Write<Op>[];
}

/** Builds a base; null if the writes leave nothing to remember. */
export function buildBase<Op, Value>(
  contents: Contents<Op>,
  rules: KeyRules<Op, Value>,
  previous?: Previous<Op>,
): Write<Op> | null {
  const { machine, limits = CORE_LIMITS } = rules;
  const { writes, repeats } = withoutRepeats(contents, rules);
  // A replay could not repeat the reads of other keys, whose values are compacted too.
  const { settled, sparedAfter = settled } = contents;
  const isFinal = ({ operation, acceptTime }: Write<Op>, at: number): boolean => {
    const upTo = at < writes.length - SPARED_MAX ? settled : Math.min(settled, sparedAfter);
    return machine.reads(operation).length > 0 || (acceptTime <= upTo && !machine.isIdempotent(operation));
  };
  let { floor } = contents;
  let trail = writes;
  /** The number of operations that move from the trail to the floor next. */
  let count = writes.findLastIndex(isFinal) + 1;
  /** The result of all operations, which is the same wherever the floor ends. */
  let whole: Write<Op> | null = null;
  let isThinned = false;
  let isTooLarge = false;
  // A trail that is too large is first thinned, which loses nothing, and then folded from its start until it fits.
  for (;;) {
    floor = applyAll(floor, trail.slice(0, count), rules);
    trail = trail.slice(count);
    const absorbed = floor === contents.floor && !isTooLarge ? contents.absorbed : undefined;
    const last = trail.at(-1) ?? (absorbed === undefined ? undefined : (floor as Write<Op>));
    if (last === undefined) return floor && withRepeats(floor, floor, repeats, rules);
    whole ??= previous === undefined ? null : extended(previous, repeats, rules);
    whole ??= applyAll(floor, trail, rules, { keepsAbsence: true }) as Write<Op>;
    const base = withTrail(
      withRepeats(whole, floor, repeats, rules),
      { floor, writes: trail, absorbed },
      last.acceptTime,
      rules,
    );
    const bytes = trailBytesOf(base);
    const room = limits.trailBytesMax + (floor === null ? 0 : machine.sizeOf(floor.operation));
    const hasGrown = bytes >= THINNED_BYTES_MIN && hasPassedPowerOfTwo(trailBytesOf(previous?.base ?? null), bytes);
    count = 0;
    isTooLarge ||= bytes > room;
    if (!isThinned && (hasGrown || bytes > room)) trail = thinned(floor, trail, rules);
    // Folding a quarter more than necessary leaves room for the next compactions.
    else if (bytes > room) count = Math.ceil(trail.length * (1 - (0.75 * room) / bytes));
    else return base;
    isThinned = true;
  }
}

function hasPassedPowerOfTwo(before: number, after: number): boolean {
  return Math.clz32(after) < Math.clz32(before);
}

/** Applies the added operations that are not retries to the previous base. */
function extended<Op, Value>(
  { base, added }: Previous<Op>,
  repeats: readonly AcceptStamp[],
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  const names = new Set(repeats.map(nameStamp));
  const isNew = (write: Write<Op>): boolean => !names.has(nameStamp(write)) && !isDismissal(write, rules);
  return applyAll(base && withoutTrail(base), added.filter(isNew), rules, { keepsAbsence: true });
}

function isDismissal<Op, Value>({ operation }: Write<Op>, { machine }: KeyRules<Op, Value>): boolean {
  return machine.dismissed(operation) !== null;
}

/** Omits the operations that the floor includes, and moves retries and overruled operations to `repeats`. */
function withoutRepeats<Op, Value>(
  { floor, writes, repeats }: Contents<Op>,
  rules: KeyRules<Op, Value>,
): Pick<Contents<Op>, 'writes' | 'repeats'> {
  const known = new Map(repeats.map((stamp) => [nameStamp(stamp), stamp]));
  const effects = new Effects(writes, rules);
  const first = firstIn(floor, rules);
  if (first !== null) effects.addCompacted(first);
  const kept = writes.filter((write) => {
    if (known.size > 0 && known.has(nameStamp(write))) return false;
    // An operation before the floor still cancels its retry after it.
    if (effects.take(write)) return !isIncluded(floor, write, rules) && !isDismissal(write, rules);
    known.set(nameStamp(write), stampOf(write));
    return false;
  });
  return { writes: kept, repeats: [...known.values()] };
}

/** Records the retries that the floor does not cover. Another replica may have compacted one without its first copy. */
function withRepeats<Op, Value>(
  base: Write<Op>,
  floor: Write<Op> | null,
  repeats: readonly AcceptStamp[],
  rules: KeyRules<Op, Value>,
): Write<Op> {
  const open = repeats.filter((stamp) => !isIncluded(floor, stamp, rules)).sort(rules.order);
  if (open.length === 0 && (base.summary?.repeats.length ?? 0) === 0) return base;
  return withCausality(base, { summary: { ...summaryOf(base, rules), repeats: open.slice(-REPEATS_MAX) } });
}

/**
 * Drops the idempotent operations that later ones supersede. For each member or field, three operations decide the
 * result of every replay: the last, the first of those that agree with it, and the last that disagrees.
 */
function thinned<Op, Value>(
  floor: Write<Op> | null,
  writes: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): readonly Write<Op>[] {
  const { machine } = rules;
  const kept = new Set<Write<Op>>();
  let slots = new Map<string, { isSet: boolean; last: Write<Op>; first: Write<Op>; opposite: Write<Op> | null }>();
  const keepAll = (): void => {
    for (const { last, first, opposite } of slots.values())
      kept
        .add(last)
        .add(first)
        .add(opposite ?? last);
    slots = new Map();
  };
  for (const write of writes) {
    const written = machine.slotsOf(write.operation);
    if (written === null) {
      // This operation reads all that precedes it.
      keepAll();
      kept.add(write);
    }
    for (const [name, isSet] of written ?? []) {
      const slot = slots.get(name);
      if (slot?.isSet === isSet) slot.last = write;
      else slots.set(name, { isSet, last: write, first: write, opposite: slot?.last ?? null });
    }
  }
  keepAll();
  if (kept.size === writes.length) return writes;
  const fewer = writes.filter((write) => kept.has(write));
  // Size limits and the order of fields can still make a difference, and a replay must give the same bytes.
  const a = applyAll(floor, writes, rules, { keepsAbsence: true });
  const b = applyAll(floor, fewer, rules, { keepsAbsence: true });
  return a !== null && b !== null && a.bornAt === b.bornAt && machine.equal(a.operation, b.operation) ? fewer : writes;
}

/**
 * Applies operations that read their key to `start`, and returns the resulting base. Operations without effect count
 * too, since a late write could give them one. If they leave the key absent, they count only with `keepsAbsence`.
 */
function applyAll<Op, Value>(
  start: Write<Op> | null,
  writes: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
  { keepsAbsence = false }: { readonly keepsAbsence?: boolean } = {},
): Write<Op> | null {
  if (writes.length === 0) return start;
  const { machine, order } = rules;
  const fold = new KeyFold(start && startOf(start, rules), rules);
  const initial = start === null ? NO_WRITES : summaryOf(start, rules);
  const latest = start && latestOf(start, order);
  let summary: Summary = initial;
  let part = start?.part;
  let hasChanged = false;
  /** The last operations, if they found the value expired and had no effect, and the summary before them. */
  let afterExpiry: { readonly summary: Summary; readonly writes: Write<Op>[] } | null = null;
  for (const write of writes) {
    if (isIncluded(start, write, rules)) continue;
    const { expires, last } = fold;
    const isExpired = expires !== null && expires <= dateOf(write);
    const isLate = latest !== null && order(write, latest) < 0;
    const isEffective = fold.take(write);
    if (isExpired && isEffective) {
      // An expiry acts as a delete.
      const anchor = anchorOfExpiry(expires, last ?? write, afterExpiry?.summary ?? summary, write, order);
      summary = { ...NO_WRITES, anchor, isInexact: isLate };
      for (const idle of afterExpiry?.writes ?? []) summary = withWrite(summary, idle, rules, { isEffective: false });
    }
    if (isExpired && !isEffective) {
      afterExpiry ??= { summary, writes: [] };
      afterExpiry.writes.push(write);
    } else afterExpiry = null;
    if (isLate && isEffective && !commutes(initial, write.operation, machine))
      summary = { ...summary, isInexact: true };
    summary = withWrite(summary, write, rules, { isEffective });
    if (isEffective) {
      hasChanged = true;
      part = part ?? write.part;
    }
  }
  if (afterExpiry !== null && !keepsAbsence) summary = afterExpiry.summary;
  const folded = fold.folded();
  assert(folded?.kind !== 'unknown', 'only computable values are compacted');
  if (summary === initial || (folded === null && !keepsAbsence)) return start;
  if (start !== null && !hasChanged) return withCausality(start, { summary });
  const last = fold.last ?? (writes[0] as Write<Op>);
  const total = totalOf(last, machine.total(folded?.value, folded?.expires ?? null), summary, part);
  const placedAt = summary.anchor === initial.anchor ? start?.placedAt : 0;
  return begunWith({ placedAt, bornAt: folded?.bornAt ?? 0 }, total);
}

/**
 * Places an expiry among the stamps. The operation that found it says how far accept times were from dates. But dates
 * need not rise with stamps, and the anchor must cover all that the expired value includes, whose last change is `last`.
 */
function anchorOfExpiry(
  expires: number,
  last: AcceptStamp,
  { anchor, shares }: Summary,
  finder: Write<unknown>,
  order: StampOrder,
): Anchor {
  const estimate = expires - 1 + (finder.acceptTime - dateOf(finder));
  let latest: Anchor = last;
  for (const stamp of [...listOf(anchor), ...shares]) if (order(stamp, latest) > 0) latest = stamp;
  const acceptTime = Math.max(estimate, Math.min(latest.acceptTime + 1, finder.acceptTime - 1));
  if (acceptTime > latest.acceptTime) return { origin: last.origin, acceptTime, written: last.acceptTime };
  const { origin, written = latest.acceptTime } = latest;
  return { origin, acceptTime: latest.acceptTime, written };
}

/** Rebuilds a base without the operations of its trail that no late write can affect any more. */
export function settledBase<Op, Value>(base: Write<Op>, settled: number, rules: KeyRules<Op, Value>): Write<Op> | null {
  const contents = { ...unfold(base, rules), repeats: base.summary?.repeats ?? [], settled };
  return buildBase(contents, rules, { base, added: [] });
}

/**
 * The tombstone of a base that has expired. It drops the values, but its trail keeps the expiry: a late operation on
 * the expired value must expire with it, and not recreate the key. Operations that may still be replayed stay.
 */
export function expiredBase<Op, Value>(
  base: Write<Op>,
  expires: number,
  settled: number,
  rules: KeyRules<Op, Value>,
): Write<Op> {
  const { machine } = rules;
  const emptied = (write: Write<Op>): Write<Op> => ({
    ...write,
    operation: machine.emptied(write.operation),
    valueDropped: true,
  });
  let { floor, writes } = unfold(base, rules);
  if (writes.every(({ acceptTime }) => acceptTime <= settled)) {
    // Of several put-if-absents the first wins, and a late one may be the first.
    const isSeeds =
      floor === null && writes.length === 1 && machine.effectOf((writes[0] as Write<Op>).operation) === 'seed';
    [floor, writes] = isSeeds ? [null, writes.map(emptied)] : [emptied(withoutTrail(base)), []];
  }
  const tombstone = tombstoneOf({ ...base, operation: machine.total(undefined, null) });
  const summary = base.summary === undefined ? {} : { summary: summaryOf(withoutTrail(base), rules) };
  return withTrail(withCausality(tombstone, { valueDropped: true, ...summary }), { floor, writes }, expires, rules);
}

/** Drops the value again if `base` still has the one that `before` had dropped. Later operations have computed nonsense. */
export function stillDropped<Op, Value>(
  base: Write<Op>,
  before: Write<Op> | null,
  settled: number,
  rules: KeyRules<Op, Value>,
): Write<Op> {
  const expires = droppedAt(before);
  if (expires === null || startOf(base, rules).expires !== expires) return base;
  return expiredBase(base, expires, settled, rules);
}

/** Like `join`, for bases with trails. Their floors are joined, and their operations are replayed together. */
export function joinBases<Op, Value>(own: Write<Op>, other: Write<Op>, rules: KeyRules<Op, Value>): Joined<Op> {
  const { order } = rules;
  // A fast clock may have dropped a value that lives on at the other side, which then restores it.
  const [kept, dropped] = own.valueDropped === true ? [other, own] : [own, other];
  // It must be the same value. The anchor of an expiry also covers a put that it has never met, and that outlives it.
  const expires = droppedAt(dropped);
  const isRestored = kept.valueDropped !== true && expires !== null && startOf(kept, rules).expires === expires;
  if (isRestored && stampsOf(dropped).every((stamp) => isIncluded(kept, stamp, rules))) {
    return { base: kept, loser: null, isInexact: false };
  }
  const ours = unfold(own, rules);
  const theirs = unfold(other, rules);
  const floors =
    ours.floor !== null && theirs.floor !== null
      ? join(ours.floor, theirs.floor, rules)
      : { base: ours.floor ?? theirs.floor, loser: null, isInexact: false };
  const known = own.summary?.repeats ?? [];
  const repeats = [...known, ...(other.summary?.repeats ?? [])];
  const replay = replayOf(floors.base, mergeWrites(ours.writes, theirs.writes, order), rules);
  const contents = { floor: replay.base, writes: replay.history, repeats, settled: 0 };
  const { writes, repeats: all } = withoutRepeats(contents, rules);
  // The side that lacks a retry must still learn of it, or it would take it for new once the first copy is folded.
  const open = all.filter((stamp) => !isIncluded(replay.base, stamp, rules));
  const isSameAs = (side: Unfolded<Op>, { summary }: Write<Op>): boolean =>
    side.floor === replay.base &&
    side.writes.length === writes.length &&
    writes.every((write, at) => hasSameStamp(write, side.writes[at] as Write<Op>)) &&
    open.every((stamp) => summary?.repeats.some((known) => hasSameStamp(known, stamp)));
  // A side that has everything is returned itself, so that the caller sees that nothing has changed.
  let base = own;
  if (!isSameAs(ours, own)) base = isSameAs(theirs, other) ? other : (buildBase(contents, rules) ?? own);
  return { ...floors, base: stillDropped(base, dropped, 0, rules) };
}

/** Returns the base with the record that it includes operations which had no effect. */
export function withIneffective<Op, Value>(
  base: Write<Op>,
  writes: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): Write<Op> {
  const missing = writes.filter((write) => !isIncluded(base, write, rules));
  if (missing.length === 0) return base;
  const summary = missing.reduce((sum, write) => withShare(sum, write, 0), summaryOf(base, rules));
  return withCausality(base, { summary });
}

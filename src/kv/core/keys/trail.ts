import { isDeviceClient } from '../../../base/device-id.js';
import type { Summary } from '../../../base/summary-codec.js';
import type { KeyRules } from '../model/key-rules.js';
import { withdrawsCopies } from '../model/resubmitted.js';
import { listOf } from '../model/sequences.js';
import { isMoved, nameOperation, type StampOrder, type Write, withCausality } from '../model/write.js';
import type { KeyEntry } from '../ports/storage.js';
import { firstOf, join, latestOf, NO_WRITES, summaryOf, totalOf, withWrite } from './summary.js';
import { decodeWrites, encodeWrites, type Reference } from './write-codec.js';

/*
 * A value alone cannot say where a late write belongs: a removal from last month must lose to yesterday's addition. So
 * a base may keep a trail: its last operations, and the floor, which is the base before them. A write that sorts among
 * these operations is replayed with them, exactly as if they were still in the log (invariant 6).
 *
 * A write that precedes even the floor has lost its place. It is applied after the floor, unless the floor already
 * includes it.
 */

/** A base, taken apart. */
export interface Unfolded<Op> {
  /** A base without a trail; null if the key was absent. */
  readonly floor: Write<Op> | null;
  /** Operations that read their key, in stamp order. */
  readonly writes: readonly Write<Op>[];
  /** If the floor is a device's put, the operations that precede it but were made after it. No replay applies them. */
  readonly absorbed?: readonly Write<Op>[] | undefined;
}

type Rules<Op, Value> = Pick<KeyRules<Op, Value>, 'machine' | 'order' | 'retryWindow'>;

/** One step reads the same trail several times. */
const DECODED = new WeakMap<object, Unfolded<unknown>>();
/** The names of the operations in a decoded trail. */
const NAMES = new WeakMap<object, ReadonlySet<string>>();

function referenceOf<Op, Value>({ key, operation }: Write<Op>, { machine }: Rules<Op, Value>): Reference {
  return { key, body: machine.bytes.bodyOf(operation) };
}

/** Decodes the trail of a base; null if it has none. Throws a RangeError if it is malformed. */
export function trailOf<Op, Value>(base: Write<Op> | null, rules: Rules<Op, Value>): Unfolded<Op> | null {
  const trail = base?.summary?.trail;
  if (base === null || trail === undefined) return null;
  let decoded = DECODED.get(trail) as Unfolded<Op> | undefined;
  if (decoded === undefined) {
    const writes = decodeWrites(trail.bytes, rules.machine.bytes, referenceOf(base, rules));
    const floor = writes[0] !== undefined && rules.machine.isBlind(writes[0].operation) ? writes.shift() : null;
    // A stored floor may have kept an outdated trail of its own. Refusing that would stop every sync with its replica.
    const isPut = floor && isDeviceClient(floor.client) && !rules.machine.isTotal(floor.operation);
    const count = isPut ? writes.findLastIndex((it) => rules.order(it, floor) < 0) + 1 : 0;
    const absorbed = count > 0 && { absorbed: writes.splice(0, count) };
    decoded = { floor: floor ? withoutTrail(floor) : null, writes, ...absorbed };
    DECODED.set(trail, decoded);
  }
  return decoded;
}

/** Takes a base apart. Without a trail that this replica can replay, the base is its own floor. */
export function unfold<Op, Value>(base: Write<Op> | null, rules: Rules<Op, Value>): Unfolded<Op> {
  const trail = trailOf(base, rules);
  if (trail?.writes.every(({ operation }) => rules.machine.lacks(operation) === null) === true) return trail;
  return { floor: base && withoutTrail(base), writes: [] };
}

/** Returns the base with a trail, which matters to writes up to `upTo`: its last accept time, or an expiry. */
export function withTrail<Op, Value>(
  base: Write<Op>,
  { floor, writes, absorbed = [] }: Unfolded<Op>,
  upTo: number,
  rules: Rules<Op, Value>,
): Write<Op> {
  const bytes = encodeWrites(
    floor === null ? writes : [floor, ...absorbed, ...writes],
    rules.machine.bytes,
    referenceOf(base, rules),
  );
  return withCausality(base, { summary: { ...summaryOf(base, rules), trail: { upTo, bytes } } });
}

export function withoutTrail<Op>(base: Write<Op>): Write<Op> {
  if (base.summary?.trail === undefined) return base;
  const { trail: _, ...summary }: Summary = base.summary;
  return withCausality(base, { summary });
}

/** The size of the trail of a base in bytes. */
export function trailBytesOf(base: Write<unknown> | null): number {
  return base?.summary?.trail?.bytes.length ?? 0;
}

/** True if the write cannot simply be applied to the base: it may precede, or repeat, an operation of its trail. */
export function needsReplay<Op, Value>(
  base: Write<Op> | null,
  write: Write<Op> | undefined,
  rules: Rules<Op, Value>,
): boolean {
  if (base?.summary === undefined || write === undefined) return false;
  const { trail } = base.summary;
  if (trail === undefined) return withEarlierSeed(base, write, rules) !== base;
  // A write with any stamp may be dated before the expiry of a dropped value.
  if (base.valueDropped === true || write.acceptTime <= trail.upTo + rules.retryWindow) return true;
  // A moved copy of an operation may be at any distance from the other.
  return isMoved(write) || base.summary.shares.some(isMoved);
}

/** The expiry of the value that the base is the tombstone of; null for any other base. */
export function droppedAt(base: Write<unknown> | null): number | null {
  return base?.valueDropped === true ? (base.summary?.trail?.upTo ?? null) : null;
}

/**
 * True if the write is a retry of one in the trail, and follows that by too much for `needsReplay` to notice, because
 * the accept time jumped between them.
 */
export function isFarRetry<Op, Value>(base: Write<Op>, write: Write<Op>, rules: KeyRules<Op, Value>): boolean {
  if (rules.mayJump !== true || base.summary?.trail === undefined || needsReplay(base, write, rules)) return false;
  // The copies of a device's batch are dropped whole, by its mark.
  if (isDeviceClient(write.client) || withdrawsCopies(write)) return false;
  const trail = trailOf(base, rules) as Unfolded<Op>;
  const names = NAMES.get(trail) ?? new Set([...listOf(trail.floor), ...trail.writes].map(nameOperation));
  NAMES.set(trail, names);
  return names.has(nameOperation(write));
}

/** True if any of these sorted writes needs the trail. A moved retry may follow writes that do not. */
export function anyNeedsReplay<Op, Value>(
  base: Write<Op> | null,
  writes: readonly Write<Op>[],
  rules: Rules<Op, Value>,
): boolean {
  if (base?.summary?.trail === undefined) return needsReplay(base, writes[0], rules);
  return writes.some((write) => needsReplay(base, write, rules));
}

/**
 * Like `anyNeedsReplay`, but false for a write that only might repeat an operation of the trail, and does not. The next write
 * on a busy counter always might, and a trail that is kept for devices would never be folded.
 */
export function anyMeetsTrail<Op, Value>(
  base: Write<Op> | null,
  writes: readonly Write<Op>[],
  rules: Rules<Op, Value>,
): boolean {
  const { trail, shares = [] } = base?.summary ?? {};
  if (trail === undefined || base?.valueDropped === true || shares.some(isMoved))
    return anyNeedsReplay(base, writes, rules);
  const names = new Set(unfold(base, rules).writes.map(nameOperation));
  return writes.some((it) => it.acceptTime <= trail.upTo || isMoved(it) || names.has(nameOperation(it)));
}

/** The entry that has the same writes, with the trail of the base back among those of the history. */
export function replayOf<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: Rules<Op, Value>,
): KeyEntry<Op> {
  const { floor, writes } = unfold(base, rules);
  const all = mergeWrites(history, writes, rules.order);
  return { base: floor && all[0] ? withEarlierSeed(floor, all[0], rules) : floor, history: all };
}

/** The part of the base that a replay cannot take apart for the write. */
export function floorUnder<Op, Value>(base: Write<Op>, write: Write<Op>, rules: Rules<Op, Value>): Write<Op> | null {
  const { floor } = unfold(base, rules);
  return floor && withEarlierSeed(floor, write, rules);
}

/**
 * Includes a put-if-absent that precedes all operations of a counter. It is then the initial value, which the sums of
 * the shares can be added to. Returns the base itself for any other write.
 */
function withEarlierSeed<Op, Value>(base: Write<Op>, write: Write<Op>, rules: Rules<Op, Value>): Write<Op> {
  const { machine, order } = rules;
  const { summary } = base;
  if (summary?.anchor !== null || summary.kind !== 'sum' || machine.effectOf(write.operation) !== 'seed') return base;
  if (order(write, firstOf(summary, order) ?? latestOf(base, order)) >= 0) return base;
  const folding = machine.begin(undefined);
  folding.apply(write.operation, write.acceptTime);
  const operation = machine.total(folding.value(), folding.expires);
  const joined = join(base, totalOf(write, operation, withWrite(NO_WRITES, write, rules), write.part), rules);
  return joined.isInexact ? base : joined.base;
}

/** Merges two sorted lists. Of two writes with one stamp, that of `a` stays. */
export function mergeWrites<Op>(
  a: readonly Write<Op>[],
  b: readonly Write<Op>[],
  order: StampOrder,
): readonly Write<Op>[] {
  if (a.length === 0 || b.length === 0) return a.length === 0 ? b : a;
  const all: Write<Op>[] = [];
  for (let i = 0, j = 0; i < a.length || j < b.length;) {
    const x = a[i];
    const y = b[j];
    let side = x === undefined ? 1 : -1;
    if (x !== undefined && y !== undefined) side = order(x, y);
    all.push((side <= 0 ? x : y) as Write<Op>);
    if (side <= 0) i += 1;
    if (side >= 0) j += 1;
  }
  return all;
}

import { isDeviceClient, MARK_KEYS } from '../../../base/device-id.js';
import { assert } from '../../../base/outcome.js';
import { buildBase, expiredBase, SPARED_MAX, stillDropped } from '../bases/bases.js';
import { hasImpliedPredecessor } from '../keys/causality.js';
import { Effects, setsValue } from '../keys/effects.js';
import { isIncrement, summed } from '../keys/increments.js';
import { positionOf, startAt, startOf } from '../keys/key-history.js';
import { isOverruled, isPutOrDelete, madeOf, overruled } from '../keys/overruling.js';
import { isIncluded } from '../keys/summary.js';
import { anyMeetsTrail, anyNeedsReplay, mergeWrites, needsReplay, replayOf, unfold } from '../keys/trail.js';
import { Collisions, dropCopies } from '../log/device-writes.js';
import type { WriteLog } from '../log/write-log.js';
import { countEarlier } from '../model/history.js';
import type { KeyRules } from '../model/key-rules.js';
import { RunMerge } from '../model/run-merge.js';
import type { VersionVector } from '../model/version-vector.js';
import { hasSameStamp, stampOf, type Write } from '../model/write.js';

/**
 * Opening a long history costs far more than compacting one of its writes. So in a step with this many keys, a few further
 * writes of each such history do not count towards the size of the step.
 */
const WIDE_KEYS = 64;
const FREE_WRITES = 7;

/** An increment that is summed costs about this share of another write, and counts as much towards the size of a step. */
const SUMMED_SHARE = 1 / 2;

export type KeepsExpired<Op> = ((base: Write<Op>) => boolean) | undefined;

/** How far a step may compact. */
export interface Extent<Op> {
  readonly upTo: number;
  /** Operations up to this accept time need no trail, unless they are idempotent. */
  readonly settled: number;
  /** See `Contents`. */
  readonly sparedAfter?: number | undefined;
  /** True if the write must stay in the log, and with it all later ones. */
  readonly waits: (write: Write<Op>) => boolean;
  /** Values that expire after this time of day are not dropped. Absent: `upTo`. */
  readonly expiredUpTo?: number;
  /** True if an expired value must stay, and with it all that expire later. */
  readonly keepsExpired?: KeepsExpired<Op>;
}

/** Compacts the next claimed writes. It stops before one that needs a missing merge procedure. True if more remain. */
export function compactLog<Op, Value>(log: WriteLog<Op, Value>, extent: Extent<Op>): boolean {
  const { settled, keepsExpired, expiredUpTo = extent.upTo } = extent;
  const { due, upTo, more } = dueWrites(log, extent);
  const compacted = log.baseVector.clone();
  const isClaimed = (write: Write<Op>): boolean => log.seen.includes(write);
  const keys = new Set(due.map((write) => write.key));
  const fold = (rules: KeyRules<Op, Value>): void => {
    for (const key of keys) compactKey(log, key, upTo, rules, compacted, extent);
  };
  if (log.dependencies === null) fold(log.rules);
  else log.dependencies.fold(due, log.hasBeyond(log.seen) ? isClaimed : null, fold);
  for (const [key, clientTime] of highestMarks(due)) dropCopies(log, key, clientTime);
  if (due.length > 0) log.truncated();
  // The step has stopped short by this much. A write that stays in the log may be dated before an expiry, and read the value.
  const shortfall = extent.upTo - upTo;
  const dropped = dropExpired(log, expiredUpTo - shortfall, settled, keepsExpired);
  if (due.length + dropped > 0) log.baseTime = Math.max(log.baseTime, upTo);
  return more || dropped >= log.limits.compactionWrites;
}

/** By the key of each device's mark among these writes, its highest client time. */
function highestMarks<Op>(writes: readonly Write<Op>[]): ReadonlyMap<string, number> {
  const highest = new Map<string, number>();
  for (const { key, clientTime } of writes) {
    if (key.startsWith(MARK_KEYS)) highest.set(key, Math.max(highest.get(key) ?? 0, clientTime));
  }
  return highest;
}

/** The writes of one step, which are all claimed ones up to `upTo`. `more` is true if the size of a step has ended it. */
interface Step<Op> {
  readonly due: readonly Write<Op>[];
  readonly upTo: number;
  readonly more: boolean;
}

function dueWrites<Op, Value>(log: WriteLog<Op, Value>, extent: Extent<Op>): Step<Op> {
  const { upTo, waits } = extent;
  const { compactionWrites, compactionBytes } = log.limits;
  const merge = new RunMerge<Op>(log.order);
  for (const origin of log.storage.origins()) {
    merge.add(log.storage.run(origin, log.emptyUpTo, Math.min(upTo, log.seen.get(origin))));
  }
  const due: Write<Op>[] = [];
  const collisions = new Collisions(log);
  /** By each key whose base is rewritten, whether its writes so far can be summed. */
  const rewritten = new Map<string, boolean>();
  const counts = new Map<string, number>();
  let free = 0;
  let bytes = 0;
  // The accept times that must be compacted together: those of one write, or of a device's mark up to its last collision.
  let from = 0;
  let to = 0;
  for (let write = merge.peek(); write !== undefined; merge.advance(), write = merge.peek()) {
    const beginsGroup = write.acceptTime > to;
    if (beginsGroup) from = write.acceptTime;
    const more = beginsGroup && (due.length - free >= compactionWrites || bytes >= compactionBytes);
    to = Math.max(to, write.acceptTime, collisions.lastOf(write));
    if (more || to > upTo || log.lacking.note(write.operation) || waits(write)) {
      while ((due.at(-1)?.acceptTime ?? 0) >= from) due.pop();
      assert(due.at(-1)?.acceptTime !== write.acceptTime, 'invariant 10: the parts of a batch are compacted together');
      return { due, upTo: from - 1, more };
    }
    due.push(write);
    const count = counts.get(write.key) ?? 0;
    counts.set(write.key, count + 1);
    const isFurther = count > 0 && count <= FREE_WRITES && counts.size >= WIDE_KEYS;
    const wasSummed = rewritten.get(write.key);
    let isSummed = (wasSummed ?? count === 0) && maySum(log, write, extent);
    if (wasSummed === undefined && !log.rules.machine.isBlind(write.operation)) {
      // An operation of a few bytes rewrites the whole base, and one flush must hold all that a step changes.
      const base = log.storage.base(write.key);
      bytes += base === null ? 0 : log.bytesOf(base);
      isSummed &&= base === null || isSum(base);
      rewritten.set(write.key, isSummed);
    } else if (wasSummed === true && !isSummed) rewritten.set(write.key, false);
    if (isFurther && log.storage.view(write.key).length >= log.limits.longWritesMin) free += 1;
    else if (isSummed) free += 1 - SUMMED_SHARE;
  }
  return { due, upTo, more: false };
}

/** Replaces some of the values that have expired by the time of day `upTo` by tombstones, and returns their number. */
function dropExpired<Op, Value>(
  log: WriteLog<Op, Value>,
  upTo: number,
  settled: number,
  keeps: KeepsExpired<Op>,
): number {
  const expired: Write<Op>[] = [];
  for (const base of log.archive.expiring(upTo)) {
    if (isNeeded(log, base, keeps)) break;
    expired.push(base);
    if (expired.length >= log.limits.compactionWrites) break;
  }
  for (const base of expired) {
    const { expires } = startOf(base, log.rules);
    assert(expires !== null && expires <= upTo, 'invariant 11: a value is dropped only after its expiry');
    // A late operation in the log still needs the operations of the trail.
    const isAwaited = anyNeedsReplay(base, log.storage.history(base.key), log.rules);
    log.setBase(base.key, expiredBase(base, expires, isAwaited ? 0 : settled, log.rules));
  }
  return expired.length;
}

/** True if a base has expired by the time of day `upTo`, and may be dropped. */
export function hasExpired<Op, Value>(log: WriteLog<Op, Value>, upTo: number, keeps?: KeepsExpired<Op>): boolean {
  const [first] = log.archive.expiring(upTo);
  return first !== undefined && !isNeeded(log, first, keeps);
}

/** True if an expired value must stay. A merge that was accepted under a slow clock still reads it, until it is compacted. */
function isNeeded<Op, Value>(log: WriteLog<Op, Value>, base: Write<Op>, keeps: KeepsExpired<Op>): boolean {
  if (keeps?.(base) === true) return true;
  return log.dependencies?.isReadBefore(base.key, startOf(base, log.rules).expires ?? 0) === true;
}

/**
 * Replaces the claimed writes on `key` up to `upTo` by one base. `rules` supply what the operations read under other
 * keys before this compaction, and `compacted` is the base vector at that time.
 */
function compactKey<Op, Value>(
  log: WriteLog<Op, Value>,
  key: string,
  upTo: number,
  rules: KeyRules<Op, Value>,
  compacted: VersionVector,
  extent: Extent<Op>,
): void {
  const { settled, sparedAfter } = extent;
  const { machine } = rules;
  const history = affectedBy(log, key, upTo);
  if (log.limits.sumsCounters && compactSum(log, key, history, upTo, extent)) return;
  const claimed = history.filter((stamp) => log.seen.includes(stamp));
  const due = claimed.filter(({ acceptTime }) => acceptTime <= upTo);
  if (due.length === 0) return;
  const stored = log.storage.base(key);
  log.ledger.compacting(stored, claimed, due.length);
  const effects = new Effects(claimed, log.rules);
  const effective = due.filter((write) => effects.take(write));
  for (const { origin, acceptTime } of due) log.baseVector.raise(origin, acceptTime);

  // Some later writes take no effect only because of a due one, and would take effect once that has left the log. So a
  // retry is dropped now, and an overruled write records its loss. The copies of a device's batch go by its mark instead.
  const later = history.filter((write) => write.acceptTime > upTo);
  const repeats = later.filter((write) => !isDeviceClient(write.client) && effects.yields(write));
  const losers = later.filter((write) => effects.overrules(write) && !isOverruled(write, machine));

  const blind = effective.findLast((write) => setsValue(write, rules));
  const before = stored ?? (blind === undefined ? log.archive.tombstone(key) : null);
  const taken = new Set(effective);
  const retries = [...repeats, ...due.filter((write) => !taken.has(write) && !machine.isBlind(write.operation))];
  const operations = effective.filter(({ operation }) => !machine.isBlind(operation));
  // An unclaimed write of an unfinished transfer stays in the log, and may precede these. It needs a trail to be replayed in.
  const staying = history.filter((write) => write.acceptTime > upTo || !log.seen.includes(write));
  const needsTrail = sparedAfter === undefined ? anyNeedsReplay : anyMeetsTrail;
  const isAwaited = needsTrail(before, staying, rules) || staying.some(({ acceptTime }) => acceptTime <= upTo);
  const folded = { blind, operations, retries, sparedAfter, settled: isAwaited ? 0 : settled };
  const summarized = before && log.withSummary(before, compacted);
  const next = nextBase(summarized, folded, rules);
  const base = next === summarized ? before : next && stillDropped(next, before, folded.settled, rules);
  if (base !== null && blind !== undefined) log.ledger.passing(staying, due, before, base);
  if (base !== null && base !== before) listLossToUnclaimed(log, base, staying);

  const isPrefix = history[due.length - 1] === due.at(-1);
  for (const write of repeats) log.drop(write);
  for (const write of losers) log.exchange(overruled(write), positionOf(log.storage.view(key), write, log.order));
  const isDelete = base !== null && machine.isDelete(base.operation);
  const replace = (): void => {
    // A base that is the last of these writes is not stored a second time.
    if (isPrefix && base === due.at(-1) && !isDelete) {
      if (due.length > 1) log.remove(key, 0, due.length - 1);
      return log.settle(key);
    }
    if (isPrefix) log.remove(key, 0, due.length);
    else for (const write of due) log.drop(write);
    // A delete that was the base only for the sake of these late writes returns to the archive.
    if (base !== before || (isDelete && base === stored)) log.setCompacted(key, base);
  };
  if (isPrefix && before === stored) log.histories.compacting(key, due.length, replace);
  else replace();
}

/** True for an increment that no trail needs to keep. */
function maySum<Op, Value>(
  log: WriteLog<Op, Value>,
  write: Write<Op>,
  { settled, sparedAfter = settled }: Extent<Op>,
): boolean {
  return (
    log.dependencies === null && write.acceptTime <= Math.min(settled, sparedAfter) && isIncrement(write, log.rules)
  );
}

/** True for the base of a counter without a trail. */
function isSum({ summary }: Write<unknown>): boolean {
  return summary?.kind === 'sum' && summary.trail === undefined;
}

/** Does what `compactKey` does, for a counter that needs no trail and has no conflict. False for any other key. */
function compactSum<Op, Value>(
  log: WriteLog<Op, Value>,
  key: string,
  history: readonly Write<Op>[],
  upTo: number,
  extent: Extent<Op>,
): boolean {
  if (history[0] === undefined || !isIncrement(history[0], log.rules)) return false;
  const count = countEarlier(history, upTo + 1);
  const last = history[count - 1];
  if (last === undefined || !maySum(log, last, extent) || log.ledger.on(key).length > 0) return false;
  for (const write of history) if (write.placedAt !== undefined || !log.seen.includes(write)) return false;

  const stored = log.storage.base(key);
  const isPlain = stored === null ? log.archive.tombstone(key) === null : isSum(stored);
  const base = isPlain ? summed(stored, history, count, log.rules) : null;
  if (base === null) return false;

  for (let at = 0; at < count; at++) {
    const { origin, acceptTime } = history[at] as Write<Op>;
    log.baseVector.raise(origin, acceptTime);
  }
  log.histories.compacting(key, count, () => {
    log.remove(key, 0, count);
    log.setCompacted(key, base);
  });
  return true;
}

/**
 * The writes on a key up to the accept time `upTo`, and the later ones up to the last that decides their conflicts or
 * yields to them. So a step does not read the rest of a long history.
 */
function affectedBy<Op, Value>(log: WriteLog<Op, Value>, key: string, upTo: number): readonly Write<Op>[] {
  const history = log.storage.view(key);
  const index = log.histories.indexOf(key);
  if (index === null || index.hasFarCopies) return log.storage.history(key);
  // The next put or delete has overwritten the due writes, unless it is a retry, or is replaced and only waits for its batch.
  const isOverwriter = (write: Write<Op>, at: number): boolean =>
    log.rules.machine.isBlind(write.operation) &&
    log.seen.includes(write) &&
    log.histories.takesEffect(key, at) &&
    (write.part !== true || index.clients.get(write.client).last === write.acceptTime);
  let next = countEarlier(history, upTo + 1);
  for (let write = history.at(next); write !== undefined; write = history.at(++next)) {
    if (write.acceptTime > index.lastBlind || isOverwriter(write, next)) break;
  }
  const end = countEarlier(history, index.lastAffecting(history.slice(0, next + 1)) + 1);
  return end < history.length ? history.slice(0, end) : log.storage.history(key);
}

/** The writes on one key that one step compacts. */
interface Due<Op> {
  /** The last put or delete that takes effect. */
  readonly blind: Write<Op> | undefined;
  /** The operations that read the key and take effect, also those before `blind`. */
  readonly operations: readonly Write<Op>[];
  readonly retries: readonly Write<Op>[];
  readonly settled: number;
  readonly sparedAfter?: number | undefined;
}

/** The base that results from applying the due writes to `base`. It is `base` itself if they change nothing. */
export function nextBase<Op, Value>(
  base: Write<Op> | null,
  { blind, operations, retries, settled, sparedAfter }: Due<Op>,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  const { order } = rules;
  const isLate = anyNeedsReplay(base, operations, rules) || needsReplay(base, blind, rules);
  const absorbed = sparedAfter === undefined ? undefined : absorbedBy(blind, base, operations, rules);
  if (operations.length + retries.length === 0 && !isLate && absorbed === undefined) return startAt(base, blind, rules);
  const replay = blind === undefined || isLate ? replayOf(base, operations, rules) : { base, history: operations };
  const floor = startAt(replay.base, blind, rules);
  const repeats = [...(base?.summary?.repeats ?? []), ...retries.map(stampOf)];
  // If the put lost to the floor, the floor does not cover the operations that the put overwrote.
  const isKept = (write: Write<Op>): boolean =>
    blind === undefined || order(write, blind) > 0 || isIncluded(floor, write, rules);
  const isStart =
    floor !== null && isPutOrDelete(floor, rules.machine) && (blind === undefined || hasSameStamp(floor, blind));
  const contents = {
    floor,
    writes: replay.history.filter(isKept),
    repeats,
    settled,
    sparedAfter,
    absorbed: isStart ? absorbed : undefined,
  };
  const isAppended = blind === undefined && !isLate && base?.valueDropped !== true;
  return buildBase(contents, rules, isAppended ? { base, added: operations } : undefined);
}

/** The last operations that a device's put includes although they were made after it. Another device's put may need them too. */
function absorbedBy<Op, Value>(
  blind: Write<Op> | undefined,
  base: Write<Op> | null,
  operations: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): readonly Write<Op>[] | undefined {
  const { machine, order } = rules;
  if (blind === undefined) return unfold(base, rules).absorbed;
  if (blind.placedAt === undefined || blind.overToo === undefined) return undefined;
  const { absorbed = [], writes } = unfold(base, rules);
  const isAbsorbed = (it: Write<Op>): boolean =>
    madeOf(it) > madeOf(blind) &&
    order(it, blind) < 0 &&
    hasImpliedPredecessor(blind, it, order) &&
    machine.reads(it.operation).length === 0;
  const all = mergeWrites([...absorbed, ...writes], operations, order).filter(isAbsorbed);
  // A part of them would give the next put a wrong value.
  return all.length === 0 || all.length > SPARED_MAX ? undefined : all;
}

/**
 * Conflicts are judged among claimed writes, and the log shows none with a base. So an unclaimed put or delete after the
 * new base is treated as if it arrived now.
 */
function listLossToUnclaimed<Op, Value>(
  log: WriteLog<Op, Value>,
  base: Write<Op>,
  staying: readonly Write<Op>[],
): void {
  const next = staying.find((write) => log.rules.machine.isBlind(write.operation) && log.order(write, base) > 0);
  if (next !== undefined && !log.seen.includes(next))
    log.ledger.arrived(next, base, { isClaimed: true, mayHaveSeenBase: false });
}

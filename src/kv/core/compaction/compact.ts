import { isDeviceClient, MARK_KEYS } from '../../../base/device-id.js';
import { RunMerge } from '../anti-entropy/batch.js';
import { dropCopies, Forks } from '../log/device-writes.js';
import { Effects, setsValue } from '../log/effects.js';
import { positionOf, startAt, startOf } from '../log/key-history.js';
import type { KeyRules } from '../log/key-rules.js';
import { isOverruled, overruled } from '../log/overruling.js';
import type { WriteLog } from '../log/write-log.js';
import type { VersionVector } from '../version-vector.js';
import { stampOf, type Write } from '../write.js';
import { buildBase, expiredBase, stillDropped } from './bases.js';
import { isIncluded } from './summary.js';
import { anyNeedsReplay, needsReplay, replayOf } from './trail.js';

export type KeepsExpired<Op> = ((base: Write<Op>) => boolean) | undefined;

/** How far a step may compact. */
export interface Extent<Op> {
  readonly upTo: number;
  /** Operations up to this accept time need no trail, unless they are idempotent. */
  readonly settled: number;
  /** True if the write must stay in the log, and with it all later ones. */
  readonly waits: (write: Write<Op>) => boolean;
  /** Values that expire after this time of day are not dropped. Absent: `upTo`. */
  readonly expiredUpTo?: number;
  /** True if an expired value must stay, and with it all that expire later. */
  readonly keepsExpired?: KeepsExpired<Op>;
}

/** Compacts the next claimed writes. It stops before one that needs a missing merge procedure. True if more remain. */
export function compactLog<Op, Value>(log: WriteLog<Op, Value>, extent: Extent<Op>): boolean {
  const { settled, waits, keepsExpired, expiredUpTo = extent.upTo } = extent;
  let { upTo } = extent;
  const { compactionWrites: writesMax, compactionBytes } = log.limits;
  const { machine } = log.rules;
  const merge = new RunMerge<Op>(log.order);
  for (const origin of log.storage.origins()) {
    merge.add(log.storage.run(origin, log.emptyUpTo, Math.min(upTo, log.seen.get(origin))));
  }
  const due: Write<Op>[] = [];
  const forks = new Forks(log);
  let more = false;
  const rewritten = new Set<string>();
  let bytes = 0;
  // The accept times that must be compacted together: those of one write, or of a device's mark up to its last fork.
  let from = 0;
  let to = 0;
  for (let write = merge.peek(); write !== undefined; merge.advance(), write = merge.peek()) {
    if (write.acceptTime > to) from = write.acceptTime;
    more = (due.length >= writesMax || bytes >= compactionBytes) && write.acceptTime > to;
    to = Math.max(to, write.acceptTime, forks.lastOf(write));
    if (more || to > upTo || log.lacking.note(write.operation) || waits(write)) {
      upTo = from - 1;
      while ((due.at(-1)?.acceptTime ?? 0) > upTo) due.pop();
      break;
    }
    due.push(write);
    if (machine.isBlind(write.operation) || rewritten.has(write.key)) continue;
    // An operation of a few bytes rewrites the whole base, and one flush must hold all that a step changes.
    rewritten.add(write.key);
    const base = log.storage.base(write.key);
    bytes += base === null ? 0 : log.bytesOf(base);
  }
  // A write that stays in the log may be dated before an expiry, and read the value.
  const droppedUpTo = expiredUpTo - (extent.upTo - upTo);
  const compacted = log.baseVector.clone();
  const isClaimed = (write: Write<Op>): boolean => log.seen.includes(write);
  const keys = new Set(due.map((write) => write.key));
  const fold = (rules: KeyRules<Op, Value>): void => {
    for (const key of keys) compactKey(log, key, upTo, rules, compacted, settled);
  };
  if (log.dependencies === null) fold(log.rules);
  else log.dependencies.fold(due, log.hasBeyond(log.seen) ? isClaimed : null, fold);
  for (const key of keys) if (key.startsWith(MARK_KEYS)) dropCopies(log, key);
  if (due.length > 0) log.truncated();
  const expired: Write<Op>[] = [];
  for (const base of log.archive.expiring(droppedUpTo)) {
    if (isNeeded(log, base, keepsExpired) || expired.push(base) >= writesMax) break;
  }
  for (const base of expired) {
    const isAwaited = anyNeedsReplay(base, log.storage.history(base.key), log.rules);
    log.setBase(
      base.key,
      expiredBase(base, startOf(base, log.rules).expires ?? upTo, isAwaited ? 0 : settled, log.rules),
    );
  }
  if (due.length + expired.length > 0) log.baseTime = Math.max(log.baseTime, upTo);
  return more || expired.length >= writesMax;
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
  settled: number,
): void {
  const { machine } = rules;
  const history = log.storage.history(key);
  const claimed = history.filter((stamp) => log.seen.includes(stamp));
  const due = claimed.filter(({ acceptTime }) => acceptTime <= upTo);
  const [only] = due;
  if (only === undefined) return;
  const stored = log.storage.base(key);
  log.ledger.compacting(stored, claimed, due.length);
  const effects = new Effects(claimed, log.rules);
  const effective = due.filter((write) => effects.take(write));
  const taken = new Set(effective);
  for (const { origin, acceptTime } of due) log.baseVector.raise(origin, acceptTime);
  // A retry of a compacted write would take effect without it.
  const repeats = history.filter(
    (write) => write.acceptTime > upTo && !isDeviceClient(write.client) && effects.yields(write),
  );
  // So would a write that a compacted one overrules.
  const losers = history.filter((it) => it.acceptTime > upTo && effects.overrules(it) && !isOverruled(it, machine));

  const blind = effective.findLast((write) => setsValue(write, rules));
  const before = stored ?? (blind === undefined ? log.archive.tombstone(key) : null);
  const explicit = before && log.withSummary(before, compacted);
  const retries = [...repeats, ...due.filter((write) => !taken.has(write) && !machine.isBlind(write.operation))];
  const operations = effective.filter(({ operation }) => !machine.isBlind(operation));
  // A late write that stays in the log still needs the trail.
  const staying = history.filter((write) => write.acceptTime > upTo || !log.seen.includes(write));
  const isAwaited = anyNeedsReplay(before, staying, rules) || staying.some(({ acceptTime }) => acceptTime <= upTo);
  let base = nextBase(explicit, { blind, operations, retries, settled: isAwaited ? 0 : settled }, rules);
  if (base === explicit) base = before;
  else base &&= stillDropped(base, before, isAwaited ? 0 : settled, rules);
  if (base !== null && blind !== undefined) log.ledger.passing(staying, due, before, base);
  if (base !== null && base !== before) listLossToUnclaimed(log, base, staying);

  const isPrefix = history[due.length - 1] === due.at(-1);
  for (const write of repeats) log.drop(write);
  for (const write of losers) log.exchange(overruled(write), positionOf(log.storage.history(key), write, log.order));
  // A base that is the last of these writes is not stored a second time.
  if (isPrefix && base !== null && base === due.at(-1) && !machine.isDelete(base.operation)) {
    if (due.length > 1) log.remove(key, 0, due.length - 1);
    return log.settle(key);
  }
  if (isPrefix) log.remove(key, 0, due.length);
  else for (const write of due) log.drop(write);
  if (base !== before || (base !== null && base === stored && machine.isDelete(base.operation)))
    log.setCompacted(key, base);
}

/** The writes on one key that one step compacts. */
interface Due<Op> {
  /** The last put or delete that takes effect. */
  readonly blind: Write<Op> | undefined;
  /** The operations that read the key and take effect, also those before `blind`. */
  readonly operations: readonly Write<Op>[];
  readonly retries: readonly Write<Op>[];
  readonly settled: number;
}

export function nextBase<Op, Value>(
  base: Write<Op> | null,
  { blind, operations, retries, settled }: Due<Op>,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  const { order } = rules;
  const isLate = anyNeedsReplay(base, operations, rules) || needsReplay(base, blind, rules);
  if (operations.length + retries.length === 0 && !isLate) return startAt(base, blind, rules);
  const replay = blind === undefined || isLate ? replayOf(base, operations, rules) : { base, history: operations };
  const floor = startAt(replay.base, blind, rules);
  const repeats = [...(base?.summary?.repeats ?? []), ...retries.map(stampOf)];
  // If the put lost to the floor, the floor does not cover the operations that the put overwrote.
  const isKept = (write: Write<Op>): boolean =>
    blind === undefined || order(write, blind) > 0 || isIncluded(floor, write, rules);
  const contents = { floor, writes: replay.history.filter(isKept), repeats, settled };
  const isAppended = blind === undefined && !isLate && base?.replaced !== true;
  return buildBase(contents, rules, isAppended ? { base, added: operations } : undefined);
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
    log.ledger.arrived(next, base, { isClaimed: true, isKnown: false });
}

import { isDeviceClient, MARK_KEYS } from '../../../base/device-id.js';
import { assert } from '../../../base/outcome.js';
import type { Summary } from '../../../base/summary-codec.js';
import { RunMerge } from '../anti-entropy/batch.js';
import { dropCopies, Forks } from '../log/device-writes.js';
import { Effects } from '../log/effects.js';
import { KeyFold, startAt, startOf } from '../log/key-history.js';
import type { KeyRules } from '../log/key-rules.js';
import { isOverruled, overruled } from '../log/overruling.js';
import type { WriteLog } from '../log/write-log.js';
import type { VersionVector } from '../version-vector.js';
import { marked, stampOf, type Write, withCausality } from '../write.js';
import { commutes, isIncluded, NO_WRITES, REPEATS_MAX, summaryOf, totalOf, withWrite } from './summary.js';

/**
 * Compacts about `writesMax` claimed writes up to the accept time `upTo`. It stops before a write that `waits` or needs
 * a missing merge procedure. True if more remain.
 */
export function compactLog<Op, Value>(
  log: WriteLog<Op, Value>,
  upTo: number,
  writesMax: number,
  waits: (write: Write<Op>) => boolean,
): boolean {
  const merge = new RunMerge<Op>(log.order);
  for (const origin of log.storage.origins()) {
    merge.add(log.storage.run(origin, log.emptyUpTo, Math.min(upTo, log.seen.get(origin))));
  }
  const due: Write<Op>[] = [];
  const forks = new Forks(log);
  let more = false;
  // The accept times that must be compacted together: those of one write, or of a device's mark up to its last fork.
  let [from, to] = [0, 0];
  for (let write = merge.peek(); write !== undefined; merge.advance(), write = merge.peek()) {
    if (write.acceptTime > to) from = write.acceptTime;
    more = due.length >= writesMax && write.acceptTime > to;
    to = Math.max(to, write.acceptTime, forks.lastOf(write));
    if (more || to > upTo || log.lacking.note(write.operation) || waits(write)) {
      upTo = from - 1;
      while ((due.at(-1)?.acceptTime ?? 0) > upTo) due.pop();
      break;
    }
    due.push(write);
  }
  const compacted = log.baseVector.clone();
  const isClaimed = (write: Write<Op>): boolean => log.seen.includes(write);
  const keys = new Set(due.map((write) => write.key));
  const fold = (rules: KeyRules<Op, Value>): void => {
    for (const key of keys) compactKey(log, key, upTo, rules, compacted);
  };
  if (log.dependencies === null) fold(log.rules);
  else log.dependencies.fold(due, log.hasBeyond(log.seen) ? isClaimed : null, fold);
  for (const key of keys) if (key.startsWith(MARK_KEYS)) dropCopies(log, key);
  if (due.length > 0) log.truncated();
  const expired: Write<Op>[] = [];
  for (const base of log.archive.expiring(upTo)) if (expired.push(base) >= writesMax) break;
  const operation = log.rules.machine.total(undefined, null);
  for (const base of expired) log.setBase(base.key, marked({ ...base, operation }, false, false));
  if (due.length + expired.length > 0) log.baseTime = Math.max(log.baseTime, upTo);
  return more || expired.length >= writesMax;
}

/** True if a base has expired by the accept time `upTo`. */
export function hasExpired<Op, Value>(log: WriteLog<Op, Value>, upTo: number): boolean {
  const [first] = log.archive.expiring(upTo);
  return first !== undefined;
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
  for (const { origin, acceptTime } of due) log.baseVector.raise(origin, acceptTime);
  // A retry of a compacted write would take effect without it.
  const repeats = history.filter(
    (write) => write.acceptTime > upTo && !isDeviceClient(write.client) && effects.yields(write),
  );
  // So would a write that a compacted one overrules.
  const losers = history.filter((it) => it.acceptTime > upTo && effects.overrules(it) && !isOverruled(it, machine));

  const valued = effective.filter(({ replaced }) => replaced !== true);
  const blind = valued.findLastIndex(({ operation }) => machine.isBlind(operation));
  const before = stored ?? (blind < 0 ? log.archive.tombstone(key) : null);
  const explicit = before && log.withSummary(before, compacted);
  let base = applyAll(startAt(explicit, valued[blind], rules), valued.slice(blind + 1), rules);
  if (base === explicit) base = before;
  if (base !== null && repeats.length > 0) {
    const summary = summaryOf(base, rules, compacted);
    const kept = [...summary.repeats.filter(({ acceptTime }) => acceptTime > upTo), ...repeats.map(stampOf)];
    base = withCausality(base, { summary: { ...summary, repeats: kept.slice(-REPEATS_MAX) } });
  }

  const isPrefix = history[due.length - 1] === due.at(-1);
  for (const write of repeats) log.drop(write);
  for (const write of losers) log.exchange(overruled(write), log.storage.history(key).indexOf(write));
  // A base that is the last of these writes is not stored a second time.
  if (isPrefix && base !== null && base === due.at(-1) && !machine.isDelete(base.operation)) {
    if (due.length > 1) log.remove(key, 0, due.length - 1);
    return log.settle(key);
  }
  if (isPrefix) log.remove(key, 0, due.length);
  else for (const write of due) log.drop(write);
  if (base !== null && (base !== before || (base === stored && machine.isDelete(base.operation))))
    log.setBase(key, base);
}

/** Applies operations that read their key to `start`, and returns the resulting base. */
function applyAll<Op, Value>(
  start: Write<Op> | null,
  writes: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  if (writes.length === 0) return start;
  const { machine, order } = rules;
  const fold = new KeyFold(start && startOf(start, rules), rules);
  const initial = start === null ? NO_WRITES : summaryOf(start, rules);
  let summary: Summary = initial;
  let part = start?.part;
  for (const write of writes) {
    if (isIncluded(start, write, rules)) continue;
    const { expires } = fold;
    // An expiry acts as a delete.
    if (expires !== null && expires <= write.acceptTime) {
      const { origin, acceptTime: written } = fold.last ?? write;
      summary = { ...NO_WRITES, anchor: { origin, acceptTime: expires - 1, written } };
    }
    if (!fold.take(write)) continue;
    const isMisplaced = start !== null && order(write, start) < 0 && !commutes(initial, write.operation, machine);
    summary = withWrite(isMisplaced ? { ...summary, isInexact: true } : summary, write, machine);
    part ??= write.part;
  }
  const folded = fold.folded();
  assert(folded?.kind !== 'unknown', 'only computable values are compacted');
  if (folded === null || summary === initial) return start;
  return totalOf(folded.last, machine.total(folded.value, folded.expires), summary, part);
}

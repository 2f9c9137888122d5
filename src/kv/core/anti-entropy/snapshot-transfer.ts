import { compareKeys } from '../../../base/ids.js';
import { joinBases, withIneffective } from '../bases/bases.js';
import { exactReplay, losslessReplay } from '../bases/exact-replay.js';
import { foldedBase } from '../compaction/fold.js';
import type { Listed } from '../conflicts/conflict-index.js';
import { setsValue } from '../keys/effects.js';
import { startOf } from '../keys/key-history.js';
import {
  anchored,
  firstOf,
  isIncluded,
  isRepeat,
  isRetryOf,
  latestOf,
  stampsOf,
  summaryOf,
  withRepeat,
} from '../keys/summary.js';
import { isFarRetry, mergeWrites, unfold } from '../keys/trail.js';
import type { BatchLimits } from '../log/batch.js';
import { dropAllCopies, recordOverruled } from '../log/device-writes.js';
import type { WriteLog } from '../log/write-log.js';
import type { Conflict } from '../messages/conflict.js';
import type { SnapshotPage } from '../messages/messages.js';
import type { KeyRules } from '../model/key-rules.js';
import { iterable, merged } from '../model/sequences.js';
import { VersionVector } from '../model/version-vector.js';
import { type AcceptStamp, hasSameStamp, type Write } from '../model/write.js';

/** The maximum size of a page, and separately of its conflicts. */
const PAGE_BYTES_MAX = 4 * 1024 * 1024;

export interface PageRequest extends BatchLimits {
  readonly after: string | null;
  /** The last key that the page may include; null for no bound. */
  readonly upTo: string | null;
  /** False for a requester that has no use for tombstones and conflicts. */
  readonly hasArchive: boolean;
  /** True if the requester has compacted this write. Bases that include only such writes are omitted. */
  readonly hasCompacted: (stamp: AcceptStamp) => boolean;
}

/** Builds the next page of the snapshot. It may be empty even though keys remain. */
export function buildPage<Op, Value>(log: WriteLog<Op, Value>, request: PageRequest): SnapshotPage<Op> {
  const { after, hasArchive, hasCompacted } = request;
  const { archive, limits } = log;
  const writesMax = Math.min(request.writesMax, limits.basePageEntriesMax);
  const bytesMax = Math.min(request.bytesMax, PAGE_BYTES_MAX);
  const entries: Write<Op>[] = [];
  let bytes = 0;
  let examined = 0;
  let last = after;
  let upTo = request.upTo;
  for (const key of merged(archive.keys(after ?? undefined), hasArchive ? archive.deleted(after) : [].values())) {
    if (upTo !== null && compareKeys(key, upTo) > 0) break;
    const base = log.storage.base(key) ?? (hasArchive ? archive.tombstone(key) : null);
    const isSent = base !== null && !stampsOf(base).every(hasCompacted);
    if (isSent) bytes += log.bytesOf(base);
    const isFull = isSent && entries.length > 0 && (entries.length >= writesMax || bytes > bytesMax);
    if (isFull || examined++ >= limits.basePageKeysMax) {
      upTo = last;
      break;
    }
    if (isSent) entries.push(base);
    last = key;
  }
  const page = { time: log.baseTime, vector: log.baseVector.clone(), after, entries, upTo };
  if (!hasArchive) return page;
  let room = PAGE_BYTES_MAX;
  const open = new Map<string, ReadonlySet<Listed>>();
  const lost = log.ledger.all.filter((conflict) => {
    if (!isWithin(conflict.key, page) || writesOf(conflict).every(hasCompacted)) return false;
    if (!open.has(conflict.key)) open.set(conflict.key, new Set(log.conflicts.on(conflict.key)));
    // It may be dismissed or retracted by a write in the log.
    if (open.get(conflict.key)?.has(conflict) !== true) return false;
    room -= conflict.key.length + log.rules.machine.sizeOf(conflict.operation);
    return room >= 0;
  });
  return { ...page, forgotten: archive.forgotten.clone(), lost };
}

export function isWithin(key: string, { after, upTo }: Pick<SnapshotPage<unknown>, 'after' | 'upTo'>): boolean {
  return (after === null || compareKeys(key, after) > 0) && (upTo === null || compareKeys(key, upTo) <= 0);
}

function writesOf<Op>({ lost, winner }: Conflict<Op>): readonly AcceptStamp[] {
  return winner === null ? [lost.stamp] : [lost.stamp, winner.stamp];
}

/**
 * Merges a page of a peer's snapshot into the local bases, and returns the number of changed keys. A merge only adds
 * information, so a transfer may stop after any page. `theirs` is the peer's vector.
 */
export function joinPage<Op, Value>(log: WriteLog<Op, Value>, page: SnapshotPage<Op>, theirs: VersionVector): number {
  const { seen, ledger } = log;
  log.baseTime = Math.max(log.baseTime, page.time);
  for (const conflict of page.lost ?? []) {
    // Otherwise this replica has detected the conflict itself, and may have dropped it since.
    const isOpen = (stamp: AcceptStamp): boolean =>
      !seen.includes(stamp) || log.get({ key: conflict.key, ...stamp }) !== undefined;
    if (writesOf(conflict).some(isOpen)) ledger.add(conflict);
  }
  return joinEntries(log, page.entries, page.vector, theirs, page.merged);
}

/** Merges the bases of a peer that has compacted the writes which `compacted` covers. See `SnapshotPage.merged`. */
export function joinEntries<Op, Value>(
  log: WriteLog<Op, Value>,
  entries: readonly Write<Op>[],
  compacted: VersionVector,
  theirs: VersionVector,
  merged?: VersionVector,
): number {
  const atSource = merged?.join(theirs) ?? theirs;
  let changed = 0;
  for (const entry of entries) {
    // An entry that the peer does not claim came from a third replica, which has compared it with its own writes.
    if (joinEntry(log, entry, compacted, theirs.includes(entry) ? theirs : atSource)) changed += 1;
  }
  return changed;
}

/** `theirs` covers the writes whose conflicts with `entry` the peer has listed. */
function joinEntry<Op, Value>(
  log: WriteLog<Op, Value>,
  entry: Write<Op>,
  compacted: VersionVector,
  theirs: VersionVector,
): boolean {
  const { storage, rules, seen, ledger } = log;
  const { isBlind, isDelete } = rules.machine;
  const { key } = entry;
  // The peer may have dropped the tombstone of a delete that is still in this log, and recreated the key. Merged with
  // the base from before that delete, its entry would bring the deleted value back (invariant 8).
  if (entry.summary?.anchor === null && entry.summary.opaqueUpTo === 0) keepOmitted(log, key, compacted, true);
  const stored = storage.base(key) ?? log.archive.tombstone(key);
  const own = stored && log.withSummary(stored, log.baseVector);
  const ours = unfold(own, rules);
  let other = log.withSummary(entry, compacted);
  const { floor, writes: trail } = unfold(other, rules);
  for (const write of [...storage.history(key)]) {
    const isNamed = isRepeat(entry, write);
    const isRetry = (floor !== null && isRetryOf(floor, write, rules)) || isFarRetry(entry, write, rules);
    if (!isNamed && !isRetry) continue;
    log.drop(write);
    if (!isNamed && !isBlind(write.operation)) other = withRepeat(other, write, rules);
  }
  if (entry.summary?.trail === undefined) {
    // The peer has compacted these operations. If its base does not include one, that had no effect there.
    const isCompacted = (write: Write<Op>): boolean =>
      !isBlind(write.operation) && compacted.includes(write) && !log.options.mayBeOmitted(write.origin);
    other = withIneffective(
      other,
      mergeWrites(storage.history(key), ours.writes, log.order).filter(isCompacted),
      rules,
    );
  }
  const claimed = storage.history(key).filter((write) => seen.includes(write));
  const joined = own === null ? { base: other, loser: null, isInexact: false } : joinBases(own, other, rules);
  const { isInexact } = joined;
  const replay = isInexact && joined.loser !== null ? losslessReplay : exactReplay;
  const replayed = replay({ own, logged: claimed, other }, joined.base, rules);
  const base = replayed ?? joined.base;
  const loser = replayed !== null && isInexact ? null : joined.loser;
  const isOurs =
    loser !== null &&
    ours.floor !== null &&
    hasSameStamp(loser, ours.floor) &&
    loser.operation === ours.floor.operation;
  if (loser !== null && isInexact) ledger.lost(loser, isOurs ? other : (own ?? other), 'overwritten');
  else if (loser !== null && !isDelete(loser.operation)) {
    // A peer whose own transfer was interrupted holds the winner without claiming what that overwrote.
    const winner = (isOurs ? floor : ours.floor) ?? base;
    const isNamed = loser.summary === undefined && winner.over !== undefined && hasSameStamp(winner.over, loser);
    const [ofWinner, ofLoser] = isOurs ? [theirs, seen] : [seen, theirs];
    // A side that claims both writes has compared them, and lists the conflict if there is one.
    const isCompared = ofWinner.includes(loser) || (ofLoser.includes(loser) && ofLoser.includes(winner));
    if (!isNamed && !isCompared) ledger.overwritten(loser, winner);
  }
  if (own !== null && ours.writes.length + trail.length > 0) {
    // To each side, the operations in the other's trail are late writes.
    const late = trail.filter((write) => !log.baseVector.includes(write));
    ledger.joining(own, late, seen);
    ledger.joining(
      other,
      ours.writes.filter((write) => !compacted.includes(write)),
      theirs,
    );
    if (base !== own && base !== other) ledger.joined(base, [own, other]);
  }
  if (base === own) return false;
  // The conflicts that the log shows up to the new base must outlast the removal of their losers from it.
  const count = claimed.findIndex((write) => hasSameStamp(write, base)) + 1;
  if (count > 0) ledger.compacting(storage.base(key), claimed, count);
  log.setBase(key, base);
  recordOverruled(log, base);
  for (const write of storage.history(key)) {
    if (theirs.includes(write) && log.order(write, base) <= 0) continue;
    // A conflict that the log shows must outlast the loser's removal from it.
    const isShown = (write.over !== undefined || log.options.areMembersCurrent()) && log.get(base) !== undefined;
    ledger.arrived(write, base, { isClaimed: true, isKnown: seen.includes(base) && !isShown });
  }
  return true;
}

/**
 * Deletes the bases in a page's range that the peer has deleted without keeping a tombstone: the peer has compacted
 * every write of such a base, and has no anchor for its key. True if there were any.
 */
export function dropForgotten<Op, Value>(log: WriteLog<Op, Value>, page: SnapshotPage<Op>): boolean {
  const { archive, rules, storage } = log;
  const { vector, forgotten = vector, after, upTo } = page;
  if (log.seen.dominates(forgotten)) return false;
  const latest = forgotten.highestTime();
  const keys: string[] = [];
  for (const key of archive.keys(after ?? undefined)) {
    if (upTo !== null && compareKeys(key, upTo) > 0) break;
    keys.push(key);
  }
  const entries = new Map(keys.length === 0 ? [] : page.entries.map((entry) => [entry.key, entry]));
  let isAny = false;
  for (const key of keys) {
    const own = storage.base(key);
    const entry = entries.get(key);
    if (own === null || own.acceptTime > latest || rules.machine.isDelete(own.operation)) continue;
    if (entry !== undefined && summaryOf(entry, rules).anchor !== null) continue;
    if (!stampsOf(own).every((stamp) => vector.includes(stamp))) continue;
    log.setBase(key, null);
    isAny = true;
  }
  if (upTo === null) archive.forgotten.merge(forgotten);
  return isAny;
}

/**
 * Drops the writes that `snapshot` covers, because the merged bases include them. `isComplete` is false if the log that
 * follows the snapshot has not arrived. `claims` covers all writes that are claimed once the snapshot is.
 */
export function dropCompacted<Op, Value>(
  log: WriteLog<Op, Value>,
  snapshot: VersionVector,
  claims: VersionVector,
  isComplete: boolean,
): void {
  foldLogged(log, snapshot.filtered(log.options.mayBeOmitted));
  for (const key of loggedKeys(log, snapshot)) {
    keepOmitted(log, key, snapshot, isComplete);
    if (log.storage.base(key) === null) noteForgotten(log, key, snapshot, claims);
    const isKept = log.storage.history(key).map((write) => !snapshot.includes(write));
    for (let end = isKept.lastIndexOf(false) + 1; end > 0; end = isKept.lastIndexOf(false, end - 1) + 1) {
      const start = isKept.lastIndexOf(true, end - 1) + 1;
      log.remove(key, start, end - start);
      if (start === 0) break;
      end = start;
    }
    const base = log.storage.base(key);
    if (base !== null && log.rules.machine.isDelete(base.operation)) log.setBase(key, base);
  }
  log.baseVector.merge(snapshot);
  dropAllCopies(log);
  log.truncated();
}

/** The keys of the writes in the log that the vector covers. */
function loggedKeys<Op, Value>(log: WriteLog<Op, Value>, vector: VersionVector): ReadonlySet<string> {
  const keys = new Set<string>();
  for (const [origin, time] of vector.entries()) {
    for (const { key } of iterable(log.storage.run(origin, 0, time))) keys.add(key);
  }
  return keys;
}

/**
 * Folds the writes that `snapshot` covers from the log into the bases, because the snapshot may not include them all.
 */
function foldLogged<Op, Value>(log: WriteLog<Op, Value>, snapshot: VersionVector): void {
  for (const key of loggedKeys(log, snapshot)) {
    const history = log.storage.history(key);
    // Such a value cannot be computed here. Repair restores it from a replica that has the procedure.
    if (history.some(({ operation }) => log.lacking.note(operation))) continue;
    const stored = log.storage.base(key) ?? log.archive.tombstone(key);
    const state = stored && log.withSummary(stored, log.baseVector);
    const writes = history.filter((write) => snapshot.includes(write));
    const base = foldedBase(log, key, writes, { state, count: 0 }, log.limits.trailBytesMax);
    if (base !== null && base !== state) joinEntry(log, base, new VersionVector(), log.seen);
  }
}

/** Makes the last put or delete of a key its base, if the peer has compacted it and yet sent no base with it. */
function keepOmitted<Op, Value>(
  log: WriteLog<Op, Value>,
  key: string,
  snapshot: VersionVector,
  isComplete: boolean,
): void {
  const { storage, archive, histories, rules } = log;
  const isLast = (write: Write<Op>, at: number): boolean =>
    snapshot.includes(write) && setsValue(write, rules) && histories.takesEffect(key, at);
  const last = storage.history(key).findLast(isLast);
  const stored = storage.base(key);
  const base = stored ?? archive.tombstone(key);
  if (last === undefined) return;
  // The peer has dropped the tombstone of a delete or an expired put. The older base would show again (invariant 8).
  const hides = stored !== null && (rules.machine.isDelete(last.operation) || startOf(last, rules).expires !== null);
  if (base !== null && log.order(last, latestOf(base, log.order)) <= 0) {
    if (hides && isAmong(last, base, rules)) log.setBase(key, joinBases(base, anchored(last, rules), rules).base);
    return;
  }
  // The peer has pruned it, and the write that replaced it may never arrive (invariant 1). Unless the peer may have
  // deleted it and dropped the tombstone.
  const isPruned = !isComplete && last.acceptTime > archive.forgotten.highestTime();
  if (hides || isPruned) log.setBase(key, anchored(last, rules));
}

/** True if the write is late for the base, and follows some of its writes. */
function isAmong<Op, Value>(write: Write<Op>, base: Write<Op>, rules: KeyRules<Op, Value>): boolean {
  const summary = summaryOf(base, rules);
  const first = summary.anchor ?? firstOf(summary, rules.order);
  return (
    summary.opaqueUpTo === 0 && first !== undefined && rules.order(first, write) < 0 && !isIncluded(base, write, rules)
  );
}

/** Records the writes on a key without a base that leave the log without a tombstone, so that no watch skips them. */
function noteForgotten<Op, Value>(
  log: WriteLog<Op, Value>,
  key: string,
  snapshot: VersionVector,
  claims: VersionVector,
): void {
  const { archive, histories, rules } = log;
  const tombstone = archive.tombstone(key);
  const decides = (write: Write<Op>): boolean =>
    snapshot.includes(write)
      ? rules.machine.isBlind(write.operation)
      : claims.includes(write) && setsValue(write, rules);
  const last = log.storage.history(key).findLast((write, at) => decides(write) && histories.takesEffect(key, at));
  // A put or delete that stays in the log gives a watch the value of the key.
  if (last === undefined || !snapshot.includes(last)) return;
  if (tombstone !== null && log.order(last, tombstone) <= 0) return;
  archive.forgotten.raise(last.origin, last.acceptTime);
}

import { compareKeys } from '../../../base/ids.js';
import { buildBase } from '../bases/bases.js';
import { foldHistory } from '../keys/key-history.js';
import { nameOf } from '../keys/outcomes.js';
import { isIncluded, stampsOf, summaryOf } from '../keys/summary.js';
import { unfold } from '../keys/trail.js';
import type { WriteLog } from '../log/write-log.js';
import type { SnapshotPage } from '../messages/messages.js';
import type { KeyRules } from '../model/key-rules.js';
import type { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp, Write } from '../model/write.js';

/*
 * Replica A deletes a key, and drops the tombstone while B is away. B would keep the value for ever, and bring it back to the
 * others (invariant 8). The only proof of the delete is that A has compacted the key's writes, and no longer has them.
 */

/** The state of one key at the replica that has dropped tombstones. */
interface Witness<Op> {
  readonly base: Write<Op> | null;
  readonly compacted: VersionVector;
  /** The accept time of its last forgotten delete. */
  readonly latest: number;
}

/**
 * Removes from the bases in a page's range what the peer has deleted without keeping a tombstone. True if the bases or the log
 * had any such write. The peer may instead have pruned a put, whose replacement follows in its log. So this replica serves no
 * session until then, and the writes in its own log stay until it claims the snapshot. It has not missed the deletes that
 * `known` covers, and a page for such a replica may omit keys.
 */
export function dropForgotten<Op, Value>(
  log: WriteLog<Op, Value>,
  page: SnapshotPage<Op>,
  known: VersionVector,
): boolean {
  const { archive, rules, storage } = log;
  const { vector, forgotten = vector, after, upTo } = page;
  if (known.dominates(forgotten)) return false;
  const latest = forgotten.highestTime();
  const keys: string[] = [];
  for (const key of archive.keys(after ?? undefined)) {
    if (upTo !== null && compareKeys(key, upTo) > 0) break;
    keys.push(key);
  }
  const entries = new Map(keys.length === 0 ? [] : page.entries.map((entry) => [entry.key, entry]));
  let isAny = false;
  for (const key of keys) {
    const entry = entries.get(key);
    const anchor = entry === undefined ? null : summaryOf(entry, rules).anchor;
    // The peer's put or delete overwrites the earlier writes in the merge. But it may precede a forgotten delete: the peer
    // keeps an older delete, from this replica's own base, when it removes the deleted operations after that.
    if (anchor !== null && anchor.acceptTime > latest) continue;
    const witness = { base: entry === undefined ? null : log.withSummary(entry, vector), compacted: vector, latest };
    isAny ||= storage.history(key).some((write) => isDeleted(log, write, witness) && createsValue(write, rules));
    const own = storage.base(key);
    if (own === null || rules.machine.isDelete(own.operation)) continue;
    // The peer's entry, if it has one, includes all that is left of such a base. One with a put or delete is merged with it.
    const isPeerAhead = own.acceptTime <= latest && stampsOf(own).every((stamp) => vector.includes(stamp));
    const isSuperseded = isPeerAhead && anchor === null;
    const kept = isSuperseded ? null : withoutDeleted(log, own, witness);
    if (kept === own) continue;
    log.setBase(key, kept);
    isAny = true;
  }
  if (upTo === null) archive.forgotten.merge(forgotten);
  return isAny;
}

/**
 * The reverse of `dropForgotten`: returns the page without what this replica has deleted without keeping a tombstone. A peer
 * sends that in a base that has later writes too, or if it has forgotten deletes of its own, because it then omits nothing.
 */
export function withoutForgotten<Op, Value>(log: WriteLog<Op, Value>, page: SnapshotPage<Op>): SnapshotPage<Op> {
  const { forgotten } = log.archive;
  if (page.vector.dominates(forgotten)) return page;
  const latest = forgotten.highestTime();
  const entries = page.entries.flatMap((entry) => {
    if (log.rules.machine.isDelete(entry.operation)) return entry;
    const own = log.baseOrTombstone(entry.key);
    const witness = { base: own && log.withSummary(own, log.baseVector), compacted: log.baseVector, latest };
    if (stampsOf(entry).every((stamp) => isDeleted(log, stamp, witness))) return [];
    return withoutDeleted(log, entry, witness) ?? [];
  });
  return { ...page, entries };
}

/**
 * Rebuilds a base without its deleted writes. B may have added a member to a set after A deleted the set, and compacted both
 * the old members and the new one. Only the new one stays. Returns the base itself if none of its writes is deleted.
 */
function withoutDeleted<Op, Value>(log: WriteLog<Op, Value>, base: Write<Op>, witness: Witness<Op>): Write<Op> | null {
  const { rules } = log;
  const { floor, writes } = unfold(base, rules);
  const keptFloor = floor && floorWithoutDeleted(log, floor, witness);
  const kept = writes.filter((write) => !isDeleted(log, write, witness) || !createsValue(write, rules));
  if (keptFloor === floor && kept.length === writes.length) return base;
  return buildBase({ floor: keptFloor, writes: kept, repeats: base.summary?.repeats ?? [], settled: 0 }, rules);
}

/**
 * Returns null for a floor that begins with a deleted write, if the witness has compacted all its other writes too. Otherwise B has
 * folded operations that A lacks into the deleted value, as it does after a retirement. A floor cannot be taken apart, so it stays,
 * and is listed as a conflict (invariant 6).
 */
function floorWithoutDeleted<Op, Value>(
  log: WriteLog<Op, Value>,
  floor: Write<Op>,
  witness: Witness<Op>,
): Write<Op> | null {
  const { shares, opaqueUpTo } = summaryOf(floor, log.rules);
  const stamps = stampsOf(floor);
  const firsts = shares.map(({ origin, first }) => ({ origin, acceptTime: first }));
  const hasDeleted = opaqueUpTo === 0 && [...stamps, ...firsts].some((stamp) => isDeleted(log, stamp, witness));
  if (!hasDeleted || !createsValue(floor, log.rules)) return floor;
  if (stamps.every((stamp) => isCompacted(log, stamp, witness))) return null;
  const { key, operation } = floor;
  log.ledger.add({ key, lost: nameOf(floor), operation, rule: 'late', winner: null, concurrent: 'yes' });
  return floor;
}

function isCompacted<Op, Value>(log: WriteLog<Op, Value>, stamp: AcceptStamp, { compacted }: Witness<Op>): boolean {
  return compacted.includes(stamp) && !log.options.mayBeOmitted(stamp.origin);
}

function isDeleted<Op, Value>(log: WriteLog<Op, Value>, stamp: AcceptStamp, witness: Witness<Op>): boolean {
  const { base, latest } = witness;
  if (stamp.acceptTime > latest || !isCompacted(log, stamp, witness)) return false;
  if (base === null || !isIncluded(base, stamp, log.rules)) return true;
  // The origin has recreated the key, and its share begins after this write.
  const { anchor, shares } = summaryOf(base, log.rules);
  const isOverwritten = anchor !== null && log.order(stamp, anchor) <= 0;
  return !isOverwritten && shares.some(({ origin, first }) => origin === stamp.origin && first > stamp.acceptTime);
}

/**
 * False for a write that leaves an absent key absent, such as the removal of a member. The witness may lack it although
 * nothing deleted it, and it must still cancel the earlier writes that the witness has never had.
 */
function createsValue<Op, Value>(write: Write<Op>, rules: KeyRules<Op, Value>): boolean {
  return foldHistory(null, [write], rules) !== null;
}

import { compareKeys } from '../../../base/ids.js';
import { isRefused, type Refused, refused } from '../../../base/outcome.js';
import { isSuperseded } from '../keys/effects.js';
import {
  foldHistory,
  isExpired,
  missingProcedureMessage,
  positionOf,
  startOf,
  type ValueUnder,
  writeAt,
} from '../keys/key-history.js';
import { isDecidedByBase, nameOf, outcomesOf } from '../keys/outcomes.js';
import type { BatchLimits } from '../log/batch.js';
import type { Gaps } from '../log/gaps.js';
import type { WriteLog } from '../log/write-log.js';
import {
  type Change,
  isWithinFirstBatch,
  START,
  type WatchCursor,
  type WatchFrom,
  type WatchReply,
  type WatchRequest,
} from '../messages/watch.js';
import type { History } from '../model/history.js';
import { isInCausalOrder } from '../model/resubmitted.js';
import { VersionVector } from '../model/version-vector.js';
import { hasSameStamp, stampOf, type Write } from '../model/write.js';
import type { Absences } from './absences.js';
import type { LogWalk } from './log-walk.js';
import { type KeyTrace, PrefixWalk } from './prefix-walk.js';

/** The limits of one reply, regardless of the request. */
const CHANGES_MAX = 4_096;
const BYTES_MAX = 1024 * 1024;
/** The maximum number of writes or snapshot entries that one reply examines. */
const EXAMINED_MAX = 4_096;
/** The maximum number of keys in one reply that are redelivered because a write that they read came late. */
const RERUN_MAX = 4_096;

export interface WatchesParts<Op, Value> {
  readonly log: WriteLog<Op, Value>;
  readonly walk: LogWalk<Op, Value>;
  readonly gaps: Gaps;
  readonly absences: Absences<Op, Value>;
  /** True while this replica's claims have gaps. */
  readonly isBehind: () => boolean;
  /** True while the bases may include pages of a snapshot that is not claimed yet. */
  readonly hasUnclaimedBases: () => boolean;
  /** The time against which values expire. */
  readonly timeOfDay: (now: number) => number;
  /** Pauses compaction for a while. */
  readonly pin: (now: number) => void;
}

const TOO_MANY_RERUN = refused(
  'ERR_FOLDED',
  `cannot resume the watch: a late write changed more than ${RERUN_MAX} keys that were already delivered`,
);

const DELETES_FORGOTTEN = refused(
  'ERR_FOLDED',
  'cannot resume the watch: the replica has dropped the tombstones of deletes after this position',
);

const MERGES_COMPACTED = refused(
  'ERR_FOLDED',
  'cannot resume the watch: compacted writes may have changed the results of merges that were already delivered',
);

const FIRST_BATCH_COMPACTED = refused(
  'ERR_FOLDED',
  'cannot resume the watch: it stopped within the first batch of a replica, and writes were compacted since',
);

type Reply<Value> = WatchReply<Value> | Refused;
type Changes<Value> = Extract<WatchReply<Value>, { kind: 'changes' }>;

/**
 * Serves watches without per-watch state. A watch is a pull filtered by prefix: it gets the claimed writes beyond its
 * cursor in stamp order, each with the current value of its key. If some of those writes are compacted, it first
 * gets the keys that they changed, in key order.
 */
export class Watches<Op, Value> {
  readonly #parts: WatchesParts<Op, Value>;
  readonly #prefixes: PrefixWalk<Op, Value>;

  constructor(parts: WatchesParts<Op, Value>) {
    this.#parts = parts;
    this.#prefixes = new PrefixWalk(parts.log, parts.walk);
  }

  /** Returns the next changes; ERR_FOLDED if some of them may have left no trace. */
  next({ prefix, from, changesMax }: WatchRequest, now: number): Reply<Value> {
    const { log, walk, isBehind } = this.#parts;
    const lacking = walk.refusal(targetOf(from));
    if (lacking !== null) return lacking;
    if (from.kind === 'now') return this.upToDate();
    if (from.kind === 'stamp') {
      const told = walk.upTo(from.stamp);
      if (told.highestTime() === 0) return replyOf([], START, true);
      return (
        this.#untraceable(told, log.baseVector) ?? replyOf([], { told, target: log.seen.clone(), store: null }, true)
      );
    }
    const cursor = walk.rebased(from.cursor);
    // The claims have gaps until the replica has caught up.
    if (isBehind()) return replyOf([], cursor, false);
    const limits = { writesMax: Math.min(changesMax, CHANGES_MAX), bytesMax: BYTES_MAX };
    // No vector covers the bases of an abandoned snapshot, but a watch from the start must deliver them.
    if (cursor.told.size === 0 && log.abandoned.vector.size > 0) return this.#nextOfBase(prefix, cursor, limits, now);
    if (cursor.store === null && !log.isAheadOf(cursor.told)) return this.#nextOfLog(prefix, cursor.told, limits, now);
    if (isWithinFirstBatch(cursor)) return FIRST_BATCH_COMPACTED;
    return this.#nextOfBase(prefix, cursor, limits, now);
  }

  /** The reply to a watch that has received all claimed writes. */
  upToDate(): WatchReply<Value> {
    return replyOf([], this.standing, false);
  }

  /** The cursor of a watch that has received all claimed writes. */
  get standing(): WatchCursor {
    const { seen } = this.#parts.log;
    return { told: seen.clone(), target: seen.clone(), store: null };
  }

  /** Removes unknown origins from the cursor and shares its vectors with `seen`, to bound a waiting watch's memory. */
  narrowed({ told, target, store }: WatchCursor): WatchCursor {
    const { seen } = this.#parts.log;
    const narrow = (vector: VersionVector): VersionVector => {
      if (vector.equals(seen)) return seen.clone();
      return new VersionVector([...vector.entries()].filter(([origin]) => seen.has(origin)));
    };
    return { told: narrow(told), target: narrow(target), store };
  }

  /** True if there may be writes here that are not claimed yet. */
  get hasUnclaimed(): boolean {
    const { isBehind, log } = this.#parts;
    return isBehind() || log.hasBeyond(log.seen);
  }

  /** True if a claim may yield events without changing any key, so that a waiting watch must keep its own cursor. */
  get awaitsClaims(): boolean {
    return this.#parts.hasUnclaimedBases() || this.hasUnclaimed;
  }

  #nextOfLog(prefix: string, before: VersionVector, limits: BatchLimits, now: number): Reply<Value> {
    const { log, timeOfDay } = this.#parts;
    const asOf = timeOfDay(now);
    const { seen } = log;
    const isAllClaimed = !this.hasUnclaimed;
    const page = new Page<Value>(limits);
    // Covers the stamps before the current one, because the writes of one stamp are delivered together.
    const told = before.clone();
    const soFar = (): WatchReply<Value> => replyOf(page.changes, { told, target: seen.clone(), store: null }, true);
    const tell = (write: Write<Op>, isRerun = false): Refused | null => {
      const change = write.key.startsWith(prefix) ? this.#changeOf(write, before, asOf, isAllClaimed) : null;
      if (change !== null && isRefused(change)) return change;
      const bytes = change === null ? 0 : log.bytesOf(write);
      if (!isRerun) page.add(change, bytes);
      else if (change !== null) page.addAtMark({ ...change, reordered: true }, bytes);
      return null;
    };
    let last: Write<Op> | null = null;
    const rerun = new Set<string>();
    for (const write of this.#prefixes.writes(prefix, before)) {
      if (last !== null && !hasSameStamp(last, write)) {
        told.raise(last.origin, last.acceptTime);
        if (page.isFull) return soFar();
        page.mark();
      }
      last = write;
      let wrong = tell(write);
      for (const dependent of this.#deliveredDependents(write, prefix, before, rerun)) wrong ??= tell(dependent, true);
      if (rerun.size > RERUN_MAX) return TOO_MANY_RERUN;
      if (wrong !== null) {
        page.backToMark();
        return page.looked === 0 ? wrong : soFar();
      }
    }
    return replyOf(page.changes, this.standing, false);
  }

  /**
   * For each key that reads a new write, finds the last delivered write, whose result may have changed. `rerun` has the
   * keys that are redelivered, each once.
   */
  #deliveredDependents(
    write: Write<Op>,
    prefix: string,
    before: VersionVector,
    rerun: Set<string>,
  ): Iterable<Write<Op>> {
    const { log } = this.#parts;
    const all = log.dependentsOf(write.key, write);
    if (all.length === 0) return [];
    const last = new Map<string, Write<Op>>();
    for (const dependent of all) {
      const { key, origin, acceptTime } = dependent;
      if (!key.startsWith(prefix) || rerun.has(key) || !before.covers(origin, acceptTime)) continue;
      const other = last.get(key);
      if (other === undefined || log.order(other, dependent) < 0) last.set(key, dependent);
    }
    for (const key of last.keys()) rerun.add(key);
    return last.values();
  }

  /**
   * Delivers the next keys that compacted writes changed. The cursor fixes the extent of this pass: the writes of
   * `target` up to the snapshot's time. So any replica can continue it, however much that replica has compacted.
   */
  #nextOfBase(prefix: string, cursor: WatchCursor, limits: BatchLimits, now: number): Reply<Value> {
    const { log, absences, pin, timeOfDay } = this.#parts;
    const { told, store } = cursor;
    const time = store?.time ?? Math.max(log.baseTime, log.baseVector.highestTime());
    const target = store === null ? log.seen.join(log.baseVector) : cursor.target;
    const upTo = new VersionVector(Array.from(target.entries(), ([origin, end]) => [origin, Math.min(end, time)]));
    const refusal = this.#untraceable(told, upTo);
    if (refusal !== null) return refusal;
    const asOf = timeOfDay(now);
    const isAllClaimed = !this.hasUnclaimed;
    const page = new Page<Value>(limits);
    let after = store?.after ?? null;
    // A watch from the start receives no change for an absent key, and so reads that it is absent.
    const omitted = told.highestTime() === 0 ? absences.list() : null;
    const withOmissions = (reply: Changes<Value>, last: string | null): Changes<Value> => {
      if (omitted === null) return reply;
      const reaches = (key: string): boolean =>
        key.startsWith(prefix) && (last === null || compareKeys(key, last) <= 0);
      absences.addCompacted(omitted, { after: store?.after ?? prefix, reverse: false, reaches });
      return { ...reply, ...omitted.omissions };
    };
    const soFar = (): WatchReply<Value> =>
      withOmissions(replyOf(page.changes, { told, target, store: { time, after } }, true), after);
    for (const trace of this.#prefixes.traces(prefix, after, told, upTo)) {
      if (page.isFull) {
        // Otherwise compaction could move a busy key beyond the extent of every pass.
        pin(now);
        return soFar();
      }
      const change = this.#lastChangeOf(trace, told, asOf, isAllClaimed);
      if (change !== null && isRefused(change)) return page.changes.length === 0 ? change : soFar();
      if (change === null) omitted?.add(trace.key, this.#absenceOf(trace.key, asOf, isAllClaimed));
      const write = trace.writes.at(-1) ?? trace.base;
      page.add(change, write === null ? 0 : log.bytesOf(write) + (trace.loser === null ? 0 : log.bytesOf(trace.loser)));
      after = trace.key;
    }
    // A client derives its position after each change from the reply's cursor, so the pass ends with an empty reply.
    if (page.changes.length > 0) return soFar();
    return withOmissions(
      replyOf([], { told: told.join(upTo), target: target.join(log.seen), store: null }, true),
      null,
    );
  }

  /** The basis of the key's absence among the claimed writes; null if it has a value, or was never written. */
  #absenceOf(key: string, asOf: number, isAllClaimed: boolean): VersionVector | null {
    const { log, absences } = this.#parts;
    const { folded } = this.#claimedOf(key, isAllClaimed);
    if (folded?.kind === 'unknown' || isThere(folded, asOf)) return null;
    return absences.of(key, folded, isAllClaimed ? undefined : (write) => log.seen.includes(write));
  }

  /** The reason why the keys may not show all changes from `told` to `upTo`; null if they do. */
  #untraceable(told: VersionVector, upTo: VersionVector): Refused | null {
    const { archive, dependencies } = this.#parts.log;
    const latest = told.highestTime();
    if (latest === 0) return null;
    if (!told.dominates(archive.forgotten)) return DELETES_FORGOTTEN;
    if (dependencies === null) return null;
    // A late write can change, or cancel, a merge that read its key. The base of the merged key does not record that.
    for (const [origin] of told.missing(upTo)?.entries() ?? []) if (told.get(origin) < latest) return MERGES_COMPACTED;
    return null;
  }

  /** The one change that stands for all writes of a trace; null if there is none. */
  #lastChangeOf(
    { writes, base, loser }: KeyTrace<Op>,
    told: VersionVector,
    asOf: number,
    isAllClaimed: boolean,
  ): Change<Value> | Refused | null {
    const { rules, order } = this.#parts.log;
    const isBaseNew = base !== null && !told.includes(base);
    for (const write of writes.toReversed()) {
      if (isBaseNew && order(write, base) < 0) break;
      const change = this.#changeOf(write, told, asOf, isAllClaimed);
      if (change !== null) return change;
    }
    if (base === null) return null;
    // The base may be a delete beside a late write, or an expired value that is still to be dropped.
    if (told.highestTime() === 0 && !isThere(foldHistory(base, [], rules), asOf)) return null;
    const change = this.#changeOf(base, told, asOf, isAllClaimed, true);
    if (isBaseNew || change === null || isRefused(change)) return change;
    // The base was delivered, and a late write has been compacted into it since.
    if (loser === null) return { ...change, reordered: true };
    const lost = rules.machine.isBlind(loser.operation) ? (startOf(loser, rules).value ?? null) : null;
    const { date: _, ...undated } = change;
    return { ...undated, ...nameOf(loser), stands: false, reordered: true, lost };
  }

  /** The claimed writes on a key, and their result. `isAllClaimed` says that all writes here are claimed. */
  #claimedOf(key: string, isAllClaimed: boolean): Claimed<Op, Value> {
    const { log } = this.#parts;
    const { seen, storage, rules } = log;
    const all = storage.view(key);
    const isClaimed = (write: Write<Op>): boolean => seen.includes(write);
    if (isAllClaimed || (log.histories.beyond(key, all, seen).length === 0 && !log.readsOthers(key))) {
      return { history: all, takesEffect: (at) => log.histories.takesEffect(key, at), folded: log.read(key) };
    }
    const history = storage.history(key).filter(isClaimed);
    const takesEffect = (at: number): boolean => !isSuperseded(history, at, rules);
    return { history, takesEffect, folded: foldHistory(storage.base(key), history, log.rulesUnder(isClaimed)) };
  }

  /**
   * The change for a write; null for a retry without effect, ERR_PROCEDURE if the value cannot be computed. `told`
   * covers the writes delivered before. `isAllClaimed` is true if all local writes are claimed.
   */
  #changeOf(
    write: Write<Op>,
    told: VersionVector,
    asOf: number,
    isAllClaimed: boolean,
    isBase = false,
  ): Change<Value> | Refused | null {
    const { log, gaps, absences } = this.#parts;
    const { rules, order } = log;
    const { key } = write;
    const { history, takesEffect, folded } = this.#claimedOf(key, isAllClaimed);
    const position = positionOf(history, write, order) - Number(writeAt(history, write, order) === undefined);
    // The write that overwrote it is delivered in its turn.
    if (!isBase && (write.valueDropped === true || !takesEffect(position))) return null;
    if (rules.machine.dismissed(write.operation) !== null) return null;
    let last = write;
    let stands = true;
    let reordered = !isBase && !isInCausalOrder(write);
    // A later write on the key can have been delivered only if the cursor reaches that far.
    const mayBeReordered = told.highestTime() >= write.acceptTime;
    const mayBeOverwritten = log.histories.mayHaveBlind(key);
    for (let at = history.length - 1; at > position; at--) {
      if (!mayBeReordered && last !== write && !(stands && mayBeOverwritten)) break;
      const later = history.at(at) as Write<Op>;
      // The cursor does not record whether an overwritten write or a retry was delivered or skipped, so both count.
      reordered ||= told.includes(later) && rules.machine.dismissed(later.operation) === null;
      const overwrites = rules.machine.isBlind(later.operation);
      if ((last !== write && !(stands && overwrites)) || !takesEffect(at)) continue;
      if (last === write) last = later;
      if (overwrites) stands = false;
    }
    const base = isBase ? null : log.storage.base(key);
    if (base !== null && order(write, base) < 0) {
      reordered = true;
      if (order(last, base) < 0) last = base;
      if (isDecidedByBase(base, write, rules)) stands &&= outcomesOf(base, [write], rules).writes[0]?.kind === 'stands';
    }
    if (folded?.kind === 'unknown') return refused('ERR_PROCEDURE', missingProcedureMessage(key, folded));
    const { expires = null } = folded ?? {};
    const all = folded === null ? this.#absenceOf(key, asOf, isAllClaimed) : absences.ofValue(key, folded);
    const isOnlyLast = folded === null && all?.size === 1 && all.get(last.origin) === last.acceptTime;
    const basis = gaps.basisOf(last, isOnlyLast ? null : all);
    return {
      key,
      ...nameOf(write),
      value: folded === null || !isThere(folded, asOf) ? null : folded.value,
      ...(expires === null ? {} : { expires }),
      ...(basis === null ? {} : { basis }),
      standing: stampOf(last),
      stands,
      reordered,
      lost: stands || !rules.machine.isBlind(write.operation) ? null : (startOf(write, rules).value ?? null),
    };
  }
}

interface Claimed<Op, Value> {
  readonly history: History<Op>;
  takesEffect(position: number): boolean;
  readonly folded: ValueUnder<Op, Value>;
}

/** True if there is a value, or it cannot be computed. */
function isThere<Op, Value>(folded: ValueUnder<Op, Value>, asOf: number): boolean {
  if (folded === null || folded.kind === 'unknown') return folded !== null;
  return !isExpired(folded, asOf);
}

/** The writes that a replica must hold to resume from there. */
function targetOf(from: WatchFrom): VersionVector {
  if (from.kind === 'cursor') return from.cursor.target;
  return new VersionVector(from.kind === 'stamp' ? [[from.stamp.origin, from.stamp.acceptTime]] : []);
}

function replyOf<Value>(changes: readonly Change<Value>[], cursor: WatchCursor, more: boolean): Changes<Value> {
  return { kind: 'changes', changes, cursor, more };
}

/** The changes of one reply, as they are gathered. */
class Page<Value> {
  readonly changes: Change<Value>[] = [];
  looked = 0;
  readonly #limits: BatchLimits;
  #bytes = 0;
  #marked = { changes: 0, looked: 0 };
  /** The number of changes inserted at the mark. */
  #before = 0;

  constructor(limits: BatchLimits) {
    this.#limits = limits;
  }

  get isFull(): boolean {
    const { writesMax, bytesMax } = this.#limits;
    return this.changes.length >= writesMax || this.#bytes >= bytesMax || this.looked >= EXAMINED_MAX;
  }

  /** Sets the mark to which `backToMark` rolls back. */
  mark(): void {
    this.#marked = { changes: this.changes.length, looked: this.looked };
    this.#before = 0;
  }

  backToMark(): void {
    this.changes.length = this.#marked.changes;
    this.looked = this.#marked.looked;
  }

  /** Counts an examined item of about `bytes`, and adds its change, if any. */
  add(change: Change<Value> | null, bytes: number): void {
    this.looked += 1;
    this.#bytes += bytes;
    if (change !== null) this.changes.push(change);
  }

  /** Like `add`, but inserts the change at the mark, so that a watch which stops after it receives it again. */
  addAtMark(change: Change<Value>, bytes: number): void {
    this.looked += 1;
    this.#bytes += bytes;
    this.changes.splice(this.#marked.changes + this.#before++, 0, change);
  }
}

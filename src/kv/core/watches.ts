import { isRefused, type Refused, refused } from '../../base/outcome.js';
import type { BatchLimits } from './anti-entropy/batch.js';
import {
  foldHistory,
  isExpired,
  isSuperseded,
  missingProcedureMessage,
  positionOf,
  startOf,
  type ValueUnder,
} from './log/key-history.js';
import type { LogWalk } from './log/log-walk.js';
import { isDecidedByBase, outcomesOf } from './log/outcomes.js';
import type { WriteLog } from './log/write-log.js';
import type { Change, WatchCursor, WatchFrom, WatchReply, WatchRequest } from './messages/watch.js';
import { VersionVector } from './version-vector.js';
import { hasSameStamp, stampOf, type Write } from './write.js';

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
  /** True while this replica's claims have gaps. */
  readonly isBehind: () => boolean;
  /** The accept time that the replica's clock shows. */
  readonly reading: (now: number) => number;
  /** Pauses compaction for a while. */
  readonly pin: (now: number) => void;
}

const TOO_MANY_RERUN = refused(
  'ERR_FOLDED',
  `cannot resume the watch: a late write changed more than ${RERUN_MAX} keys that were already delivered`,
);

type Reply<Value> = WatchReply<Value> | Refused;

/**
 * Serves watches without per-watch state. A watch is a pull filtered by prefix: it gets the claimed writes beyond its
 * cursor in stamp order, each with the current value of its key.
 */
export class Watches<Op, Value> {
  readonly #parts: WatchesParts<Op, Value>;

  constructor(parts: WatchesParts<Op, Value>) {
    this.#parts = parts;
  }

  /** Returns the next changes; ERR_FOLDED if the log is compacted past the cursor. */
  next({ prefix, from, changesMax }: WatchRequest, now: number): Reply<Value> {
    const { log, walk, isBehind } = this.#parts;
    const lacking = walk.refusal(targetOf(from));
    if (lacking !== null) return lacking;
    if (from.kind === 'now') return this.upToDate();
    if (from.kind === 'stamp') {
      const told = walk.upTo(from.stamp);
      if (log.isAheadOf(told)) return walk.compacted('this stamp');
      return replyOf([], { told, target: log.seen.clone(), store: null }, true);
    }
    const { cursor } = from;
    // The claims have gaps until the replica has caught up.
    if (isBehind()) return replyOf([], cursor, false);
    const limits = { writesMax: Math.min(changesMax, CHANGES_MAX), bytesMax: BYTES_MAX };
    if (cursor.store === null && !log.isAheadOf(cursor.told)) return this.#nextOfLog(prefix, cursor.told, limits, now);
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

  #nextOfLog(prefix: string, before: VersionVector, limits: BatchLimits, now: number): Reply<Value> {
    const { log, walk, reading } = this.#parts;
    const asOf = reading(now);
    const { seen } = log;
    const merge = walk.beyond(before, seen);
    const isWhole = !this.hasUnclaimed;
    const page = new Page<Value>(limits);
    // Covers the stamps before the current one, because the writes of one stamp are delivered together.
    const told = before.clone();
    const soFar = (): WatchReply<Value> => replyOf(page.changes, { told, target: seen.clone(), store: null }, true);
    const tell = (write: Write<Op>, isRerun = false): Refused | null => {
      const change = write.key.startsWith(prefix) ? this.#changeOf(write, before, asOf, isWhole) : null;
      if (change !== null && isRefused(change)) return change;
      const bytes = change === null ? 0 : log.bytesOf(write);
      if (!isRerun) page.add(change, bytes);
      else if (change !== null) page.addAtMark({ ...change, reordered: true }, bytes);
      return null;
    };
    let last: Write<Op> | null = null;
    const rerun = new Set<string>();
    for (let write = merge.peek(); write !== undefined; merge.advance(), write = merge.peek()) {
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
   * Delivers the next keys of the snapshot, with compaction paused. Only a watch at the start is served from there: any
   * other could miss deletes, which the snapshot does not show.
   */
  #nextOfBase(prefix: string, { told, target, store }: WatchCursor, limits: BatchLimits, now: number): Reply<Value> {
    const { log, walk, pin, reading } = this.#parts;
    const asOf = reading(now);
    const { baseTime: time, baseVector } = log;
    if (store !== null && !(store.time === time && target.dominates(baseVector))) {
      return walk.compacted('this snapshot page');
    }
    if (told.highestTime() > 0) return walk.compacted('this cursor');
    pin(now);
    const within = target.join(baseVector);
    const isWhole = !this.hasUnclaimed;
    const page = new Page<Value>(limits);
    let after = store?.after ?? null;
    for (const key of this.#keysOf(prefix, after)) {
      if (page.isFull) break;
      const base = log.storage.base(key);
      // The base may be a delete beside a late write, or an expired value that is still to be dropped.
      const isPresent = base !== null && isThere(foldHistory(base, [], log.rules), asOf);
      const change = isPresent ? this.#changeOf(base, null, asOf, isWhole) : null;
      if (change !== null && isRefused(change)) {
        if (page.looked === 0) return change;
        break;
      }
      page.add(change, isPresent ? log.bytesOf(base) : 0);
      after = key;
    }
    if (page.looked > 0) return replyOf(page.changes, { told, target: within, store: { time, after } }, true);
    return replyOf([], { told: baseVector.clone(), target: within, store: null }, true);
  }

  *#keysOf(prefix: string, after: string | null): Generator<string, undefined> {
    const { storage, archive } = this.#parts.log;
    // The iteration begins after the prefix, so the prefix itself is looked up.
    if (after === null && prefix !== '' && storage.base(prefix) !== null) yield prefix;
    for (const key of archive.keys(after ?? (prefix === '' ? undefined : prefix))) {
      if (!key.startsWith(prefix)) break;
      yield key;
    }
    return undefined;
  }

  /** The claimed writes on a key, and their result. `isWhole` says that all writes here are claimed. */
  #claimedOf(key: string, isWhole: boolean): Claimed<Op, Value> {
    const { log } = this.#parts;
    const { seen, storage, rules } = log;
    const all = storage.history(key);
    const isClaimed = (write: Write<Op>): boolean => seen.includes(write);
    if (isWhole || (all.every(isClaimed) && !log.readsOthers(key))) {
      return { history: all, takesEffect: (at) => log.histories.takesEffect(key, at), folded: log.read(key) };
    }
    const history = all.filter(isClaimed);
    const takesEffect = (at: number): boolean => !isSuperseded(history, at, rules);
    return { history, takesEffect, folded: foldHistory(storage.base(key), history, log.rulesUnder(isClaimed)) };
  }

  /**
   * The change for a write; null for a retry without effect, ERR_PROCEDURE if the value cannot be computed. `told`
   * covers the writes delivered before, and is null for a base. `isWhole` is true if all local writes are claimed.
   */
  #changeOf(
    write: Write<Op>,
    told: VersionVector | null,
    asOf: number,
    isWhole: boolean,
  ): Change<Value> | Refused | null {
    const { log } = this.#parts;
    const { rules, order } = log;
    const { key, client } = write;
    const { history, takesEffect, folded } = this.#claimedOf(key, isWhole);
    const position = told === null ? -1 : positionOf(history, write, order);
    // The write that overwrote it is delivered in its turn.
    if (position >= 0 && (write.replaced === true || !takesEffect(position))) return null;
    if (rules.machine.dismissed(write.operation) !== null) return null;
    let last = write;
    let stands = true;
    let reordered = told !== null && write.resubmitted === true;
    // A later write on the key can have been delivered only if the cursor reaches that far.
    const mayBeReordered = (told?.highestTime() ?? 0) >= write.acceptTime;
    const mayBeOverwritten = log.histories.mayHaveBlind(key);
    for (let at = history.length - 1; at > position; at--) {
      if (!mayBeReordered && last !== write && !(stands && mayBeOverwritten)) break;
      const later = history[at] as Write<Op>;
      reordered ||= told?.includes(later) === true;
      const overwrites = rules.machine.isBlind(later.operation);
      if ((last !== write && !(stands && overwrites)) || !takesEffect(at)) continue;
      if (last === write) last = later;
      if (overwrites) stands = false;
    }
    const base = position < 0 ? null : log.storage.base(key);
    if (base !== null && order(write, base) < 0) {
      reordered = true;
      if (order(last, base) < 0) last = base;
      if (isDecidedByBase(base, write, rules)) stands &&= outcomesOf(base, [write], rules).writes[0]?.kind === 'stands';
    }
    if (folded?.kind === 'unknown') return refused('ERR_PROCEDURE', missingProcedureMessage(key, folded));
    const { expires = null, basis = null } = folded ?? {};
    return {
      key,
      stamp: stampOf(write),
      client,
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
  readonly history: readonly Write<Op>[];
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

function replyOf<Value>(changes: readonly Change<Value>[], cursor: WatchCursor, more: boolean): WatchReply<Value> {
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

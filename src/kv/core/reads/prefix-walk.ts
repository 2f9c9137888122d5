import { compareKeys, isQuarantineId, replicaIdOf } from '../../../base/ids.js';
import { ARCHIVE_KEYS } from '../../../base/limits.js';
import { countBefore } from '../../../base/maps.js';
import { stampsOf } from '../keys/summary.js';
import type { WriteLog } from '../log/write-log.js';
import type { Conflict } from '../messages/conflict.js';
import { merged } from '../model/sequences.js';
import type { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp, Write } from '../model/write.js';
import type { LogWalk } from './log-walk.js';

/** For each write on another key that is read from the log, the search of the prefix takes this many steps. */
const STEPS_PER_WRITE = 4;

/** The evidence that a key changed between two vectors. */
export interface KeyTrace<Op> {
  readonly key: string;
  /** The key's writes between the vectors that are still in the log, in stamp order. */
  readonly writes: readonly Write<Op>[];
  /** The base or tombstone, if it may have changed between the vectors; otherwise null. */
  readonly base: Write<Op> | null;
  /** A write between the vectors that lost to the base, from the ledger; null if there is none. */
  readonly loser: Write<Op> | null;
}

/** Finds the changes under a prefix from its keys, at a cost that does not depend on the writes to other keys. */
export class PrefixWalk<Op, Value> {
  readonly #log: WriteLog<Op, Value>;
  readonly #walk: LogWalk<Op, Value>;

  constructor(log: WriteLog<Op, Value>, walk: LogWalk<Op, Value>) {
    this.#log = log;
    this.#walk = walk;
  }

  /**
   * Yields the claimed writes that `told` does not cover, in stamp order, but may omit those that cannot affect the
   * prefix. Neither the log nor the prefix is known to be the shorter, so both are read in turns until one ends.
   */
  *writes(prefix: string, told: VersionVector): Generator<Write<Op>, undefined> {
    const { seen, order, limits } = this.#log;
    const compare = (a: Write<Op>, b: Write<Op>): number => order(a, b) || compareKeys(a.key, b.key);
    const merge = this.#walk.beyond(told, seen);
    let search: Generator<undefined, Write<Op>[] | null> | null = null;
    let others = 0;
    try {
      for (let write = merge.peek(); write !== undefined; merge.advance(), write = merge.peek()) {
        yield write;
        if (write.key.startsWith(prefix)) continue;
        others += 1;
        if (others <= limits.watchOtherWrites) continue;
        search ??= this.#search(prefix, told);
        const found = advance(search, STEPS_PER_WRITE);
        const last = write;
        if (found !== null)
          return yield* found
            .filter((other) => compare(last, other) < 0)
            .sort(compare)
            .values();
      }
    } finally {
      search?.return(null);
    }
    return undefined;
  }

  /**
   * Yields a trace for each key after `after`, in key order, of the writes that `upTo` covers and `told` does not. A base
   * beyond `upTo` is left for a later walk.
   */
  *traces(
    prefix: string,
    after: string | null,
    told: VersionVector,
    upTo: VersionVector,
  ): Generator<KeyTrace<Op>, undefined> {
    const { storage, archive, ledger, order, seen, formerStamps, abandoned } = this.#log;
    // Writes that were recovered from a hub are never claimed. The claim that ends a recovery stands for them.
    const hasRecovery = [...(told.missing(upTo)?.entries() ?? [])].some(([it]) => isQuarantineId(replicaIdOf(it)));
    const isRecovered = (stamp: AcceptStamp): boolean => !seen.includes(stamp) && formerStamps.includes(stamp);
    const isNew = (stamp: AcceptStamp): boolean => upTo.includes(stamp) && !told.includes(stamp);
    const isNewInBase = (stamp: AcceptStamp): boolean =>
      isNew(stamp) || (hasRecovery && isRecovered(stamp)) || (told.size === 0 && abandoned.has(stamp));
    const latest = upTo.highestTime();
    // A watch that has received nothing needs neither deletes nor overwritten writes.
    const isResumed = told.highestTime() > 0;
    const losers = new Map<string, Conflict<Op>>();
    const conflicts = isResumed ? ledger.all : [];
    for (const conflict of conflicts) {
      if (conflict.key.startsWith(prefix) && isNew(conflict.lost.stamp)) losers.set(conflict.key, conflict);
    }
    for (const key of this.#keys(prefix, after, isResumed)) {
      const history = storage.history(key);
      const end = countBefore(history.length, (at) => (history[at] as Write<Op>).acceptTime <= latest);
      const writes = history.slice(0, end).filter(isNew);
      const base = storage.base(key) ?? (isResumed ? archive.tombstone(key) : null);
      const isWithin =
        base !== null && (upTo.includes(base) || told.includes(base) || isRecovered(base) || abandoned.has(base));
      // Merging two bases inexactly can change the value without adding a write.
      const isChanged = isWithin && (base.summary?.isInexact === true || stampsOf(base).some(isNewInBase));
      // A write that lost can still have changed the value: its retry, which was delivered, no longer takes effect.
      const conflict = losers.get(key);
      const hasLoser = isWithin && conflict !== undefined && order(conflict.lost.stamp, base) < 0;
      yield { key, writes, base: isChanged || hasLoser ? base : null, loser: hasLoser ? loserOf(conflict) : null };
    }
    return undefined;
  }

  /**
   * Collects the claimed writes under the prefix that `told` does not cover, and yields after each key or write. Returns
   * null if a write there reads other keys, since any write in the log may then change its result.
   */
  *#search(prefix: string, told: VersionVector): Generator<undefined, Write<Op>[] | null> {
    const log = this.#log;
    let oldest = Number.POSITIVE_INFINITY;
    for (const [origin, time] of log.seen.entries()) {
      if (!told.covers(origin, time)) oldest = Math.min(oldest, told.get(origin));
    }
    const found: Write<Op>[] = [];
    for (const key of this.#keys(prefix, null, false)) {
      if (log.readsOthers(key)) return null;
      const history = log.storage.history(key);
      for (let at = history.length - 1; at >= 0; at--) {
        const write = history[at] as Write<Op>;
        if (write.acceptTime <= oldest) break;
        if (log.seen.includes(write) && !told.includes(write)) found.push(write);
        if (at > 0) yield;
      }
      yield;
    }
    return found;
  }

  /** The keys under the prefix after `after`, ascending. `withDeleted` adds those that have only a tombstone. */
  *#keys(prefix: string, after: string | null, withDeleted: boolean): Generator<string, undefined> {
    const { archive } = this.#log;
    // The iteration begins after the prefix, which may be a key itself.
    if (after === null && prefix !== '' && !prefix.startsWith(ARCHIVE_KEYS)) yield prefix;
    const from = after ?? (prefix === '' ? null : prefix);
    const present = archive.keys(from ?? undefined);
    const keys = withDeleted ? merged(present, archive.deleted(from)) : present;
    for (const key of keys) {
      if (!key.startsWith(prefix)) break;
      yield key;
    }
    return undefined;
  }
}

function loserOf<Op>({ key, lost, operation }: Conflict<Op>): Write<Op> {
  return { ...lost.stamp, client: lost.client, clientTime: 0, key, operation };
}

/** Takes up to `steps` steps, and returns the result if the search ends with one. */
function advance<T>(search: Iterator<undefined, T | null | undefined>, steps: number): T | null {
  for (let left = steps; left > 0; left--) {
    const step = search.next();
    if (step.done === true) return step.value ?? null;
  }
  return null;
}

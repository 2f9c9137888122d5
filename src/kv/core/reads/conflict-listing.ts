import { isDeviceClient } from '../../../base/device-id.js';
import { compareKeys } from '../../../base/ids.js';
import { countBefore } from '../../../base/maps.js';
import { type Refused, refused } from '../../../base/outcome.js';
import { isReservedKey } from '../../../base/reserved-keys.js';
import type { Listed } from '../conflicts/conflict-index.js';
import type { WriteLog } from '../log/write-log.js';
import type { Concurrent, Conflict, ConflictCursor, ConflictsReply, ConflictsRequest } from '../messages/conflict.js';
import { VersionVector } from '../model/version-vector.js';
import { type AcceptStamp, hasSameStamp } from '../model/write.js';
import type { LogWalk } from './log-walk.js';

/** The limits of one reply, regardless of the request. */
const CONFLICTS_MAX = 4_096;
const BYTES_MAX = 1024 * 1024;
/** The most changed keys that one reply judges. If more are left, the reply is empty. */
export const JUDGED_KEYS_MAX = 16_384;

export interface ConflictsParts<Op, Value> {
  readonly log: WriteLog<Op, Value>;
  readonly walk: LogWalk<Op, Value>;
  /** True while this replica's claims have gaps. */
  readonly isBehind: () => boolean;
}

type Reply<Op> = ConflictsReply<Op> | Refused;

/**
 * Lists conflicts without per-client state. A conflict is new to a cursor unless that covers its loser, its winner and its
 * other causes. The new conflicts are reported in the order of their losers, and the cursor then covers the replica's claims.
 */
export class Conflicts<Op, Value> {
  readonly #parts: ConflictsParts<Op, Value>;

  constructor(parts: ConflictsParts<Op, Value>) {
    this.#parts = parts;
  }

  /** Returns the next conflicts, or ERR_BEHIND while this replica is catching up. */
  next({ prefix, from, conflictsMax }: ConflictsRequest): Reply<Op> {
    const { log, walk, isBehind } = this.#parts;
    if (isBehind()) return refused('ERR_BEHIND', 'the replica is catching up');
    if (from.kind === 'cursor') {
      const { cursor } = from;
      return walk.refusal(cursor.target) ?? this.#nextFrom(prefix, walk.rebased(cursor), conflictsMax);
    }
    if (from.kind === 'now') return emptyReply(cursorAt(log.seen), false);
    if (from.kind === 'start') return emptyReply(cursorAt(new VersionVector()), true);
    const { origin, acceptTime } = from.stamp;
    const lacking = walk.refusal(new VersionVector([[origin, acceptTime]]));
    return lacking ?? emptyReply(cursorAt(walk.upTo(from.stamp)), true);
  }

  #nextFrom(prefix: string, from: ConflictCursor, conflictsMax: number): Reply<Op> {
    const { log } = this.#parts;
    const { told } = from;
    if (!log.conflicts.refresh(prefix, JUDGED_KEYS_MAX)) return emptyReply(from, true);
    const end = (from.after === null ? log.seen : from.target).join(told);
    const all = log.conflicts.under(prefix);
    const isNew = (listed: Listed): boolean =>
      listed.key.startsWith(prefix) && !this.#isCovered(listed, told) && !this.#isHidden(listed);
    const start = countBefore(all.length, (at) => this.#isPassed(all[at] as Listed, from));
    const left = all.filter((listed, at) => at >= start && isNew(listed));
    const total = left.reduce((count, { key }) => count + Number(!isReservedKey(key)), 0);
    const conflicts: Conflict<Op>[] = [];
    let bytes = 0;
    for (const listed of left) {
      const { stamp } = listed.lost;
      const last = conflicts.at(-1)?.lost.stamp;
      // A loser that arrived after the first page is reported once the cursor has covered `end`.
      if (log.seen.includes(stamp) && !end.includes(stamp)) continue;
      const isFull = conflicts.length >= Math.min(conflictsMax, CONFLICTS_MAX) || bytes >= BYTES_MAX;
      if (isFull && last !== undefined && !hasSameStamp(last, stamp))
        return { kind: 'conflicts', conflicts, cursor: { told, target: end, after: last }, more: true, total };
      const { causes: _, ...conflict } = log.conflicts.withOperation(listed);
      conflicts.push({ ...conflict, concurrent: this.#concurrentFor(listed, told) });
      bytes +=
        conflict.key.length + (conflict.fields?.join().length ?? 0) + log.rules.machine.sizeOf(conflict.operation);
    }
    const cursor = { told: end, target: log.seen.clone(), after: null };
    return { kind: 'conflicts', conflicts, cursor, more: !end.dominates(log.seen), total };
  }

  /** The ledger judges a write against its key's base on arrival, but sessions learn of the write only with its claim. */
  #isHidden({ key, lost, winner }: Listed): boolean {
    const { log } = this.#parts;
    return [lost, winner].some(
      (it) => it !== null && !log.isClaimed(it.stamp) && log.get({ key, ...it.stamp }) !== undefined,
    );
  }

  /** True if the conflict was reported to a cursor that has covered these writes. */
  #isCovered({ lost, winner, causes = [] }: Listed, told: VersionVector): boolean {
    const { seen } = this.#parts.log;
    // A write from a snapshot page is never claimed if its transfer was interrupted and its replica lost.
    const isTold = (stamp: AcceptStamp): boolean => told.includes(stamp) || !seen.includes(stamp);
    const isLoserTold = winner === null && told.size > 0 ? isTold(lost.stamp) : told.includes(lost.stamp);
    return isLoserTold && (winner === null || isTold(winner.stamp)) && causes.every(isTold);
  }

  /** True if an earlier page has passed the conflict. */
  #isPassed({ key, lost }: Listed, { after, afterKey }: ConflictCursor): boolean {
    if (after === null) return false;
    const side = this.#parts.log.order(lost.stamp, after);
    return side < 0 || (side === 0 && (afterKey === undefined || compareKeys(key, afterKey) <= 0));
  }

  /**
   * The cursor may show that two writes are concurrent. Vectors are only replicated whole, so if one covers the later write
   * but not the earlier, the later write's origin had not claimed the earlier.
   */
  #concurrentFor({ lost, winner, concurrent }: Listed, told: VersionVector): Concurrent {
    if (concurrent !== 'unknown' || winner === null) return concurrent;
    const { log } = this.#parts;
    const [earlier, later] = log.order(lost.stamp, winner.stamp) < 0 ? [lost, winner] : [winner, lost];
    const isOrdinary = !isDeviceClient(later.client) && !log.formerStamps.includes(earlier.stamp);
    return isOrdinary && told.includes(later.stamp) && !told.includes(earlier.stamp) ? 'yes' : 'unknown';
  }
}

/** The cursor of a client that has received everything that `told` covers. */
function cursorAt(told: VersionVector): ConflictCursor {
  return { told: told.clone(), target: told.clone(), after: null };
}

function emptyReply<Op>(cursor: ConflictCursor, more: boolean): ConflictsReply<Op> {
  return { kind: 'conflicts', conflicts: [], cursor, more };
}

import type { Origin } from '../../../base/ids.js';
import { type Refused, refused } from '../../../base/outcome.js';
import { positionOf } from '../log/key-history.js';
import type { KeyRules } from '../log/key-rules.js';
import { type KeyWindow, windowOf } from '../log/key-window.js';
import type { LogWalk } from '../log/log-walk.js';
import type { WriteLog } from '../log/write-log.js';
import type { Conflict, ConflictCursor, ConflictsReply, ConflictsRequest } from '../messages/conflict.js';
import type { WriteName } from '../messages/history.js';
import { VersionVector } from '../version-vector.js';
import { type AcceptStamp, hasSameStamp, nameStamp, type Write } from '../write.js';
import { conflictOf, losersOf } from './losers.js';

/** The limits of one reply, regardless of the request. */
const CONFLICTS_MAX = 4_096;
const BYTES_MAX = 1024 * 1024;
/** The maximum number of writes that one reply examines, not counting the histories of their keys. */
const EXAMINED_MAX = 4_096;
/** The multiple of that maximum allowed for finishing an earlier reply's part. Beyond it, the part restarts. */
const BEGUN_TIMES_MAX = 4;
/** The number of losing writes whose first winner is remembered. */
const LOSERS_KEPT_MAX = 16_384;

export interface ConflictsParts<Op, Value> {
  readonly log: WriteLog<Op, Value>;
  readonly walk: LogWalk<Op, Value>;
  /** True while this replica's claims have gaps. */
  readonly isBehind: () => boolean;
  /** True if writes of the origin name the writes that they overwrote. */
  readonly namesOverwritten: (origin: Origin) => boolean;
}

type Reply<Op> = ConflictsReply<Op> | Refused;

interface Range {
  readonly first: AcceptStamp;
  readonly last: AcceptStamp;
}

/** The claimed writes that one reply reports on: those that `end` covers and earlier replies did not. */
interface Part {
  /** For each key, the first and the last stamp of these writes, and of the writes whose results they may change. */
  readonly keys: ReadonlyMap<string, Range>;
  readonly end: VersionVector;
  /** True if no write is left after these. */
  readonly isAll: boolean;
}

/**
 * Lists conflicts without per-client state. Each reply covers the next claimed writes in stamp order, and reports a
 * pair of writes once, when the second of them is covered. The ledger adds the conflicts that have left the log.
 */
export class Conflicts<Op, Value> {
  readonly #parts: ConflictsParts<Op, Value>;
  /**
   * The first known winner of each losing write, so that a loss is not reported again when its winner is pruned or
   * another write intervenes. The map is bounded, and an evicted loss may be reported again.
   */
  readonly #firstWinners = new Map<string, AcceptStamp>();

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
    if (from.kind === 'now') return replyOf([], cursorAt(log.seen), false);
    if (from.kind === 'start') return replyOf([], cursorAt(new VersionVector()), true);
    const { origin, acceptTime } = from.stamp;
    const lacking = walk.refusal(new VersionVector([[origin, acceptTime]]));
    return lacking ?? replyOf([], cursorAt(walk.upTo(from.stamp)), true);
  }

  #nextFrom(prefix: string, from: ConflictCursor, conflictsMax: number): Reply<Op> {
    const { log } = this.#parts;
    const { told, target, after } = from;
    // An unfinished part may have grown, but no replica starts one this large.
    const begun = after === null ? null : this.#part(prefix, told, target, BEGUN_TIMES_MAX);
    if (begun?.isAll === false) return this.#nextFrom(prefix, { ...from, after: null }, conflictsMax);
    const { keys, end } = begun ?? this.#part(prefix, told, log.seen);
    const known = log.rulesUnder((write) => told.includes(write));
    const reached = log.rulesUnder((write) => end.includes(write));
    const claimed = log.rulesUnder((write) => log.seen.includes(write));
    // A write from a snapshot page is never claimed if its transfer was interrupted and its replica lost.
    const isReported = (vector: VersionVector, { lost, winner }: Conflict<Op>): boolean =>
      (vector.includes(lost.stamp) || (winner === null && vector.size > 0 && !log.seen.includes(lost.stamp))) &&
      (winner === null || vector.includes(winner.stamp) || !log.seen.includes(winner.stamp));
    const losses = [...keys]
      .flatMap(([key, range]) => this.#lossesOn(key, range, from, end, { known, reached, claimed }))
      .filter(({ key, lost }) => log.ledger.find(key, lost.stamp) === undefined)
      .concat(log.ledger.all.filter((it) => it.key.startsWith(prefix) && isReported(end, it) && !isReported(told, it)))
      .sort((a, b) => log.order(a.lost.stamp, b.lost.stamp));
    const conflicts: Conflict<Op>[] = [];
    let bytes = 0;
    for (const conflict of losses) {
      const [{ stamp }, last] = [conflict.lost, conflicts.at(-1)?.lost.stamp];
      if ((after !== null && log.order(stamp, after) <= 0) || log.ledger.isDismissed(conflict)) continue;
      const isFull = conflicts.length >= Math.min(conflictsMax, CONFLICTS_MAX) || bytes >= BYTES_MAX;
      if (isFull && last !== undefined && !hasSameStamp(last, stamp)) {
        return replyOf(conflicts, { told, target: end, after: last }, true);
      }
      conflicts.push(conflict);
      bytes += conflict.key.length + log.rules.machine.sizeOf(conflict.operation);
    }
    return replyOf(conflicts, { told: end, target: log.seen.clone(), after: null }, !end.dominates(log.seen));
  }

  /** The first writes that `upTo` covers and `told` does not, up to `times` the limit of a reply. */
  #part(prefix: string, told: VersionVector, upTo: VersionVector, times = 1): Part {
    const { log, walk } = this.#parts;
    const keys = new Map<string, Range>();
    const end = told.clone();
    const merge = walk.beyond(told, upTo);
    let examined = 0;
    for (let write = merge.peek(); write !== undefined; merge.advance(), write = merge.peek()) {
      if (examined >= times * EXAMINED_MAX) return { keys, end, isAll: false };
      // Writes that read this key may have lost because of this write.
      const changed = [write, ...log.dependentsOf(write.key, write)].filter(({ key }) => key.startsWith(prefix));
      examined += 1;
      end.raise(write.origin, write.acceptTime);
      for (const { key, origin, acceptTime } of changed) {
        const stamp = { origin, acceptTime };
        const range = keys.get(key);
        if (range === undefined) keys.set(key, { first: stamp, last: stamp });
        else if (log.order(stamp, range.last) > 0) keys.set(key, { ...range, last: stamp });
        else if (log.order(stamp, range.first) < 0) keys.set(key, { ...range, first: stamp });
      }
    }
    end.merge(upTo);
    return { keys, end, isAll: true };
  }

  /**
   * The losses on the key that this part must report: `end` covers loser and winner, and the pair is new since `told`.
   */
  #lossesOn(
    key: string,
    range: Range,
    from: ConflictCursor,
    end: VersionVector,
    rules: LossRules<Op, Value>,
  ): readonly Conflict<Op>[] {
    const { told } = from;
    const { log, namesOverwritten } = this.#parts;
    const { seen, order, replaced } = log;
    const { base, writes, isSure } = this.#windowOf(key, range, told);
    const history = writes.filter((write) => seen.includes(write));
    const lossesUnder = (vector: VersionVector, under: KeyRules<Op, Value>): ReadonlyMap<Write<Op>, string> => {
      const known = history.filter((write) => vector.includes(write));
      return new Map(losersOf(base, known, under, isSure).map(({ write, winner }) => [write, winnerName(winner)]));
    };
    const hadLost = lossesUnder(told, rules.known);
    // Late writes may have arrived since the part began. A loss that they cause is reported with them.
    const hasLost = from.after === null || end.dominates(seen) ? null : lossesUnder(end, rules.reached);
    const losses: Conflict<Op>[] = [];
    for (const loser of losersOf(base, history, rules.claimed, isSure)) {
      const { write, winner } = loser;
      const isReached = end.includes(write) && (winner === null || end.includes(winner.stamp));
      if (!isReached || hadLost.get(write) === winnerName(winner)) continue;
      if (hasLost !== null && hasLost.get(write) !== winnerName(winner)) continue;
      if (winner !== null && this.#hadLostBefore(write, winner, from, hadLost.has(write))) continue;
      losses.push(conflictOf(loser, base, history, { order, replaced, told, namesOverwritten }));
    }
    return losses;
  }

  /** The part of the key's history that decides which writes in the range have lost, and to which. */
  #windowOf(key: string, { first, last }: Range, told: VersionVector): KeyWindow<Op> {
    const { log } = this.#parts;
    const history = log.storage.history(key);
    const whole = { base: log.storage.base(key), writes: history, start: 0, isSure: false };
    if (log.hasBeyond(log.seen)) return whole;
    // The write just before the range may have lost to the first write in it.
    const from = Math.max(0, positionOf(history, first, log.order) - 1);
    const to = Math.min(history.length, positionOf(history, last, log.order) + 1);
    const { isBlind, isPatch } = log.rules.machine;
    if (history.slice(from, to).some(({ operation }) => isPatch(operation))) return whole;
    return windowOf(log, key, from, to, {
      isOpen: !history.slice(from + 1, to).some(({ operation }) => isBlind(operation)),
      isEnd: told.highestTime() <= last.acceptTime,
    });
  }

  /**
   * True if this client already received the loss with another winner. That is known only for clients that were up to
   * date at the time, since later ones never saw the pruned writes. `isLostUnderTold` is true if the write loses among the
   * writes that were reported.
   */
  #hadLostBefore(
    write: Write<Op>,
    winner: WriteName,
    { told, target }: ConflictCursor,
    isLostUnderTold: boolean,
  ): boolean {
    const name = nameStamp(write);
    const first = this.#firstWinners.get(name);
    if (first !== undefined) {
      const wasAtEnd = told.dominates(target) && !told.includes(winner.stamp);
      // Otherwise the first loss was retracted, perhaps before this client asked.
      const wasListed = isLostUnderTold || this.#parts.log.get({ ...first, key: write.key }) === undefined;
      return wasAtEnd && wasListed && told.includes(write) && told.includes(first);
    }
    this.#firstWinners.set(name, winner.stamp);
    if (this.#firstWinners.size > LOSERS_KEPT_MAX) {
      const [oldest] = this.#firstWinners.keys();
      if (oldest !== undefined) this.#firstWinners.delete(oldest);
    }
    return false;
  }
}

/** The rules restricted to the writes reported before, to those reported after this reply, and to all claimed writes. */
interface LossRules<Op, Value> {
  readonly known: KeyRules<Op, Value>;
  readonly reached: KeyRules<Op, Value>;
  readonly claimed: KeyRules<Op, Value>;
}

function winnerName(winner: WriteName | null): string {
  return winner === null ? '' : nameStamp(winner.stamp);
}

/** The cursor of a client that has received everything that `told` covers. */
function cursorAt(told: VersionVector): ConflictCursor {
  return { told: told.clone(), target: told.clone(), after: null };
}

function replyOf<Op>(conflicts: readonly Conflict<Op>[], cursor: ConflictCursor, more: boolean): ConflictsReply<Op> {
  return { kind: 'conflicts', conflicts, cursor, more };
}

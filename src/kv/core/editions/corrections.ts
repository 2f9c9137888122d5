import { isSameReplica, type Origin } from '../../../base/ids.js';
import { ORIGINS_MAX } from '../../../base/limits.js';
import type { Anchor, Share, Summary } from '../../../base/summary-codec.js';
import { dropWrites, restamped } from '../forks/moves.js';
import { type Rewrite, replaceBases, rewriteBase } from '../forks/rewrite.js';
import { firstOf } from '../keys/summary.js';
import { withoutTrail } from '../keys/trail.js';
import type { WriteLog } from '../log/write-log.js';
import type { Correction, Fork, PullBatch, RestampedRun } from '../messages/messages.js';
import type { KeyRules } from '../model/key-rules.js';
import { iterable, listOf } from '../model/sequences.js';
import { UNKNOWN } from '../model/starts.js';
import type { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp, Draft, Write } from '../model/write.js';
import type { ReplicaRestrictions } from '../restricted/trust.js';
import { type AcceptClock, acceptTimeSpan } from '../time/clock.js';

/*
 * In releases 0.2.0 and 0.3.0, a replica that found its clock wrong copied its writes to a fresh origin with other accept
 * times, and published a correction. Nothing makes corrections any more. But a member that was absent may still hold the
 * original writes, in its log or compacted, and they would count twice and win against all later ones.
 */

/** Those releases took a stamp for wrong if it was this far ahead of the wall clock. */
const WRONG_MS = 16 * 60_000;
/** The uptime for which the copies of dropped writes are awaited. */
const COPIES_MS = 30_000;

/** The new stamps of a run that an earlier correction has moved too, and the last stamp that it gave the run. */
interface Repetition {
  readonly origin: Origin;
  readonly after: number;
  readonly upTo: number;
  readonly earlier: AcceptStamp;
}

/** The stamps of `origin` in `runs` move `back`, and to the origin `to`. */
interface MovedRuns {
  readonly origin: Origin;
  readonly runs: readonly RestampedRun[];
  readonly back: (acceptTime: number) => number;
  readonly to: Origin;
}

interface CorrectionsParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly clock: AcceptClock;
  readonly uptime: () => number;
}

/** What applying a correction needs from the transfers. */
export interface CorrectedTransfers {
  readonly resolve: (fork: Fork) => void;
  /** Discards the progress of pulls, which may have received the dropped writes. */
  readonly resetPulls: () => void;
}

/** The corrections that this replica knows of. They are never forgotten. */
export class Corrections<Op, Value> {
  readonly #parts: CorrectionsParts<Op, Value>;
  all: readonly Correction[];
  #repetitions: readonly Repetition[];
  /** The last copy of each correction that dropped writes here, and the uptime until which it is awaited. */
  #awaited: readonly { readonly last: AcceptStamp; readonly until: number }[] = [];

  constructor(parts: CorrectionsParts<Op, Value>, stored: readonly Correction[] = []) {
    this.#parts = parts;
    this.all = stored;
    this.#repetitions = repetitionsIn(stored);
  }

  /**
   * True between a correction and the arrival of its copies. Their keys then show older values, even older than the
   * writes that the dropped ones had pruned.
   */
  get awaitsCopies(): boolean {
    if (this.#awaited.length === 0) return false;
    const { log, uptime } = this.#parts;
    this.#awaited = this.#awaited.filter(({ last, until }) => uptime() < until && !log.seen.includes(last));
    return this.#awaited.length > 0;
  }

  /** The highest accept time of any write that is still here. The storage's own may belong to a corrected write. */
  get highestTime(): number {
    const { seen, baseTime, storage } = this.#parts.log;
    let highest = Math.max(seen.highestTime(), baseTime);
    for (const origin of storage.origins()) {
      for (const write of iterable(storage.run(origin, highest, Number.POSITIVE_INFINITY))) highest = write.acceptTime;
    }
    return highest;
  }

  /** True if the accept time is far ahead, and a correction has taken back the stamps around it. */
  covers(acceptTime: number, now: number): boolean {
    return (
      this.all.some(({ least = 0, upTo }) => least <= acceptTime && acceptTime <= upTo) && this.isWrong(acceptTime, now)
    );
  }

  /** True if the stamps of the origin were corrected. */
  has(origin: Origin): boolean {
    return this.all.some((it) => it.origin === origin);
  }

  /** True if a correction has taken back the stamp. */
  hasTakenBack({ origin, acceptTime }: AcceptStamp): boolean {
    return this.all.some((it) => it.origin === origin && it.after < acceptTime && acceptTime <= it.upTo);
  }

  /** True if a correction of edition 3 has cut the origin's vector entry to this accept time. No write need have it. */
  hasCut(origin: Origin, acceptTime: number): boolean {
    return this.all.some((it) => it.origin === origin && it.after === acceptTime && it.by === undefined);
  }

  /** True if the accept time is so far ahead of the time of day that those releases would have corrected it. */
  isWrong(acceptTime: number, now: number): boolean {
    const { clock } = this.#parts;
    return clock.kind === 'hybrid' && acceptTime > clock.timeOfDay(now) + acceptTimeSpan('hybrid', WRONG_MS);
  }

  /** Returns a peer's vector without the stamps that were corrected. */
  without(seen: VersionVector, compacted: (origin: Origin) => number = () => 0): VersionVector {
    const stale = this.all.filter(({ origin, after }) => seen.get(origin) > after);
    if (stale.length === 0) return seen;
    const lowered = seen.clone();
    for (const { origin, after } of stale) lowered.lower(origin, Math.max(after, compacted(origin)));
    return lowered;
  }

  /** Drops the writes that a peer's corrections have moved. True if there was a new correction. */
  adopt(
    received: readonly Correction[],
    restrictions: ReplicaRestrictions | null,
    transfers: CorrectedTransfers,
    now: number,
  ): boolean {
    const { self, log, uptime } = this.#parts;
    const fresh = received.filter(
      (it) => !isAmong(this.all, it) && it.origin !== self && restrictions?.isTrustedFor(it.origin) !== false,
    );
    if (fresh.length === 0 || this.all.length + fresh.length > ORIGINS_MAX) return false;
    this.all = [...this.all, ...fresh];
    this.#repetitions = repetitionsIn(this.all);
    for (const correction of fresh) {
      const { origin, after, moved } = correction;
      this.#keepUnmoved(correction, transfers, now);
      const dropped = dropWrites(log, origin, Math.max(after, log.baseVector.get(origin)));
      this.#restampBases(correction);
      if (dropped.length === 0 || moved === undefined) continue;
      const last = { origin: moved.origin, acceptTime: moved.runs.at(-1)?.upTo ?? 0 };
      this.#awaited = [...this.#awaited, { last, until: uptime() + COPIES_MS }];
    }
    transfers.resetPulls();
    return true;
  }

  /**
   * Corrects the batch of a peer that lacks corrections. `compacted` gives the last write of an origin in the bases,
   * which must be claimed, or this replica would never serve a pull again.
   */
  applyTo(whole: PullBatch<Op>, isTrusted: boolean, compacted: (origin: Origin) => number): PullBatch<Op> {
    if (this.all.length === 0) return whole;
    const { log } = this.#parts;
    // Repeated runs are omitted if their first copies are here or come with the batch. They are still claimed.
    const repeated = this.#repeated((stamp) => log.seen.includes(stamp) || (isTrusted && whole.seen.includes(stamp)));
    const seen = this.without(whole.seen, compacted);
    const isKept = ({ origin, acceptTime }: AcceptStamp): boolean =>
      seen.covers(origin, acceptTime) &&
      !repeated.some((run) => run.origin === origin && run.after < acceptTime && acceptTime <= run.upTo);
    const batch = { ...keeping(whole, isKept), seen };
    const page = batch.store ?? batch.comparison?.page;
    if (page === undefined || page === null) return batch;
    let { entries } = page;
    for (const correction of this.all) {
      if (!mayBeCompacted(correction, page.time) || isAmong(batch.corrections ?? [], correction)) continue;
      entries = entries.map((base) => restampedBase(base, correction, log.rules));
    }
    if (batch.store !== null) return { ...batch, store: { ...page, entries } };
    return { ...batch, comparison: batch.comparison && { ...batch.comparison, page: { ...page, entries } } };
  }

  /** Drops repeated runs from the log, but only once their first copies have arrived. Their source may be lost before. */
  dropRepeated(snapshot: VersionVector | null): void {
    const { log } = this.#parts;
    const isHeld = (stamp: AcceptStamp): boolean => log.seen.includes(stamp) || snapshot?.includes(stamp) === true;
    for (const { origin, after, upTo } of this.#repeated(isHeld)) {
      for (const write of [...iterable(log.storage.run(origin, after, upTo))]) log.drop(write);
    }
  }

  /**
   * The runs that were moved a second time, after their disk went back. They would count twice, and come back over later
   * writes. `isHeld` says which stamps are here or on their way: if the first move was lost, the second is all there is.
   */
  #repeated(isHeld: (stamp: AcceptStamp) => boolean): readonly Repetition[] {
    return this.#repetitions.filter(({ earlier }) => isHeld(earlier));
  }

  /** Renames the writes that a correction would drop although its replica has not moved them, because it had lost them. */
  #keepUnmoved({ origin, after, least = 0, moved }: Correction, { resolve }: CorrectedTransfers, now: number): void {
    const { timelines } = this.#parts.log;
    const { starts, reach } = timelines.timelineOf(origin);
    const next = starts.find(({ first }) => first > after);
    // These writes are neither wrong nor known to the correcting replica: its disk went back to before the correction.
    if (next !== undefined && reach < least && !this.isWrong(reach, now)) resolve({ origin, ...next });
    if (moved === undefined) return;
    const own = timelines.timelineOf(origin);
    const runs = this.all.flatMap((it) => (it.origin === origin ? (it.moved?.runs ?? []) : []));
    // A long list omits its first runs. They were moved if they lead up to a listed one.
    const from = own.starts.findIndex(({ id }) => id === moved.runs[0]?.id);
    for (const [i, start] of own.starts.entries()) {
      const end = own.starts[i + 1]?.after ?? own.reach;
      const last = Math.max(after, ...runs.filter(({ id }) => id === start.id).map((run) => run.last));
      if (i < from || start.id === UNKNOWN || end <= last) continue;
      resolve({ origin, ...(last < start.first ? start : timelines.split(origin, last)) });
      return;
    }
  }

  /** Gives the compacted writes that the correction has moved the stamps of their copies. False if there can be none. */
  #restampBases(correction: Correction): void {
    const { log } = this.#parts;
    const { origin, least = 0, moved } = correction;
    if (moved === undefined || !mayBeCompacted(correction, log.baseTime)) return;
    replaceBases(log, (base) => restampedBase(base, correction, log.rules));
    // Sessions that read these bases must not wait for copies that may never come.
    const last = Math.min(log.baseVector.get(origin), moved.runs.at(-1)?.last ?? 0);
    if (last > least) log.formerStamps.raise(moved.origin, correctedTime(correction, last));
  }
}

function isAmong(all: readonly Correction[], { origin, after, moved }: Correction): boolean {
  const isSameMove = (known: Correction): boolean => moved === undefined || known.moved?.origin === moved.origin;
  return all.some((known) => known.origin === origin && known.after <= after && isSameMove(known));
}

/**
 * The accept time to which a correction has moved a wrong one. For an unlisted write it may be too early. A later
 * guess could be the stamp of another write, or make a base cover writes that it lacks.
 */
function correctedTime({ by = 0, moved }: Correction, time: number): number {
  const range = moved?.shifts?.find(({ first, last }) => first <= time && time <= last);
  return Math.max(1, time - (range?.by ?? by));
}

/** Filters the writes of a batch, including those that answer a comparison. */
function keeping<Op>(batch: PullBatch<Op>, isKept: (stamp: AcceptStamp) => boolean): PullBatch<Op> {
  const { comparison } = batch;
  const kept = { ...batch, writes: batch.writes.filter(isKept) };
  if (comparison?.writes === undefined) return kept;
  return { ...kept, comparison: { ...comparison, writes: comparison.writes.filter(isKept) } };
}

function repetitionsIn(all: readonly Correction[]): readonly Repetition[] {
  const moves = new Map<number, (RestampedRun & Omit<Repetition, 'earlier'> & { readonly at: number })[]>();
  for (const { origin: source, moved } of all) {
    // A restricted replica must not have the writes of another dropped.
    if (moved === undefined || !isSameReplica(moved.origin, source)) continue;
    for (const [i, run] of moved.runs.entries()) {
      const move = { ...run, origin: moved.origin, at: moved.at, after: moved.runs[i - 1]?.upTo ?? 0 };
      moves.set(run.id, [...(moves.get(run.id) ?? []), move]);
    }
  }
  return [...moves.values()].flatMap((same) =>
    same.flatMap((move) =>
      same
        .filter(({ origin, at }) => at < move.at && origin !== move.origin && isSameReplica(origin, move.origin))
        .filter(({ first, last }) => first <= move.first && last >= move.last)
        .map(({ origin, upTo }) => ({ ...move, earlier: { origin, acceptTime: upTo } })),
    ),
  );
}

/** True if a snapshot of this accept time may include writes that the correction has moved back. */
function mayBeCompacted({ origin, least = 0, by = 0, moved }: Correction, snapshotTime: number): boolean {
  // A restricted replica must not give its writes the stamps of another.
  return moved !== undefined && isSameReplica(moved.origin, origin) && by > 0 && snapshotTime > least;
}

/** Returns the base with the stamps that the correction gave the copies of its writes. */
function restampedBase<Op, Value>(base: Write<Op>, correction: Correction, rules: KeyRules<Op, Value>): Write<Op> {
  const { origin, moved } = correction;
  if (moved === undefined) return base;
  const back = (acceptTime: number): number => correctedTime(correction, acceptTime);
  const move = { origin, runs: moved.runs, back, to: moved.origin };
  const result = rewriteBase(base, moving(move, rules), rules);
  const retries = base.summary?.repeats.filter((stamp) => isMovedBy(move, stamp)) ?? [];
  // A restamped retry becomes the first copy, and cancels the one in the trail. If a later write of its origin is in the
  // base, the floor covers the retry without its effect, now or once that write is folded.
  const isCovered = ({ acceptTime }: Anchor): boolean =>
    result.summary?.shares.some((share) => share.origin === move.to && share.acceptTime >= back(acceptTime)) === true;
  return retries.some(isCovered) ? withoutTrail(result) : result;
}

function isMovedBy({ origin, runs }: MovedRuns, stamp: Anchor): boolean {
  const time = stamp.written ?? stamp.acceptTime;
  return stamp.origin === origin && runs.some(({ first, last }) => first <= time && time <= last);
}

function moving<Op, Value>(move: MovedRuns, rules: KeyRules<Op, Value>): Rewrite<Op> {
  const isWrong = (stamp: Anchor): boolean => isMovedBy(move, stamp);
  const { back } = move;
  const errorAt = ({ acceptTime, written = acceptTime }: Anchor): number => written - back(written);
  const corrected = <Stamp extends Anchor>(stamp: Stamp): Stamp => {
    if (!isWrong(stamp)) return stamp;
    const written = stamp.written === undefined ? {} : { written: back(stamp.written) };
    return { ...stamp, origin: move.to, acceptTime: stamp.acceptTime - errorAt(stamp), ...written };
  };
  // Operations that move to before the anchor still count, in their old order. If the share stayed, the rest would count twice.
  const correctedShare = (share: Share, anchor: Anchor | null): Share => {
    const { restarts: _, ...whole } = corrected(share);
    // The last operation moves further than the first if the correction does not list its shift.
    const first = Math.min(back(share.first), whole.acceptTime);
    return isWrong(share) ? { ...whole, first: Math.max(first, (anchor?.acceptTime ?? 0) + 1) } : share;
  };
  // A share has only a sum, so it moves whole or not at all. It must also end after the anchor.
  const isMovable = ({ anchor, shares }: Summary): boolean => {
    const share = shares.find(isWrong);
    if (share === undefined) return true;
    if (shares.some((other) => other !== share && other.origin === move.to)) return false;
    const isWrongFromFirst = isWrong({ origin: share.origin, acceptTime: share.first });
    return isWrongFromFirst && (anchor === null || corrected(anchor).acceptTime < back(share.acceptTime));
  };
  return (write) => {
    const { summary } = write;
    if (![write, ...listOf(summary?.anchor), ...(summary?.shares ?? [])].some(isWrong)) return write;
    if (summary !== undefined && !isMovable(summary)) return write;
    const draft: Draft<Op> = restamped(write, corrected);
    // The write that set the value has set its expiry too.
    const setter = summary?.anchor ?? (summary && firstOf(summary, rules.order)) ?? write;
    if (isWrong(setter)) draft.operation = rules.machine.postponed(write.operation, errorAt(setter), -errorAt(setter));
    if (summary === undefined) return draft;
    const anchor = summary.anchor && corrected(summary.anchor);
    return {
      ...draft,
      summary: { ...summary, anchor, shares: summary.shares.map((it) => correctedShare(it, anchor)) },
    };
  };
}

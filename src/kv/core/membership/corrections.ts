import { isSameReplica, type Origin } from '../../../base/ids.js';
import type { Correction, PullBatch, RestampedRun } from '../messages/messages.js';
import type { AcceptStamp } from '../write.js';

/** The new stamps of one run. */
export interface RepeatedRun {
  readonly origin: Origin;
  readonly after: number;
  readonly upTo: number;
}

/** The new stamps of a run that an earlier correction has moved too, and the last stamp that it gave the run. */
interface Repetition extends RepeatedRun {
  readonly earlier: AcceptStamp;
}

/** The corrections of wrong clocks that this replica knows of. They are never forgotten. */
export class Corrections {
  all: readonly Correction[] = [];
  #repetitions: readonly Repetition[] = [];

  constructor(stored: readonly Correction[] = []) {
    this.add(...stored);
  }

  /**
   * True if the accept time was corrected to a plausible one. A correction that leaves the clock wrong does not count,
   * because the replica continues to issue valid stamps in the same range.
   */
  covers(acceptTime: number, isWrong: (acceptTime: number) => boolean): boolean {
    const covering = (time: number): readonly Correction[] =>
      this.all.filter(({ least = 0, upTo }) => least <= time && time <= upTo);
    const times = new Set([acceptTime]);
    for (const time of times) {
      for (const { by = 0, moved } of covering(time)) {
        if (by === 0 || !isWrong(Math.min(time - by, moved?.at ?? time))) return true;
        if (times.size <= this.all.length) times.add(time - by);
      }
    }
    return false;
  }

  has({ origin, after, moved }: Correction): boolean {
    const isSameMove = (known: Correction): boolean => moved === undefined || known.moved?.origin === moved.origin;
    return this.all.some((known) => known.origin === origin && known.after <= after && isSameMove(known));
  }

  add(...corrections: readonly Correction[]): void {
    this.all = [...this.all, ...corrections];
    this.#repetitions = repetitionsIn(this.all);
  }

  /**
   * The runs that were moved a second time, after their disk went back. They would count twice, and come back over later
   * writes. `isHeld` says which stamps are here or on their way: if the first move was lost, the second is all there is.
   */
  repeated(isHeld: (stamp: AcceptStamp) => boolean): readonly RepeatedRun[] {
    return this.#repetitions.filter(({ earlier }) => isHeld(earlier));
  }

  /**
   * Filters out the wrong stamps that a peer sends before it has received the correction. `compacted` gives the last
   * write of an origin in the bases, which must be claimed, or this replica would never serve a pull again.
   */
  filter<Op>(batch: PullBatch<Op>, compacted: (origin: Origin) => number): PullBatch<Op> {
    if (this.all.length === 0) return batch;
    const stale = this.all.filter(({ origin, after }) => batch.seen.get(origin) > after);
    if (stale.length === 0) return batch;
    const seen = batch.seen.clone();
    for (const { origin, after } of stale) seen.lower(origin, Math.max(after, compacted(origin)));
    return { ...keeping(batch, (stamp) => seen.includes(stamp)), seen };
  }
}

/** Omits the writes of repeated runs. They are still claimed, like pruned writes. */
export function withoutRepeated<Op>(batch: PullBatch<Op>, runs: readonly RepeatedRun[]): PullBatch<Op> {
  if (runs.length === 0) return batch;
  const isRepeated = ({ origin, acceptTime }: AcceptStamp): boolean =>
    runs.some((run) => run.origin === origin && run.after < acceptTime && acceptTime <= run.upTo);
  return keeping(batch, (write) => !isRepeated(write));
}

/** Filters the writes of a batch, including those that answer a comparison. */
function keeping<Op>(batch: PullBatch<Op>, isKept: (stamp: AcceptStamp) => boolean): PullBatch<Op> {
  const { comparison } = batch;
  const kept = { ...batch, writes: batch.writes.filter(isKept) };
  if (comparison?.writes === undefined) return kept;
  return { ...kept, comparison: { ...comparison, writes: comparison.writes.filter(isKept) } };
}

function repetitionsIn(all: readonly Correction[]): readonly Repetition[] {
  const moves = new Map<number, (RestampedRun & RepeatedRun & { readonly at: number })[]>();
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

import { type Excuses, lacksReplacement, leavesTombstone, TOMBSTONES_MAX } from './excuses.js';
import { expiryOf } from './expiry.js';
import { effective, fold, foldOne, readsOf } from './fold.js';
import type { Compaction } from './incidents.js';
import { InexactValues, type ShownValue, type Touches } from './inexact-values.js';
import { carriedByMerge } from './merge.js';
import {
  type Claims,
  covers,
  machineOf,
  type Operation,
  type Origin,
  type ReadStep,
  type Served,
  type StampedWrite,
} from './operation.js';
import type { Recording } from './recording.js';
import type { Excuse } from './report.js';

/** The size that an operation has in a trail besides its value, at most. */
const TRAIL_ENTRY_BYTES = 128;

type Holds = (stamped: StampedWrite) => boolean;

/** The excuses of a complete history. Each rests on a recorded event that touched the very writes in question. */
export class RecordedExcuses implements Excuses {
  readonly #recording: Recording;
  readonly #mayDropTombstones: boolean;
  /** For each write that was asked about, the compactions that passed its accept time without it. */
  readonly #missed = new Map<StampedWrite, readonly Compaction[]>();
  readonly #trailBytes = new Map<string, number>();

  constructor(recording: Recording) {
    this.#recording = recording;
    const { keys, header, ofDevices } = recording;
    const ended = [...keys.values()].filter(({ operations }) => operations.some(leavesTombstone));
    const ofDevice = ofDevices.flatMap((it) => (it.type === 'deviceWrite' ? it.parts : []));
    const deleted = new Set(ofDevice.filter(([, kind]) => kind === 'delete').map(([key]) => key));
    this.#mayDropTombstones = ended.length + deleted.size > (header.tombstonesMax ?? TOMBSTONES_MAX);
  }

  ofMissing(stamped: StampedWrite, seen: Claims, at: number): Excuse | null {
    return this.#ofSkipped(stamped, (it) => covers(seen, it), at);
  }

  ofValue(shown: ShownValue, holds: Holds, at: number): Excuse | null {
    const cause = this.ofDifference(shown.key, holds, at);
    return cause && new InexactValues(this.#recording, this.#touches(holds, at)).excuse(shown, cause);
  }

  ofDifference(key: string, holds: Holds, at: number): Excuse | null {
    const { retryDistance, order } = this.#recording;
    const held = this.#on(key).filter(holds).sort(order);
    // A put or delete replaces whatever went wrong before it.
    const anchor = effective(held, retryDistance).findLast(({ change }) => change === null);
    const relevant = anchor === undefined ? held : held.slice(held.indexOf(anchor));
    if (relevant.some((it) => this.#isLate(it, held, at)) && !this.#isUnlisted(key, at)) return 'late-write';
    for (const stamped of held) {
      const copies = stamped.operation?.stampedWrites ?? [];
      const excuse =
        this.#ofSkipped(stamped, holds, at) ??
        firstOf(copies, (again) =>
          order(stamped, again) < 0 && holds(again) ? this.ofRetry(stamped, again, at) : null,
        );
      if (excuse !== null) return excuse;
    }
    const removals = held.flatMap(({ operation }) => (operation && leavesTombstone(operation) ? [operation] : []));
    return firstOf(held, (stamped) => firstOf(removals, (later) => this.ofOutliving(stamped, later)));
  }

  ofGroup(shown: ShownValue, keys: ReadonlySet<string>, holds: Holds, at: number): Excuse | null {
    const held = [...keys].flatMap((key) => this.#on(key).filter(holds));
    // The values that a merge has read under other keys are in no trail.
    const merges = held.filter((stamped) => readsOf(stamped).length > 0);
    const isLate = (late: StampedWrite): boolean =>
      this.#missedBy(late).length > 0 &&
      held.some((it) => (merges.includes(it) || merges.includes(late)) && this.#wasCompactedWithout(it, late, at));
    const cause = held.some(isLate) ? 'late-write' : firstOf([...keys], (key) => this.ofDifference(key, holds, at));
    return cause && new InexactValues(this.#recording, this.#touches(holds, at)).excuse(shown, cause);
  }

  ofRetry(first: StampedWrite, again: StampedWrite, at: number): Excuse | null {
    const isApart = (a: StampedWrite, b: StampedWrite): boolean => this.#wasFoldedWithout(a, b, at);
    return isApart(again, first) || isApart(first, again) ? 'late-retry' : null;
  }

  ofOutliving(stamped: StampedWrite, later: Operation): Excuse | null {
    if (!this.#mayDropTombstones || stamped.operation === later) return null;
    const ever = Number.POSITIVE_INFINITY;
    // A later put protects the key only until it is deleted or expires itself.
    const removals = this.#on(stamped.key).filter(({ operation }) => operation !== null && leavesTombstone(operation));
    const isDropped = removals.some(
      (it) => this.#recording.order(stamped, it) < 0 && this.#wasDroppedWithout(it, stamped, ever),
    );
    return isDropped ? 'dropped-tombstone' : null;
  }

  ofShrinking(index: number, time: number): Excuse | null {
    const { origins, incidents } = this.#recording;
    const origin = origins.all[index] as Origin;
    // A branch has no writes up to its root.
    return incidents.isMoved({ origin, time: Math.max(time, origin.root?.time ?? 0) + 1 }) ? 'copied-replica' : null;
  }

  ofUncovered(needed: StampedWrite, read: ReadStep | null, served: Served): Excuse | null {
    return this.#ofRenamed(needed, read) ?? (this.#recording.incidents.isUnclaimed(needed, served) ? 'gap' : null);
  }

  #ofRenamed(needed: StampedWrite, read: ReadStep | null): Excuse | null {
    const seen = read?.seen ?? null;
    const ofFork = this.#ofForked(needed, seen);
    if (!this.#recording.incidents.isMoved(needed)) return ofFork;
    // The replica that moved the write still serves its former stamp. Any other can only mistake a copy's write for it.
    const isMover = read?.replica == null || read.replica === machineOf(needed.origin);
    return isMover || seen === null || covers(seen, needed) || ofFork !== null ? 'copied-replica' : null;
  }

  ofStale(needed: readonly StampedWrite[], read: ReadStep): Excuse | null {
    return firstOf(needed, (stamped) => this.#ofRenamed(stamped, read));
  }

  #touches(holds: Holds, at: number): Touches {
    const { order } = this.#recording;
    const byKey = new Map<string, readonly StampedWrite[]>();
    const heldOn = (key: string): readonly StampedWrite[] => {
      const held = byKey.get(key) ?? this.#on(key).filter(holds).sort(order);
      byKey.set(key, held);
      return held;
    };
    const dropped = (key: string): readonly StampedWrite[] =>
      this.#mayDropTombstones ? heldOn(key).filter(({ operation }) => operation && leavesTombstone(operation)) : [];
    const removes = (removal: StampedWrite, it: StampedWrite): boolean =>
      order(it, removal) <= 0 || (it.change !== null && (it.date ?? it.time) < (expiryOf(removal) ?? 0));
    const outlives = (it: StampedWrite, removal: StampedWrite): boolean =>
      removes(removal, it) && this.#wasDroppedWithout(removal, it, at);
    const forgotten = new Map<StampedWrite, boolean>();
    const isOutlived = (removal: StampedWrite): boolean => {
      const result = forgotten.get(removal) ?? heldOn(removal.key).some((it) => outlives(it, removal));
      forgotten.set(removal, result);
      return result;
    };
    return {
      heldOn,
      isLate: (it) => this.#isLate(it, heldOn(it.key), at),
      passedUpTo: (it) =>
        this.#missedBy(it).reduce((upTo, missed) => (missed.at <= at ? Math.max(upTo, missed.base) : upTo), it.time),
      mayBeMissing: (it) => this.#ofSkipped(it, holds, at) !== null || this.#wasFoldedIdle(it, heldOn(it.key), at),
      areApart: (first, again) => this.ofRetry(first, again, at) !== null,
      isForgotten: (it) => dropped(it.key).some((removal) => removes(removal, it) && isOutlived(removal)),
      mayOutlive: (it) => dropped(it.key).some((removal) => outlives(it, removal)),
      isMisread: (merge, read) =>
        order(read, merge) < 0
          ? this.#wasCompactedWithout(merge, read, at)
          : this.#wasCompactedWithout(read, merge, at),
    };
  }

  /** True if a replica without `late` has folded a later one of the `held` operations, and their order matters. */
  #isLate(late: StampedWrite, held: readonly StampedWrite[], at: number): boolean {
    if (this.#missedBy(late).length === 0) return false;
    const isOnly = (kind: Operation['change']): boolean => this.#on(late.key).every(({ change }) => change === kind);
    if (isOnly('increment') || isOnly('setAdd')) return false;
    return held.slice(held.indexOf(late) + 1).some((it) => it.change !== null && this.#wasFoldedWithout(it, late, at));
  }

  /** True if a replica folded the operation without an earlier write, and found it without effect. It stays so. */
  #wasFoldedIdle(stamped: StampedWrite, held: readonly StampedWrite[], at: number): boolean {
    if (stamped.change === null || stamped.change === 'append') return false;
    const { merges, retryDistance } = this.#recording;
    const earlier = held.slice(0, held.indexOf(stamped));
    const late = earlier.filter((it) => this.#isLate(it, held, at));
    const compactions = new Set(late.flatMap((it) => this.#missedBy(it)));
    const lacked = new Set<string>();
    return [...compactions].some(({ at: compactedAt, base, seen }) => {
      if (compactedAt > at || stamped.time > base || !covers(seen, stamped)) return false;
      const name = late.map((it) => covers(seen, it)).join();
      if (lacked.has(name)) return false;
      lacked.add(name);
      const known = earlier.filter((it) => covers(seen, it));
      const before = fold(effective(known, retryDistance), merges);
      return foldOne(before, stamped, merges) === before;
    });
  }

  /** True if the run is over, and no replica lists a conflict on the key, although none can have been dropped. */
  #isUnlisted(key: string, at: number): boolean {
    const { states, incidents } = this.#recording;
    const finals = states.filter(({ final }) => final);
    if (!finals.some((state) => state.at <= at) || incidents.losses.some(({ cause }) => cause === 'lost')) return false;
    return finals.every(({ conflicts }) => conflicts !== null && !conflicts.includes(key));
  }

  /** A session names a write by its origin and accept time, which the other branch of a reverted disk may reach too. */
  #ofForked(needed: StampedWrite, seen: Claims | null): Excuse | null {
    const others = this.#recording.origins.rivalsOf(needed);
    return others.some(({ index }) => seen === null || (seen[index] ?? 0) >= needed.time) ? 'reverted-disk' : null;
  }

  /** A put or delete may be missing in a recorded gap, or while the write that replaced it is being moved. */
  #ofSkipped(stamped: StampedWrite, isCovered: Holds, at: number): Excuse | null {
    const { incidents, keys, order, origins } = this.#recording;
    // The replica claims only a renamed branch after the write, which has left its origin.
    if (incidents.isMoved(stamped) && origins.precedesRenamed(stamped)) return 'copied-replica';
    const isInGap = incidents.isInGap(stamped, at);
    if (!isInGap && !incidents.hasMoves) return null;
    const operations = keys.get(stamped.key)?.operations ?? [];
    if (isInGap && lacksReplacement(stamped, operations, isCovered, at)) return 'gap';
    const moved = operations.filter(({ stampedWrites }) => stampedWrites.some((it) => incidents.isMoved(it)));
    const isAfter = (it: StampedWrite): boolean => isCovered(it) && order(stamped, it) < 0;
    return moved.some((it) => lacksReplacement(stamped, [it], isAfter, at)) ? 'copied-replica' : null;
  }

  /** True if a replica compacted `stamped` by the time `at`, so that it could not replay it, while it lacked `late`. */
  #wasFoldedWithout(stamped: StampedWrite, late: StampedWrite, at: number): boolean {
    const isFinal = ({ stable }: Compaction): boolean =>
      stamped.change === null || (stamped.time <= stable && !staysInTrail(stamped));
    if (this.#wasCompactedWithout(stamped, late, at, isFinal)) return true;
    // A trail that fits within the limit excuses nothing, whatever the replica did to it.
    if (!this.#mayExceedTrail(stamped.key) || !this.#wasCompactedWithout(stamped, late, at)) return false;
    return this.#recording.bases.wasFolded(stamped.key, stamped, late, at);
  }

  /** True if a replica dropped the tombstone of `removal` by the time `at`, while it lacked `late`. */
  #wasDroppedWithout(removal: StampedWrite, late: StampedWrite, at: number): boolean {
    const { bases } = this.#recording;
    return this.#wasCompactedWithout(removal, late, at) && bases.wasDropped(removal.key, removal, late, at);
  }

  #wasCompactedWithout(
    stamped: StampedWrite,
    late: StampedWrite,
    at: number,
    isFinal: (compaction: Compaction) => boolean = () => true,
  ): boolean {
    const isAmong = (it: Compaction): boolean =>
      it.at <= at && stamped.time <= it.base && covers(it.seen, stamped) && isFinal(it);
    if (late.time <= stamped.time) return this.#missedBy(late).some(isAmong);
    return this.#recording.incidents.compactions.some((it) => !covers(it.seen, late) && isAmong(it));
  }

  #missedBy(late: StampedWrite): readonly Compaction[] {
    let missed = this.#missed.get(late);
    if (missed === undefined) {
      missed = this.#recording.incidents.compactions.filter(
        ({ base, seen }) => late.time <= base && !covers(seen, late),
      );
      this.#missed.set(late, missed);
    }
    return missed;
  }

  #mayExceedTrail(key: string): boolean {
    let bytes = this.#trailBytes.get(key);
    if (bytes === undefined) {
      bytes = this.#on(key).reduce((sum, { value }) => sum + TRAIL_ENTRY_BYTES + (value?.length ?? 0), 0);
      this.#trailBytes.set(key, bytes);
    }
    return bytes > (this.#recording.header.trailBytesMax ?? Number.POSITIVE_INFINITY);
  }

  #on(key: string): readonly StampedWrite[] {
    return this.#recording.keys.get(key)?.stampedWrites ?? [];
  }
}

/** True for an operation that a base can replay even after it is stable. */
function staysInTrail({ change, value }: StampedWrite): boolean {
  if (change !== 'merge') return change === 'setAdd' || change === 'setRemove' || change === 'putIfAbsent';
  // A patch with a precondition reads the whole value, like any other merge.
  const merge = carriedByMerge(value ?? '');
  return merge?.procedure.startsWith('json-merge-patch') === true && merge.expects === undefined;
}

function firstOf<T>(items: readonly T[], excuseOf: (item: T) => Excuse | null): Excuse | null {
  for (const item of items) {
    const excuse = excuseOf(item);
    if (excuse !== null) return excuse;
  }
  return null;
}

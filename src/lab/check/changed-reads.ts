import { compareIds } from '../../base/ids.js';
import { describeRead, quoted } from './describe.js';
import type { Excuses } from './excuses.js';
import { type Fold, mayShow } from './fold.js';
import type { ReadStep, StampedWrite } from './operation.js';
import { ReadBounds } from './read-bounds.js';
import type { Recording } from './recording.js';
import type { Excuse, Findings } from './report.js';
import type { KeyReplay } from './timeline.js';

/** The limits of the search for one read: the writes beyond its vector, the replayed writes, and the excuses tried. */
const UNCOVERED_MAX = 500;
const STEPS_MAX = 200_000;
const EXCUSES_MAX = 200;
/** Without a vector, each subset of the writes must be tried. */
const UNCOVERED_WITHOUT_VECTOR_MAX = 10;

/** Writes of which a replica may hold any prefix. */
type Run = readonly StampedWrite[];

/**
 * Checks the reads of a key with read-modify-write operations. A read shows the result of the writes that its vector
 * covers, and of any that an unfinished transfer has brought: for each origin, the next ones in order.
 */
export class ChangedReads {
  readonly #key: string;
  readonly #timeline: KeyReplay | null;
  readonly #recording: Recording;
  readonly #excuses: Excuses;
  readonly #findings: Findings;
  #bounds: ReadBounds | null = null;

  /** `timeline` is null if the position or the effect of some write is unknown. */
  constructor(key: string, timeline: KeyReplay | null, recording: Recording, excuses: Excuses, findings: Findings) {
    this.#key = key;
    this.#timeline = timeline;
    this.#recording = recording;
    this.#excuses = excuses;
    this.#findings = findings;
  }

  check(reads: readonly ReadStep[]): void {
    this.#findings.looked('changes', reads.length);
    // In this order, each vector differs little from the one before.
    const sorted = reads.toSorted((a, b) => compareIds(a.replica ?? '', b.replica ?? '') || a.begin - b.begin);
    for (const read of sorted) this.#check(read);
  }

  #check(read: ReadStep): void {
    const timeline = this.#timeline;
    const report = (expected: string, excuse: Excuse | null): void =>
      this.#findings.judge('changes', excuse, () => `${describeRead(read)}: its writes yield ${expected}`);
    timeline?.cover(read.seen ?? []);
    if (timeline !== null && this.#isShown(read, timeline)) return;
    this.#bounds ??= new ReadBounds(this.#recording.keys.get(this.#key)?.operations ?? []);
    const bound = this.#bounds.brokenBy(read);
    if (bound !== null) return report(bound, null);
    const verdict = timeline === null ? 'unknown' : this.#search(read, timeline);
    if (verdict === 'explained') return;
    if (verdict === 'unknown') return this.#findings.excused('changes', 'bounds-only');
    const value = timeline?.foldOf(this.#key).value ?? null;
    report(read.seen === null ? 'no such value' : value === null ? 'nothing' : quoted(value), verdict);
  }

  #isShown({ found, value, asOf }: ReadStep, timeline: KeyReplay): boolean {
    return (found === null || timeline.holds(found)) && mayShow(timeline.foldOf(this.#key), value, asOf);
  }

  /** Tries each set of writes that the replica may have held. Null: none explains or excuses the read. */
  #search(read: ReadStep, timeline: KeyReplay): 'explained' | 'unknown' | Excuse | null {
    const runs = this.#runsBeyond(read, timeline);
    if (runs === null) return 'unknown';
    const limit = timeline.steps + STEPS_MAX;
    for (const _ of prefixesOf(runs, timeline)) {
      if (this.#isShown(read, timeline)) return 'explained';
      if (++timeline.steps > limit) return 'unknown';
    }
    const { key, value, asOf } = read;
    const { keys, holds } = timeline;
    const at = read.end ?? Number.POSITIVE_INFINITY;
    const shown = { key, value, matches: (fold: Fold): boolean => mayShow(fold, value, asOf) };
    let tried = 0;
    for (const _ of prefixesOf(runs, timeline)) {
      if (tried === EXCUSES_MAX) return this.#isTouched(timeline, runs, at) ? 'unknown' : null;
      tried += 1;
      const excuse =
        keys.size > 1 ? this.#excuses.ofGroup(shown, keys, holds, at) : this.#excuses.ofValue(shown, holds, at);
      if (excuse !== null) return excuse;
    }
    return null;
  }

  /** True if a documented limit may apply to the key, with all writes of the runs or with none. */
  #isTouched({ keys, holds }: KeyReplay, runs: readonly Run[], at: number): boolean {
    const beyond = new Set(runs.flat());
    const extremes = [
      (it: StampedWrite) => holds(it) || beyond.has(it),
      (it: StampedWrite) => holds(it) && !beyond.has(it),
    ];
    return keys.size > 1 || extremes.some((held) => this.#excuses.ofDifference(this.#key, held, at) !== null);
  }

  /** Returns the writes beyond the vector of the read that it may show; null if there are too many. */
  #runsBeyond({ seen, found, end }: ReadStep, timeline: KeyReplay): readonly Run[] | null {
    const limit = seen === null ? UNCOVERED_WITHOUT_VECTOR_MAX : UNCOVERED_MAX;
    // A read has the stamp of the last write that changed the value.
    const mayCount = (write: StampedWrite): boolean =>
      (end === null || (write.operation?.begin ?? end) <= end) &&
      (found === null || this.#recording.order(write, found) <= 0);
    const runs = timeline.uncovered(limit + 1).map((writes) => writes.filter(mayCount));
    if (runs.flat().length > limit) return null;
    // A transfer omits a pruned put or delete, and a replica that claims no vector may have any gap.
    const maySkip = ({ change }: StampedWrite): boolean =>
      seen === null || (change === null && timeline.keys.size === 1);
    return runs
      .flatMap((writes) => [writes.filter((it) => !maySkip(it)), ...writes.filter(maySkip).map((it) => [it])])
      .filter((run) => run.length > 0);
  }
}

/** Makes the timeline hold each combination of prefixes of the runs in turn, and releases them all at the end. */
function* prefixesOf([run, ...others]: readonly Run[], timeline: KeyReplay): Generator<void> {
  if (run === undefined) return yield;
  try {
    yield* prefixesOf(others, timeline);
    for (const write of run) {
      timeline.set(write, true);
      yield* prefixesOf(others, timeline);
    }
  } finally {
    for (const write of run) timeline.set(write, false);
  }
}

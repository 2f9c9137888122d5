import { hashText } from '../../../base/hash.js';
import {
  isQuarantineId,
  isSameReplica,
  type Origin,
  originOf,
  quarantineIdOf,
  replicaIdOf,
} from '../../../base/ids.js';
import { assert } from '../../../base/outcome.js';
import type { KeyArchive } from '../bases/archive.js';
import type { Fork, OriginStarts, PullRequest, RecoveredRuns } from '../messages/messages.js';
import {
  bypassing,
  decodeStarts,
  encodeStarts,
  extended,
  indexAt,
  type OriginTimeline,
  runAt,
  type Start,
  UNKNOWN,
} from '../model/starts.js';
import { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp } from '../model/write.js';
import type { TimelinesState } from '../ports/state.js';

/** The most starts in one batch. */
const SENT_MAX = 65_536;
/** The most starts of one origin in each further batch of a transfer. */
const REPEATED_MAX = 4;

const NONE: readonly Start[] = [];

/** The origin that the writes of a renamed branch have. No replica runs under it. */
export function branchOf({ origin, first, id }: Fork): Origin {
  return originOf(quarantineIdOf(replicaIdOf(origin)), hashText(`${first} ${id}`) || 1);
}

function startIdOf(runId: number, first: number): number {
  return hashText(`${runId} ${first}`) % 2 ** 35 || 1;
}

/** The starts of each origin whose writes this replica holds, and the forks that were found among them. */
export class OriginTimelines<Op> {
  readonly #archive: KeyArchive<Op>;
  readonly #seen: VersionVector;
  readonly #startsMax: number;
  readonly #starts = new Map<Origin, readonly Start[]>();
  /** Covers what peers claimed in the batches that were applied here. Some of that may not have arrived yet. */
  readonly #reach: VersionVector;
  forks: readonly Fork[];

  constructor(archive: KeyArchive<Op>, seen: VersionVector, startsMax: number, stored: TimelinesState) {
    this.#archive = archive;
    this.#seen = seen;
    this.#startsMax = startsMax;
    this.forks = stored.forks;
    this.#reach = stored.reach.clone();
    for (const origin of archive.recordNames('starts')) {
      this.#starts.set(origin as Origin, decodeStarts(archive.record('starts', origin) as Uint8Array));
    }
  }

  get state(): TimelinesState {
    return { forks: this.forks, reach: this.awaited ?? new VersionVector() };
  }

  /** The writes that peers have shown in unfinished transfers, and that are not claimed; null if there are none. */
  get awaited(): VersionVector | null {
    return this.#seen.missing(this.#reach);
  }

  /** The origins that have starts. */
  get origins(): Iterable<Origin> {
    return this.#starts.keys();
  }

  startsOf(origin: Origin): readonly Start[] {
    return this.#starts.get(origin) ?? NONE;
  }

  timelineOf(origin: Origin): OriginTimeline {
    const starts = this.startsOf(origin);
    const reach = Math.max(this.#seen.get(origin), this.#reach.get(origin));
    // A restricted replica may have given up claims, to pull those writes again.
    return {
      starts: (starts.at(-1)?.first ?? 0) > reach ? starts.filter(({ first }) => first <= reach) : starts,
      reach,
    };
  }

  /** Records that a run of this replica issues its first stamp. It must be stored together with that write. */
  begin({ origin, acceptTime: first }: AcceptStamp, runId: number): void {
    const after = this.#seen.get(origin);
    assert(after < first, 'invariant 4: the stamps of an origin increase');
    const starts = this.startsOf(origin).filter((start) => start.first <= after);
    this.#set(origin, [...starts, { after, first, id: startIdOf(runId, first) }]);
  }

  /** Makes the rest of a run after this accept time a run of its own. Every replica derives the same start. */
  split(origin: Origin, after: number): Start {
    const starts = this.startsOf(origin);
    const at = indexAt(starts, after);
    const start = { after, first: after + 1, id: startIdOf(starts[at]?.id ?? UNKNOWN, after + 1) };
    this.#set(origin, starts.toSpliced(at + 1, 0, start));
    return start;
  }

  /** Adds the timeline of a peer, which must agree with the local one, before any of its writes is applied. */
  extend(origin: Origin, other: OriginTimeline): void {
    const own = this.timelineOf(origin);
    const starts = extended(own, other);
    if (starts !== own.starts) this.#set(origin, starts);
    if (other.reach > own.reach) this.#reach.raise(origin, other.reach);
  }

  /** Cuts the timeline after an accept time, and returns the part that was cut off. */
  truncate(origin: Origin, acceptTime: number): OriginTimeline {
    const { starts, reach } = this.timelineOf(origin);
    const count = indexAt(starts, acceptTime) + 1;
    if (count < starts.length) this.#set(origin, starts.slice(0, count));
    this.#reach.lower(origin, acceptTime);
    return { starts: starts.slice(count), reach };
  }

  /** True if a run began after the write at `last`, and not after the one at `next`. */
  hasRestarted(origin: Origin, last: number, next: number): boolean {
    const starts = this.startsOf(origin);
    return (starts.at(-1)?.first ?? 0) > last && indexAt(starts, last) !== indexAt(starts, next);
  }

  /**
   * True if the write that a client knows by this stamp is claimed here. A vector entry is not enough: the stamp may be
   * of a branch that this replica has not met, or of one that was renamed. `formerStamps` covers the former stamps of moved
   * writes, which count as held under either name.
   */
  holds(origin: Origin, acceptTime: number, formerStamps?: VersionVector): boolean {
    return this.heldUnder(origin, acceptTime, formerStamps) !== null;
  }

  /** The origin under which that write is held: its own, or that of its renamed branch. Null if it is not held. */
  heldUnder(origin: Origin, acceptTime: number, formerStamps?: VersionVector): Origin | null {
    if (this.#isOnTimeline(origin, acceptTime) || formerStamps?.covers(origin, acceptTime) === true) return origin;
    const isRenamed = (fork: Fork): boolean =>
      acceptTime >= fork.first &&
      isSameReplica(fork.origin, origin) &&
      (this.#isOnTimeline(branchOf(fork), acceptTime) || formerStamps?.covers(branchOf(fork), acceptTime) === true);
    const fork = this.forks.find(
      (it) => (it.origin === origin || isQuarantineId(replicaIdOf(it.origin))) && isRenamed(it),
    );
    return fork === undefined ? null : branchOf(fork);
  }

  /** The entries of a client's vector that this replica does not hold; null if it holds all. */
  missing(vector: VersionVector, formerStamps?: VersionVector): VersionVector | null {
    let missing: VersionVector | null = null;
    for (const [origin, acceptTime] of vector.entries()) {
      if (this.holds(origin, acceptTime, formerStamps)) continue;
      missing ??= new VersionVector();
      missing.raise(origin, acceptTime);
    }
    return missing;
  }

  /** True if a run of the origin began after this accept time, from a state that lacked the write. */
  bypasses(origin: Origin, acceptTime: number): boolean {
    return bypassing(this.startsOf(origin), acceptTime) !== undefined;
  }

  #isOnTimeline(origin: Origin, acceptTime: number): boolean {
    return this.#seen.covers(origin, acceptTime) && bypassing(this.startsOf(origin), acceptTime) === undefined;
  }

  /**
   * Returns a cursor from before a fork was found without the entries that may be of the renamed branch. They would
   * hide the writes of the other branch, which its client has never received.
   */
  rebased(cursor: VersionVector): VersionVector {
    let rebased = cursor;
    for (const fork of this.forks) {
      const branch = branchOf(fork);
      if (cursor.has(branch)) continue;
      if (rebased === cursor) rebased = cursor.clone();
      if (cursor.get(fork.origin) >= fork.first) rebased.lower(fork.origin, fork.after);
      rebased.raise(branch, 0);
    }
    return rebased;
  }

  /** The starts that a requester needs to compare its timelines with these; all of them if `isWhole`. */
  excerpts({ seen, resume, store }: PullRequest, isWhole: boolean): readonly OriginStarts[] {
    const excerpts: OriginStarts[] = [];
    const each = Math.max(1, Math.floor(SENT_MAX / this.#starts.size));
    for (const [origin, starts] of this.#starts) {
      const own = this.#seen.get(origin);
      const theirs = seen.get(origin);
      if (own === 0 || (own === theirs && !isWhole)) continue;
      const known = Math.max(theirs, resume?.target.get(origin) ?? 0);
      const end = indexAt(starts, own) + 1;
      // A transfer that has begun has delivered the earlier starts. If it has not, its requester asks for all.
      const hasBegun = store !== null || (resume?.target.size ?? 0) > 0;
      const first = Math.max(indexAt(starts, Math.min(own, known)), hasBegun ? end - REPEATED_MAX : 0);
      const from = isWhole ? 0 : Math.max(0, first);
      excerpts.push({ origin, starts: starts.slice(Math.max(from, end - each), end), isWhole: from === 0 });
    }
    return excerpts;
  }

  /** The timelines that go beyond the claims, of the origins that have writes here without a claim. */
  recovered(unclaimed: VersionVector): readonly RecoveredRuns[] {
    const each = Math.max(1, Math.floor(SENT_MAX / unclaimed.size));
    return [...unclaimed.entries()].flatMap(([origin, acceptTime]) => {
      const { starts, reach } = this.timelineOf(origin);
      return this.#seen.covers(origin, Math.min(acceptTime, reach))
        ? []
        : { origin, starts: starts.slice(-each), reach };
    });
  }

  /** A checksum of the runs at the entries that two vectors share. Two branches may reach the same accept time. */
  digest(a: VersionVector, b: VersionVector): number {
    let sum = 0;
    for (const [origin, starts] of this.#starts) {
      const time = a.get(origin);
      if (time > 0 && time === b.get(origin)) sum = (sum + (runAt(starts, time)?.id ?? 0)) % 2 ** 35;
    }
    return sum;
  }

  #set(origin: Origin, all: readonly Start[]): void {
    const starts = all.slice(-this.#startsMax);
    const last = starts.at(-1);
    if (last === undefined) this.#starts.delete(origin);
    else this.#starts.set(origin, starts);
    const record = last && { stamp: { origin, acceptTime: last.first }, bytes: encodeStarts(starts) };
    this.#archive.setRecord('starts', origin, record ?? null);
  }
}

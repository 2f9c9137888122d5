import type { Origin } from '../../../base/ids.js';
import { type FoldedPrefix, foldedBase } from '../compaction/fold.js';
import type { Corrections } from '../editions/corrections.js';
import type { Skips } from '../editions/skips.js';
import type { ForkResolver } from '../forks/forks.js';
import { freshOrigin } from '../forks/moves.js';
import { rewriteBase } from '../forks/rewrite.js';
import { stampsOf } from '../keys/summary.js';
import type { OriginTimelines } from '../log/timelines.js';
import type { WriteLog } from '../log/write-log.js';
import type { Fork } from '../messages/messages.js';
import type { OriginTimeline } from '../model/starts.js';
import { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp, Write } from '../model/write.js';
import type { Trust } from '../restricted/trust.js';
import type { AcceptClock } from '../time/clock.js';
import type { DriftLimit } from '../time/drift-limit.js';
import { joinEntries } from './snapshot-merge.js';
import { hasSoundTrail } from './validation.js';

interface KeyExchangeParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly clock: AcceptClock;
  readonly drift: DriftLimit;
  readonly forks: ForkResolver<Op, Value>;
  readonly corrections: Corrections<Op, Value>;
  readonly skips: Skips<Op, Value>;
  readonly trust: Trust<Op> | null;
  readonly save: () => void;
}

/**
 * Exchanges the states of single keys with a store that is no replica, such as a hub. A state is a base. That store may
 * have only some keys, so it never adds to the claims.
 */
export class KeyExchange<Op, Value> {
  readonly #parts: KeyExchangeParts<Op, Value>;

  constructor(parts: KeyExchangeParts<Op, Value>) {
    this.#parts = parts;
  }

  get timelines(): Pick<OriginTimelines<Op>, 'forks' | 'timelineOf'> {
    return this.#parts.log.timelines;
  }

  /** False for a restricted replica: no peer would accept the merged bases from it. */
  get mayMerge(): boolean {
    return !this.#parts.trust?.own();
  }

  /** True if the write is claimed, under this stamp or a corrected one. */
  holds({ origin, acceptTime }: AcceptStamp): boolean {
    const { log, corrections } = this.#parts;
    if (acceptTime === 0 || log.timelines.holds(origin, acceptTime)) return true;
    return corrections.hasTakenBack({ origin, acceptTime }) && log.formerStamps.covers(origin, acceptTime);
  }

  /** The base or tombstone of a key; null if it has neither. */
  baseOf(key: string): Write<Op> | null {
    const { log } = this.#parts;
    const base = log.baseOrTombstone(key);
    return base && log.withSummary(base, log.baseVector);
  }

  /** The claimed writes on a key that are in the log. */
  claimedOn(key: string): readonly Write<Op>[] {
    const { storage, seen } = this.#parts.log;
    return storage.history(key).filter((write) => seen.includes(write));
  }

  /**
   * Returns the base that compacting `claimed` would produce, with a trail of up to `trailBytesMax`, and changes nothing.
   * The replica must have the merge procedures of these writes.
   */
  fold(key: string, claimed: readonly Write<Op>[], trailBytesMax: number, from?: FoldedPrefix<Op>): Write<Op> | null {
    const { log } = this.#parts;
    const { state, count } = from ?? { state: this.baseOf(key), count: 0 };
    if (count === claimed.length) return state;
    return foldedBase(log, key, claimed, { state, count }, trailBytesMax);
  }

  /** The UTC time, in milliseconds, of a date or an expiry; null if the clock is logical. */
  utcOf(date: number): number | null {
    return this.#parts.clock.utcOf(date);
  }

  /** The inverse of `utcOf`. */
  dateAt(utcMs: number): number {
    return this.#parts.clock.ticksOf(utcMs);
  }

  get hasSkipped(): boolean {
    return this.#parts.skips.last !== null;
  }

  /** True if the accept time is beyond the drift limit. */
  isAhead(acceptTime: number, now: number): boolean {
    return acceptTime > this.#parts.drift.limit(true, now);
  }

  /** True if a state from outside has the form of a base. */
  isSound(state: Write<Op>): boolean {
    const { log, trust } = this.#parts;
    const isValid = log.rules.machine.isBlind(state.operation) && trust?.isValid(state.key, state.operation) !== false;
    return isValid && hasSoundTrail(state, latestTimeOf(state), log.rules);
  }

  /** Records a fork that was found in the other store. False if it was known. */
  resolve(fork: Fork): boolean {
    return this.#parts.forks.resolve(fork);
  }

  /** Begins a merge of the writes in these timelines, which must agree with the local ones. Peers compare them from now on. */
  expect(timelines: ReadonlyMap<Origin, OriginTimeline>): void {
    const { log, save } = this.#parts;
    for (const [origin, timeline] of timelines) log.timelines.extend(origin, timeline);
    save();
  }

  /** Merges sound states into the bases. `theirs` covers their writes. Peers receive them only after `publish`. */
  merge(states: readonly Write<Op>[], theirs: VersionVector): void {
    const { log, clock, save } = this.#parts;
    const latest = states.reduce((time, state) => Math.max(time, latestTimeOf(state)), 0);
    clock.observe(latest);
    log.baseTime = Math.max(log.baseTime, latest);
    // Neither sessions nor scans may wait for claims that may never come.
    for (const { origin, acceptTime } of states.flatMap(stampsOf)) log.formerStamps.raise(origin, acceptTime);
    // A peer would hide a part until its batch is claimed.
    const single = ({ part: _, ...write }: Write<Op>): Write<Op> => write;
    const entries = states.map((state) =>
      rewriteBase(state, (write) => (write.part ? single(write) : write), log.rules),
    );
    joinEntries(log, entries, new VersionVector(), { ours: log.seen, theirs });
    save();
  }

  /**
   * Ends a merge of the writes in these timelines. Peers and watches read the bases only if they lack a compacted write,
   * so the replica claims one, of an origin that has no other use.
   */
  publish(timelines: ReadonlyMap<Origin, OriginTimeline>, now: number): void {
    const { self, log, clock, save } = this.#parts;
    for (const [origin, timeline] of timelines) log.formerStamps.raise(origin, timeline.reach);
    const marker = new VersionVector([[freshOrigin(self, 'merged'), clock.next(0, now) ?? clock.latest]]);
    log.claim(marker);
    log.baseVector.merge(marker);
    log.baseTime = Math.max(log.baseTime, marker.highestTime());
    save();
  }
}

/** The highest accept time in a base. */
export function latestTimeOf(base: Write<unknown>): number {
  return stampsOf(base).reduce((time, { acceptTime }) => Math.max(time, acceptTime), 0);
}

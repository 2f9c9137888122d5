import type { Origin } from '../../../base/ids.js';
import { type FoldedPrefix, foldedBase } from '../compaction/fold.js';
import { stampsOf } from '../compaction/summary.js';
import type { Lineage } from '../membership/lineage.js';
import { freshOrigin } from '../membership/moves.js';
import { rewriteBase } from '../membership/rewrite.js';
import type { Timeline } from '../membership/starts.js';
import type { Fork } from '../messages/messages.js';
import type { CoreParts } from '../parts.js';
import { VersionVector } from '../version-vector.js';
import type { AcceptStamp, Write } from '../write.js';
import type { Integration } from './integration.js';
import { joinEntries } from './snapshot-transfer.js';
import { hasSoundTrail } from './validation.js';

/**
 * Exchanges the states of single keys with a store that is no replica, such as a hub. A state is a base. That store may
 * have only some keys, so it never adds to the claims.
 */
export class KeyExchange<Op, Value> {
  readonly #parts: CoreParts<Op, Value>;
  readonly #integration: Integration<Op, Value>;

  constructor(parts: CoreParts<Op, Value>, integration: Integration<Op, Value>) {
    this.#parts = parts;
    this.#integration = integration;
  }

  get lineage(): Pick<Lineage<Op>, 'forks' | 'timelineOf'> {
    return this.#parts.log.lineage;
  }

  /** False for a restricted replica: no peer would accept the merged bases from it. */
  get mayMerge(): boolean {
    return !this.#parts.trust?.own();
  }

  /** True if the write is claimed, under this stamp or a corrected one. */
  holds({ origin, acceptTime }: AcceptStamp): boolean {
    const { log, corrections } = this.#parts;
    if (acceptTime === 0 || log.lineage.holds(origin, acceptTime)) return true;
    const isCorrected = corrections.all.some(
      (it) => it.origin === origin && it.after < acceptTime && acceptTime <= it.upTo,
    );
    return isCorrected && log.replaced.covers(origin, acceptTime);
  }

  /** The base or tombstone of a key; null if it has neither. */
  baseOf(key: string): Write<Op> | null {
    const { log } = this.#parts;
    const base = log.storage.base(key) ?? log.archive.tombstone(key);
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
    return this.#integration.forks.resolve(fork);
  }

  /** Begins a merge of the writes in these timelines, which must agree with the local ones. Peers compare them from now on. */
  expect(timelines: ReadonlyMap<Origin, Timeline>): void {
    const { log, save } = this.#parts;
    for (const [origin, timeline] of timelines) log.lineage.extend(origin, timeline);
    save();
  }

  /** Merges sound states into the bases. `theirs` covers their writes. Peers receive them only after `publish`. */
  merge(states: readonly Write<Op>[], theirs: VersionVector): void {
    const { log, clock, save } = this.#parts;
    const latest = states.reduce((time, state) => Math.max(time, latestTimeOf(state)), 0);
    clock.observe(latest);
    log.baseTime = Math.max(log.baseTime, latest);
    // Neither sessions nor scans may wait for claims that may never come. Peers of edition 3 need the mark removed.
    for (const { origin, acceptTime } of states.flatMap(stampsOf)) log.replaced.raise(origin, acceptTime);
    const single = ({ part: _, ...write }: Write<Op>): Write<Op> => write;
    const entries = states.map((state) =>
      rewriteBase(state, (write) => (write.part ? single(write) : write), log.rules),
    );
    joinEntries(log, entries, new VersionVector(), theirs);
    save();
  }

  /**
   * Ends a merge of the writes in these timelines. Peers and watches read the bases only if they lack a compacted write,
   * so the replica claims one, of an origin that has no other use.
   */
  publish(timelines: ReadonlyMap<Origin, Timeline>, now: number): void {
    const { self, log, clock, save } = this.#parts;
    for (const [origin, timeline] of timelines) log.replaced.raise(origin, timeline.reach);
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

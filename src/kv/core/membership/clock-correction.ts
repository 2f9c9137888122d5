import { compareOrigins, isSameReplica, type Origin } from '../../../base/ids.js';
import { TIME_MAX } from '../../../base/limits.js';
import { acceptTimeSpan, HYBRID_TICKS_PER_MS } from '../clock.js';
import { iterable } from '../compaction/archive.js';
import type { ClockSkip, Correction, PullBatch, PullRequest } from '../messages/messages.js';
import type { CoreParts } from '../parts.js';
import { type Move, recordingRuns } from './restamp.js';
import { postponing, rewriteAll } from './rewrite.js';
import { skipping } from './starts.js';

/** A clock may be wrong if it is this far beyond everything known of the peers. */
const JUMP_MS = 360 * 86_400_000;
/** How long a wrong clock may have run before its oldest write that is still in the log. */
const MARGIN_MS = 7 * 86_400_000;
/** How long a replica that has found its clock wrong waits for peers that hold, or share, its wrong stamps. */
const PEERS_WAIT_MS = 30_000;

const span = (ms: number): number => acceptTimeSpan('hybrid', ms);

/**
 * Detects that this replica's clock was wrong, and corrects the stamps that it issued meanwhile. Being ahead of the
 * wall clock proves nothing, since that may be the wrong one. It takes a second witness: a peer, the jump that the clock
 * has come back from, or an operator.
 */
export class ClockCorrection<Op, Value> {
  readonly #parts: CoreParts<Op, Value>;
  /** True if the last peer found this clock far ahead. */
  #isDisputed = false;
  /** True if an operator has confirmed the wall clock. */
  #isOrdered = false;
  /** The highest clock that a peer has attested. */
  #confirmed = 0;
  /** The highest accept time that a peer has compacted; null before the first exchange. */
  #compactedElsewhere: number | null = null;
  /** True if the last peer doubts its own clock, and so compacts no stamps of the jump. */
  #isPeerWaiting = false;
  /** The wall clock when the error was found; null while there is none. */
  #noticedAt: number | null = null;

  constructor(parts: CoreParts<Op, Value>) {
    this.#parts = parts;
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

  /** True if the requester's clock is wrong. Only a replica with a correct, or corrected, clock can judge that. */
  isAhead(request: PullRequest, now: number): boolean {
    const { clock, wall } = this.#parts;
    const canJudge = this.#own.length > 0 || !clock.isWrong(clock.latest, now) || wall.hasReturned(now);
    return canJudge && clock.isWrong(Math.max(request.clock, request.seen.highestTime()), now);
  }

  /** Records a trusted peer's verdict on this clock. */
  note({ isAhead, standing, wall }: PullBatch<Op>): void {
    this.#isDisputed = isAhead === true;
    this.#confirmed = Math.max(this.#confirmed, standing.clock);
    this.#compactedElsewhere = Math.max(this.#compactedElsewhere ?? 0, standing.base);
    this.#isPeerWaiting = wall?.jump !== undefined;
  }

  /** The accept time up to which the horizon may compact. Wrong stamps can be corrected only while in the log. */
  plausible(now: number): number {
    const { self, log, clock, members, delivery } = this.#parts;
    let known = delivery.upTo;
    for (const [origin, time] of log.seen.entries()) if (time > known && !isSameReplica(origin, self)) known = time;
    const last = Math.max(known, this.#confirmed);
    const hasJumped = last > 0 && clock.reading(now) - last > acceptTimeSpan(clock.kind, JUMP_MS);
    return hasJumped || this.#isDisputed || members.alone ? known : clock.reading(now);
  }

  /** True while the replica has writes from before its clock was set, which no peer may take as they are. */
  get hasUnsetStamps(): boolean {
    const { log, wall } = this.#parts;
    return wall.setBy > 0 && (log.baseTime === 0 || wall.unsetTimes.from > 0) && this.#unsetOrigins.length > 0;
  }

  /** True if the replica must take a new incarnation, to correct its stamps. */
  isDue(now: number): boolean {
    const { clock, wall, members } = this.#parts;
    if (this.hasUnsetStamps) return true;
    wall.setBy = 0;
    if (!clock.isWrong(clock.latest, now)) {
      this.#noticedAt = null;
      if (wall.hasReturned(now)) wall.corrected(now);
      return false;
    }
    // A replica that has ended may never move its stamps, and the writes that followed them would then lose to them.
    // It also had this replica's time, so the peer that disputes it may be the wrong one.
    const isConfirmed = this.#isDisputed && !this.#wrongOrigins(now).others.some((it) => members.hasEnded(it));
    const isProven = isConfirmed || this.#isOrdered || wall.hasReturned(now);
    return isProven && this.canCorrect(now) && !this.#waitsForPeers(now) && this.#isTurn(now);
  }

  /** False if a wrong stamp is compacted, here or at a peer, or may be at any moment. Its new stamp would count again. */
  canCorrect(now: number): boolean {
    const { log, clock, members } = this.#parts;
    const stable = this.#isPeerWaiting || members.alone ? 0 : members.stable(clock.latest);
    return Math.max(log.baseTime, stable, this.#compactedElsewhere ?? 0) <= clock.wallLimit(now);
  }

  /** Has `move` restamp the wrong writes of this replica's incarnations, and publishes a correction for each. */
  apply(now: number, move: Move): void {
    const { self, log, clock, wall, delivery, corrections } = this.#parts;
    if (this.hasUnsetStamps) return this.#applyUnset(now, move);
    const [time, upTo] = [span(wall.at(now)), clock.reading(now)];
    const by = this.#sharedError(upTo - time, now);
    const threshold = Math.max(time, log.baseTime, Math.min(delivery.upTo, clock.wallLimit(now)));
    // A peer's stamps may have advanced the clock beyond its own error. That must not move writes to before their storage.
    const floor = Math.min(span(Math.max(wall.jump?.from ?? 0, wall.created - MARGIN_MS)), time);
    for (const [origin, last] of log.seen.clone().entries()) {
      if (origin !== self && (last <= threshold || !isSameReplica(origin, self))) continue;
      const first = log.first(origin, threshold)?.acceptTime ?? upTo;
      // A vector that ends where a start skipped would look like another branch.
      const after = skipping(log.lineage.startsOf(origin), threshold)?.after ?? threshold;
      const moved = recordingRuns(log, origin, after, { by, now: time, span, floor }, move);
      corrections.add({ origin, after, upTo, least: Math.max(threshold, first - span(MARGIN_MS)), by, ...moved });
    }
    clock.reset(this.highestTime);
  }

  /**
   * Repairs a clock that is far ahead of a wall clock which an operator has checked. If the wrong stamps are this
   * replica's own and can be corrected, that is due now. Otherwise the cluster's time skips ahead to them.
   */
  repair(now: number): 'right' | 'restamps' | 'skipped' {
    const { clock, wall } = this.#parts;
    if (!clock.isWrong(clock.latest, now)) return 'right';
    this.#isOrdered = this.canCorrect(now) && this.#wrongOrigins(now).others.length === 0 && !this.#isUnheard(now);
    if (this.#isOrdered) return 'restamps';
    const [from, byMs] = [span(wall.at(now)), clock.aheadMs(clock.reading(now), now)];
    this.adopt({ offsetMs: (wall.skip?.offsetMs ?? 0) + byMs, from, until: from + span(byMs) / 2 }, now);
    return 'skipped';
  }

  /** Lets the cluster's time skip ahead, unless it has. Values keep what is left of their time to live. */
  adopt(skip: ClockSkip, now: number): boolean {
    const { log, wall, save } = this.#parts;
    const byMs = skip.offsetMs - (wall.skip?.offsetMs ?? 0);
    if (byMs <= 0 || wall.at(now) + byMs >= TIME_MAX / HYBRID_TICKS_PER_MS) return false;
    rewriteAll(log, postponing(skip, span(byMs), log.rules), 1, true);
    wall.adopt(skip);
    this.#isDisputed = false;
    save();
    return true;
  }

  /** Moves the writes that an unset clock stamped forward by its error. */
  #applyUnset(now: number, move: Move): void {
    const { log, clock, wall, corrections } = this.#parts;
    const [by, upTo, time] = [-span(wall.setBy), span(wall.unsetTimes.to), span(wall.at(now))];
    for (const origin of this.#unsetOrigins) {
      const after = skipping(log.lineage.startsOf(origin), this.#unsetAfter)?.after ?? this.#unsetAfter;
      const moved = recordingRuns(log, origin, after, { by, now: time, span, upTo }, move);
      corrections.add({ origin, after, upTo, least: this.#unsetAfter, by: 0, ...moved });
    }
    wall.setBy = 0;
    clock.observe(this.highestTime);
  }

  get #unsetOrigins(): readonly Origin[] {
    const { self, log, wall } = this.#parts;
    const isUnset = (origin: Origin): boolean =>
      isSameReplica(origin, self) &&
      (log.first(origin, this.#unsetAfter)?.acceptTime ?? TIME_MAX) < span(wall.unsetTimes.to);
    return [...log.storage.origins()].filter(isUnset);
  }

  /** Peers accept stamps that were counted on from a known time, and may compact them. Those keep their place. */
  get #unsetAfter(): number {
    const { log, wall, delivery } = this.#parts;
    const { from } = wall.unsetTimes;
    return from === 0 ? 0 : Math.max(span(from) - 1, log.baseTime, delivery.upTo);
  }

  /** The origins with wrong stamps: those that this replica can move, and the others. It cannot move unclaimed writes. */
  #wrongOrigins(now: number): { readonly own: readonly Origin[]; readonly others: readonly Origin[] } {
    const { self, log, clock } = this.#parts;
    const limit = clock.wallLimit(now);
    const claimed = [...log.seen.entries()].filter(([, time]) => time > limit).map(([origin]) => origin);
    const own = claimed.filter((it) => isSameReplica(it, self));
    const logged = [...log.storage.origins()].filter((it) => log.first(it, limit) !== undefined);
    return { own, others: [...new Set([...claimed, ...logged])].filter((it) => !own.includes(it)) };
  }

  /** True if a peer has wrong stamps of this replica, and has not said since the start whether it compacted them. */
  #isUnheard(now: number): boolean {
    const { clock, delivery } = this.#parts;
    return this.#compactedElsewhere === null && delivery.upTo > clock.wallLimit(now);
  }

  /** Replicas that shared a wrong clock go in the order of their ids, so that all can use the first one's estimate. */
  #waitsForPeers(now: number): boolean {
    const { self, wall, members } = this.#parts;
    if (!wall.hasReturned(now) || this.#isOrdered) return false;
    this.#noticedAt ??= now;
    if (Math.abs(now - this.#noticedAt) >= PEERS_WAIT_MS) return false;
    const isFirst = this.#own.length > 0 || this.#wrongOrigins(now).others.every((it) => compareOrigins(self, it) < 0);
    // After a restore, a peer may have later writes of this replica, which the correction would drop.
    return (this.#compactedElsewhere === null && !members.alone) || this.#isUnheard(now) || !isFirst;
  }

  /** Replicas that hold each other's wrong stamps would deadlock, so each goes first, with exponential backoff. */
  #isTurn(now: number): boolean {
    const { clock, wall } = this.#parts;
    const { own, others } = this.#wrongOrigins(now);
    if (others.length === 0) return true;
    const earlier = this.#own.filter(({ after }) => after <= clock.wallLimit(now));
    // The others' stamps keep the clock ahead, so another incarnation would only help its own wrong writes.
    if (earlier.length > 0 && own.length === 0) return false;
    const madeAt = ({ after, upTo, by }: Correction): number => (by === undefined ? after : upTo - by);
    return earlier.every((it) => madeAt(it) < span(wall.at(now) - 1_000 * 2 ** earlier.length));
  }

  /** The error that a peer with the same wrong clock has estimated, if any. One shift keeps the order of all writes. */
  #sharedError(own: number, now: number): number {
    const { self, log, clock, corrections } = this.#parts;
    const last = Math.max(0, ...this.#wrongOrigins(now).own.map((origin) => log.seen.get(origin)));
    const isShared = ({ origin, by = 0, upTo }: Correction): boolean =>
      !isSameReplica(origin, self) &&
      Math.max(Math.abs(by - own), Math.abs(upTo - last)) < span(MARGIN_MS) &&
      // Writes that this replica made after its clock came back must not stay in the future.
      last - by <= clock.wallLimit(now);
    return this.#own.length > 0 ? own : (corrections.all.findLast((it) => (it.by ?? 0) > 0 && isShared(it))?.by ?? own);
  }

  get #own(): readonly Correction[] {
    return this.#parts.corrections.all.filter(({ origin }) => isSameReplica(origin, this.#parts.self));
  }
}

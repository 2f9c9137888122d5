import { isSameReplica, type Origin } from '../../../base/ids.js';
import type { Integration } from '../anti-entropy/integration.js';
import { acceptTimeSpan } from '../clock.js';
import { iterable } from '../compaction/archive.js';
import type { PullBatch, PullRequest } from '../messages/messages.js';
import type { CoreParts } from '../parts.js';
import type { Shift } from './restamp.js';

/** A clock may be wrong if it is this far beyond everything known of the peers. */
const JUMP_MS = 360 * 86_400_000;
/** How long a wrong clock may have run before its oldest write that is still in the log. */
const MARGIN_MS = 7 * 86_400_000;

const span = (ms: number): number => acceptTimeSpan('hybrid', ms);

/** Detects that this replica's clock ran far ahead, and corrects the stamps that it issued meanwhile. */
export class ClockCorrection<Op, Value> {
  readonly #parts: CoreParts<Op, Value>;
  readonly #integration: Integration<Op, Value>;
  /** True if the last peer found this clock far ahead. */
  #isDisputed = false;
  /** The highest clock that a peer has attested. */
  #confirmed = 0;
  /** True if a peer has confirmed the error, and the stamps can still be corrected. */
  isDue = false;

  constructor(parts: CoreParts<Op, Value>, integration: Integration<Op, Value>) {
    this.#parts = parts;
    this.#integration = integration;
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
    const { clock } = this.#parts;
    const isSure = this.#own.length > 0 || !clock.isWrong(clock.latest, now);
    return isSure && clock.isWrong(Math.max(request.clock, request.seen.highestTime()), now);
  }

  /** Records a trusted peer's verdict on this clock. */
  note({ isAhead, standing }: PullBatch<Op>, now: number): void {
    this.#isDisputed = isAhead === true;
    this.#confirmed = Math.max(this.#confirmed, standing.clock);
    this.isDue = this.#isDisputed && this.#canCorrect(standing.base, now);
  }

  /** The accept time up to which compaction is safe. Wrong stamps can be corrected only while they are in the log. */
  plausible(now: number): number {
    const { self, log, clock, members, stamps } = this.#parts;
    let known = stamps.delivered;
    for (const [origin, time] of log.seen.entries()) if (time > known && !isSameReplica(origin, self)) known = time;
    const last = Math.max(known, this.#confirmed);
    const hasJumped = last > 0 && clock.reading(now) - last > acceptTimeSpan(clock.kind, JUMP_MS);
    return hasJumped || this.#isDisputed || members.alone ? known : clock.reading(now);
  }

  /** Has `move` restamp the future writes of this replica's incarnations, and publishes a correction for each. */
  apply(now: number, move: (origin: Origin, after: number, shift: Shift) => void): void {
    const { self, log, clock, stamps } = this.#parts;
    const [wall, upTo] = [span(Math.floor(now)), clock.reading(now)];
    const after = Math.max(wall, log.baseTime, Math.min(stamps.delivered, clock.wallLimit(now)));
    for (const [origin, time] of log.seen.clone().entries()) {
      if (origin !== self && (time <= after || !isSameReplica(origin, self))) continue;
      const first = log.first(origin, after)?.acceptTime ?? upTo;
      const least = Math.max(after, first - span(MARGIN_MS));
      move(origin, after, { by: upTo - wall, now: wall, span });
      this.#integration.corrections = [...this.#integration.corrections, { origin, after, upTo, least }];
    }
    clock.reset(this.highestTime);
  }

  /** True if the clock is far ahead of the wall clock, and restamping this replica's writes would set it right. */
  #canCorrect(compactedElsewhere: number, now: number): boolean {
    const { self, log, clock, members } = this.#parts;
    const limit = clock.wallLimit(now);
    if (!clock.isWrong(clock.latest, now)) return false;
    if (Math.max(log.baseTime, members.stable(clock.latest), compactedElsewhere) > limit) return false;
    // Replicas that hold each other's wrong stamps would deadlock, so each goes first, with exponential backoff.
    const hasOthers = [...log.seen.entries()].some(([origin, time]) => time > limit && !isSameReplica(origin, self));
    const own = this.#own.filter(({ after }) => after <= limit);
    return !hasOthers || own.every(({ after }) => after < span(now - 1_000 * 2 ** own.length));
  }

  get #own(): Integration<Op, Value>['corrections'] {
    return this.#integration.corrections.filter(({ origin }) => isSameReplica(origin, this.#parts.self));
  }
}

/** The size of the first batch, before anything is known of the link. */
const FIRST_BYTES = 8 * 1024;
/** The target duration of a batch, unless the link's latency needs more. A broken connection loses about this much. */
const BATCH_MS = 250;
/** The number of full batches in flight. The rate is measured over as many. */
const AHEAD = 4;
/** A batch ends early at a milestone, or before a large value. Up to this many make up for that. */
const AHEAD_MAX = 8;
/** The data in flight as a multiple of the bandwidth-delay product: while the rate still grows, and afterwards. */
const GROWING = 4;
const STEADY = 1.5;
/** The factor by which a rate must exceed the last one to count as higher. */
const HIGHER = 1.2;
/** Without pipelining, a batch lasts this multiple of the link's latency, up to the maximum. */
const ALONE = 8;
const ALONE_MS_MAX = 12_000;
/** The overhead of a batch and of each origin, in bytes. A batch is at least HEAD_FACTOR times its overhead. */
const HEAD_BYTES = 200;
const ORIGIN_BYTES = 50;
const HEAD_FACTOR = 16;
/** In a pull that lasts, that factor grows to this, while a batch stays within this part of the pull and this time. */
const LASTING = { headFactor: 64, part: 1 / 16, ms: 5_000 };

/** The arrival of a batch that was as large as requested. Times are in milliseconds. */
export interface Arrival {
  readonly askedAt: number;
  readonly at: number;
  readonly bytes: number;
  /** The number of origins in the vector of the batch. */
  readonly origins: number;
  /** True if the next batch can be requested before this one has arrived. */
  readonly isFollowed: boolean;
}

/** Adapts the size and number of batches in flight to the link, probing for bandwidth as TCP does. */
export class Pace {
  readonly #bytesMax: number;
  #bytes: number;
  #ahead = 1;
  #arrivals: Arrival[] = [];
  #pulledBytes = 0;
  /** The arrival with the shortest wait. */
  #quickest: Arrival | null = null;
  /** The highest rate of this pull, in bytes per millisecond, and when it was last exceeded. */
  #perMs = 0;
  #grownAt = 0;
  /** True while the rate of this pull may still grow. */
  isGrowing = true;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#bytes = Math.min(FIRST_BYTES, bytesMax);
  }

  /** The size that the next batch should have, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The number of batches that should be in flight. */
  get ahead(): number {
    return this.#ahead;
  }

  /** The rate of the last few batches from their first request on, which no burst inflates, and the wait for the last. */
  get shown(): { readonly perMs: number; readonly waitMs: number } {
    const first = this.#arrivals[0];
    const last = this.#arrivals.at(-1);
    if (first === undefined || last === undefined) return { perMs: 0, waitMs: 0 };
    return { perMs: this.#arrivedBytes / waitMs({ ...first, at: last.at }), waitMs: waitMs(last) };
  }

  /** Begins the measurements of a new pull. */
  begin(): void {
    this.#arrivals = [];
    this.#pulledBytes = 0;
    this.#quickest = null;
    this.#perMs = 0;
  }

  arrived(arrival: Arrival): void {
    const { at, origins, isFollowed } = arrival;
    if (this.#quickest === null || waitMs(arrival) < waitMs(this.#quickest)) this.#quickest = arrival;
    this.#pulledBytes += arrival.bytes;
    this.#arrivals.push(arrival);
    if (this.#arrivals.length > AHEAD + 1) this.#arrivals.shift();
    const perMs = this.#rate();
    if (perMs > HIGHER * this.#perMs) {
      this.#perMs = perMs;
      this.#grownAt = at;
    }
    const wayMs = waitMs(this.#quickest);
    this.isGrowing = at - this.#grownAt <= wayMs;
    // Batches without bytes have no rate.
    const delayMs = this.#perMs > 0 ? Math.max(wayMs - this.#quickest.bytes / this.#perMs, 0) : 0;
    const underWay = this.isGrowing ? GROWING * perMs * wayMs : STEADY * this.#perMs * delayMs;
    const wanted = isFollowed
      ? Math.max(perMs * BATCH_MS, underWay / AHEAD)
      : perMs * Math.min(Math.max(ALONE * wayMs, BATCH_MS), ALONE_MS_MAX);
    const head = HEAD_BYTES + ORIGIN_BYTES * origins;
    const lasting = Math.min(LASTING.headFactor * head, LASTING.part * this.#pulledBytes, LASTING.ms * perMs);
    const least = Math.max(HEAD_FACTOR * head, lasting);
    const fitting = Math.min(Math.max(wanted, least, this.#bytes / 2), 2 * this.#bytes, this.#bytesMax);
    this.#bytes = Math.max(Math.round(fitting), 1);
    const full = Math.min(Math.max(1 + Math.ceil(underWay / this.#bytes), 2), AHEAD);
    // While the rate grows, the earlier batches are smaller because less was requested.
    const filled = this.isGrowing ? 1 : Math.min(this.#arrivedBytes / this.#arrivals.length / this.#bytes, 1);
    this.#ahead = isFollowed ? Math.min(Math.round(full / filled), AHEAD_MAX) : 1;
  }

  /** Requests less after a broken connection, so that something arrives before it breaks again. */
  broke(): void {
    this.#bytes = Math.min(this.#bytes, Math.max(FIRST_BYTES / 2, Math.round(this.#bytes / 2)));
  }

  get #arrivedBytes(): number {
    return this.#arrivals.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The rate of the last few arrivals, in bytes per millisecond. A single arrival is measured from its request. */
  #rate(): number {
    const [first, ...others] = this.#arrivals as [Arrival, ...Arrival[]];
    const last = others.at(-1);
    if (last === undefined) return first.bytes / waitMs(first);
    return others.reduce((sum, { bytes }) => sum + bytes, 0) / Math.max(last.at - first.at, 1);
  }
}

function waitMs({ askedAt, at }: Arrival): number {
  return Math.max(at - askedAt, 1);
}

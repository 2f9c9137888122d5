import { BACKOFF_MS_MAX } from '../../../kv/driver/link/schedule.js';
import type { Pace } from '../wire.js';
import type { StoryWrite } from './showing.js';

/** The reference link uses one part in this many of the bandwidth. The rest pays for the protocol and for cut batches. */
const SLACK = 3;
/** A link without a limit counts as this fast, in bytes per second. */
const UNLIMITED = 1_000_000;
/** The time that a write may take besides that of its bytes, in milliseconds and in round trips. */
const LATENCY_MS = 10_000;
const ROUND_TRIPS = 10;
/** A log becomes readable in steps. These are the bytes of a step and of the batch that completes it, at least. */
const STEP_BYTES = 16 * 1024;
/** A step may also be this fraction of the sender's data, and this multiple of the values that clients overwrite. */
const STEP_FRACTION = 1 / 64;
const OVERWRITTEN_FACTOR = 8;
/** That multiple for writes that were made while all peers were current. */
const CURRENT_FACTOR = 512;

/** The sizes in a story that the size of a step follows from. */
export interface StorySizes {
  /** All writes that the sender shows. */
  readonly bytes: number;
  /** One value of each key that was written more than once. */
  readonly overwrittenBytes: number;
  /** The most that has appeared at once at the sender with a snapshot. It passes that on as one step. */
  readonly wholeBytes: number;
}

/**
 * The bound on one direction of a link: a model that carries the story's writes in the order in which the sender showed
 * them, at a part of the bandwidth, while the link is up. A write that the model has delivered is due.
 */
export class ReferenceLink {
  readonly #antiEntropyMs: number;
  /** The writes that the receiver lacked, each with the value of `#carried` at which it is delivered. */
  readonly #queue: { readonly write: StoryWrite; readonly end: number }[] = [];
  #head = 0;
  /** The bytes that the model could have carried so far, and the value of that at which its queue is empty. */
  #carried = 0;
  #end = 0;
  /** No write is delivered before `#carried` has reached this, since a snapshot appears whole. */
  #snapshotEnd = 0;
  /** The oldest missing write when the last snapshot began. */
  #snapshotFor: StoryWrite | null = null;
  /** How long the link has been up, and for how long it had carried nothing before that. */
  #upMs = 0;
  #idleMs = BACKOFF_MS_MAX * 3;
  #pace: Pace = { bytesPerSecond: UNLIMITED, delayMs: 0 };

  constructor(antiEntropyMs: number) {
    this.#antiEntropyMs = antiEntropyMs;
  }

  /** True if the receiver lacked a write at the last call of `overdue`. */
  get hasUndelivered(): boolean {
    return this.#queue.length > 0;
  }

  add(write: StoryWrite): void {
    this.#end = Math.max(this.#end, this.#carried) + write.bytes;
    this.#queue.push({ write, end: this.#end });
  }

  /** Lets time pass during which the link, or one of its ends, was down at some moment. */
  down(ms: number): void {
    this.#upMs = 0;
    this.#idleMs += ms;
  }

  /** Lets time pass during which the link was up. `pace` has the delay of a round trip. */
  up(ms: number, pace: Partial<Pace>): void {
    this.#pace = { bytesPerSecond: pace.bytesPerSecond ?? UNLIMITED, delayMs: pace.delayMs ?? 0 };
    // After an outage, the next attempt to connect may take a third of its length.
    const setUpMs = Math.min(this.#idleMs / 3, BACKOFF_MS_MAX) + this.#latencyMs;
    if (this.#idleMs > 0 && this.#upMs < setUpMs) {
      this.#upMs += ms;
      this.#idleMs += ms;
      return;
    }
    this.#idleMs = 0;
    this.#carried += this.#bytesIn(ms);
  }

  /**
   * Allows for a snapshot that has begun to arrive: all data of the sender, whole. Until the oldest missing write is
   * shown, there is no second allowance, so a snapshot that begins again loses its time.
   */
  allowSnapshot({ bytes }: StorySizes): void {
    const oldest = this.#queue[this.#head]?.write ?? null;
    if (oldest === null || oldest === this.#snapshotFor) return;
    this.#snapshotFor = oldest;
    this.#snapshotEnd = this.#carried + bytes;
    this.#end = Math.max(this.#end, this.#snapshotEnd);
  }

  /** Forgets the writes that have been shown. Returns the oldest other one if it is overdue, else null. */
  overdue(isShown: (write: StoryWrite) => boolean, sizes: StorySizes, wereCurrent = false): StoryWrite | null {
    const { bytes, overwrittenBytes, wholeBytes } = sizes;
    let oldest = this.#queue[this.#head];
    while (oldest !== undefined && isShown(oldest.write)) oldest = this.#queue[++this.#head];
    if (oldest === undefined) {
      this.#queue.length = this.#head = this.#end = this.#snapshotEnd = 0;
      return null;
    }
    const factor = wereCurrent ? CURRENT_FACTOR : OVERWRITTEN_FACTOR;
    const stepBytes = STEP_BYTES + STEP_FRACTION * bytes + factor * overwrittenBytes + wholeBytes;
    const due = Math.max(oldest.end, this.#snapshotEnd) + stepBytes + this.#bytesIn(this.#latencyMs);
    return this.#carried > due ? oldest.write : null;
  }

  get #latencyMs(): number {
    return LATENCY_MS + this.#antiEntropyMs + ROUND_TRIPS * this.#pace.delayMs;
  }

  #bytesIn(ms: number): number {
    return (ms * this.#pace.bytesPerSecond) / 1_000 / SLACK;
  }
}

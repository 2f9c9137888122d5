import { BaristaError } from '../errors.js';

/** The slowest link that is supported, and a rate beyond any. */
export const THROTTLE_RATE_MIN = 2_000;
export const THROTTLE_RATE_MAX = 1e12;
/** The unused time that a direction may make up for, in milliseconds. Requests need more, since their replies vary in size. */
const CREDIT_MS = { sending: 100, receiving: 1_000 };
/** The longest wait before a limit is read again, in milliseconds. An operator may have lifted it. */
const WAIT_MS_MAX = 1_000;

/** An operator's throttle of a link. */
export interface Throttle {
  /** The most bytes a second in each direction, with the headers of their packets; null: no limit. */
  readonly bytesPerSecond: number | null;
  /** True if the link carries nothing. */
  readonly paused: boolean;
}

/** A change of a throttle. An absent field stays as it is. */
export interface ThrottleOptions {
  /** The most bytes a second in each direction, at least 2,000; null: no limit. */
  readonly bytesPerSecond?: number | null | undefined;
  /** True to stop the link in both directions, and false to resume it. */
  readonly paused?: boolean | undefined;
}

/** Returns the error if a JavaScript program, a file or a client has given invalid options; else null. */
export function checkThrottle({ bytesPerSecond: rate, paused }: ThrottleOptions): BaristaError | null {
  if (rate != null && !(Number.isInteger(rate) && rate >= THROTTLE_RATE_MIN && rate <= THROTTLE_RATE_MAX)) {
    const message = `the rate of a link must be an integer of at least ${THROTTLE_RATE_MIN} bytes a second, not ${rate}`;
    return new BaristaError('ERR_OPTION', message, { advice: 'Give a higher rate, or pause the link.' });
  }
  const isFlag = paused === undefined || typeof paused === 'boolean';
  return isFlag ? null : new BaristaError('ERR_OPTION', `paused must be a boolean, not ${paused}`);
}

/** A token bucket that may go into debt, so that a message of any size passes. */
class Bucket {
  readonly #creditMs: number;
  readonly #now: () => number;
  #bytesPerMs: number | null = null;
  #debt = 0;
  #at = 0;

  constructor(creditMs: number, now: () => number) {
    this.#creditMs = creditMs;
    this.#now = now;
  }

  /** The time until the bytes so far have passed. */
  get debtMs(): number {
    this.take(0);
    return this.#bytesPerMs === null ? 0 : Math.ceil(Math.max(this.#debt, 0) / this.#bytesPerMs);
  }

  /** How long to wait before asking again; 0 if bytes may pass now. */
  get waitMs(): number {
    return Math.min(this.debtMs, WAIT_MS_MAX);
  }

  /** Counts bytes. A negative number returns those that were reserved. */
  take(bytes: number): void {
    const rate = this.#bytesPerMs;
    if (rate === null) return;
    const now = this.#now();
    const floor = -rate * this.#creditMs;
    this.#debt = Math.max(Math.max(this.#debt - rate * (now - this.#at), floor) + bytes, floor);
    this.#at = now;
  }

  limitTo(bytesPerSecond: number | null): void {
    this.take(0);
    this.#bytesPerMs = bytesPerSecond === null ? null : bytesPerSecond / 1_000;
    this.#debt = bytesPerSecond === null ? 0 : Math.max(this.#debt, 0);
    this.#at = this.#now();
  }
}

/**
 * The throttle of one link, and what has passed it. The sockets of the link send no faster than `sending` allows. Nothing
 * can slow down the bytes that arrive, so the requests for them wait for `receiving`.
 */
export class LinkLimit {
  throttle: Throttle = { bytesPerSecond: null, paused: false };
  readonly sending: Bucket;
  readonly receiving: Bucket;
  /** True if the sockets count what they receive. A simulated network has none. */
  isMetered = false;
  /** Called after each change. */
  readonly listeners = new Set<() => void>();

  /** `now` is a monotonic clock. */
  constructor(now: () => number) {
    this.sending = new Bucket(CREDIT_MS.sending, now);
    this.receiving = new Bucket(CREDIT_MS.receiving, now);
  }

  /** True if it limits or pauses the link. */
  get isSet(): boolean {
    return this.throttle.paused || this.throttle.bytesPerSecond !== null;
  }

  /** The bytes that pass in this time, but at least a packet; infinite without a limit. */
  bytesIn(ms: number): number {
    return Math.max(Math.round(((this.throttle.bytesPerSecond ?? Number.POSITIVE_INFINITY) * ms) / 1_000), 1_400);
  }

  set({ bytesPerSecond = this.throttle.bytesPerSecond, paused = this.throttle.paused }: ThrottleOptions): void {
    this.throttle = { bytesPerSecond, paused };
    this.sending.limitTo(bytesPerSecond);
    this.receiving.limitTo(bytesPerSecond);
    for (const listener of [...this.listeners]) listener();
  }
}

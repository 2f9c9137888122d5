import type { Clock } from '../../base/time.js';

/**
 * A clock that advances only while this process runs. After a long pause, such as a suspended VM, the peers' messages
 * are still unread, and the gap must not trigger timeouts.
 */
export class RunningClock implements Clock {
  readonly #clock: Clock;
  readonly #gapMsMax: number;
  #lastReading: number;
  #now: number;

  constructor(clock: Clock, gapMsMax: number) {
    this.#clock = clock;
    this.#gapMsMax = gapMsMax;
    this.#lastReading = clock.now();
    this.#now = this.#lastReading;
  }

  now(): number {
    const now = this.#clock.now();
    this.#now += Math.min(now - this.#lastReading, this.#gapMsMax);
    this.#lastReading = now;
    return this.#now;
  }
}

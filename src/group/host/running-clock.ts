import type { Clock } from '../../base/time.js';

/**
 * A clock that advances only while this process runs. After a long pause, such as a suspended VM, the peers' messages
 * are still unread, and the gap must not trigger timeouts.
 */
export class RunningClock implements Clock {
  readonly #clock: Clock;
  readonly #gapMsMax: number;
  #looked: number;
  #now: number;

  constructor(clock: Clock, gapMsMax: number) {
    this.#clock = clock;
    this.#gapMsMax = gapMsMax;
    this.#looked = clock.now();
    this.#now = this.#looked;
  }

  now(): number {
    const now = this.#clock.now();
    this.#now += Math.min(now - this.#looked, this.#gapMsMax);
    this.#looked = now;
    return this.#now;
  }
}

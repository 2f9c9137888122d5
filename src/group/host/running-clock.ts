import type { Clock } from '../../base/time.js';

/**
 * A clock that counts only while this process runs. After a longer gap between two looks, as when the machine was held up,
 * what others said meanwhile has yet to be read, and must not be taken for silence.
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

import type { Cancel, Timers } from '../../base/time.js';

/** Repeats some work, one round at a time, from the first `wake` on. */
export class Rounds {
  readonly #timers: Timers;
  readonly #run: () => Promise<number>;
  #cancelTimer: Cancel | null = null;
  #round: Promise<void> | null = null;
  #isClosed = false;

  /** `run` resolves to the delay before the next round, in milliseconds. It must not reject. */
  constructor(timers: Timers, run: () => Promise<number>) {
    this.#timers = timers;
    this.#run = run;
  }

  /** Begins a round now, unless one is in progress. */
  wake(): void {
    this.#schedule(0);
  }

  /** Resolves when the last round has ended. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelTimer?.();
    await this.#round;
  }

  #schedule(delayMs: number): void {
    if (this.#isClosed || this.#round !== null) return;
    this.#cancelTimer?.();
    this.#cancelTimer = this.#timers.after(delayMs, () => {
      this.#cancelTimer = null;
      this.#round = this.#run().then((nextMs) => {
        this.#round = null;
        this.#schedule(nextMs);
      });
    });
  }
}

import type { Lag } from './convergence.js';

/** How long `converge` waits for exchanges that no bad link delays, in simulated time. */
const IDLE_MS_MAX = 30_000;
/** How long it waits in all while data moves, and for how many outages of links that are up only for spells. */
const MOVING_MS_MAX = 24 * 3_600_000;
const OUTAGES_MAX = 1_000;

/** Decides how long one call of `converge` waits. */
export class Patience {
  #idleMs = 0;
  #movingMs = 0;
  #outages = 0;

  get isSpent(): boolean {
    return this.#idleMs >= IDLE_MS_MAX || this.#movingMs >= MOVING_MS_MAX || this.#outages >= OUTAGES_MAX;
  }

  /** Counts a wait. Messages that only repeat a refused exchange do not count as data that moves. */
  waited(ms: number, lags: readonly Lag[], isMoving: boolean): void {
    if (isMoving && !(lags.length > 0 && lags.every(({ isRefused }) => isRefused))) this.#movingMs += ms;
    else this.#idleMs += ms;
  }

  /** Counts a wait for the next spell. Each spell has its own time to connect. */
  waitedForSpell(): void {
    this.#outages += 1;
    this.#idleMs = 0;
  }
}

import { backoffMs } from '../../base/retry/backoff.js';
import type { Cancel } from '../../base/time.js';
import type { Pace } from '../limits.js';

const FIRST_RETRY_MS = 100;

/** The time and the randomness of a process, real or simulated. */
export interface System {
  /** The wall clock and a monotonic one, in milliseconds. */
  readonly now: () => number;
  readonly steady: () => number;
  readonly after: (ms: number, run: () => void) => Cancel;
  /** Returns a number from 0 up to 1. */
  readonly random: () => number;
  /** Returns a text that no other call returns, also in another process. */
  readonly newId: () => string;
}

/** Decides when an uplink takes its next turn, and when it _refreshes_: asks the hub for its state again. */
export class UplinkSchedule {
  readonly #system: System;
  readonly #pace: Pace;
  /** The monotonic time of the next refresh. */
  #refreshAt = 0;
  /** The monotonic time of the last page that held a whole backlog; null if the last backlog needed several. */
  #smallPageAt: number | null = null;
  /** The number of failed turns, which sets the backoff. */
  #failures = 0;
  /** True if there was a change since the turn began. */
  #isWoken = false;
  /** True during the one pause that a change ends. */
  #isIdle = false;
  #isStopped = false;
  #endPause: () => void = () => undefined;

  constructor(system: System, pace: Pace) {
    this.#system = system;
    this.#pace = pace;
  }

  get isRefreshDue(): boolean {
    return this.#system.steady() >= this.#refreshAt;
  }

  /** Records that a refresh begins, and schedules the next regular one. */
  refreshing(): void {
    this.#refreshAt = this.#system.steady() + this.#pace.reportMs;
  }

  /** Schedules a refresh for this monotonic time at the latest. */
  refreshBy(at: number): void {
    this.#refreshAt = Math.min(this.#refreshAt, at);
  }

  refreshSoon(ms = FIRST_RETRY_MS): void {
    this.refreshBy(this.#system.steady() + ms);
  }

  /** Makes the next turn begin with a refresh. */
  refreshNext(): void {
    this.#refreshAt = 0;
  }

  beginTurn(): void {
    this.#isWoken = false;
  }

  /** Records that the replica or the hub may have new changes. */
  wake(): void {
    this.#isWoken = true;
    if (this.#isIdle) this.#endPause();
  }

  /** Records a committed page. `isSmall` says that it held a whole backlog. */
  sent({ isSmall }: { readonly isSmall: boolean }): void {
    this.#smallPageAt = isSmall ? this.#system.steady() : null;
  }

  /** Progress ends the backoff. Otherwise a link that often drops would carry less and less. */
  progressed(): void {
    this.#failures = Math.min(this.#failures, 1);
  }

  /** Records that nothing fails any more. */
  resetBackoff(): void {
    this.#failures = 0;
  }

  /** Waits after a failed turn. */
  backOff(): Promise<void> {
    const ms = backoffMs(FIRST_RETRY_MS, this.#failures, this.#pace.retryMsMax);
    this.#failures += 1;
    return this.#pause(ms * (0.5 + this.#system.random() / 2));
  }

  /** Waits for a short, random time. */
  jitter(): Promise<void> {
    return this.#pause(FIRST_RETRY_MS * this.#system.random());
  }

  /** A pause of no length, which lets the replica serve its clients between two steps that need no call. */
  yield(): Promise<void> {
    return this.#pause(0);
  }

  /** Waits for the next refresh, or for a change. The pause after a change fills the page, and spreads the sites out. */
  async idle(): Promise<void> {
    const system = this.#system;
    const { intervalMs, lingerMs } = this.#pace;
    this.#isIdle = true;
    if (!this.#isWoken) await this.#pause(this.#refreshAt - system.steady());
    this.#isIdle = false;
    const restMs = (this.#smallPageAt ?? Number.NEGATIVE_INFINITY) + intervalMs - system.steady();
    if (this.#isWoken) await this.#pause(Math.max(restMs, lingerMs * (0.5 + system.random())));
  }

  /** Ends the current pause, and skips all later ones. */
  stop(): void {
    this.#isStopped = true;
    this.#endPause();
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.#isStopped) return resolve();
      const cancel = this.#system.after(Math.max(0, ms), resolve);
      this.#endPause = () => resolve(cancel());
    });
  }
}

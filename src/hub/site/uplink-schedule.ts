import { backoffMs } from '../../base/retry/backoff.js';
import type { Cancel } from '../../base/time.js';
import {
  COSTLY_OMITTED_REPORTS_MAX,
  OMITTED_REPORTS_MAX,
  type Pace,
  REFUSED_FRACTION,
  REFUSED_RETRY_MS_MAX,
} from '../limits.js';

const FIRST_RETRY_MS = 100;
/** How often a refused replica checks whether it has new credentials. */
const CREDENTIALS_POLL_MS = 1_000;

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
  /** The monotonic times of the next regular refresh, and of the next one that was asked for. */
  #regularAt = 0;
  #askedAt = 0;
  /** The number of regular refreshes that were omitted since the last one. */
  #omitted = 0;
  /** The most that the last one allowed. */
  #announced = OMITTED_REPORTS_MAX;
  /** The sum of the pauses since the worker began to refuse the replica. */
  #refusedMs = 0;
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

  /**
   * True if a turn must begin with a refresh. `isNeedless` says whether a regular one would tell nothing new, and
   * `isCostly` that it would hold up a transfer.
   */
  takeRefresh(isNeedless: () => boolean, isCostly = false): boolean {
    const now = this.#system.steady();
    if (now >= this.#askedAt) return true;
    if (now < this.#regularAt) return false;
    if (this.#omitted >= (isCostly ? this.#announced : OMITTED_REPORTS_MAX) || !isNeedless()) return true;
    this.#omitted += 1;
    this.#regularAt += this.#pace.reportMs;
    return this.takeRefresh(isNeedless, isCostly);
  }

  /** For how long refreshes may be omitted. */
  get quietMs(): number {
    return this.#announced * this.#pace.reportMs;
  }

  /** Records that a refresh begins, and schedules the next regular one. */
  refreshing(isCostly = false): void {
    this.#announced = isCostly ? COSTLY_OMITTED_REPORTS_MAX : OMITTED_REPORTS_MAX;
    this.#regularAt = this.#system.steady() + this.#pace.reportMs;
    this.#askedAt = Number.POSITIVE_INFINITY;
    this.#omitted = 0;
  }

  /** Schedules a refresh for this monotonic time at the latest. */
  refreshBy(at: number): void {
    this.#askedAt = Math.min(this.#askedAt, at);
  }

  refreshSoon(ms = FIRST_RETRY_MS): void {
    this.refreshBy(this.#system.steady() + ms);
  }

  /** Makes the next turn begin with a refresh. */
  refreshNext(): void {
    this.#askedAt = 0;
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
    this.#failures = this.#refusedMs = 0;
  }

  /** Waits after a failed turn. */
  backOff(): Promise<void> {
    return this.#pause(this.#nextBackoffMs(0));
  }

  /** Waits after the worker has refused the replica. Each attempt costs a handshake, so only new credentials hurry it. */
  async backOffRefused(credentials: () => string): Promise<void> {
    const refused = credentials();
    let leftMs = this.#nextBackoffMs(Math.min(REFUSED_FRACTION * this.#refusedMs, REFUSED_RETRY_MS_MAX));
    this.#refusedMs += leftMs;
    for (; leftMs > 0 && !this.#isStopped; leftMs -= CREDENTIALS_POLL_MS) {
      await this.#pause(Math.min(leftMs, CREDENTIALS_POLL_MS));
      if (!this.#isStopped && credentials() !== refused) return this.resetBackoff();
    }
  }

  #nextBackoffMs(leastMs: number): number {
    const ms = Math.max(backoffMs(FIRST_RETRY_MS, this.#failures, this.#pace.retryMsMax), leastMs);
    this.#failures += 1;
    return ms * (0.5 + this.#system.random() / 2);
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
    if (!this.#isWoken) await this.#pause(Math.min(this.#regularAt, this.#askedAt) - system.steady());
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

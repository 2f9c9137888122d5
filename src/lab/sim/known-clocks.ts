import { CLOCK_ERROR_MS } from '../../base/limits.js';

/*
 * What one process can know of the time, by the true errors of the clocks that it has read. It is a second, naive
 * statement of docs/internals/protocol/clocks.md. It yields bounds, and never asks the replica what it believes.
 */

const HOUR_MS = 3_600_000;
/** The replica's thresholds are not met to the millisecond, so a case within this distance of one may go either way. */
const MARGIN_MS = 5_000;
const STEP_MS = 10_000;
const ROUND_TRIP_MS = 30_000;

/** The true errors, in milliseconds, of what a replica said about the time. */
export interface Told {
  /** Null if its clock is not set. */
  readonly errorMs: number | null;
  /** The most by which the median that it may have reported is wrong; null if it cannot have reported one. */
  readonly medianMs: number | null;
  readonly hasMedian: boolean;
}

interface Reading extends Told {
  readonly peer: string;
  readonly at: number;
  /** How far the reading may be from the peer's clock. */
  blurMs: number;
  /** False if the replica may have discarded it. */
  isSure: boolean;
}

export class KnownClocks {
  #readings: Reading[] = [];
  /** The error of its own clock; null if that is not set. */
  #errorMs: number | null = null;

  /** Notes a reply that took `roundTripMs` by the machine's clock. `at` is its monotonic clock. */
  heard(peer: string, told: Told, roundTripMs: number, at: number): void {
    if (roundTripMs < 0 || roundTripMs > ROUND_TRIP_MS) return;
    this.#readings = this.#readings.filter((it) => it.peer !== peer);
    this.#readings.push({ ...told, peer, at, blurMs: roundTripMs, isSure: true });
  }

  /** Notes the machine's clock, which has moved by `stepMs` against the monotonic clock `at` since the last call. */
  update(errorMs: number | null, stepMs: number, at: number, sleptMs = 0): void {
    this.#errorMs = errorMs;
    this.#readings = this.#readings.filter((it) => at - it.at < HOUR_MS + 12 * MARGIN_MS);
    for (const reading of this.#readings) {
      if (Math.abs(stepMs) < STEP_MS + MARGIN_MS) reading.blurMs += Math.abs(stepMs);
      // A replica cannot notice a sleep if its clock was also set back by as much.
      if (stepMs < STEP_MS + MARGIN_MS) reading.blurMs += sleptMs;
      if (stepMs > STEP_MS - MARGIN_MS || at - reading.at > HOUR_MS - MARGIN_MS) reading.isSure = false;
    }
  }

  /** Notes a step at once. The replica may see it between two calls of `update`, to which a step back and ahead is none. */
  stepped(stepMs: number): void {
    if (stepMs > STEP_MS - MARGIN_MS) for (const reading of this.#readings) reading.isSure = false;
  }

  get told(): Told {
    const votes = this.#votes(this.#readings);
    const hasMedian = this.#votes(this.#sure).length >= 3;
    return { errorMs: this.#errorMs, medianMs: votes.length >= 3 ? (votes[1] as number) : null, hasMedian };
  }

  /** True if the replica must have an agreed time. */
  get isAgreed(): boolean {
    return this.told.hasMedian || this.#sure.some(({ hasMedian }) => hasMedian);
  }

  /** The most by which its time of day may be wrong. One wrong clock among three or more does not add to it. */
  get errorMsMax(): number {
    const { medianMs, hasMedian } = this.told;
    if (hasMedian) return medianMs ?? 0;
    const relayed = this.#readings.map((it) => (it.medianMs === null ? 0 : it.medianMs + it.blurMs));
    const agreed = Math.max(medianMs ?? 0, ...relayed);
    if (this.isAgreed) return agreed;
    if (this.#errorMs !== null) return Math.max(agreed, Math.abs(this.#errorMs), this.#slowerPeerMs);
    return this.#votes(this.#sure).length === 0 ? Number.POSITIVE_INFINITY : Math.max(agreed, this.#worstMs);
  }

  /** The least and the most by which the start of a new time to live may be ahead of the true time. */
  get startMs(): readonly [least: number, most: number] {
    const { errorMsMax } = this;
    if (this.isAgreed) return [-errorMsMax, errorMsMax];
    const most = Math.max(errorMsMax, this.#worstMs);
    const mayAgree = this.told.medianMs !== null || this.#readings.some(({ medianMs }) => medianMs !== null);
    return [mayAgree ? -errorMsMax : Math.max(-errorMsMax, ...this.#errors(-1)), most];
  }

  /** The most by which the slowest clock that it knows is ahead of the true time. */
  get slowestMs(): number {
    return Math.min(...this.#errors(1));
  }

  get #sure(): readonly Reading[] {
    return this.#readings.filter(({ isSure }) => isSure);
  }

  /** Without a majority, it may yield to a clock that is slower than its own. This is the most by which one is wrong. */
  get #slowerPeerMs(): number {
    const slower = this.#readings.filter(
      ({ errorMs, blurMs }) => errorMs !== null && errorMs - blurMs < (this.#errorMs ?? 0) - CLOCK_ERROR_MS + MARGIN_MS,
    );
    return Math.max(0, ...slower.map(({ errorMs, blurMs }) => Math.abs(errorMs ?? 0) + blurMs));
  }

  get #worstMs(): number {
    return this.#votes(this.#readings)[0] ?? 0;
  }

  /** The errors of its own clock and of the sure readings, each at one end of its blur. */
  #errors(side: 1 | -1): readonly number[] {
    const peers = this.#sure.flatMap(({ errorMs, blurMs }) => (errorMs === null ? [] : errorMs + side * blurMs));
    return [this.#errorMs ?? [], peers].flat();
  }

  /** The sizes of the errors of the set clocks, descending. No median is further off than the second. */
  #votes(readings: readonly Reading[]): readonly number[] {
    const peers = readings.flatMap(({ errorMs, blurMs }) => (errorMs === null ? [] : Math.abs(errorMs) + blurMs));
    return [this.#errorMs === null ? [] : Math.abs(this.#errorMs), peers].flat().sort((a, b) => b - a);
  }
}

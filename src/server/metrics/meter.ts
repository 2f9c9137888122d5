import type { ErrorCode } from '../../base/errors.js';
import type { Metrics } from '../../base/metrics.js';
import type { Outcome } from '../../base/outcome.js';

/** The upper bounds of the histogram buckets. Longer durations fall into the +Inf bucket. */
export const BOUNDS_SECONDS = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30,
] as const;

const BOUNDS_MS = Float64Array.from(BOUNDS_SECONDS, (seconds) => seconds * 1_000);

/** A histogram of durations. */
export class Durations {
  /** The count for each bucket of `BOUNDS_SECONDS`, followed by the +Inf bucket. */
  readonly counts = new Float64Array(BOUNDS_MS.length + 1);
  seconds = 0;

  add(ms: number): void {
    let at = 0;
    while (at < BOUNDS_MS.length && ms > (BOUNDS_MS[at] as number)) at += 1;
    this.counts[at] = (this.counts[at] as number) + 1;
    this.seconds += ms / 1_000;
  }
}

/** The result of a call. ERR_DEP counts replies that lack writes the caller has seen elsewhere. */
export type ResultCode = 'ok' | ErrorCode;

/** Counts operations by result, and records their durations. */
export class OperationStats {
  readonly results = new Map<ResultCode, number>([['ok', 0]]);
  readonly durations = new Durations();

  ended(how: ResultCode): void {
    this.results.set(how, (this.results.get(how) ?? 0) + 1);
  }
}

/**
 * Collects a server's metrics in memory. Reading the clock is the main cost, so all calls in one turn of the event loop
 * share two readings: one when the first arrives, and one at the end of the turn, when the replies are sent.
 */
export class Meter implements Metrics {
  readonly calls = new Map<string, OperationStats>();
  readonly flushes = new OperationStats();
  readonly checkpoints = new OperationStats();
  readonly #clock: () => number;
  readonly #endOfTurn: (run: () => void) => void;
  readonly #settle = (): void => this.#endTurn();
  #now = 0;
  #isInTurn = false;
  /** The operations completed in this turn, and their start times. */
  #ended: Durations[] = [];
  #since: number[] = [];

  /** `clock` returns monotonic milliseconds. `endOfTurn` runs a function before the event loop continues. */
  constructor(clock: () => number, endOfTurn: (run: () => void) => void) {
    this.#clock = clock;
    this.#endOfTurn = endOfTurn;
  }

  now(): number {
    if (!this.#isInTurn) {
      this.#isInTurn = true;
      this.#now = this.#clock();
      this.#endOfTurn(this.#settle);
    }
    return this.#now;
  }

  completed(method: string, outcome: Outcome<unknown>, since: number): void {
    const stats = this.calls.getOrInsertComputed(method, () => new OperationStats());
    this.#add(stats, outcome.ok ? (isLacking(outcome.value) ? 'ERR_DEP' : 'ok') : outcome.error.code, since);
  }

  flushed(outcome: Outcome<void>, since: number): void {
    this.#add(this.flushes, resultCodeOf(outcome), since);
  }

  checkpointed(outcome: Outcome<void>, since: number): void {
    this.#add(this.checkpoints, resultCodeOf(outcome), since);
  }

  #add(stats: OperationStats, how: ResultCode, since: number): void {
    stats.ended(how);
    this.#ended.push(stats.durations);
    this.#since.push(since);
    this.now();
  }

  #endTurn(): void {
    this.#isInTurn = false;
    if (this.#ended.length === 0) return;
    const now = this.#clock();
    for (const [i, durations] of this.#ended.entries()) durations.add(now - (this.#since[i] as number));
    this.#ended = [];
    this.#since = [];
  }
}

function resultCodeOf(outcome: Outcome<void>): ResultCode {
  return outcome.ok ? 'ok' : outcome.error.code;
}

/** True for the reply of a replica that lacks writes which the caller has seen elsewhere. */
function isLacking(reply: unknown): boolean {
  return typeof reply === 'object' && reply !== null && 'kind' in reply && reply.kind === 'missing';
}

import type { Outcome } from './outcome.js';

/** Counts and times the work of a replica. A replica without a metrics endpoint has none, and pays no overhead. */
export interface Metrics {
  /** Returns monotonic milliseconds. It is cheap to call for each request. */
  now(): number;
  /** Records a completed call that arrived at `since`, on the clock of `now`. */
  completed(method: string, outcome: Outcome<unknown>, since: number): void;
  /** Records a flush whose oldest response has waited since `since`. */
  flushed(outcome: Outcome<void>, since: number): void;
  /** Counts a checkpoint that began at `since`. */
  checkpointed(outcome: Outcome<void>, since: number): void;
}

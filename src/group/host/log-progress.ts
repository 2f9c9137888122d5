import type { Done } from '../../base/outcome.js';
import { RETRIED_MS, type Symptom, SymptomTimer } from './symptoms.js';

/** Notices that a member has no leader, and that the writes of its clients wait for a log that does not advance. */
export class LogProgress {
  readonly #leader = new SymptomTimer('no-leader');
  readonly #writes = new SymptomTimer('writes-wait', RETRIED_MS);
  #pending = 0;
  /** True if a write has arrived since the last sample. */
  #hasArrived = false;
  #applied = 0;

  get symptoms(): readonly Symptom[] {
    return [...this.#leader.symptoms, ...this.#writes.symptoms];
  }

  /** Counts a write until the returned callback completes it. */
  track<T>(done: Done<T>): Done<T> {
    this.#pending += 1;
    this.#hasArrived = true;
    return (outcome) => {
      this.#pending -= 1;
      done(outcome);
    };
  }

  /** Call it at every tick. `last` is the last index of the local log. */
  sample(hasLeader: boolean, applied: number, last: number, now: number): void {
    this.#leader.sample(!hasLeader, now);
    // With a leader and no uncommitted entry, a write is executing or waits for its database, which reports that itself.
    if (applied > this.#applied || (hasLeader && applied >= last)) this.#writes.end();
    else this.#writes.sample(this.#pending > 0 || this.#hasArrived, now);
    this.#applied = applied;
    this.#hasArrived = false;
  }
}

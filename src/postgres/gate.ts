import type { GateState } from '../failover/term.js';

/** The pause between two looks at a gate that is closed. */
const LOOK_MS = 5;

/** Lets something pass in order, now or later. `isLost` is true if it must not be known any more. */
export type Pass = (run: (isLost: boolean) => void) => void;

/**
 * Holds back what PostgreSQL says to clients until it may be known: while the member leads for certain, and a majority
 * has all that clients can see.
 *
 * PostgreSQL shows a commit whose wait for the standbys was cancelled, and reports that in its log just before. So an
 * answer passes only after all that stood in the log when the answer came: one turn of the event loop later.
 */
export class Gate {
  readonly #state: () => GateState;
  /** The answers that came in this turn of the event loop, and those that came before. */
  #fresh: ((isLost: boolean) => void)[] = [];
  #held: ((isLost: boolean) => void)[] = [];
  #isScheduled = false;

  constructor(state: () => GateState) {
    this.#state = state;
  }

  readonly pass: Pass = (run) => {
    this.#fresh.push(run);
    this.#schedule();
  };

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#turn());
  }

  #turn(): void {
    this.#isScheduled = false;
    const state = this.#held.length === 0 ? 'open' : this.#state();
    if (state === 'held') {
      this.#isScheduled = true;
      setTimeout(() => this.#turn(), LOOK_MS);
      return;
    }
    const due = this.#held;
    this.#held = this.#fresh;
    this.#fresh = [];
    for (const run of due) run(state === 'lost');
    if (this.#held.length > 0) this.#schedule();
  }
}

import type { GateState } from '../failover/term.js';

/** The pause between two looks at a gate that is closed. */
const LOOK_MS = 1;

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
  readonly #hold: () => void;
  /** The answers that came in this turn of the event loop, and those that came before. */
  #fresh: ((isLost: boolean) => void)[] = [];
  #held: ((isLost: boolean) => void)[] = [];
  #isScheduled = false;

  /** The sessions with a request in flight whose commit may not wait for the standbys. */
  readonly #asynchronous = new Set<object>();
  #hasAsynchronousEnded = false;

  /** `hold` closes the gate until a majority stores all WAL that has been written by then. */
  constructor(state: () => GateState, hold: () => void) {
    this.#state = state;
    this.#hold = hold;
  }

  /** From here until `endAsynchronous`, any response may contain rows that the standbys do not have. */
  beginAsynchronous(session: object): void {
    this.#asynchronous.add(session);
  }

  endAsynchronous(session: object): void {
    if (this.#asynchronous.delete(session)) this.#hasAsynchronousEnded = true;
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
    if (this.#held.length === 0) return;
    if (this.#asynchronous.size > 0 || this.#hasAsynchronousEnded) this.#hold();
    this.#hasAsynchronousEnded = false;
    this.#schedule();
  }
}

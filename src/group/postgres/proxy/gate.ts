import type { GateState } from '../failover/term.js';

/** The polling interval of a closed gate. */
const POLL_MS = 1;

/** Runs callbacks in order, now or later. `isLost` is true if the response must never reach the client. */
export type Pass = (run: (isLost: boolean) => void) => void;

/**
 * Holds PostgreSQL's responses until they are safe to reveal: the primary has its lease, and a quorum stores everything
 * that clients can see.
 *
 * PostgreSQL makes a commit visible if its wait for the standbys is cancelled, and logs that just before. So a response
 * passes only after the server log written before it has been read: one event loop turn later.
 */
export class Gate {
  readonly #state: () => GateState;
  readonly #hold: () => void;
  /** The responses of this event loop turn, and the earlier ones. */
  #fresh: ((isLost: boolean) => void)[] = [];
  #held: ((isLost: boolean) => void)[] = [];
  #isScheduled = false;

  /** The sessions with a request in flight whose commit may not wait for the standbys. */
  readonly #asynchronous = new Set<object>();
  #hasAsynchronousEnded = false;

  /** `hold` closes the gate until a quorum stores the WAL written so far. */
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
      setTimeout(() => this.#turn(), POLL_MS);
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

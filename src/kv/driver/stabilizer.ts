import { BaristaError } from '../../base/errors.js';
import type { ReplicaId } from '../../base/ids.js';
import { type Done, fail } from '../../base/outcome.js';
import type { PullOutcome, StabilizeReply, StabilizeRequest } from '../core/messages/admin.js';
import type { Compactor } from './compactor.js';
import type { DriverContext } from './context.js';

interface StabilizerParts extends DriverContext {
  readonly compactor: Compactor;
  neighbours(): Iterable<ReplicaId>;
  pullFrom(peer: ReplicaId, done: Done<void>): void;
  /** Answers once everything received so far is durable. */
  answer(done: Done<StabilizeReply>, outcomes: readonly PullOutcome[]): void;
}

/** Handles calls that wait until nothing is left to pull from several neighbours, each within its budget. */
export class Stabilizer {
  readonly #parts: StabilizerParts;
  /** The number of calls that wait for pulls. */
  #waiting = 0;

  constructor(parts: StabilizerParts) {
    this.#parts = parts;
  }

  stabilize(request: StabilizeRequest, done: Done<StabilizeReply>): void {
    const { linksMax, stabilizeCallsMax } = this.#parts.settings;
    const peers = request.peers ?? [...this.#parts.neighbours()];
    if (peers.length > linksMax || this.#waiting >= stabilizeCallsMax) {
      const message = `at most ${stabilizeCallsMax} calls wait for pulls, each from at most ${linksMax} neighbours`;
      return done(fail(new BaristaError('ERR_OVERLOADED', message)));
    }
    this.#waiting += 1;
    const outcomes = new Map<ReplicaId, PullOutcome>(peers.map((peer) => [peer, { peer, done: false, error: null }]));
    if (request.compact) this.#parts.compactor.ask(outcomes.keys());
    let left = outcomes.size;
    let answered = false;
    const answer = (): void => {
      if (answered) return;
      answered = true;
      this.#waiting -= 1;
      cancel();
      this.#parts.answer(done, [...outcomes.values()]);
    };
    const cancel = this.#parts.timers.after(request.budgetMs, answer);
    const end = (): void => (request.compact ? this.#parts.compactor.run(answer) : answer());
    if (left === 0) return end();
    for (const peer of outcomes.keys()) {
      this.#parts.pullFrom(peer, (outcome) => {
        const error = outcome.ok ? null : { code: outcome.error.code, message: outcome.error.message };
        outcomes.set(peer, { peer, done: outcome.ok, error });
        left -= 1;
        if (left === 0) end();
      });
    }
  }
}

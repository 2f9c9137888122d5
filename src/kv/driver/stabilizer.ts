import { BaristaError } from '../../base/errors.js';
import type { ReplicaId } from '../../base/ids.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { PullOutcome, StabilizeReply, StabilizeRequest } from '../core/messages/admin.js';
import type { Compactor } from './compactor.js';
import type { DriverContext } from './context.js';

const PUSH_CHECK_MS = 100;

interface StabilizerParts extends DriverContext {
  readonly compactor: Compactor;
  neighbours(): Iterable<ReplicaId>;
  isRetired(peer: ReplicaId): boolean;
  pullFrom(peer: ReplicaId, done: Done<void>): void;
  /** Trusts a restricted peer for one pull. */
  accept(peer: ReplicaId): void;
  /** True until that pull is complete. */
  isAccepting(peer: ReplicaId): boolean;
  /** True if the peer cannot be reached, and pushes its writes. */
  isPushing(peer: ReplicaId): boolean;
  /** See `FlushedStorage.purge`. */
  purge(done: Done<void>): void;
  /** Answers once everything received so far is durable. */
  answer(done: Done<StabilizeReply>, reply: Omit<StabilizeReply, 'seen'>): void;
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
    // A retired neighbour is still asked, in case it has returned. Unless the caller named it, its failure is no error
    // and nothing waits for it. This is decided late, because one of the pulls may bring the retirement.
    const isAwaited = (peer: ReplicaId): boolean => request.peers !== null || !this.#parts.isRetired(peer);
    const pulling = new Set(outcomes.keys());
    let isEnded = false;
    let answered = false;
    const answer = (purged?: Outcome<void>): void => {
      if (answered) return;
      answered = true;
      this.#waiting -= 1;
      cancel();
      if (purged?.ok === false) return done(purged);
      this.#parts.answer(done, {
        outcomes: [...outcomes.values()].filter((outcome) => outcome.done || isAwaited(outcome.peer)),
        ...(request.purge === true && { purged: purged !== undefined }),
      });
    };
    const cancel = this.#parts.timers.after(request.budgetMs, () => answer());
    const endIfPulled = (): void => {
      if (isEnded) return;
      for (const peer of pulling) if (isAwaited(peer)) return;
      isEnded = true;
      if (request.compact)
        this.#parts.compactor.run(() => (request.purge === true ? this.#parts.purge(answer) : answer()));
      else answer();
    };
    for (const peer of outcomes.keys()) {
      const isAccepted = request.accept === true && request.peers !== null;
      const ended: Done<void> = (outcome) => {
        const error = outcome.ok ? null : { code: outcome.error.code, message: outcome.error.message };
        // A pull also ends early for a new incarnation, or for the snapshot of another peer.
        outcomes.set(peer, { peer, done: outcome.ok && !(isAccepted && this.#parts.isAccepting(peer)), error });
        pulling.delete(peer);
        endIfPulled();
      };
      if (isAccepted) this.#parts.accept(peer);
      if (isAccepted && this.#parts.isPushing(peer)) this.#awaitPush(peer, () => answered, ended);
      else this.#parts.pullFrom(peer, ended);
    }
    endIfPulled();
  }

  /** Waits until a push of the peer has completed its acceptance, unless the call is answered before. */
  #awaitPush(peer: ReplicaId, isAnswered: () => boolean, done: Done<void>): void {
    if (!this.#parts.isAccepting(peer)) return done(succeed(undefined));
    if (!isAnswered()) this.#parts.timers.after(PUSH_CHECK_MS, () => this.#awaitPush(peer, isAnswered, done));
  }
}

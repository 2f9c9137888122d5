import { BaristaError } from '../../base/errors.js';
import { type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { Cancel, Timers } from '../../base/time.js';
import type { BundleOffer, ImportBatch, ImportReply } from '../core/messages/bundle.js';
import type { PullBatch, PullRequest, UpdateNotice } from '../core/messages/messages.js';
import type { PeerConnection } from '../core/ports/connections.js';
import type { DriverContext } from './context.js';

/** Pulls through `way` what a bundle offers, and answers once everything is taken. */
type Pull<Op> = (offer: BundleOffer, way: PeerConnection<Op>, done: Done<void>) => void;

/**
 * Serves imports as reverse pulls: each call delivers a batch, and its reply is the next request. An import times out
 * between calls, unless a large call is still arriving.
 */
export class ImportHandler<Op> {
  readonly #pull: Pull<Op>;
  readonly #context: DriverContext;
  readonly #imports = new Map<number, ReversePull<Op>>();
  /** The imports of replicas that push their writes, at most one each. */
  readonly #live = new Map<ReplicaId, ReversePull<Op>>();
  #last = 0;

  constructor(pull: Pull<Op>, context: DriverContext) {
    this.#pull = pull;
    this.#context = context;
  }

  begin(offer: BundleOffer, done: Done<ImportReply>): void {
    this.#last += 1;
    const number = this.#last;
    const isLive = offer.live === true;
    const { settings, timers } = this.#context;
    const partTimeoutMs = isLive ? settings.livePartTimeoutMs : settings.importPartTimeoutMs;
    const reverse = new ReversePull<Op>(number, timers, partTimeoutMs, done);
    const peer = replicaIdOf(offer.from);
    this.#imports.set(number, reverse);
    if (isLive) {
      this.#live.get(peer)?.close();
      this.#live.set(peer, reverse);
    }
    this.#pull(offer, reverse, (outcome) => {
      this.#imports.delete(number);
      if (this.#live.get(peer) === reverse) this.#live.delete(peer);
      reverse.end(outcome);
    });
  }

  receive({ number, batch }: ImportBatch<Op>, done: Done<ImportReply>): void {
    const reverse = this.#imports.get(number);
    if (reverse !== undefined) return reverse.answer(batch, done);
    const message = `import ${number} has ended or timed out`;
    done(fail(new BaristaError('ERR_CLOSED', message)));
  }

  /** Extends the deadlines, because a part of a large call has arrived. */
  arriving(): void {
    for (const reverse of this.#imports.values()) reverse.extend();
  }

  close(): void {
    for (const reverse of this.#imports.values()) reverse.close();
  }
}

/** The responder of a reverse pull. Either a call waits for the next request, or a request for the next call. */
class ReversePull<Op> implements PeerConnection<Op> {
  readonly #number: number;
  readonly #timers: Timers;
  readonly #partTimeoutMs: number;
  #caller: Done<ImportReply> | null;
  #asked: Done<PullBatch<Op>> | null = null;
  #cancelTimeout: Cancel | null = null;

  constructor(number: number, timers: Timers, partTimeoutMs: number, caller: Done<ImportReply>) {
    this.#number = number;
    this.#timers = timers;
    this.#partTimeoutMs = partTimeoutMs;
    this.#caller = caller;
  }

  pull(request: PullRequest, _timeoutMs: number, done: Done<PullBatch<Op>>): void {
    this.#asked = done;
    this.extend();
    this.#tell(succeed({ number: this.#number, request }));
  }

  /** Restarts the timeout for the next part. */
  extend(): void {
    if (this.#asked === null) return;
    this.#cancelTimeout?.();
    this.#cancelTimeout = this.#timers.after(this.#partTimeoutMs, () => {
      const message = `the next part of the bundle did not arrive within ${this.#partTimeoutMs} ms`;
      this.#settle(fail(new BaristaError('ERR_TIMEOUT', message)));
    });
  }

  news(_news: UpdateNotice, _timeoutMs: number, done: Done<void>): void {
    done(succeed(undefined));
  }

  answer(batch: Outcome<PullBatch<Op>>, caller: Done<ImportReply>): void {
    if (this.#asked === null) {
      const message = `import ${this.#number} already has a call in flight`;
      return caller(fail(new BaristaError('ERR_PROTOCOL', message)));
    }
    this.#caller = caller;
    this.#settle(batch);
  }

  end(outcome: Outcome<void>): void {
    this.#cancelTimeout?.();
    this.#asked = null;
    this.#tell(outcome.ok ? succeed({ number: this.#number, request: null }) : outcome);
  }

  close(): void {
    this.#settle(fail(new BaristaError('ERR_CLOSED', 'the replica is shutting down')));
  }

  #settle(outcome: Outcome<PullBatch<Op>>): void {
    const asked = this.#asked;
    this.#asked = null;
    this.#cancelTimeout?.();
    asked?.(outcome);
  }

  #tell(outcome: Outcome<ImportReply>): void {
    const caller = this.#caller;
    this.#caller = null;
    caller?.(outcome);
  }
}

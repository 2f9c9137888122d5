import { BaristaError } from '../../base/errors.js';
import { type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { type Done, fail } from '../../base/outcome.js';
import type { BundleOffer, GuessedBatch, ImportBatch, ImportReply } from '../core/messages/bundle.js';
import type { PeerConnection } from '../core/ports/connections.js';
import type { DriverContext } from './context.js';
import { ImportSource } from './import-source.js';

/** Pulls through `way` what a bundle offers, and answers once everything is taken. */
type Pull<Op> = (offer: BundleOffer, way: PeerConnection<Op>, done: Done<void>) => void;

/**
 * Serves imports as reverse pulls: each call delivers a batch, and its reply is the next request. An import times out
 * between calls, unless a large call is still arriving.
 */
export class ImportHandler<Op> {
  readonly #pull: Pull<Op>;
  readonly #context: DriverContext;
  readonly #imports = new Map<number, ImportSource<Op>>();
  /** The imports of replicas that push their writes, at most one each. */
  readonly #live = new Map<ReplicaId, ImportSource<Op>>();
  #last = 0;

  constructor(pull: Pull<Op>, context: DriverContext) {
    this.#pull = pull;
    this.#context = context;
  }

  get pushers(): Iterable<ReplicaId> {
    return this.#live.keys();
  }

  begin(offer: BundleOffer, done: Done<ImportReply>): void {
    this.#last += 1;
    const number = this.#last;
    const isLive = offer.live === true;
    const reverse = new ImportSource<Op>(number, isLive, this.#context, done);
    const peer = replicaIdOf(offer.from);
    this.#imports.set(number, reverse);
    if (isLive) {
      if (offer.guess?.batch.from === offer.from) reverse.guess = offer.guess as GuessedBatch<Op>;
      this.#live.get(peer)?.close();
      this.#live.set(peer, reverse);
    }
    this.#pull(offer, reverse, (outcome) => {
      if (this.#live.get(peer) === reverse) this.#live.delete(peer);
      reverse.end(outcome, () => this.#imports.delete(number));
    });
  }

  receive({ number, batch, index }: ImportBatch<Op>, done: Done<ImportReply>): void {
    const reverse = this.#imports.get(number);
    if (reverse !== undefined) return reverse.answer(batch, index, done);
    const message = `import ${number} has ended or timed out`;
    done(fail(new BaristaError('ERR_CLOSED', message)));
  }

  /** Extends the deadlines, because a part of a large call has arrived. */
  arriving(): void {
    for (const reverse of this.#imports.values()) reverse.extend();
  }

  /** Extends the deadline of a peer's push, because the request for its next batch may be queued behind its download. */
  sending(peer: ReplicaId): void {
    this.#live.get(peer)?.allowForQueue();
  }

  close(): void {
    for (const reverse of this.#imports.values()) reverse.close();
  }
}

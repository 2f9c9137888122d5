import { BaristaError } from '../../base/errors.js';
import { type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { type Done, fail, type Outcome } from '../../base/outcome.js';
import type { BundleOffer } from '../core/messages/bundle.js';
import type { PeerConnection } from '../core/ports/connections.js';
import type { Replica } from '../core/replica/replica.js';
import { BundleView, MUST_CATCH_UP } from './bundle-view.js';
import type { DriverContext } from './context.js';
import { Link } from './link/link.js';
import { type LinkSteps, NO_CONNECTION } from './link/ports.js';

/** The attempts to import a bundle. Only those that end with a new incarnation of the replica count. */
const ATTEMPTS_MAX = 4;
const NOWHERE = { host: '', port: 0 };

export interface BundleImportQueueParts<Op> extends DriverContext {
  readonly steps: LinkSteps<Op>;
  /** Returns the current core, which may be replaced. */
  readonly replica: () => Replica<Op, unknown>;
  readonly link: (peer: ReplicaId) => Link<Op> | undefined;
  /** Answers once all earlier changes are durable. */
  readonly settle: (done: Done<void>) => void;
  /** Called when the last import from the peer has ended. */
  readonly onIdle: (peer: ReplicaId) => void;
}

/** Applies bundles as pulls, after any network pull from the same peer, and over a temporary link if needed. */
export class BundleImportQueue<Op> {
  readonly #parts: BundleImportQueueParts<Op>;
  readonly #ownLinks = new Map<ReplicaId, Link<Op>>();
  #inFlight = 0;

  constructor(parts: BundleImportQueueParts<Op>) {
    this.#parts = parts;
  }

  /** Pulls everything that `way` offers, and answers once that is durable. */
  pull(offer: BundleOffer, way: PeerConnection<Op>, done: Done<void>): void {
    const { importsMax } = this.#parts.settings;
    if (this.#inFlight >= importsMax) {
      return done(fail(new BaristaError('ERR_OVERLOADED', `${importsMax} bundles are already being imported`)));
    }
    this.#inFlight += 1;
    const source = offer.live === true ? way : new BundleView(offer, way, this.#parts.replica);
    this.#attempt(offer, source, 1, (outcome) => {
      this.#inFlight -= 1;
      done(outcome);
    });
  }

  /** Closes the temporary link to the peer, and so aborts its import. */
  cut(peer: ReplicaId): void {
    const link = this.#ownLinks.get(peer);
    this.#ownLinks.delete(peer);
    link?.close();
  }

  close(): void {
    for (const peer of [...this.#ownLinks.keys()]) this.cut(peer);
  }

  #attempt(offer: BundleOffer, way: PeerConnection<Op>, attempt: number, done: Done<void>): void {
    const { link, replica, settle, onIdle } = this.#parts;
    const origin = (): Origin | null => (replica().incarnation.hasLeft ? null : replica().origin);
    const peer = replicaIdOf(offer.from);
    const before = origin();
    const forks = replica().status.forks.length;
    (link(peer) ?? this.#ownLink(peer)).pulls.pullThrough(way, offer.live === true, (outcome) => {
      // The checks below need a pull that has ended and writes that are durable.
      settle((settled) => {
        if (link(peer) === undefined && this.#ownLinks.get(peer)?.pulls.isBusy !== true) {
          this.cut(peer);
          onIdle(peer);
        }
        const isReincarnated = !outcome.ok && settled.ok && origin() !== before && origin() !== null;
        if (isReincarnated && attempt < ATTEMPTS_MAX) return this.#attempt(offer, way, attempt + 1, done);
        const isBundle = way instanceof BundleView;
        // The attempt found a fork, so the next one reads the bundle's branch under its new name.
        if (isBundle && !outcome.ok && outcome.error.code === 'ERR_BEHIND' && replica().status.forks.length > forks)
          return this.#attempt(offer, way, attempt, done);
        const ended: Outcome<void> = outcome.ok ? settled : outcome;
        if (!ended.ok && ended.error.code === 'ERR_NOT_LINKED') {
          const message = `replica ${peer} was linked or unlinked during the import: import the bundle again`;
          return done(fail(new BaristaError('ERR_BEHIND', message)));
        }
        if (!ended.ok || (!isBundle && replica().seen().dominates(offer.seen))) return done(ended);
        const shortfall = isBundle ? way.shortfall : MUST_CATCH_UP;
        done(shortfall === null ? ended : fail(new BaristaError('ERR_BEHIND', shortfall)));
      });
    });
  }

  #ownLink(peer: ReplicaId): Link<Op> {
    const context = { ...this.#parts, settings: { ...this.#parts.settings, antiEntropyMs: null } };
    const link = this.#ownLinks.get(peer) ?? new Link(peer, NOWHERE, NO_CONNECTION, this.#parts.steps, context);
    this.#ownLinks.set(peer, link);
    return link;
  }
}

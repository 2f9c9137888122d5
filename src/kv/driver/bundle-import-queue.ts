import { BaristaError } from '../../base/errors.js';
import { type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { type Done, fail, type Outcome } from '../../base/outcome.js';
import type { BundleOffer } from '../core/messages/bundle.js';
import type { PeerConnection } from '../core/ports.js';
import type { Link } from './link.js';

/** The attempts to import a bundle. An attempt is repeated only if the replica took a new incarnation. */
const ATTEMPTS_MAX = 4;

interface BundleImportQueueParts<Op> {
  readonly max: number;
  readonly link: (peer: ReplicaId) => Link<Op> | undefined;
  /** Creates a link for an unlinked peer. It never starts a pull. */
  readonly makeLink: (peer: ReplicaId) => Link<Op>;
  /** The replica's origin; null between two incarnations. */
  readonly origin: () => Origin | null;
  /** True if the replica's vector covers all that the bundle offers. */
  readonly holds: (offer: BundleOffer) => boolean;
  /** Answers once all earlier changes are durable. */
  readonly settle: (done: Done<void>) => void;
  /** Called when the last import from the peer has ended. */
  readonly onIdle: (peer: ReplicaId) => void;
}

/** Applies bundles as pulls, after any network pull from the same peer, and over a temporary link if needed. */
export class BundleImportQueue<Op> {
  readonly #parts: BundleImportQueueParts<Op>;
  readonly #ownLinks = new Map<ReplicaId, Link<Op>>();
  #underWay = 0;

  constructor(parts: BundleImportQueueParts<Op>) {
    this.#parts = parts;
  }

  /** Pulls everything that `way` offers, and answers once that is durable. */
  pull(offer: BundleOffer, way: PeerConnection<Op>, done: Done<void>): void {
    if (this.#underWay >= this.#parts.max) {
      return done(fail(new BaristaError('ERR_OVERLOADED', `${this.#parts.max} bundles are already being imported`)));
    }
    this.#underWay += 1;
    this.#attempt(offer, way, 1, (outcome) => {
      this.#underWay -= 1;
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
    const { link, origin, settle, holds, onIdle } = this.#parts;
    const peer = replicaIdOf(offer.from);
    const before = origin();
    (link(peer) ?? this.#ownLink(peer)).pullThrough(way, offer.live === true, (outcome) => {
      // The checks below need a pull that has ended and writes that are durable.
      settle((settled) => {
        if (link(peer) === undefined && this.#ownLinks.get(peer)?.pulling !== true) {
          this.cut(peer);
          onIdle(peer);
        }
        const hasBegunAgain = !outcome.ok && settled.ok && origin() !== before && origin() !== null;
        if (hasBegunAgain && attempt < ATTEMPTS_MAX) return this.#attempt(offer, way, attempt + 1, done);
        const ended: Outcome<void> = outcome.ok ? settled : outcome;
        if (!ended.ok && ended.error.code === 'ERR_NOT_LINKED') {
          const message = `replica ${peer} was linked or unlinked during the import: import the bundle again`;
          return done(fail(new BaristaError('ERR_BEHIND', message)));
        }
        if (!ended.ok || holds(offer)) return done(ended);
        done(fail(new BaristaError('ERR_BEHIND', 'the replica must catch up first: import the bundle again')));
      });
    });
  }

  #ownLink(peer: ReplicaId): Link<Op> {
    const there = this.#ownLinks.get(peer);
    if (there !== undefined) return there;
    const made = this.#parts.makeLink(peer);
    this.#ownLinks.set(peer, made);
    return made;
  }
}

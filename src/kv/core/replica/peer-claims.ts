import { type Origin, replicaIdOf } from '../../../base/ids.js';
import type { WriteLog } from '../log/write-log.js';
import type { Delivery } from '../membership/delivery.js';
import type { Gap } from '../messages/gap.js';
import type { WriteRequest } from '../messages/messages.js';
import type { VersionVector } from '../model/version-vector.js';
import type { RecordRelay } from '../restricted/record-relay.js';
import type { RestrictedPeers } from '../restricted/restricted-peers.js';
import type { Stranded } from '../restricted/stranded.js';

interface PeerClaimsParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly delivery: Delivery;
  readonly restricted: RestrictedPeers<Op>;
  readonly stranded: Stranded<Op, Value>;
  readonly relay: RecordRelay<Op, Value>;
  /** Accepts a signed record as a write of this replica. */
  readonly accept: (record: WriteRequest<Op>, now: number) => void;
  readonly save: () => void;
}

/** Acts on the vectors that peers show in their requests and batches. */
export class PeerClaims<Op, Value> {
  readonly #parts: PeerClaimsParts<Op, Value>;

  constructor(parts: PeerClaimsParts<Op, Value>) {
    this.#parts = parts;
  }

  /** Records which writes a peer has, and passes on the signed records that it lacks. */
  note(peer: Origin, vector: VersionVector, now: number, gaps?: readonly Gap[]): void {
    const { self, log, delivery, restricted, stranded, relay, accept, save } = this.#parts;
    if (!restricted.has(replicaIdOf(peer))) stranded.note(peer, vector, gaps);
    relay.heard(replicaIdOf(peer), vector);
    for (const record of relay.due) accept(record, now);
    // The peer's entry may be of another branch, and then does not show that the local writes have reached it.
    const claimed = vector.get(self);
    if (claimed > delivery.upTo && log.timelines.holds(self, claimed)) delivery.heard(claimed);
    const isFormerDelivered = delivery.heardOfFormer(vector);
    if (delivery.takeStoreTurn(now) || isFormerDelivered) save();
  }
}

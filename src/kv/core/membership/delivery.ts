import { isSameReplica, type Origin } from '../../../base/ids.js';
import { VersionVector } from '../model/version-vector.js';
import type { DeliveryState, ReplicaState } from '../ports/state.js';

/** The minimum interval between two updates of the stored value. */
const STORED_EVERY_MS = 10_000;

/** Tracks how far this replica's own writes are known to have reached a peer. */
export class Delivery {
  /** The accept time of the last such write. */
  upTo: number;
  /**
   * The same for the earlier incarnations of this storage, and retired replicas, that have further writes. After a peer has lost
   * writes, it also has this incarnation, and then says what peers have now. `upTo` never falls, because it also shows where
   * a fork begins.
   */
  former: VersionVector;
  readonly #self: Origin;
  readonly #seen: VersionVector;
  /** The value that was stored last, and the wall clock at that time. */
  #stored = { upTo: 0, at: Number.NEGATIVE_INFINITY };

  constructor(self: Origin, seen: VersionVector, { delivered, compaction }: ReplicaState) {
    this.#self = self;
    this.#seen = seen;
    this.upTo = Math.min(delivered, seen.get(self));
    const { origin, former } = compaction.delivery;
    this.former = former;
    if (origin !== self && !former.has(origin)) this.#raiseFormer(new VersionVector([[origin, delivered]]));
  }

  get state(): DeliveryState {
    return { origin: this.#self, former: this.former };
  }

  /** Records a peer's claim to a write of this replica. */
  heard(acceptTime: number): void {
    this.upTo = Math.max(this.upTo, acceptTime);
  }

  /** Records a peer's claims to the writes of earlier incarnations. True if it has the last write of one now. */
  heardOfFormer(vector: VersionVector): boolean {
    const { size } = this.former;
    if (size > 0) this.#raiseFormer(vector.filtered((origin) => this.former.has(origin)));
    return this.former.size < size;
  }

  /** Covers the own writes that a peer is believed to have now. */
  get held(): VersionVector {
    return this.former.has(this.#self)
      ? this.former.clone()
      : this.former.join(new VersionVector([[this.#self, this.upTo]]));
  }

  /**
   * Forgets the earlier claims, because a peer that made them may be gone. `vector` is what the remaining peers have. The
   * writes of a retired replica count as local writes, because the local log may have their only copy.
   */
  recount(vector: VersionVector, isRetired: (origin: Origin) => boolean): void {
    const own = [...this.#seen.entries()].filter(([origin]) => isSameReplica(origin, this.#self) || isRetired(origin));
    this.former = new VersionVector();
    this.#raiseFormer(new VersionVector(own.map(([origin]) => [origin, vector.get(origin)])));
  }

  /** True if the value is due to be stored. */
  takeStoreTurn(now: number): boolean {
    const isDue = this.upTo !== this.#stored.upTo && Math.abs(now - this.#stored.at) >= STORED_EVERY_MS;
    if (isDue) this.#stored = { upTo: this.upTo, at: now };
    return isDue;
  }

  #raiseFormer(delivered: VersionVector): void {
    const all = this.former.join(delivered);
    this.former = all.filtered((origin) => this.#seen.get(origin) > all.get(origin));
  }
}

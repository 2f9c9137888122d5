/** The minimum interval between two updates of the stored value. */
const STORED_EVERY_MS = 10_000;

/** Tracks how far this replica's own writes are known to have reached a peer. */
export class Delivery {
  /** The accept time of the last such write. */
  upTo: number;
  /** The value that was stored last, and the wall clock at that time. */
  #stored = { upTo: 0, at: Number.NEGATIVE_INFINITY };

  constructor(upTo: number) {
    this.upTo = upTo;
  }

  /** Records a peer's claim to a write of this replica. */
  heard(acceptTime: number): void {
    this.upTo = Math.max(this.upTo, acceptTime);
  }

  /** True if the value is due to be stored. */
  takeStoreTurn(now: number): boolean {
    const isDue = this.upTo !== this.#stored.upTo && Math.abs(now - this.#stored.at) >= STORED_EVERY_MS;
    if (isDue) this.#stored = { upTo: this.upTo, at: now };
    return isDue;
  }
}

import { compareKeys, type Origin, type ReplicaId } from '../../../base/ids.js';
import { countBefore } from '../../../base/maps.js';
import { WRITE_BYTES } from '../model/limits.js';
import { iterable } from '../model/sequences.js';
import type { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';
import type { ReplicaStorage } from '../ports/storage.js';

/*
 * A requester shows the writes of a transfer only once it has all that the transfer's target covers. If the target followed
 * the responder's vector, a peer that writes faster than its link carries would never become visible. So the responder
 * pins the target of a transfer that takes several batches, and sends its log as it was then. It keeps a copy of each
 * write that it prunes meanwhile, since the replacement is beyond the target.
 */

type Runs<Op> = Pick<ReplicaStorage<Op>, 'run'>;

/** The log as it was when the replica claimed exactly `target`. */
class Pin<Op> implements Runs<Op> {
  readonly target: VersionVector;
  /** The writes that the requester claims, and so needs no copy of. */
  readonly claimed: VersionVector;
  /** Identifies the announcements that are true of `target`, such as its gaps. */
  readonly state: string;
  bytes = 0;
  readonly #storage: Runs<Op>;
  /** The copies of each origin, in the order of its run. */
  readonly #copies = new Map<Origin, Write<Op>[]>();

  constructor(storage: Runs<Op>, target: VersionVector, claimed: VersionVector, state: string) {
    this.#storage = storage;
    this.target = target;
    this.claimed = claimed;
    this.state = state;
  }

  /** Keeps a copy of the write if the transfer needs it. True if that is a new copy. */
  keep(write: Write<Op>): boolean {
    if (!this.target.includes(write) || this.claimed.includes(write)) return false;
    const copies = this.#copies.get(write.origin) ?? [];
    const at = countBefore(copies.length, (i) => compare(copies[i], write) < 0);
    // A write loses its value before it is pruned, and the first copy has that value.
    if (compare(copies[at], write) === 0) return false;
    copies.splice(at, 0, write);
    this.#copies.set(write.origin, copies);
    return true;
  }

  *run(origin: Origin, after: number, upTo: number): Generator<Write<Op>, undefined> {
    const copies = this.#copies.get(origin) ?? [];
    let at = countBefore(copies.length, (i) => (copies[i] as Write<Op>).acceptTime <= after);
    for (const write of iterable(this.#storage.run(origin, after, upTo))) {
      while (compare(copies[at], write) < 0) yield copies[at++] as Write<Op>;
      yield compare(copies[at], write) === 0 ? (copies[at++] as Write<Op>) : write;
    }
    while (at < copies.length) yield copies[at++] as Write<Op>;
    return undefined;
  }
}

/** The order of an origin's run. A missing copy comes last. */
function compare<Op>(copy: Write<Op> | undefined, write: Write<Op>): number {
  return copy === undefined ? 1 : copy.acceptTime - write.acceptTime || compareKeys(copy.key, write.key);
}

/** The pins of a responder, at most one for each peer. They are in memory: without its pin, a transfer gets a new target. */
export class PinnedTargets<Op> {
  readonly #storage: Runs<Op>;
  readonly #bytesMax: number;
  readonly #bytesOf: (write: Write<Op>) => number;
  /** Least recently used first. */
  readonly #pins = new Map<ReplicaId, Pin<Op>>();
  #bytes = 0;

  constructor(storage: Runs<Op>, bytesMax: number, bytesOf: (write: Write<Op>) => number) {
    this.#storage = storage;
    this.#bytesMax = bytesMax;
    this.#bytesOf = bytesOf;
  }

  pin(peer: ReplicaId, target: VersionVector, claimed: VersionVector, state: string): void {
    this.release(peer);
    if (this.#bytesMax > 0) this.#pins.set(peer, new Pin(this.#storage, target, claimed, state));
  }

  use(peer: ReplicaId): Pin<Op> | undefined {
    const pin = this.#pins.get(peer);
    if (pin !== undefined && this.#pins.delete(peer)) this.#pins.set(peer, pin);
    return pin;
  }

  release(peer: ReplicaId): void {
    this.#bytes -= this.#pins.get(peer)?.bytes ?? 0;
    this.#pins.delete(peer);
  }

  /** Releases the pins whose target does not cover `compacted`; all of them if that is null. */
  releaseOutdated(compacted: VersionVector | null): void {
    for (const [peer, { target }] of this.#pins)
      if (compacted === null || !target.dominates(compacted)) this.release(peer);
  }

  /** Called before a write is pruned, or loses its value. */
  pruning(write: Write<Op>): void {
    if (this.#pins.size === 0) return;
    const bytes = WRITE_BYTES + this.#bytesOf(write);
    for (const pin of this.#pins.values()) {
      if (!pin.keep(write)) continue;
      pin.bytes += bytes;
      this.#bytes += bytes;
    }
    for (const [peer, pin] of this.#pins) if (this.#bytes > this.#bytesMax && pin.bytes > 0) this.release(peer);
  }
}

import type { Origin, ReplicaId } from '../../../base/ids.js';
import type { Resume } from '../messages/messages.js';
import type { VersionVector } from '../version-vector.js';

/** Where a transfer stands after a reply. */
export interface Progress {
  /** Every write up to here is held, or was replaced by one that is held or still to come under `target`. */
  readonly received: VersionVector;
  /** The `seen` of the last reply. */
  readonly target: VersionVector;
}

interface Transfer extends Omit<Progress, 'target'> {
  /** Null before the first reply. */
  readonly target: VersionVector | null;
  /** True if the next write was too far ahead of the wall clock. */
  readonly waits: boolean;
}

/**
 * Knows where each pull of this replica stands. A transfer is tied to the vector of its last reply: it goes on with any
 * peer whose `seen` dominates that target. The peer decides that, since only it knows its vector.
 */
export class Transfers {
  readonly #active = new Map<ReplicaId, Transfer>();
  /** The last transfer that was cut. The next peer goes on with it. */
  #interrupted: Progress | null;
  /** The transfer that moved last. After a restart the replica goes on with it. */
  #latest: Progress | null;
  readonly #isLimited: (peer: ReplicaId) => boolean;
  readonly #save: () => void;

  /**
   * `resume` is the transfer that was under way when the replica last ran; null if there was none. No peer goes on with
   * the transfer of a limited one, which brings only a part of what the peer holds. `save` stores `latest`.
   */
  constructor(resume: Progress | null, isLimited: (peer: ReplicaId) => boolean, save: () => void) {
    this.#save = save;
    this.#interrupted = resume;
    this.#latest = resume;
    this.#isLimited = isLimited;
  }

  get latest(): Progress | null {
    return this.#latest;
  }

  /** How far each transfer has come that is under way, or was cut. */
  get received(): readonly VersionVector[] {
    const active = [...this.#active.values()].map(({ received }) => received);
    return [...active, ...[this.#interrupted, this.#latest].flatMap((cut) => cut?.received ?? [])];
  }

  /** The place from which the next request to `peer` resumes; null if it starts from `seen`. */
  resume(peer: ReplicaId, seen: VersionVector): Resume | null {
    const active = this.#active.get(peer);
    const from = active ?? this.#interrupted;
    const waits = active?.waits === true;
    if (from === null || from.target === null) {
      this.#active.set(peer, { received: seen, target: null, waits });
      return null;
    }
    const received = from.received.clone();
    received.merge(seen);
    this.#active.set(peer, { received, target: from.target, waits });
    return { received, target: from.target };
  }

  /** Notes that a batch was taken. `waits` says that the peer's next write cannot be taken yet. */
  advance(peer: ReplicaId, progress: Progress, waits: boolean): void {
    this.#active.set(peer, { ...progress, waits });
    if (!waits && !this.#isLimited(peer)) this.#latest = progress;
  }

  /** True if a transfer that is under way has yet to bring writes of the origin, or the claim to them. */
  isBringing(origin: Origin, seen: VersionVector): boolean {
    return [...this.#active.values()].some(({ target }) => (target?.get(origin) ?? 0) > seen.get(origin));
  }

  /** True if a request went out to the peer, and no transfer was forgotten since. */
  isUnderWay(peer: ReplicaId): boolean {
    return this.#active.has(peer);
  }

  waits(peer: ReplicaId): boolean {
    return this.#active.get(peer)?.waits === true;
  }

  /** Ends the transfer: the last reply left nothing, and `seen` dominates its target. */
  finish(peer: ReplicaId, seen: VersionVector): void {
    this.#active.delete(peer);
    if (this.#interrupted !== null && seen.dominates(this.#interrupted.target)) this.#interrupted = null;
    if (this.#latest !== null && seen.dominates(this.#latest.target)) this.#latest = null;
  }

  /**
   * The state as text. Objects with equal texts answer every further step alike. `restarts` adds what only a restart
   * reads.
   */
  fingerprint(seen: VersionVector, restarts: boolean): string {
    // A transfer that goes on adds `seen` to `received`, so that is done here as well. Without a target nobody reads
    // `received`.
    const place = (it: Omit<Transfer, 'waits'> | null): string => {
      if (it?.target == null) return 'none';
      const received = it.received.clone();
      received.merge(seen);
      return `${received} to ${it.target}`;
    };
    const active = [...this.#active].map(([peer, it]) => `${peer} ${place(it)} ${it.waits}`);
    const latest = restarts ? this.#latest : null;
    return `${active.sort()} cut ${place(this.#interrupted)} latest ${place(latest)}`;
  }

  /** Forgets where all transfers stand, also for a restart, since some of what they brought is gone. */
  reset(): void {
    this.#active.clear();
    this.#interrupted = null;
    if (this.#latest === null) return;
    this.#latest = null;
    this.#save();
  }

  /**
   * Notes that the peer did not answer, or that its answer cannot be used. A transfer that waits stays with its peer:
   * others lack the write that it waits for, and so could not go on with it.
   */
  interrupt(peer: ReplicaId): void {
    const transfer = this.#active.get(peer);
    if (transfer?.waits === true) return;
    this.#active.delete(peer);
    if (transfer?.target != null && !this.#isLimited(peer))
      this.#interrupted = { received: transfer.received, target: transfer.target };
  }
}

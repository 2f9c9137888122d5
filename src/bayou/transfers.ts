import type { ReplicaId } from '../base/ids.js';
import type { Resume } from './messages.js';
import { nameWrite, type VersionVector, type WriteId } from './write.js';

/** Writes of this replica's log that the peer of a transfer claims and did not send, batch by batch. */
export type Unsent = readonly (readonly WriteId[])[];

/** Where a transfer stands after a reply. */
interface Progress {
  /** Every write up to here is held, or was replaced by one that is held or still to come under `target`. */
  readonly received: VersionVector;
  /** The `seen` of the last reply. */
  readonly target: VersionVector;
  /** The writes that leave the log when the transfer ends. */
  readonly unsent: Unsent;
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
  /** The transfer that moved last and had no `unsent`, which a restart loses. After one, the replica goes on with it. */
  #latest: Resume | null;
  readonly #isLimited: (peer: ReplicaId) => boolean;
  readonly #save: () => void;

  /**
   * `resume` is the transfer that was under way when the replica last ran; null if there was none. No peer goes on with
   * the transfer of a limited one, which brings only a part of what the peer holds. `save` stores `latest`.
   */
  constructor(resume: Resume | null, isLimited: (peer: ReplicaId) => boolean, save: () => void) {
    this.#save = save;
    this.#interrupted = afterRestart(resume);
    this.#latest = resume;
    this.#isLimited = isLimited;
  }

  get latest(): Resume | null {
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
      this.#active.set(peer, { received: seen, target: null, waits, unsent: [] });
      return null;
    }
    const received = from.received.clone();
    received.merge(seen);
    this.#active.set(peer, { received, target: from.target, waits, unsent: from.unsent });
    return { received, target: from.target };
  }

  /** Notes that a batch was taken. */
  advance(peer: ReplicaId, { received, target, unsent }: Progress): void {
    this.#active.set(peer, { received, target, waits: false, unsent });
    if (!this.#isLimited(peer) && unsent.length === 0) this.#latest = { received, target };
  }

  /** Does the same as `advance`, but the peer's next write cannot be taken yet. */
  wait(peer: ReplicaId, { received, target, unsent }: Progress): void {
    this.#active.set(peer, { received, target, waits: true, unsent });
  }

  /** The writes that leave the log when the transfer from the peer ends. */
  unsent(peer: ReplicaId): Unsent {
    return this.#active.get(peer)?.unsent ?? [];
  }

  /** True if a request went out to the peer, and no transfer was forgotten since. */
  isUnderWay(peer: ReplicaId): boolean {
    return this.#active.has(peer);
  }

  /** Forgets where the transfer from the peer stands. */
  forget(peer: ReplicaId): void {
    this.#active.delete(peer);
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
      return `${received} to ${it.target} without ${it.unsent.flat().map(nameWrite)}`;
    };
    const active = [...this.#active].map(([peer, it]) => `${peer} ${place(it)} ${it.waits}`);
    const latest = restarts ? afterRestart(this.#latest) : null;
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
      this.#interrupted = { received: transfer.received, target: transfer.target, unsent: transfer.unsent };
  }
}

/** Returns where a stored transfer stands after a restart. */
function afterRestart(resume: Resume | null): Progress | null {
  return resume && { ...resume, unsent: [] };
}

import type { Origin, ReplicaId } from '../../../base/ids.js';
import { beforeGaps } from '../log/gaps.js';
import type { Gap } from '../messages/gap.js';
import type { Resume } from '../messages/messages.js';
import type { VersionVector } from '../model/version-vector.js';
import { isAskedTooNarrowly } from '../restricted/trust.js';

/** The state of a transfer after a reply. */
export interface TransferProgress {
  /** Every write up to here is held, or was replaced by one that is held or still to come under `target`. */
  readonly received: VersionVector;
  /** The `target` of the last reply, or else its `seen`. */
  readonly target: VersionVector;
}

interface Transfer extends Omit<TransferProgress, 'target'> {
  /** Null before the first reply. */
  readonly target: VersionVector | null;
  /** Set once the peer has replied. Until then, the transfer may only be another attempt to reach it. */
  readonly isAnswered?: true;
  /** The gaps that it begins before, so that it fetches their writes. */
  readonly refilled?: readonly Gap[] | undefined;
}

const NO_GAPS: readonly Gap[] = [];

/** Tracks the progress of pulls. Any peer whose `seen` dominates a transfer's target can resume that transfer. */
export class Transfers {
  readonly #active = new Map<ReplicaId, Transfer>();
  /** The last interrupted transfer, which the next peer resumes. */
  #interrupted: TransferProgress | null;
  /** The transfer that advanced last, which resumes after a restart. */
  #latest: TransferProgress | null;
  readonly #isRestricted: (peer: ReplicaId) => boolean;
  readonly #save: () => void;
  readonly #onReset: () => void;

  /** `save` stores `latest`. Transfers from restricted peers are partial, so they are never resumed with another. */
  constructor(
    resume: TransferProgress | null,
    isRestricted: (peer: ReplicaId) => boolean,
    save: () => void,
    onReset: () => void,
  ) {
    this.#onReset = onReset;
    this.#save = save;
    this.#interrupted = resume;
    this.#latest = resume;
    this.#isRestricted = isRestricted;
  }

  get latest(): TransferProgress | null {
    return this.#latest;
  }

  /** The progress of each active or interrupted transfer. */
  get received(): readonly VersionVector[] {
    const active = [...this.#active.values()].map(({ received }) => received);
    return [...active, ...[this.#interrupted, this.#latest].flatMap((cut) => cut?.received ?? [])];
  }

  /** True while a peer is sending the batches of a transfer. */
  get isRunning(): boolean {
    return [...this.#active.values()].some(({ isAnswered }) => isAnswered);
  }

  /** The position from which the next request to `peer` resumes; null to start from `seen`. */
  resume(peer: ReplicaId, seen: VersionVector): Resume | null {
    const from: Transfer | null = this.#active.get(peer) ?? (this.#isRestricted(peer) ? null : this.#interrupted);
    if (from === null || from.target === null) {
      this.#active.set(peer, { received: seen, target: null, refilled: from?.refilled });
      return null;
    }
    const received = from.received.join(seen);
    this.#active.set(peer, { ...from, received });
    return { received, target: from.target };
  }

  /** Makes the next transfer from the peer begin before the gaps. If that is interrupted, the one after it does not. */
  refill(peer: ReplicaId, gaps: readonly Gap[], seen: VersionVector): void {
    this.#active.set(peer, { received: beforeGaps(seen, gaps), target: null, refilled: gaps });
  }

  /** The gaps that the transfer from the peer begins before. */
  refilledBy(peer: ReplicaId): readonly Gap[] {
    return this.#active.get(peer)?.refilled ?? NO_GAPS;
  }

  /** Records an applied batch. */
  advance(peer: ReplicaId, progress: TransferProgress): void {
    this.#active.set(peer, { ...progress, isAnswered: true, refilled: this.#active.get(peer)?.refilled });
    if (!this.#isRestricted(peer)) this.#latest = progress;
  }

  /** True if an active transfer will still deliver, or claim, writes of the origin. */
  isDelivering(origin: Origin, seen: VersionVector): boolean {
    return [...this.#active.values()].some(({ target }) => (target?.get(origin) ?? 0) > seen.get(origin));
  }

  /** True if a request was sent to the peer since the last `reset`. */
  isActive(peer: ReplicaId): boolean {
    return this.#active.has(peer);
  }

  /** Completes the transfer. `seen` must dominate its target. */
  finish(peer: ReplicaId, seen: VersionVector): void {
    this.#active.delete(peer);
    if (this.#interrupted !== null && seen.dominates(this.#interrupted.target)) this.#interrupted = null;
    if (this.#latest !== null && seen.dominates(this.#latest.target)) this.#latest = null;
  }

  /** See `Replica.fingerprint`. */
  fingerprint(seen: VersionVector, restarts: boolean): string {
    // Normalize as `resume` does: it adds `seen` to `received`, and ignores `received` without a target.
    const describe = (it: Transfer | null): string => {
      if (it?.target == null) return 'none';
      return `${it.received.join(seen)} to ${it.target}`;
    };
    const active = [...this.#active].map(([peer, it]) => `${peer} ${describe(it)}`);
    const latest = restarts ? this.#latest : null;
    return `${active.sort()} cut ${describe(this.#interrupted)} latest ${describe(latest)}`;
  }

  /** Discards all progress, also the stored one, because some received writes were removed. */
  reset(): void {
    this.#onReset();
    this.#active.clear();
    this.#interrupted = null;
    if (this.#latest === null) return;
    this.#latest = null;
    this.#save();
  }

  /** Discards the progress with one peer, whose trust has changed. A reply that is on its way is ignored. */
  forget(peer: ReplicaId): void {
    this.#active.delete(peer);
  }

  /** Records a failed pull. */
  interrupt(peer: ReplicaId): void {
    const transfer = this.#active.get(peer);
    this.#active.delete(peer);
    // The peer's restriction may have been lifted during the transfer.
    if (
      transfer?.target != null &&
      !this.#isRestricted(peer) &&
      !isAskedTooNarrowly(transfer.received, null, [transfer.target])
    )
      this.#interrupted = { received: transfer.received, target: transfer.target };
  }
}

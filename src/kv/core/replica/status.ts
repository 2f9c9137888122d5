import { type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import { TIME_MAX } from '../../../base/limits.js';
import type { Comparisons } from '../anti-entropy/comparison.js';
import type { FirstSync, FirstSyncStage } from '../anti-entropy/first-sync.js';
import type { IncomingSnapshot } from '../anti-entropy/incoming-snapshot.js';
import type { Readiness } from '../anti-entropy/readiness.js';
import type { Staging } from '../anti-entropy/staging.js';
import type { Transfers } from '../anti-entropy/transfers.js';
import { shownUnclaimedOf, unclaimedOf } from '../anti-entropy/unclaimed.js';
import type { Retention } from '../compaction/retention.js';
import type { Corrections } from '../editions/corrections.js';
import type { Gaps } from '../log/gaps.js';
import type { WriteLog } from '../log/write-log.js';
import type { Delivery } from '../membership/delivery.js';
import type { Membership } from '../membership/membership.js';
import type { Conflict } from '../messages/conflict.js';
import type { Gap } from '../messages/gap.js';
import type { Correction, Fork, Horizon } from '../messages/messages.js';
import type { SurveyState } from '../messages/survey.js';
import type { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';
import type { StagedTransfer, UnfinishedTransfer } from '../ports/state.js';
import type { RestrictedPeers } from '../restricted/restricted-peers.js';
import type { AcceptClock } from '../time/clock.js';
import type { DriftLimit } from '../time/drift-limit.js';
import { type UnsentCount, UnsentWrites } from './unsent-writes.js';

interface ReplicaStatusParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly clock: AcceptClock;
  readonly drift: DriftLimit;
  readonly members: Membership;
  readonly delivery: Delivery;
  readonly retention: Retention;
  readonly gaps: Gaps;
  readonly restricted: RestrictedPeers<Op>;
  readonly transfers: Transfers;
  readonly staging: Staging<Op, Value>;
  readonly firstSync: FirstSync;
  readonly readiness: Readiness<Op, Value>;
  readonly incoming: IncomingSnapshot<Op, Value>;
  readonly comparisons: Comparisons<Op, Value>;
  readonly corrections: Corrections<Op, Value>;
  /** About how many keys the storage has, with those of the archive. */
  readonly keyCount: () => number;
}

/** Describes a replica to its driver and to operators. Nothing here changes the replica. */
export class ReplicaStatus<Op, Value> {
  readonly #parts: ReplicaStatusParts<Op, Value>;
  readonly #unsent: UnsentWrites<Op, Value>;

  constructor(parts: ReplicaStatusParts<Op, Value>) {
    this.#parts = parts;
    this.#unsent = new UnsentWrites(parts);
  }

  /** The state from which it answers surveys; null while its claims have gaps. */
  get standpoint(): SurveyState | null {
    return this.#parts.incoming.isBehind ? null : this.#parts.members.standpoint;
  }

  get members(): readonly Origin[] {
    return this.#parts.members.view();
  }

  /** The accept time of its own last write; 0 if it has none. */
  get lastOwn(): number {
    return this.#parts.log.seen.get(this.#parts.self);
  }

  /** Counts its own writes that no peer is known to have. `held` are the vectors that its peers have shown in this run. */
  unsent(held: readonly VersionVector[]): UnsentCount {
    return this.#unsent.count(held);
  }

  /** The claimed writes in the log that the holder of `held` lacks. */
  countBeyond(held: VersionVector): number {
    const { seen, storage } = this.#parts.log;
    const lacking = [...(held.missing(seen)?.entries() ?? [])];
    return lacking.reduce((sum, [origin, upTo]) => sum + storage.count(origin, held.get(origin), upTo), 0);
  }

  get logSize(): number {
    return this.#parts.log.storage.size;
  }

  get counts(): Readonly<Record<'keys' | 'tombstones' | 'conflicts' | 'evicted', number>> {
    const { tombstones } = this.#parts.log.archive;
    const { size: conflicts, evicted } = this.#parts.log.ledger;
    return {
      keys: this.#parts.keyCount() - tombstones - conflicts - this.#parts.log.archive.records,
      tombstones,
      conflicts,
      evicted,
    };
  }

  /** No compacted write has a higher accept time; 0 if there are none. */
  get base(): number {
    return this.#parts.log.baseTime;
  }

  /** Every member is known to hold every write up to this accept time; 0 if unknown. */
  get stable(): number {
    return this.#parts.members.stable(this.#parts.clock.latest);
  }

  get horizon(): Horizon {
    return this.#parts.retention.horizon;
  }

  /** True if the trails that are kept for absent members have used up their budget. */
  get areTrailsFull(): boolean {
    return this.#parts.log.trails.isSpent;
  }

  /** The names of the missing merge procedures that operations in the log need. */
  get lacks(): readonly string[] {
    return this.#parts.log.lacking.names();
  }

  /** True if a write of the log is kept only to judge conflicts: its client has overwritten it. */
  isEvidence(write: Write<Op>): boolean {
    return this.#parts.log.isEvidence(write);
  }

  /** The conflicts that are retained outside the log. */
  get retainedConflicts(): readonly Conflict<Op>[] {
    return this.#parts.log.ledger.all;
  }

  /** True while a peer has sent a part of a transfer, and the pull has not ended since. */
  get isReceiving(): boolean {
    return this.#parts.transfers.isAnyRunning || this.#parts.staging.sender !== null;
  }

  /** Like `isReceiving`, for one peer. */
  isReceivingFrom(peer: ReplicaId): boolean {
    return this.#parts.transfers.isRunning(peer) || this.#parts.staging.sender === peer;
  }

  /** The snapshot transfers that are on disk, and not installed yet. */
  get staged(): readonly StagedTransfer[] {
    return this.#parts.staging.all;
  }

  /** The last of those that the peer has sent. */
  stagedFrom(peer: ReplicaId): StagedTransfer | undefined {
    return this.staged.findLast(({ from }) => replicaIdOf(from) === peer);
  }

  /** The peer that is sending a snapshot; null if none is. */
  get snapshotSender(): ReplicaId | null {
    return this.#parts.staging.sender;
  }

  /** The transfers through the log that have left hidden writes. */
  get unfinished(): readonly UnfinishedTransfer[] {
    return this.#parts.transfers.unfinished;
  }

  /** Set while a first sync restricts the replica. `from` is its sender; null if no peer has begun to send. */
  get firstSync(): { readonly stage: FirstSyncStage; readonly from: Origin | null } | undefined {
    const { stage, state } = this.#parts.firstSync;
    return stage === null ? undefined : { stage, from: state?.begun?.from ?? null };
  }

  /** See `FirstSync.awaitsMembers`. */
  get awaitsMembers(): boolean {
    return this.#parts.firstSync.awaitsMembers;
  }

  /** See `FirstSync.isOver`. */
  get isFirstSyncOver(): boolean {
    return this.#parts.firstSync.isOver;
  }

  /** About how many writes and snapshot entries the peer has delivered that are not shown yet. */
  hiddenFrom(peer: ReplicaId): number {
    const { storage, seen } = this.#parts.log;
    const isOfPeer = ({ from }: { readonly from: Origin }): boolean => replicaIdOf(from) === peer;
    let count = this.staged.filter(isOfPeer).reduce((sum, it) => sum + it.count, 0);
    for (const { received } of this.unfinished.filter(isOfPeer)) {
      for (const [origin, time] of seen.missing(received)?.entries() ?? [])
        count += storage.count(origin, seen.get(origin), time);
    }
    return count;
  }

  /** About how many writes of these origins are hidden in the log, because their transfer is unfinished. */
  hiddenOf(origins: readonly Origin[]): number {
    const { storage, seen } = this.#parts.log;
    return origins.reduce((sum, origin) => sum + storage.count(origin, seen.get(origin), TIME_MAX), 0);
  }

  /** The same for all origins. */
  get hidden(): number {
    return this.hiddenOf([...this.#parts.log.storage.origins()]);
  }

  /** True while the replica lacks much of the store. */
  get isCatchingUp(): boolean {
    return !this.#parts.readiness.serves('copies');
  }

  /** False while clients should prefer another replica for that reason. */
  get takesTraffic(): boolean {
    return this.#parts.readiness.serves('traffic');
  }

  /** True if the store may show writes that came in pages, and are not claimed yet. */
  get isJoining(): boolean {
    return this.#parts.incoming.awaited !== null;
  }

  /** True while its claims have gaps, so that it meets no session's needs. */
  get isBehind(): boolean {
    return this.#parts.incoming.isBehind;
  }

  /** True until `install` has merged the last record of a staged snapshot. */
  get isInstalling(): boolean {
    return this.#parts.staging.installing !== undefined;
  }

  /** The replica whose snapshot is merged in part, and not claimed yet; null if there is none. */
  get awaitedSource(): Origin | null {
    return this.#parts.incoming.awaited?.from ?? null;
  }

  /** The writes that unfinished transfers have delivered. */
  get received(): readonly VersionVector[] {
    return this.unfinished.map(({ received }) => received);
  }

  /** See `Status.unclaimed`. */
  get unclaimed(): VersionVector | null {
    return unclaimedOf(this.#parts.log, this.#parts.incoming);
  }

  /** True if reads show some of those writes. */
  get showsUnclaimed(): boolean {
    return shownUnclaimedOf(this.#parts.log, this.#parts.incoming) !== null;
  }

  /** True while the replica locates a difference from the peer, so that the next pull is due immediately. */
  isComparing(peer: ReplicaId): boolean {
    return this.#parts.comparisons.isLocating(peer);
  }

  /** The ranges of keys that were found equal to a peer's, and the keys that were repaired, since the start. */
  get comparisons(): { readonly equal: number; readonly repaired: number } {
    return this.#parts.comparisons.counts;
  }

  /** The claims that may lack writes, because their transfer was never completed. */
  get gaps(): readonly Gap[] {
    return this.#parts.gaps.all;
  }

  /** The ranges of the writes that are shown without a claim, because the sender of their snapshot was lost. */
  get abandoned(): readonly Gap[] {
    return this.#parts.log.abandoned.ranges;
  }

  /** The branches that were renamed, because their origin's disk went back. */
  get forks(): readonly Fork[] {
    return this.#parts.log.timelines.forks;
  }

  get corrections(): readonly Correction[] {
    return this.#parts.corrections.all;
  }

  /** How far the stamps of a peer may be ahead of the time of day, in milliseconds; null if there is no limit. */
  driftLimitMs(peer: ReplicaId): number | null {
    return this.#parts.drift.msFor(this.#parts.restricted.restrictionsOf(peer) === null);
  }
}

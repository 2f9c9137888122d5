import type { Origin } from '../../../base/ids.js';
import type { Transfers } from '../anti-entropy/transfers.js';
import type { Retention } from '../compaction/retention.js';
import type { Corrections } from '../editions/corrections.js';
import type { ForkResolver } from '../forks/forks.js';
import { freshOrigin, moveWrites } from '../forks/moves.js';
import type { WriteLog } from '../log/write-log.js';
import type { Delivery } from '../membership/delivery.js';
import type { Membership } from '../membership/membership.js';
import type { PullBatch, PullRequest } from '../messages/messages.js';
import { bypassing, isSameStart, runAt } from '../model/starts.js';
import type { VersionVector } from '../model/version-vector.js';
import type { Undeliverable } from '../restricted/undeliverable.js';
import type { AcceptClock } from '../time/clock.js';
import type { DriftLimit } from '../time/drift-limit.js';
import type { Acceptor } from './acceptor.js';

interface IncarnationParts<Op, Value> {
  readonly self: Origin;
  /** Differs between this run and every other, also of a copy. */
  readonly runName: string;
  readonly log: WriteLog<Op, Value>;
  readonly clock: AcceptClock;
  readonly drift: DriftLimit;
  readonly members: Membership;
  readonly delivery: Delivery;
  readonly retention: Retention;
  readonly transfers: Transfers;
  /** Discards the progress of all transfers, also the staged ones. */
  readonly resetPulls: () => void;
  readonly forks: ForkResolver<Op, Value>;
  readonly corrections: Corrections<Op, Value>;
  readonly acceptor: Pick<Acceptor<Op, Value>, 'isInRun' | 'movedTo'>;
  readonly undeliverable: Undeliverable<Op, Value>;
  readonly save: () => void;
}

/**
 * Decides when a replica must stop issuing stamps under its origin, and which of its writes then take another. That happens
 * when it is retired or superseded, and when its disk has gone back (docs/internals/protocol/forks.md).
 */
export class Incarnation<Op, Value> {
  readonly #parts: IncarnationParts<Op, Value>;
  /** The accept time after which this replica's stamps may also have been issued by a copy with the same start. */
  #conflatedAfter: number | null = null;

  constructor(parts: IncarnationParts<Op, Value>) {
    this.#parts = parts;
  }

  /** The reason why the replica is fenced: it runs on copied or rolled-back data. Null if it is not. */
  get copied(): string | null {
    return this.#parts.forks.fenced;
  }

  /** Stops issuing stamps, because another replica or a hub has writes of this origin that the local log lacks. */
  fence(why: string): void {
    this.#parts.forks.fenced ??= why;
  }

  /** The latest incarnation of its id that the replica knows of; null if that is this one. */
  get successor(): Origin | null {
    return this.#parts.members.successorOf(this.#parts.self);
  }

  /** Records a later incarnation of this replica in a peer's `vector`. This replica must then supersede it. */
  noteSuccessor(vector: VersionVector): void {
    const successor = this.#parts.members.successorIn(vector);
    if (successor !== null) this.#parts.log.addMember(successor);
  }

  /** True if the replica has left, and so must be opened under a new incarnation. */
  get hasLeft(): boolean {
    return this.#parts.members.isRetired(this.#parts.self);
  }

  /** True from the moment at which its writes take another origin, until the replica is reopened. */
  get isMoving(): boolean {
    return this.#parts.acceptor.movedTo !== null;
  }

  /** Takes a trusted peer's batch that has stamps of this origin which this replica never issued. Its disk went back. */
  lostStampsIn(batch: PullBatch<Op>, why: string): void {
    this.#conflatedAfter ??= this.#conflatedBy(batch);
    this.fence(why);
  }

  /**
   * Returns the accept time after which this replica's own stamps must move to a new origin, because the starts cannot
   * tell its branch from the peer's. Null if they can: the fork is then found, and every holder renames the branch.
   */
  #conflatedBy({ starts, standing }: PullBatch<Op>): number | null {
    const { self, log, delivery, acceptor } = this.#parts;
    const lastOwn = log.seen.get(self);
    const ownRun = runAt(log.timelines.startsOf(self), lastOwn);
    const theirs = starts?.find(({ origin }) => origin === self)?.starts ?? [];
    const theirRun = runAt(theirs, lastOwn + 1);
    /** The last stamp from before this process began to write. */
    const begun = acceptor.isInRun ? (ownRun?.after ?? 0) : lastOwn;
    // The peer runs an edition without starts. Writes that it may have compacted stay, since they would count twice under a
    // new origin. Those of the present run move in any case, unless they are known to be delivered.
    const compactedThere = standing.base;
    if (theirs.length === 0) return Math.max(delivery.upTo, Math.min(begun, compactedThere));
    // A virtual machine resumed from a snapshot. A step of its wall clock would have begun a new run (acceptor.ts), but there
    // was none. So it continues the very run that the peer has further writes of.
    const isSameRun =
      theirRun !== undefined && isSameStart(ownRun, theirRun) && bypassing(theirs, lastOwn + 1) === undefined;
    return isSameRun && acceptor.isInRun ? Math.max(delivery.upTo, begun) : null;
  }

  /**
   * Takes a trusted peer's request that names stamps of this origin which this replica never issued. The replica usually
   * waits for its own pull from that peer, whose starts say which writes must move. It believes the request only if no
   * such pull would show the loss, since the two would refuse each other for ever.
   *
   * Returns `implausible`, and does nothing, if the request is the only evidence but its stamps are beyond this replica's clock.
   */
  lostStampsNamedBy(request: PullRequest, why: string, now: number): 'awaited' | 'fenced' | 'implausible' {
    const { self, log, clock, drift } = this.#parts;
    const lost = this.#lostOnlyIn(request);
    if (lost <= log.seen.get(self)) return 'awaited';
    const mayHaveIssued = clock.kind === 'hybrid' ? drift.limit(true, now) : clock.reading(now);
    if (lost > mayHaveIssued) return 'implausible';
    this.fence(why);
    return 'fenced';
  }

  /** The last stamp of this origin that the request names, and that no pull from the requester would show; else 0. */
  #lostOnlyIn({ from, seen, resume }: PullRequest): number {
    const { self, log } = this.#parts;
    // The requester has the stamps only in an unfinished transfer, so they are in none of its batches.
    if (seen.get(self) <= log.seen.get(self)) return resume?.target.get(self) ?? 0;
    // The requester's disk went back too, so it refuses this replica's pull in turn.
    const isRequesterReverted = log.seen.get(from) > seen.get(from);
    return isRequesterReverted ? seen.get(self) : 0;
  }

  /** Ends this incarnation. The next step is to open the storage under a new one. */
  leave(now: number): void {
    const { self, log, members, retention, transfers, acceptor, runName, save } = this.#parts;
    const salt = `${runName} ${now}`;
    if (!this.isMoving) {
      this.#renameIfCorrected(now);
      const after = this.#movedAfter();
      if (after !== null) {
        acceptor.movedTo = moveWrites(log, self, after, salt);
        // Staged batches may have the moved writes under their former stamps.
        this.#parts.resetPulls();
        members.retire(acceptor.movedTo);
        retention.arrived(log.first(acceptor.movedTo, 0)?.acceptTime ?? after);
      }
    }
    // Clients keep writing until the replica is reopened, and a peer may hold any later stamp of a fenced origin.
    if (!this.isMoving && this.copied !== null) acceptor.movedTo = freshOrigin(self, salt);
    members.leave();
    transfers.reset();
    save();
  }

  /**
   * This replica once corrected its fast clock, and took a new incarnation. Its disk then went back to before that, and it
   * has written again under the old origin. The correction drops every later stamp of that origin, and would drop these
   * writes when it arrives. So their run is renamed as a branch first.
   */
  #renameIfCorrected(now: number): void {
    const { self, log, clock, forks, corrections, acceptor } = this.#parts;
    if (!acceptor.isInRun || this.successor === null || this.#conflatedAfter !== null) return;
    const run = log.timelines.startsOf(self).at(-1);
    if (run !== undefined && corrections.isWrong(clock.latest, now)) forks.resolve({ origin: self, ...run });
  }

  /** The accept time after which this origin's writes must move to another; null if none must. */
  #movedAfter(): number | null {
    const { self, log, undeliverable } = this.#parts;
    if (this.#conflatedAfter === null) return undeliverable.drop();
    return Math.max(this.#conflatedAfter, log.baseVector.get(self));
  }
}

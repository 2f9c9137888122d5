import { isQuarantineId, type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import { nameOf } from '../keys/outcomes.js';
import { stampsOf } from '../keys/summary.js';
import type { WriteLog } from '../log/write-log.js';
import type { Membership } from '../membership/membership.js';
import type { PullBatch, SnapshotPage } from '../messages/messages.js';
import type { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';
import type { AwaitedSnapshot, CompactionState } from '../ports/state.js';
import type { AcceptClock } from '../time/clock.js';
import { dropForgotten, withoutForgotten } from './forgotten-deletes.js';
import { dropCompacted } from './snapshot-claim.js';
import { joinPage } from './snapshot-merge.js';

interface IncomingSnapshotParts<Op, Value> {
  readonly log: WriteLog<Op, Value>;
  readonly clock: AcceptClock;
  readonly members: Membership;
  /** Called when a snapshot was merged in full, with the vector of all such snapshots. */
  readonly onMerged: (merged: VersionVector) => void;
  readonly save: () => void;
}

/** The place of a page in its staged transfer. */
export interface PagePlace {
  /** As in `StagedBatch`. */
  readonly completes: VersionVector | undefined;
  /** Set if the transfer was abandoned. It covers the writes of the batches that have arrived whole. */
  readonly whole: VersionVector | undefined;
}

/**
 * Merges the pages of a staged snapshot into the bases. They have the writes that a peer has compacted and this replica
 * lacks. Those are claimed only after the last page and the log that follows it.
 */
export class IncomingSnapshot<Op, Value> {
  readonly #parts: IncomingSnapshotParts<Op, Value>;
  /**
   * Set from the first page until the writes in the pages are claimed. That outlasts an installation only if it was
   * stopped by a correction, or if release 0.6.0 or earlier has merged the pages as they arrived.
   */
  awaited: AwaitedSnapshot | null;
  /** Covers the writes of the snapshots that were merged in full; null once all of them are claimed. */
  merged: VersionVector | null;
  /** Covers the pages that the sources of snapshots had merged and not claimed; null once they are claimed. It is not stored. */
  #relayed: VersionVector | null = null;

  constructor(parts: IncomingSnapshotParts<Op, Value>, stored: CompactionState) {
    this.#parts = parts;
    this.awaited = stored.awaited;
    this.merged = stored.snapshot;
  }

  /**
   * The vectors with which the unclaimed bases were compacted. B may get a page from A, lose A, and pass that page on in its
   * own snapshot. This replica then awaits nothing more from B, and only A's vector shows which writes the page has not met.
   * Likewise, A's whole snapshot may stay unclaimed after a complete pull from B has ended the wait.
   */
  get paged(): readonly VersionVector[] {
    return [this.awaited?.vector ?? null, this.#relayed, this.merged].filter((vector) => vector !== null);
  }

  /** True while the claims have gaps: the pages have shown forgotten deletes, and the log after them is not here yet. */
  get isBehind(): boolean {
    return this.awaited?.isBehind === true;
  }

  mergePage({ from, seen: theirs }: PullBatch<Op>, page: SnapshotPage<Op>, { completes, whole }: PagePlace): void {
    const { log, onMerged } = this.#parts;
    const ours = log.seen.join(this.merged);
    const wanted = withoutForgotten(log, page).entries;
    const isBehind = dropForgotten(log, page, ours) || this.isBehind;
    const entries = whole === undefined ? wanted : this.#withoutTorn(wanted, whole);
    joinPage(log, { ...page, entries }, { ours, theirs });
    this.awaited = { from, vector: page.vector.join(this.awaited?.vector), isBehind };
    this.#relayed = page.merged?.join(this.#relayed) ?? this.#relayed;
    if (completes === undefined) return;
    this.merged = completes.join(this.merged);
    onMerged(this.merged);
  }

  /**
   * Pages come in key order, so the other parts of a batch may be in pages that never arrived (invariant 10). Such a part
   * is listed as a conflict, since it may be the last copy. So is the delete of a key that is present here: a tombstone
   * does not say whether it was a part.
   */
  #withoutTorn(entries: readonly Write<Op>[], whole: VersionVector): readonly Write<Op>[] {
    const { log } = this.#parts;
    const { ledger, rules } = log;
    return entries.filter((entry) => {
      const { key, operation, part } = entry;
      const isDelete = rules.machine.isDelete(operation);
      if ((part !== true && !isDelete) || stampsOf(entry).every((stamp) => whole.includes(stamp))) return true;
      const rest = { rule: 'inapplicable', winner: null, concurrent: 'unknown' } as const;
      // Only a put or delete is known to have its effect once it arrives after all.
      const isSetAside = rules.machine.isBlind(operation) && rules.machine.outdatedOf(operation) === null;
      if (!isDelete || log.readClaimed(key) !== null)
        ledger.add({ key, lost: nameOf(entry), operation, ...rest }, { isSetAside });
      return false;
    });
  }

  /** Claims the writes up to `target`. Those that came in a snapshot count as compacted. True if any is new. */
  claim(target: VersionVector): boolean {
    const { log, save } = this.#parts;
    const { merged } = this;
    if (merged === null) return log.claim(target);
    const claims = log.seen.join(target);
    const claimed = merged.meet(claims);
    // A target is a milestone of its sender, and has the replacements of all that the pages omit.
    const isComplete = this.awaited !== null ? claims.dominates(this.awaited.vector) : this.#hasAllShown(target);
    if (!log.baseVector.dominates(claimed)) dropCompacted(log, claimed, claims, isComplete);
    if (claimed.dominates(merged)) this.merged = null;
    const fresh = log.claim(target);
    save();
    return fresh;
  }

  #hasAllShown(target: VersionVector): boolean {
    const { awaited } = this.#parts.log.timelines;
    return awaited === null || target.dominates(awaited);
  }

  /** Called after the claims of a target of `peer`, and after its report if the pull is complete. */
  pullEnded(peer: Origin): void {
    if (this.awaited !== null && this.#isOver(this.awaited, peer)) this.endWait();
    if (this.#relayed !== null && this.#parts.log.seen.dominates(this.#relayed)) this.#relayed = null;
  }

  /** True if no more of a snapshot's writes can be expected, now that a transfer from `peer` is complete. */
  #isOver({ from, vector }: AwaitedSnapshot, peer: Origin): boolean {
    const { log, members, clock } = this.#parts;
    const missing = [...vector.entries()].filter(([origin, time]) => !log.seen.covers(origin, time));
    // The source has nothing more to send, or has ended.
    if (missing.length === 0 || from === peer || members.hasEnded(from)) return true;
    // The vector also covers earlier transfers. Their source may be lost, and the last one never pulled from again.
    const stable = members.stable(clock.latest);
    // All members attest a later time without these writes, so a disk went back. The writes may have been renamed since.
    const isReverted = (origin: Origin, time: number): boolean =>
      time <= stable && (members.isMember(origin) || isQuarantineId(replicaIdOf(origin)));
    return stable > 0 && missing.every(([origin, time]) => members.hasEnded(origin) || isReverted(origin, time));
  }

  /** Stops waiting for the snapshot of a replica that was retired. */
  retired(id: ReplicaId): void {
    if (this.awaited !== null && replicaIdOf(this.awaited.from) === id) this.endWait();
  }

  /** Ends the wait for a snapshot. Its pages stay visible, even if their writes are not claimed. */
  endWait(): void {
    const { log } = this.#parts;
    if (this.awaited === null) return;
    const { vector } = this.awaited;
    this.awaited = null;
    log.abandoned.add(vector);
    // A whole snapshot is claimed later, and watches report it then.
    if (!log.seen.join(this.merged).dominates(vector)) log.silent.observer?.(null);
  }

  /** The vectors of the unclaimed pages, for the caller to rename. They are copied first: the stored state may share them. */
  ownVectors(): readonly VersionVector[] {
    this.#relayed = null;
    this.merged &&= this.merged.clone();
    this.awaited &&= { ...this.awaited, vector: this.awaited.vector.clone() };
    return [this.merged, this.awaited?.vector ?? null].filter((vector) => vector !== null);
  }

  /** See `Replica.fingerprint`. */
  fingerprint(): string {
    const { from, isBehind, vector } = this.awaited ?? {};
    return `${from} ${isBehind} ${vector} ${this.merged} ${this.#relayed}`;
  }
}

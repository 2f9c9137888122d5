import { isQuarantineId, type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import { assert } from '../../../base/outcome.js';
import type { Gaps } from '../log/gaps.js';
import type { WriteLog } from '../log/write-log.js';
import type { Membership } from '../membership/membership.js';
import {
  ASK_AGAIN,
  type Integrated,
  NOTHING_MORE,
  type PullBatch,
  type SnapshotCursor,
  type SnapshotPage,
} from '../messages/messages.js';
import type { VersionVector } from '../model/version-vector.js';
import type { AwaitedSnapshot, CompactionState, SnapshotProgress, StagedSnapshot } from '../ports/state.js';
import { holdsOnlyOwn, type RestrictedPeers } from '../restricted/restricted-peers.js';
import type { AcceptClock } from '../time/clock.js';
import { dropForgotten, withoutForgotten } from './forgotten-deletes.js';
import { dropCompacted } from './snapshot-claim.js';
import { joinPage } from './snapshot-merge.js';
import { Staging } from './staging.js';
import type { Transfers } from './transfers.js';

interface IncomingSnapshotParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly clock: AcceptClock;
  readonly members: Membership;
  readonly gaps: Gaps;
  readonly restricted: RestrictedPeers<Op>;
  readonly transfers: Transfers;
  /** Called when a snapshot was merged in full, with the vector of all such snapshots. */
  readonly onMerged: (merged: VersionVector) => void;
  readonly save: () => void;
}

/**
 * Receives a peer's snapshot, which has the writes that the peer has compacted and this replica lacks. Each page is merged
 * into the bases as it arrives. The writes are claimed only after the last page and the log that follows it.
 */
export class IncomingSnapshot<Op, Value> {
  readonly #parts: IncomingSnapshotParts<Op, Value>;
  /** The position in a peer's snapshot; null unless a snapshot transfer is in progress. */
  pages: SnapshotProgress | null;
  /** The peer that sends the snapshot; null if there is none, or the transfer was interrupted. */
  #sender: ReplicaId | null = null;
  /** Set from the first page until the writes in the pages are claimed. */
  awaited: AwaitedSnapshot | null;
  /** Covers the writes of the snapshots that were merged in full; null once all of them are claimed. */
  merged: VersionVector | null;
  /** Covers the pages that the sources of snapshots had merged and not claimed; null once they are claimed. It is not stored. */
  #relayed: VersionVector | null = null;
  readonly staging: Staging<Op, Value>;

  constructor(parts: IncomingSnapshotParts<Op, Value>, stored: CompactionState | undefined) {
    this.#parts = parts;
    this.pages = stored?.pages ?? null;
    this.awaited = stored?.awaited ?? null;
    this.merged = stored?.snapshot ?? null;
    this.staging = new Staging(parts.log, stored?.staged);
  }

  get cursor(): SnapshotCursor | null {
    return this.pages && { time: this.pages.time, after: this.pages.after };
  }

  /**
   * The vectors with which the unclaimed bases were compacted. B may get a page from A, lose A, and pass that page on in its
   * own snapshot. This replica then awaits nothing more from B, and only A's vector shows which writes the page has not met.
   * Likewise, A's whole snapshot may stay unclaimed after a complete pull from B has ended the wait.
   */
  get paged(): readonly VersionVector[] {
    return [this.awaited?.vector ?? null, this.#relayed, this.merged].filter((vector) => vector !== null);
  }

  /** The position from which the peer may continue a snapshot. Only a part of a restricted peer's pages is taken. */
  cursorFor(peer: ReplicaId): SnapshotCursor | null {
    const { restricted } = this.#parts;
    if (this.pages === null) return null;
    const source = this.awaited && replicaIdOf(this.awaited.from);
    const isEitherRestricted = restricted.has(peer) || (source !== null && restricted.has(source));
    return source === peer || !isEitherRestricted ? this.cursor : null;
  }

  /** True while a peer is sending pages. */
  get isJoining(): boolean {
    return this.#sender !== null;
  }

  /** True while the replica cannot serve sessions: it is new, or has missed forgotten deletes and awaits the log. */
  get isBehind(): boolean {
    return this.awaited?.isBehind === true;
  }

  /** True if snapshots of interrupted transfers are left, which compaction must claim or set aside. */
  get hasLeftovers(): boolean {
    return this.merged !== null || this.staging.snapshots.length > 0;
  }

  /** Merges a page of a batch. `base` covers the writes that the request did not ask for. */
  mergePage(peer: ReplicaId, batch: PullBatch<Op>, page: SnapshotPage<Op>, base: VersionVector): Integrated {
    const { self, log, transfers, restricted, gaps, onMerged, save } = this.#parts;
    const { from, seen: target } = batch;
    if (this.#waitsForOther(peer)) return NOTHING_MORE;
    // Another transfer delivered these writes after the page was requested. An acceptance that fetches everything also
    // wants the bases beyond the page's vector.
    const held = restricted.heldBefore(peer, gaps.all, transfers.refilledBy(peer));
    if (held.dominates(page.vector) && !holdsOnlyOwn(held, self)) return ASK_AGAIN;
    const earlier = page.after === null || this.cursorFor(peer) === null ? null : this.pages;
    if (page.after !== null) {
      if (earlier?.after !== page.after) return ASK_AGAIN;
      // The first pages came from A, which omitted a write that a later one had pruned. This peer lacks that later write,
      // so this replica would claim the omitted one and have neither (invariant 1). The snapshot begins again.
      if (!target.dominates(earlier.target)) {
        this.pages = null;
        return ASK_AGAIN;
      }
    }
    const wanted = withoutForgotten(log, page);
    const isBehind = dropForgotten(log, page) || this.isNew || this.isBehind;
    // The peer may have compacted more since the first page, which does not reflect that.
    const vector = (earlier ?? page).vector.meet(page.vector);
    const entries = this.staging.stage(wanted, from, target, vector);
    const ours = this.merged?.join(log.seen) ?? log.seen;
    joinPage(log, { ...page, entries }, { ours, theirs: target, partial: this.staging.partialOfOthers(from) });
    if (target.has(from)) log.addMember(from);
    this.awaited = { from, vector: page.vector.join(this.awaited?.vector), isBehind };
    this.#relayed = page.merged?.join(this.#relayed) ?? this.#relayed;
    if (page.upTo !== null) {
      this.pages = { time: page.time, after: page.upTo, vector, target };
      this.#sender = peer;
    } else {
      this.#endPages();
      this.merged = vector.join(this.merged);
      this.staging.install();
      onMerged(this.merged);
      transfers.advance(peer, { received: base.join(vector), target });
    }
    save();
    return ASK_AGAIN;
  }

  /** Only one snapshot transfer runs at a time, but a restricted peer cannot hold up that of a trusted one. */
  #waitsForOther(peer: ReplicaId): boolean {
    const { restricted } = this.#parts;
    if (this.#sender === null || this.#sender === peer) return false;
    return restricted.restrictionsOf(peer) !== null || restricted.restrictionsOf(this.#sender) === null;
  }

  /** Claims the writes up to `target`. Those that came in a snapshot count as compacted. True if any is new. */
  claim(target: VersionVector): boolean {
    const { log, save } = this.#parts;
    const { merged } = this;
    assert(!this.staging.isInstalling, 'invariant 10: a snapshot is claimed only once all its entries are merged');
    if (merged === null) return log.claim(target);
    const claims = log.seen.join(target);
    const claimed = merged.meet(claims);
    const isComplete = log.timelines.awaited === null || target.dominates(log.timelines.awaited);
    if (!log.baseVector.dominates(claimed)) dropCompacted(log, claimed, claims, isComplete);
    if (claimed.dominates(merged)) this.merged = null;
    const fresh = log.claim(target);
    save();
    return fresh;
  }

  /**
   * Called before the claims of a complete pull. A new replica that got some pages from A, lost A, and has now synced with
   * B, serves sessions from then on. It would otherwise refuse them for as long as A is away.
   */
  synced(): void {
    if (this.isBehind && !this.isJoining && this.isNew) this.awaited &&= { ...this.awaited, isBehind: false };
  }

  /** Called after the claims and the report of a complete pull from `peer`. */
  pullEnded(peer: Origin): void {
    if (this.pages !== null && this.#parts.log.seen.dominates(this.pages.vector)) this.#endPages();
    if (this.awaited !== null && this.#isOver(this.awaited, peer)) this.#endWait(this.awaited);
    if (this.#relayed !== null && this.#parts.log.seen.dominates(this.#relayed)) this.#relayed = null;
  }

  /** True if no more of a snapshot's writes can be expected, now that a transfer from `peer` is complete. */
  #isOver({ from, vector }: AwaitedSnapshot, peer: Origin): boolean {
    const { log, members, clock } = this.#parts;
    const missing = [...vector.entries()].filter(([origin, time]) => !log.seen.covers(origin, time));
    if (missing.length === 0) return true;
    if (this.isJoining) return false;
    // The source has nothing more to send, or has ended.
    if (from === peer || members.hasEnded(from)) return true;
    // The vector also covers earlier transfers. Their source may be lost, and the last one never pulled from again.
    const stable = members.stable(clock.latest);
    // All members attest a later time without these writes, so a disk went back. The writes may have been renamed since.
    const isReverted = (origin: Origin, time: number): boolean =>
      time <= stable && (members.isMember(origin) || isQuarantineId(replicaIdOf(origin)));
    return stable > 0 && missing.every(([origin, time]) => members.hasEnded(origin) || isReverted(origin, time));
  }

  /** Installs staged entries, or ends staged snapshots that no peer will complete. True if more remain. */
  tidy(): boolean {
    const { members, clock, save } = this.#parts;
    if (this.staging.snapshots.length === 0) return false;
    const isInstalling = this.staging.isInstalling && this.staging.install();
    const current = this.staging.snapshots.at(-1);
    const isGone = ({ from }: StagedSnapshot): boolean =>
      !this.isJoining && members.hasEnded(from) && members.stable(clock.latest) > 0;
    // A peer with the same snapshot must not continue a transfer whose earlier pages are gone.
    if (this.staging.abandon(isGone) && this.staging.snapshots.at(-1) !== current) this.#endPages();
    save();
    return isInstalling;
  }

  /** Records that the peer has stopped sending pages. Any peer with the same snapshot may continue. */
  interrupted(peer: ReplicaId): void {
    if (this.#sender === peer) this.#sender = null;
  }

  /** Discards the position in the snapshot of a peer whose trust has changed. Its pages so far were not taken whole. */
  forget(peer: ReplicaId): void {
    if (this.awaited !== null && replicaIdOf(this.awaited.from) === peer) this.#endPages();
  }

  /** Stops waiting for the snapshot of a replica that was retired. */
  retired(id: ReplicaId): void {
    if (this.awaited !== null && replicaIdOf(this.awaited.from) === id) this.#endWait(this.awaited);
  }

  /** Ends the wait for a snapshot. Its pages stay visible, even if their writes are not claimed. */
  #endWait({ vector }: AwaitedSnapshot): void {
    const { log } = this.#parts;
    this.awaited = null;
    log.abandoned.add(vector);
    // A whole snapshot is claimed later, and watches report it then.
    if (!log.seen.join(this.merged).dominates(vector)) log.silent.observer?.(null);
  }

  /** Discards the progress of all transfers, because the stamps in their pages have changed. */
  reset(): void {
    this.#endPages();
    this.#relayed = null;
    this.staging.reset();
    this.#parts.transfers.reset();
  }

  /** The vectors of the unclaimed pages, for the caller to change. They are copied first: the stored state may share them. */
  ownVectors(): readonly VersionVector[] {
    this.merged &&= this.merged.clone();
    this.awaited &&= { ...this.awaited, vector: this.awaited.vector.clone() };
    return [this.merged, this.awaited?.vector ?? null].filter((vector) => vector !== null);
  }

  /** See `Replica.fingerprint`. */
  fingerprint(): string {
    const { time, after, vector, target } = this.pages ?? {};
    const { from, isBehind, vector: awaited } = this.awaited ?? {};
    const vectors = `${awaited} ${this.merged} ${this.#relayed}`;
    return `${time} ${after} ${vector} ${target} from ${this.#sender} ${from} ${isBehind} ${vectors}`;
  }

  #endPages(): void {
    this.pages = null;
    this.#sender = null;
  }

  /** True if the replica claims no write of another origin. */
  get isNew(): boolean {
    const { log, self } = this.#parts;
    return [...log.seen.entries()].every(([origin, time]) => time === 0 || origin === self);
  }
}

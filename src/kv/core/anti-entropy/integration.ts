import { isQuarantineId, type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import { ARCHIVE_KEYS, TIME_MAX } from '../../../base/limits.js';
import { assert, type Refused, refused } from '../../../base/outcome.js';
import { INHERITED_HORIZON } from '../compaction/retention.js';
import { isIncluded, isOneWrite } from '../compaction/summary.js';
import { ForkResolver } from '../membership/forks.js';
import { branchOf } from '../membership/lineage.js';
import {
  ASK_AGAIN,
  type DeferredPull,
  type Fork,
  type Integrated,
  type PullBatch,
  type PullRequest,
  type Renewal,
  type SnapshotCursor,
  type SnapshotPage,
} from '../messages/messages.js';
import type { CoreParts } from '../parts.js';
import type { AwaitedSnapshot, CompactionState, SnapshotProgress, StagedSnapshot } from '../ports.js';
import { ownPartOf } from '../restricted/own-part.js';
import { admitted, isAskedTooNarrowly, partOf, type ReplicaRestrictions } from '../restricted/trust.js';
import { VersionVector } from '../version-vector.js';
import type { Write } from '../write.js';
import { beforeGaps, isWithheld, withheldGap } from './gaps.js';
import { dropCompacted, dropForgotten, joinPage } from './snapshot-transfer.js';
import { Staging } from './staging.js';
import { checkBatch } from './validation.js';

const NOTHING_MORE: Integrated = { kind: 'integrated', more: false, fresh: false };

/** The requester's side of a pull: validates and applies the batches that peers send. */
export class Integration<Op, Value> {
  readonly #parts: CoreParts<Op, Value>;
  /** The position in a peer's snapshot; null unless a snapshot transfer is in progress. */
  pages: SnapshotProgress | null;
  /** The peer that sends the snapshot; null if there is none, or the transfer was interrupted. */
  #pagesPeer: ReplicaId | null = null;
  /** Set from the first page until the writes in the pages are claimed. */
  awaited: AwaitedSnapshot | null;
  /** Covers the writes of the snapshots that were merged in full; null once all of them are claimed. */
  snapshot: VersionVector | null;
  /** True if an accepted pull has brought writes for a gap that compaction has passed, so that they cannot be inserted. */
  #isRefillShort = false;
  readonly staging: Staging<Op, Value>;
  readonly forks: ForkResolver<Op, Value>;

  constructor(parts: CoreParts<Op, Value>, stored: CompactionState | undefined) {
    this.#parts = parts;
    this.pages = stored?.pages ?? null;
    this.awaited = stored?.awaited ?? null;
    this.snapshot = stored?.snapshot ?? null;
    this.staging = new Staging(parts.log, stored?.staged);
    this.forks = new ForkResolver(parts, {
      // The stored state may share these vectors.
      vectors: () => {
        this.snapshot &&= this.snapshot.clone();
        this.awaited &&= { ...this.awaited, vector: this.awaited.vector.clone() };
        return [this.snapshot ?? [], this.awaited?.vector ?? []].flat();
      },
      reset: () => this.#resetTransfers(),
    });
  }

  #resetTransfers(): void {
    this.pages = null;
    this.#pagesPeer = null;
    this.staging.reset();
    this.#parts.transfers.reset();
  }

  /** True if snapshots of interrupted transfers are left, which compaction must claim or set aside. */
  get hasLeftovers(): boolean {
    return this.snapshot !== null || this.staging.snapshots.length > 0;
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
    if (this.staging.abandon(isGone) && this.staging.snapshots.at(-1) !== current) {
      this.pages = null;
      this.#pagesPeer = null;
    }
    save();
    return isInstalling;
  }

  get store(): SnapshotCursor | null {
    return this.pages && { time: this.pages.time, after: this.pages.after };
  }

  /** Discards the progress with a peer whose trust has changed. Its pages so far were not taken whole. */
  forget(peer: ReplicaId): void {
    this.#parts.transfers.forget(peer);
    this.#isRefillShort = false;
    if (this.awaited !== null && replicaIdOf(this.awaited.from) === peer) {
      this.pages = null;
      this.#pagesPeer = null;
    }
  }

  /** The position from which the peer may continue a snapshot. Only a part of a restricted peer's pages is taken. */
  storeFor(peer: ReplicaId): SnapshotCursor | null {
    const { restricted } = this.#parts;
    if (this.pages === null) return null;
    const source = this.awaited && replicaIdOf(this.awaited.from);
    const isEitherRestricted = restricted.has(peer) || (source !== null && restricted.has(source));
    return source === peer || !isEitherRestricted ? this.store : null;
  }

  get isJoining(): boolean {
    return this.#pagesPeer !== null;
  }

  /** True while the replica cannot serve sessions: it is new, or has dropped keys and awaits the log. */
  get isBehind(): boolean {
    return this.awaited?.isBehind === true;
  }

  get #isNew(): boolean {
    const { log, self } = this.#parts;
    return [...log.seen.entries()].every(([origin, time]) => time === 0 || origin === self);
  }

  /** See `Replica.fingerprint`. */
  fingerprint(): string {
    const { time, after, vector, target } = this.pages ?? {};
    const { from, isBehind, vector: awaited } = this.awaited ?? {};
    return `${time} ${after} ${vector} ${target} from ${this.#pagesPeer} ${from} ${isBehind} ${awaited} ${this.snapshot}`;
  }

  interrupted(peer: ReplicaId): void {
    if (this.#pagesPeer === peer) this.#pagesPeer = null;
  }

  take(
    peer: ReplicaId,
    request: PullRequest,
    whole: PullBatch<Op>,
    now: number,
  ): Integrated | DeferredPull | Refused | Renewal {
    const { transfers, clock, drift, log, members, corrections, skips, self, restricted, save } = this.#parts;
    if (members.isRetired(self))
      return refused('ERR_RETIRED', `${self} was retired, and has not taken a new incarnation yet`);
    if (!transfers.isActive(peer)) return ASK_AGAIN;
    let base = whole.resumed && request.resume !== null ? request.resume.received : request.seen;
    const limits = restricted.limitsOf(peer);
    const wrong = checkBatch(whole, peer, request, base, self, log, limits === null) ?? this.#checkSender(whole);
    if (wrong !== null) return wrong;
    if (members.runs(whole.from, whole.edition)) save();
    if (limits !== null) restricted.hear(peer, whole.seen, whole.stranded ?? 0);
    if (
      request.resume !== null &&
      isAskedTooNarrowly(base, limits, [request.seen, request.resume.target, whole.seen])
    ) {
      this.forget(peer);
      return ASK_AGAIN;
    }
    if (this.staging.isInstalling && this.tidy()) return ASK_AGAIN;
    if (this.#adoptRepairs(whole, limits, now)) return ASK_AGAIN;
    const compacted = (origin: Origin): number =>
      Math.max(log.baseVector.get(origin), this.awaited?.vector.get(origin) ?? 0);
    const batch = skips.applyTo(corrections.applyTo(whole, limits === null, compacted));
    if (batch.writes.length === 0 && whole.writes.length > 0) {
      // The transfer must pass the restamped writes, or the sender would repeat them forever.
      base = base.clone();
      base.raiseTo(whole.writes);
    }
    const successor = limits === null ? members.successorIn(batch.seen) : null;
    if (successor !== null) {
      return { kind: 'renew', message: `${peer} knows of ${successor}, which is later than ${self}` };
    }
    const seen = limits === null ? batch.seen : partOf(batch.seen, limits);
    const stopped = this.#checkDrift(batch, seen, limits, now) ?? this.forks.take(peer, request, batch, seen, limits);
    if (stopped !== null) return stopped;
    if (limits !== null) return this.#applyRestricted(limits, peer, batch, base);
    const isEarlier = (batch.edition ?? 1) < 5;
    const limit = drift.limit(true, now, isEarlier);
    // A member that alone was ahead would drop no expired value until the others had caught up with it (policy.ts).
    const { floor, clock: attested } = batch.standing;
    if (clock.kind === 'hybrid' && drift.admit(attested, true, now, isEarlier)) clock.observe(attested);
    if (floor > members.attested && floor <= limit && !batch.seen.has(self)) {
      // A peer of an earlier edition admits this replica once it promises to issue no stamps up to the floor.
      clock.observe(floor);
      members.promise(clock.latest);
      save();
    }
    if (batch.store !== null) return this.#mergePage(peer, batch, this.#allowedOf(batch.store), base);
    const outcome = this.#applyWrites(peer, batch, base);
    const { comparison } = batch;
    if (outcome.more || !request.compare || !comparison) return outcome;
    const { page, writes = [] } = comparison;
    if (this.awaited !== null || (page?.time ?? 0) > limit) return outcome;
    clock.observe(page?.time ?? 0);
    const allowed = page && { page: this.#allowedOf(page), writes: this.#validOnly(writes) };
    const answer = { ...comparison, ...allowed };
    if (this.#parts.comparisons.take(peer, request.compare, answer, batch.seen)) save();
    return outcome;
  }

  /** An incarnation of an earlier edition that has ended may resubmit its writes, which would then count twice. */
  #checkSender({ from, edition = 1 }: PullBatch<Op>): Refused | null {
    const { members } = this.#parts;
    if (edition >= 3) return null;
    if (members.isRetired(from)) return refused('ERR_BEHIND', `${from} was retired, but does not know that yet`);
    const successor = members.successorOf(from);
    return successor === null
      ? null
      : refused('ERR_IDENTITY', `the reply is from ${from}, which ${successor} has superseded`);
  }

  /** Follows the skips and corrections that an earlier edition has made. True if there was a new one. */
  #adoptRepairs(
    { skip, corrections: theirs = [] }: PullBatch<Op>,
    limits: ReplicaRestrictions | null,
    now: number,
  ): boolean {
    const { clock, members, transfers, corrections, skips, save } = this.#parts;
    if (skip === undefined && theirs.length === 0) return false;
    const isSkipped = limits === null && skip !== undefined && skips.adopt(skip, now);
    const corrected = { resolve: (fork: Fork) => this.forks.resolve(fork), reset: () => this.#resetTransfers() };
    const isCorrected = corrections.adopt(theirs, limits, corrected, now);
    if (isCorrected) transfers.reset();
    // The writes that were dropped may have pulled the clock ahead.
    if (isCorrected && corrections.isWrong(clock.latest, now))
      clock.reset(Math.max(corrections.highestTime, members.attested));
    if (isSkipped || isCorrected) save();
    return isSkipped || isCorrected;
  }

  /**
   * Moves the clock past the stamps of a batch, or refuses all of it. Writes that were stored up to the limit could not be
   * claimed, and so would be shown here but not passed on.
   */
  #checkDrift(
    { from, store, report, edition: theirs = 1 }: PullBatch<Op>,
    seen: VersionVector,
    limits: ReplicaRestrictions | null,
    now: number,
  ): DeferredPull | null {
    const { clock, drift, members, save } = this.#parts;
    const acceptTime = Math.max(seen.highestTime(), store?.time ?? 0);
    if (drift.admit(acceptTime, limits === null, now, theirs < 5)) {
      clock.observe(acceptTime);
      return null;
    }
    // The limit may be that for a member of an earlier edition, of whose upgrade only a report tells.
    for (const { origin, edition = 1 } of report?.attestations ?? []) {
      if (edition >= 5 && limits?.isTrustedFor(origin) !== false && members.runs(origin, edition)) save();
    }
    const [origin = from] = [...seen.entries()].find(([, time]) => time === acceptTime) ?? [];
    return { kind: 'deferred', origin, aheadMs: drift.aheadMs(acceptTime, now) };
  }

  /** Applies the writes that a restricted peer may relay. */
  #applyRestricted(
    limits: ReplicaRestrictions,
    peer: ReplicaId,
    whole: PullBatch<Op>,
    base: VersionVector,
  ): Integrated | Refused {
    if (whole.store !== null) return this.#mergeOwnPart(limits, peer, whole, whole.store, base);
    const { log, gaps, save } = this.#parts;
    const { batch, relayed: passedOn, withheld, denied } = admitted(whole, limits);
    const lacking = withheld.filter((write) => !log.seen.includes(write));
    for (const { origin, acceptTime } of lacking) gaps.add(withheldGap(origin, acceptTime - 1, acceptTime));
    if (lacking.length > 0) save();
    const skipped = base.clone();
    skipped.raiseTo(passedOn);
    // This batch may make the peer trusted for such an origin. The transfer must then begin again, or it would claim them.
    for (const { origin } of passedOn) if (!limits.isTrustedFor(origin)) skipped.raise(origin, TIME_MAX);
    const outcome = this.#applyWrites(peer, batch, skipped);
    if (denied === null) return outcome;
    const key = JSON.stringify(denied.key);
    return refused('ERR_DENIED', `replica ${peer} sent a write to ${key}, for which it has no permission`);
  }

  /** Merges a restricted peer's own writes from its snapshot. */
  #mergeOwnPart(
    limits: ReplicaRestrictions,
    peer: ReplicaId,
    whole: PullBatch<Op>,
    store: SnapshotPage<Op>,
    base: VersionVector,
  ): Integrated {
    const { log, gaps } = this.#parts;
    const { page, withheld } = ownPartOf(log, this.#allowedOf(store), limits);
    // Of the peer's claims to other origins, those that this replica shares only say which conflicts it has judged.
    const seen = partOf(whole.seen, limits).join(whole.seen.meet(log.seen));
    for (const { origin } of withheld) {
      const after = log.seen.get(origin);
      const upTo = page.vector.get(origin);
      if (after < upTo) gaps.add(withheldGap(origin, after, upTo));
    }
    return this.#mergePage(peer, { ...whole, seen }, page, base);
  }

  #applyWrites(peer: ReplicaId, batch: PullBatch<Op>, base: VersionVector): Integrated {
    const { transfers, log, members, retention, restricted, save } = this.#parts;
    const { writes } = batch;
    this.interrupted(peer);
    const isRefill = restricted.isAccepted(peer);
    this.#isRefillShort ||= isRefill && writes.some((write) => this.#isPassedOver(write));
    log.insertAllReceived(this.#validOnly(writes), {
      isRepair: isRefill,
      unnamed: members.isMixed ? batch.seen : null,
      paged: this.awaited?.vector,
    });
    const first = writes.find((stamp) => !log.seen.includes(stamp));
    const isMarked = first !== undefined && retention.arrived(first.acceptTime);
    if (!batch.more) return this.#finish(peer, batch, isMarked);
    const received = base.clone();
    received.raiseTo(writes);
    // As a member, the origin holds back the compaction of these writes until it has sent the rest.
    if (first !== undefined)
      for (const [origin] of received.entries()) if (batch.seen.has(origin)) log.addMember(origin);
    transfers.advance(peer, { received, target: batch.seen });
    save();
    return ASK_AGAIN;
  }

  /** True if the write is in a gap that is compacted here, and its key does not include it. */
  #isPassedOver(write: Write<Op>): boolean {
    const { log, gaps } = this.#parts;
    if (!gaps.has(write) || !log.baseVector.includes(write)) return false;
    return !isIncluded(log.storage.base(write.key) ?? log.archive.tombstone(write.key), write, log.rules);
  }

  /** Omits the writes that no replica may hold. Every replica omits the same ones, so they can still be claimed. */
  #validOnly<W extends Pick<Write<Op>, 'key' | 'operation'>>(writes: readonly W[]): readonly W[] {
    const { trust } = this.#parts;
    const isValid = ({ key, operation }: W): boolean =>
      !key.startsWith(ARCHIVE_KEYS) && trust?.isValid(key, operation) !== false;
    return writes.every(isValid) ? writes : writes.filter(isValid);
  }

  #allowedOf(page: SnapshotPage<Op>): SnapshotPage<Op> {
    const records = this.#parts.trust?.records;
    // A record is a plain put. Merged with operations, it would become a total, which is no record any more.
    const isPlain = (entry: Write<Op>): boolean => records?.isKey(entry.key) !== true || isOneWrite(entry);
    return { ...page, entries: this.#validOnly(page.entries).filter(isPlain) };
  }

  /** Claims the writes up to `target`. Those that came in a snapshot count as compacted. True if any is new. */
  claim(target: VersionVector): boolean {
    const { log, save } = this.#parts;
    const { snapshot } = this;
    assert(!this.staging.isInstalling, 'invariant 1: a snapshot is claimed only once all its entries are merged');
    if (snapshot === null) return log.claim(target);
    const claims = log.seen.join(target);
    const claimed = snapshot.meet(claims);
    const isComplete = log.lineage.awaited === null || target.dominates(log.lineage.awaited);
    if (!log.baseVector.dominates(claimed)) dropCompacted(log, claimed, claims, isComplete);
    if (claimed.dominates(snapshot)) this.snapshot = null;
    const fresh = log.claim(target);
    save();
    return fresh;
  }

  /** Completes a transfer, and claims the peer's vector. */
  #finish(peer: ReplicaId, batch: PullBatch<Op>, isMarked: boolean): Integrated {
    const { log, transfers, members, retention, corrections, gaps, restricted, save } = this.#parts;
    const { report, replaced, edition = 1 } = batch;
    const before = [transfers.latest, this.pages, this.awaited];
    let isChanged = isMarked || (replaced !== undefined && !log.replaced.dominates(replaced));
    if (replaced !== undefined) log.replaced.merge(replaced);
    // A new replica stops waiting for the source of its snapshot once it has synced with another peer.
    if (this.isBehind && !this.isJoining && this.#isNew) this.awaited &&= { ...this.awaited, isBehind: false };
    if (!gaps.isEmpty || batch.gaps !== undefined)
      isChanged = gaps.claiming(log.seen, batch.seen, batch.gaps ?? [], formerStamps(batch)) || isChanged;
    // An accepted pull has refilled all gaps. Background repair fetches withheld writes from any other trusted peer.
    const isAccepted = restricted.isAccepted(peer);
    if (!gaps.isEmpty && restricted.limitsOf(peer) === null && !(isAccepted && this.#isRefillShort)) {
      const filled = isAccepted ? gaps.all : gaps.all.filter(isWithheld);
      isChanged = gaps.fill(filled, beforeGaps(batch.seen, batch.gaps ?? [])) || isChanged;
    }
    if (isAccepted) restricted.complete(peer);
    const fresh = this.claim(batch.seen);
    corrections.dropRepeated(this.snapshot);
    transfers.finish(peer, log.seen);
    if (this.pages !== null && log.seen.dominates(this.pages.vector)) {
      this.pages = null;
      this.#pagesPeer = null;
    }
    if (report !== null) isChanged = members.adopt(report) || isChanged;
    const horizon = batch.horizon ?? (edition < 3 ? INHERITED_HORIZON : undefined);
    if (horizon !== undefined) isChanged = retention.adopt(horizon) || isChanged;
    if (this.awaited !== null && this.#isOver(this.awaited, batch.from)) this.awaited = null;
    if (isChanged || [transfers.latest, this.pages, this.awaited].some((it, i) => it !== before[i])) save();
    return { kind: 'integrated', more: false, fresh };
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

  #mergePage(
    peer: ReplicaId,
    { from, seen: target }: PullBatch<Op>,
    page: SnapshotPage<Op>,
    base: VersionVector,
  ): Integrated {
    const { log, transfers, corrections, restricted, gaps, save } = this.#parts;
    // Only one snapshot transfer runs at a time, but a restricted peer cannot hold up that of a trusted one.
    const isTrusted = restricted.limitsOf(peer) === null;
    const other = this.#pagesPeer === peer ? null : this.#pagesPeer;
    if (other !== null && (!isTrusted || restricted.limitsOf(other) === null)) return NOTHING_MORE;
    // Another transfer delivered these writes after the page was requested.
    if (restricted.heldBefore(peer, gaps.all).dominates(page.vector)) return ASK_AGAIN;
    const earlier = page.after === null || this.storeFor(peer) === null ? null : this.pages;
    // An earlier page may lack a write that was pruned, so the peer must have the one that replaced it.
    if (page.after !== null && (earlier?.after !== page.after || !target.dominates(earlier.target))) {
      if (earlier?.after === page.after) this.pages = null;
      return ASK_AGAIN;
    }
    const isBehind = dropForgotten(log, page) || this.#isNew || this.isBehind;
    // The peer may have compacted more since the first page, which does not reflect that.
    const vector = (earlier ?? page).vector.meet(page.vector);
    joinPage(log, { ...page, entries: this.staging.stage(page, from, target, vector) }, target);
    if (target.has(from)) log.addMember(from);
    this.awaited = { from, vector: page.vector.join(this.awaited?.vector), isBehind };
    this.pages = page.upTo === null ? null : { time: page.time, after: page.upTo, vector, target };
    this.#pagesPeer = page.upTo === null ? null : peer;
    if (page.upTo === null) {
      this.snapshot = vector.join(this.snapshot);
      this.staging.install();
      corrections.dropRepeated(this.snapshot);
      transfers.advance(peer, { received: base.join(vector), target });
    }
    save();
    return ASK_AGAIN;
  }
}

/** Covers the former stamps of the writes that the sender of a batch has under new ones. */
function formerStamps<Op>({ seen, replaced, forks = [] }: PullBatch<Op>): VersionVector {
  const former = replaced?.clone() ?? new VersionVector();
  for (const fork of forks) former.raise(fork.origin, seen.get(branchOf(fork)));
  return former;
}

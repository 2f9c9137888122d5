import type { Origin, ReplicaId } from '../../../base/ids.js';
import { ARCHIVE_KEYS, TIME_MAX } from '../../../base/limits.js';
import { type Refused, refused } from '../../../base/outcome.js';
import type { Retention } from '../compaction/retention.js';
import type { Corrections } from '../editions/corrections.js';
import { type EarlierPeers, horizonOf } from '../editions/earlier-peers.js';
import { featuresOf, type PeerEditions } from '../editions/peer-editions.js';
import type { ForkResolver } from '../forks/forks.js';
import { vectorOf } from '../keys/absence.js';
import { isIncluded, isOneWrite, stampsOf } from '../keys/summary.js';
import { beforeGaps, type Gaps, isWithheld, withheldGap } from '../log/gaps.js';
import { branchOf } from '../log/timelines.js';
import type { WriteLog } from '../log/write-log.js';
import type { Membership } from '../membership/membership.js';
import type { Gap } from '../messages/gap.js';
import {
  ASK_AGAIN,
  type DeferredPull,
  type Fork,
  type Integrated,
  type PullBatch,
  type PullRequest,
  type Renewal,
  type SnapshotPage,
} from '../messages/messages.js';
import { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';
import { ownPartOf } from '../restricted/own-part.js';
import type { RestrictedPeers } from '../restricted/restricted-peers.js';
import { admitted, isAskedTooNarrowly, partOf, type ReplicaRestrictions, type Trust } from '../restricted/trust.js';
import type { AcceptClock } from '../time/clock.js';
import type { DriftLimit } from '../time/drift-limit.js';
import type { Comparisons } from './comparison.js';
import type { HeldBatch, HeldTransfers } from './held-transfers.js';
import { Holding } from './holding.js';
import type { IncomingSnapshot } from './incoming-snapshot.js';
import type { LostSenders } from './lost-senders.js';
import type { Transfers } from './transfers.js';
import { checkBatch } from './validation.js';

/** The result of one batch of a pull. */
export type PullStep = Integrated | DeferredPull | Refused | Renewal;

interface IntegrationParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly clock: AcceptClock;
  readonly drift: DriftLimit;
  readonly members: Membership;
  readonly gaps: Gaps;
  readonly retention: Retention;
  readonly restricted: RestrictedPeers<Op>;
  readonly trust: Trust<Op> | null;
  readonly forks: ForkResolver<Op, Value>;
  readonly transfers: Transfers;
  readonly incoming: IncomingSnapshot<Op, Value>;
  readonly held: HeldTransfers<Op, Value>;
  readonly senders: LostSenders;
  readonly comparisons: Comparisons<Op, Value>;
  readonly editions: PeerEditions;
  readonly earlier: EarlierPeers<Op, Value>;
  readonly corrections: Corrections<Op, Value>;
  readonly save: () => void;
}

/** The requester's side of a pull: validates and applies the batches that peers send. */
export class Integration<Op, Value> {
  readonly #parts: IntegrationParts<Op, Value>;
  /** True if an accepted pull has brought writes for a gap that compaction has passed, so that they cannot be inserted. */
  #isRefillShort = false;
  readonly holding: Holding<Op, Value>;

  constructor(parts: IntegrationParts<Op, Value>) {
    this.#parts = parts;
    this.holding = new Holding({ ...parts, apply: (peer, taken, now) => this.#apply(peer, taken, now) });
  }

  /** Discards the progress with a peer whose trust has changed. */
  forget(peer: ReplicaId): void {
    this.#parts.transfers.forget(peer);
    this.#isRefillShort = false;
    this.#parts.incoming.forget(peer);
    this.#parts.held.drop(this.#parts.held.of(peer));
  }

  /** Takes the reply to `request`. None of its writes is applied unless it passes every check. */
  take(peer: ReplicaId, request: PullRequest, reply: PullBatch<Op>, now: number): PullStep {
    const { self, log, members, transfers, restricted, incoming, forks, earlier } = this.#parts;
    if (members.isRetired(self))
      return refused('ERR_RETIRED', `${self} was retired, and has not taken a new incarnation yet`);
    const continued = this.holding.continue(peer, request, now);
    if (continued !== null) return continued;
    // The progress was discarded after the request left, which may therefore omit writes that are missing now.
    if (!transfers.isActive(peer)) return ASK_AGAIN;
    /** Covers the writes that the request did not ask for. */
    let base = reply.resumed && request.resume !== null ? request.resume.received : request.seen;
    const restrictions = restricted.restrictionsOf(peer);
    const isTrusted = restrictions === null;
    const wrong = checkBatch(reply, peer, request, base, self, log, isTrusted) ?? earlier.refusalOf(reply);
    if (wrong !== null) return wrong;
    earlier.heardFrom(reply);
    if (!isTrusted) restricted.hear(peer, reply.seen, reply.stranded ?? 0);
    if (this.#isOutdated(peer, request, reply, base, now)) return ASK_AGAIN;

    const compacted = (origin: Origin): number =>
      Math.max(log.baseVector.get(origin), incoming.awaited?.vector.get(origin) ?? 0);
    const batch = earlier.repaired(reply, isTrusted, compacted);
    if (batch.writes.length === 0 && reply.writes.length > 0) {
      // The transfer must pass the restamped writes, or the sender would repeat them forever.
      base = base.clone();
      base.raiseTo(reply.writes);
    }
    const successor = isTrusted ? members.successorIn(batch.seen) : null;
    if (successor !== null) {
      return { kind: 'renew', message: `${peer} knows of ${successor}, which is later than ${self}` };
    }
    const seen = isTrusted ? batch.seen : partOf(batch.seen, restrictions);
    const stopped =
      this.#checkDrift(batch, seen, restrictions, now) ?? forks.take(peer, request, batch, seen, restrictions);
    if (stopped !== null) return stopped;
    return this.holding.take(peer, { request, batch, base }, now);
  }

  /** Applies a validated batch. The peer's trust may have changed while the batch was held. */
  #apply(peer: ReplicaId, { request, batch, base }: HeldBatch<Op>, now: number): Integrated | Refused {
    if (this.#restartsIfWidened(peer, request, batch, base)) return ASK_AGAIN;
    const restrictions = this.#parts.restricted.restrictionsOf(peer);
    if (restrictions !== null) return this.#applyRestricted(restrictions, peer, batch, base);
    return this.#applyTrusted(peer, request, batch, base, now);
  }

  /** True if the peer was restricted when the request left, and is trusted for more now. The reply omits those origins. */
  #restartsIfWidened(peer: ReplicaId, request: PullRequest, reply: PullBatch<Op>, base: VersionVector): boolean {
    const restrictions = this.#parts.restricted.restrictionsOf(peer);
    const { resume } = request;
    if (resume !== null && isAskedTooNarrowly(base, restrictions, [request.seen, resume.target, reply.seen])) {
      this.forget(peer);
      return true;
    }
    return false;
  }

  /** True if the reply no longer fits the state of this replica, so that it must ask again. */
  #isOutdated(peer: ReplicaId, request: PullRequest, reply: PullBatch<Op>, base: VersionVector, now: number): boolean {
    const { transfers, restricted, incoming, forks, earlier } = this.#parts;
    const restrictions = restricted.restrictionsOf(peer);
    if (this.#restartsIfWidened(peer, request, reply, base)) return true;
    // A staged snapshot is installed first, a part with each reply.
    if (incoming.staging.isInstalling && incoming.tidy()) return true;
    const corrected = {
      resolve: (fork: Fork) => forks.resolve(fork),
      reset: () => incoming.reset(),
      resetPulls: () => transfers.reset(),
    };
    return earlier.adoptRepairs(reply, restrictions, corrected, now);
  }

  /**
   * Moves the clock past the stamps of a batch, or refuses all of it. Writes that were stored up to the limit could not be
   * claimed, and so would neither be shown nor passed on.
   */
  #checkDrift(
    batch: PullBatch<Op>,
    seen: VersionVector,
    restrictions: ReplicaRestrictions | null,
    now: number,
  ): DeferredPull | null {
    const { clock, drift, earlier } = this.#parts;
    const acceptTime = Math.max(seen.highestTime(), batch.store?.time ?? 0);
    if (drift.admit(acceptTime, restrictions === null, now, featuresOf(batch).isStrict)) {
      clock.observe(acceptTime);
      return null;
    }
    earlier.noteUpgrades(batch, restrictions);
    const furthest = [...seen.entries()].find(([, time]) => time === acceptTime);
    return { kind: 'deferred', origin: furthest?.[0] ?? batch.from, aheadMs: drift.aheadMs(acceptTime, now) };
  }

  /** Applies the snapshot page of a trusted peer, or its writes and then its answer to a comparison. */
  #applyTrusted(
    peer: ReplicaId,
    request: PullRequest,
    batch: PullBatch<Op>,
    base: VersionVector,
    now: number,
  ): Integrated {
    const { log, clock, drift, incoming, comparisons, earlier, save } = this.#parts;
    const { isStrict } = featuresOf(batch);
    const limit = drift.limit(true, now, isStrict);
    // A member that alone was ahead would drop no expired value until the others had caught up with it (policy.ts).
    const attested = batch.standing.clock;
    if (clock.kind === 'hybrid' && drift.admit(attested, true, now, isStrict)) clock.observe(attested);
    earlier.promiseIfAsked(batch, limit);
    if (batch.store !== null) return this.#mergePage(peer, batch, this.#allowedOf(batch.store), base);
    const outcome = this.#applyWrites(peer, batch, base);
    const { comparison } = batch;
    if (outcome.more || !request.compare || !comparison) return outcome;
    const { page, writes = [] } = comparison;
    // Keys differ as a matter of course while a snapshot is incomplete.
    if (incoming.awaited !== null || (page?.time ?? 0) > limit) return outcome;
    clock.observe(page?.time ?? 0);
    const allowed = page && { page: this.#allowedOf(page), writes: this.#validOnly(writes) };
    const { baseTime } = log;
    const { compare } = request;
    const isRepaired = log.silent.during(() =>
      comparisons.take(peer, compare, { ...comparison, ...allowed }, batch.seen),
    );
    if (isRepaired && allowed) log.abandoned.add(this.#unclaimedIn(allowed.page.entries, batch));
    // A page that repairs nothing may still turn a logged put into a base. If a restart then lost the new base time, peers
    // would refuse this replica's snapshots for having a write beyond it.
    if (isRepaired || log.baseTime !== baseTime) save();
    return outcome;
  }

  #mergePage(peer: ReplicaId, batch: PullBatch<Op>, page: SnapshotPage<Op>, base: VersionVector): Integrated {
    const { log, incoming, transfers, restricted, save } = this.#parts;
    const merge = (): Integrated => incoming.mergePage(peer, batch, page, base);
    const unclaimed = this.#unclaimedIn(page.entries, batch);
    const isRefill = restricted.isAccepted(peer) || transfers.refilledBy(peer).length > 0;
    if (unclaimed.size === 0 && !isRefill) return merge();

    // The claim at the end of this transfer will not cover all that the page changes.
    const outcome = log.silent.during(merge);
    if (incoming.awaited?.from === batch.from) log.abandoned.add(unclaimed);
    save();
    return outcome;
  }

  /** Covers the writes in a peer's bases that neither side claims. The peer has them from a part of another snapshot. */
  #unclaimedIn(bases: readonly Write<Op>[], { seen, formerStamps, recovered }: PullBatch<Op>): VersionVector {
    if (recovered === undefined) return new VersionVector();
    const claimed = seen.join(formerStamps).join(this.#parts.log.seen);
    return vectorOf(bases.flatMap(stampsOf).filter((stamp) => !claimed.includes(stamp)));
  }

  #applyWrites(peer: ReplicaId, batch: PullBatch<Op>, base: VersionVector): Integrated {
    const { transfers, log, editions, retention, restricted, incoming, senders, save } = this.#parts;
    const { writes } = batch;
    incoming.interrupted(peer);
    const isAccepted = restricted.isAccepted(peer);
    this.#isRefillShort ||= isAccepted && writes.some((write) => this.#isPassedOver(write));
    const receipt = {
      isRepair: isAccepted || transfers.refilledBy(peer).length > 0,
      unrecorded: editions.isMixed ? batch.seen : null,
      paged: incoming.paged,
    };
    const insert = (): void => log.insertAllReceived(this.#validOnly(writes), receipt);
    if (receipt.isRepair) log.silent.during(insert);
    else insert();

    const first = writes.find((stamp) => !log.seen.includes(stamp));
    const mustStoreArrival = first !== undefined && retention.arrived(first.acceptTime);
    if (!batch.more) return this.#finish(peer, batch, mustStoreArrival);
    const received = base.clone();
    received.raiseTo(writes);
    // As a member, the origin holds back the compaction of these writes until it has sent the rest.
    if (first !== undefined)
      for (const [origin] of received.entries()) if (batch.seen.has(origin)) log.addMember(origin);
    for (const [origin] of base.missing(received)?.entries() ?? []) senders.received(origin, batch.from);
    // A correction may have cut the peer's vector.
    const target = batch.target?.meet(batch.seen) ?? batch.seen;
    transfers.advance(peer, { received, target });
    const fresh = batch.reachesTarget === true && this.#claimTarget(batch, target);
    save();
    return fresh ? { ...ASK_AGAIN, fresh } : ASK_AGAIN;
  }

  /** Claims a pinned target in the middle of a transfer. The report and the refilled gaps wait for its end. */
  #claimTarget(batch: PullBatch<Op>, target: VersionVector): boolean {
    const { log, gaps, corrections, incoming } = this.#parts;
    if (batch.formerStamps !== undefined) log.formerStamps.merge(batch.formerStamps);
    incoming.synced();
    gaps.claiming(log.seen, target, batch.gaps ?? [], formerStampsIn({ ...batch, seen: target }));
    const fresh = incoming.claim(target);
    corrections.dropRepeated(incoming.merged);
    incoming.pullEnded(batch.from);
    return fresh;
  }

  /** Completes a transfer, and claims the peer's vector. An idle link must not write, so it saves only after a change. */
  #finish(peer: ReplicaId, batch: PullBatch<Op>, mustStoreArrival: boolean): Integrated {
    const { log, transfers, members, retention, corrections, restricted, incoming, save } = this.#parts;
    const { report, formerStamps } = batch;
    const { latest } = transfers;
    const { pages, awaited } = incoming;
    let isChanged = mustStoreArrival;
    if (formerStamps !== undefined) {
      isChanged ||= !log.formerStamps.dominates(formerStamps);
      log.formerStamps.merge(formerStamps);
    }
    incoming.synced();
    if (this.#updateGaps(peer, batch)) isChanged = true;
    if (restricted.isAccepted(peer)) restricted.complete(peer);
    const fresh = incoming.claim(batch.seen);
    corrections.dropRepeated(incoming.merged);
    transfers.finish(peer, log.seen);
    this.#planRefill(peer, batch);
    // An attestation vouches for every write up to its clock, so it is adopted only after the claims.
    if (report !== null && members.adopt(report)) isChanged = true;
    const horizon = horizonOf(batch);
    if (horizon !== undefined && retention.adopt(horizon)) isChanged = true;
    incoming.pullEnded(batch.from);
    if (isChanged || transfers.latest !== latest || incoming.pages !== pages || incoming.awaited !== awaited) save();
    return { kind: 'integrated', more: false, fresh };
  }

  /** Takes over the gaps of a peer whose vector is about to be claimed, and closes those that it fills. True on a change. */
  #updateGaps(peer: ReplicaId, batch: PullBatch<Op>): boolean {
    const { log, gaps, restricted, transfers } = this.#parts;
    if (gaps.isEmpty && batch.gaps === undefined) return false;
    const isChanged = gaps.claiming(log.seen, batch.seen, batch.gaps ?? [], formerStampsIn(batch));
    const isAccepted = restricted.isAccepted(peer);
    if (gaps.isEmpty || restricted.restrictionsOf(peer) !== null || (isAccepted && this.#isRefillShort))
      return isChanged;
    // An accepted pull has refilled all gaps, and another pull those that it began before. Background repair fetches a
    // write that the latter could not insert, because compaction has passed it here and not at the peer.
    const wasFetched = ({ origin, after }: Gap): boolean =>
      transfers.refilledBy(peer).some((gap) => gap.origin === origin && gap.after <= after);
    const filled = isAccepted ? gaps.all : gaps.all.filter(wasFetched);
    return gaps.fill(filled, beforeGaps(batch.seen, batch.gaps ?? [])) || isChanged;
  }

  /**
   * A restricted peer has withheld a write, which this replica claims with a gap. A trusted peer has that write, but does
   * not send what is claimed. If the gap closed now, a session would read an older value. So the next pull begins before it.
   */
  #planRefill(peer: ReplicaId, batch: PullBatch<Op>): void {
    const { log, gaps, restricted, transfers } = this.#parts;
    if (gaps.isEmpty || restricted.restrictionsOf(peer) !== null) return;
    const whole = beforeGaps(batch.seen, batch.gaps ?? []);
    const available = gaps.all.filter((gap) => isWithheld(gap) && whole.get(gap.origin) > gap.after);
    if (available.length > 0) transfers.refill(peer, available, log.seen);
  }

  /** Applies the writes that a restricted peer may relay. */
  #applyRestricted(
    restrictions: ReplicaRestrictions,
    peer: ReplicaId,
    whole: PullBatch<Op>,
    base: VersionVector,
  ): Integrated | Refused {
    if (whole.store !== null) return this.#mergeOwnPart(restrictions, peer, whole, whole.store, base);
    const { log, gaps, save } = this.#parts;
    const { batch, relayed: passedOn, withheld, denied } = admitted(whole, restrictions);
    const lacking = withheld.filter((write) => !log.seen.includes(write));
    for (const { origin, acceptTime } of lacking) gaps.add(withheldGap(origin, acceptTime - 1, acceptTime));
    if (lacking.length > 0) save();
    const passed = base.clone();
    passed.raiseTo(passedOn);
    // This batch may make the peer trusted for such an origin. The transfer must then begin again, or it would claim them.
    for (const { origin } of passedOn) if (!restrictions.isTrustedFor(origin)) passed.raise(origin, TIME_MAX);
    const outcome = this.#applyWrites(peer, batch, passed);
    if (denied === null) return outcome;
    const key = JSON.stringify(denied.key);
    return refused('ERR_DENIED', `replica ${peer} sent a write to ${key}, for which it has no permission`);
  }

  /** Merges a restricted peer's own writes from its snapshot. */
  #mergeOwnPart(
    restrictions: ReplicaRestrictions,
    peer: ReplicaId,
    whole: PullBatch<Op>,
    store: SnapshotPage<Op>,
    base: VersionVector,
  ): Integrated {
    const { log, gaps } = this.#parts;
    const { page, withheld } = ownPartOf(log, this.#allowedOf(store), restrictions);
    // Of the peer's claims to other origins, those that this replica shares only say which conflicts it has judged.
    const seen = partOf(whole.seen, restrictions).join(whole.seen.meet(log.seen));
    for (const { origin } of withheld) {
      const after = log.seen.get(origin);
      const upTo = page.vector.get(origin);
      if (after < upTo) gaps.add(withheldGap(origin, after, upTo));
    }
    return this.#parts.incoming.mergePage(peer, { ...whole, seen }, page, base);
  }

  /** True if the write is in a gap that is compacted here, and its key does not include it. */
  #isPassedOver(write: Write<Op>): boolean {
    const { log, gaps } = this.#parts;
    if (!gaps.has(write) || !log.baseVector.includes(write)) return false;
    return !isIncluded(log.baseOrTombstone(write.key), write, log.rules);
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
}

/** Covers the former stamps of the writes that the sender of a batch has under new ones. */
function formerStampsIn<Op>({ seen, formerStamps, forks = [] }: PullBatch<Op>): VersionVector {
  const former = formerStamps?.clone() ?? new VersionVector();
  for (const fork of forks) former.raise(fork.origin, seen.get(branchOf(fork)));
  return former;
}

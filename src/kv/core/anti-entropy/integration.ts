import { isQuarantineId, type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import { ARCHIVE_KEYS, ORIGINS_MAX } from '../../../base/limits.js';
import { assert, type Refused, refused } from '../../../base/outcome.js';
import { acceptTimeSpan } from '../clock.js';
import { iterable } from '../compaction/archive.js';
import { INHERITED_HORIZON } from '../compaction/retention.js';
import type { ClockCorrection } from '../membership/clock-correction.js';
import { Corrections, withoutRepeated } from '../membership/corrections.js';
import { ForkResolver } from '../membership/forks.js';
import { branchOf } from '../membership/lineage.js';
import { correctedTime, dropWrites } from '../membership/restamp.js';
import { mayBeCompacted, restampedBase } from '../membership/restamped-bases.js';
import { postponing, replaceBases, rewriteBase } from '../membership/rewrite.js';
import {
  ASK_AGAIN,
  type Correction,
  type DeferredPull,
  type Integrated,
  type PullBatch,
  type PullRequest,
  type Renewal,
  type SnapshotCursor,
  type SnapshotPage,
} from '../messages/messages.js';
import type { CoreParts } from '../parts.js';
import type { AwaitedSnapshot, CompactionState, SnapshotProgress, StagedSnapshot } from '../ports.js';
import { VersionVector } from '../version-vector.js';
import type { AcceptStamp, Write } from '../write.js';
import { dropCompacted, dropForgotten, joinPage } from './snapshot-transfer.js';
import { Staging } from './staging.js';
import { admitted, partOf, type ReplicaRestrictions } from './trust.js';
import { concession } from './undeliverable.js';
import { checkBatch, firstAhead } from './validation.js';

/** How long an empty replica refuses writes after a peer's clock was last seen far ahead of its own. */
const BEHIND_MS = 10 * 60_000;

/** The uptime for which the restamped copies of dropped writes are awaited. */
const RESTAMPED_MS = 30_000;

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
  readonly staging: Staging<Op, Value>;
  readonly forks: ForkResolver<Op, Value>;
  readonly #correction: ClockCorrection<Op, Value>;
  /** The peer whose wall clock was far ahead at the last pull, its time, and the local one; null if there is none. */
  #ahead: { readonly peer: ReplicaId; readonly theirs: number; readonly at: number } | null = null;
  /** The last restamped write of each correction that dropped writes here, and the uptime until which it is awaited. */
  #restamped: readonly { readonly last: AcceptStamp; readonly until: number }[] = [];

  constructor(
    parts: CoreParts<Op, Value>,
    correction: ClockCorrection<Op, Value>,
    stored: CompactionState | undefined,
  ) {
    this.#parts = parts;
    this.#correction = correction;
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
    [this.pages, this.#pagesPeer] = [null, null];
    this.staging.reset();
    this.#parts.transfers.reset();
  }

  /** Why an empty replica must not trust its wall clock; null if it may. */
  behindPeer(now: number): string | null {
    if (this.#ahead === null) return null;
    const { log, clock } = this.#parts;
    const { peer, theirs, at } = this.#ahead;
    const isBehind = Math.abs(now - at) < BEHIND_MS && log.seen.highestTime() === 0 && clock.isWrong(theirs, now);
    return isBehind ? `its clock is ${clock.aheadMs(theirs, now)} ms behind that of replica ${peer}` : null;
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
    if (this.staging.abandon(isGone) && this.staging.snapshots.at(-1) !== current)
      [this.pages, this.#pagesPeer] = [null, null];
    save();
    return isInstalling;
  }

  get store(): SnapshotCursor | null {
    return this.pages && { time: this.pages.time, after: this.pages.after };
  }

  get isJoining(): boolean {
    return this.#pagesPeer !== null;
  }

  /** True while the replica cannot serve sessions: it is new, or has dropped keys and awaits the log. */
  get isBehind(): boolean {
    return this.awaited?.isBehind === true;
  }

  /**
   * True between a correction and the arrival of the writes that it restamped. Their keys then show older values, even
   * older than the writes that the dropped ones had pruned.
   */
  get awaitsRestamped(): boolean {
    if (this.#restamped.length === 0) return false;
    const { log, retention } = this.#parts;
    this.#restamped = this.#restamped.filter(({ last, until }) => retention.uptime < until && !log.seen.includes(last));
    return this.#restamped.length > 0;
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
    const { transfers, clock, log, members, self, trust, save } = this.#parts;
    if (members.isRetired(self))
      return refused('ERR_RETIRED', `${self} was retired, and has not taken a new incarnation yet`);
    if (!transfers.isActive(peer)) return ASK_AGAIN;
    let base = whole.resumed && request.resume !== null ? request.resume.received : request.seen;
    const wrong = checkBatch(whole, peer, request, base, self, log) ?? this.#checkSender(whole);
    if (wrong !== null) return wrong;
    if (members.runs(whole.from, whole.edition)) save();
    const limits = trust?.limitsOf(peer) ?? null;
    if (this.staging.isInstalling && this.tidy()) return ASK_AGAIN;
    if (limits === null && this.#takeTime(whole, now)) return ASK_AGAIN;
    if (this.#correct(whole.corrections ?? [], limits, now)) return ASK_AGAIN;
    const compacted = (origin: Origin): number =>
      Math.max(log.baseVector.get(origin), this.awaited?.vector.get(origin) ?? 0);
    const filtered = this.#parts.corrections.filter(this.#withoutRepeated(whole, limits), compacted);
    const batch = this.#inClusterTime(this.#withRestampedBases(filtered));
    if (batch.writes.length === 0 && whole.writes.length > 0) {
      // The transfer must pass the restamped writes, or the sender would repeat them forever.
      base = base.clone();
      base.raiseTo(whole.writes);
    }
    const successor = limits === null ? members.successorIn(batch.seen) : null;
    if (successor !== null) {
      return { kind: 'renew', message: `${peer} knows of ${successor}, which is later than ${self}` };
    }
    const stopped =
      this.#checkUnset(batch, now) ??
      this.forks.take(peer, request, batch, limits === null ? batch.seen : partOf(batch.seen, limits), limits);
    if (stopped !== null) return stopped;
    if (limits !== null) return this.#applyRestricted(limits, peer, batch, base, now);
    const { wall: theirs } = batch;
    const isAhead = theirs !== undefined && theirs.jump === undefined && batch.seen.highestTime() > clock.limit(now);
    if (isAhead) this.#ahead = { peer, theirs: acceptTimeSpan('hybrid', theirs.now), at: now };
    else if (this.#ahead?.peer === peer) this.#ahead = null;
    const limit = clock.limit(now);
    clock.observe(batch.seen.highestTime(limit));
    const { floor } = batch.standing;
    if (floor > members.attested && floor <= limit && !batch.seen.has(self)) {
      // A peer of an earlier edition admits this replica once it promises to issue no stamps up to the floor.
      clock.observe(floor);
      members.promise(clock.latest);
      save();
    }
    if (batch.store !== null) return this.#mergePage(peer, batch, batch.store, base, now);
    const outcome = this.#applyWrites(peer, batch, base, now);
    const { comparison } = batch;
    if (outcome.kind !== 'integrated' || outcome.more || !request.compare || !comparison) return outcome;
    const { page, writes = [] } = comparison;
    if (this.awaited !== null || (page?.time ?? 0) > limit) return outcome;
    clock.observe(page?.time ?? 0);
    const allowed = page && { page: this.#allowedOf(page), writes: this.#validOnly(writes) };
    const answer = { ...comparison, ...allowed };
    if (this.#parts.comparisons.take(peer, request.compare, answer, batch.seen, concession(this.#parts, batch.seen)))
      save();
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

  /** Learns from a trusted peer's wall clock, and follows a skip of the cluster's time. True if there was a skip. */
  #takeTime({ skip, wall: theirs }: PullBatch<Op>, now: number): boolean {
    const { wall, save } = this.#parts;
    if (skip !== undefined && this.#correction.adopt(skip, now)) return true;
    if (theirs !== undefined && wall.compare(theirs, now)) save();
    return false;
  }

  /** Refuses the writes of a peer that does not know the time. It restamps them once it has pulled from this replica. */
  #checkUnset({ from, wall: theirs, seen }: PullBatch<Op>, now: number): Refused | null {
    const { log, wall } = this.#parts;
    if (theirs === undefined || theirs.now >= wall.earliestMs || wall.isUnknown(now) || log.seen.dominates(seen))
      return null;
    return refused('ERR_CLOCK_DRIFT', `the clock of ${from} is not set: set it, or sync the other way first`);
  }

  /** Postpones the expiries in the batch of a peer that has yet to follow a skip of the cluster's time. */
  #inClusterTime(batch: PullBatch<Op>): PullBatch<Op> {
    const { log, wall } = this.#parts;
    const byMs = (wall.skip?.offsetMs ?? 0) - (batch.skip?.offsetMs ?? 0);
    // An earlier edition relays postponed expiries without knowing it.
    if (wall.skip === null || byMs <= 0 || (batch.edition ?? 1) < 4) return batch;
    const postponed = postponing(wall.skip, acceptTimeSpan('hybrid', byMs), log.rules);
    const entries = batch.store?.entries.map((base) => rewriteBase(base, postponed, log.rules)) ?? [];
    const store = batch.store && { ...batch.store, entries };
    return { ...batch, writes: batch.writes.map(postponed), store, comparison: undefined };
  }

  /** Applies the corrections that a peer lacks to the bases that it sends. */
  #withRestampedBases(batch: PullBatch<Op>): PullBatch<Op> {
    const { log, corrections } = this.#parts;
    const page = batch.store ?? batch.comparison?.page;
    if (page === undefined || page === null) return batch;
    const theirs = new Corrections(batch.corrections);
    let { entries } = page;
    for (const correction of corrections.all.filter((it) => mayBeCompacted(it, page.time) && !theirs.has(it))) {
      entries = entries.map((base) => restampedBase(base, correction, log.rules));
    }
    if (entries === page.entries) return batch;
    if (batch.store !== null) return { ...batch, store: { ...page, entries } };
    return { ...batch, comparison: batch.comparison && { ...batch.comparison, page: { ...page, entries } } };
  }

  #restampBases(correction: Correction): void {
    const { log } = this.#parts;
    const { origin, least = 0, moved } = correction;
    if (moved === undefined || !mayBeCompacted(correction, log.baseTime)) return;
    replaceBases(log, (base) => restampedBase(base, correction, log.rules));
    // Sessions that read these bases must not wait for copies that may never come.
    const last = Math.min(log.baseVector.get(origin), moved.runs.at(-1)?.last ?? 0);
    if (last > least) log.replaced.raise(moved.origin, correctedTime(correction, last));
    this.#resetTransfers();
  }

  /** Drops the writes that their replica has restamped. True if there was a new correction. */
  #correct(received: readonly Correction[], limits: ReplicaRestrictions | null, now: number): boolean {
    const { log, self, transfers, corrections, retention, save } = this.#parts;
    const fresh = received.filter(
      (it) => !corrections.has(it) && it.origin !== self && limits?.isTrustedFor(it.origin) !== false,
    );
    if (fresh.length === 0 || corrections.all.length + fresh.length > ORIGINS_MAX) return false;
    for (const correction of fresh) {
      const { origin, after, moved } = correction;
      this.forks.keepUnmoved(correction, [...corrections.all, ...fresh], now);
      const dropped = dropWrites(log, origin, Math.max(after, log.baseVector.get(origin)));
      this.#restampBases(correction);
      if (dropped.length === 0 || moved === undefined) continue;
      const last = { origin: moved.origin, acceptTime: moved.runs.at(-1)?.upTo ?? 0 };
      this.#restamped = [...this.#restamped, { last, until: retention.uptime + RESTAMPED_MS }];
    }
    corrections.add(...fresh);
    transfers.reset();
    save();
    return true;
  }

  /** Omits the writes that were restamped a second time, if their first copies are here or come with the batch. */
  #withoutRepeated(batch: PullBatch<Op>, limits: ReplicaRestrictions | null): PullBatch<Op> {
    const { log, corrections } = this.#parts;
    const isHeld = (stamp: AcceptStamp): boolean =>
      log.seen.includes(stamp) || (limits === null && batch.seen.includes(stamp));
    return withoutRepeated(batch, corrections.repeated(isHeld));
  }

  /** Drops such writes from the log, but only once their first copies have arrived. Their source may be lost before. */
  #dropRepeated(): void {
    const { log, corrections } = this.#parts;
    const isHeld = (stamp: AcceptStamp): boolean => log.seen.includes(stamp) || this.snapshot?.includes(stamp) === true;
    for (const { origin, after, upTo } of corrections.repeated(isHeld)) {
      for (const write of [...iterable(log.storage.run(origin, after, upTo))]) log.drop(write);
    }
  }

  /** Applies the writes that a restricted peer may relay. */
  #applyRestricted(
    limits: ReplicaRestrictions,
    peer: ReplicaId,
    whole: PullBatch<Op>,
    base: VersionVector,
    now: number,
  ): Integrated | DeferredPull | Refused {
    // Only unrestricted peers may send a snapshot.
    if (whole.store !== null) return NOTHING_MORE;
    const { batch, relayed: passedOn, denied } = admitted(whole, limits);
    const skipped = base.clone();
    skipped.raiseTo(passedOn);
    const outcome = this.#applyWrites(peer, batch, skipped, now);
    if (denied === null || outcome.kind !== 'integrated') return outcome;
    const key = JSON.stringify(denied.key);
    return refused('ERR_DENIED', `replica ${peer} sent a write to ${key}, for which it has no permission`);
  }

  #applyWrites(peer: ReplicaId, batch: PullBatch<Op>, base: VersionVector, now: number): Integrated | DeferredPull {
    const { transfers, clock, log, members, retention, save } = this.#parts;
    this.interrupted(peer);
    const ahead = firstAhead(batch, log.seen, clock.limit(now));
    // `ahead` is not in the batch if it is an entry of the vector, for writes that are still to come.
    const end = ahead === null ? -1 : batch.writes.indexOf(ahead as Write<Op>);
    const taken = end === -1 ? batch.writes : batch.writes.slice(0, end);
    clock.observe(taken.at(-1)?.acceptTime ?? 0);
    log.insertAllReceived(this.#validOnly(taken), {
      unnamed: members.isMixed ? batch.seen : null,
      paged: this.awaited?.vector,
    });
    const first = taken.find((stamp) => !log.seen.includes(stamp));
    const isMarked = first !== undefined && retention.arrived(first.acceptTime, now);
    if (ahead === null && !batch.more) return this.#finish(peer, batch, isMarked);
    const received = base.clone();
    received.raiseTo(taken);
    // As a member, the origin holds back the compaction of these writes until it has sent the rest.
    if (first !== undefined)
      for (const [origin] of received.entries()) if (batch.seen.has(origin)) log.addMember(origin);
    transfers.advance(peer, { received, target: batch.seen }, ahead !== null);
    save();
    if (ahead === null) return ASK_AGAIN;
    return { kind: 'deferred', origin: ahead.origin, aheadMs: clock.aheadMs(ahead.acceptTime, now) };
  }

  /** Omits the writes that no replica may hold. Every replica omits the same ones, so they can still be claimed. */
  #validOnly<W extends Pick<Write<Op>, 'key' | 'operation'>>(writes: readonly W[]): readonly W[] {
    const { trust } = this.#parts;
    const isValid = ({ key, operation }: W): boolean =>
      !key.startsWith(ARCHIVE_KEYS) && trust?.isValid(key, operation) !== false;
    return writes.every(isValid) ? writes : writes.filter(isValid);
  }

  #allowedOf(page: SnapshotPage<Op>): SnapshotPage<Op> {
    return { ...page, entries: this.#validOnly(page.entries) };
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
    const { log, transfers, members, retention, gaps, save } = this.#parts;
    const { report, replaced, edition = 1 } = batch;
    const before = [transfers.latest, this.pages, this.awaited];
    let isChanged = isMarked || (replaced !== undefined && !log.replaced.dominates(replaced));
    if (replaced !== undefined) log.replaced.merge(replaced);
    // A new replica stops waiting for the source of its snapshot once it has synced with another peer.
    if (this.isBehind && !this.isJoining && this.#isNew) this.awaited &&= { ...this.awaited, isBehind: false };
    if (!gaps.isEmpty || batch.gaps !== undefined)
      isChanged = gaps.claiming(log.seen, batch.seen, batch.gaps ?? [], formerStamps(batch)) || isChanged;
    const fresh = this.claim(batch.seen);
    this.#dropRepeated();
    transfers.finish(peer, log.seen);
    if (this.pages !== null && log.seen.dominates(this.pages.vector)) [this.pages, this.#pagesPeer] = [null, null];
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
    now: number,
  ): Integrated | DeferredPull {
    const { log, clock, transfers, save } = this.#parts;
    // Only one snapshot transfer runs at a time.
    if (this.#pagesPeer !== null && this.#pagesPeer !== peer) return NOTHING_MORE;
    if (page.time > clock.limit(now)) return { kind: 'deferred', origin: from, aheadMs: clock.aheadMs(page.time, now) };
    // Another transfer delivered these writes after the page was requested.
    if (log.seen.dominates(page.vector)) return ASK_AGAIN;
    const earlier = page.after === null ? null : this.pages;
    // An earlier page may lack a write that was pruned, so the peer must have the one that replaced it.
    if (page.after !== null && (earlier?.after !== page.after || !target.dominates(earlier.target))) {
      if (earlier?.after === page.after) this.pages = null;
      return ASK_AGAIN;
    }
    clock.observe(page.time);
    const isBehind = dropForgotten(log, page) || this.#isNew || this.isBehind;
    // The peer may have compacted more since the first page, which does not reflect that.
    const vector = (earlier ?? page).vector.meet(page.vector);
    const allowed = this.#allowedOf(page);
    joinPage(log, { ...allowed, entries: this.staging.stage(allowed, from, target, vector) }, target);
    if (target.has(from)) log.addMember(from);
    this.awaited = { from, vector: page.vector.join(this.awaited?.vector), isBehind };
    this.pages = page.upTo === null ? null : { time: page.time, after: page.upTo, vector, target };
    this.#pagesPeer = page.upTo === null ? null : peer;
    if (page.upTo === null) {
      this.snapshot = vector.join(this.snapshot);
      this.staging.install();
      this.#dropRepeated();
      transfers.advance(peer, { received: base.join(vector), target }, false);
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

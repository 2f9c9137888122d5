import { compareKeys, type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { ARCHIVE_KEYS } from '../../base/limits.js';
import { type Refused, refused } from '../../base/outcome.js';
import type { StateMachine } from '../../base/state-machine.js';
import { Comparisons } from './anti-entropy/comparison.js';
import { Integration } from './anti-entropy/integration.js';
import { buildPage, SnapshotPin } from './anti-entropy/snapshot-transfer.js';
import { Transfers } from './anti-entropy/transfers.js';
import { askWithin, newsWithin, partOf, type ReplicaRestrictions, type Trust } from './anti-entropy/trust.js';
import { Undeliverable } from './anti-entropy/undeliverable.js';
import { checkAddress, checkRequest } from './anti-entropy/validation.js';
import { isBatch, partsOf, type Submission } from './calls.js';
import { AcceptClock, acceptTimeSpan } from './clock.js';
import { hasExpired } from './compaction/compact.js';
import { compactDue } from './compaction/policy.js';
import { Retention } from './compaction/retention.js';
import { CORE_LIMITS, type CoreLimits } from './limits.js';
import { acceptOfDevice } from './log/device-writes.js';
import { needsWholeHistory } from './log/key-history.js';
import { answerRetry } from './log/retries.js';
import { WriteLog } from './log/write-log.js';
import { ClockCorrection } from './membership/clock-correction.js';
import { CopyDetector, OwnStamps } from './membership/copies.js';
import { Membership } from './membership/membership.js';
import { moveWrites, type Shift } from './membership/restamp.js';
import { NOBODY } from './messages/bundle.js';
import type { Conflict } from './messages/conflict.js';
import {
  type BatchPart,
  type ClusterTerms,
  type DeferredPull,
  EDITION,
  type Horizon,
  type Integrated,
  type PullBatch,
  type PullRequest,
  type ReadReply,
  type ReadRequest,
  type Renewal,
  type SnapshotPage,
  type UpdateNotice,
  type WriteReply,
} from './messages/messages.js';
import type { SurveyState } from './messages/survey.js';
import type { CoreParts } from './parts.js';
import type { ReplicaStorage } from './ports.js';
import { Reader } from './reader.js';
import type { VersionVector } from './version-vector.js';
import { type AcceptStamp, stampOrder, type Write } from './write.js';

/** The most uptime that a restart can lose. */
const UPTIME_KEPT_MS = 600_000;

export interface ReplicaConfig<Op, Value> {
  readonly origin: Origin;
  readonly terms: ClusterTerms;
  readonly machine: StateMachine<Op, Value>;
  readonly storage: ReplicaStorage<Op>;
  /** How far a peer's hybrid accept time may be ahead of the wall clock. Null or absent: no limit. */
  readonly maxDriftMs?: number | null;
  /** False to disable copy detection, where the data is never copied. Default: true. */
  readonly hasCopies?: boolean;
  /** A monotonic clock in milliseconds. Without one, a hybrid clock stops while it is ahead of the wall clock. */
  readonly steady?: () => number;
  /** The replica's run number, which grows with each start. */
  readonly life?: number;
  /** The peers that the replica is linked with: by id, or by address while the id is not known. */
  readonly peers?: Iterable<string>;
  /** The trust policy. Absent: every replica is fully trusted. */
  readonly trust?: Trust<Op> | undefined;
  /** Replaces some of `CORE_LIMITS`. */
  readonly limits?: Partial<CoreLimits>;
}

type Mutable<T> = { -readonly [Field in keyof T]: T[Field] };

export interface PullLimits {
  readonly writesMax: number;
  readonly bytesMax: number;
  /** True to ask for a report of what the members attest. */
  readonly report?: boolean;
  /** As in `PullRequest`. */
  readonly reportHops?: number | undefined;
  /** True to compare the next range of keys with the peer. */
  readonly compare?: boolean;
}

/**
 * A Bayou replica without I/O. Each method is one step from plain values to a plain value, and `now` is the wall clock
 * in milliseconds. After a step, the caller must flush the storage before it sends the result, or a crash could roll
 * back an acknowledged change. Further steps may run during a flush.
 */
export class Replica<Op, Value> {
  readonly origin: Origin;
  readonly id: ReplicaId;
  readonly terms: ClusterTerms;
  /** The run number, which grows with each start. */
  readonly life: number;
  readonly reader: Reader<Op, Value>;
  readonly #storage: ReplicaStorage<Op>;
  readonly #parts: CoreParts<Op, Value>;
  readonly #clock: AcceptClock;
  readonly #log: WriteLog<Op, Value>;
  readonly membership: Membership;
  readonly #integration: Integration<Op, Value>;
  readonly #correction: ClockCorrection<Op, Value>;
  readonly #undeliverable: Undeliverable<Op, Value>;
  readonly #copies = new CopyDetector();
  readonly #pin = new SnapshotPin();
  readonly #steady: (() => number) | null;
  readonly #hasCopies: boolean;
  #storedUptime = 0;
  /** True if a peer has shown that another process issued stamps under this replica's origin. */
  #isForked = false;
  /** The origin that this replica's writes were moved to; null if they were not. */
  #movedTo: Origin | null = null;

  constructor(config: ReplicaConfig<Op, Value>) {
    const { origin, terms, machine, storage, trust = null } = config;
    this.origin = origin;
    this.id = replicaIdOf(origin);
    this.terms = terms;
    this.#storage = storage;
    this.life = config.life ?? 0;
    this.#steady = config.steady ?? null;
    this.#hasCopies = config.hasCopies !== false;
    const state = storage.loadState();
    const stored = state?.compaction;
    const isUpgraded = stored === undefined && (state !== null || storage.highestTime > 0);
    const retainedMs = terms.clock === 'hybrid' ? 2 * terms.retryWindowMs : 0;
    const retention = new Retention(retainedMs, stored?.retention ?? null, isUpgraded);
    const [order, retryWindow] = [stampOrder(terms.tieBreak), acceptTimeSpan(terms.clock, terms.retryWindowMs)];
    const rules = { machine, order, retryWindow, limits: { ...CORE_LIMITS, ...config.limits } };
    const log = new WriteLog(storage, rules, {
      isWhole: terms.history === 'whole',
      uptime: () => retention.uptime,
      areMembersCurrent: () => this.membership.areCurrent,
      prunes: () => !trust?.own(),
      beforeChange: (key, write) => {
        this.reader.changing(key, write);
        trust?.changing(key);
      },
    });
    const clock = new AcceptClock(terms.clock, config.maxDriftMs ?? null, this.#steady);
    // Appends and merges that two sides compacted separately cannot be merged, so the first compaction awaits all peers.
    const expected = (): Iterable<string> => (log.baseTime > 0 ? [] : (config.peers ?? []));
    const members = new Membership({ self: origin, seen: log.seen, kept: state, expected });
    const stamps = new OwnStamps({
      delivered: state?.delivered ?? null,
      begun: log.seen.get(origin),
      gaps: stored?.starts.of === origin ? stored.starts.gaps : [],
      hasWriteAt: (time) => log.baseVector.covers(origin, time) || log.first(origin, time - 1)?.acceptTime === time,
    });
    const save = (): void => this.#saveState();
    const transfers = new Transfers(state?.resume ?? null, (peer) => this.limitsOf(peer) !== null, save);
    const comparisons = new Comparisons(log);
    const parts = { self: origin, log, clock, members, stamps, transfers, retention, comparisons, trust, save };
    [this.#parts, this.#log, this.#clock, this.membership] = [parts, log, clock, members];
    const integration = new Integration(parts, stored);
    // An earlier edition may have stopped in the middle of a snapshot transfer.
    if (isUpgraded && (state?.store != null || log.isAheadOf(log.seen))) {
      integration.awaited = { from: origin, vector: log.baseVector.clone(), isBehind: true };
    }
    this.#integration = integration;
    this.#correction = new ClockCorrection(parts, integration);
    this.#undeliverable = new Undeliverable(parts);
    const highest = integration.corrections.length > 0 ? this.#correction.highestTime : storage.highestTime;
    clock.observe(Math.max(highest, log.seen.highestTime(), log.baseTime, state?.clock ?? 0));
    this.reader = new Reader({ ...parts, integration, life: this.life, pin: (now) => this.#pin.renew(now) });
    log.raiseSeen(origin, 0);
  }

  /** The state from which it answers surveys; null while its claims have gaps. */
  get standpoint(): SurveyState | null {
    return this.#integration.isBehind ? null : this.membership.standpoint;
  }

  /** A copy of the version vector. */
  seen(): VersionVector {
    return this.#log.seen.clone();
  }

  /** Adds a member that has no writes yet. */
  meet(member: Origin): void {
    this.#log.addMember(member);
  }

  /** Accepts a client's write or batch. */
  accept(request: Submission<Op>, now: number): WriteReply | Refused {
    if (this.#copies.copied !== null && this.#movedTo === null) return refused('ERR_COPIED', this.#copies.copied);
    const unmet = this.reader.unmet(request.needs);
    if (unmet !== null) return unmet;
    const saw = isBatch(request) ? request.saw : undefined;
    // A device's retries are recognized by its mark.
    const again = saw === undefined ? answerRetry(this.#log, request) : null;
    if (again !== null) return again;
    const denied = this.#denied(partsOf(request));
    if (denied !== null) return denied;

    let known = request.after;
    const { corrections } = this.#integration;
    // A session may have observed this clock while it is ahead of the wall clock.
    if (known > this.#clock.limit(now) && known > this.#clock.reading(now)) {
      const isCorrected = corrections.some(({ least = 0, upTo }) => least <= known && known <= upTo);
      if (!isCorrected || !this.#clock.isWrong(known, now)) {
        const ahead = this.#clock.aheadMs(known, now);
        const message = `the session of client ${request.client} is ${ahead} ms ahead of the wall clock of replica ${this.id}`;
        return refused('ERR_CLOCK_DRIFT', message);
      }
      known = 0;
    }
    if (this.#movedTo === null && corrections.some(({ origin }) => origin === this.origin)) {
      return refused(
        'ERR_CLOCK_DRIFT',
        `replica ${this.id} has corrected its clock, and has yet to take a new incarnation`,
      );
    }
    const { stamps, retention } = this.#parts;
    if (stamps.takeStoreTurn(now)) this.#saveState();
    const acceptTime = this.#clock.next(known, now);
    if (acceptTime === null) return refused('ERR_CLOCK_EXHAUSTED', `replica ${this.id} has no accept time left`);
    const stamp = { origin: this.#movedTo ?? this.origin, acceptTime };
    const after = (ms: number): number => this.#clock.after(acceptTime, ms, now);
    const { machine } = this.#log.rules;
    const amongReleased = this.membership.hasEarlier;
    const writes = writesOf(request, stamp, (operation) => machine.accepted(operation, after, amongReleased));
    const isFirst = this.#hasCopies && stamps.issued(acceptTime);
    // A copy with a logical clock issues the same accept times, so only those sent in batches count there.
    if (this.#hasCopies && this.terms.clock === 'hybrid') stamps.claim(acceptTime);
    if (saw === undefined) this.#log.accept(writes, known);
    else acceptOfDevice(this.#log, writes, Math.min(request.after, acceptTime), saw);
    if (retention.arrived(acceptTime, now) || isFirst) this.#saveState();
    return { kind: 'accepted', stamp };
  }

  /** The reason to refuse these operations of a client; null if there is none. */
  #denied(parts: readonly BatchPart<Op>[]): Refused | null {
    const { rules } = this.#log;
    for (const { key, operation } of parts) {
      if (key.startsWith(ARCHIVE_KEYS)) return refused('ERR_INVALID_KEY', `${JSON.stringify(key)} is reserved`);
      const lacks = rules.machine.lacks(operation);
      if (lacks !== null) return refused('ERR_PROCEDURE', `replica ${this.id} has no merge procedure ${lacks}`);
      if (!needsWholeHistory(operation, rules)) continue;
      const message = `the merge reads other keys, but replica ${this.id} does not keep their whole history`;
      return refused('ERR_PRUNED', message);
    }
    for (const { key, operation } of parts) {
      const why = this.#parts.trust?.refusalOf(key, operation) ?? null;
      if (why !== null) return refused('ERR_DENIED', why);
    }
    return null;
  }

  /** The restrictions of another replica; null if it is fully trusted. */
  limitsOf(peer: ReplicaId): ReplicaRestrictions | null {
    return this.#parts.trust?.limitsOf(peer) ?? null;
  }

  /** The refusal for a peer whose permissions were revoked; null if they were not. */
  revoked(peer: ReplicaId): Refused | null {
    if (this.limitsOf(peer)?.isRevoked !== true) return null;
    return refused('ERR_DENIED', `the permissions of replica ${peer} were revoked`);
  }

  /** Keeps the origins for which the peer is trusted. */
  trusted(peer: ReplicaId, claims: VersionVector): VersionVector {
    const limits = this.limitsOf(peer);
    return limits === null ? claims : partOf(claims, limits);
  }

  /** Keeps the part of an update notice for which the peer is trusted. */
  trustedNews(news: UpdateNotice): UpdateNotice {
    const limits = this.limitsOf(replicaIdOf(news.from));
    return limits === null ? news : newsWithin(news, limits);
  }

  read(request: ReadRequest, now: number): ReadReply<Value> | Refused {
    return this.reader.read(request, now);
  }

  /** The reason to refuse a peer's request or notice; null if there is none. */
  refusalOf(request: PullRequest | UpdateNotice): Refused | null {
    const revoked = this.revoked(replicaIdOf(request.from));
    if (revoked !== null) return revoked;
    // Not ERR_COPIED, which would make the peer fence itself.
    if (this.#copies.copied !== null)
      return refused('ERR_FORGED_STAMPS', `${this.origin} is refused: ${this.#copies.copied}`);
    const refusal = checkRequest(request, this.origin, this.terms, this.#log.seen, this.membership);
    // The peer may still name the stamps that were moved.
    if (refusal?.code !== 'ERR_FORGED_STAMPS' || this.#movedTo === null) return refusal;
    return refused('ERR_BEHIND', `replica ${this.id} is about to take a new incarnation`);
  }

  /**
   * True if a request or notice is addressed to this replica. The later incarnations that it names then count even if
   * it is refused, or two replicas that each know a later incarnation of the other would deadlock.
   */
  isAddressed(request: PullRequest | UpdateNotice): boolean {
    return checkAddress(request, this.origin, this.terms) === null;
  }

  /** Records a later incarnation of this replica in a peer's `vector`. This replica must then supersede it. */
  noteSuccessor(vector: VersionVector): void {
    const successor = this.membership.successorIn(vector);
    if (successor !== null) this.#log.addMember(successor);
    // The replica takes a new incarnation anyway, and may not learn again that a copy issued stamps.
    if (this.successor !== null && !this.#parts.stamps.heard(vector.get(this.origin))) this.#isForked = true;
  }

  /** The latest incarnation of its id that the replica knows of; null if that is this one. */
  get successor(): Origin | null {
    return this.membership.successorOf(this.origin);
  }

  /**
   * Serves the next batch of a pull, statelessly. A requester that lacks compacted writes first gets snapshot pages.
   */
  serve(request: PullRequest, now: number): PullBatch<Op> | Refused {
    const refusal = this.refusalOf(request) ?? this.#copies.check(request, this.#log.seen);
    const { log, stamps, retention, comparisons } = this.#parts;
    const isPeer = request.from !== NOBODY;
    // Stamps that only the requester's unfinished transfer knows of are in no batch that this replica pulls.
    const target = request.resume?.target.get(this.origin) ?? 0;
    const isReverted = refusal?.code === 'ERR_FORGED_STAMPS' && target > this.lastOwn && target <= this.reading(now);
    if (isReverted && isPeer && this.limitsOf(replicaIdOf(request.from)) === null) this.#copies.fence(refusal.message);
    if (refusal !== null) return refusal;
    if (isPeer) stamps.noteCompacted(request.compacted ?? 0);
    if (isPeer && !this.#checkOwnClaim(request.from, request.seen, now)) {
      return this.refusalOf(request) as Refused;
    }
    if (log.isAheadOf(log.seen)) return refused('ERR_BEHIND', `replica ${this.id} is catching up`);
    this.#clock.observe(request.seen.highestTime(this.#clock.limit(now)));
    if (isPeer) log.addMember(request.from);
    if (isPeer && this.membership.runs(request.from, request.edition)) this.#saveState();
    const report = request.report ? this.membership.report(this.#clock, now) : null;
    if (report !== null) this.#saveState();
    const { resume, compare } = request;
    const resumed = resume !== null && log.seen.dominates(resume.target);
    stamps.claim(this.lastOwn);
    const known = resumed ? resume.received : request.seen;
    const { corrections } = this.#integration;
    const { horizon } = retention;
    const isPaged = log.isAheadOf(known);
    const store = isPaged ? this.#page(request, now) : null;
    const { writes, more } = isPaged ? { writes: [], more: true } : log.nextBatch(known, request);
    // If the transfer stops here, the requester may claim up to any write of this batch.
    if (more) for (const { origin, acceptTime } of writes) if (origin === this.origin) stamps.claim(acceptTime);
    let left = more && resume === null && !isPaged ? log.countMissing(known) - writes.length : null;
    if (store?.after === null) left = this.#storage.keyCount + this.#storage.size - store.entries.length;
    const standing = { base: log.baseTime, floor: 0, clock: this.membership.attested, members: this.members.length };
    const batch: Mutable<PullBatch<Op>> = {
      from: this.origin,
      resumed,
      writes,
      seen: log.seen.clone(),
      more,
      standing,
      store,
      left,
      report,
      edition: EDITION,
    };
    if (log.replaced.size > 0) batch.replaced = log.replaced.clone();
    if (corrections.length > 0) batch.corrections = corrections;
    if (horizon.setAt > 0) batch.horizon = horizon;
    if (this.#correction.isAhead(request, now)) batch.isAhead = true;
    if (compare !== undefined && !more && this.#integration.awaited === null) {
      batch.comparison = comparisons.answer(compare, this.reading(now), now);
    }
    return batch;
  }

  /** Builds the next snapshot page. A requester that has missed no forgotten delete gets only what it lacks. */
  #page(
    { from, seen, store, edition = 1, compacted = 0, writesMax, bytesMax }: PullRequest,
    now: number,
  ): SnapshotPage<Op> {
    this.#pin.renew(now);
    const upTo = seen.dominates(this.#log.archive.forgotten) ? compacted : 0;
    return buildPage(this.#log, {
      after: store?.time === this.#log.baseTime ? store.after : null,
      upTo: null,
      writesMax,
      bytesMax,
      hasArchive: edition >= 3 || from === NOBODY,
      hasCompacted: ({ origin, acceptTime }) => acceptTime <= upTo && seen.covers(origin, acceptTime),
    });
  }

  /** The next request to a peer. It continues that peer's transfer or an interrupted one, or starts a new one. */
  nextPull(peer: ReplicaId, limits: PullLimits): PullRequest {
    const seen = this.#log.seen.clone();
    const resume = this.#parts.transfers.resume(peer, this.#log.seen);
    const theirs = this.limitsOf(peer);
    return {
      terms: this.terms,
      from: this.origin,
      to: peer,
      seen,
      resume: theirs === null ? resume : askWithin(seen, resume, theirs),
      store: this.#integration.store,
      report: limits.report === true,
      reportHops: limits.reportHops,
      clock: this.membership.attested,
      life: this.life,
      outside: false,
      compacted: this.#log.baseTime === 0 ? undefined : Math.min(this.#log.emptyUpTo, this.#log.baseTime),
      compare:
        theirs === null && (limits.compare || this.isComparing(peer))
          ? this.#parts.comparisons.request(peer)
          : undefined,
      // One write is enough to find out whether the transfer still has to wait.
      writesMax: this.#parts.transfers.waits(peer) ? 1 : limits.writesMax,
      bytesMax: limits.bytesMax,
      edition: EDITION,
    };
  }

  /**
   * Validates and applies the reply to `request`. Received writes are claimed, served to peers and used for pruning
   * only after the final batch. A write too far ahead of the wall clock truncates the batch, and defers the rest.
   */
  integrate(
    peer: ReplicaId,
    request: PullRequest,
    batch: PullBatch<Op>,
    now: number,
  ): Integrated | DeferredPull | Refused | Renewal {
    const { corrections } = this.#integration;
    const outcome = this.#integration.take(peer, request, batch, now);
    // The writes that were dropped may have dragged the clock along.
    if (corrections !== this.#integration.corrections && this.#clock.isWrong(this.#clock.latest, now)) {
      this.#clock.reset(Math.max(this.#correction.highestTime, this.membership.attested));
    }
    const isTrusted = this.limitsOf(peer) === null;
    if (isTrusted) this.#parts.stamps.noteCompacted(batch.standing.base);
    if (outcome.kind === 'refused' && outcome.code === 'ERR_FORGED_STAMPS' && isTrusted)
      this.#copies.fence(outcome.message);
    if (outcome.kind === 'refused' || outcome.kind === 'renew') return outcome;
    if (outcome.kind === 'integrated') this.#checkOwnClaim(batch.from, batch.seen, now);
    if (!isTrusted || (outcome.kind === 'integrated' && outcome.more)) return outcome;
    for (const { origin, acceptTime } of outcome.kind === 'integrated' && !this.isBehind
      ? this.#undeliverable.firsts
      : []) {
      if (origin === this.origin)
        return { kind: 'renew', message: `replica ${this.id} has writes outside its permissions` };
      // Until every member has reported, another one may still deliver the writes of an ended replica.
      if (this.stable > 0) this.#undeliverable.dropFrom(origin, acceptTime);
    }
    this.#correction.note(batch, now);
    if (!this.#correction.isDue) return outcome;
    return { kind: 'renew', message: `the clock of replica ${this.id} was far ahead, as replica ${peer} confirms` };
  }

  /** True while the replica locates a difference from the peer, so that the next pull is due immediately. */
  isComparing(peer: ReplicaId): boolean {
    return this.#parts.comparisons.isLocating(peer);
  }

  /** True if a peer of an earlier edition has not admitted this replica, but would on the next request. */
  mayEnter(request: PullRequest, { seen, standing: { floor } }: PullBatch<Op>): boolean {
    return request.clock < floor && floor <= this.membership.attested && this.lastOwn === 0 && !seen.has(this.origin);
  }

  /** Records a peer's claim to this replica's writes. False if it reveals another process under this origin. */
  #checkOwnClaim(peer: Origin, vector: VersionVector, now: number): boolean {
    const isLimited = this.limitsOf(replicaIdOf(peer)) !== null;
    if (!isLimited) this.#undeliverable.note(replicaIdOf(peer), vector);
    if (!this.#hasCopies) return true;
    const claimed = vector.get(this.origin);
    if (!this.#parts.stamps.heard(claimed) && !isLimited) {
      this.#copies.fence(`${peer} holds writes of ${this.origin} up to ${claimed}, which this replica never sent`);
      return false;
    }
    if (this.#parts.stamps.takeStoreTurn(now)) this.#saveState();
    return true;
  }

  /** Stops issuing stamps, because a peer refuses this replica as a copy. */
  fence(why: string): void {
    this.#copies.fence(why);
  }

  /** The update notice for `peer`, which already knows of `known`; null if there is nothing new. */
  nextNews(peer: ReplicaId, known: VersionVector): UpdateNotice | null {
    const fresh = known.missing(this.#log.seen);
    return fresh === null ? null : { terms: this.terms, from: this.origin, to: peer, fresh };
  }

  /** The part of a peer's vector that this replica lacks and could accept; null if there is none. */
  missing(theirs: VersionVector, now: number): VersionVector | null {
    return this.#log.seen.missing(theirs, this.#clock.limit(now));
  }

  /** Records an interrupted pull from `peer`, for the next pull to resume. */
  interrupted(peer: ReplicaId): void {
    this.#parts.transfers.interrupt(peer);
    this.#integration.interrupted(peer);
  }

  /** Prunes some of the writes that a pull has replaced. True if more remain. */
  prune(): boolean {
    return this.#log.prune();
  }

  /** Runs one step of compaction and expiry. True if more work remains. */
  compact(now: number): boolean {
    const { log, retention } = this.#parts;
    retention.advance(this.#steady?.() ?? now);
    log.ledger.expire();
    const isCounting = this.#storage.size > 0 || log.ledger.size > 0;
    if (isCounting && retention.uptime >= this.#storedUptime + UPTIME_KEPT_MS) this.#saveState();
    if (this.#integration.isBehind || this.#integration.isJoining || this.#pin.holds(now)) return false;
    const { tombstones } = log.archive;
    const isSweeping = log.archive.sweep(log.limits.tombstonesMax, log.limits.compactionWrites, log.baseTime);
    if (tombstones !== log.archive.tombstones) this.#saveState();
    if (!this.hasToCompact(now)) return isSweeping;
    const holds = { plausible: this.#correction.plausible(now), undeliverable: () => this.#undeliverable.firsts };
    return compactDue(this.#parts, this.#integration, holds, now) || isSweeping;
  }

  /** Sets how long writes wait for absent members, for the whole cluster; null for no limit. */
  setHorizon(ms: number | null, now: number): void {
    const { horizon } = this.#parts.retention;
    if (horizon.setAt > 1 && horizon.ms === ms) return;
    this.#parts.retention.adopt({ ms, setAt: Math.max(Math.floor(now), horizon.setAt + 1, 2) });
    this.#saveState();
  }

  get horizon(): Horizon {
    return this.#parts.retention.horizon;
  }

  /** Stops waiting for a replica. If it returns, it takes a new incarnation, and its writes keep their stamps. */
  retire(id: ReplicaId): Refused | null {
    if (id === this.id)
      return refused('ERR_IDENTITY', `replica ${id} cannot retire itself: run the command against another replica`);
    const origin = this.membership.view().find((member) => replicaIdOf(member) === id);
    if (origin === undefined) return refused('ERR_UNKNOWN_ID', `replica ${this.id} knows of no member ${id}`);
    this.membership.retire(origin);
    const { awaited } = this.#integration;
    if (awaited !== null && replicaIdOf(awaited.from) === id) this.#integration.awaited = null;
    this.#saveState();
    return null;
  }

  /** Ends this incarnation. The next step is to open the storage under a new one. */
  leave(now: number): void {
    const { log, stamps, retention } = this.#parts;
    const move = (origin: Origin, after: number | null, shift: Shift | null = null): void => {
      if (after === null) return;
      const movedTo = moveWrites(log, origin, after, `${this.life} ${now}`, shift);
      this.membership.retire(movedTo);
      retention.arrived(log.first(movedTo, 0)?.acceptTime ?? after, now);
      if (origin === this.origin) this.#movedTo = movedTo;
    };
    if (this.#movedTo === null) {
      const isForked = this.copied !== null || this.#isForked;
      if (isForked) move(this.origin, Math.max(stamps.ownAfter, log.baseVector.get(this.origin)));
      else if (this.#correction.isDue) this.#correction.apply(now, move);
      else move(this.origin, this.#undeliverable.dropOwn());
    }
    this.membership.leave();
    this.#parts.transfers.reset();
    this.#saveState();
  }

  get members(): readonly Origin[] {
    return this.membership.view();
  }

  /** The accept time of its own last write; 0 if it has none. */
  get lastOwn(): number {
    return this.#log.seen.get(this.origin);
  }

  /** How far its last write is ahead of the wall clock, if that exceeds the drift limit; else 0. */
  lastOwnAheadMs(now: number): number {
    return this.lastOwn > this.#clock.wallLimit(now) ? this.#clock.aheadMs(this.lastOwn, now) : 0;
  }

  /** The accept time up to which its own writes are known to have reached a peer, also before the last start. */
  get delivered(): number {
    return this.#parts.stamps.delivered;
  }

  /** The number of its own writes in the log after an accept time, counted up to `max`. */
  ownWritesAfter(acceptTime: number, max: number): number {
    const run = this.#storage.run(this.origin, acceptTime, Number.POSITIVE_INFINITY);
    let count = 0;
    while (count < max && run.next().done !== true) count += 1;
    run.return?.();
    return count;
  }

  /** True if the replica has left, and so must be opened under a new incarnation. */
  get hasLeft(): boolean {
    return this.membership.isRetired(this.origin);
  }

  /** Yields the log after `after` in stamp order, including the writes of unfinished transfers. */
  log(after: AcceptStamp | null): Generator<Write<Op>> {
    return this.#log.entries(after);
  }

  /** True if there are writes to compact, or expired values to drop, once they are stable. */
  hasToCompact(now: number): boolean {
    return this.#storage.size > 0 || hasExpired(this.#log, this.reading(now) - 2 * this.#log.rules.retryWindow);
  }

  /** The current accept time, against which values expire. */
  reading(now: number): number {
    return this.#clock.reading(now);
  }

  /** The conflicts that are retained outside the log. */
  get retainedConflicts(): readonly Conflict<Op>[] {
    return this.#log.ledger.all;
  }

  get logSize(): number {
    return this.#storage.size;
  }

  get counts(): Readonly<Record<'keys' | 'tombstones' | 'conflicts' | 'evicted', number>> {
    const [{ tombstones }, { size: conflicts, evicted }] = [this.#log.archive, this.#log.ledger];
    return { keys: this.#storage.keyCount - tombstones - conflicts, tombstones, conflicts, evicted };
  }

  /** The ranges of keys that were found equal to a peer's, and the keys that were repaired, since the start. */
  get comparisons(): { readonly equal: number; readonly repaired: number } {
    return this.#parts.comparisons.counts;
  }

  /** True if the store may show writes that came in pages, and are not claimed yet. */
  get isJoining(): boolean {
    return this.#integration.awaited !== null;
  }

  /** No compacted write has a higher accept time; 0 if there are none. */
  get base(): number {
    return this.#log.baseTime;
  }

  /** Every member is known to hold every write up to this accept time; 0 if unknown. */
  get stable(): number {
    return this.membership.stable(this.#clock.latest);
  }

  /** The writes that unfinished transfers have delivered. */
  get received(): readonly VersionVector[] {
    return this.#parts.transfers.received;
  }

  /** True while the replica is catching up. Its claims have gaps, so it meets no session's needs. */
  get isBehind(): boolean {
    return this.#integration.isBehind;
  }

  /** The reason why the replica is fenced: it runs on copied or rolled-back data. Null if it is not. */
  get copied(): string | null {
    return this.#copies.copied;
  }

  /** The names of the missing merge procedures that operations in the log need. */
  get lacks(): readonly string[] {
    return this.#log.lacking.names();
  }

  /**
   * The replica's state outside its storage, as text. The exhaustive search treats replicas with equal texts and
   * storages as one. `restarts` adds the state that is read only after a restart. `lives` adds the run numbers of
   * requesters, which matter only if an older process may still send requests.
   */
  fingerprint({ restarts, lives }: { readonly restarts: boolean; readonly lives: boolean }): string {
    return [
      `${this.origin} ${this.life} clock ${this.#clock.latest} ${this.#pin.fingerprint()}`,
      this.#log.fingerprint(),
      this.membership.fingerprint(),
      this.#parts.transfers.fingerprint(this.#log.seen, restarts),
      this.#integration.fingerprint(),
      lives ? `${this.#copies.fingerprint()} ${this.#parts.stamps.fingerprint()}` : `${this.#copies.copied}`,
    ].join(' | ');
  }

  /** About how many bytes a write takes in a batch. */
  bytesOf(write: Write<Op>): number {
    return this.#log.bytesOf(write);
  }

  #saveState(): void {
    const { pages, awaited, snapshot, corrections } = this.#integration;
    const { baseTime, baseVector, replaced, archive } = this.#log;
    const { latest } = this.#parts.transfers;
    this.#storedUptime = this.#parts.retention.uptime;
    this.#storage.saveState({
      baseTime,
      baseVector: baseVector.clone(),
      replaced: replaced.clone(),
      retired: this.membership.retired,
      clock: this.membership.attested,
      delivered: this.#parts.stamps.delivered,
      current: this.membership.current,
      resume: latest && { received: latest.received, target: latest.target },
      store: this.#integration.store,
      compaction: {
        retention: this.#parts.retention.state,
        tombstones: archive.tombstones,
        forgotten: archive.forgotten.clone(),
        pages,
        awaited,
        snapshot,
        corrections,
        starts: { of: this.origin, gaps: this.#parts.stamps.gaps },
        isMixed: this.membership.isMixed,
      },
    });
  }
}

/** The writes of a request under one stamp, ascending by key. `accepted` converts an operation for the log. */
export function writesOf<Op>(
  request: Submission<Op>,
  { origin, acceptTime }: AcceptStamp,
  accepted: (operation: Op) => Op,
): readonly Write<Op>[] {
  const { client, clientTime } = request;
  if (!isBatch(request)) {
    return [{ origin, acceptTime, client, clientTime, key: request.key, operation: accepted(request.operation) }];
  }
  return request.parts
    .map((part) => {
      const operation = accepted(part.operation);
      return { origin, acceptTime, client, clientTime, key: part.key, operation, part: true as const };
    })
    .sort((a, b) => compareKeys(a.key, b.key));
}

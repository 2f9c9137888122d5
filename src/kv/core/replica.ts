import { type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { TIME_MAX } from '../../base/limits.js';
import { isRefused, type Refused, refused } from '../../base/outcome.js';
import type { StateMachine } from '../../base/state-machine.js';
import { Acceptor } from './acceptor.js';
import { Comparisons } from './anti-entropy/comparison.js';
import { Gaps } from './anti-entropy/gaps.js';
import { Integration } from './anti-entropy/integration.js';
import { KeyExchange } from './anti-entropy/key-exchange.js';
import { Responder } from './anti-entropy/responder.js';
import { Transfers } from './anti-entropy/transfers.js';
import { unclaimedOf } from './anti-entropy/unclaimed.js';
import { checkAddress, checkRequest } from './anti-entropy/validation.js';
import type { Submission } from './calls.js';
import { AcceptClock, acceptTimeSpan } from './clock.js';
import { hasExpired, type KeepsExpired } from './compaction/compact.js';
import { compactDue } from './compaction/policy.js';
import { Retention } from './compaction/retention.js';
import { DriftLimit } from './drift-limit.js';
import { CORE_LIMITS, type CoreLimits } from './limits.js';
import type { KeyRules } from './log/key-rules.js';
import { WriteLog } from './log/write-log.js';
import { Corrections } from './membership/corrections.js';
import { Delivery } from './membership/delivery.js';
import { Membership } from './membership/membership.js';
import { freshOrigin, moveWrites } from './membership/moves.js';
import { Skips } from './membership/skips.js';
import { isSameStart, runAt, skipping } from './membership/starts.js';
import { NOBODY } from './messages/bundle.js';
import type { Conflict } from './messages/conflict.js';
import {
  type ClusterTerms,
  type Correction,
  type DeferredPull,
  EDITION,
  type Fork,
  type Gap,
  type Horizon,
  type Integrated,
  type PullBatch,
  type PullRequest,
  type ReadReply,
  type ReadRequest,
  type Renewal,
  type UpdateNotice,
  type WriteReply,
} from './messages/messages.js';
import type { SurveyState } from './messages/survey.js';
import type { CoreParts } from './parts.js';
import type { CompactionState, ReplicaStorage } from './ports.js';
import { Reader } from './reader.js';
import { RecordRelay } from './restricted/record-relay.js';
import { RestrictedPeers } from './restricted/restricted-peers.js';
import { Stranded } from './restricted/stranded.js';
import {
  askWithin,
  isWithinLimits,
  newsWithin,
  partOf,
  type ReplicaRestrictions,
  type Trust,
} from './restricted/trust.js';
import { Undeliverable } from './restricted/undeliverable.js';
import { stateOf } from './state.js';
import { type Clocks, TimeOfDay, type TimeOfDayState } from './time-of-day.js';
import { VersionVector } from './version-vector.js';
import { type AcceptStamp, stampOrder, type Write } from './write.js';

/** The most uptime that a restart can lose. */
const UPTIME_KEPT_MS = 600_000;
/** The same while writes wait for their retries, so that a program which only runs briefly compacts too. */
const RETAINING_KEPT_MS = 5_000;
/** The clocks are stored at least this often. */
const CLOCKS_KEPT_MS = 6 * 3_600_000;

/** The writes that a restriction keeps apart from one of two neighbours. */
export interface Blocked {
  /** The numbers of stranded writes that this replica has and the peer lacks, and the other way round. */
  readonly strandedHere: number;
  readonly strandedThere: number;
  /** The replicas whose writes the peer has, and that reach this replica by no other link. */
  readonly cutOff: readonly ReplicaId[];
}

export interface ReplicaConfig<Op, Value> {
  readonly origin: Origin;
  readonly terms: ClusterTerms;
  readonly machine: StateMachine<Op, Value>;
  readonly storage: ReplicaStorage<Op>;
  /**
   * How far the hybrid accept times of peers and sessions may be ahead of the time of day; null: any distance. Absent: 26
   * hours for restricted peers and for sessions, and no limit for other peers.
   */
  readonly maxDriftMs?: number | null | undefined;
  /** A wall clock before this time, in milliseconds, is taken for one that was never set. Default: 0. */
  readonly earliestMs?: number;
  /** False to record no starts, where the data is never copied. Default: true. */
  readonly hasCopies?: boolean;
  /** A monotonic clock in milliseconds. Without one, a hybrid clock stops while it is ahead of the time of day. */
  readonly steady?: () => number;
  /** The replica's run number, which grows with each start. */
  readonly life?: number;
  /** A random number that no other run has, also none on a copy of this storage. Default: `life`. */
  readonly runId?: number;
  /** The peers that the replica is linked with: by id, or by address while the id is not known. */
  readonly peers?: Iterable<string>;
  /** The trust policy. Absent: every replica is fully trusted. */
  readonly trust?: Trust<Op> | undefined;
  /** Replaces some of `CORE_LIMITS`. */
  readonly limits?: Partial<CoreLimits>;
}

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
  readonly exchange: KeyExchange<Op, Value>;
  readonly #storage: ReplicaStorage<Op>;
  readonly #parts: CoreParts<Op, Value>;
  readonly #clock: AcceptClock;
  readonly #log: WriteLog<Op, Value>;
  readonly membership: Membership;
  readonly #integration: Integration<Op, Value>;
  readonly #stranded: Stranded<Op, Value>;
  readonly #relay: RecordRelay<Op, Value>;
  readonly #undeliverable: Undeliverable<Op, Value>;
  readonly #acceptor: Acceptor<Op, Value>;
  readonly #responder: Responder<Op, Value>;
  readonly #steady: (() => number) | null;
  readonly #runId: number;
  #storedUptime = 0;
  /** The accept time after which this replica's stamps may also have been issued by a copy with the same start. */
  #conflatedAfter: number | null = null;

  constructor(config: ReplicaConfig<Op, Value>) {
    const { origin, terms, machine, storage, trust = null } = config;
    this.origin = origin;
    this.id = replicaIdOf(origin);
    this.terms = terms;
    this.#storage = storage;
    this.life = config.life ?? 0;
    this.#steady = config.steady ?? null;
    this.#runId = config.runId ?? this.life;
    const state = storage.loadState();
    const stored = state?.compaction;
    const isUpgraded = stored === undefined && (state !== null || storage.highestTime > 0);
    const retainedMs = terms.clock === 'hybrid' ? 2 * terms.retryWindowMs : 0;
    const retention = new Retention(retainedMs, stored?.retention ?? null, isUpgraded);
    const order = stampOrder(terms.tieBreak);
    const retryWindow = acceptTimeSpan(terms.clock, terms.retryWindowMs);
    const limits = { ...CORE_LIMITS, ...config.limits };
    const rules = { machine, order, retryWindow, mayJump: terms.clock === 'hybrid', limits };
    const uptime = (): number => retention.uptime;
    const log = new WriteLog(storage, rules, {
      isWhole: terms.history === 'whole',
      uptime,
      areMembersCurrent: () => this.membership.areCurrent,
      namesOverwritten: (of) => this.membership.isCurrent(of) || !this.membership.isMixed,
      prunes: () => !trust?.own(),
      mayBeOmitted: (of) => trust?.isRestricted(replicaIdOf(of)) === true,
      beforeChange: (key, write) => {
        this.reader.changing(key, write);
        trust?.changing(key);
      },
    });
    // Appends and merges that two sides compacted separately cannot be merged, so the first compaction awaits all peers.
    const expected = (): Iterable<string> => (log.baseTime > 0 ? [] : (config.peers ?? []));
    const members = new Membership({ self: origin, seen: log.seen, kept: state, expected });
    const delivery = new Delivery(Math.min(state?.delivered ?? TIME_MAX, log.seen.get(origin)));
    const skips = new Skips(log, stored?.wall?.skip ?? null);
    const steady = terms.clock === 'hybrid' ? this.#steady : null;
    const isRestricted = (): boolean => trust?.own() != null;
    const day = new TimeOfDay({ steady, uptime, earliestMs: config.earliestMs ?? 0, isRestricted }, storedDay(stored));
    const isMixed = (): boolean => members.undated.length > 0;
    const clock = new AcceptClock(
      { kind: terms.clock, day, steady, skipMs: () => skips.offsetMs, mayDate: () => !isMixed() },
      stored?.clocks?.accept,
    );
    const drift = new DriftLimit(
      { clock, day, maxDriftMs: config.maxDriftMs, isMixed, uptime },
      stored?.clocks?.spentUpTo,
    );
    const corrections = new Corrections({ self: origin, log, clock, uptime }, stored?.corrections);
    const gaps = new Gaps(stored?.gaps);
    const restricted = new RestrictedPeers({
      trust,
      self: origin,
      seen: () => log.seen,
      members: () => members,
      uptime,
    });
    const save = (): void => this.#saveState();
    const transfers = new Transfers(state?.resume ?? null, (peer) => restricted.has(peer), save);
    const comparisons = new Comparisons(log);
    const parts = {
      self: origin,
      log,
      clock,
      day,
      drift,
      members,
      delivery,
      transfers,
      retention,
      comparisons,
      corrections,
      skips,
      gaps,
      restricted,
      trust,
      save,
    };
    this.#parts = parts;
    this.#log = log;
    this.#clock = clock;
    this.membership = members;
    const integration = new Integration(parts, stored);
    // An earlier edition may have stopped in the middle of a snapshot transfer.
    if (isUpgraded && (state?.store != null || log.isAheadOf(log.seen))) {
      integration.awaited = { from: origin, vector: log.baseVector.clone(), isBehind: true };
    }
    this.#integration = integration;
    this.exchange = new KeyExchange(parts, integration);
    this.#stranded = new Stranded(parts);
    this.#undeliverable = new Undeliverable(parts, this.#stranded);
    this.#relay = new RecordRelay(parts);
    this.#acceptor = new Acceptor(parts, config.hasCopies === false ? null : this.#runId);
    this.#responder = new Responder({ ...parts, integration, keyCount: () => storage.keyCount });
    const highest = corrections.all.length > 0 ? corrections.highestTime : storage.highestTime;
    clock.observe(Math.max(highest, log.seen.highestTime(), log.baseTime, state?.clock ?? 0));
    this.reader = new Reader({ ...parts, integration, life: this.life, pin: (now) => this.#responder.pin.renew(now) });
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
    if (this.copied !== null && this.#acceptor.movedTo === null) return refused('ERR_COPIED', this.copied);
    this.#observe(now);
    return this.reader.unmetForWrite(request.needs) ?? this.#acceptor.accept(request, now);
  }

  #observe(now: number): void {
    this.#parts.retention.advance(this.#steady?.() ?? now);
    if (this.terms.clock === 'hybrid') this.#parts.day.check(now);
  }

  /** The restrictions of another replica; null if it is fully trusted. */
  limitsOf(peer: ReplicaId): ReplicaRestrictions | null {
    return this.#parts.restricted.limitsOf(peer);
  }

  /** Trusts a restricted peer fully until one pull from it is complete, so that its stranded writes arrive. */
  acceptFrom(peer: ReplicaId, now: number): void {
    const { restricted } = this.#parts;
    this.#observe(now);
    // It is null for a peer that is unrestricted, or accepted already.
    if (restricted.limitsOf(peer)?.isRevoked !== false) return;
    restricted.accept(peer);
    this.#integration.forget(peer);
  }

  /** The peers whose writes are being accepted. */
  get accepted(): readonly ReplicaId[] {
    return this.#parts.restricted.accepted;
  }

  /** What a restriction keeps from this replica, or from the peer. */
  blockedWith(peer: ReplicaId, now: number): Blocked {
    const { restricted } = this.#parts;
    this.#observe(now);
    const cutOff = this.isReceiving ? [] : restricted.cutOffBy(peer);
    return { strandedHere: this.#stranded.countFor(peer), strandedThere: restricted.strandedAt(peer), cutOff };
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
    if (limits === null) return news;
    this.#parts.restricted.hearNews(replicaIdOf(news.from), news.fresh);
    return newsWithin(news, limits);
  }

  read(request: ReadRequest, now: number): ReadReply<Value> | Refused {
    return this.reader.read(request, now);
  }

  /** The reason to refuse a peer's request or notice; null if there is none. */
  refusalOf(request: PullRequest | UpdateNotice): Refused | null {
    const revoked = this.revoked(replicaIdOf(request.from));
    if (revoked !== null) return revoked;
    const seen = this.limitsOf(replicaIdOf(request.from)) === null ? this.#log.seen : null;
    // Not ERR_COPIED, which would make the peer fence itself.
    const refusal =
      this.copied === null
        ? checkRequest(request, this.origin, this.terms, seen, this.membership)
        : refused('ERR_FORGED_STAMPS', `${this.origin} is refused: ${this.copied}`);
    // The peer may still name the stamps that were moved. And `leave` may fence a replica whose disk is sound.
    if (refusal?.code !== 'ERR_FORGED_STAMPS' || this.#acceptor.movedTo === null) return refusal;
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
  }

  /** The latest incarnation of its id that the replica knows of; null if that is this one. */
  get successor(): Origin | null {
    return this.membership.successorOf(this.origin);
  }

  /** Serves the next batch of a pull, statelessly. */
  serve(request: PullRequest, now: number): PullBatch<Op> | Refused {
    this.#observe(now);
    const isTrusted = request.from !== NOBODY && this.limitsOf(replicaIdOf(request.from)) === null;
    const refusal = this.refusalOf(request);
    if (refusal?.code === 'ERR_FORGED_STAMPS' && isTrusted) {
      const lost = this.#lostOnlyIn(request);
      if (lost > this.lastOwn && lost <= this.#mayHaveIssued(now)) this.fence(refusal.message);
      // A logical clock cannot tell them from forged ones. Refused, the requester would ask for them until the next write.
      else if (lost > this.lastOwn && request.resume !== null && this.terms.clock === 'logical')
        return this.serve({ ...request, resume: null }, now);
    }
    if (refusal !== null) return refusal;
    if (isTrusted) this.#integration.forks.check(request);
    if (this.copied !== null) return this.refusalOf(request) as Refused;
    if (request.from === NOBODY) {
      // The importer of a bundle cannot ask for the records that it lacks.
      for (const record of this.#relay.lackedBy([request.seen])) this.accept(record, now);
      return this.#responder.serve(request, now);
    }
    this.#relay.asked(request);
    if (!isWithinLimits(request)) this.#parts.comparisons.forgetUnrepaired(replicaIdOf(request.from));
    this.#noteClaims(request.from, request.seen, now);
    // Send the restrictions first. In log order they may follow much data, which a new requester would accept in full.
    const restrictions = this.#relay.restrictionsFor(request);
    const batch = this.#responder.serve(request, now);
    if (isRefused(batch) || !this.#parts.trust?.own()) return batch;
    const stranded = this.#stranded.countFor(replicaIdOf(request.from));
    return { ...batch, ...(restrictions.length > 0 && { restrictions }), ...(stranded > 0 && { stranded }) };
  }

  /** The highest accept time that this replica may have issued before its disk went back. */
  #mayHaveIssued(now: number): number {
    return this.terms.clock === 'hybrid' ? this.#parts.drift.limit(true, now) : this.reading(now);
  }

  /**
   * The last stamp of this origin that the request names, unless a pull from the requester would show that it was lost.
   * A batch is the better witness, because its starts say which writes must move.
   */
  #lostOnlyIn({ from, seen, resume }: PullRequest): number {
    // Stamps that only the requester's unfinished transfer knows of are in none of its batches.
    if (seen.get(this.origin) <= this.lastOwn) return resume?.target.get(this.origin) ?? 0;
    // A requester whose disk went back too refuses this replica in turn.
    return this.#log.seen.get(from) > seen.get(from) ? seen.get(this.origin) : 0;
  }

  /** The next request to a peer. It continues that peer's transfer or an interrupted one, or starts a new one. */
  nextPull(peer: ReplicaId, limits: PullLimits): PullRequest {
    const seen = this.#log.seen.clone();
    const { transfers, restricted, gaps } = this.#parts;
    const isAccepted = restricted.isAccepted(peer);
    const held = isAccepted ? restricted.heldBefore(peer, gaps.all) : seen;
    const resume = transfers.resume(peer, held);
    const from = resume ?? { received: held, target: new VersionVector() };
    const theirs = this.limitsOf(peer);
    // The keys of stranded writes differ, and no repair would change that.
    const mayCompare = !restricted.has(peer) && this.#stranded.countByClaims(peer) === 0;
    return {
      terms: this.terms,
      from: this.origin,
      to: peer,
      seen,
      resume: theirs !== null ? askWithin(from, restricted.originsOf(peer), theirs) : isAccepted ? from : resume,
      store: this.#integration.storeFor(peer),
      // Only a report has the retired origins, which would otherwise count as members here.
      report: limits.report === true || isAccepted,
      reportHops: limits.reportHops,
      clock: this.membership.attested,
      life: this.life,
      outside: false,
      compacted: this.#log.baseTime === 0 || isAccepted ? undefined : Math.min(this.#log.emptyUpTo, this.#log.baseTime),
      compare:
        mayCompare && (limits.compare || this.isComparing(peer)) ? this.#parts.comparisons.request(peer) : undefined,
      writesMax: this.#integration.staging.isInstalling ? 1 : limits.writesMax,
      ...(this.#integration.forks.isUnclear(peer) && { wantsStarts: true }),
      bytesMax: limits.bytesMax,
      edition: EDITION,
    };
  }

  /**
   * Validates and applies the reply to `request`. Received writes are claimed, served to peers and used for pruning
   * only after the final batch. `askedAt` is the wall clock when the request left; null for a bundle, whose clock is stale.
   */
  integrate(
    peer: ReplicaId,
    request: PullRequest,
    batch: PullBatch<Op>,
    now: number,
    askedAt: number | null = now,
  ): Integrated | DeferredPull | Refused | Renewal {
    this.#observe(now);
    for (const record of this.#relay.newOf(batch.restrictions ?? [])) this.accept(record, now);
    const isTrusted = this.limitsOf(peer) === null;
    if (batch.wall !== undefined && askedAt !== null && replicaIdOf(batch.from) === peer) {
      this.#parts.day.hear(peer, batch.wall, { askedAt, now, skipMs: batch.skip?.offsetMs ?? 0, votes: isTrusted });
    }
    const outcome = this.#integration.take(peer, request, batch, now);
    if (outcome.kind === 'refused' && outcome.code === 'ERR_FORGED_STAMPS' && isTrusted) {
      this.#conflatedAfter ??= this.#conflatedBy(batch);
      this.fence(outcome.message);
    }
    if (outcome.kind === 'refused' || outcome.kind === 'renew') return outcome;
    if (outcome.kind === 'integrated' && !outcome.more) this.#noteClaims(batch.from, batch.seen, now, batch.gaps ?? []);
    if (!isTrusted || outcome.kind === 'deferred' || outcome.more || this.isBehind) return outcome;
    if (this.#undeliverable.first === null) return outcome;
    return { kind: 'renew', message: `replica ${this.id} has writes outside its permissions` };
  }

  /**
   * A peer has stamps of this origin that this replica never issued. Returns the accept time after which its own must
   * move to a new origin, because the starts cannot tell the branches apart; null if they can.
   */
  #conflatedBy({ starts, standing }: PullBatch<Op>): number | null {
    const { delivery, log } = this.#parts;
    const { lastOwn } = this;
    const own = runAt(log.lineage.startsOf(this.origin), lastOwn);
    const theirs = starts?.find(({ origin }) => origin === this.origin)?.starts ?? [];
    const run = runAt(theirs, lastOwn + 1);
    const begun = this.#acceptor.isInRun ? (own?.after ?? 0) : lastOwn;
    // The peer runs an earlier edition. Writes that it has compacted would count twice under a new origin.
    if (run === undefined && theirs.length === 0) return Math.max(delivery.upTo, Math.min(begun, standing.base));
    // The memory of this process went back too, without a step of the wall clock.
    const isSameRun = run !== undefined && isSameStart(own, run) && skipping(theirs, lastOwn + 1) === undefined;
    return isSameRun && this.#acceptor.isInRun ? Math.max(delivery.upTo, begun) : null;
  }

  /** True while the replica locates a difference from the peer, so that the next pull is due immediately. */
  isComparing(peer: ReplicaId): boolean {
    return this.#parts.comparisons.isLocating(peer);
  }

  /** True if a peer of an earlier edition has not admitted this replica, but would on the next request. */
  mayEnter(request: PullRequest, { seen, standing: { floor } }: PullBatch<Op>): boolean {
    return request.clock < floor && floor <= this.membership.attested && this.lastOwn === 0 && !seen.has(this.origin);
  }

  /** Records which writes a peer has, and passes on the signed records that it lacks. */
  #noteClaims(peer: Origin, vector: VersionVector, now: number, gaps?: readonly Gap[]): void {
    const { delivery, log } = this.#parts;
    if (!this.#parts.restricted.has(replicaIdOf(peer))) this.#stranded.note(peer, vector, gaps);
    this.#relay.heard(replicaIdOf(peer), vector);
    for (const record of this.#relay.due) this.accept(record, now);
    const claimed = vector.get(this.origin);
    if (claimed > delivery.upTo && log.lineage.holds(this.origin, claimed)) delivery.heard(claimed);
    if (delivery.takeStoreTurn(now)) this.#saveState();
  }

  /** Stops issuing stamps, because a peer refuses this replica as a copy. */
  fence(why: string): void {
    this.#integration.forks.fenced ??= why;
  }

  /** The update notice for `peer`, which already knows of `known`; null if there is nothing new. */
  nextNews(peer: ReplicaId, known: VersionVector): UpdateNotice | null {
    const fresh = known.missing(this.#log.seen);
    return fresh === null ? null : { terms: this.terms, from: this.origin, to: peer, fresh };
  }

  /** The part of a peer's vector that this replica lacks; null if there is none. */
  missing(theirs: VersionVector): VersionVector | null {
    return this.#log.seen.missing(theirs);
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

  /** Runs one step of compaction. True if more work remains. */
  compact(now: number, keepsExpired?: KeepsExpired<Op>): boolean {
    const { log, clock, day, retention } = this.#parts;
    this.#observe(now);
    const droppable = clock.kind === 'hybrid' ? clock.ticksOf(day.droppable(now)) : TIME_MAX;
    this.#parts.drift.check(now);
    log.ledger.expire();
    if (retention.uptime >= this.#storedUptime + this.#uptimeKeptMs) this.#saveState();
    if (this.#integration.tidy()) return true;
    if (this.#integration.isBehind || this.#integration.isJoining || this.#responder.pin.holds(now)) return false;
    const { tombstones } = log.archive;
    const isSweeping = log.archive.sweep(log.limits.tombstonesMax, log.limits.compactionWrites, log.baseTime);
    if (tombstones !== log.archive.tombstones) this.#saveState();
    const holds = { undeliverable: () => this.#undeliverable.first, expiredUpTo: droppable, keepsExpired };
    if (this.hasToCompact(now) && compactDue(this.#parts, this.#integration, holds, now)) return true;
    return isSweeping || log.conflicts.step(this.#parts.save);
  }

  /** How much uptime may pass before the state is stored, even if nothing else has changed. */
  get #uptimeKeptMs(): number {
    if (this.#parts.retention.isRetaining) return RETAINING_KEPT_MS;
    if (this.#storage.size > 0 || this.#log.ledger.size > 0) return UPTIME_KEPT_MS;
    return this.terms.clock === 'hybrid' ? CLOCKS_KEPT_MS : Number.POSITIVE_INFINITY;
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
    // Its peers would not believe it, and the retired replica would be refused only here, for good.
    if (this.#parts.trust?.own()?.isTrustedFor(origin) === false) {
      const message = `replica ${this.id} is restricted, and cannot retire ${id}: run the command against an unrestricted replica`;
      return refused('ERR_DENIED', message);
    }
    this.membership.retire(origin);
    const { awaited } = this.#integration;
    if (awaited !== null && replicaIdOf(awaited.from) === id) this.#integration.awaited = null;
    this.#saveState();
    return null;
  }

  /** Ends this incarnation. The next step is to open the storage under a new one. */
  leave(now: number): void {
    this.#observe(now);
    const { log, clock, retention, corrections } = this.#parts;
    const acceptor = this.#acceptor;
    const salt = `${this.life} ${this.#runId} ${now}`;
    // A disk may have gone back to before a correction of this origin, which would drop the writes of this run too.
    const run = acceptor.isInRun && this.successor !== null ? log.lineage.startsOf(this.origin).at(-1) : undefined;
    const mayBeCorrected = run !== undefined && this.#conflatedAfter === null && corrections.isWrong(clock.latest, now);
    if (mayBeCorrected && acceptor.movedTo === null) this.#integration.forks.resolve({ origin: this.origin, ...run });
    const after = acceptor.movedTo === null ? this.#movedAfter() : null;
    if (after !== null) {
      acceptor.movedTo = moveWrites(log, this.origin, after, salt);
      this.membership.retire(acceptor.movedTo);
      retention.arrived(log.first(acceptor.movedTo, 0)?.acceptTime ?? after);
    }
    // Clients keep writing until the replica is reopened, and a peer may hold any later stamp of a fenced origin.
    if (acceptor.movedTo === null && this.copied !== null) acceptor.movedTo = freshOrigin(this.origin, salt);
    this.membership.leave();
    this.#parts.transfers.reset();
    this.#saveState();
  }

  /** The accept time after which this origin's writes must move to another; null if none must. */
  #movedAfter(): number | null {
    if (this.#conflatedAfter === null) return this.#undeliverable.drop();
    return Math.max(this.#conflatedAfter, this.#log.baseVector.get(this.origin));
  }

  get members(): readonly Origin[] {
    return this.membership.view();
  }

  /** The accept time of its own last write; 0 if it has none. */
  get lastOwn(): number {
    return this.#log.seen.get(this.origin);
  }

  /** The accept time up to which its own writes are known to have reached a peer, also before the last start. */
  get delivered(): number {
    return this.#parts.delivery.upTo;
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

  /** True if a write of the log is kept only to judge conflicts: its client has overwritten it. */
  isEvidence(write: Write<Op>): boolean {
    return this.#log.isEvidence(write);
  }

  /** True if there are writes to compact, or expired values to drop, once they are stable. */
  hasToCompact(now: number): boolean {
    return (
      this.#storage.size + this.#log.trails.bytes > 0 ||
      this.#integration.hasLeftovers ||
      hasExpired(this.#log, this.timeOfDay(now) - 2 * this.#log.rules.retryWindow)
    );
  }

  /** The current accept time. */
  reading(now: number): number {
    return this.#clock.reading(now);
  }

  /** The time against which values expire, in the unit of accept times. */
  timeOfDay(now: number): number {
    return this.#clock.timeOfDay(now);
  }

  clocks(now: number): Clocks {
    this.#observe(now);
    return this.#parts.day.clocks(now);
  }

  /** How far the stamps of a peer may be ahead of the time of day, in milliseconds; null if there is no limit. */
  driftLimitMs(peer: ReplicaId): number | null {
    return this.#parts.drift.msFor(this.limitsOf(peer) === null);
  }

  /** The conflicts that are retained outside the log. */
  get retainedConflicts(): readonly Conflict<Op>[] {
    return this.#log.ledger.all;
  }

  get logSize(): number {
    return this.#storage.size;
  }

  get counts(): Readonly<Record<'keys' | 'tombstones' | 'conflicts' | 'evicted', number>> {
    const { tombstones } = this.#log.archive;
    const { size: conflicts, evicted } = this.#log.ledger;
    return {
      keys: this.#storage.keyCount - tombstones - conflicts - this.#log.archive.records,
      tombstones,
      conflicts,
      evicted,
    };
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

  /** See `Status.unclaimed`. */
  get unclaimed(): VersionVector | null {
    return unclaimedOf(this.#log, this.#integration);
  }

  /** True while a peer has sent a part of a transfer, and the pull has not ended since. */
  get isReceiving(): boolean {
    return this.#integration.isJoining || this.#parts.transfers.isRunning;
  }

  /** True while the replica is catching up. Its claims have gaps, so it meets no session's needs. */
  get isBehind(): boolean {
    return this.#integration.isBehind;
  }

  /** The replica whose snapshot must be completed before this one has caught up; null if it is not behind. */
  get awaitedSource(): Origin | null {
    return this.isBehind ? (this.#integration.awaited?.from ?? null) : null;
  }

  /** True while the entries of a staged snapshot are merged, a part with each batch. */
  get isInstalling(): boolean {
    return this.#integration.staging.isInstalling;
  }

  get corrections(): readonly Correction[] {
    return this.#parts.corrections.all;
  }

  get rules(): KeyRules<Op, Value> {
    return this.#log.rules;
  }

  /** The reason why the replica is fenced: it runs on copied or rolled-back data. Null if it is not. */
  get copied(): string | null {
    return this.#integration.forks.fenced;
  }

  /** True if the trails that are kept for absent members have used up their budget. */
  get areTrailsFull(): boolean {
    return this.#log.trails.isSpent;
  }

  /** The branches that were renamed, because their origin's disk went back. */
  get forks(): readonly Fork[] {
    return this.#log.lineage.forks;
  }

  /** The claims that may lack writes, because their transfer was never completed. */
  get gaps(): readonly Gap[] {
    return this.#parts.gaps.all;
  }

  /** The names of the missing merge procedures that operations in the log need. */
  get lacks(): readonly string[] {
    return this.#log.lacking.names();
  }

  /**
   * The replica's state outside its storage, as text. The exhaustive search treats replicas with equal texts and
   * storages as one. `restarts` adds the state that is read only after a restart. `lives` adds the state that
   * matters only if the storage may be copied.
   */
  fingerprint({ restarts, lives }: { readonly restarts: boolean; readonly lives: boolean }): string {
    return [
      `${this.origin} ${this.life} clock ${this.#clock.latest} ${this.#responder.pin.fingerprint()}`,
      this.#log.fingerprint(),
      this.membership.fingerprint(),
      this.#parts.transfers.fingerprint(this.#log.seen, restarts),
      this.#integration.fingerprint(),
      `${this.copied} ${lives ? `${this.delivered} ${this.#acceptor.isInRun}` : ''}`,
    ].join(' | ');
  }

  /** About how many bytes a write takes in a batch. */
  bytesOf(write: Write<Op>): number {
    return this.#log.bytesOf(write);
  }

  #saveState(): void {
    this.#storedUptime = this.#parts.retention.uptime;
    this.#storage.saveState(stateOf(this.#parts, this.#integration));
  }
}

/** Edition 4 stored only the last reading of the wall clock. */
function storedDay(stored: CompactionState | undefined): TimeOfDayState | undefined {
  if (stored?.wall?.last === undefined) return stored?.clocks;
  const { last, jump, skip } = stored.wall;
  const offsetMs = skip?.offsetMs ?? 0;
  return { known: last - offsetMs, swept: (jump?.from ?? last) - offsetMs };
}

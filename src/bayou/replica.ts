import { compareKeys, type Origin, originOf, type ReplicaId, replicaIdOf, setApartFrom } from '../base/ids.js';
import { ORIGINS_MAX } from '../base/limits.js';
import { type Refused, refused } from '../base/outcome.js';
import type { StateMachine } from '../base/state-machine.js';
import { BasePin, cutPage } from './base-transfer.js';
import { NOBODY } from './bundle-messages.js';
import { isBatch, partsOf, type Submission } from './calls.js';
import { Integration } from './integration.js';
import { isOutOfReach } from './key-history.js';
import { CORE_LIMITS, type CoreLimits } from './limits.js';
import { answerRetry } from './long-histories.js';
import { CopyDetector, Membership, OwnStamps } from './membership.js';
import {
  type BatchPart,
  type ClusterTerms,
  type DeferredPull,
  EDITION,
  type Integrated,
  type News,
  type PullBatch,
  type PullRequest,
  type ReadReply,
  type ReadRequest,
  type Rejoin,
  type Standing,
  type WriteReply,
} from './messages.js';
import type { ReplicaStorage } from './ports.js';
import { Reader } from './reader.js';
import { checkAddress, checkRequest } from './refusals.js';
import type { Standpoint } from './survey-messages.js';
import { Transfers } from './transfers.js';
import { askWithin, newsWithin, partOf, type ReplicaLimits, type Trust } from './trust.js';
import { AcceptClock, type AcceptStamp, acceptTimeSpan, stampOrder, type VersionVector, type Write } from './write.js';
import { WriteLog } from './write-log.js';

/** The least time between two changes of the stored `delivered`, in milliseconds. */
const DELIVERED_KEPT_MS = 10_000;

export interface ReplicaConfig<Op, Value> {
  readonly origin: Origin;
  readonly terms: ClusterTerms;
  readonly machine: StateMachine<Op, Value>;
  readonly storage: ReplicaStorage<Op>;
  /**
   * How many milliseconds an accept time from others may be ahead of this replica's wall clock, with a hybrid clock.
   * Null, or absent: any number.
   */
  readonly maxDriftMs?: number | null;
  /**
   * False in a world where nobody copies the replica's data: then it keeps nothing to notice copies by. Default: true.
   */
  readonly hasCopies?: boolean;
  /**
   * Returns the milliseconds of a clock that nobody sets. A hybrid clock that is ahead of the wall clock runs on by it;
   * if this is absent, it stands still meanwhile.
   */
  readonly steady?: () => number;
  /** The number of the replica's process, which grows with each start. */
  readonly life?: number;
  /** The peers that the replica is linked with: by id, or by address while the id is not known. */
  readonly peers?: Iterable<string>;
  /** Says how far other replicas are trusted. Absent: in all they say. */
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
}

/**
 * A Bayou replica without I/O. Every method is one step: it takes messages and the wall clock as plain values, and
 * returns a plain value. Its state is in `storage`, the vectors, and the clock.
 *
 * The caller's duty after each step, in this order: flush the storage if it is dirty; then send the step's answer. An
 * answer that leaves before the flush could be taken back by a crash. Steps may go on while a flush is under way.
 */
export class Replica<Op, Value> {
  readonly origin: Origin;
  readonly id: ReplicaId;
  readonly terms: ClusterTerms;
  readonly #storage: ReplicaStorage<Op>;
  readonly #clock: AcceptClock;
  readonly #log: WriteLog<Op, Value>;
  readonly #members: Membership;
  readonly #transfers: Transfers;
  readonly #integration: Integration<Op, Value>;
  /** Answers reads from what the replica holds. */
  readonly reader: Reader<Op, Value>;
  readonly #copies = new CopyDetector();
  readonly #stamps: OwnStamps;
  readonly #hasCopies: boolean;
  /** True if a peer has shown that another process gave stamps under this replica's origin. */
  #hasDouble = false;
  /** The origin under which its own writes are set apart; null if they are not. */
  #apart: Origin | null = null;
  /** The accept time up to which its own writes were delivered, as stored last, and the wall clock at that time. */
  #deliveredKept = 0;
  #deliveredKeptAt = Number.NEGATIVE_INFINITY;
  /** The last vectors of peers that hand on what they have to everybody. Kept only if this replica has limits. */
  readonly #elsewhere = new Map<ReplicaId, VersionVector>();
  readonly #life: number;
  readonly #trust: Trust<Op> | null;
  readonly #retryWindow: number;
  readonly #pin = new BasePin();

  constructor(config: ReplicaConfig<Op, Value>) {
    const { origin, terms, machine, storage } = config;
    this.origin = origin;
    this.id = replicaIdOf(origin);
    this.terms = terms;
    this.#storage = storage;
    this.#life = config.life ?? 0;
    this.#trust = config.trust ?? null;
    this.#retryWindow = acceptTimeSpan(terms.clock, terms.retryWindowMs);
    this.#clock = new AcceptClock(terms.clock, config.maxDriftMs ?? null, config.steady ?? null);
    const [order, isWhole] = [stampOrder(terms.tieBreak), terms.history === 'whole'];
    const rules = { machine, retryWindow: this.#retryWindow, limits: { ...CORE_LIMITS, ...config.limits } };
    this.#log = new WriteLog(storage, order, rules, origin, {
      isWhole,
      canLetGo: () => this.#members.areCurrent,
      prunes: () => !this.#isLimited,
      beforeChange: (key, write) => {
        this.reader.changing(key, write);
        this.#trust?.changing(key);
      },
    });
    const state = storage.loadState();
    // Writes of a transfer that was cut may stand beyond what may be claimed.
    for (const time of [this.#log.seen.highestTime(), storage.highestTime, this.#log.baseTime, state?.clock ?? 0]) {
      this.#clock.observe(time);
    }
    // Two groups that have each folded writes of their own cannot add up the results when they meet. So a replica that
    // has folded nothing waits for its peers first.
    const expected = (): Iterable<string> => (this.#log.baseTime > 0 ? [] : (config.peers ?? []));
    this.#members = new Membership({ self: origin, seen: this.#log.seen, kept: state, expected });
    this.#transfers = new Transfers(
      state?.resume ?? null,
      (peer) => this.limitsOf(peer) !== null,
      () => this.#saveState(),
    );
    this.#integration = new Integration({
      self: origin,
      log: this.#log,
      members: this.#members,
      transfers: this.#transfers,
      clock: this.#clock,
      floor: () => this.#floor,
      store: state?.store ?? null,
      rejoinsWith: state?.rejoinsWith ?? null,
      save: () => this.#saveState(),
      trust: this.#trust,
    });
    this.reader = new Reader({
      self: origin,
      life: this.#life,
      log: this.#log,
      members: this.#members,
      integration: this.#integration,
      clock: this.#clock,
      pin: (now) => this.#pin.renew(now),
    });
    this.#log.raiseSeen(origin, 0);
    this.#hasCopies = config.hasCopies !== false;
    this.#stamps = new OwnStamps({
      delivered: state?.delivered ?? null,
      begun: this.lastOwn,
      hasWriteAt: (acceptTime) =>
        acceptTime <= this.#log.baseTime || storage.run(origin, acceptTime - 1, acceptTime).next().done !== true,
    });
  }

  /** The state that its answers to surveys rest on; null while its claims have gaps. */
  get standpoint(): Standpoint | null {
    return this.#integration.isBehind ? null : this.#members.standpoint;
  }

  /** A copy of the vector of the writes that the replica may claim to hold. */
  seen(): VersionVector {
    return this.#log.seen.clone();
  }

  /** Lets in a member that has no writes yet, if it can have none that would stand in the base store. */
  meet(member: Origin): void {
    if (this.#floor <= 0) this.#letIn(member);
  }

  /** Accepts a client's write, or batch. `now` is the wall clock in milliseconds. */
  accept(request: Submission<Op>, now: number): WriteReply | Refused {
    if (this.#copies.copied !== null && this.#apart === null) return refused('ERR_COPIED', this.#copies.copied);
    const missing = this.reader.missing(request.needs);
    if (missing !== null) return { kind: 'missing', missing };
    const again = answerRetry(this.#log, request);
    if (again !== null) return again;
    const denied = this.#denied(partsOf(request));
    if (denied !== null) return denied;

    // A session may have been told what this clock shows while it is ahead of the wall clock.
    if (request.after > this.#clock.limit(now) && request.after > this.#clock.reading(now)) {
      const ahead = this.#clock.aheadMs(request.after, now);
      const message = `the session of client ${request.client} is ${ahead} ms ahead of the wall clock of replica ${this.id}`;
      return refused('ERR_CLOCK_DRIFT', message);
    }
    this.#keepDelivered(now);
    const acceptTime = this.#clock.next(request.after, now);
    if (acceptTime === null) return refused('ERR_CLOCK_EXHAUSTED', `replica ${this.id} has no accept time left`);
    const stamp = { origin: this.#apart ?? this.origin, acceptTime };
    const after = (ms: number): number => this.#clock.after(acceptTime, ms, now);
    const { machine } = this.#log.rules;
    const amongReleased = this.#members.hasEarlier;
    const writes = writesOf(request, stamp, (operation) => machine.accepted(operation, after, amongReleased));
    this.#log.accept(writes, request.after);
    return { kind: 'accepted', stamp };
  }

  /** Says why this replica does not take these operations from a client; null if it does. */
  #denied(parts: readonly BatchPart<Op>[]): Refused | null {
    const { rules } = this.#log;
    for (const { operation } of parts) {
      const lacks = rules.machine.lacks(operation);
      if (lacks !== null) return refused('ERR_PROCEDURE', `replica ${this.id} has no merge procedure ${lacks}`);
      if (!isOutOfReach(operation, rules)) continue;
      const message = `the merge reads other keys, and replica ${this.id} does not keep what stood under them`;
      return refused('ERR_PRUNED', message);
    }
    if (this.#trust === null) return null;
    for (const { key, operation } of parts) {
      const why = this.#trust.refusalOf(key, operation);
      if (why !== null) return refused('ERR_DENIED', why);
    }
    return null;
  }

  /** The limits of another replica; null if it is trusted in all it says. */
  limitsOf(peer: ReplicaId): ReplicaLimits | null {
    return this.#trust?.limitsOf(peer) ?? null;
  }

  /** Says why nothing is exchanged with the peer: its rights were revoked. Null if they were not. */
  revoked(peer: ReplicaId): Refused | null {
    if (this.limitsOf(peer)?.isRevoked !== true) return null;
    return refused('ERR_DENIED', `the rights of replica ${peer} were revoked`);
  }

  get #isLimited(): boolean {
    return (this.#trust?.own() ?? null) !== null;
  }

  /**
   * For each origin, the first write that only this replica has and may not bring, since it has limits. Either it
   * accepted the write before it heard of its limits, or it has it of a replica that has ended.
   */
  #heldAlone(): readonly AcceptStamp[] {
    const limits = this.#trust?.own() ?? null;
    if (limits === null) return [];
    const alone: AcceptStamp[] = [];
    for (const [origin, time] of this.#log.seen.entries()) {
      const isOwn = origin === this.origin;
      if (!isOwn && !this.#members.hasEnded(origin)) continue;
      // A replica may end before it has handed on its own writes.
      const others = [...this.#elsewhere].filter(([peer]) => peer !== replicaIdOf(origin));
      const run = this.#storage.run(origin, Math.max(0, ...others.map(([, seen]) => seen.get(origin))), time);
      let next = run.next();
      while (isOwn && next.done !== true && limits.mayWrite(next.value.key)) next = run.next();
      if (next.done !== true) alone.push(next.value);
    }
    return alone;
  }

  /**
   * True if the others can never get some writes that this replica has, and take nothing that it writes after them. So
   * it must rejoin, and gives up what it may not resubmit.
   */
  get #isStuck(): boolean {
    if (this.#integration.isBehind) return false;
    // Until every member was heard from, another one may still bring what was written by a replica that has ended.
    return this.#heldAlone().some(({ origin, acceptTime }) => origin === this.origin || acceptTime <= this.stable);
  }

  /** The part of a peer's claims that its word counts for. */
  trusted(peer: ReplicaId, claims: VersionVector): VersionVector {
    const limits = this.limitsOf(peer);
    return limits === null ? claims : partOf(claims, limits);
  }

  /** The part of a peer's news that its word counts for. */
  trustedNews(news: News): News {
    const limits = this.limitsOf(replicaIdOf(news.from));
    return limits === null ? news : newsWithin(news, limits);
  }

  /** Answers a client's read. Missing needs come before an absent key. `now` is the wall clock in milliseconds. */
  read(request: ReadRequest, now: number): ReadReply<Value> | Refused {
    return this.reader.read(request, now);
  }

  /** Says why a peer's request, or news, is not answered; null if it may be. */
  refusalOf(request: PullRequest | News): Refused | null {
    const revoked = this.revoked(replicaIdOf(request.from));
    if (revoked !== null) return revoked;
    // Not ERR_COPIED: a peer that is told so takes itself for a copy.
    if (this.#copies.copied !== null)
      return refused('ERR_FORGED_STAMPS', `${this.origin} is refused: ${this.#copies.copied}`);
    return checkRequest(request, this.origin, this.terms, this.#log.seen, this.#members);
  }

  /**
   * True if a request, or news, is of this cluster and for this replica, whether it is refused or not. Then the later
   * incarnations of this replica that it names count. Otherwise two replicas that each know a later incarnation of the
   * other would never answer each other.
   */
  isMeant(request: PullRequest | News): boolean {
    return checkAddress(request, this.origin, this.terms) === null;
  }

  /**
   * Takes note of a later incarnation of this replica's id, if a peer's `vector` has one. The id was then started on
   * other data meanwhile, or its clock was behind when this incarnation began. This replica must rejoin, as a later
   * incarnation still.
   */
  noteSuccessor(vector: VersionVector): void {
    const successor = this.#members.successorIn(vector);
    if (successor !== null) this.#letIn(successor);
    // The replica rejoins anyway, and may not hear again that others gave stamps under its origin.
    if (this.successor !== null && !this.#stamps.heard(vector.get(this.origin))) this.#hasDouble = true;
  }

  /** The latest incarnation of its id that the replica knows of; null if that is this one. */
  get successor(): Origin | null {
    return this.#members.successorOf(this.origin);
  }

  /**
   * Answers a peer's request for the next batch. The writes and the `seen` that goes with them are cut from one state,
   * in this step, and nothing is kept for the next one. `now` is the wall clock in milliseconds.
   *
   * A requester that lacks part of the base store gets that first, page by page.
   */
  serve(request: PullRequest, now: number): PullBatch<Op> | Refused {
    const refusal = this.refusalOf(request) ?? this.#copies.check(request, this.#log.seen);
    if (refusal !== null) return refusal;
    if (request.from !== NOBODY && !this.#hearOwn(request.from, request.seen, now))
      return this.refusalOf(request) as Refused;
    if (request.outside) this.#integration.askedByRejoining(request.from);
    if (this.#integration.isBehind) {
      return refused('ERR_BEHIND', `replica ${this.id} is itself taking over what it missed`);
    }
    this.#clock.observe(request.seen.highestTime(this.#clock.limit(now)));
    this.#admit(request);
    if (request.from !== NOBODY && this.#members.runs(request.from, request.edition)) this.#saveState();
    const report = request.report ? this.#members.report(this.#clock, now) : null;
    if (report !== null) this.#saveState();
    const { resume } = request;
    const resumed = resume !== null && this.#log.seen.dominates(resume.target);
    this.#stamps.claim(this.lastOwn);
    const known = resumed ? resume.received : request.seen;
    const head = {
      from: this.origin,
      resumed,
      seen: this.#log.seen.clone(),
      standing: this.#standing,
      report,
      edition: EDITION,
    };
    const replaced = this.#log.replaced.size === 0 ? null : this.#log.replaced.clone();
    if (this.#log.isAheadOf(known)) return withReplaced(this.#servePage(request, head, now), replaced);
    const { writes, more } = this.#log.cut(known, request);
    const left = more && resume === null ? this.#log.countMissing(known) - writes.length : null;
    return withReplaced({ writes, more, store: null, left, ...head }, replaced);
  }

  /**
   * Returns the next request to a peer. It goes on with the transfer from that peer, or with one that was cut, or
   * begins one.
   */
  nextPull(peer: ReplicaId, limits: PullLimits): PullRequest {
    const seen = this.#log.seen.clone();
    const resume = this.#transfers.resume(peer, this.#integration.given) ?? this.#integration.tail;
    const theirs = this.limitsOf(peer);
    return {
      terms: this.terms,
      from: this.origin,
      to: peer,
      seen,
      resume: theirs === null ? resume : askWithin(seen, resume, theirs),
      store: this.#integration.store,
      report: limits.report === true || this.#integration.wantsReport,
      reportHops: limits.reportHops,
      clock: this.#members.attested,
      life: this.#life,
      outside: this.#integration.isBehind,
      // One write is enough to find out whether the transfer still has to wait.
      writesMax: this.#transfers.waits(peer) ? 1 : limits.writesMax,
      bytesMax: limits.bytesMax,
      edition: EDITION,
    };
  }

  /**
   * Takes a peer's batch, the answer to `request`. It is checked whole before any of it is kept. `seen` takes in the
   * peer's vector with the reply that leaves nothing. Only then may the writes that arrived be claimed, served to
   * others, or replace older ones.
   *
   * A batch with a write too far ahead of the wall clock (`now`, in milliseconds) is taken up to there, as if the peer
   * had sent no more. So nothing is dropped, and nothing is claimed that was not taken.
   */
  integrate(
    peer: ReplicaId,
    request: PullRequest,
    batch: PullBatch<Op>,
    now: number,
  ): Integrated | DeferredPull | Refused | Rejoin {
    const outcome = this.#integration.take(peer, request, batch, now);
    if (outcome.kind !== 'refused' && this.#members.runs(batch.from, batch.edition)) this.#saveState();
    const isForged = outcome.kind === 'refused' && outcome.code === 'ERR_FORGED_STAMPS';
    if (isForged && this.limitsOf(peer) === null) this.#copies.fence(outcome.message);
    if (outcome.kind === 'integrated') this.#hearOwn(batch.from, batch.seen, now);
    if (outcome.kind !== 'integrated' || outcome.more || this.limitsOf(peer) !== null) return outcome;
    if (!this.#isStuck) return outcome;
    const message = 'this replica has writes that it may not bring and that nobody else has, and gives them up';
    return { kind: 'rejoin', message };
  }

  /**
   * True if the peer that answered `request` has not let this replica in, and would with the next request. That request
   * is due at once, since the peer's floor rises each time it attests.
   */
  mayEnter(request: PullRequest, { seen, standing: { floor } }: PullBatch<Op>): boolean {
    return request.clock < floor && floor <= this.#members.attested && this.lastOwn === 0 && !seen.has(this.origin);
  }

  /**
   * Notes what a peer claims of this replica's writes. False if that shows that another process gives stamps under its
   * origin.
   */
  #hearOwn(peer: Origin, vector: VersionVector, now: number): boolean {
    const isLimited = this.limitsOf(replicaIdOf(peer)) !== null;
    if (!isLimited && this.#isLimited) this.#elsewhere.set(replicaIdOf(peer), vector);
    if (!this.#hasCopies) return true;
    const claimed = vector.get(this.origin);
    if (!this.#stamps.heard(claimed) && !isLimited) {
      this.#copies.fence(
        `${peer} holds writes of ${this.origin} up to ${claimed}, which this replica never told it of`,
      );
      return false;
    }
    this.#keepDelivered(now);
    return true;
  }

  /**
   * Stores now and then up to where its own writes have reached a peer. It also does so as it accepts a write. That may
   * replace the last write that a peer has, and after a restart nothing else would show that the peer's claim came from
   * here.
   */
  #keepDelivered(now: number): void {
    const { delivered } = this.#stamps;
    if (delivered === this.#deliveredKept || now < this.#deliveredKeptAt + DELIVERED_KEPT_MS) return;
    this.#deliveredKept = delivered;
    this.#deliveredKeptAt = now;
    this.#saveState();
  }

  /** Notes that a peer refuses this replica as a copy. It gives no more stamps. */
  fence(why: string): void {
    this.#copies.fence(why);
  }

  /** Returns the news for `peer`, which holds `known` or has been told of it; null if there is none. */
  nextNews(peer: ReplicaId, known: VersionVector): News | null {
    const fresh = known.missing(this.#log.seen);
    return fresh === null ? null : { terms: this.terms, from: this.origin, to: peer, fresh };
  }

  /** The part of a peer's vector that this replica may not claim and could take; null if there is none. */
  missing(theirs: VersionVector, now: number): VersionVector | null {
    return this.#log.seen.missing(theirs, this.#clock.limit(now));
  }

  /** Notes that the pull from `peer` was cut. The next one goes on from there. */
  interrupted(peer: ReplicaId): void {
    this.#transfers.interrupt(peer);
    this.#integration.interrupted(peer);
  }

  /** Drops some of the writes that were replaced by those that a pull brought. True if more are left to drop. */
  prune(): boolean {
    return this.#log.prune();
  }

  /**
   * Folds some of the writes that are stable and older than two retry windows into the base store. It also drops values
   * from there that expired so long ago. True if more is left to do. `now` is the wall clock in milliseconds.
   */
  compact(now: number): boolean {
    if (!this.hasToFold(now) || this.#integration.isBehind) return false;
    const isFirst = this.#log.baseTime === 0;
    if (isFirst && this.#members.alone && this.#storage.size <= this.#log.limits.aloneWritesMax) return false;
    if (this.#members.alone) this.#clock.advance(now);
    const settled = this.stable > 0 ? this.#integration.settleOrphans(now) : Number.POSITIVE_INFINITY;
    const decided = Math.min(settled, ...this.#heldAlone().map(({ acceptTime }) => acceptTime - 1));
    if (this.#pin.holds(now)) return false;
    // A stranger may bring writes that are a retry window older than what was attested, and those may repeat others
    // that are a window older still.
    const upTo = Math.min(this.stable - 2 * this.#retryWindow, decided);
    if (upTo <= this.#log.baseTime && !this.#log.hasExpired(this.#log.baseTime)) return false;
    const { more, dropped } = this.#log.fold(upTo, this.#log.limits.foldWrites, this.#members.alone);
    if (dropped) this.#transfers.reset();
    this.#saveState();
    return more;
  }

  /**
   * Takes note that a replica will not return under its present incarnation. Nobody waits for it any more, and nobody
   * takes writes from it. Should it return all the same, it takes another incarnation, and resubmits the writes that
   * nobody had received.
   */
  retire(id: ReplicaId): Refused | null {
    if (id === this.id) return refused('ERR_IDENTITY', `replica ${id} cannot retire itself: ask another one`);
    const origin = this.#members.view().find((member) => replicaIdOf(member) === id);
    if (origin === undefined) return refused('ERR_UNKNOWN_ID', `replica ${this.id} knows of no member ${id}`);
    this.#members.retire(origin);
    this.#saveState();
    return null;
  }

  /**
   * Ends this incarnation, since `peer` could not take what the replica holds under it, or knows that it was retired.
   * The next step is to open the storage under a new incarnation, which hears from `peer` what it missed.
   */
  leave(peer: ReplicaId): void {
    if (this.copied !== null || this.#hasDouble) this.#setApart();
    this.#members.leave();
    this.#integration.rejoinWith(peer);
    // The next incarnation takes again the writes that were received beyond the claims.
    this.#transfers.reset();
    this.#saveState();
  }

  /**
   * Sets own writes apart, since another process gives stamps under this replica's origin: it runs on a copy of the
   * data, or this one does. These are the writes since its writes last reached a peer, and those that it accepts until
   * it rejoins. They are resubmitted as it rejoins.
   */
  #setApart(): void {
    if (this.#apart !== null) return;
    const after = Math.max(this.#stamps.delivered, this.#log.baseTime);
    this.#apart = originOf(setApartFrom(this.id), Math.max(1, this.#life));
    this.#members.retire(this.#apart);
    this.#log.setApart(after, this.#apart);
  }

  /** The newest incarnation of a replica id that this replica knows of; 0 if it knows none. */
  latestOf(id: ReplicaId): number {
    return this.#members.latestOf(id);
  }

  get members(): readonly Origin[] {
    return this.#members.view();
  }

  /** The accept time of its own last write; 0 if it has none. */
  get lastOwn(): number {
    return this.#log.seen.get(this.origin);
  }

  /**
   * By how many milliseconds its own last write is ahead of the wall clock, if that is more than others accept; else 0.
   * The wall clock was set back since.
   */
  lastOwnAheadMs(now: number): number {
    return this.lastOwn > this.#clock.limit(now) ? this.#clock.aheadMs(this.lastOwn, now) : 0;
  }

  /** The accept time up to which its own writes are known to have reached a peer, also before the last start. */
  get delivered(): number {
    return this.#stamps.delivered;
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
    return this.#members.isRetired(this.origin);
  }

  /** Yields the value of every present key, ascending by key, after `after` if it is not null. */
  entries(after: string | null, now: number): Generator<{ readonly key: string; readonly value: Value }> {
    return this.reader.entries(after, now);
  }

  /**
   * Yields the write log in the total order, after `after` if it is not null. That includes writes of a transfer under
   * way.
   */
  log(after: AcceptStamp | null): Generator<Write<Op>> {
    return this.#log.entries(after);
  }

  /** True if there are writes to fold, or there may be expired values to drop, as soon as that is stable. */
  hasToFold(now: number): boolean {
    return this.#storage.size > 0 || this.#log.hasExpired(this.reading(now) - 2 * this.#retryWindow);
  }

  /** The accept time that the replica's clock shows. Values that expire by then are gone. */
  reading(now: number): number {
    return this.#clock.reading(now);
  }

  get logSize(): number {
    return this.#storage.size;
  }

  /** Writes up to this accept time are folded into the base store; 0 if none are. */
  get base(): number {
    return this.#log.baseTime;
  }

  /** Every member holds every write up to this accept time, as far as this replica knows; 0 if it cannot tell. */
  get stable(): number {
    return this.#members.stable(this.#clock.latest);
  }

  /** The writes that unfinished transfers have brought, each under the target of its peer. */
  get received(): readonly VersionVector[] {
    return this.#transfers.received;
  }

  /** True while the replica takes over what it missed. Its claims have gaps, so it meets no session's needs. */
  get isBehind(): boolean {
    return this.#integration.isBehind;
  }

  /**
   * Says why the replica gives no more stamps: it runs on a copy of its data, or on an older state. Null if it gives
   * them.
   */
  get copied(): string | null {
    return this.#copies.copied;
  }

  /** The members that keep writes from being stable. */
  get waitsFor(): readonly Origin[] {
    return this.#members.waitsFor();
  }

  /** The merge procedures that operations here need and the replica lacks, by name. Values that rest on them wait. */
  get lacks(): readonly string[] {
    return this.#log.lacks();
  }

  /**
   * Peers that the replica is linked with and has never heard from, by id or address. It has folded nothing yet, and
   * does not begin before it hears from them.
   */
  get unmet(): readonly string[] {
    return this.#members.unmet;
  }

  get retired(): readonly Origin[] {
    return this.#members.retired;
  }

  /**
   * All of the replica's state beside its storage, as text. Replicas with equal texts, over equal storages, answer
   * every further step alike, so an exhaustive search takes them for one. Each part's text must have all that the part
   * keeps.
   *
   * `restarts` adds the state that is read only after a restart. `lives` adds what is known of the processes that
   * asked. That makes no difference if each further request comes from a newer process than the ones before.
   */
  fingerprint({ restarts, lives }: { readonly restarts: boolean; readonly lives: boolean }): string {
    return [
      `${this.origin} ${this.#life} clock ${this.#clock.latest} ${this.#pin.fingerprint()}`,
      this.#log.fingerprint(),
      this.#members.fingerprint(),
      this.#transfers.fingerprint(this.#log.seen, restarts),
      this.#integration.fingerprint(),
      lives ? `${this.#copies.fingerprint()} ${this.#stamps.fingerprint()}` : `${this.#copies.copied}`,
    ].join(' | ');
  }

  /** About how many bytes a write takes in a batch. */
  bytesOf(write: Write<Op>): number {
    return this.#log.bytesOf(write);
  }

  /**
   * From an origin that is not known here, only writes above this accept time are taken: others may have folded up to
   * there, as this replica attested. A replica that is new or alone, or takes over what it missed, protects only its
   * own base store.
   */
  get #floor(): number {
    const { baseTime } = this.#log;
    if (this.#members.isNewcomer || this.#members.alone || this.#integration.isBehind) return baseTime;
    return Math.max(baseTime, this.#members.attested - this.#retryWindow);
  }

  get #standing(): Standing {
    return {
      base: this.#log.baseTime,
      floor: Math.max(this.#floor, 0),
      clock: this.#members.attested,
      members: this.#members.view().length,
    };
  }

  /** Lets the requester in, if it has no writes at or below the floor and its clock is past it. */
  #admit({ from, seen, clock }: PullRequest): void {
    const floor = this.#floor;
    if (from !== NOBODY && (floor <= 0 || (seen.get(from) === 0 && clock >= floor))) this.#letIn(from);
  }

  #letIn(origin: Origin): void {
    if (this.#log.seen.size < ORIGINS_MAX) this.#log.raiseSeen(origin, 0);
  }

  #servePage(
    request: PullRequest,
    head: Pick<PullBatch<Op>, 'from' | 'resumed' | 'seen' | 'standing' | 'report' | 'edition'>,
    now: number,
  ): PullBatch<Op> {
    const after = request.store?.time === this.#log.baseTime ? request.store.after : null;
    const store = cutPage(this.#log, after, request);
    this.#pin.renew(now);
    const left = after === null ? this.#storage.keyCount + this.#storage.size - store.entries.length : null;
    return { writes: [], more: true, store, left, ...head };
  }

  #saveState(): void {
    this.#storage.saveState({
      baseTime: this.#log.baseTime,
      baseVector: this.#log.baseVector.clone(),
      replaced: this.#log.replaced.clone(),
      retired: this.#members.retired,
      clock: this.#members.attested,
      countedBy: this.#members.countedBy,
      delivered: this.#stamps.delivered,
      current: this.#members.current,
      resume: this.#transfers.latest,
      store: this.#integration.store,
      rejoinsWith: this.#integration.rejoinsWith,
    });
  }
}

function withReplaced<Op>(batch: PullBatch<Op>, replaced: VersionVector | null): PullBatch<Op> {
  return replaced === null ? batch : { replaced, ...batch };
}

/**
 * The writes that the request makes under a stamp, ascending by key. `accepted` returns an operation as the log keeps
 * it.
 */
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

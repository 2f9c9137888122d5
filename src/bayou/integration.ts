import { compareOrigins, givenNameOf, type Origin, type ReplicaId, replicaIdOf } from '../base/ids.js';
import { type Refused, refused } from '../base/outcome.js';
import { takePage } from './base-transfer.js';
import type { Membership } from './membership.js';
import {
  ASK_AGAIN,
  type DeferredPull,
  type Integrated,
  type PullBatch,
  type PullRequest,
  type Rejoin,
  type Resume,
  type StoreCursor,
  type StorePage,
} from './messages.js';
import { checkBatch, firstAhead } from './refusals.js';
import { dissolveBase, dropUnsent, findUnsent, resubmitMissing, settleOrphans } from './rejoin.js';
import type { Transfers, Unsent } from './transfers.js';
import { admitted, type ReplicaLimits, type Trust } from './trust.js';
import { type AcceptClock, type AcceptStamp, VersionVector, type Write } from './write.js';
import type { WriteLog } from './write-log.js';

/**
 * A replica that rejoins waits for one peer. After this many requests or answers from other replicas it goes on without
 * that peer.
 */
const IN_VAIN_MAX = 8;

export interface IntegrationParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly members: Membership;
  readonly transfers: Transfers;
  readonly clock: AcceptClock;
  /** From an unknown origin, only writes above this accept time are taken. */
  readonly floor: () => number;
  readonly store: StoreCursor | null;
  readonly rejoinsWith: ReplicaId | null;
  /** Saves the state that is kept beside the writes. */
  readonly save: () => void;
  /** Null: every replica is trusted in all it says. */
  readonly trust: Trust<Op> | null;
}

/** Nothing more is taken from the peer for the moment. */
const NOTHING_MORE: Integrated = { kind: 'integrated', more: false, fresh: false };

/** The requester's side of a pull. It applies the batches that peers answer. */
export class Integration<Op, Value> {
  readonly #parts: IntegrationParts<Op, Value>;
  #store: StoreCursor | null;
  /** The peer whose base store is being copied; null if there is none, or the peer was lost. */
  #storePeer: ReplicaId | null = null;
  #rejoinsWith: ReplicaId | null;
  /** How often others that rejoin too have asked, or peers other than `#rejoinsWith` have answered. */
  #inVain = 0;
  /**
   * This replica's last stamp when it had rejoined, and so had resubmitted all its writes. Null if it has not rejoined
   * since it was opened.
   */
  #handedOn: number | null = null;
  #wantsReport = false;
  /** Origins that are no members here, but that a member counts as members. */
  readonly #vouchedFor = new Set<Origin>();
  /** The last key of this replica's own base store that was taken apart; null if that is not under way. */
  #dissolved: string | null = null;
  /** The writes that this replica has let go of as it rejoins, since a peer claims them and is to send them. */
  #awaited = new VersionVector();
  /** True if the base store is known to be a copy of a peer's, so that other replicas have folded as much. */
  #isTaken = false;
  /** The number of answers in a row from peers that had folded less. */
  #lessFolded = 0;
  /**
   * The accept time up to which this replica resubmits writes that no peer has: the base time for members. For origins
   * that have ended there is no limit while this replica rejoins.
   */
  readonly #ownUpTo = (origin: Origin): number => {
    const { log, members, self } = this.#parts;
    return this.#isRejoining && origin !== self && members.hasEnded(origin) ? Number.POSITIVE_INFINITY : log.baseTime;
  };

  constructor(parts: IntegrationParts<Op, Value>) {
    this.#parts = parts;
    this.#store = parts.store;
    this.#rejoinsWith = parts.rejoinsWith;
  }

  /** The position in the base store that is being taken over; null unless that is under way. */
  get store(): StoreCursor | null {
    return this.#store;
  }

  /** The peer from which this replica is to hear what it missed; null unless it rejoins. */
  get rejoinsWith(): ReplicaId | null {
    return this.#rejoinsWith;
  }

  /** True if a batch could not be claimed without a report of what the members attest. */
  get wantsReport(): boolean {
    return this.#wantsReport;
  }

  /** True while this replica takes over writes that it missed, so that its claims have gaps. */
  get isBehind(): boolean {
    return this.#isRejoining || this.#store !== null || !this.#parts.log.isWhole;
  }

  /**
   * True while this replica must take a peer's whole log beyond the base store again, even writes that its vector
   * covers.
   *
   * That is so while it rejoins. It claims writes that its own base store held, and deletes leave no trace there, so
   * others may hold what was deleted. It is also so after it copied a base store: its log may hold retries of folded
   * writes, which the peer no longer has.
   */
  get #refetchesLog(): boolean {
    return this.#isRejoining || !this.#parts.log.isWhole;
  }

  /** The writes that no peer need send. */
  get given(): VersionVector {
    const { log } = this.#parts;
    return this.#refetchesLog ? log.baseVector : log.seen;
  }

  /** Where a transfer begins if it does not begin after this replica's claims; null if it does. */
  get tail(): Resume | null {
    const { log } = this.#parts;
    if (!this.#refetchesLog || (this.#store !== null && !this.#isRejoining)) return null;
    return {
      received: log.baseVector.clone(),
      target: this.#isRejoining ? new VersionVector() : log.baseVector.clone(),
    };
  }

  /**
   * Returns a stamp that is covered by the vector of every replica that holds the write. The stamp of an earlier
   * incarnation of this replica may be claimed by nobody, since its write was resubmitted. Then the result is the last
   * stamp that this replica gave as it resubmitted: a replica that holds all up to there also holds the write.
   */
  claimedFor(stamp: AcceptStamp): AcceptStamp {
    const { log, self } = this.#parts;
    const { origin, acceptTime } = stamp;
    const [theirs, own] = [origin, self].map((one) => givenNameOf(replicaIdOf(one)));
    if (origin === self || theirs !== own || log.seen.covers(origin, acceptTime)) return stamp;
    if (!log.replaced.covers(origin, acceptTime)) return stamp;
    return { origin: self, acceptTime: this.#handedOn ?? log.seen.get(self) };
  }

  /** The state beside the other parts, as text. Objects with equal texts answer every further step alike. */
  fingerprint(): string {
    const { time = '', after = '' } = this.#store ?? {};
    const peers = `${time} ${after} from ${this.#storePeer} with ${this.#rejoinsWith} dissolved ${this.#dissolved} ${this.#isTaken} ${this.#lessFolded}`;
    return `${peers} ${this.#awaited} ${this.#inVain} ${this.#handedOn} ${this.#wantsReport} ${[...this.#vouchedFor].sort()}`;
  }

  rejoinWith(peer: ReplicaId): void {
    this.#rejoinsWith = peer;
  }

  /**
   * Notes a request from another replica that rejoins too. Each would wait for the other. If nobody else has answered
   * for a while, the one with the lower origin ends its rejoin and keeps what it has. If that one is unable to, the
   * other does so later. It is unable to while it copies a base store, or has yet to settle the writes that stand in it.
   */
  askedByRejoining(from: Origin): void {
    const { log, self, save } = this.#parts;
    if (!this.#isRejoining || this.#store !== null || !log.isWhole) return;
    if (log.hasBeyond(new VersionVector(), () => log.baseTime)) return;
    this.#inVain += 1;
    if (this.#inVain < (compareOrigins(self, from) < 0 ? IN_VAIN_MAX : 4 * IN_VAIN_MAX)) return;
    this.#endRejoin();
    save();
  }

  /** Adds the folded writes that `claimed` covers to those that are awaited. */
  #countOn(folded: VersionVector, claimed: VersionVector): void {
    if (!this.#isRejoining) return;
    for (const [origin, time] of folded.entries()) this.#awaited.raise(origin, Math.min(time, claimed.get(origin)));
  }

  /**
   * Ends the rejoin. If awaited writes have not come, the replica answers only for what it claims: any of them may be
   * the resubmitted copy of a write that a session needs.
   */
  #endRejoin(): void {
    const { seen, replaced } = this.#parts.log;
    if (!seen.dominates(this.#awaited)) for (const [origin] of replaced.clone().entries()) replaced.forget(origin);
    this.#awaited = new VersionVector();
    this.#rejoinsWith = null;
  }

  get #isRejoining(): boolean {
    return this.#rejoinsWith !== null;
  }

  interrupted(peer: ReplicaId): void {
    if (this.#storePeer === peer) this.#storePeer = null;
  }

  take(
    peer: ReplicaId,
    request: PullRequest,
    batch: PullBatch<Op>,
    now: number,
  ): Integrated | DeferredPull | Refused | Rejoin {
    const { transfers, clock, log, members, self } = this.#parts;
    // The next incarnation takes the batch. Under this one even resubmitted writes would have to be resubmitted,
    // without end.
    if (members.isRetired(self)) return refused('ERR_RETIRED', `${self} was retired, and has yet to begin again`);
    if (!transfers.isUnderWay(peer)) return ASK_AGAIN;
    // One peer's base store is taken at a time, and no log beside it.
    if (this.#storePeer !== null && this.#storePeer !== peer) return NOTHING_MORE;
    if (peer === this.#rejoinsWith && batch.standing.base >= log.baseTime) this.#inVain = 0;
    const base = batch.resumed && request.resume !== null ? request.resume.received : request.seen;
    const wrong = checkBatch(batch, peer, request, base, self, log) ?? this.#checkSender(batch);
    if (wrong !== null) return wrong;
    const limits = this.#parts.trust?.limitsOf(peer) ?? null;
    if (limits !== null) return this.#takeWithin(limits, peer, batch, base, now);
    const successor = members.successorIn(batch.seen);
    if (successor !== null)
      return { kind: 'rejoin', message: `${peer} knows of ${successor}, which is later than ${self}` };
    const limit = clock.limit(now);
    clock.observe(batch.seen.highestTime(limit));
    const joined = this.#join(batch, limit) ?? this.#prepare(batch, now);
    if (joined !== null) return joined;
    const strange = this.#checkWrites(batch);
    if (strange !== null) return strange;
    if (batch.store !== null) return this.#takePage(peer, batch, batch.store, now);
    if (peer === this.#rejoinsWith && batch.resumed && batch.standing.base <= limit) this.#takeBaseTime(batch, base);
    if (this.#refetchesLog && batch.standing.base < log.baseTime) return this.#passOver();
    if (this.#refetchesLog && !batch.resumed) {
      // The peer could not resume a transfer that was cut, so its writes begin after what is claimed here.
      transfers.reset();
      return ASK_AGAIN;
    }
    return this.#takeWrites(peer, batch, base, now);
  }

  /**
   * Takes over the base time of a peer that sends no page, since its base store holds the same writes as this one. Else
   * other peers could bring back a write that stands between the two base times, and this replica would rejoin again.
   */
  #takeBaseTime({ standing }: PullBatch<Op>, base: VersionVector): void {
    const { log, clock, save } = this.#parts;
    if (standing.base <= log.baseTime || !log.baseVector.dominates(base)) return;
    clock.observe(standing.base);
    log.baseTime = standing.base;
    this.#isTaken = true;
    save();
  }

  /** Takes the writes that a limited peer may bring. */
  #takeWithin(
    limits: ReplicaLimits,
    peer: ReplicaId,
    whole: PullBatch<Op>,
    base: VersionVector,
    now: number,
  ): Integrated | DeferredPull | Refused {
    // Others must bring what this replica missed, and what the cluster has folded.
    if (this.isBehind || whole.store !== null) return NOTHING_MORE;
    const { batch, passedOn, denied } = admitted(whole, limits);
    const looked = base.clone();
    looked.raiseTo(passedOn);
    const outcome = this.#checkWrites(batch) ?? this.#takeWrites(peer, batch, looked, now);
    if (denied === null || outcome.kind !== 'integrated') return outcome;
    const key = JSON.stringify(denied.key);
    return refused('ERR_DENIED', `replica ${peer} brings a write under ${key}, which its rights do not cover`);
  }

  /**
   * Skips a peer that has folded less than this replica: its log may hold retries of writes that are folded here. After
   * `IN_VAIN_MAX` such answers in a row, the replicas that have folded as much may be gone. Then this replica takes its
   * base store apart.
   */
  #passOver(): Integrated {
    this.#lessFolded += 1;
    if (this.#lessFolded >= IN_VAIN_MAX) this.#isTaken = false;
    return NOTHING_MORE;
  }

  #takeWrites(
    peer: ReplicaId,
    batch: PullBatch<Op>,
    base: VersionVector,
    now: number,
  ): Integrated | DeferredPull | Refused {
    const { transfers, clock, log } = this.#parts;
    this.#lessFolded = 0;
    const ahead = firstAhead(batch, log.seen, clock.limit(now));
    const received = base.clone();
    const again = this.#refetchesLog;
    // `ahead` is not in the batch if it is an entry of the vector, for writes that are still to come.
    const end = ahead === null ? -1 : batch.writes.indexOf(ahead as Write<Op>);
    const taken = end === -1 ? batch.writes : batch.writes.slice(0, end);
    received.raiseTo(taken);
    clock.observe(taken.at(-1)?.acceptTime ?? 0);
    log.insertAllReceived(this.#thatMayStand(taken), again);
    const unsent = this.#unsent(peer, base, batch, taken.length);
    if (ahead !== null) {
      transfers.wait(peer, { received, target: batch.seen, unsent });
      return { kind: 'deferred', origin: ahead.origin, aheadMs: clock.aheadMs(ahead.acceptTime, now) };
    }
    if (!batch.more) {
      dropUnsent(log, unsent, batch.seen);
      if (!this.#resubmitMissing(batch, now)) return this.#finish(peer, batch);
      // The originals of resubmitted writes are gone, also unclaimed ones, so no transfer may count on them.
      transfers.reset();
      // Writes were given up for copies that the peer has sent. These are claimed in the same step if possible.
      if (!log.hasBeyond(batch.seen, this.#ownUpTo)) return this.#finish(peer, batch);
      for (const [origin] of received.entries()) received.lower(origin, batch.seen.get(origin));
    }
    transfers.advance(peer, { received, target: batch.seen, unsent: batch.more ? unsent : [] });
    this.#parts.save();
    return ASK_AGAIN;
  }

  /** Leaves out the writes that no replica may hold. All leave out the same ones, so they may be claimed all the same. */
  #thatMayStand(writes: readonly Write<Op>[]): readonly Write<Op>[] {
    const { trust } = this.#parts;
    return trust === null ? writes : writes.filter(({ key, operation }) => trust.mayStand(key, operation));
  }

  /**
   * The writes that the peer claims and has not sent so far, while this replica takes the peer's whole log again.
   * `taken` is the number of writes that it took from the batch.
   */
  #unsent(
    peer: ReplicaId,
    base: VersionVector,
    { writes, more, seen, standing }: PullBatch<Op>,
    taken: number,
  ): Unsent {
    if (!this.#refetchesLog) return [];
    const { log, transfers } = this.#parts;
    const before = transfers.unsent(peer);
    const folded = Math.max(log.baseTime, standing.base);
    const isCut = more || taken < writes.length;
    if (folded === 0 || (isCut && taken === 0)) return before;
    const upTo = folded + log.rules.retryWindow - 1;
    const found = findUnsent(log, base, { writes: writes.slice(0, taken), more: isCut, seen }, upTo);
    return found.length === 0 ? before : [...before, found];
  }

  /**
   * Resubmits writes that the peer lacks, once all that the peer has is here. Only a replica that rejoins, or has taken
   * over the peer's base store, has any. True if there were some.
   */
  #resubmitMissing(batch: PullBatch<Op>, now: number): boolean {
    if (!this.#refetchesLog) return false;
    const { log, members, self, trust } = this.#parts;
    const resubmit = (writes: readonly Write<Op>[]): void => this.#resubmit(writes, now);
    const any = resubmitMissing(log, this.#ownUpTo, batch.seen, log.limits.resubmitWrites, resubmit);
    if (!any || (trust?.own() ?? null) === null) return any;
    // A limited replica has given some of them up. So it claims no more than the peer does.
    for (const [origin] of log.seen.clone().entries()) {
      const isOver = origin !== self && members.hasEnded(origin);
      if (isOver) log.lowerSeen(origin, batch.seen.get(origin), this.#ownUpTo(origin));
    }
    return any;
  }

  /** Ends a transfer of which nothing is left: this replica may claim what the peer claims. */
  #finish(peer: ReplicaId, batch: PullBatch<Op>): Integrated | Refused {
    const { log, transfers, members, self, save } = this.#parts;
    const target = this.#claimable(batch);
    if (!(target instanceof VersionVector)) {
      if (target.kind === 'refused') transfers.forget(peer);
      return target;
    }
    const kept = transfers.latest;
    const known = log.replaced.clone();
    if (batch.replaced !== undefined) log.replaced.merge(batch.replaced);
    const fresh = log.claim(target);
    transfers.finish(peer, log.seen);
    if (this.#awaited.size > 0 && log.seen.dominates(this.#awaited)) this.#awaited = new VersionVector();
    const isHeard = peer === this.#rejoinsWith || (this.#isRejoining && this.#inVain++ >= IN_VAIN_MAX);
    const changed = kept !== transfers.latest || isHeard || this.#store !== null || !known.dominates(log.replaced);
    if (isHeard) {
      this.#endRejoin();
      this.#handedOn = log.seen.get(self);
    }
    this.#store = null;
    this.#wantsReport = false;
    const retires = batch.report !== null && members.adopt(batch.report);
    if (changed || retires) save();
    return { kind: 'integrated', more: false, fresh };
  }

  /**
   * Returns the part of a peer's vector that may be claimed. The origins that a known peer knows are sound, since it
   * let none in whose writes could stand among folded ones. From a stranger, each origin that is new here must be past
   * the floor.
   */
  #claimable(batch: PullBatch<Op>): VersionVector | Refused | Integrated {
    const { log } = this.#parts;
    const floor = this.#floorFor(batch);
    if (floor <= 0 || this.#isKnown(batch)) return batch.seen;
    const target = batch.seen.clone();
    for (const [origin, time] of batch.seen.entries()) {
      if (log.seen.has(origin) || this.#isPast(origin, batch)) continue;
      const isAbove = log.storage.run(origin, 0, floor).next().done === true;
      if (isAbove && this.#isClockPast(origin, time, batch, floor)) continue;
      if (time > 0) {
        return this.#strange(batch, `${origin} may yet stamp writes that would stand in what is folded here`);
      }
      target.forget(origin);
    }
    return target;
  }

  /**
   * The floor for a batch. Members that were retired since this replica attested to them have folded nothing that
   * counts.
   */
  #floorFor({ report }: PullBatch<Op>): number {
    const { log, members, self, floor } = this.#parts;
    const isGone = (member: Origin): boolean => member === self || report?.retired.includes(member) === true;
    return members.view().every(isGone) ? log.baseTime : floor();
  }

  /** True if the peer is a member, or another member counts it as one: then both attest under the same view. */
  #isKnown({ from, report }: PullBatch<Op>): boolean {
    const { members } = this.#parts;
    if (members.isMember(from) || this.#vouchedFor.has(from)) return true;
    const view = report?.attestations.find(({ origin }) => origin === from)?.view;
    if (view === undefined || report === null) return false;
    if (!report.attestations.some((it) => it.view === view && it.origin !== from && members.isMember(it.origin)))
      return false;
    this.#vouchedFor.add(from);
    return true;
  }

  /** True if the origin gives no more stamps. */
  #isPast(origin: Origin, { report, seen }: PullBatch<Op>): boolean {
    if (report?.retired.includes(origin) === true || this.#parts.members.isRetired(origin)) return true;
    const id = replicaIdOf(origin);
    for (const [other] of seen.entries())
      if (replicaIdOf(other) === id && compareOrigins(origin, other) < 0) return true;
    return false;
  }

  /**
   * True if the origin stamps nothing up to the floor any more. That holds for each origin that the peer knows if the
   * peer has folded up to there: it folded with the word of all its members, and lets in no other that is not past its
   * base time. Nobody need say it again, so it does not matter who is away.
   */
  #isClockPast(origin: Origin, time: number, { from, standing, report }: PullBatch<Op>, floor: number): boolean {
    if (time > floor || standing.base >= floor || (origin === from && standing.clock >= floor)) return true;
    return report?.attestations.some((attested) => attested.origin === origin && attested.clock >= floor) === true;
  }

  #checkSender({ from }: PullBatch<Op>): Refused | null {
    const { members } = this.#parts;
    if (members.isRetired(from)) return refused('ERR_BEHIND', `${from} was retired, and has not heard of it yet`);
    const successor = members.successorOf(from);
    return successor === null ? null : refused('ERR_IDENTITY', `${from} answers, but ${successor} is known`);
  }

  /** Refuses writes that would stand in this base store, or in that of others as far as they may have folded. */
  #checkWrites(batch: PullBatch<Op>): Refused | Integrated | null {
    const { log } = this.#parts;
    const floor = Math.max(this.#isKnown(batch) ? 0 : this.#floorFor(batch), log.baseTime);
    for (const write of batch.writes) {
      if (write.acceptTime > floor) break;
      if (!this.#refuses(write, floor)) continue;
      const what = `a write of ${write.origin} at ${write.acceptTime} stands in what is folded here, up to ${floor}`;
      return this.#strange(batch, what);
    }
    return null;
  }

  /** True if a write is new here, and stands in the base store, or is of an unknown origin and not above `floor`. */
  #refuses({ origin, acceptTime }: AcceptStamp, floor: number): boolean {
    const { seen, baseTime } = this.#parts.log;
    return !seen.covers(origin, acceptTime) && acceptTime <= (seen.has(origin) ? baseTime : Math.max(baseTime, floor));
  }

  /**
   * Refuses a batch from a peer that has yet to take over this base store, or must rejoin. If the batch has no report,
   * asks for one first.
   */
  #strange(batch: PullBatch<Op>, what: string): Refused | Integrated {
    this.#wantsReport = true;
    if (batch.report === null) return ASK_AGAIN;
    return refused('ERR_BEHIND', `the batch from ${batch.from} cannot be taken: ${what}`);
  }

  /**
   * Decides whether this replica must rejoin; null if nothing is to be done.
   *
   * It rejoins if the peer could not take writes that this replica holds, since they stand where the peer has already
   * folded. If the peer does not know this replica, it also refuses writes of unknown origins up to its floor, unless a
   * member that it knows counts this replica as one.
   *
   * A peer whose base store is merely older, as in a restored backup, takes over this one instead. To take this one
   * apart would lose the deletes in it.
   */
  #join(batch: PullBatch<Op>, limit: number): Integrated | Refused | Rejoin | null {
    const { log, members, self, clock, save, trust, floor } = this.#parts;
    const { standing, from, report, seen, store } = batch;
    const isKnown = seen.has(self);
    if (!isKnown && standing.floor > members.attested && standing.floor <= limit) {
      // The peer lets this replica in once it stamps nothing up to the floor any more.
      clock.observe(standing.floor);
      members.promise(clock.latest);
      save();
    }
    if (this.#isRejoining) return null;
    const base = standing.base > 0 && log.isAheadOf(seen) ? `its base store, up to ${log.baseTime}` : null;
    const isOlder = store === null && standing.base <= log.baseTime;
    let hidden = this.#hiddenFrom(seen, () => standing.base) ?? (isOlder ? null : base);
    if (hidden === null && !isKnown) {
      hidden = base ?? this.#hiddenFrom(seen, (origin) => (seen.has(origin) ? 0 : standing.floor));
      if (hidden === null) return null;
      if (report === null) {
        this.#wantsReport = true;
        return ASK_AGAIN;
      }
      // If neither can take the writes of the other, one must rejoin. The peer may have counted this replica before it was
      // restored from a backup, and does not know that any more.
      const isForgotten = this.#isHiddenHere(batch, ({ acceptTime }) => acceptTime <= floor());
      const mayVouch = (member: Origin): boolean => {
        if (isForgotten && replicaIdOf(member) === replicaIdOf(from)) return false;
        // The word of a limited member does not count with the peer.
        return (trust?.limitsOf(replicaIdOf(member)) ?? null) === null;
      };
      const vouchers = members.countedBy.filter((member) => seen.has(member) && !report.retired.includes(member));
      if (vouchers.some(mayVouch)) return null;
    }
    if (hidden === null) return null;
    // The larger side stays only where the peer finds that it must rejoin, too. Else each would wait for the other.
    const isEven = isKnown ? members.isMember(from) : !this.#isKnown(batch);
    if (isEven && this.#isHiddenHere(batch, (write) => this.#refuses(write, isKnown ? 0 : floor()))) {
      const mine = members.view().length;
      const yields = mine < standing.members || (mine === standing.members && compareOrigins(self, from) > 0);
      if (!yields)
        return this.#strange(batch, `it holds writes that stand in what is folded here, up to ${log.baseTime}`);
    }
    return { kind: 'rejoin', message: `${from} has folded what stands after ${hidden}, and does not hold it` };
  }

  /** Names a write that `known` does not cover, of each origin up to the accept time `upTo`; null if there is none. */
  #hiddenFrom(known: VersionVector, upTo: (origin: Origin) => number): string | null {
    const { log } = this.#parts;
    for (const [origin, time] of log.seen.entries()) {
      const from = known.get(origin);
      if (from >= time || from >= upTo(origin)) continue;
      const write = log.storage.run(origin, from, upTo(origin)).next().value;
      if (write !== undefined) return `its write of ${origin} at ${write.acceptTime}`;
    }
    return null;
  }

  /** True if this replica could not take the peer's base store, or one of its writes is `isHidden`. */
  #isHiddenHere(batch: PullBatch<Op>, isHidden: (write: Write<Op>) => boolean): boolean {
    const { log } = this.#parts;
    return batch.store === null ? batch.writes.some(isHidden) : log.baseTime > 0 && log.isAheadOf(batch.seen);
  }

  /**
   * Prepares a replica that rejoins, or has taken over a base store whose tail is still to come. It retires the origins
   * that the peer does not know, and whose writes the peer could not take. If the peer lacks some of what is folded
   * here, it takes its own base store apart, a step at a time.
   */
  #prepare({ from, seen, standing, writes, store }: PullBatch<Op>, now: number): Integrated | Rejoin | null {
    const { log, members, transfers, self, save } = this.#parts;
    // The peer that gave a part of its base store was lost, and this one has folded nothing of it. Writes that were
    // claimed before may have gone into that part. So only another page can go on from there; else everything is taken
    // again.
    const isCutShort = this.#store !== null && store === null;
    const hasClaims = !this.#isRejoining && this.#dissolved === null && log.seen.highestTime() > 0;
    if (isCutShort && hasClaims) {
      if (++this.#lessFolded < 4 * IN_VAIN_MAX) return NOTHING_MORE;
      return { kind: 'rejoin', message: `${from} has folded nothing of the base store that a part was taken of` };
    }
    if (!this.#isRejoining && log.isWhole && !isCutShort) return null;
    for (const origin of log.storage.origins()) {
      if (origin === self || seen.has(origin)) continue;
      if (log.storage.run(origin, 0, standing.floor).next().done !== true) members.retire(origin);
    }
    const first = writes.find(({ origin, acceptTime }) => !log.seen.covers(origin, acceptTime));
    // A peer that has folded less may have retries of what is folded here.
    const isPast = standing.base < log.baseTime && !this.#isTaken;
    const differs = isPast || log.isAheadOf(seen) || (first !== undefined && first.acceptTime <= log.baseTime);
    const isDue = log.baseTime > 0 && (differs || this.#dissolved !== null);
    if (!isDue && !isCutShort) return null;
    if (hasClaims) {
      // Writes that are claimed here have gone into the base store. Only a rejoin keeps sessions off until they are back.
      return { kind: 'rejoin', message: `${from} has folded less than the base store that was taken over` };
    }
    // Other transfers count on this base store. A peer that comes back to a part of it begins again.
    transfers.reset();
    // The writes that the part stood for may have left the log without a trace, so they are claimed no more.
    if (isCutShort && this.#dissolved === null) {
      for (const [origin] of log.seen.clone().entries()) log.lowerSeen(origin, 0, this.#ownUpTo(origin));
    }
    this.#store = { time: this.#store?.time ?? log.baseTime, after: null };
    const resubmit = (write: Write<Op>): void => this.#resubmit([write], now);
    this.#countOn(log.baseVector, seen);
    this.#dissolved = dissolveBase(log, this.#dissolved, seen, log.limits.dissolveKeys, this.#ownUpTo, resubmit);
    if (this.#dissolved === null) {
      this.#store = null;
      this.#isTaken = false;
      log.baseTime = 0;
      log.baseVector = new VersionVector();
    }
    save();
    return ASK_AGAIN;
  }

  #takePage(
    peer: ReplicaId,
    batch: PullBatch<Op>,
    page: StorePage<Op>,
    now: number,
  ): Integrated | DeferredPull | Refused {
    const { log, members, clock, transfers, save } = this.#parts;
    if (page.time > clock.limit(now)) {
      return { kind: 'deferred', origin: batch.from, aheadMs: clock.aheadMs(page.time, now) };
    }
    if (log.baseTime > 0 && !members.isMember(batch.from) && log.isAheadOf(batch.seen)) {
      return this.#strange(
        batch,
        `it has folded writes up to ${page.time}, and this replica others up to ${log.baseTime}`,
      );
    }
    if (!this.#isRejoining && log.seen.dominates(page.vector)) {
      // Another transfer brought these writes after the page was requested.
      if (this.given.dominates(page.vector)) return ASK_AGAIN;
      // The peer would send the same page again.
      if (page.time < log.baseTime) return this.#passOver();
    }
    const expected = this.#store?.time === page.time ? this.#store.after : null;
    if (page.after !== expected && page.after !== null) return ASK_AGAIN;
    this.#storePeer = peer;
    clock.observe(page.time);
    // Other transfers may count on writes that the page replaces.
    transfers.reset();
    if (page.after === null) this.#dissolved = null;
    this.#countOn(page.vector, log.seen);
    takePage(log, { ...page, entries: this.#thatMayStand(page.entries) }, batch.seen, (origin) =>
      Math.max(page.time, this.#ownUpTo(origin)),
    );
    if (page.upTo === null) {
      log.baseTime = page.time;
      log.baseVector = page.vector.clone();
      this.#store = null;
      this.#storePeer = null;
      this.#isTaken = true;
      this.#lessFolded = 0;
      // Writes that were received before may have counted on a later base store.
      const received = this.given.clone();
      received.merge(page.vector);
      transfers.advance(peer, { received, target: batch.seen, unsent: [] });
    } else {
      this.#store = { time: page.time, after: page.upTo };
      this.#lessFolded = 0;
    }
    save();
    return ASK_AGAIN;
  }

  /**
   * Resubmits or drops the writes of origins that are gone, once every member was heard from since. Returns the accept
   * time up to which this replica may fold then.
   */
  settleOrphans(now: number): number {
    const { log, members, transfers, self } = this.#parts;
    // An origin that was never a member stamps its writes again.
    const isGone = (origin: Origin): boolean => origin !== self && log.seen.has(origin) && !members.isMember(origin);
    const { any, waitsFrom } = settleOrphans(log, isGone, (writes) => this.#resubmit(writes, now));
    if (any) transfers.reset();
    return (waitsFrom ?? Number.POSITIVE_INFINITY) - 1;
  }

  /**
   * Resubmits a write as the same operation of the same client, or the parts of a batch under one stamp. A limited
   * replica gives up what it could not bring.
   */
  #resubmit(writes: readonly Write<Op>[], now: number): void {
    const { clock, log, self, trust } = this.#parts;
    const limits = trust?.own() ?? null;
    if (limits !== null && !writes.every(({ key }) => limits.mayWrite(key))) return;
    const acceptTime = clock.next(0, now);
    if (acceptTime === null) return;
    log.append(writes.map((write) => ({ ...write, origin: self, acceptTime, resubmitted: true })));
  }
}

import { assert } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import { Campaign, type CampaignOutcome } from './campaign.js';
import type { ElectionPolicy } from './election-policy.js';
import {
  type Entry,
  isBehind,
  type MemberNumber,
  type Members,
  type Position,
  roleOf,
  type SnapshotHead,
} from './entry.js';
import { Leadership } from './leadership.js';
import { MEMBER_LIMITS, type MemberLimits } from './limits.js';
import { type Batch, LocalState } from './local-state.js';
import { LogReceiver } from './log-receiver.js';
import type { Fetch, Message, VoteRequest, VoteResponse } from './message.js';
import type { DurableState, MemberState } from './records.js';

/*
 * The Raft state machine of one member. Like etcd/raft it has no clock, network or disk: each method is one step, and
 * `take` returns the I/O that the caller must perform. An epoch is Raft's term. The caller's duties, in order:
 *
 * 1. Step: call `receive`, `tick`, `propose`, `read` and the others one at a time, passing the current time.
 * 2. After one or more steps, call `take`. Process batches in order.
 * 3. Send the messages in `send` immediately.
 * 4. Persist: write `state`, truncate the log at `truncateFrom`, append `entries`, store `chunks`, and flush.
 * 5. Then send `responses`, and call `persisted` with the number of the batch.
 * 6. Apply `committed` to the state machine in order, and serve `reads` once their index is applied.
 *
 * A step that returns false or null has changed nothing.
 */

/** The highest factor by which slow vote responses can stretch the election timeout. */
const TIMEOUT_FACTOR_MAX = 16;

/** The heartbeat interval of a quiet group, in election timeouts. */
const QUIET_TIMEOUTS = 10;
/** The election timeouts that a quiet member allows for a late message. A link may be slow after a pause. */
const GRACE_TIMEOUTS = 2;

export interface MemberParts {
  readonly self: MemberNumber;
  readonly order: ElectionPolicy;
  readonly random: Random;
  readonly limits?: MemberLimits;
  /** The persisted state, snapshot and entries. */
  readonly state: MemberState;
  readonly snapshot: SnapshotHead;
  readonly entries: readonly Entry[];
  /** The last index that the state machine has applied. */
  readonly applied: number;
  readonly now: number;
}

type Role = 'follower' | 'candidate' | 'leader';

/**
 * Keeps the role and the timers, votes, and passes each message to the side that handles it: `Campaign` for a candidate,
 * `Leadership` for a leader and `LogReceiver` for a follower. They share the `LocalState`.
 */
export class Member {
  readonly self: MemberNumber;
  readonly #policy: ElectionPolicy;
  readonly #random: Random;
  readonly #limits: MemberLimits;
  readonly #local: LocalState;
  readonly #receiver: LogReceiver;
  /**
   * True while a local request waits for the commit index. The leader then sends it immediately instead of with the
   * next tick.
   */
  isWaiting = false;
  /** True while the group may go quiet. The caller must know that every member reads `quiesce` and `wake`. */
  mayQuiesce = false;
  /** True while heartbeats are rare. This changes only timers, on which no safety rule depends. */
  #isQuiet = false;
  /** The time of the last request, or of another reason to stay awake. */
  #activeAt = 0;
  #role: Role = 'follower';
  #leader: MemberNumber | null = null;
  /** When the election timer fires, or a quiet follower wakes; for a leader, when it next checks its followers. */
  #deadline: number;
  #heartbeatAt = 0;
  /** The time of the last message from the leader. */
  #leaderHeardAt = Number.NEGATIVE_INFINITY;
  /** Consecutive election timeouts without a leader. */
  #timeouts = 0;
  /** True if the election timer was last restarted for a candidate with an older log. */
  #hasWaitedForOlderLog = false;
  /** Multiplies the election timeout. It grows when votes arrive too late. */
  #timeoutFactor = 1;
  #campaign: Campaign | null = null;
  #leadership: Leadership | null = null;

  constructor(parts: MemberParts) {
    this.self = parts.self;
    this.#policy = parts.order;
    this.#random = parts.random;
    this.#limits = parts.limits ?? MEMBER_LIMITS;
    this.#local = new LocalState(parts, this.#limits);
    this.#receiver = new LogReceiver(this.#local, () => this.isWaiting);
    this.#deadline = parts.now + this.#policy.timeoutMs(this.#limits.electionMs, 0, this.#random);
  }

  get state(): MemberState {
    return this.#local.state;
  }

  get epoch(): number {
    return this.#local.state.epoch;
  }

  get isLeader(): boolean {
    return this.#role === 'leader';
  }

  get #leading(): Leadership {
    assert(this.#leadership !== null, 'this member is the leader');
    return this.#leadership;
  }

  get isQuiet(): boolean {
    return this.#isQuiet;
  }

  /** True at a leader that has had no request for a while, but waits for a follower that is silent or behind. */
  get isKeptAwakeByFollower(): boolean {
    return this.isLeader && !this.#isQuiet && this.#local.now - this.#activeAt >= this.#limits.idleMs && !this.#isIdle;
  }

  /** The leader, as far as this member knows. */
  get leader(): MemberNumber | null {
    return this.#leader;
  }

  get members(): Members {
    return this.#local.log.members;
  }

  /** The membership before the last change. */
  get membersBefore(): Members {
    return this.#local.log.membersBefore;
  }

  get last(): Position {
    return this.#local.log.last;
  }

  get committed(): number {
    return this.#local.commitIndex;
  }

  /**
   * True once this leader has committed an entry of its own epoch. Until then its commit index may be stale, so it must
   * not serve reads.
   */
  get hasCommittedInEpoch(): boolean {
    return this.#leadership?.hasCommittedInEpoch ?? false;
  }

  /** The match index of each follower; null unless this member is the leader. */
  get matches(): ReadonlyMap<MemberNumber, number> | null {
    return this.#leadership?.followers.matches() ?? null;
  }

  /** The time of the last message from each follower; null unless this member is the leader. */
  get heardAt(): ReadonlyMap<MemberNumber, number> | null {
    return this.#leadership?.followers.heardAt() ?? null;
  }

  get durableState(): DurableState {
    const local = this.#local;
    const { start, last } = local.log;
    return { state: local.state, snapshot: start, entries: local.log.slice(start.index + 1, last.index) };
  }

  /** True while a follower is receiving the snapshot. A new snapshot would restart the transfer. */
  get isSendingSnapshot(): boolean {
    return this.#leadership?.followers.isSendingSnapshot(this.#local.now - this.#limits.electionMs) ?? false;
  }

  /** True if this member is the leader, and is not transferring leadership. */
  get acceptsProposals(): boolean {
    return this.#leadership?.transferee === null;
  }

  /**
   * Appends a command, and returns its position; it may still fail to commit. Returns null if this member accepts no
   * proposals.
   */
  propose(command: Uint8Array): Position | null {
    if (!this.acceptsProposals) return null;
    return this.#append(command, null);
  }

  /**
   * Proposes a membership change of at most one voter or witness, so that old and new quorums intersect. Returns its
   * position; null while an earlier change is uncommitted.
   */
  proposeMembers(members: Members): Position | null {
    if (!this.hasCommittedInEpoch || !this.acceptsProposals || this.#local.log.changedAt > this.#local.commitIndex)
      return null;
    if (countDifferences(this.members, members) > 1 || !hasVoter(members)) return null;
    const position = this.#append(null, members);
    this.#leading.trackMembers();
    return position;
  }

  /**
   * Requests a linearizable read, whose number appears in `reads` or `lostReads` of a later batch. Returns false unless
   * this member is the leader.
   */
  read(read: number): boolean {
    if (!this.isLeader) return false;
    this.wake();
    this.#leading.read(read);
    return true;
  }

  /**
   * Reports a request, and wakes a quiet group. All members restart their timers together, so a dead leader is replaced
   * as if it had failed just now.
   */
  wake(): void {
    const local = this.#local;
    this.#activeAt = local.now;
    if (!this.#isQuiet) return;
    this.#isQuiet = false;
    for (const to of this.members.keys()) {
      if (to !== this.self) local.send.push({ to, message: { kind: 'wake', epoch: this.epoch } });
    }
    if (this.isLeader) {
      this.#heartbeatAt = local.now;
      this.#deadline = local.now + GRACE_TIMEOUTS * this.#timeoutFactor * this.#limits.electionMs;
    } else {
      // The leader gets a whole timeout to respond before this member votes for another.
      this.#leaderHeardAt = local.now;
      this.#resetElectionTimer();
    }
  }

  /** Asks the leader to send the commit index without delay. */
  requestCommitIndex(): void {
    if (this.isLeader || this.#leader === null) return;
    this.#local.send.push({ to: this.#leader, message: { kind: 'wait', epoch: this.epoch } });
  }

  /** Transfers leadership to a voter. Proposals are rejected until the transfer completes or times out. */
  transferLeadership(to: MemberNumber): boolean {
    if (!this.isLeader || to === this.self || roleOf(this.members, to) !== 'voter') return false;
    this.wake();
    // Repeated calls must not postpone the quorum check.
    if (this.#leading.transferee === null) this.#deadline = this.#local.now + this.#limits.electionMs;
    this.#leading.transferee = to;
    this.#leading.maybeSendTimeoutNow();
    return true;
  }

  /**
   * Discards the entries up to `index`, which the caller has snapshotted. Returns the records that, with the snapshot,
   * replace the stored log.
   */
  compact(index: number): DurableState | null {
    return this.#local.compact(index);
  }

  /** Advances time. Call it at least every `heartbeatMs`. */
  tick(now: number): void {
    this.#local.now = now;
    // A leader with a stalled disk would block the whole group.
    if (this.isLeader && this.#local.isDiskStalled) return this.#becomeFollower(this.epoch, null);
    if (!this.mayQuiesce) this.wake();
    if (this.isLeader) return this.#isQuiet ? this.#tickQuietLeader() : this.#tickLeader();
    if (now < this.#deadline) return;
    if (this.#isQuiet) return this.wake();
    this.#leader = null;
    this.#timeouts += 1;
    this.#resetElectionTimer();
    this.#startCampaign(this.#policy.hasPreVote, false);
  }

  /** Checks the quorum, and sends heartbeats. */
  #tickLeader(): void {
    const local = this.#local;
    const { followers } = this.#leading;
    if (local.now >= this.#deadline) {
      this.#leading.transferee = null;
      this.#deadline = local.now + this.#limits.electionMs;
      if (!local.hasQuorum((number) => followers.isActiveSince(number, local.now - this.#limits.electionMs))) {
        return this.#becomeFollower(this.epoch, null);
      }
    }
    this.#leading.isCommitBroadcastDue = true;
    if (local.now < this.#heartbeatAt) return;
    this.#heartbeatAt = local.now + this.#limits.heartbeatMs;
    if (this.#isIdle) return this.#sendQuietHeartbeats();
    for (const number of followers.numbers()) this.#leading.sendAppend(number, true);
  }

  /** True if no request has come for a while, and every follower is alive and has the whole log. */
  get #isIdle(): boolean {
    const local = this.#local;
    const { electionMs, idleMs } = this.#limits;
    if (local.now - this.#activeAt < idleMs || local.commitIndex < this.last.index) return false;
    return this.#leading.followers.areUpToDate(this.last.index, local.now - electionMs);
  }

  /** Wakes the group unless every follower has responded to the last heartbeat. */
  #tickQuietLeader(): void {
    if (this.#local.now >= this.#deadline) {
      const since = this.#heartbeatAt - (QUIET_TIMEOUTS + 1) * this.#limits.electionMs;
      if (!this.#leading.followers.areUpToDate(this.last.index, since)) return this.wake();
      this.#deadline = Number.POSITIVE_INFINITY;
    }
    if (this.#local.now >= this.#heartbeatAt) this.#sendQuietHeartbeats();
  }

  #sendQuietHeartbeats(): void {
    const local = this.#local;
    this.#isQuiet = true;
    this.#deadline = local.now + GRACE_TIMEOUTS * this.#limits.electionMs;
    this.#heartbeatAt = local.now + QUIET_TIMEOUTS * this.#limits.electionMs;
    for (const to of this.#leading.followers.numbers()) {
      this.#leading.sendAppend(to, true);
      local.send.push({ to, message: { kind: 'quiesce', epoch: this.epoch } });
    }
  }

  receive(from: MemberNumber, message: Message, now: number): void {
    const local = this.#local;
    local.now = now;
    const { kind, epoch } = message;
    if (kind === 'ask') return this.#handleVoteRequest(from, message);
    if (kind === 'support' && message.isPreVote) return this.#handleVoteResponse(from, message);
    if (epoch > this.epoch) this.#becomeFollower(epoch, kind === 'append' || kind === 'piece' ? from : null);
    if (epoch < this.epoch) {
      // The rejection informs the stale leader of the current epoch.
      if (kind === 'append' || kind === 'piece')
        this.#receiver.sendAppendResponse(from, { before: { index: 0 }, round: 0 }, false, 0);
      return;
    }
    switch (kind) {
      case 'support':
        return this.#handleVoteResponse(from, message);
      case 'append':
        this.#acceptLeader(from);
        return this.#receiver.handleAppend(from, message);
      case 'appended':
        return this.#leadership?.handleAppendResponse(from, message);
      case 'fetch':
        return this.#handleFetch(from, message);
      case 'tail':
        return this.#conclude(this.#campaign?.handleFetchResponse(from, message) ?? 'open');
      case 'piece':
        this.#acceptLeader(from);
        return this.#receiver.handleSnapshotChunk(from, message);
      case 'pieceTaken':
        if (this.#leadership?.followers.handleChunkResponse(from, message, local.now) === true)
          this.#leading.sendAppend(from, false);
        return;
      case 'alive':
        this.#leadership?.followers.markActive(from, local.now);
        return;
      case 'agreed':
        // Log Matching: all earlier entries are the leader's too.
        if (local.log.has(message.position)) local.commitIndex = Math.max(local.commitIndex, message.position.index);
        return;
      case 'wait':
        this.#leadership?.followers.markWaiting(from);
        return;
      case 'quiesce':
        if (this.#leader !== from) return;
        this.#isQuiet = true;
        this.#deadline = local.now + (QUIET_TIMEOUTS + GRACE_TIMEOUTS) * this.#limits.electionMs;
        return;
      case 'wake':
        return this.wake();
      case 'handOver':
        if (this.#leader === from) this.#startCampaign(false, true);
    }
  }

  /** The work produced since the last batch; null if there is none. */
  take(): Batch | null {
    this.#leadership?.fillBatch();
    return this.#local.take();
  }

  /** Reports that a batch and all earlier ones are on disk. */
  persisted(number: number): void {
    this.#local.persisted(number);
    this.#leadership?.persisted();
    // A sole voter wins as soon as its own vote is on disk.
    if (this.#campaign !== null && !this.#local.isFlushing) this.#conclude(this.#campaign.tallyVotes());
  }

  #append(command: Uint8Array | null, members: Members | null): Position {
    this.wake();
    const { epoch } = this;
    const index = this.#local.log.last.index + 1;
    this.#local.extend([{ index, epoch, command, members }]);
    this.#leading.isBroadcastDue = true;
    return { index, epoch };
  }

  // Elections.

  #becomeFollower(epoch: number, leader: MemberNumber | null): void {
    // Without a leader, the others must not wait for the next quiet heartbeat.
    if (leader === null) this.wake();
    this.#isQuiet = false;
    if (epoch > this.epoch) this.#local.setState({ epoch, votedFor: null });
    this.#leadership?.end();
    this.#leadership = null;
    if (this.#role !== 'follower' || leader !== null) this.#resetElectionTimer();
    this.#role = 'follower';
    this.#campaign = null;
    this.#leader = leader;
  }

  #acceptLeader(from: MemberNumber): void {
    assert(!this.isLeader, 'an epoch has at most one leader');
    this.#becomeFollower(this.epoch, from);
    this.#leaderHeardAt = this.#local.now;
    this.#timeouts = 0;
  }

  #resetElectionTimer(): void {
    this.#hasWaitedForOlderLog = false;
    const electionMs = this.#timeoutFactor * this.#limits.electionMs;
    this.#deadline = this.#local.now + this.#policy.timeoutMs(electionMs, this.#timeouts, this.#random);
  }

  /** Starts an election, if the membership and the election policy allow it. */
  #startCampaign(isPreVote: boolean, isTransfer: boolean): void {
    const local = this.#local;
    const voters = local.voters;
    if (voters === null) return;
    const epoch = isTransfer ? this.epoch + 1 : this.#policy.epochFor(this.self, this.epoch, this.#timeouts, voters);
    if (epoch === null) return;
    this.wake();
    if (!isPreVote) local.setState({ epoch, votedFor: this.self });
    this.#role = 'candidate';
    this.#leader = null;
    this.#campaign = new Campaign(local, { epoch, isPreVote, isTransfer });
    this.#campaign.requestVotes();
    if (isPreVote) this.#conclude(this.#campaign.tallyVotes());
  }

  #handleVoteRequest(from: MemberNumber, { epoch, isPreVote, isTransfer, last }: VoteRequest): void {
    const local = this.#local;
    if (this.members.has(from)) this.wake();
    const isLeaderHeard = this.#isQuiet || local.now - this.#leaderHeardAt < this.#limits.electionMs;
    const hasLeader = this.isLeader || (this.#leader !== null && isLeaderHeard);
    // A partitioned or removed member must not disrupt a working leader.
    const mayDisrupt = !hasLeader || isTransfer;
    if (!isPreVote && mayDisrupt && epoch > this.epoch) this.#becomeFollower(epoch, null);
    const { votedFor } = local.state;
    const canVote = epoch > this.epoch || (epoch === this.epoch && (votedFor === null || votedFor === from));
    const isGranted = mayDisrupt && canVote && !(this.#policy.rejectsStaleLog && isBehind(last, this.last));
    if (isGranted && !isPreVote) {
      local.setState({ epoch, votedFor: from });
      this.#postponeCampaign(isBehind(last, this.last));
    }
    const responseEpoch = isPreVote && isGranted ? epoch : this.epoch;
    const message = { kind: 'support', epoch: responseEpoch, isPreVote, isGranted, last: this.last } as const;
    local.responses.push({ to: from, message });
  }

  /**
   * Gives a candidate that got this member's vote time to win. One with an older log gives up if this member has compacted
   * what it lacks. Two of those could take turns for ever, and keep the only member that can lead from campaigning. So they
   * restart the timer only once until it runs out.
   */
  #postponeCampaign(isCandidateBehind: boolean): void {
    if (isCandidateBehind && this.#hasWaitedForOlderLog) return;
    this.#resetElectionTimer();
    this.#hasWaitedForOlderLog = isCandidateBehind;
  }

  #handleVoteResponse(from: MemberNumber, { epoch, isPreVote, isGranted, last }: VoteResponse): void {
    if (!isGranted && epoch > this.epoch) return this.#becomeFollower(epoch, null);
    const campaign = this.#campaign;
    if (!isPreVote && this.#leader === null) this.#adaptElectionTimeout(campaign);
    if (campaign === null || !isGranted || epoch !== campaign.epoch || isPreVote !== campaign.isPreVote) return;
    campaign.votes.set(from, last);
    this.#conclude(campaign.tallyVotes());
  }

  /**
   * Doubles the election timeout if a vote arrives after its campaign has ended, and halves it if one arrives quickly.
   */
  #adaptElectionTimeout(campaign: Campaign | null): void {
    const isLate = campaign === null || campaign.isPreVote;
    const isSoon = !isLate && this.#local.now - campaign.since < (this.#timeoutFactor * this.#limits.electionMs) / 8;
    if (isLate) this.#timeoutFactor = Math.min(2 * this.#timeoutFactor, TIMEOUT_FACTOR_MAX);
    else if (isSoon) this.#timeoutFactor = Math.max(this.#timeoutFactor / 2, 1);
  }

  #conclude(outcome: CampaignOutcome): void {
    if (outcome === 'open') return;
    if (outcome === 'lost') return this.#becomeFollower(this.epoch, null);
    if (this.#campaign?.isPreVote === true) return this.#startCampaign(false, false);
    this.#becomeLeader();
  }

  #handleFetch(from: MemberNumber, { after }: Fetch): void {
    const local = this.#local;
    if (local.state.votedFor !== from) return;
    const before = local.log.at(after);
    const entries = before === null ? [] : local.log.slice(after + 1, this.last.index, this.#limits.messageBytes);
    local.send.push({ to: from, message: { kind: 'tail', epoch: this.epoch, before, entries } });
  }

  /** Takes office with a no-op entry. Committing it commits all earlier entries. */
  #becomeLeader(): void {
    const local = this.#local;
    this.#role = 'leader';
    this.#leader = this.self;
    this.#campaign = null;
    this.#timeouts = 0;
    this.#deadline = local.now + this.#timeoutFactor * this.#limits.electionMs;
    this.#heartbeatAt = local.now + this.#limits.heartbeatMs;
    this.#leadership = new Leadership(local, () => this.#becomeFollower(this.epoch, null));
    this.#append(null, null);
  }
}

function hasVoter(members: Members): boolean {
  return [...members.values()].some(({ part }) => part === 'voter');
}

/** The number of members whose role as a voter or witness differs between two memberships. */
function countDifferences(before: Members, after: Members): number {
  const counted = (members: Members, number: MemberNumber): string => {
    const part = roleOf(members, number);
    return part === null || part === 'learner' ? 'not counted' : part;
  };
  return [...new Set([...before.keys(), ...after.keys()])].filter(
    (number) => counted(before, number) !== counted(after, number),
  ).length;
}

import { assert } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import type { ElectionPolicy } from './election-policy.js';
import {
  type Entry,
  isBehind,
  isSamePosition,
  type MemberNumber,
  type Members,
  type Position,
  roleOf,
  type SnapshotHead,
} from './entry.js';
import { EntryLog } from './entry-log.js';
import { Followers } from './followers.js';
import type {
  Append,
  AppendResponse,
  Envelope,
  Fetch,
  FetchResponse,
  Message,
  SnapshotChunk,
  VoteRequest,
  VoteResponse,
} from './message.js';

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

/** Raft's persistent state, apart from the log. */
export interface MemberState {
  readonly epoch: number;
  /** The candidate that received this member's vote in `epoch`; null if none has. */
  readonly votedFor: MemberNumber | null;
}

export interface MemberLimits {
  /**
   * The election timeout. A follower campaigns after this long without a leader; a leader steps down after this long
   * without a quorum.
   */
  readonly electionMs: number;
  readonly heartbeatMs: number;
  /** A leader quiesces its group after this long without a request. */
  readonly idleMs: number;
  /** The approximate limit on the command bytes in one message. */
  readonly messageBytes: number;
  /** The most messages with entries in flight to one follower. */
  readonly messagesMax: number;
}

export const MEMBER_LIMITS: MemberLimits = {
  electionMs: 500,
  heartbeatMs: 50,
  idleMs: 15_000,
  messageBytes: 1024 * 1024,
  messagesMax: 32,
};

/** The highest factor by which slow vote responses can stretch the election timeout. */
const TIMEOUT_FACTOR_MAX = 16;

/** A flush that takes this many election timeouts means a stalled disk. A large write may take more than one. */
const DISK_STALL_TIMEOUTS = 3;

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

/** A member's durable state, without the snapshot's data. */
export interface DurableState {
  readonly state: MemberState;
  readonly snapshot: SnapshotHead;
  readonly entries: readonly Entry[];
}

/** A member's durable state, including the snapshot's data. */
export interface GroupRecords extends DurableState {
  readonly data: Uint8Array;
}

/** A linearizable read that may be served once `index` is applied. */
export interface ConfirmedRead {
  readonly read: number;
  readonly index: number;
}

/** The I/O that the caller must perform, like etcd/raft's `Ready`. */
export interface Batch {
  readonly number: number;
  readonly send: readonly Envelope[];
  readonly state: MemberState | null;
  readonly truncateFrom: number | null;
  readonly entries: readonly Entry[];
  readonly chunks: readonly SnapshotChunk[];
  readonly responses: readonly Envelope[];
  readonly committed: readonly Entry[];
  readonly reads: readonly ConfirmedRead[];
  /** Reads that cannot be confirmed, because this member has lost leadership. */
  readonly lostReads: readonly number[];
}

type Role = 'follower' | 'candidate' | 'leader';

/** A candidate's election, with the last log position of each member that voted for it. */
interface Campaign {
  readonly epoch: number;
  readonly isPreVote: boolean;
  readonly isTransfer: boolean;
  readonly since: number;
  readonly votes: Map<MemberNumber, Position>;
  /** The voter whose log is being fetched; null if none is. */
  source: MemberNumber | null;
}

/** Reads that wait for a quorum to confirm this member's leadership in `round` (ReadIndex). */
interface WaitingReads {
  readonly round: number;
  readonly index: number;
  readonly reads: readonly number[];
}

export class Member {
  readonly self: MemberNumber;
  readonly #policy: ElectionPolicy;
  readonly #random: Random;
  readonly #limits: MemberLimits;
  readonly #log: EntryLog;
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
  #state: MemberState;
  /** The time of the last step. */
  #now: number;
  #role: Role = 'follower';
  #leader: MemberNumber | null = null;
  #commitIndex: number;
  /** The last index handed to the state machine. */
  #applied: number;
  /** The last index on disk. */
  #durable: number;
  /** When the election timer fires, or a quiet follower wakes; for a leader, when it next checks its followers. */
  #deadline: number;
  #heartbeatAt = 0;
  /** True if the commit index is due at all followers, including those that do not wait for it. */
  #isCommitBroadcastDue = false;
  /** The time of the last message from the leader. */
  #leaderHeardAt = Number.NEGATIVE_INFINITY;
  /** Consecutive election timeouts without a leader. */
  #timeouts = 0;
  /** True if the election timer was last restarted for a candidate with an older log. */
  #hasWaitedForOlderLog = false;
  /** Multiplies the election timeout. It grows when votes arrive too late. */
  #timeoutFactor = 1;
  #campaign: Campaign | null = null;
  #followers: Followers | null = null;
  #round = 0;
  /** Reads that arrived after the last round began. */
  #newReads: number[] = [];
  #waitingReads: WaitingReads[] = [];
  #transferee: MemberNumber | null = null;
  /** The snapshot being received, and the offset of its next chunk. */
  #receiving: { readonly snapshot: SnapshotHead; offset: number } | null = null;

  #batches = 0;
  /** Batches that are not on disk yet, each with its last log index. */
  #unflushed: { readonly number: number; readonly since: number; last: number }[] = [];
  /** True if appended entries have yet to be sent to the followers. */
  #isBroadcastDue = false;
  #send: Envelope[] = [];
  #responses: Envelope[] = [];
  #isStateDue = false;
  #truncateFrom: number | null = null;
  #entries: Entry[] = [];
  #chunks: SnapshotChunk[] = [];
  #reads: ConfirmedRead[] = [];
  #lostReads: number[] = [];

  constructor(parts: MemberParts) {
    this.self = parts.self;
    this.#policy = parts.order;
    this.#random = parts.random;
    this.#limits = parts.limits ?? MEMBER_LIMITS;
    this.#state = parts.state;
    this.#log = new EntryLog(parts.snapshot, parts.entries);
    assert(parts.applied >= parts.snapshot.index, 'the applied index is not below the snapshot');
    this.#applied = Math.min(parts.applied, this.#log.last.index);
    this.#commitIndex = this.#applied;
    this.#durable = this.#log.last.index;
    this.#now = parts.now;
    this.#deadline = parts.now + this.#policy.timeoutMs(this.#limits.electionMs, 0, this.#random);
  }

  get state(): MemberState {
    return this.#state;
  }

  get epoch(): number {
    return this.#state.epoch;
  }

  get isLeader(): boolean {
    return this.#role === 'leader';
  }

  get isQuiet(): boolean {
    return this.#isQuiet;
  }

  /** True at a leader that has had no request for a while, but waits for a follower that is silent or behind. */
  get isKeptAwakeByFollower(): boolean {
    return this.isLeader && !this.#isQuiet && this.#now - this.#activeAt >= this.#limits.idleMs && !this.#isIdle;
  }

  /** The leader, as far as this member knows. */
  get leader(): MemberNumber | null {
    return this.#leader;
  }

  get members(): Members {
    return this.#log.members;
  }

  /** The membership before the last change. */
  get membersBefore(): Members {
    return this.#log.membersBefore;
  }

  get last(): Position {
    return this.#log.last;
  }

  get committed(): number {
    return this.#commitIndex;
  }

  /**
   * True once this leader has committed an entry of its own epoch. Until then its commit index may be stale, so it must
   * not serve reads.
   */
  get hasCommittedInEpoch(): boolean {
    return this.isLeader && this.#log.at(this.#commitIndex)?.epoch === this.epoch;
  }

  /** The match index of each follower; null unless this member is the leader. */
  get matches(): ReadonlyMap<MemberNumber, number> | null {
    return this.#followers?.matches() ?? null;
  }

  /** The time of the last message from each follower; null unless this member is the leader. */
  get heardAt(): ReadonlyMap<MemberNumber, number> | null {
    return this.#followers?.heardAt() ?? null;
  }

  get durableState(): DurableState {
    const { start, last } = this.#log;
    return { state: this.#state, snapshot: start, entries: this.#log.slice(start.index + 1, last.index) };
  }

  /** True while a follower is receiving the snapshot. A new snapshot would restart the transfer. */
  get isSendingSnapshot(): boolean {
    return this.#followers?.isSendingSnapshot(this.#now - this.#limits.electionMs) ?? false;
  }

  /** True if this member is the leader, and is not transferring leadership. */
  get acceptsProposals(): boolean {
    return this.isLeader && this.#transferee === null;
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
    if (!this.hasCommittedInEpoch || this.#transferee !== null || this.#log.changedAt > this.#commitIndex) return null;
    if (countDifferences(this.members, members) > 1 || !hasVoter(members)) return null;
    const position = this.#append(null, members);
    this.#followers?.track(members, this.self, this.#log.last.index, this.#now);
    return position;
  }

  /**
   * Requests a linearizable read, whose number appears in `reads` or `lostReads` of a later batch. Returns false unless
   * this member is the leader.
   */
  read(read: number): boolean {
    if (!this.isLeader) return false;
    this.wake();
    this.#newReads.push(read);
    return true;
  }

  /**
   * Reports a request, and wakes a quiet group. All members restart their timers together, so a dead leader is replaced
   * as if it had failed just now.
   */
  wake(): void {
    this.#activeAt = this.#now;
    if (!this.#isQuiet) return;
    this.#isQuiet = false;
    for (const to of this.members.keys()) {
      if (to !== this.self) this.#send.push({ to, message: { kind: 'wake', epoch: this.epoch } });
    }
    if (this.isLeader) {
      this.#heartbeatAt = this.#now;
      this.#deadline = this.#now + GRACE_TIMEOUTS * this.#timeoutFactor * this.#limits.electionMs;
    } else {
      // The leader gets a whole timeout to respond before this member votes for another.
      this.#leaderHeardAt = this.#now;
      this.#resetElectionTimer();
    }
  }

  /** Asks the leader to send the commit index without delay. */
  requestCommitIndex(): void {
    if (this.isLeader || this.#leader === null) return;
    this.#send.push({ to: this.#leader, message: { kind: 'wait', epoch: this.epoch } });
  }

  /** Transfers leadership to a voter. Proposals are rejected until the transfer completes or times out. */
  transferLeadership(to: MemberNumber): boolean {
    if (!this.isLeader || to === this.self || roleOf(this.members, to) !== 'voter') return false;
    this.wake();
    // Repeated calls must not postpone the quorum check.
    if (this.#transferee === null) this.#deadline = this.#now + this.#limits.electionMs;
    this.#transferee = to;
    this.#maybeSendTimeoutNow();
    return true;
  }

  /**
   * Discards the entries up to `index`, which the caller has snapshotted. Returns the records that, with the snapshot,
   * replace the stored log.
   */
  compact(index: number): DurableState | null {
    if (index > Math.min(this.#applied, this.#durable) || index <= this.#log.start.index) return null;
    const snapshot = this.#log.compact(index);
    return { state: this.#state, snapshot, entries: this.#log.slice(index + 1, this.last.index) };
  }

  /** Advances time. Call it at least every `heartbeatMs`. */
  tick(now: number): void {
    this.#now = now;
    // A leader with a stalled disk would block the whole group.
    if (this.isLeader && this.#isDiskStalled) return this.#becomeFollower(this.epoch, null);
    if (!this.mayQuiesce) this.wake();
    if (this.isLeader) return this.#isQuiet ? this.#tickQuietLeader() : this.#tickLeader();
    if (now < this.#deadline) return;
    if (this.#isQuiet) return this.wake();
    this.#leader = null;
    this.#timeouts += 1;
    this.#resetElectionTimer();
    this.#startCampaign(this.#policy.hasPreVote, false);
  }

  get #isDiskStalled(): boolean {
    const oldest = this.#unflushed[0];
    return oldest !== undefined && this.#now - oldest.since > DISK_STALL_TIMEOUTS * this.#limits.electionMs;
  }

  /** Checks the quorum, and sends heartbeats. */
  #tickLeader(): void {
    const followers = this.#followers as Followers;
    if (this.#now >= this.#deadline) {
      this.#transferee = null;
      this.#deadline = this.#now + this.#limits.electionMs;
      if (!this.#hasQuorum((number) => followers.isActiveSince(number, this.#now - this.#limits.electionMs))) {
        return this.#becomeFollower(this.epoch, null);
      }
    }
    this.#isCommitBroadcastDue = true;
    if (this.#now < this.#heartbeatAt) return;
    this.#heartbeatAt = this.#now + this.#limits.heartbeatMs;
    if (this.#isIdle) return this.#sendQuietHeartbeats();
    for (const number of followers.numbers()) this.#sendAppend(number, true);
  }

  /** True if no request has come for a while, and every follower is alive and has the whole log. */
  get #isIdle(): boolean {
    const { electionMs, idleMs } = this.#limits;
    if (this.#now - this.#activeAt < idleMs || this.#commitIndex < this.last.index) return false;
    return (this.#followers as Followers).areUpToDate(this.last.index, this.#now - electionMs);
  }

  /** Wakes the group unless every follower has responded to the last heartbeat. */
  #tickQuietLeader(): void {
    if (this.#now >= this.#deadline) {
      const since = this.#heartbeatAt - (QUIET_TIMEOUTS + 1) * this.#limits.electionMs;
      if (!(this.#followers as Followers).areUpToDate(this.last.index, since)) return this.wake();
      this.#deadline = Number.POSITIVE_INFINITY;
    }
    if (this.#now >= this.#heartbeatAt) this.#sendQuietHeartbeats();
  }

  #sendQuietHeartbeats(): void {
    this.#isQuiet = true;
    this.#deadline = this.#now + GRACE_TIMEOUTS * this.#limits.electionMs;
    this.#heartbeatAt = this.#now + QUIET_TIMEOUTS * this.#limits.electionMs;
    for (const to of (this.#followers as Followers).numbers()) {
      this.#sendAppend(to, true);
      this.#send.push({ to, message: { kind: 'quiesce', epoch: this.epoch } });
    }
  }

  receive(from: MemberNumber, message: Message, now: number): void {
    this.#now = now;
    const { kind, epoch } = message;
    if (kind === 'ask') return this.#handleVoteRequest(from, message);
    if (kind === 'support' && message.isPreVote) return this.#handleVoteResponse(from, message);
    if (epoch > this.epoch) this.#becomeFollower(epoch, kind === 'append' || kind === 'piece' ? from : null);
    if (epoch < this.epoch) {
      // The rejection informs the stale leader of the current epoch.
      if (kind === 'append' || kind === 'piece')
        this.#sendAppendResponse(from, { before: { index: 0 }, round: 0 }, false, 0);
      return;
    }
    switch (kind) {
      case 'support':
        return this.#handleVoteResponse(from, message);
      case 'append':
        return this.#handleAppend(from, message);
      case 'appended':
        return this.#handleAppendResponse(from, message);
      case 'fetch':
        return this.#handleFetch(from, message);
      case 'tail':
        return this.#handleFetchResponse(from, message);
      case 'piece':
        return this.#handleSnapshotChunk(from, message);
      case 'pieceTaken':
        if (this.#followers?.handleChunkResponse(from, message, this.#now) === true) this.#sendAppend(from, false);
        return;
      case 'alive':
        this.#followers?.markActive(from, this.#now);
        return;
      case 'agreed':
        // Log Matching: all earlier entries are the leader's too.
        if (this.#log.has(message.position)) this.#commitIndex = Math.max(this.#commitIndex, message.position.index);
        return;
      case 'wait':
        this.#followers?.markWaiting(from);
        return;
      case 'quiesce':
        if (this.#leader !== from) return;
        this.#isQuiet = true;
        this.#deadline = this.#now + (QUIET_TIMEOUTS + GRACE_TIMEOUTS) * this.#limits.electionMs;
        return;
      case 'wake':
        return this.wake();
      case 'handOver':
        if (this.#leader === from) this.#startCampaign(false, true);
    }
  }

  /** The work produced since the last batch; null if there is none. */
  take(): Batch | null {
    this.#broadcastAppend();
    this.#confirmReads();
    this.#broadcastCommit();
    const committed = this.#takeCommitted();
    const lists = [this.#send, this.#entries, this.#chunks, this.#responses, committed, this.#reads, this.#lostReads];
    if (!this.#isStateDue && this.#truncateFrom === null && lists.every(({ length }) => length === 0)) return null;
    const batch: Batch = {
      number: ++this.#batches,
      send: this.#send,
      state: this.#isStateDue ? this.#state : null,
      truncateFrom: this.#truncateFrom,
      entries: this.#entries,
      chunks: this.#chunks,
      responses: this.#responses,
      committed,
      reads: this.#reads,
      lostReads: this.#lostReads,
    };
    this.#unflushed.push({ number: batch.number, since: this.#now, last: this.#log.last.index });
    this.#send = [];
    this.#isStateDue = false;
    this.#truncateFrom = null;
    this.#entries = [];
    this.#chunks = [];
    this.#responses = [];
    this.#reads = [];
    this.#lostReads = [];
    return batch;
  }

  /** Reports that a batch and all earlier ones are on disk. */
  persisted(number: number): void {
    for (let next = this.#unflushed[0]; next !== undefined && next.number <= number; next = this.#unflushed[0]) {
      this.#unflushed.shift();
      this.#durable = Math.max(this.#durable, next.last);
    }
    if (this.isLeader) {
      this.#maybeCommit();
      this.#isBroadcastDue ||= [...this.members.values()].some(({ part }) => part === 'witness');
    }
    // A sole voter wins as soon as its own vote is on disk.
    if (this.#campaign !== null && this.#unflushed.length === 0) this.#tallyVotes(this.#campaign);
  }

  // The log.

  #append(command: Uint8Array | null, members: Members | null): Position {
    this.wake();
    const { epoch } = this;
    const index = this.#log.last.index + 1;
    this.#extend([{ index, epoch, command, members }]);
    this.#isBroadcastDue = true;
    return { index, epoch };
  }

  #extend(entries: readonly Entry[]): void {
    this.#log.append(entries);
    for (const entry of entries) this.#entries.push(entry);
  }

  /** Appends entries that follow a matching position, and truncates conflicting ones. */
  #mergeEntries(entries: readonly Entry[]): void {
    const first = entries.findIndex((entry) => entry.index > this.#log.start.index && !this.#log.has(entry));
    if (first < 0) return;
    const { index } = entries[first] as Entry;
    if (index <= this.#log.last.index) this.#truncate(index);
    this.#extend(entries.slice(first));
  }

  #truncate(from: number): void {
    assert(from > this.#commitIndex, 'committed entries are never truncated');
    this.#log.truncate(from);
    this.#durable = Math.min(this.#durable, from - 1);
    for (const batch of this.#unflushed) batch.last = Math.min(batch.last, from - 1);
    this.#entries = this.#entries.filter(({ index }) => index < from);
    this.#truncateFrom = Math.min(this.#truncateFrom ?? from, from);
  }

  #takeCommitted(): readonly Entry[] {
    const upTo = Math.min(this.#commitIndex, this.#durable);
    if (upTo <= this.#applied) return [];
    const committed = this.#log.slice(this.#applied + 1, upTo);
    this.#applied = upTo;
    return committed;
  }

  // Elections.

  #becomeFollower(epoch: number, leader: MemberNumber | null): void {
    // Without a leader, the others must not wait for the next quiet heartbeat.
    if (leader === null) this.wake();
    this.#isQuiet = false;
    if (epoch > this.epoch) this.#setState({ epoch, votedFor: null });
    if (this.isLeader) {
      this.#lostReads = [...this.#lostReads, ...this.#newReads, ...this.#waitingReads.flatMap(({ reads }) => reads)];
      this.#newReads = [];
      this.#waitingReads = [];
      this.#followers = null;
      this.#transferee = null;
    }
    if (this.#role !== 'follower' || leader !== null) this.#resetElectionTimer();
    this.#role = 'follower';
    this.#campaign = null;
    this.#leader = leader;
  }

  #setState(state: MemberState): void {
    this.#state = state;
    this.#isStateDue = true;
  }

  #resetElectionTimer(): void {
    this.#hasWaitedForOlderLog = false;
    const electionMs = this.#timeoutFactor * this.#limits.electionMs;
    this.#deadline = this.#now + this.#policy.timeoutMs(electionMs, this.#timeouts, this.#random);
  }

  /**
   * The membership in which this member may campaign; null if it may not. A removed member may campaign until its
   * removal commits, because the others may lack the last entries.
   */
  get #voters(): Members | null {
    const { members, membersBefore, changedAt } = this.#log;
    const among = changedAt > this.#commitIndex && !members.has(this.self) ? membersBefore : members;
    return roleOf(among, this.self) === 'voter' ? among : null;
  }

  /** Starts an election, if the membership and the election policy allow it. */
  #startCampaign(isPreVote: boolean, isTransfer: boolean): void {
    const voters = this.#voters;
    if (voters === null) return;
    const epoch = isTransfer ? this.epoch + 1 : this.#policy.epochFor(this.self, this.epoch, this.#timeouts, voters);
    if (epoch === null) return;
    this.wake();
    if (!isPreVote) this.#setState({ epoch, votedFor: this.self });
    this.#role = 'candidate';
    this.#leader = null;
    const votes = new Map([[this.self, this.last]]);
    this.#campaign = { epoch, isPreVote, isTransfer, since: this.#now, votes, source: null };
    this.#requestVotes(this.#campaign);
    if (isPreVote) this.#tallyVotes(this.#campaign);
  }

  /** Sends a vote request to each member that has not granted its vote. */
  #requestVotes({ epoch, isPreVote, isTransfer, votes }: Campaign): void {
    for (const [number, { part }] of this.members) {
      if (part === 'learner' || votes.has(number)) continue;
      // The candidate's own vote must be on disk before the requests are sent.
      this.#responses.push({ to: number, message: { kind: 'ask', epoch, isPreVote, isTransfer, last: this.last } });
    }
  }

  #handleVoteRequest(from: MemberNumber, { epoch, isPreVote, isTransfer, last }: VoteRequest): void {
    if (this.members.has(from)) this.wake();
    const isLeaderHeard = this.#isQuiet || this.#now - this.#leaderHeardAt < this.#limits.electionMs;
    const hasLeader = this.isLeader || (this.#leader !== null && isLeaderHeard);
    // A partitioned or removed member must not disrupt a working leader.
    const mayDisrupt = !hasLeader || isTransfer;
    if (!isPreVote && mayDisrupt && epoch > this.epoch) this.#becomeFollower(epoch, null);
    const { votedFor } = this.#state;
    const canVote = epoch > this.epoch || (epoch === this.epoch && (votedFor === null || votedFor === from));
    const isGranted = mayDisrupt && canVote && !(this.#policy.rejectsStaleLog && isBehind(last, this.last));
    if (isGranted && !isPreVote) {
      this.#setState({ epoch, votedFor: from });
      this.#postponeCampaign(isBehind(last, this.last));
    }
    const responseEpoch = isPreVote && isGranted ? epoch : this.epoch;
    const message = { kind: 'support', epoch: responseEpoch, isPreVote, isGranted, last: this.last } as const;
    this.#responses.push({ to: from, message });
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
    this.#tallyVotes(campaign);
  }

  /**
   * Doubles the election timeout if a vote arrives after its campaign has ended, and halves it if one arrives quickly.
   */
  #adaptElectionTimeout(campaign: Campaign | null): void {
    const isLate = campaign === null || campaign.isPreVote;
    const isSoon = !isLate && this.#now - campaign.since < (this.#timeoutFactor * this.#limits.electionMs) / 8;
    if (isLate) this.#timeoutFactor = Math.min(2 * this.#timeoutFactor, TIMEOUT_FACTOR_MAX);
    else if (isSoon) this.#timeoutFactor = Math.max(this.#timeoutFactor / 2, 1);
  }

  #tallyVotes(campaign: Campaign): void {
    const { votes, isPreVote, source } = campaign;
    if (source !== null || !this.#hasQuorum((number) => votes.has(number))) return;
    if (isPreVote) return this.#startCampaign(false, false);
    if (this.#unflushed.length > 0 || this.#isStateDue) return;
    let best = this.last;
    for (const last of votes.values()) if (isBehind(best, last)) best = last;
    if (isSamePosition(best, this.last)) return this.#becomeLeader();
    const holder = [...votes].find(
      ([number, last]) => isSamePosition(last, best) && roleOf(this.members, number) === 'voter',
    );
    // Only a witness reports the most recent log. The member that has those entries must lead.
    if (holder === undefined) return this.#becomeFollower(this.epoch, null);
    campaign.source = holder[0];
    this.#sendFetch(holder[0], Math.min(this.last.index, best.index));
  }

  #sendFetch(from: MemberNumber, after: number): void {
    this.#send.push({ to: from, message: { kind: 'fetch', epoch: this.epoch, after } });
  }

  #handleFetch(from: MemberNumber, { after }: Fetch): void {
    if (this.#state.votedFor !== from) return;
    const before = this.#log.at(after);
    const entries = before === null ? [] : this.#log.slice(after + 1, this.last.index, this.#limits.messageBytes);
    this.#send.push({ to: from, message: { kind: 'tail', epoch: this.epoch, before, entries } });
  }

  /** Adopts a voter's log in full: a gap would apply later entries to the wrong state. */
  #handleFetchResponse(from: MemberNumber, { before, entries }: FetchResponse): void {
    const campaign = this.#campaign;
    if (campaign === null || campaign.source !== from) return;
    // The entries are compacted, so a more up-to-date member must lead.
    if (before === null) return this.#becomeFollower(this.epoch, null);
    if (!this.#log.has(before)) {
      if (before.index <= this.#commitIndex) return this.#becomeFollower(this.epoch, null);
      return this.#sendFetch(from, before.index - 1);
    }
    this.#mergeEntries(entries);
    const best = campaign.votes.get(from) as Position;
    if (!this.#log.has(best)) return this.#sendFetch(from, entries.at(-1)?.index ?? before.index);
    // The adopted log may have changed the membership, and the leader needs a quorum of the new one.
    campaign.source = null;
    campaign.votes.set(this.self, this.last);
    if (this.#voters === null) return this.#becomeFollower(this.epoch, null);
    this.#requestVotes(campaign);
    this.#tallyVotes(campaign);
  }

  /** Takes office with a no-op entry. Committing it commits all earlier entries. */
  #becomeLeader(): void {
    this.#role = 'leader';
    this.#leader = this.self;
    this.#campaign = null;
    this.#timeouts = 0;
    this.#deadline = this.#now + this.#timeoutFactor * this.#limits.electionMs;
    this.#heartbeatAt = this.#now + this.#limits.heartbeatMs;
    this.#followers = new Followers(this.#limits.messagesMax);
    this.#followers.track(this.members, this.self, this.last.index, this.#now);
    this.#append(null, null);
  }

  #hasQuorum(isCounted: (number: MemberNumber) => boolean): boolean {
    let [count, all] = [0, 0];
    for (const [number, { part }] of this.members) {
      if (part === 'learner') continue;
      all += 1;
      if (number === this.self || isCounted(number)) count += 1;
    }
    return count > all / 2;
  }

  // The leader's side.

  /** Sends each follower the entries appended since the last batch, in one message. */
  #broadcastAppend(): void {
    if (!this.#isBroadcastDue) return;
    this.#isBroadcastDue = false;
    for (const number of this.#followers?.numbers() ?? []) this.#sendAppend(number, false);
  }

  /** Sends a follower its next entries. With `isHeartbeat`, sends a heartbeat if there are none. */
  #sendAppend(to: MemberNumber, isHeartbeat: boolean): void {
    const followers = this.#followers as Followers;
    const { epoch } = this;
    const isWitness = roleOf(this.members, to) === 'witness';
    // After a power failure a witness must not be the only member with an entry: it would refuse its vote to all
    // others.
    const last = isWitness ? Math.min(this.last.index, this.#durable) : this.last.index;
    for (let isFirst = true; ; isFirst = false) {
      const next = followers.nextOf(to);
      const before = this.#log.at(next - 1);
      if (before === null || next <= this.#log.start.index) return this.#sendSnapshot(to, isHeartbeat);
      const isDue = next <= last && followers.maySend(to);
      if (!isDue && !(isHeartbeat && isFirst)) return;
      const found = isDue ? this.#log.slice(next, last, this.#limits.messageBytes) : [];
      const entries = isWitness ? found.map(withoutData) : found;
      const message: Append = {
        kind: 'append',
        epoch,
        before,
        entries,
        commitIndex: this.#commitIndex,
        round: this.#round,
      };
      this.#send.push({ to, message });
      followers.markRoundSent(to, this.#round);
      followers.markCommitSent(to, this.#commitIndex);
      if (entries.length > 0) followers.sentEntries(to, (entries.at(-1) as Entry).index);
    }
  }

  /** Sends the next snapshot chunk. An unacknowledged chunk is sent again after an election timeout. */
  #sendSnapshot(to: MemberNumber, isHeartbeat: boolean): void {
    const { epoch } = this;
    const snapshot = this.#log.start;
    const lostAt = this.#now - this.#limits.electionMs;
    const followers = this.#followers as Followers;
    const offset = followers.nextChunkOffset(to, snapshot, this.#now, lostAt);
    if (offset !== null) {
      // A witness needs no data.
      const isLast = roleOf(this.members, to) === 'witness';
      this.#send.push({ to, message: { kind: 'piece', epoch, snapshot, offset, bytes: new Uint8Array(), isLast } });
    } else if (isHeartbeat) {
      const before = { index: snapshot.index, epoch: snapshot.epoch };
      const message: Append = {
        kind: 'append',
        epoch,
        before,
        entries: [],
        commitIndex: this.#commitIndex,
        round: this.#round,
      };
      this.#send.push({ to, message });
      followers.markRoundSent(to, this.#round);
    }
  }

  #handleAppendResponse(from: MemberNumber, answer: AppendResponse): void {
    const followers = this.#followers;
    if (followers === null || !followers.handleAppendResponse(from, answer, this.#now)) return;
    if (answer.isAccepted) {
      this.#maybeCommit();
      if (this.#transferee === from) this.#maybeSendTimeoutNow();
    }
    if (this.isLeader) this.#sendAppend(from, false);
  }

  /** Advances the commit index. Only entries of the current epoch commit by counting replicas (Raft, section 5.4.2). */
  #maybeCommit(): void {
    const followers = this.#followers as Followers;
    const durableState = [...this.members]
      .filter(([, { part }]) => part !== 'learner')
      .map(([number]) => (number === this.self ? this.#durable : followers.matchOf(number)))
      .sort((a, b) => b - a);
    const index = durableState[Math.floor(durableState.length / 2)] ?? 0;
    if (index <= this.#commitIndex || this.#log.at(index)?.epoch !== this.epoch) return;
    this.#commitIndex = index;
    // A removed leader steps down once its removal is committed.
    if (!this.members.has(this.self) && this.#log.changedAt <= index) this.#becomeFollower(this.epoch, null);
  }

  /**
   * Sends the commit index immediately to followers that wait for it. The others get it with the next entries or tick.
   */
  #broadcastCommit(): void {
    const position = this.#log.at(this.#commitIndex);
    const isDue = this.#isCommitBroadcastDue;
    this.#isCommitBroadcastDue = false;
    if (this.#followers === null || position === null) return;
    for (const to of this.#followers.needingCommitIndex(position.index, isDue)) {
      this.#followers.markCommitSent(to, position.index);
      this.#send.push({ to, message: { kind: 'agreed', epoch: this.epoch, position } });
    }
  }

  #maybeSendTimeoutNow(): void {
    const to = this.#transferee;
    if (to === null || this.#followers?.matchOf(to) !== this.last.index) return;
    this.#send.push({ to, message: { kind: 'handOver', epoch: this.epoch } });
  }

  /** Releases the reads whose round a quorum has acknowledged, and starts a round for newer reads. */
  #confirmReads(): void {
    const followers = this.#followers;
    if (followers === null || !this.hasCommittedInEpoch) return;
    if (this.#newReads.length > 0 && this.#waitingReads.length === 0) {
      this.#round += 1;
      this.#waitingReads.push({ round: this.#round, index: this.#commitIndex, reads: this.#newReads });
      this.#newReads = [];
      // Slower followers learn of the round from the next heartbeat.
      for (const number of followers.responsive()) {
        if (roleOf(this.members, number) !== 'learner') this.#sendAppend(number, true);
      }
    }
    for (let next = this.#waitingReads[0]; next !== undefined; next = this.#waitingReads[0]) {
      const { round, index, reads } = next;
      if (!this.#hasQuorum((number) => followers.roundOf(number) >= round)) return;
      this.#waitingReads.shift();
      for (const read of reads) this.#reads.push({ read, index });
    }
  }

  // The follower's side.

  #handleAppend(from: MemberNumber, message: Append): void {
    this.#acceptLeader(from);
    const { before, entries, commitIndex: committed } = message;
    // The response waits for the disk. Meanwhile the leader must not count this follower as unreachable.
    if (this.#unflushed.length > 0 && !this.#isDiskStalled) {
      this.#send.push({ to: from, message: { kind: 'alive', epoch: this.epoch } });
    }
    // Committed entries are identical on all members.
    const isBelow = before.index < this.#commitIndex;
    if (!isBelow && !this.#log.has(before)) {
      return this.#sendAppendResponse(from, message, false, this.#findConflictHint(before.index));
    }
    const rest = isBelow ? entries.filter(({ index }) => index > this.#commitIndex) : entries;
    this.#mergeEntries(rest);
    const upTo = Math.max(entries.at(-1)?.index ?? before.index, isBelow ? this.#commitIndex : 0);
    this.#commitIndex = Math.max(this.#commitIndex, Math.min(committed, upTo));
    this.#sendAppendResponse(from, message, true, upTo);
  }

  #acceptLeader(from: MemberNumber): void {
    assert(!this.isLeader, 'an epoch has at most one leader');
    this.#becomeFollower(this.epoch, from);
    this.#leaderHeardAt = this.#now;
    this.#timeouts = 0;
  }

  /** The highest index at which this log may match the leader's, given a conflict at `index`. */
  #findConflictHint(index: number): number {
    if (index > this.last.index) return this.last.index;
    const wrong = this.#log.at(index)?.epoch;
    let at = index - 1;
    while (at > this.#commitIndex && this.#log.at(at)?.epoch === wrong) at -= 1;
    return Math.max(at, this.#commitIndex);
  }

  #sendAppendResponse(
    to: MemberNumber,
    { before, round }: { readonly before: { readonly index: number }; readonly round: number },
    isAccepted: boolean,
    index: number,
  ): void {
    const { epoch, isWaiting } = this;
    const message = { kind: 'appended', epoch, isAccepted, index, before: before.index, round, isWaiting } as const;
    this.#responses.push({ to, message });
  }

  #handleSnapshotChunk(from: MemberNumber, chunk: SnapshotChunk): void {
    this.#acceptLeader(from);
    const { snapshot, offset, bytes, isLast } = chunk;
    const answer = (taken: number): void => {
      this.#responses.push({
        to: from,
        message: { kind: 'pieceTaken', epoch: this.epoch, index: snapshot.index, offset: taken },
      });
    };
    if (snapshot.index <= this.#commitIndex || this.#log.has(snapshot)) return answer(-1);
    if (this.#receiving === null || !isSamePosition(this.#receiving.snapshot, snapshot)) {
      this.#receiving = { snapshot, offset: 0 };
    }
    const receiving = this.#receiving;
    if (offset !== receiving.offset) return answer(receiving.offset);
    this.#chunks.push(chunk);
    receiving.offset += bytes.length;
    if (!isLast) return answer(receiving.offset);
    this.#receiving = null;
    this.#log.restart(snapshot);
    this.#entries = [];
    this.#truncateFrom = null;
    for (const batch of this.#unflushed) batch.last = 0;
    this.#commitIndex = snapshot.index;
    this.#applied = snapshot.index;
    this.#durable = 0;
    answer(-1);
  }
}

function withoutData(entry: Entry): Entry {
  return entry.command === null ? entry : { ...entry, command: new Uint8Array() };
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

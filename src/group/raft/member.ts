import { assert } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import {
  type Entry,
  isBehind,
  isSamePosition,
  type MemberNumber,
  type Members,
  type Position,
  partOf,
  type SnapshotHead,
} from './entry.js';
import { EntryLog } from './entry-log.js';
import { Followers } from './followers.js';
import type { Append, Appended, Ask, Envelope, Fetch, Message, Piece, Support, Tail } from './message.js';
import type { Order } from './order.js';

/*
 * The Raft state machine of one member. Like etcd/raft it has no clock, network or disk: each method is one step, and
 * `take` returns the I/O that the caller must perform. An epoch is Raft's term. The caller's duties, in order:
 *
 * 1. Step: call `receive`, `tick`, `propose`, `read` and the others one at a time, passing the current time.
 * 2. After one or more steps, call `take`. Process batches in order.
 * 3. Send the messages in `send` immediately.
 * 4. Persist: write `state`, truncate the log at `truncateFrom`, append `entries`, store `pieces`, and flush.
 * 5. Then send `answers`, and call `persisted` with the number of the batch.
 * 6. Apply `agreed` to the state machine in order, and serve `reads` once their index is applied.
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
  /** The approximate limit on the command bytes in one message. */
  readonly messageBytes: number;
  /** The most messages with entries in flight to one follower. */
  readonly messagesMax: number;
}

export const MEMBER_LIMITS: MemberLimits = {
  electionMs: 500,
  heartbeatMs: 50,
  messageBytes: 1024 * 1024,
  messagesMax: 32,
};

/** The highest factor by which slow vote responses can stretch the election timeout. */
const PATIENCE_MAX = 16;

/** A flush that takes this many election timeouts means a stalled disk. A large write may take more than one. */
const HANGING_ELECTIONS = 3;

export interface MemberParts {
  readonly self: MemberNumber;
  readonly order: Order;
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
export interface Compacted {
  readonly state: MemberState;
  readonly snapshot: SnapshotHead;
  readonly entries: readonly Entry[];
}

/** A member's durable state, including the snapshot's data. */
export interface GroupRecords extends Compacted {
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
  readonly pieces: readonly Piece[];
  readonly answers: readonly Envelope[];
  readonly agreed: readonly Entry[];
  readonly reads: readonly ConfirmedRead[];
  /** Reads that cannot be confirmed, because this member has lost leadership. */
  readonly lostReads: readonly number[];
}

type Role = 'follower' | 'candidate' | 'leader';

/** A candidate's election, with the last log position of each member that voted for it. */
interface Standing {
  readonly epoch: number;
  readonly isPreVote: boolean;
  readonly isTransfer: boolean;
  readonly since: number;
  readonly supporters: Map<MemberNumber, Position>;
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
  readonly #order: Order;
  readonly #random: Random;
  readonly #limits: MemberLimits;
  readonly #log: EntryLog;
  /**
   * True while a local request waits for the commit index. The leader then sends it immediately instead of with the
   * next tick.
   */
  isWaiting = false;
  #state: MemberState;
  /** The time of the last step. */
  #now: number;
  #role: Role = 'follower';
  #leader: MemberNumber | null = null;
  #agreed: number;
  /** The last index handed to the state machine. */
  #applied: number;
  /** The last index on disk. */
  #durable: number;
  /** When the election timer fires; for a leader, when it next checks its quorum. */
  #deadline: number;
  #heartbeatAt = 0;
  /** True if the commit index is due at all followers, including those that do not wait for it. */
  #isTellingDue = false;
  /** The time of the last message from the leader. */
  #heard = Number.NEGATIVE_INFINITY;
  /** Consecutive election timeouts without a leader. */
  #silences = 0;
  /** Multiplies the election timeout. It grows when votes arrive too late. */
  #patience = 1;
  #standing: Standing | null = null;
  #followers: Followers | null = null;
  #round = 0;
  /** Reads that arrived after the last round began. */
  #newReads: number[] = [];
  #waitingReads: WaitingReads[] = [];
  #handingOver: MemberNumber | null = null;
  /** The snapshot being received, and the offset of its next chunk. */
  #receiving: { readonly snapshot: SnapshotHead; offset: number } | null = null;

  #batches = 0;
  /** Batches that are not on disk yet, each with its last log index. */
  #unflushed: { readonly number: number; readonly since: number; last: number }[] = [];
  /** True if appended entries have yet to be sent to the followers. */
  #isBringDue = false;
  #send: Envelope[] = [];
  #answers: Envelope[] = [];
  #isStateDue = false;
  #truncateFrom: number | null = null;
  #entries: Entry[] = [];
  #pieces: Piece[] = [];
  #reads: ConfirmedRead[] = [];
  #lostReads: number[] = [];

  constructor(parts: MemberParts) {
    this.self = parts.self;
    this.#order = parts.order;
    this.#random = parts.random;
    this.#limits = parts.limits ?? MEMBER_LIMITS;
    this.#state = parts.state;
    this.#log = new EntryLog(parts.snapshot, parts.entries);
    assert(parts.applied >= parts.snapshot.index, 'the applied index is not below the snapshot');
    this.#applied = Math.min(parts.applied, this.#log.last.index);
    this.#agreed = this.#applied;
    this.#durable = this.#log.last.index;
    this.#now = parts.now;
    this.#deadline = parts.now + this.#order.pauseMs(this.#limits.electionMs, 0, this.#random);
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

  get agreed(): number {
    return this.#agreed;
  }

  /**
   * True once this leader has committed an entry of its own epoch. Until then its commit index may be stale, so it must
   * not serve reads.
   */
  get isSettled(): boolean {
    return this.isLeader && this.#log.at(this.#agreed)?.epoch === this.epoch;
  }

  /** The match index of each follower; null unless this member is the leader. */
  get matches(): ReadonlyMap<MemberNumber, number> | null {
    return this.#followers?.matches() ?? null;
  }

  /** The time of the last message from each follower; null unless this member is the leader. */
  get heardAt(): ReadonlyMap<MemberNumber, number> | null {
    return this.#followers?.heardAt() ?? null;
  }

  get held(): Compacted {
    const { start, last } = this.#log;
    return { state: this.#state, snapshot: start, entries: this.#log.slice(start.index + 1, last.index) };
  }

  /** True while a follower is receiving the snapshot. A new snapshot would restart the transfer. */
  get isBringingSnapshot(): boolean {
    return this.#followers?.isBringing(this.#now - this.#limits.electionMs) ?? false;
  }

  /** True if this member is the leader, and is not transferring leadership. */
  get takesCommands(): boolean {
    return this.isLeader && this.#handingOver === null;
  }

  /**
   * Appends a command, and returns its position; it may still fail to commit. Returns null if this member accepts no
   * proposals.
   */
  propose(command: Uint8Array): Position | null {
    if (!this.takesCommands) return null;
    return this.#append(command, null);
  }

  /**
   * Proposes a membership change of at most one voter or witness, so that old and new quorums intersect. Returns its
   * position; null while an earlier change is uncommitted.
   */
  change(members: Members): Position | null {
    if (!this.isSettled || this.#handingOver !== null || this.#log.changedAt > this.#agreed) return null;
    if (countDifferences(this.members, members) > 1 || !hasVoter(members)) return null;
    const position = this.#append(null, members);
    this.#followers?.follow(members, this.self, this.#log.last.index, this.#now);
    return position;
  }

  /**
   * Requests a linearizable read, whose number appears in `reads` or `lostReads` of a later batch. Returns false unless
   * this member is the leader.
   */
  read(read: number): boolean {
    if (!this.isLeader) return false;
    this.#newReads.push(read);
    return true;
  }

  /** Asks the leader to send the commit index without delay. */
  wait(): void {
    if (this.isLeader || this.#leader === null) return;
    this.#send.push({ to: this.#leader, message: { kind: 'wait', epoch: this.epoch } });
  }

  /** Transfers leadership to a voter. Proposals are rejected until the transfer completes or times out. */
  handOver(to: MemberNumber): boolean {
    if (!this.isLeader || to === this.self || partOf(this.members, to) !== 'voter') return false;
    // Repeated calls must not postpone the quorum check.
    if (this.#handingOver === null) this.#deadline = this.#now + this.#limits.electionMs;
    this.#handingOver = to;
    this.#tryHandOver();
    return true;
  }

  /**
   * Discards the entries up to `index`, which the caller has snapshotted. Returns the records that, with the snapshot,
   * replace the stored log.
   */
  compact(index: number): Compacted | null {
    if (index > Math.min(this.#applied, this.#durable) || index <= this.#log.start.index) return null;
    const snapshot = this.#log.compact(index);
    return { state: this.#state, snapshot, entries: this.#log.slice(index + 1, this.last.index) };
  }

  /** Advances time. Call it at least every `heartbeatMs`. */
  tick(now: number): void {
    this.#now = now;
    // A leader with a stalled disk would block the whole group.
    if (this.isLeader && this.#isHanging) return this.#follow(this.epoch, null);
    if (this.isLeader) return this.#lead();
    if (now < this.#deadline) return;
    this.#leader = null;
    this.#silences += 1;
    this.#wait();
    this.#stand(this.#order.hasPreVote, false);
  }

  get #isHanging(): boolean {
    const oldest = this.#unflushed[0];
    return oldest !== undefined && this.#now - oldest.since > HANGING_ELECTIONS * this.#limits.electionMs;
  }

  /** Checks the quorum, and sends heartbeats. */
  #lead(): void {
    const followers = this.#followers as Followers;
    if (this.#now >= this.#deadline) {
      this.#handingOver = null;
      this.#deadline = this.#now + this.#limits.electionMs;
      if (!this.#isMajority((number) => followers.isHeard(number, this.#now - this.#limits.electionMs))) {
        return this.#follow(this.epoch, null);
      }
    }
    this.#isTellingDue = true;
    if (this.#now < this.#heartbeatAt) return;
    this.#heartbeatAt = this.#now + this.#limits.heartbeatMs;
    for (const number of followers.numbers()) this.#bring(number, true);
  }

  receive(from: MemberNumber, message: Message, now: number): void {
    this.#now = now;
    const { kind, epoch } = message;
    if (kind === 'ask') return this.#asked(from, message);
    if (kind === 'support' && message.isPreVote) return this.#supported(from, message);
    if (epoch > this.epoch) this.#follow(epoch, kind === 'append' || kind === 'piece' ? from : null);
    if (epoch < this.epoch) {
      // The rejection informs the stale leader of the current epoch.
      if (kind === 'append' || kind === 'piece') this.#answerAppend(from, { before: { index: 0 }, round: 0 }, false, 0);
      return;
    }
    switch (kind) {
      case 'support':
        return this.#supported(from, message);
      case 'append':
        return this.#appendFrom(from, message);
      case 'appended':
        return this.#appended(from, message);
      case 'fetch':
        return this.#fetched(from, message);
      case 'tail':
        return this.#takeTail(from, message);
      case 'piece':
        return this.#takePiece(from, message);
      case 'pieceTaken':
        if (this.#followers?.tookPiece(from, message, this.#now) === true) this.#bring(from, false);
        return;
      case 'alive':
        this.#followers?.hear(from, this.#now);
        return;
      case 'agreed':
        // Log Matching: all earlier entries are the leader's too.
        if (this.#log.has(message.position)) this.#agreed = Math.max(this.#agreed, message.position.index);
        return;
      case 'wait':
        this.#followers?.waits(from);
        return;
      case 'handOver':
        if (this.#leader === from) this.#stand(false, true);
    }
  }

  /** The work produced since the last batch; null if there is none. */
  take(): Batch | null {
    this.#bringAll();
    this.#confirmReads();
    this.#announce();
    const agreed = this.#takeAgreed();
    const lists = [this.#send, this.#entries, this.#pieces, this.#answers, agreed, this.#reads, this.#lostReads];
    if (!this.#isStateDue && this.#truncateFrom === null && lists.every(({ length }) => length === 0)) return null;
    const batch: Batch = {
      number: ++this.#batches,
      send: this.#send,
      state: this.#isStateDue ? this.#state : null,
      truncateFrom: this.#truncateFrom,
      entries: this.#entries,
      pieces: this.#pieces,
      answers: this.#answers,
      agreed,
      reads: this.#reads,
      lostReads: this.#lostReads,
    };
    this.#unflushed.push({ number: batch.number, since: this.#now, last: this.#log.last.index });
    this.#send = [];
    this.#isStateDue = false;
    this.#truncateFrom = null;
    this.#entries = [];
    this.#pieces = [];
    this.#answers = [];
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
      this.#agree();
      this.#isBringDue ||= [...this.members.values()].some(({ part }) => part === 'witness');
    }
    // A sole voter wins as soon as its own vote is on disk.
    if (this.#standing !== null && this.#unflushed.length === 0) this.#count(this.#standing);
  }

  // The log.

  #append(command: Uint8Array | null, members: Members | null): Position {
    const { epoch } = this;
    const index = this.#log.last.index + 1;
    this.#extend([{ index, epoch, command, members }]);
    this.#isBringDue = true;
    return { index, epoch };
  }

  #extend(entries: readonly Entry[]): void {
    this.#log.append(entries);
    for (const entry of entries) this.#entries.push(entry);
  }

  /** Appends entries that follow a matching position, and truncates conflicting ones. */
  #takeEntries(entries: readonly Entry[]): void {
    const first = entries.findIndex((entry) => entry.index > this.#log.start.index && !this.#log.has(entry));
    if (first < 0) return;
    const { index } = entries[first] as Entry;
    if (index <= this.#log.last.index) this.#truncate(index);
    this.#extend(entries.slice(first));
  }

  #truncate(from: number): void {
    assert(from > this.#agreed, 'committed entries are never truncated');
    this.#log.truncate(from);
    this.#durable = Math.min(this.#durable, from - 1);
    for (const batch of this.#unflushed) batch.last = Math.min(batch.last, from - 1);
    this.#entries = this.#entries.filter(({ index }) => index < from);
    this.#truncateFrom = Math.min(this.#truncateFrom ?? from, from);
  }

  #takeAgreed(): readonly Entry[] {
    const upTo = Math.min(this.#agreed, this.#durable);
    if (upTo <= this.#applied) return [];
    const agreed = this.#log.slice(this.#applied + 1, upTo);
    this.#applied = upTo;
    return agreed;
  }

  // Elections.

  #follow(epoch: number, leader: MemberNumber | null): void {
    if (epoch > this.epoch) this.#enter({ epoch, votedFor: null });
    if (this.isLeader) {
      this.#lostReads = [...this.#lostReads, ...this.#newReads, ...this.#waitingReads.flatMap(({ reads }) => reads)];
      this.#newReads = [];
      this.#waitingReads = [];
      this.#followers = null;
      this.#handingOver = null;
    }
    if (this.#role !== 'follower' || leader !== null) this.#wait();
    this.#role = 'follower';
    this.#standing = null;
    this.#leader = leader;
  }

  #enter(state: MemberState): void {
    this.#state = state;
    this.#isStateDue = true;
  }

  #wait(): void {
    const electionMs = this.#patience * this.#limits.electionMs;
    this.#deadline = this.#now + this.#order.pauseMs(electionMs, this.#silences, this.#random);
  }

  /**
   * The membership in which this member may campaign; null if it may not. A removed member may campaign until its
   * removal commits, because the others may lack the last entries.
   */
  get #voters(): Members | null {
    const { members, membersBefore, changedAt } = this.#log;
    const among = changedAt > this.#agreed && !members.has(this.self) ? membersBefore : members;
    return partOf(among, this.self) === 'voter' ? among : null;
  }

  /** Starts an election, if the membership and the election policy allow it. */
  #stand(isPreVote: boolean, isTransfer: boolean): void {
    const voters = this.#voters;
    if (voters === null) return;
    const epoch = isTransfer ? this.epoch + 1 : this.#order.epochFor(this.self, this.epoch, this.#silences, voters);
    if (epoch === null) return;
    if (!isPreVote) this.#enter({ epoch, votedFor: this.self });
    this.#role = 'candidate';
    this.#leader = null;
    const supporters = new Map([[this.self, this.last]]);
    this.#standing = { epoch, isPreVote, isTransfer, since: this.#now, supporters, source: null };
    this.#ask(this.#standing);
    if (isPreVote) this.#count(this.#standing);
  }

  /** Sends a vote request to each member that has not granted its vote. */
  #ask({ epoch, isPreVote, isTransfer, supporters }: Standing): void {
    for (const [number, { part }] of this.members) {
      if (part === 'learner' || supporters.has(number)) continue;
      // The candidate's own vote must be on disk before the requests are sent.
      this.#answers.push({ to: number, message: { kind: 'ask', epoch, isPreVote, isTransfer, last: this.last } });
    }
  }

  #asked(from: MemberNumber, { epoch, isPreVote, isTransfer, last }: Ask): void {
    const hasLeader = this.isLeader || (this.#leader !== null && this.#now - this.#heard < this.#limits.electionMs);
    // A partitioned or removed member must not disrupt a working leader.
    const isHeeded = !hasLeader || isTransfer;
    if (!isPreVote && isHeeded && epoch > this.epoch) this.#follow(epoch, null);
    const { votedFor } = this.#state;
    const isFree = epoch > this.epoch || (epoch === this.epoch && (votedFor === null || votedFor === from));
    const isGranted = isHeeded && isFree && !(this.#order.rejectsStaleLog && isBehind(last, this.last));
    if (isGranted && !isPreVote) {
      this.#enter({ epoch, votedFor: from });
      this.#wait();
    }
    const answered = isPreVote && isGranted ? epoch : this.epoch;
    const message = { kind: 'support', epoch: answered, isPreVote, isGranted, last: this.last } as const;
    this.#answers.push({ to: from, message });
  }

  #supported(from: MemberNumber, { epoch, isPreVote, isGranted, last }: Support): void {
    if (!isGranted && epoch > this.epoch) return this.#follow(epoch, null);
    const standing = this.#standing;
    if (!isPreVote && this.#leader === null) this.#learnPatience(standing);
    if (standing === null || !isGranted || epoch !== standing.epoch || isPreVote !== standing.isPreVote) return;
    standing.supporters.set(from, last);
    this.#count(standing);
  }

  /**
   * Doubles the election timeout if a vote arrives after its campaign has ended, and halves it if one arrives quickly.
   */
  #learnPatience(standing: Standing | null): void {
    const isLate = standing === null || standing.isPreVote;
    const isSoon = !isLate && this.#now - standing.since < (this.#patience * this.#limits.electionMs) / 8;
    if (isLate) this.#patience = Math.min(2 * this.#patience, PATIENCE_MAX);
    else if (isSoon) this.#patience = Math.max(this.#patience / 2, 1);
  }

  #count(standing: Standing): void {
    const { supporters, isPreVote, source } = standing;
    if (source !== null || !this.#isMajority((number) => supporters.has(number))) return;
    if (isPreVote) return this.#stand(false, false);
    if (this.#unflushed.length > 0 || this.#isStateDue) return;
    let best = this.last;
    for (const last of supporters.values()) if (isBehind(best, last)) best = last;
    if (isSamePosition(best, this.last)) return this.#begin();
    const holder = [...supporters].find(
      ([number, last]) => isSamePosition(last, best) && partOf(this.members, number) === 'voter',
    );
    // Only a witness reports the most recent log. The member that has those entries must lead.
    if (holder === undefined) return this.#follow(this.epoch, null);
    standing.source = holder[0];
    this.#fetch(holder[0], Math.min(this.last.index, best.index));
  }

  #fetch(from: MemberNumber, after: number): void {
    this.#send.push({ to: from, message: { kind: 'fetch', epoch: this.epoch, after } });
  }

  #fetched(from: MemberNumber, { after }: Fetch): void {
    if (this.#state.votedFor !== from) return;
    const before = this.#log.at(after);
    const entries = before === null ? [] : this.#log.slice(after + 1, this.last.index, this.#limits.messageBytes);
    this.#send.push({ to: from, message: { kind: 'tail', epoch: this.epoch, before, entries } });
  }

  /** Adopts a voter's log in full: a gap would apply later entries to the wrong state. */
  #takeTail(from: MemberNumber, { before, entries }: Tail): void {
    const standing = this.#standing;
    if (standing === null || standing.source !== from) return;
    // The entries are compacted, so a more up-to-date member must lead.
    if (before === null) return this.#follow(this.epoch, null);
    if (!this.#log.has(before)) {
      if (before.index <= this.#agreed) return this.#follow(this.epoch, null);
      return this.#fetch(from, before.index - 1);
    }
    this.#takeEntries(entries);
    const best = standing.supporters.get(from) as Position;
    if (!this.#log.has(best)) return this.#fetch(from, entries.at(-1)?.index ?? before.index);
    // The adopted log may have changed the membership, and the leader needs a quorum of the new one.
    standing.source = null;
    standing.supporters.set(this.self, this.last);
    if (this.#voters === null) return this.#follow(this.epoch, null);
    this.#ask(standing);
    this.#count(standing);
  }

  /** Takes office with a no-op entry. Committing it commits all earlier entries. */
  #begin(): void {
    this.#role = 'leader';
    this.#leader = this.self;
    this.#standing = null;
    this.#silences = 0;
    this.#deadline = this.#now + this.#patience * this.#limits.electionMs;
    this.#heartbeatAt = this.#now + this.#limits.heartbeatMs;
    this.#followers = new Followers(this.#limits.messagesMax);
    this.#followers.follow(this.members, this.self, this.last.index, this.#now);
    this.#append(null, null);
  }

  #isMajority(isCounted: (number: MemberNumber) => boolean): boolean {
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
  #bringAll(): void {
    if (!this.#isBringDue) return;
    this.#isBringDue = false;
    for (const number of this.#followers?.numbers() ?? []) this.#bring(number, false);
  }

  /** Sends a follower its next entries. With `isSign`, sends a heartbeat if there are none. */
  #bring(to: MemberNumber, isSign: boolean): void {
    const followers = this.#followers as Followers;
    const { epoch } = this;
    const isWitness = partOf(this.members, to) === 'witness';
    // After a power failure a witness must not be the only member with an entry: it would refuse its vote to all
    // others.
    const last = isWitness ? Math.min(this.last.index, this.#durable) : this.last.index;
    for (let isFirst = true; ; isFirst = false) {
      const next = followers.nextOf(to);
      const before = this.#log.at(next - 1);
      if (before === null || next <= this.#log.start.index) return this.#bringSnapshot(to, isSign);
      const isDue = next <= last && followers.mayBring(to);
      if (!isDue && !(isSign && isFirst)) return;
      const found = isDue ? this.#log.slice(next, last, this.#limits.messageBytes) : [];
      const entries = isWitness ? found.map(withoutData) : found;
      const message: Append = { kind: 'append', epoch, before, entries, agreed: this.#agreed, round: this.#round };
      this.#send.push({ to, message });
      followers.asked(to, this.#round);
      followers.markCommitSent(to, this.#agreed);
      if (entries.length > 0) followers.brought(to, (entries.at(-1) as Entry).index);
    }
  }

  /** Sends the next snapshot chunk. An unacknowledged chunk is sent again after an election timeout. */
  #bringSnapshot(to: MemberNumber, isSign: boolean): void {
    const { epoch } = this;
    const snapshot = this.#log.start;
    const lostAt = this.#now - this.#limits.electionMs;
    const followers = this.#followers as Followers;
    const offset = followers.offsetOf(to, snapshot, this.#now, lostAt);
    if (offset !== null) {
      // A witness needs no data.
      const isLast = partOf(this.members, to) === 'witness';
      this.#send.push({ to, message: { kind: 'piece', epoch, snapshot, offset, bytes: new Uint8Array(), isLast } });
    } else if (isSign) {
      const before = { index: snapshot.index, epoch: snapshot.epoch };
      const message: Append = { kind: 'append', epoch, before, entries: [], agreed: this.#agreed, round: this.#round };
      this.#send.push({ to, message });
      followers.asked(to, this.#round);
    }
  }

  #appended(from: MemberNumber, answer: Appended): void {
    const followers = this.#followers;
    if (followers === null || !followers.answered(from, answer, this.#now)) return;
    if (answer.isAccepted) {
      this.#agree();
      if (this.#handingOver === from) this.#tryHandOver();
    }
    if (this.isLeader) this.#bring(from, false);
  }

  /** Advances the commit index. Only entries of the current epoch commit by counting replicas (Raft, section 5.4.2). */
  #agree(): void {
    const followers = this.#followers as Followers;
    const held = [...this.members]
      .filter(([, { part }]) => part !== 'learner')
      .map(([number]) => (number === this.self ? this.#durable : followers.matchOf(number)))
      .sort((a, b) => b - a);
    const index = held[Math.floor(held.length / 2)] ?? 0;
    if (index <= this.#agreed || this.#log.at(index)?.epoch !== this.epoch) return;
    this.#agreed = index;
    // A removed leader steps down once its removal is committed.
    if (!this.members.has(this.self) && this.#log.changedAt <= index) this.#follow(this.epoch, null);
  }

  /**
   * Sends the commit index immediately to followers that wait for it. The others get it with the next entries or tick.
   */
  #announce(): void {
    const position = this.#log.at(this.#agreed);
    const isDue = this.#isTellingDue;
    this.#isTellingDue = false;
    if (this.#followers === null || position === null) return;
    for (const to of this.#followers.toTell(position.index, isDue)) {
      this.#followers.markCommitSent(to, position.index);
      this.#send.push({ to, message: { kind: 'agreed', epoch: this.epoch, position } });
    }
  }

  #tryHandOver(): void {
    const to = this.#handingOver;
    if (to === null || this.#followers?.matchOf(to) !== this.last.index) return;
    this.#send.push({ to, message: { kind: 'handOver', epoch: this.epoch } });
  }

  /** Releases the reads whose round a quorum has acknowledged, and starts a round for newer reads. */
  #confirmReads(): void {
    const followers = this.#followers;
    if (followers === null || !this.isSettled) return;
    if (this.#newReads.length > 0 && this.#waitingReads.length === 0) {
      this.#round += 1;
      this.#waitingReads.push({ round: this.#round, index: this.#agreed, reads: this.#newReads });
      this.#newReads = [];
      // Slower followers learn of the round from the next heartbeat.
      for (const number of followers.prompt()) {
        if (partOf(this.members, number) !== 'learner') this.#bring(number, true);
      }
    }
    for (let next = this.#waitingReads[0]; next !== undefined; next = this.#waitingReads[0]) {
      const { round, index, reads } = next;
      if (!this.#isMajority((number) => followers.roundOf(number) >= round)) return;
      this.#waitingReads.shift();
      for (const read of reads) this.#reads.push({ read, index });
    }
  }

  // The follower's side.

  #appendFrom(from: MemberNumber, message: Append): void {
    this.#heardLeader(from);
    const { before, entries, agreed } = message;
    // The response waits for the disk. Meanwhile the leader must not count this follower as unreachable.
    if (this.#unflushed.length > 0 && !this.#isHanging) {
      this.#send.push({ to: from, message: { kind: 'alive', epoch: this.epoch } });
    }
    // Committed entries are identical on all members.
    const isBelow = before.index < this.#agreed;
    if (!isBelow && !this.#log.has(before)) {
      return this.#answerAppend(from, message, false, this.#lastBefore(before.index));
    }
    const rest = isBelow ? entries.filter(({ index }) => index > this.#agreed) : entries;
    this.#takeEntries(rest);
    const upTo = Math.max(entries.at(-1)?.index ?? before.index, isBelow ? this.#agreed : 0);
    this.#agreed = Math.max(this.#agreed, Math.min(agreed, upTo));
    this.#answerAppend(from, message, true, upTo);
  }

  #heardLeader(from: MemberNumber): void {
    assert(!this.isLeader, 'an epoch has at most one leader');
    this.#follow(this.epoch, from);
    this.#heard = this.#now;
    this.#silences = 0;
  }

  /** The highest index at which this log may match the leader's, given a conflict at `index`. */
  #lastBefore(index: number): number {
    if (index > this.last.index) return this.last.index;
    const wrong = this.#log.at(index)?.epoch;
    let at = index - 1;
    while (at > this.#agreed && this.#log.at(at)?.epoch === wrong) at -= 1;
    return Math.max(at, this.#agreed);
  }

  #answerAppend(
    to: MemberNumber,
    { before, round }: { readonly before: { readonly index: number }; readonly round: number },
    isAccepted: boolean,
    index: number,
  ): void {
    const { epoch, isWaiting } = this;
    const message = { kind: 'appended', epoch, isAccepted, index, before: before.index, round, isWaiting } as const;
    this.#answers.push({ to, message });
  }

  #takePiece(from: MemberNumber, piece: Piece): void {
    this.#heardLeader(from);
    const { snapshot, offset, bytes, isLast } = piece;
    const answer = (taken: number): void => {
      this.#answers.push({
        to: from,
        message: { kind: 'pieceTaken', epoch: this.epoch, index: snapshot.index, offset: taken },
      });
    };
    if (snapshot.index <= this.#agreed || this.#log.has(snapshot)) return answer(-1);
    if (this.#receiving === null || !isSamePosition(this.#receiving.snapshot, snapshot)) {
      this.#receiving = { snapshot, offset: 0 };
    }
    const receiving = this.#receiving;
    if (offset !== receiving.offset) return answer(receiving.offset);
    this.#pieces.push(piece);
    receiving.offset += bytes.length;
    if (!isLast) return answer(receiving.offset);
    this.#receiving = null;
    this.#log.restart(snapshot);
    this.#entries = [];
    this.#truncateFrom = null;
    for (const batch of this.#unflushed) batch.last = 0;
    this.#agreed = snapshot.index;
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
    const part = partOf(members, number);
    return part === null || part === 'learner' ? 'not counted' : part;
  };
  return [...new Set([...before.keys(), ...after.keys()])].filter(
    (number) => counted(before, number) !== counted(after, number),
  ).length;
}

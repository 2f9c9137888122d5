import { type Entry, type MemberNumber, roleOf } from './entry.js';
import { Followers } from './followers.js';
import type { LocalState } from './local-state.js';
import type { Append, AppendResponse } from './message.js';

/** Reads that wait for a quorum to confirm this member's leadership in `round` (ReadIndex). */
interface WaitingReads {
  readonly round: number;
  readonly index: number;
  readonly reads: readonly number[];
}

/** The leader's side of one epoch: it replicates the log, commits entries and confirms reads. */
export class Leadership {
  readonly followers: Followers;
  /** The voter to which leadership is being transferred; null if there is none. */
  transferee: MemberNumber | null = null;
  /** True if appended entries have yet to be sent to the followers. */
  isBroadcastDue = false;
  /** True if the commit index is due at all followers, including those that do not wait for it. */
  isCommitBroadcastDue = false;
  readonly #local: LocalState;
  readonly #stepDown: () => void;
  /** Reads that arrived after the last round began. */
  #newReads: number[] = [];
  #waitingReads: WaitingReads[] = [];
  #hasEnded = false;

  /** `stepDown` must call `end`. */
  constructor(local: LocalState, stepDown: () => void) {
    this.#local = local;
    this.#stepDown = stepDown;
    this.followers = new Followers(local.limits.messagesMax);
    this.trackMembers();
  }

  /** Makes the followers match the membership of the log. */
  trackMembers(): void {
    const { members, self, last, now } = this.#local;
    this.followers.track(members, self, last.index, now);
  }

  get hasCommittedInEpoch(): boolean {
    const local = this.#local;
    return local.log.at(local.commitIndex)?.epoch === local.epoch;
  }

  read(read: number): void {
    this.#newReads.push(read);
  }

  /** Adds the messages and the confirmed reads that are due to the next batch. */
  fillBatch(): void {
    this.#broadcastAppend();
    this.#confirmReads();
    this.#broadcastCommit();
  }

  /** Reports that more of the leader's own log is on disk. */
  persisted(): void {
    this.#maybeCommit();
    this.isBroadcastDue ||= [...this.#local.members.values()].some(({ part }) => part === 'witness');
  }

  /** Reports the unconfirmed reads as lost. */
  end(): void {
    this.#hasEnded = true;
    this.#local.lostReads = [
      ...this.#local.lostReads,
      ...this.#newReads,
      ...this.#waitingReads.flatMap(({ reads }) => reads),
    ];
  }

  /** Sends each follower the entries appended since the last batch, in one message. */
  #broadcastAppend(): void {
    if (!this.isBroadcastDue) return;
    this.isBroadcastDue = false;
    for (const number of this.followers.numbers()) this.sendAppend(number, false);
  }

  /** Sends a follower its next entries. With `isHeartbeat`, sends a heartbeat if there are none. */
  sendAppend(to: MemberNumber, isHeartbeat: boolean): void {
    const local = this.#local;
    const { followers } = this;
    const { epoch } = local;
    const isWitness = roleOf(local.members, to) === 'witness';
    // After a power failure a witness must not be the only member with an entry: it would refuse its vote to all
    // others.
    const last = isWitness ? Math.min(local.last.index, local.durable) : local.last.index;
    for (let isFirst = true; ; isFirst = false) {
      const next = followers.nextOf(to);
      const before = local.log.at(next - 1);
      if (before === null || next <= local.log.start.index) return this.#sendSnapshot(to, isHeartbeat);
      const isDue = next <= last && followers.maySend(to);
      if (!isDue && !(isHeartbeat && isFirst)) return;
      const found = isDue ? local.log.slice(next, last, local.limits.messageBytes) : [];
      const entries = isWitness ? found.map(withoutData) : found;
      const message: Append = {
        kind: 'append',
        epoch,
        before,
        entries,
        commitIndex: local.commitIndex,
        round: local.round,
      };
      local.send.push({ to, message });
      followers.markRoundSent(to, local.round);
      followers.markCommitSent(to, local.commitIndex);
      if (entries.length > 0) followers.sentEntries(to, (entries.at(-1) as Entry).index);
    }
  }

  /** Sends the next snapshot chunk. An unacknowledged chunk is sent again after an election timeout. */
  #sendSnapshot(to: MemberNumber, isHeartbeat: boolean): void {
    const local = this.#local;
    const { epoch } = local;
    const snapshot = local.log.start;
    const lostAt = local.now - local.limits.electionMs;
    const { followers } = this;
    const offset = followers.nextChunkOffset(to, snapshot, local.now, lostAt);
    if (offset !== null) {
      // A witness needs no data.
      const isLast = roleOf(local.members, to) === 'witness';
      local.send.push({ to, message: { kind: 'piece', epoch, snapshot, offset, bytes: new Uint8Array(), isLast } });
    } else if (isHeartbeat) {
      const before = { index: snapshot.index, epoch: snapshot.epoch };
      const message: Append = {
        kind: 'append',
        epoch,
        before,
        entries: [],
        commitIndex: local.commitIndex,
        round: local.round,
      };
      local.send.push({ to, message });
      followers.markRoundSent(to, local.round);
    }
  }

  handleAppendResponse(from: MemberNumber, answer: AppendResponse): void {
    const { followers } = this;
    if (!followers.handleAppendResponse(from, answer, this.#local.now)) return;
    if (answer.isAccepted) {
      this.#maybeCommit();
      if (this.transferee === from) this.maybeSendTimeoutNow();
    }
    if (!this.#hasEnded) this.sendAppend(from, false);
  }

  /** Advances the commit index. Only entries of the current epoch commit by counting replicas (Raft, section 5.4.2). */
  #maybeCommit(): void {
    const local = this.#local;
    const { followers } = this;
    const durableState = [...local.members]
      .filter(([, { part }]) => part !== 'learner')
      .map(([number]) => (number === local.self ? local.durable : followers.matchOf(number)))
      .sort((a, b) => b - a);
    const index = durableState[Math.floor(durableState.length / 2)] ?? 0;
    if (index <= local.commitIndex || local.log.at(index)?.epoch !== local.epoch) return;
    local.commitIndex = index;
    // A removed leader steps down once its removal is committed.
    if (!local.members.has(local.self) && local.log.changedAt <= index) this.#stepDown();
  }

  /**
   * Sends the commit index immediately to followers that wait for it. The others get it with the next entries or tick.
   */
  #broadcastCommit(): void {
    const local = this.#local;
    const position = local.log.at(local.commitIndex);
    const isDue = this.isCommitBroadcastDue;
    this.isCommitBroadcastDue = false;
    if (position === null) return;
    for (const to of this.followers.needingCommitIndex(position.index, isDue)) {
      this.followers.markCommitSent(to, position.index);
      local.send.push({ to, message: { kind: 'agreed', epoch: local.epoch, position } });
    }
  }

  maybeSendTimeoutNow(): void {
    const local = this.#local;
    const to = this.transferee;
    if (to === null || this.followers.matchOf(to) !== local.last.index) return;
    local.send.push({ to, message: { kind: 'handOver', epoch: local.epoch } });
  }

  /** Releases the reads whose round a quorum has acknowledged, and starts a round for newer reads. */
  #confirmReads(): void {
    const local = this.#local;
    const { followers } = this;
    if (!this.hasCommittedInEpoch) return;
    if (this.#newReads.length > 0 && this.#waitingReads.length === 0) {
      local.round += 1;
      this.#waitingReads.push({ round: local.round, index: local.commitIndex, reads: this.#newReads });
      this.#newReads = [];
      // Slower followers learn of the round from the next heartbeat.
      for (const number of followers.responsive()) {
        if (roleOf(local.members, number) !== 'learner') this.sendAppend(number, true);
      }
    }
    for (let next = this.#waitingReads[0]; next !== undefined; next = this.#waitingReads[0]) {
      const { round, index, reads } = next;
      if (!local.hasQuorum((number) => followers.roundOf(number) >= round)) return;
      this.#waitingReads.shift();
      for (const read of reads) local.reads.push({ read, index });
    }
  }
}

function withoutData(entry: Entry): Entry {
  return entry.command === null ? entry : { ...entry, command: new Uint8Array() };
}

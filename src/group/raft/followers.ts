import { isSamePosition, type MemberNumber, type Members, type SnapshotHead } from './entry.js';
import type { AppendResponse, SnapshotChunkResponse } from './message.js';

/** A follower with this many unacknowledged read rounds is skipped in the next one. */
const ROUNDS_MAX = 8;

interface Progress {
  /** Raft's matchIndex: the highest index known to be replicated on the follower. */
  match: number;
  /** Raft's nextIndex: the next entry to send. */
  next: number;
  /** True until the match index is found. Meanwhile only one message is in flight. */
  isProbing: boolean;
  /** The last index of each message in flight. */
  inFlight: number[];
  lastHeardAt: number;
  /** The last read round sent to the follower, and the last one that it acknowledged. */
  sentRound: number;
  round: number;
  /** The last commit index sent to the follower. */
  sentCommitIndex: number;
  /** True if a request at the follower is waiting for the commit index. */
  isWaiting: boolean;
  /** The snapshot being sent, and the acknowledged offset. */
  snapshot: { readonly head: SnapshotHead; offset: number; sentAt: number } | null;
}

/** The leader's view of each follower's replication progress. */
export class Followers {
  readonly #messagesMax: number;
  readonly #followers = new Map<MemberNumber, Progress>();

  constructor(messagesMax: number) {
    this.#messagesMax = messagesMax;
  }

  /** Tracks exactly these members, except `self`. New ones are probed starting at the index `last`. */
  track(members: Members, self: MemberNumber, last: number, now: number): void {
    for (const number of this.#followers.keys()) if (!members.has(number)) this.#followers.delete(number);
    for (const number of members.keys()) {
      if (number === self || this.#followers.has(number)) continue;
      const next = last + 1;
      this.#followers.set(number, {
        ...{ match: 0, next, isProbing: true, inFlight: [], lastHeardAt: now, sentRound: 0, round: 0 },
        ...{ sentCommitIndex: 0, isWaiting: false, snapshot: null },
      });
    }
  }

  numbers(): readonly MemberNumber[] {
    return [...this.#followers.keys()];
  }

  matches(): ReadonlyMap<MemberNumber, number> {
    return new Map([...this.#followers].map(([number, { match }]) => [number, match]));
  }

  matchOf(number: MemberNumber): number {
    return this.#followers.get(number)?.match ?? 0;
  }

  roundOf(number: MemberNumber): number {
    return this.#followers.get(number)?.round ?? 0;
  }

  isActiveSince(number: MemberNumber, since: number): boolean {
    return (this.#followers.get(number)?.lastHeardAt ?? Number.NEGATIVE_INFINITY) > since;
  }

  /** True if every follower has the log up to `index`, and has been active after `since`. */
  areUpToDate(index: number, since: number): boolean {
    return [...this.#followers.values()].every(({ match, lastHeardAt }) => match === index && lastHeardAt > since);
  }

  /** Records that a follower is alive. */
  markActive(number: MemberNumber, now: number): void {
    const follower = this.#followers.get(number);
    if (follower !== undefined) follower.lastHeardAt = now;
  }

  /** The time of the last message from each follower. */
  heardAt(): ReadonlyMap<MemberNumber, number> {
    return new Map([...this.#followers].map(([number, { lastHeardAt }]) => [number, lastHeardAt]));
  }

  nextOf(number: MemberNumber): number {
    return this.#of(number).next;
  }

  /** True if the follower's window has room for another message with entries. */
  maySend(number: MemberNumber): boolean {
    const { isProbing, inFlight } = this.#of(number);
    return inFlight.length < (isProbing ? 1 : this.#messagesMax);
  }

  sentEntries(number: MemberNumber, upTo: number): void {
    const follower = this.#of(number);
    follower.inFlight.push(upTo);
    if (!follower.isProbing) follower.next = upTo + 1;
  }

  /**
   * The followers that have been sent the entry at `commitIndex`, but not that commit index. Unless `isDue`, only those that
   * wait for it.
   */
  needingCommitIndex(commitIndex: number, isDue: boolean): readonly MemberNumber[] {
    const due: MemberNumber[] = [];
    for (const [number, { sentCommitIndex, next, isWaiting }] of this.#followers) {
      if (sentCommitIndex < commitIndex && next > commitIndex && (isWaiting || isDue)) due.push(number);
    }
    return due;
  }

  markCommitSent(number: MemberNumber, commitIndex: number): void {
    this.#of(number).sentCommitIndex = commitIndex;
  }

  markRoundSent(number: MemberNumber, round: number): void {
    this.#of(number).sentRound = round;
  }

  /** The followers that keep up with the read rounds. Over a slow link more rounds would queue up. */
  responsive(): readonly MemberNumber[] {
    return [...this.#followers].flatMap(([number, { sentRound, round }]) =>
      sentRound - round < ROUNDS_MAX ? [number] : [],
    );
  }

  markWaiting(number: MemberNumber): void {
    const follower = this.#followers.get(number);
    if (follower !== undefined) follower.isWaiting = true;
  }

  /** Processes an append response. Returns false if it is stale. */
  handleAppendResponse(
    number: MemberNumber,
    { isAccepted, index, before, round, isWaiting }: AppendResponse,
    now: number,
  ): boolean {
    const follower = this.#followers.get(number);
    if (follower === undefined) return false;
    follower.lastHeardAt = now;
    follower.isWaiting = isWaiting;
    follower.round = Math.max(follower.round, round);
    if (isAccepted) {
      follower.match = Math.max(follower.match, index);
      follower.next = Math.max(follower.next, follower.match + 1);
      // The probe's entries are sent again: they may have been lost, and no later message would reveal that.
      follower.inFlight = follower.isProbing ? [] : follower.inFlight.filter((upTo) => upTo > index);
      follower.isProbing = false;
      follower.snapshot = null;
      return true;
    }
    // A stale rejection.
    if (before <= follower.match || before >= follower.next) return false;
    this.#probe(follower, Math.min(index, before - 1) + 1);
    return true;
  }

  #probe(follower: Progress, next: number): void {
    follower.next = Math.max(next, follower.match + 1);
    follower.isProbing = true;
    follower.inFlight = [];
  }

  /** The offset of the next snapshot chunk to send; null if one that was sent after `lostAt` is in flight. */
  nextChunkOffset(number: MemberNumber, head: SnapshotHead, now: number, lostAt: number): number | null {
    const follower = this.#of(number);
    if (follower.snapshot === null || !isSamePosition(follower.snapshot.head, head)) {
      follower.snapshot = { head, offset: 0, sentAt: Number.NEGATIVE_INFINITY };
    }
    if (follower.snapshot.sentAt > lostAt) return null;
    follower.snapshot.sentAt = now;
    return follower.snapshot.offset;
  }

  /** True if a follower that has been active after `since` is receiving a snapshot. */
  isSendingSnapshot(since: number): boolean {
    return [...this.#followers.values()].some(({ snapshot, lastHeardAt }) => snapshot !== null && lastHeardAt > since);
  }

  /** Processes the response to a snapshot chunk. Returns true if there is more to send. */
  handleChunkResponse(number: MemberNumber, { index, offset }: SnapshotChunkResponse, now: number): boolean {
    const follower = this.#followers.get(number);
    if (follower === undefined) return false;
    follower.lastHeardAt = now;
    if (offset < 0) {
      follower.match = Math.max(follower.match, index);
      follower.snapshot = null;
      this.#probe(follower, index + 1);
      return true;
    }
    const { snapshot } = follower;
    // A duplicate chunk gets a duplicate response.
    if (snapshot === null || snapshot.head.index !== index || snapshot.offset === offset) return false;
    snapshot.offset = offset;
    snapshot.sentAt = Number.NEGATIVE_INFINITY;
    return true;
  }

  #of(number: MemberNumber): Progress {
    const follower = this.#followers.get(number);
    if (follower === undefined) throw new RangeError(`member ${number} is not a tracked follower`);
    return follower;
  }
}

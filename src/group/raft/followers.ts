import { isSamePosition, type MemberNumber, type Members, type SnapshotHead } from './entry.js';
import type { Appended, PieceTaken } from './message.js';

/** The rounds that a follower may have left unanswered and still be asked in the next one. */
const ROUNDS_MAX = 8;

interface Follower {
  /** The index up to which its log is known to equal the leader's. */
  match: number;
  /** The index of the next entry to bring. */
  next: number;
  /** True until it has said where its log meets the leader's: then one message at a time is on its way. */
  isProbed: boolean;
  /** The last index of each message on its way. */
  sent: number[];
  heard: number;
  /** The last round that it was asked in, and the last one that it has answered. */
  askedRound: number;
  round: number;
  /** The index up to which it was told that entries are agreed. */
  told: number;
  /** True if somebody waits there for what is agreed. */
  isWaiting: boolean;
  /** The snapshot that it is brought, with the number of bytes that it has. */
  snapshot: { readonly head: SnapshotHead; offset: number; sentAt: number } | null;
}

/** Tracks how far the other members are, for their leader. */
export class Followers {
  readonly #messagesMax: number;
  readonly #followers = new Map<MemberNumber, Follower>();

  constructor(messagesMax: number) {
    this.#messagesMax = messagesMax;
  }

  /** Follows these members, except `self`. New ones are first asked where their log meets the leader's, at `last`. */
  follow(members: Members, self: MemberNumber, last: number, now: number): void {
    for (const number of this.#followers.keys()) if (!members.has(number)) this.#followers.delete(number);
    for (const number of members.keys()) {
      if (number === self || this.#followers.has(number)) continue;
      const next = last + 1;
      this.#followers.set(number, {
        ...{ match: 0, next, isProbed: true, sent: [], heard: now, askedRound: 0, round: 0 },
        ...{ told: 0, isWaiting: false, snapshot: null },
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

  isHeard(number: MemberNumber, since: number): boolean {
    return (this.#followers.get(number)?.heard ?? Number.NEGATIVE_INFINITY) > since;
  }

  /** Notes that a follower is there. */
  hear(number: MemberNumber, now: number): void {
    const follower = this.#followers.get(number);
    if (follower !== undefined) follower.heard = now;
  }

  /** When each follower was last heard. */
  heardAt(): ReadonlyMap<MemberNumber, number> {
    return new Map([...this.#followers].map(([number, { heard }]) => [number, heard]));
  }

  nextOf(number: MemberNumber): number {
    return this.#of(number).next;
  }

  /** True if another message with entries may be on its way to the follower. */
  mayBring(number: MemberNumber): boolean {
    const { isProbed, sent } = this.#of(number);
    return sent.length < (isProbed ? 1 : this.#messagesMax);
  }

  brought(number: MemberNumber, upTo: number): void {
    const follower = this.#of(number);
    follower.sent.push(upTo);
    if (!follower.isProbed) follower.next = upTo + 1;
  }

  /** The followers that have the entry at `agreed`, were not told that it is agreed, and wait for it. `isDue`: all of them. */
  toTell(agreed: number, isDue: boolean): readonly MemberNumber[] {
    const due: MemberNumber[] = [];
    for (const [number, { told, next, isWaiting }] of this.#followers) {
      if (told < agreed && next > agreed && (isWaiting || isDue)) due.push(number);
    }
    return due;
  }

  told(number: MemberNumber, agreed: number): void {
    this.#of(number).told = agreed;
  }

  asked(number: MemberNumber, round: number): void {
    this.#of(number).askedRound = round;
  }

  /** The followers that answer about as fast as they are asked. Over a slow link more rounds would queue up. */
  prompt(): readonly MemberNumber[] {
    return [...this.#followers].flatMap(([number, { askedRound, round }]) =>
      askedRound - round < ROUNDS_MAX ? [number] : [],
    );
  }

  waits(number: MemberNumber): void {
    const follower = this.#followers.get(number);
    if (follower !== undefined) follower.isWaiting = true;
  }

  /** Takes an answer. False if it says nothing new. */
  answered(number: MemberNumber, { isTaken, index, before, round, isWaiting }: Appended, now: number): boolean {
    const follower = this.#followers.get(number);
    if (follower === undefined) return false;
    follower.heard = now;
    follower.isWaiting = isWaiting;
    follower.round = Math.max(follower.round, round);
    if (isTaken) {
      follower.match = Math.max(follower.match, index);
      follower.next = Math.max(follower.next, follower.match + 1);
      // The message that found out where the logs meet is sent again: it may be lost, and no later one would tell.
      follower.sent = follower.isProbed ? [] : follower.sent.filter((upTo) => upTo > index);
      follower.isProbed = false;
      follower.snapshot = null;
      return true;
    }
    // An answer to a message from before the last one was refused.
    if (before <= follower.match || before >= follower.next) return false;
    this.#probe(follower, Math.min(index, before - 1) + 1);
    return true;
  }

  #probe(follower: Follower, next: number): void {
    follower.next = Math.max(next, follower.match + 1);
    follower.isProbed = true;
    follower.sent = [];
  }

  /** Where the next piece of the snapshot begins; null if one is on its way since `lostAt`. */
  offsetOf(number: MemberNumber, head: SnapshotHead, now: number, lostAt: number): number | null {
    const follower = this.#of(number);
    if (follower.snapshot === null || !isSamePosition(follower.snapshot.head, head)) {
      follower.snapshot = { head, offset: 0, sentAt: Number.NEGATIVE_INFINITY };
    }
    if (follower.snapshot.sentAt > lostAt) return null;
    follower.snapshot.sentAt = now;
    return follower.snapshot.offset;
  }

  /** True if a follower that was heard since then is on its way through a snapshot. */
  isBringing(since: number): boolean {
    return [...this.#followers.values()].some(({ snapshot, heard }) => snapshot !== null && heard > since);
  }

  /** Takes the answer to a piece. True if there is more to bring. */
  tookPiece(number: MemberNumber, { index, offset }: PieceTaken, now: number): boolean {
    const follower = this.#followers.get(number);
    if (follower === undefined) return false;
    follower.heard = now;
    if (offset < 0) {
      follower.match = Math.max(follower.match, index);
      follower.snapshot = null;
      this.#probe(follower, index + 1);
      return true;
    }
    const { snapshot } = follower;
    // A piece that came twice is answered twice.
    if (snapshot === null || snapshot.head.index !== index || snapshot.offset === offset) return false;
    snapshot.offset = offset;
    snapshot.sentAt = Number.NEGATIVE_INFINITY;
    return true;
  }

  #of(number: MemberNumber): Follower {
    const follower = this.#followers.get(number);
    if (follower === undefined) throw new RangeError(`member ${number} is not followed`);
    return follower;
  }
}

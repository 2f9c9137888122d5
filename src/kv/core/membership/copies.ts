import type { Origin } from '../../../base/ids.js';
import { countBefore } from '../../../base/maps.js';
import { type Refused, refused } from '../../../base/outcome.js';
import type { PullRequest } from '../messages/messages.js';
import type { VersionVector } from '../version-vector.js';

interface Run {
  readonly number: number;
  /** The accept time up to which the process claimed its own writes in its last request. */
  readonly claimed: number;
}

/**
 * Detects peers that run on a copied or rolled-back data directory: two processes alternate under one origin, or one
 * claims fewer of its own writes than before.
 */
export class CopyDetector {
  readonly #runs = new Map<Origin, Run>();
  #copied: string | null = null;

  /** The reason why this replica is fenced: a peer holds stamps that it never issued. Null if it is not. */
  get copied(): string | null {
    return this.#copied;
  }

  fence(why: string): void {
    this.#copied ??= why;
  }

  /** See `Replica.fingerprint`. */
  fingerprint(): string {
    const lives = [...this.#runs].map(([origin, { number, claimed }]) => `${origin}:${number}:${claimed}`);
    return `${lives.sort()} ${this.#copied}`;
  }

  /** The reason to refuse a peer's request; null if there is none. `seen` is this replica's vector. */
  check({ from, life, seen: theirs }: PullRequest, seen: VersionVector): Refused | null {
    if (!seen.has(from)) return null;
    const known = this.#runs.get(from);
    if (known !== undefined && life < known.number) {
      return refused('ERR_COPIED', `another process has run as ${from} since this one started`);
    }
    // Compare with the peer's last claim, not the local vector: a later write may have overtaken this request.
    const claimed = theirs.get(from);
    if (known?.number === life && claimed < known.claimed) {
      const message = `${from} claims its own writes up to ${claimed}, but claimed them up to ${known.claimed} before`;
      return refused('ERR_COPIED', message);
    }
    this.#runs.set(from, { number: life, claimed });
    return null;
  }
}

/** The number of its own stamps, or claims, that a replica remembers. Peers may repeat old ones. */
const CLAIMS_MAX = 65_536;
/** The number of its starts that a replica remembers while its writes reach no peer. */
const GAPS_MAX = 64;
/** The minimum interval between two updates of the stored `delivered`. */
const DELIVERED_KEPT_MS = 10_000;

/** The last stamp before a restart, and the first one after it. The replica issued none in between. */
export type Gap = readonly [last: number, next: number];

interface OwnStampsParts {
  /** The accept time up to which earlier processes delivered their writes to a peer; null if that was not stored. */
  readonly delivered: number | null;
  readonly gaps: readonly Gap[];
  /** The last stamp that the replica had issued when it was opened. */
  readonly begun: number;
  /** True if the replica has a write of its own at this accept time, or has compacted one. */
  readonly hasWriteAt: (acceptTime: number) => boolean;
}

/** Tracks which of this replica's stamps peers may hold. Any other claim comes from a copy of its data. */
export class OwnStamps {
  readonly #parts: Pick<OwnStampsParts, 'begun' | 'hasWriteAt'>;
  /** Ascending. */
  readonly #claimed: number[] = [];
  /** The accept time up to which its own writes are known to have reached a peer. */
  delivered: number;
  gaps: readonly Gap[];
  /** The last stamp that the replica can share with a copy, since a copy begins with a start. */
  forkedAt: number;
  #hasHeard = false;
  #hasWritten = false;
  /** The highest accept time up to which a peer has compacted; null before the first exchange. */
  #compactedElsewhere: number | null = null;
  /** The value of `delivered` that was stored last, and the wall clock at that time. */
  #stored = { delivered: 0, at: Number.NEGATIVE_INFINITY };

  constructor({ delivered, gaps, ...parts }: OwnStampsParts) {
    this.#parts = parts;
    this.delivered = Math.min(delivered ?? parts.begun, parts.begun);
    this.gaps = gaps;
    this.forkedAt = parts.begun;
  }

  /** The last stamp before the first restart since the last contact with a peer. The disk may be rolled back to it. */
  get uncheckedAfter(): number {
    const open = this.#hasHeard ? undefined : this.gaps.find(([, next]) => next > this.delivered);
    return open?.[0] ?? Number.POSITIVE_INFINITY;
  }

  /** The accept time after which writes move to a new origin after a fork. Compacted ones would count twice. */
  get ownAfter(): number {
    return Math.max(this.delivered, Math.min(this.forkedAt, this.#compactedElsewhere ?? Number.POSITIVE_INFINITY));
  }

  noteCompacted(acceptTime: number): void {
    this.#compactedElsewhere = Math.max(this.#compactedElsewhere ?? 0, acceptTime);
  }

  /** True if `delivered` is due to be stored. After pruning and a restart, nothing else explains a peer's claim. */
  takeStoreTurn(now: number): boolean {
    const isDue = this.delivered !== this.#stored.delivered && now >= this.#stored.at + DELIVERED_KEPT_MS;
    if (isDue) this.#stored = { delivered: this.delivered, at: now };
    return isDue;
  }

  /** Records a new stamp. True if it is the first since the start, which must be stored. */
  issued(acceptTime: number): boolean {
    if (this.#hasWritten) return false;
    this.#hasWritten = true;
    const open = this.gaps.filter(([, next]) => next > this.delivered);
    this.gaps = [...open, [this.#parts.begun, acceptTime] as const].slice(-GAPS_MAX);
    return true;
  }

  /** Notes that a peer may come to claim the replica's writes up to `acceptTime`. */
  claim(acceptTime: number): void {
    const claimed = this.#claimed;
    if (acceptTime > (claimed.at(-1) ?? this.#parts.begun)) claimed.push(acceptTime);
    else if (!this.#isOld(acceptTime) && !this.#has(acceptTime))
      claimed.splice(this.#before(acceptTime), 0, acceptTime);
    if (claimed.length > 2 * CLAIMS_MAX) claimed.splice(0, CLAIMS_MAX);
  }

  /** Records a peer's claim to this replica's writes up to `acceptTime`. False if this replica never issued it. */
  heard(acceptTime: number): boolean {
    const { hasWriteAt } = this.#parts;
    this.#hasHeard = true;
    if (acceptTime <= this.delivered) return true;
    const gap = this.gaps.find(([last, next]) => last < acceptTime && acceptTime < next - 1);
    if (gap !== undefined) this.forkedAt = gap[0];
    // The write of an earlier process, or one that is no longer remembered, may have been pruned.
    const isOld = this.#isOld(acceptTime);
    // A replica of an earlier edition that resubmits a write lowers its vector to just before that.
    const isOwn = (isOld ? hasWriteAt(acceptTime) : this.#has(acceptTime)) || hasWriteAt(acceptTime + 1);
    if (isOwn && gap === undefined) this.delivered = acceptTime;
    return (isOwn || isOld) && gap === undefined;
  }

  /** See `Replica.fingerprint`. */
  fingerprint(): string {
    return `${this.#parts.begun} ${this.delivered} ${this.#claimed} ${this.gaps}`;
  }

  #isOld(acceptTime: number): boolean {
    return acceptTime <= this.#parts.begun || (this.#claimed.length >= CLAIMS_MAX && this.#before(acceptTime) === 0);
  }

  #before(acceptTime: number): number {
    return countBefore(this.#claimed.length, (at) => (this.#claimed[at] as number) < acceptTime);
  }

  #has(acceptTime: number): boolean {
    return this.#claimed[this.#before(acceptTime)] === acceptTime;
  }
}

import { BaristaError } from '../base/errors.js';
import { compareKeys, type Origin } from '../base/ids.js';
import { type DigestReply, type DigestRequest, RANGES_MAX, type RangeDigest } from '../kv/core/messages/digest.js';
import { VersionVector } from '../kv/core/version-vector.js';
import type { AcceptStamp } from '../kv/core/write.js';

/** The number of stored keys in a range: at first, and in each step down into a range that differs. */
const RANGE_KEYS: readonly number[] = [4_096, 512, 64, 8, 1];

/**
 * The number of steps in which the ranges that differ are looked at together, so that their round trips pass together.
 * A page has 16 ranges at first, and each is divided into eight: so at most 128 calls wait for a replica.
 */
const PARALLEL_LEVELS = 2;

/** More stored keys than a replica looks at for one reply. */
const ANY_KEYS = 1_000_000;

/** How often a key is compared before it counts as different, and the pause before each time but the first. */
const LOOKS = 3;
const LOOK_AGAIN_MS = 250;

/** With more moving keys than this the comparison is given up. */
const MOVING_KEYS_MAX = 4_096;
/** With more moving keys than this, they are not looked at again. */
const MOVING_KEYS_AGAIN = 512;

/** A replica that is compared. */
export interface Compared {
  readonly origin: Origin;
  digest(request: DigestRequest): Promise<DigestReply>;
}

/** The value of one replica at a key that differs. */
export interface Shown {
  readonly origin: Origin;
  /** The last write that changed the value; null if the key is absent there. */
  readonly stamp: AcceptStamp | null;
}

export interface Comparison {
  /** The number of keys with a value at the first replica, as far as the comparison came. */
  readonly keys: number;
  /** The first key that differs, though each replica has the writes that the others show; null: there is none. */
  readonly different: { readonly key: string; readonly shown: readonly Shown[] } | null;
  /** The number of keys on which a replica lacks writes of another, so that they cannot be compared yet. */
  readonly moving: number;
  /** False if there were too many of those to go on. */
  readonly isWhole: boolean;
}

/**
 * Compares replicas while they serve. Digests of ranges of keys are compared first, and then what is in a range that
 * differs. Two replicas may differ at a key because one of them lacks a write that the other has. That is no fault, and
 * is told from one by the writes at the key and those that each replica claims.
 */
export async function compareReplicas(
  replicas: readonly Compared[],
  sleep: (ms: number) => Promise<unknown>,
): Promise<Comparison> {
  return new Comparing(replicas, sleep).run();
}

/** A key that was compared, and the key that it was asked for after. */
interface Place {
  readonly key: string;
  readonly after: string | null;
}

/** The keys after one key, up to another; null where there is no such bound. */
interface Range {
  readonly after: string | null;
  readonly upTo: string | null;
}

type Different = NonNullable<Comparison['different']>;

class Comparing {
  readonly #first: Compared;
  readonly #others: readonly Compared[];
  readonly #sleep: (ms: number) => Promise<unknown>;
  #asOf = 0;
  #keys = 0;
  #moving: Place[] = [];

  constructor(replicas: readonly Compared[], sleep: (ms: number) => Promise<unknown>) {
    const [first, ...others] = replicas;
    if (first === undefined) throw new BaristaError('ERR_OPTION', 'there is no replica to compare');
    this.#first = first;
    this.#others = others;
    this.#sleep = sleep;
  }

  async run(): Promise<Comparison> {
    const different = (await this.#compare(null, null, 0)) ?? (await this.#lookAgain());
    return { keys: this.#keys, different, moving: this.#moving.length, isWhole: !this.#isGivenUp };
  }

  get #isGivenUp(): boolean {
    return this.#moving.length > MOVING_KEYS_MAX;
  }

  async #ask(replica: Compared, request: Omit<DigestRequest, 'asOf'>): Promise<DigestReply> {
    const reply = await replica.digest({ ...request, asOf: this.#asOf });
    if (reply.ranges.length === 0) throw new BaristaError('ERR_PROTOCOL', `${replica.origin} sent no digest`);
    this.#asOf = Math.max(this.#asOf, reply.asOf);
    return reply;
  }

  /** Compares the keys after `after` up to `upTo`. The first replica says where each range ends. */
  async #compare(after: string | null, upTo: string | null, level: number): Promise<Different | null> {
    if (this.#isGivenUp) return null;
    const keysMax = RANGE_KEYS[level];
    if (keysMax === undefined) return this.#compareKeys(after, upTo);
    const next = (from: string | null): Promise<DigestReply> =>
      this.#ask(this.#first, { after: from, upTo, ends: [], keysMax, details: false });
    for (let from = after, page = next(from); ; ) {
      const { ranges } = await page;
      const end = ranges.at(-1)?.end ?? null;
      const isLast = end === upTo;
      // The first replica goes on while the others are asked.
      const coming = isLast ? null : next(end);
      coming?.catch(() => undefined);
      const told = await Promise.all(this.#others.map((replica) => this.#digestsOf(replica, from, ranges)));
      const differing: Range[] = [];
      for (const [at, range] of ranges.entries()) {
        if (level === 0) this.#keys += range.keys;
        if (!told.every((digests) => areEqual(digests[at], range))) differing.push({ after: from, upTo: range.end });
        from = range.end;
      }
      const different = await this.#compareAll(differing, level + 1);
      if (different !== null) return different;
      if (coming === null || this.#isGivenUp) return null;
      page = coming;
    }
  }

  /** Compares several ranges, and returns the first difference. */
  async #compareAll(ranges: readonly Range[], level: number): Promise<Different | null> {
    if (level <= PARALLEL_LEVELS) {
      const found = await Promise.all(ranges.map(({ after, upTo }) => this.#compare(after, upTo, level)));
      return found.find((one) => one !== null) ?? null;
    }
    for (const { after, upTo } of ranges) {
      const different = await this.#compare(after, upTo, level);
      if (different !== null) return different;
    }
    return null;
  }

  /** Returns the digests of the same ranges at another replica. */
  async #digestsOf(
    replica: Compared,
    after: string | null,
    ranges: readonly RangeDigest[],
  ): Promise<readonly RangeDigest[]> {
    const digests: RangeDigest[] = [];
    while (digests.length < ranges.length) {
      const left = ranges.slice(digests.length, digests.length + RANGES_MAX).map(({ end }) => end);
      const from = digests.length === 0 ? after : (ranges[digests.length - 1]?.end ?? null);
      const ends = left.slice(0, -1).filter((end) => end !== null);
      const reply = await this.#ask(replica, {
        after: from,
        upTo: left.at(-1) ?? null,
        ends,
        keysMax: ANY_KEYS,
        details: false,
      });
      digests.push(...reply.ranges.slice(0, left.length));
    }
    return digests;
  }

  /** Compares the keys of a range one by one. */
  async #compareKeys(after: string | null, upTo: string | null): Promise<Different | null> {
    for (let from = after; ; ) {
      const replies = await this.#askAll(from, upTo);
      const end = replies.map(({ ranges }) => ranges.at(-1)?.end ?? null).reduce(lower);
      const keys = new Set(
        replies.flatMap(({ ranges }) => ranges.flatMap(({ end, only }) => (only ? [end ?? ''] : []))),
      );
      let before = from;
      for (const key of [...keys].sort(compareKeys)) {
        if (end !== null && compareKeys(key, end) > 0) break;
        const different = await this.#judge({ key, after: before }, replies);
        if (different !== null) return different;
        before = key;
      }
      if (end === upTo) return null;
      from = end;
    }
  }

  #askAll(after: string | null, upTo: string | null): Promise<readonly DigestReply[]> {
    const request = { after, upTo, ends: [], keysMax: 1, details: true };
    return Promise.all([this.#first, ...this.#others].map((replica) => this.#ask(replica, request)));
  }

  /**
   * Returns the key if its values differ for no good reason. A write may arrive between two replies, so it is looked at
   * again before that is said.
   */
  async #judge(place: Place, replies: readonly DigestReply[]): Promise<Different | null> {
    const { key, after } = place;
    for (let looks = 1, told = replies; ; looks++) {
      const found = told.map(({ ranges }) => ranges.find(({ end, only }) => only !== undefined && end === key));
      const [first, ...others] = found.map((range) => (range === undefined || range.keys === 0 ? null : range.digest));
      if (others.every((digest) => digest === first)) return null;
      if (isMoving(found, told)) {
        this.#moving.push(place);
        return null;
      }
      if (looks === LOOKS) {
        const origins = [this.#first, ...this.#others].map(({ origin }) => origin);
        return { key, shown: origins.map((origin, at) => ({ origin, stamp: found[at]?.only?.stamp ?? null })) };
      }
      await this.#sleep(LOOK_AGAIN_MS);
      told = await this.#askAll(after, key);
    }
  }

  /** Looks again at the keys that were moving. Most have come to rest by then. */
  async #lookAgain(): Promise<Different | null> {
    for (let looks = 0; looks < LOOKS && this.#moving.length > 0; looks++) {
      if (this.#moving.length > MOVING_KEYS_AGAIN) return null;
      await this.#sleep(LOOK_AGAIN_MS);
      const places = this.#moving;
      this.#moving = [];
      for (const place of places) {
        const different = await this.#judge(place, await this.#askAll(place.after, place.key));
        if (different !== null) return different;
      }
    }
    return null;
  }
}

function areEqual(one: RangeDigest | undefined, other: RangeDigest): boolean {
  return one !== undefined && one.end === other.end && one.keys === other.keys && one.digest === other.digest;
}

/** Returns the end that comes first; null stands after every key. */
function lower(one: string | null, other: string | null): string | null {
  if (one === null || other === null) return one ?? other;
  return compareKeys(one, other) <= 0 ? one : other;
}

/** True if some replica has a write at the key that another one does not claim. */
function isMoving(found: readonly (RangeDigest | undefined)[], replies: readonly DigestReply[]): boolean {
  const all = new VersionVector();
  for (const range of found) if (range?.only !== undefined) all.merge(range.only.writes);
  return replies.some(({ seen }) => !seen.dominates(all));
}

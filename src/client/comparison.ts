import { BaristaError } from '../base/errors.js';
import { compareKeys, type Origin } from '../base/ids.js';
import { type DigestReply, type DigestRequest, RANGES_MAX, type RangeDigest } from '../kv/core/messages/digest.js';
import { VersionVector } from '../kv/core/model/version-vector.js';
import type { AcceptStamp } from '../kv/core/model/write.js';

/** The number of stored keys per range at each level of the descent into differing ranges. */
const RANGE_KEYS: readonly number[] = [4_096, 512, 64, 8, 1];

/**
 * The number of levels at which differing ranges are compared concurrently, to overlap round trips. A page starts with
 * 16 ranges and each splits into eight, so at most 128 calls are in flight per replica.
 */
const PARALLEL_LEVELS = 2;

/** More stored keys than a replica scans for one reply. */
const ANY_KEYS = 1_000_000;

/** How many times a key is compared before it counts as different, and the pause between comparisons. */
const CHECKS = 3;
const RECHECK_MS = 250;

/** With more unsettled keys than this, the comparison is abandoned. */
const UNSETTLED_KEYS_MAX = 4_096;
/** With more unsettled keys than this, they are not rechecked. */
const RECHECK_KEYS_MAX = 512;

export interface ComparedReplica {
  readonly origin: Origin;
  digest(request: DigestRequest): Promise<DigestReply>;
}

/** One replica's state of a key that differs. */
export interface KeyState {
  readonly origin: Origin;
  /** The last write that changed the value; null if the key is absent there. */
  readonly stamp: AcceptStamp | null;
}

export interface Comparison {
  /** The number of keys with a value at the first replica, up to where the comparison stopped. */
  readonly keys: number;
  /** The first key that differs although every replica claims all writes to it; null if there is none. */
  readonly different: { readonly key: string; readonly shown: readonly KeyState[] } | null;
  /** The number of unsettled keys: a replica is missing writes to them, so they cannot be compared yet. */
  readonly moving: number;
  /** True if there are keys, and all of them are unsettled. Nothing has then been found equal. */
  readonly isVoid: boolean;
  /** False if the comparison was abandoned because too many keys were unsettled. */
  readonly isConclusive: boolean;
}

/**
 * Compares replicas while they serve. It compares digests of key ranges first, then descends into the ranges that
 * differ. A key may differ just because one replica is missing a write. To tell that from real divergence, the key's
 * writes are checked against each replica's version vector.
 */
export async function compareReplicas(
  replicas: readonly ComparedReplica[],
  sleep: (ms: number) => Promise<unknown>,
): Promise<Comparison> {
  return new Comparator(replicas, sleep).run();
}

/** A compared key, and the exclusive lower bound with which it was requested. */
interface KeyPosition {
  readonly key: string;
  readonly after: string | null;
}

/** The keys in (`after`, `upTo`]; null means unbounded. */
interface Range {
  readonly after: string | null;
  readonly upTo: string | null;
}

type Difference = NonNullable<Comparison['different']>;

class Comparator {
  readonly #first: ComparedReplica;
  readonly #others: readonly ComparedReplica[];
  readonly #sleep: (ms: number) => Promise<unknown>;
  #asOf = 0;
  #keys = 0;
  /** `isCounted`: the first replica has a value, so `#keys` includes it. */
  #unsettled: (KeyPosition & { readonly isCounted: boolean })[] = [];

  constructor(replicas: readonly ComparedReplica[], sleep: (ms: number) => Promise<unknown>) {
    const [first, ...others] = replicas;
    if (first === undefined) throw new BaristaError('ERR_OPTION', 'there is no replica to compare');
    this.#first = first;
    this.#others = others;
    this.#sleep = sleep;
  }

  async run(): Promise<Comparison> {
    const different = (await this.#compare(null, null, 0)) ?? (await this.#recheck());
    const moving = this.#unsettled.length;
    const isVoid = moving > 0 && this.#unsettled.filter(({ isCounted }) => isCounted).length >= this.#keys;
    return { keys: this.#keys, different, moving, isVoid, isConclusive: !this.#isAbandoned };
  }

  get #isAbandoned(): boolean {
    return this.#unsettled.length > UNSETTLED_KEYS_MAX;
  }

  async #ask(replica: ComparedReplica, request: Omit<DigestRequest, 'asOf'>): Promise<DigestReply> {
    const reply = await replica.digest({ ...request, asOf: this.#asOf });
    if (reply.ranges.length === 0) throw new BaristaError('ERR_PROTOCOL', `${replica.origin} sent no digest`);
    this.#asOf = Math.max(this.#asOf, reply.asOf);
    return reply;
  }

  /** Compares the keys in (`after`, `upTo`]. The first replica chooses the range boundaries. */
  async #compare(after: string | null, upTo: string | null, level: number): Promise<Difference | null> {
    if (this.#isAbandoned) return null;
    const keysMax = RANGE_KEYS[level];
    if (keysMax === undefined) return this.#compareKeys(after, upTo);
    const next = (from: string | null): Promise<DigestReply> =>
      this.#ask(this.#first, { after: from, upTo, ends: [], keysMax, details: false });
    for (let from = after, page = next(from); ;) {
      const { ranges } = await page;
      const end = ranges.at(-1)?.end ?? null;
      const isLast = end === upTo;
      // Prefetch the first replica's next page while the others are queried.
      const nextPage = isLast ? null : next(end);
      nextPage?.catch(() => undefined);
      const responses = await Promise.all(this.#others.map((replica) => this.#digestsOf(replica, from, ranges)));
      const differing: Range[] = [];
      for (const [at, range] of ranges.entries()) {
        if (level === 0) this.#keys += range.keys;
        if (!responses.every((digests) => areEqual(digests[at], range)))
          differing.push({ after: from, upTo: range.end });
        from = range.end;
      }
      const different = await this.#compareAll(differing, level + 1);
      if (different !== null) return different;
      if (nextPage === null || this.#isAbandoned) return null;
      page = nextPage;
    }
  }

  /** Compares several ranges, and returns the first difference. */
  async #compareAll(ranges: readonly Range[], level: number): Promise<Difference | null> {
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
    replica: ComparedReplica,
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
  async #compareKeys(after: string | null, upTo: string | null): Promise<Difference | null> {
    for (let from = after; ;) {
      const replies = await this.#askAll(from, upTo);
      const end = replies.map(({ ranges }) => ranges.at(-1)?.end ?? null).reduce(lower);
      const keys = new Set(
        replies.flatMap(({ ranges }) => ranges.flatMap(({ end, only }) => (only ? [end ?? ''] : []))),
      );
      let before = from;
      for (const key of [...keys].sort(compareKeys)) {
        if (end !== null && compareKeys(key, end) > 0) break;
        const different = await this.#checkKey({ key, after: before }, replies);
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
   * Returns the key if replication lag does not explain why its values differ. A write may arrive between two replies,
   * so the key is rechecked first.
   */
  async #checkKey({ key, after }: KeyPosition, replies: readonly DigestReply[]): Promise<Difference | null> {
    for (let checks = 1, responses = replies; ; checks++) {
      const found = responses.map(({ ranges }) => ranges.find(({ end, only }) => only !== undefined && end === key));
      const [first, ...others] = found.map((range) => (range === undefined || range.keys === 0 ? null : range.digest));
      if (others.every((digest) => digest === first)) return null;
      if (isUnsettled(found, responses)) {
        this.#unsettled.push({ key, after, isCounted: first !== null });
        return null;
      }
      if (checks === CHECKS) {
        const origins = [this.#first, ...this.#others].map(({ origin }) => origin);
        return { key, shown: origins.map((origin, at) => ({ origin, stamp: found[at]?.only?.stamp ?? null })) };
      }
      await this.#sleep(RECHECK_MS);
      responses = await this.#askAll(after, key);
    }
  }

  /** Rechecks the unsettled keys. Most have been replicated by now. */
  async #recheck(): Promise<Difference | null> {
    for (let checks = 0; checks < CHECKS && this.#unsettled.length > 0; checks++) {
      if (this.#unsettled.length > RECHECK_KEYS_MAX) return null;
      await this.#sleep(RECHECK_MS);
      const positions = this.#unsettled;
      this.#unsettled = [];
      for (const position of positions) {
        const different = await this.#checkKey(position, await this.#askAll(position.after, position.key));
        if (different !== null) return different;
      }
    }
    return null;
  }
}

function areEqual(one: RangeDigest | undefined, other: RangeDigest): boolean {
  return one !== undefined && one.end === other.end && one.keys === other.keys && one.digest === other.digest;
}

/** Returns the lower upper bound; null sorts after every key. */
function lower(one: string | null, other: string | null): string | null {
  if (one === null || other === null) return one ?? other;
  return compareKeys(one, other) <= 0 ? one : other;
}

/** True if some replica has a write to the key that another replica does not claim. */
function isUnsettled(found: readonly (RangeDigest | undefined)[], replies: readonly DigestReply[]): boolean {
  const all = new VersionVector();
  for (const range of found) if (range?.only !== undefined) all.merge(range.only.writes);
  return replies.some(({ seen }) => !seen.dominates(all));
}

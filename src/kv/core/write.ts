import { type ClientId, compareKeys, compareOrigins, type Origin } from '../../base/ids.js';
import { TIME_MAX, TTL_MS_MAX } from '../../base/limits.js';
import type { Summary } from '../../base/summary-codec.js';

/*
 * Writes, and the logical time of a cluster: the stamp of each write, the order of stamps, the clock that gives them, and
 * the vectors that say up to which stamp a replica holds all.
 */

/** Orders the writes, the same everywhere: by accept time, then by origin. The parts of a batch share a stamp. */
export interface AcceptStamp {
  readonly origin: Origin;
  /** The reading of the origin's clock that the write got: strictly increasing for each origin, from 1. */
  readonly acceptTime: number;
}

/** One operation as the log keeps it. (client, clientTime) names the operation for good, also across retries. */
export interface Write<Op> extends AcceptStamp {
  readonly client: ClientId;
  readonly clientTime: number;
  readonly key: string;
  readonly operation: Op;
  /**
   * Set if a replica of an earlier edition accepted the operation a second time. It takes effect here, whether or not
   * its first stamp turns up.
   */
  readonly resubmitted?: true;
  /**
   * Set if the write is a part of a batch: writes on other keys may have the same stamp, client and client time. Every
   * transfer has them together, and reads of several keys show all of them or none.
   */
  readonly part?: true;
  /**
   * This operation, and every later one of its client, stands after this accept time wherever it is accepted. The
   * session had heard of that time before it first sent the operation. Absent: 0.
   */
  readonly after?: number;
  /**
   * For a blind write or a patch: the blind write that stood on the key when this one was accepted, and was overwritten by it, as
   * far as the replica claimed that. If it was of the same client, its own `over` is passed on instead. Absent: there
   * was none.
   */
  readonly over?: AcceptStamp;
  /**
   * For each origin, the last write that had changed the value since, and so was overwritten too. Also the writes
   * before `over` that a pruned write of the same client was written over. Absent: there are none.
   */
  readonly overToo?: readonly AcceptStamp[];
  /**
   * Set once a write that knew this one has overwritten it for good, and its value was dropped. Only its name is left,
   * for retries to yield to. The operation means nothing.
   */
  readonly replaced?: true;
  /** Set in a base that stands for more than one put or delete. */
  readonly summary?: Summary;
}

/**
 * A write whose fields are still being set. Every write that is read or accepted is built so, since Node.js 20 takes
 * microseconds to spread an object and add fields.
 */
type Draft<Op> = { -readonly [Field in keyof Write<Op>]: Write<Op>[Field] };

/** Returns the write with these marks, and no others. */
export function marked<Op>(write: Write<Op>, resubmitted: boolean, part: boolean): Write<Op> {
  const { origin, acceptTime, client, clientTime, key, operation } = write;
  const draft: Draft<Op> = { origin, acceptTime, client, clientTime, key, operation };
  if (resubmitted) draft.resubmitted = true;
  if (part) draft.part = true;
  return draft;
}

/** The fields in which a write speaks of others on its key. */
export type Knowledge = Pick<Write<never>, 'after' | 'over' | 'overToo' | 'replaced' | 'summary'>;

/** True if any of these fields is set. */
export function saysMore({ after, over, overToo, replaced }: Knowledge): boolean {
  return after !== undefined || over !== undefined || overToo !== undefined || replaced !== undefined;
}

/** Returns the write with these fields. */
export function withKnowledge<Op>(write: Write<Op>, known: Knowledge): Write<Op> {
  return saysMore(known) || known.summary !== undefined ? copyOf(write, known) : write;
}

/** Returns the write with another operation. */
export function withOperation<Op>(write: Write<Op>, operation: Op): Write<Op> {
  const draft = copyOf(write, write);
  draft.operation = operation;
  return draft;
}

function copyOf<Op>(write: Write<Op>, known: Knowledge): Draft<Op> {
  const { after = write.after, over = write.over, overToo = write.overToo, replaced = write.replaced } = known;
  const draft: Draft<Op> = marked(write, write.resubmitted === true, write.part === true);
  if (after !== undefined) draft.after = after;
  if (over !== undefined) draft.over = over;
  if (overToo !== undefined) draft.overToo = overToo;
  if (replaced !== undefined) draft.replaced = replaced;
  const { summary = write.summary } = known;
  if (summary !== undefined) draft.summary = summary;
  return draft;
}

/** The stamp of a write, without the write. */
export function stampOf({ origin, acceptTime }: AcceptStamp): AcceptStamp {
  return { origin, acceptTime };
}

export function hasSameStamp(a: AcceptStamp, b: AcceptStamp): boolean {
  return a.acceptTime === b.acceptTime && a.origin === b.origin;
}

/** True if both are parts of one batch, under one stamp. */
export function areOneBatch<Op>(a: Write<Op>, b: Write<Op>): boolean {
  const isPart = a.part === true && b.part === true && hasSameStamp(a, b);
  return isPart && a.client === b.client && a.clientTime === b.clientTime && a.resubmitted === b.resubmitted;
}

/** Tells a write from all others: parts of a batch have one stamp, and each a key of its own. */
export type WriteId = Pick<Write<never>, 'origin' | 'acceptTime' | 'key'>;

/** Names a write among all. */
export function nameWrite(write: WriteId): string {
  return `${nameStamp(write)} ${write.key}`;
}

/** Names an operation, or a batch, whatever its stamp. */
export function nameOperation<Op>({ client, clientTime }: Pick<Write<Op>, 'client' | 'clientTime'>): string {
  return `${clientTime} ${client}`;
}

/** Writes a stamp as text. */
export function nameStamp({ origin, acceptTime }: AcceptStamp): string {
  return `${acceptTime}@${origin}`;
}

/** Says which replica id wins on equal accept times. It is the same in the whole cluster. */
export type TieBreak = 'higher' | 'lower';

export type StampOrder = (a: AcceptStamp, b: AcceptStamp) => number;

/** The total order of writes. */
export function stampOrder(tieBreak: TieBreak): StampOrder {
  const direction = tieBreak === 'higher' ? 1 : -1;
  return (a, b) => {
    // Do not return the difference: each number that large is allocated.
    if (a.acceptTime !== b.acceptTime) return a.acceptTime < b.acceptTime ? -1 : 1;
    return direction * compareOrigins(a.origin, b.origin);
  };
}

/** `logical` is a counter; `hybrid` a hybrid logical clock, so that "last writer" means what people expect. */
export type ClockKind = 'logical' | 'hybrid';

/**
 * A hybrid accept time is the wall clock in milliseconds times 2^11, plus a counter. It fits into 53 bits until 2109.
 */
export const HYBRID_TICKS_PER_MS = 2048;

/**
 * The rate of a hybrid clock that is ahead of the wall clock, by no more than other replicas accept. It runs on, so
 * that values expire in time, but slower, so that the wall clock catches up. The clocks of others may drive it on.
 */
const NEAR_RATE = 15 / 16;
/** The rate of a hybrid clock that is further ahead. Other replicas wait until it is back within what they accept. */
const FAR_RATE = 1 / 16;
/**
 * How long a clock that is further ahead first runs on at full speed, in milliseconds. So a value that was about to
 * expire when the wall clock was set back still does.
 */
const STEADY_MS = 60_000;
/** A clock that is ahead by this many milliseconds more than others accept is corrected, and not waited for. */
export const WRONG_MS = 15 * 60_000;

/**
 * Converts milliseconds to a difference of accept times. A logical clock knows no time: a millisecond is one accept
 * time.
 */
export function acceptTimeSpan(kind: ClockKind, ms: number): number {
  return kind === 'hybrid' ? ms * HYBRID_TICKS_PER_MS : ms;
}

/**
 * Gives accept times, strictly increasing (Lamport 1978; the hybrid form is Kulkarni et al., OPODIS 2014). The clock
 * passes every accept time that it observes, so what a replica has seen stands before what it writes. Its owner
 * observes nothing beyond `limit`, or one wrong wall clock would drag every clock along.
 */
export class AcceptClock {
  #latest = 0;
  readonly #kind: ClockKind;
  readonly #maxDriftMs: number | null;
  /**
   * Returns the milliseconds of a clock that nobody sets. If null, this clock stands still while it is ahead of the
   * wall clock.
   */
  readonly #steady: (() => number) | null;
  /** The reading of `#steady` when `#latest` was reached. */
  #reachedAt = 0;
  /**
   * While this clock is further ahead than others accept, the time up to which it runs at full speed, in milliseconds.
   * Else 0.
   */
  #steadyUntil = 0;

  /**
   * `maxDriftMs` is how many milliseconds an accept time of another replica may be ahead of the wall clock; null for
   * any number.
   */
  constructor(kind: ClockKind, maxDriftMs: number | null, steady: (() => number) | null = null) {
    this.#kind = kind;
    this.#steady = kind === 'hybrid' ? steady : null;
    this.#maxDriftMs = kind === 'hybrid' ? maxDriftMs : null;
  }

  /** The highest accept time that was given or observed. All that are given later are above it. */
  get latest(): number {
    return this.#latest;
  }

  /**
   * The accept time that this clock shows while the wall clock shows `now`. Values that expire by then are gone. A
   * logical clock does not read `now`.
   */
  reading(now: number): number {
    const wall = this.#kind === 'hybrid' ? Math.min(Math.floor(now) * HYBRID_TICKS_PER_MS, TIME_MAX - 1) : 0;
    return Math.max(this.#latest, this.#isAhead(now) ? toTicks(this.#shown(now)) : wall);
  }

  /**
   * The accept time that this clock will show `ms` milliseconds after it gave `acceptTime`, at `now`, if no other clock
   * drives it on.
   */
  after(acceptTime: number, ms: number, now: number): number {
    if (!this.#isAhead(now)) return Math.min(acceptTime + acceptTimeSpan(this.#kind, ms), TIME_MAX);
    const wall = Math.floor(now);
    return toTicks(this.#goOn(acceptTime / HYBRID_TICKS_PER_MS, wall, { wall: wall + ms }).time);
  }

  /** The wall clock's time, as an accept time, when this clock will show `acceptTime`. */
  wallAt(acceptTime: number, now: number): number {
    if (!this.#isAhead(now)) return acceptTime;
    return toTicks(this.#goOn(this.#shown(now), Math.floor(now), { time: acceptTime / HYBRID_TICKS_PER_MS }).wall);
  }

  /**
   * The highest accept time to take from others while the wall clock shows `now`. A logical clock has no limit. If this
   * clock is wrong, the wall clock may be the one at fault, and the limit is beyond this clock by eight times
   * the error, or ten years at most.
   */
  limit(now: number): number {
    if (!this.isWrong(this.#latest, now)) return this.wallLimit(now);
    const marginMs = Math.min(8 * this.aheadMs(this.#latest, now), TTL_MS_MAX);
    return Math.min(this.#latest + marginMs * HYBRID_TICKS_PER_MS, TIME_MAX);
  }

  /** The highest accept time that is plausible by the wall clock. */
  wallLimit(now: number): number {
    if (this.#maxDriftMs === null) return TIME_MAX;
    return Math.min((Math.floor(now) + this.#maxDriftMs + 1) * HYBRID_TICKS_PER_MS - 1, TIME_MAX);
  }

  /** True if the accept time is too far ahead of the wall clock to wait for it. */
  isWrong(acceptTime: number, now: number): boolean {
    return acceptTime - WRONG_MS * HYBRID_TICKS_PER_MS > this.wallLimit(now);
  }

  /** Turns the clock back. Only a new origin may use it afterwards. */
  reset(acceptTime: number): void {
    this.#reach(acceptTime);
  }

  /** How many milliseconds a hybrid accept time is ahead of the wall clock. */
  aheadMs(acceptTime: number, now: number): number {
    return Math.floor(acceptTime / HYBRID_TICKS_PER_MS) - Math.floor(now);
  }

  /** Moves past an accept time that was received. */
  observe(acceptTime: number): void {
    if (acceptTime > this.#latest) this.#reach(acceptTime);
  }

  /** Moves a hybrid clock up to the wall clock. */
  advance(now: number): void {
    this.observe(this.reading(now));
  }

  /**
   * Gives the next accept time, above everything given or observed so far and above `after`; null once the largest
   * exact integer is reached. `now` is the wall clock in milliseconds, which a logical clock does not read.
   */
  next(after: number, now: number): number | null {
    let time = Math.max(this.#latest, after) + 1;
    if (this.#kind === 'hybrid') time = Math.max(time, Math.floor(now) * HYBRID_TICKS_PER_MS, this.reading(now));
    if (time > TIME_MAX) return null;
    this.#reach(time);
    return time;
  }

  #reach(time: number): void {
    this.#latest = time;
    if (this.#steady !== null) this.#reachedAt = this.#steady();
  }

  /**
   * True if this clock runs on ahead of the wall clock. The lead counts as of when it reached `#latest`, by the wall
   * clock as it is set now.
   */
  #isAhead(now: number): boolean {
    if (this.#steady === null) return false;
    const latest = this.#latest / HYBRID_TICKS_PER_MS;
    const ahead = latest - Math.floor(now) + this.#passed;
    const isFar = this.#maxDriftMs !== null && ahead > this.#maxDriftMs;
    if (!isFar) this.#steadyUntil = 0;
    else if (this.#steadyUntil === 0) this.#steadyUntil = latest + STEADY_MS;
    // A lead of less than a millisecond is only the counter.
    return ahead >= 1;
  }

  /** Milliseconds since this clock reached `#latest`. */
  get #passed(): number {
    return Math.max((this.#steady?.() ?? 0) - this.#reachedAt, 0);
  }

  /** The time that this clock shows while it is ahead, in milliseconds. */
  #shown(now: number): number {
    const wall = Math.floor(now);
    return this.#goOn(this.#latest / HYBRID_TICKS_PER_MS, wall - this.#passed, { wall }).time;
  }

  /**
   * Runs this clock on from `time` and the wall clock from `wall`, until one of them shows its `end`. All are in
   * milliseconds.
   */
  #goOn(
    time: number,
    wall: number,
    end: { readonly time: number } | { readonly wall: number },
  ): { readonly time: number; readonly wall: number } {
    const near = this.#maxDriftMs ?? Number.POSITIVE_INFINITY;
    const [timeEnd, wallEnd] =
      'time' in end ? [end.time, Number.POSITIVE_INFINITY] : [Number.POSITIVE_INFINITY, end.wall];
    while (time > wall && time < timeEnd && wall < wallEnd) {
      const ahead = time - wall;
      let [rate, until] = [NEAR_RATE, ahead / (1 - NEAR_RATE)];
      if (ahead > near && time < this.#steadyUntil) [rate, until] = [1, this.#steadyUntil - time];
      else if (ahead > near) [rate, until] = [FAR_RATE, (ahead - near) / (1 - FAR_RATE)];
      // Each phase lasts at least one tick, or the loop would not end.
      const passed = Math.min(wallEnd - wall, (timeEnd - time) / rate, Math.max(until, 1 / HYBRID_TICKS_PER_MS));
      time += rate * passed;
      wall += passed;
    }
    if (time > wall) return { time, wall };
    const both = Math.max(time, wall, Math.min(timeEnd, wallEnd));
    return { time: both, wall: both };
  }
}

function toTicks(ms: number): number {
  return Math.min(Math.floor(ms * HYBRID_TICKS_PER_MS), TIME_MAX - 1);
}

/**
 * The place of a write in the run of its origin. Runs are in the order of accept times. The parts of a batch share
 * theirs, and are in the order of their keys.
 */
export interface RunPlace {
  readonly acceptTime: number;
  /** Null stands for the place after all writes of that accept time. */
  readonly key: string | null;
}

/** The place after every other. */
export const RUN_END: RunPlace = { acceptTime: Number.POSITIVE_INFINITY, key: null };

export function compareRunPlaces(a: RunPlace, b: RunPlace): number {
  // A comparison, because differences of such large numbers take memory.
  if (a.acceptTime !== b.acceptTime) return a.acceptTime < b.acceptTime ? -1 : 1;
  if (a.key === b.key) return 0;
  if (a.key === null) return 1;
  return b.key === null ? -1 : compareKeys(a.key, b.key);
}

/** The place after all writes up to this accept time. */
export function behindTime(acceptTime: number): RunPlace {
  return { acceptTime, key: null };
}

export function firstPlace(a: RunPlace, b: RunPlace): RunPlace {
  return compareRunPlaces(a, b) <= 0 ? a : b;
}

/** A list of up to this many origins is searched one by one; a longer one has a map. */
const LOOKED_THROUGH_MAX = 4;

/** A list of origins, each once and at a place that it keeps. */
class OriginList {
  readonly origins: Origin[];
  #places: Map<Origin, number> | null = null;

  constructor(origins: Origin[]) {
    this.origins = origins;
  }

  /** The place of the origin; -1 if it is not in the list. `expected` is where it may be. */
  placeOf(origin: Origin, expected = 0): number {
    const { origins } = this;
    if (expected < origins.length && origins[expected] === origin) return expected;
    if (origins.length > LOOKED_THROUGH_MAX) return this.#mapped().get(origin) ?? -1;
    for (let place = 0; place < origins.length; place++) if (origins[place] === origin) return place;
    return -1;
  }

  /** Adds an origin that is not in the list. */
  add(origin: Origin): void {
    this.#places?.set(origin, this.origins.length);
    this.origins.push(origin);
  }

  #mapped(): Map<Origin, number> {
    this.#places ??= new Map(this.origins.map((origin, place) => [origin, place]));
    return this.#places;
  }
}

/** The arrays that every empty vector begins with. They are never changed. */
const NO_ORIGINS = new OriginList([]);
const NO_TIMES: number[] = [];

/**
 * For each origin, the highest accept time known of it (Terry et al., SOSP 1995, section 4). An origin at time 0 is
 * known as a member and has no writes yet.
 *
 * Vectors are copied, compared and raised with every message, and new origins are rare. So the times are in an array of
 * their own, which is copied and compared at once. Vectors that began as one share the list of origins.
 */
export class VersionVector {
  #list = NO_ORIGINS;
  /** The time of each origin in the list, in its order. */
  #times = NO_TIMES;
  /**
   * True if another vector may have the same list, or the same times. Then this one copies them before it changes them.
   */
  #isListShared = true;
  #areTimesShared = true;

  constructor(entries?: Iterable<readonly [Origin, number]>) {
    if (entries === undefined) return;
    for (const [origin, time] of entries) {
      const place = this.#list.placeOf(origin, this.size);
      if (place === -1) this.#add(origin, time);
      else this.#times[place] = time;
    }
  }

  get size(): number {
    return this.#times.length;
  }

  /** The accept time of `origin`, 0 if it is not known. */
  get(origin: Origin): number {
    const place = this.#list.placeOf(origin);
    return place === -1 ? 0 : (this.#times[place] as number);
  }

  has(origin: Origin): boolean {
    return this.#list.placeOf(origin) !== -1;
  }

  covers(origin: Origin, time: number): boolean {
    return this.get(origin) >= time;
  }

  dominates(other: VersionVector): boolean {
    const times = other.#times;
    if (times === this.#times) return true;
    for (let at = 0; at < times.length; at++) if (this.#timeBeside(other, at) < (times[at] as number)) return false;
    return true;
  }

  equals(other: VersionVector): boolean {
    const times = other.#times;
    if (times === this.#times && other.#list === this.#list) return true;
    if (times.length !== this.size) return false;
    for (let at = 0; at < times.length; at++) {
      const place = this.#placeBeside(other, at);
      if (place === -1 || this.#times[place] !== times[at]) return false;
    }
    return true;
  }

  /** Raises the entry of `origin`, and never lowers it. True if that changed anything. */
  raise(origin: Origin, time: number): boolean {
    return this.#raiseAt(this.#list.placeOf(origin), origin, time);
  }

  /** Raises the entries to the stamps of writes, which are in stamp order. */
  raiseTo(writes: readonly AcceptStamp[]): void {
    for (let at = 0; at < writes.length; at++) {
      const { origin, acceptTime } = writes[at] as AcceptStamp;
      // In a row of writes by one origin, the last has the highest accept time.
      if (writes[at + 1]?.origin !== origin) this.raise(origin, acceptTime);
    }
  }

  /** Lowers the entry of `origin` to `time` if it is higher. True if it was. */
  lower(origin: Origin, time: number): boolean {
    const place = this.#list.placeOf(origin);
    if (place === -1 || (this.#times[place] as number) <= time) return false;
    this.#ownTimes()[place] = time;
    return true;
  }

  merge(other: VersionVector): void {
    if (other.#times === this.#times) return;
    if (this.size === 0) return this.#begin(other);
    const { origins } = other.#list;
    const times = other.#times;
    for (let at = 0; at < times.length; at++) {
      this.#raiseAt(this.#placeBeside(other, at), origins[at] as Origin, times[at] as number);
    }
  }

  /** The least vector that dominates both. */
  join(other?: VersionVector | null): VersionVector {
    const joined = this.clone();
    if (other) joined.merge(other);
    return joined;
  }

  /** This vector, with each entry lowered to that of `other`. */
  meet(other: VersionVector): VersionVector {
    return new VersionVector(
      Array.from(this.entries(), ([origin, time]) => [origin, Math.min(time, other.get(origin))]),
    );
  }

  /** Returns a copy that changes apart from this vector. The two share their arrays until one of them changes. */
  clone(): VersionVector {
    const copy = new VersionVector();
    copy.#begin(this);
    return copy;
  }

  /** The entries of `other` that this vector does not cover, without those beyond `limit`; null if there are none. */
  missing(other: VersionVector, limit = Number.POSITIVE_INFINITY): VersionVector | null {
    const times = other.#times;
    if (times === this.#times) return null;
    let lacking: VersionVector | null = null;
    for (let at = 0; at < times.length; at++) {
      const time = times[at] as number;
      if (time > limit || this.#timeBeside(other, at) >= time) continue;
      lacking ??= new VersionVector();
      lacking.#add(other.#list.origins[at] as Origin, time);
    }
    return lacking;
  }

  /** How many origins this vector would have together with `others`. */
  sizeWith(others: VersionVector): number {
    let size = this.size;
    for (let at = 0; at < others.size; at++) if (this.#placeBeside(others, at) === -1) size += 1;
    return size;
  }

  /** The highest accept time of any origin, among those up to `limit`; 0 if there is none. */
  highestTime(limit = Number.POSITIVE_INFINITY): number {
    let highest = 0;
    for (const time of this.#times) if (time > highest && time <= limit) highest = time;
    return highest;
  }

  /** The entries in the order of their insertion, which means nothing. */
  entries(): IterableIterator<[Origin, number]> {
    return new Entries(this.#list.origins, this.#times);
  }

  /** The entries by replica id, then by incarnation. */
  sorted(): [Origin, number][] {
    return [...this.entries()].sort(([a], [b]) => compareOrigins(a, b));
  }

  toString(): string {
    return this.sorted()
      .map(([origin, time]) => `${origin}:${time}`)
      .join(' ');
  }

  /** The place here of the origin at `place` in another vector; -1 if it is not here. */
  #placeBeside(other: VersionVector, place: number): number {
    if (other.#list === this.#list) return place;
    return this.#list.placeOf(other.#list.origins[place] as Origin, place);
  }

  /** The accept time here of the origin at `place` in another vector; 0 if it is not known here. */
  #timeBeside(other: VersionVector, place: number): number {
    const here = this.#placeBeside(other, place);
    return here === -1 ? 0 : (this.#times[here] as number);
  }

  #raiseAt(place: number, origin: Origin, time: number): boolean {
    if (place === -1) this.#add(origin, time);
    else if ((this.#times[place] as number) >= time) return false;
    else this.#ownTimes()[place] = time;
    return true;
  }

  #add(origin: Origin, time: number): void {
    if (this.#isListShared) {
      this.#list = new OriginList([...this.#list.origins]);
      this.#isListShared = false;
    }
    this.#list.add(origin);
    this.#ownTimes().push(time);
  }

  /** Makes this vector equal to `other`, and shares its arrays. */
  #begin(other: VersionVector): void {
    this.#list = other.#list;
    this.#times = other.#times;
    this.#isListShared = true;
    this.#areTimesShared = true;
    other.#isListShared = true;
    other.#areTimesShared = true;
  }

  /** Returns the times in an array that no other vector has. */
  #ownTimes(): number[] {
    if (this.#areTimesShared) {
      this.#times = this.#times.slice();
      this.#areTimesShared = false;
    }
    return this.#times;
  }
}

class Entries implements IterableIterator<[Origin, number]> {
  readonly #origins: readonly Origin[];
  readonly #times: readonly number[];
  #at = 0;

  constructor(origins: readonly Origin[], times: readonly number[]) {
    this.#origins = origins;
    this.#times = times;
  }

  [Symbol.iterator](): this {
    return this;
  }

  next(): IteratorResult<[Origin, number], undefined> {
    const at = this.#at++;
    if (at >= this.#times.length) return { done: true, value: undefined };
    return { done: false, value: [this.#origins[at] as Origin, this.#times[at] as number] };
  }
}

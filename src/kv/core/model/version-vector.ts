import { checkId } from '../../../base/checks.js';
import { BaristaError } from '../../../base/errors.js';
import { compareOrigins, type Origin, originOf, type ReplicaId } from '../../../base/ids.js';
import type { AcceptStamp } from './write.js';

/** Lists up to this length are searched linearly; longer ones have an index. */
const LINEAR_SEARCH_MAX = 4;

/** An append-only list of distinct origins. */
class OriginList {
  readonly origins: Origin[];
  #indexes: Map<Origin, number> | null = null;

  constructor(origins: Origin[]) {
    this.origins = origins;
  }

  /** The index of the origin, or -1. `expected` is a hint. */
  indexOf(origin: Origin, expected = 0): number {
    const { origins } = this;
    if (expected < origins.length && origins[expected] === origin) return expected;
    if (origins.length > LINEAR_SEARCH_MAX) return this.#mapped().get(origin) ?? -1;
    for (let index = 0; index < origins.length; index++) if (origins[index] === origin) return index;
    return -1;
  }

  /** Adds an origin that is not in the list. */
  add(origin: Origin): void {
    this.#indexes?.set(origin, this.origins.length);
    this.origins.push(origin);
  }

  #mapped(): Map<Origin, number> {
    this.#indexes ??= new Map(this.origins.map((origin, index) => [origin, index]));
    return this.#indexes;
  }
}

/** The arrays that every empty vector begins with. They are never changed. */
const NO_ORIGINS = new OriginList([]);
const NO_TIMES: number[] = [];
/** The list of the last vector that began with one origin. A session keeps such a vector for each key. */
let lastSingle = NO_ORIGINS;

/**
 * The highest known accept time of each origin (Terry et al., SOSP 1995, section 4). An origin at time 0 is a member
 * without writes. Vectors are copied with every message, so clones share their arrays, copy-on-write.
 */
export class VersionVector {
  #list = NO_ORIGINS;
  /** The time of each origin in the list, in its order. */
  #times = NO_TIMES;
  /** True if another vector may share the array, which must then be copied before a change. */
  #isListShared = true;
  #areTimesShared = true;

  constructor(entries?: Iterable<readonly [Origin, number]>) {
    if (entries === undefined) return;
    for (const [origin, time] of entries) {
      const index = this.#list.indexOf(origin, this.size);
      if (index === -1) this.#add(origin, time);
      else this.#times[index] = time;
    }
  }

  get size(): number {
    return this.#times.length;
  }

  /** The accept time of `origin`, 0 if it is not known. */
  get(origin: Origin): number {
    const index = this.#list.indexOf(origin);
    return index === -1 ? 0 : (this.#times[index] as number);
  }

  has(origin: Origin): boolean {
    return this.#list.indexOf(origin) !== -1;
  }

  covers(origin: Origin, time: number): boolean {
    return this.get(origin) >= time;
  }

  includes(stamp: AcceptStamp): boolean {
    return this.get(stamp.origin) >= stamp.acceptTime;
  }

  dominates(other: VersionVector): boolean {
    const times = other.#times;
    if (times === this.#times) return true;
    for (let at = 0; at < times.length; at++) if (this.#timeFor(other, at) < (times[at] as number)) return false;
    return true;
  }

  equals(other: VersionVector): boolean {
    const times = other.#times;
    if (times === this.#times && other.#list === this.#list) return true;
    if (times.length !== this.size) return false;
    for (let at = 0; at < times.length; at++) {
      const index = this.#indexFor(other, at);
      if (index === -1 || this.#times[index] !== times[at]) return false;
    }
    return true;
  }

  /** Raises the entry of `origin`, and never lowers it. True if that changed anything. */
  raise(origin: Origin, time: number): boolean {
    return this.#raiseAt(this.#list.indexOf(origin), origin, time);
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
    const index = this.#list.indexOf(origin);
    if (index === -1 || (this.#times[index] as number) <= time) return false;
    this.#ownTimes()[index] = time;
    return true;
  }

  /** Removes the entry of `origin`. */
  forget(origin: Origin): void {
    this.#share(new VersionVector([...this.entries()].filter(([other]) => other !== origin)));
  }

  merge(other: VersionVector): void {
    if (other.#times === this.#times) return;
    if (this.size === 0) return this.#share(other);
    const { origins } = other.#list;
    const times = other.#times;
    for (let at = 0; at < times.length; at++) {
      this.#raiseAt(this.#indexFor(other, at), origins[at] as Origin, times[at] as number);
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

  clone(): VersionVector {
    const copy = new VersionVector();
    copy.#share(this);
    return copy;
  }

  /** Returns the entries of the origins for which `isKept` is true. */
  filtered(isKept: (origin: Origin) => boolean): VersionVector {
    return new VersionVector([...this.entries()].filter(([origin]) => isKept(origin)));
  }

  /** The entries of `other` that this vector does not cover; null if there are none. */
  missing(other: VersionVector): VersionVector | null {
    const times = other.#times;
    if (times === this.#times) return null;
    let lacking: VersionVector | null = null;
    for (let at = 0; at < times.length; at++) {
      const time = times[at] as number;
      if (this.#timeFor(other, at) >= time) continue;
      lacking ??= new VersionVector();
      lacking.#add(other.#list.origins[at] as Origin, time);
    }
    return lacking;
  }

  /** How many origins this vector would have together with `others`. */
  sizeWith(others: VersionVector): number {
    let size = this.size;
    for (let at = 0; at < others.size; at++) if (this.#indexFor(others, at) === -1) size += 1;
    return size;
  }

  /** The highest accept time of any origin, among those up to `limit`; 0 if there is none. */
  highestTime(limit = Number.POSITIVE_INFINITY): number {
    let highest = 0;
    for (const time of this.#times) if (time > highest && time <= limit) highest = time;
    return highest;
  }

  /** The entries, in no meaningful order. */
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

  /** The local index of the origin at `index` in another vector, or -1. */
  #indexFor(other: VersionVector, index: number): number {
    if (other.#list === this.#list) return index;
    return this.#list.indexOf(other.#list.origins[index] as Origin, index);
  }

  /** The local time of the origin at `index` in another vector, or 0. */
  #timeFor(other: VersionVector, index: number): number {
    const here = this.#indexFor(other, index);
    return here === -1 ? 0 : (this.#times[here] as number);
  }

  #raiseAt(index: number, origin: Origin, time: number): boolean {
    if (index === -1) this.#add(origin, time);
    else if ((this.#times[index] as number) >= time) return false;
    else this.#ownTimes()[index] = time;
    return true;
  }

  #add(origin: Origin, time: number): void {
    // Pushing onto an empty array would reserve room for 17 entries.
    if (this.size === 0) {
      if (lastSingle.origins[0] !== origin) lastSingle = new OriginList([origin]);
      this.#list = lastSingle;
      this.#isListShared = true;
      this.#times = [time];
      this.#areTimesShared = false;
      return;
    }

    if (this.#isListShared) {
      this.#list = new OriginList([...this.#list.origins]);
      this.#isListShared = false;
    }
    this.#list.add(origin);
    this.#ownTimes().push(time);
  }

  /** Makes this vector equal to `other`, and shares its arrays. */
  #share(other: VersionVector): void {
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

const ENTRY = /^(.+)#(\d{1,16}):(\d{1,16})$/su;

const wordsOf = (text: string): string[] => text.split(/[ ,]+/u).filter((word) => word !== '');

/** True if the text has the form of a vector, though its values may be impossible. */
export function isVectorText(text: string): boolean {
  const words = wordsOf(text);
  return words.length > 0 && words.every((word) => ENTRY.test(word));
}

/** Parses `id#incarnation:time` entries, separated by spaces or commas. Throws ERR_OPTION for any other text. */
export function parseVector(text: string): VersionVector {
  const vector = new VersionVector();
  for (const word of wordsOf(text)) {
    const [, id = '', incarnation = '', time = ''] = ENTRY.exec(word) ?? [];
    const isWrong = checkId(id) !== null || Number(incarnation) < 1;
    if (isWrong || !Number.isSafeInteger(Number(incarnation)) || !Number.isSafeInteger(Number(time))) {
      throw new BaristaError('ERR_OPTION', `"${word}" is not of the form ID#INCARNATION:TIME`);
    }
    vector.raise(originOf(id as ReplicaId, Number(incarnation)), Number(time));
  }
  return vector;
}

/** For `JSON.stringify`. In stored JSON, a vector is `{ "entries": [[origin, accept time], ...] }`. */
export function vectorsAsLists(_name: string, value: unknown): unknown {
  return value instanceof VersionVector ? { entries: [...value.entries()] } : value;
}

/** For `JSON.parse`. It reverses `vectorsAsLists`. */
export function listsAsVectors(_name: string, value: { readonly entries?: [Origin, number][] } | null): unknown {
  return Array.isArray(value?.entries) ? new VersionVector(value.entries) : value;
}

/** The origins of which the vector covers a write. */
export function writersIn(vector: VersionVector): readonly Origin[] {
  return [...vector.entries()].filter(([, time]) => time > 0).map(([origin]) => origin);
}

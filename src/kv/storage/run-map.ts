import { compareKeys } from '../../base/ids.js';
import { countBefore, type SortedCursor } from '../../base/maps.js';
import type { RunPosition } from '../core/model/write.js';

/** Pruning removes entries everywhere, and each removal shifts the rest of its chunk. */
const CHUNK_LENGTH_MAX = 64;

interface Chunk<V> {
  readonly times: number[];
  readonly keys: string[];
  readonly values: V[];
}

/**
 * A map sorted by accept time and then by key. It stores the times in arrays of numbers. A `SortedMap` would keep two
 * objects for each position, so each step of a search would be a CPU cache miss.
 */
export class RunMap<V> {
  readonly #chunkLengthMax: number;
  /** No chunk is empty. */
  readonly #chunks: Chunk<V>[] = [];
  /** The last accept time in each chunk. */
  readonly #ends: number[] = [];
  /** Counts the changes that shifted entries, so that cursors know when to seek again. */
  #moves = 0;
  /** The result of `#seek`: the index of a chunk, and an offset in it. */
  #index = 0;
  #at = 0;

  constructor(chunkLengthMax: number) {
    this.#chunkLengthMax = Math.min(chunkLengthMax, CHUNK_LENGTH_MAX);
  }

  has(time: number, key: string): boolean {
    return this.#seek(time, key) !== null;
  }

  /** Returns the former value; undefined if there was none. */
  set(time: number, key: string, value: V): V | undefined {
    const chunk = this.#seek(time, key);
    const former = chunk?.values[this.#at];
    if (chunk !== null) chunk.values[this.#at] = value;
    else if (this.#index === this.#chunks.length) this.#append(time, key, value);
    else this.#insert(time, key, value);
    return former;
  }

  /** Returns false if there was no such entry. */
  delete(time: number, key: string): boolean {
    const chunk = this.#seek(time, key);
    if (chunk === null) return false;
    const { times, keys, values } = chunk;
    times.splice(this.#at, 1);
    keys.splice(this.#at, 1);
    values.splice(this.#at, 1);
    if (times.length > 0) this.#ends[this.#index] = times[times.length - 1] as number;
    else for (const list of [this.#chunks, this.#ends]) list.splice(this.#index, 1);
    this.#moves += 1;
    return true;
  }

  /** Visits the entries with accept times above `after`, up to `upTo`, in order. `visit` must not change the map. */
  visit(after: number, upTo: number, visit: (time: number, key: string, value: V) => void): void {
    this.#seek(after, null);
    for (let index = this.#index, at = this.#at; index < this.#chunks.length; index++, at = 0) {
      const { times, keys, values } = this.#chunks[index] as Chunk<V>;
      for (; at < times.length; at++) {
        if ((times[at] as number) > upTo) return;
        visit(times[at] as number, keys[at] as string, values[at] as V);
      }
    }
  }

  /** Iterates in ascending order from the first entry after `after`. Stays valid while entries are added and removed. */
  cursor(after: RunPosition): SortedCursor<RunPosition, V> {
    const chunks = this.#chunks;
    let passed = after;
    let next: RunPosition | undefined;
    let moves = -1;
    let index = 0;
    let at = 0;
    const load = (): void => {
      if (at === chunks[index]?.times.length) {
        index += 1;
        at = 0;
      }
      const chunk = chunks[index];
      next = chunk && { acceptTime: chunk.times[at] as number, key: chunk.keys[at] as string };
    };
    const key = (): RunPosition | undefined => {
      // At the end, entries may have been appended.
      if (next !== undefined && moves === this.#moves) return next;
      const isThere = this.#seek(passed.acceptTime, passed.key) !== null;
      moves = this.#moves;
      index = this.#index;
      at = isThere ? this.#at + 1 : this.#at;
      load();
      return next;
    };
    const take = (): V | undefined => {
      const position = key();
      if (position === undefined) return undefined;
      const value = chunks[index]?.values[at++];
      passed = position;
      load();
      return value;
    };
    return { key, take };
  }

  /** Moves to the first entry at or after a position, or past the last chunk. Returns its chunk if it has that position. */
  #seek(time: number, key: string | null): Chunk<V> | null {
    const first = countBelow(this.#ends, time);
    this.#index = first < this.#ends.length && this.#ends[first] === time ? this.#chunksBefore(time, key) : first;
    if (this.#index === this.#chunks.length) return null;

    const chunk = this.#chunks[this.#index] as Chunk<V>;
    const { times, keys } = chunk;
    let at = countBelow(times, time);
    while (times[at] === time && precedes(keys[at] as string, key)) at += 1;
    this.#at = at;
    return times[at] === time && keys[at] === key ? chunk : null;
  }

  /** The number of chunks that end before a position. Values that expire at the same time may fill many. */
  #chunksBefore(time: number, key: string | null): number {
    return countBefore(this.#ends.length, (index) => {
      const end = this.#ends[index] as number;
      return end < time || (end === time && precedes(this.#chunks[index]?.keys.at(-1) as string, key));
    });
  }

  #append(time: number, key: string, value: V): void {
    const last = this.#chunks.at(-1);
    if (last === undefined || last.times.length >= this.#chunkLengthMax) {
      this.#chunks.push({ times: [time], keys: [key], values: [value] });
    } else {
      last.times.push(time);
      last.keys.push(key);
      last.values.push(value);
    }
    this.#ends[this.#chunks.length - 1] = time;
  }

  /** Adds an entry before the one that `#seek` has found. */
  #insert(time: number, key: string, value: V): void {
    const { times, keys, values } = this.#chunks[this.#index] as Chunk<V>;
    times.splice(this.#at, 0, time);
    keys.splice(this.#at, 0, key);
    values.splice(this.#at, 0, value);
    this.#moves += 1;
    if (times.length <= this.#chunkLengthMax) return;

    const half = times.length >>> 1;
    const rest = { times: times.splice(half), keys: keys.splice(half), values: values.splice(half) };
    this.#chunks.splice(this.#index + 1, 0, rest);
    this.#ends.splice(this.#index, 0, times[half - 1] as number);
  }
}

function precedes(key: string, other: string | null): boolean {
  return other === null || (key !== other && compareKeys(key, other) < 0);
}

/** The number of ascending times that are below `time`. */
function countBelow(times: readonly number[], time: number): number {
  let high = times.length;
  // Most searches precede an append.
  if (high === 0 || (times[high - 1] as number) < time) return high;
  let low = 0;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((times[middle] as number) < time) low = middle + 1;
    else high = middle;
  }
  return low;
}

import { countBefore } from '../../base/maps.js';
import type { StorageLimits } from '../../disk/limits.js';
import { countEarlier, type History } from '../core/model/history.js';
import { type AcceptStamp, hasSameStamp, type Write } from '../core/model/write.js';
import type { KeyEntry } from '../core/ports/storage.js';
import type { Page, PageStore } from './page-store.js';
import { type Entry, memoryOf, type TableEntry } from './record-format.js';

/** The share of `longWritesMin` that stays in the entry when pages are cut, because the next write reads the last few. */
const TAIL_SHARE = 1 / 8;

/** The ID of a page, or writes that are in none. No part is empty. */
type Part<Op> = number | Write<Op>[];

/** Collects the changes to the pages of a key, for the checkpoint that stores its entry. */
export interface PageChanges<Op> {
  pageAdded(key: string, id: number, writes: readonly Write<Op>[]): void;
  /** The writes of the page have moved into the entry. */
  pageOpened(key: string, id: number, page: Page<Op>): void;
}

/** The entry of a key in memory. */
export type HeldEntry<Op> = Entry<Op> | PagedEntry<Op>;

/**
 * The entry of a key with a long history. Its older writes are in pages, which are separate records of the table. So
 * reading, appending or compacting a few writes decodes and rewrites only those near them.
 */
export class PagedEntry<Op> implements KeyEntry<Op>, History<Op> {
  base: Write<Op> | null;
  readonly #key: string;
  readonly #store: PageStore<Op>;
  readonly #parts: Part<Op>[];
  /** For each part, the position after its last write, and the accept time of its first. */
  readonly #ends: number[];
  readonly #times: number[];

  /** Copies the arrays of the entry. */
  constructor(key: string, store: PageStore<Op>, { base, history, pages }: TableEntry<Op>) {
    this.base = base;
    this.#key = key;
    this.#store = store;
    this.#parts = pages?.ids.slice() ?? [];
    this.#ends = pages?.ends.slice() ?? [];
    this.#times = pages?.times.slice() ?? [];
    this.#push(history.slice());
  }

  get length(): number {
    return this.#ends.at(-1) ?? 0;
  }

  get view(): History<Op> {
    return this;
  }

  /** All writes. This reads every page, unless the array is still cached. */
  get history(): readonly Write<Op>[] {
    const cached = this.#store.wholes.get(this.#key);
    if (cached !== undefined) return cached;
    const whole: Write<Op>[] = [];
    let bytes = 0;
    for (let index = 0; index < this.#parts.length; index++) {
      const page = this.#read(index, false);
      for (const write of page.writes) whole.push(write);
      bytes += page.bytes;
    }
    this.#store.wholes.set(this.#key, whole, memoryOf(whole, bytes));
    return whole;
  }

  /** The entry as the table stores it. It must not have changed since it was decoded or sealed. */
  get sealed(): TableEntry<Op> {
    const last = this.#parts.at(-1);
    const history = typeof last === 'object' ? last : [];
    const count = this.#parts.length - Number(history === last);
    if (count === 0) return { base: this.base, history };
    const ids = this.#parts.slice(0, count) as number[];
    const pages = { ids, ends: this.#ends.slice(0, count), times: this.#times.slice(0, count) };
    return { base: this.base, history, pages };
  }

  at(position: number): Write<Op> | undefined {
    const { length } = this;
    const at = position < 0 ? position + length : position;
    if (at < 0 || at >= length) return undefined;
    const index = this.#indexOf(at);
    return this.#writesOf(index)[at - this.#startOf(index)];
  }

  slice(from = 0, to = this.length): Write<Op>[] {
    const writes: Write<Op>[] = [];
    const end = Math.min(to, this.length);
    for (let at = from, index = this.#indexOf(from); at < end; index++) {
      const start = this.#startOf(index);
      // A long slice must not evict the pages that are in use.
      const part = this.#read(index, at === from || (this.#ends[index] as number) >= end).writes;
      for (; at < end && at - start < part.length; at++) writes.push(part[at - start] as Write<Op>);
    }
    return writes;
  }

  countEarlier(acceptTime: number): number {
    const index = this.#lastBefore(acceptTime);
    return index < 0 ? 0 : this.#startOf(index) + countEarlier(this.#writesOf(index), acceptTime);
  }

  /** The write with this stamp; null if there is none. */
  find(stamp: AcceptStamp): Write<Op> | null {
    const { length } = this.#parts;
    const first = Math.max(0, this.#lastBefore(stamp.acceptTime + 1));
    // The first part has it, unless writes with one accept time span several, or the history has another order.
    for (let step = 0; step < length; step++) {
      const part = this.#parts[(first + length - step) % length] as Part<Op>;
      const write = typeof part === 'number' ? this.#store.find(this.#key, part, stamp) : findIn(part, stamp);
      if (write !== null) return write;
    }
    return null;
  }

  /** Replaces `count` writes from `position` on by `added`, and returns them. */
  splice(position: number, count: number, added: readonly Write<Op>[], changes: PageChanges<Op>): Write<Op>[] {
    const whole = this.#store.wholes.peek(this.#key);
    if (whole !== undefined) spliceAll(whole, position, count, added);
    if (position >= this.length && typeof this.#parts.at(-1) !== 'object') {
      this.#push(added.slice());
      return [];
    }
    const index = this.#indexOf(position);
    const writes = this.#open(index, count > 1 ? this.#indexOf(position + count - 1) : index, changes);
    const removed = spliceAll(writes, position - this.#startOf(index), count, added);
    const ends = this.#ends;
    for (let at = index; at < ends.length; at++) ends[at] = (ends[at] as number) + added.length - removed.length;
    if (writes[0] === undefined) for (const list of [this.#parts, ends, this.#times]) list.splice(index, 1);
    else this.#times[index] = writes[0].acceptTime;
    return removed;
  }

  /** Moves the writes that are in no page into new ones, except for a short tail. */
  seal({ longWritesMin, pageWritesMax }: StorageLimits, changes: PageChanges<Op>): void {
    // An array from an earlier time with pages lacks the changes that the key had while it had none.
    this.#store.wholes.delete(this.#key);
    const parts = this.#parts.splice(0);
    const ends = this.#ends.splice(0);
    const times = this.#times.splice(0);
    const open: Write<Op>[] = [];
    const cut = (count: number): void => {
      const length = Math.ceil(count / Math.ceil(count / pageWritesMax));
      for (let from = 0; from < count; from += length) {
        const writes = open.slice(from, Math.min(from + length, count));
        const id = this.#store.add(writes);
        changes.pageAdded(this.#key, id, writes);
        this.#push(writes, id);
      }
      open.splice(0, count);
    };
    for (const [index, part] of parts.entries()) {
      if (typeof part !== 'number') {
        for (const write of part) open.push(write);
        continue;
      }
      if (open.length > 0) cut(open.length);
      this.#parts.push(part);
      this.#ends.push(ends[index] as number);
      this.#times.push(times[index] as number);
    }
    if (open.length >= longWritesMin) cut(open.length - Math.ceil(longWritesMin * TAIL_SHARE));
    this.#push(open);
  }

  #push(writes: Write<Op>[], part: Part<Op> = writes): void {
    if (writes[0] === undefined) return;
    this.#parts.push(part);
    this.#ends.push(this.length + writes.length);
    this.#times.push(writes[0].acceptTime);
  }

  /** Joins the parts from `first` to `last` into one that can be changed. */
  #open(first: number, last: number, changes: PageChanges<Op>): Write<Op>[] {
    const only = this.#parts[first];
    if (first === last && typeof only === 'object') return only;
    // All pages are read first, so that a failed read changes nothing.
    const pages = Array.from({ length: last - first + 1 }, (_, i) => this.#read(first + i, false));
    const writes: Write<Op>[] = [];
    for (const [i, part] of this.#parts.splice(first, pages.length, writes).entries()) {
      const page = pages[i] as Page<Op>;
      for (const write of page.writes) writes.push(write);
      if (typeof part !== 'number') continue;
      changes.pageOpened(this.#key, part, page);
      this.#store.forget(part);
    }
    this.#ends.splice(first, last - first);
    this.#times.splice(first + 1, last - first);
    return writes;
  }

  /** The index of the part that has this position; that of the last part for a position beyond it. */
  #indexOf(position: number): number {
    const last = this.#parts.length - 1;
    if (position >= this.#startOf(last)) return last;
    let low = 0;
    for (let high = last; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#ends[middle] as number) <= position) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The index of the last part that begins before this accept time; -1 if there is none. */
  #lastBefore(acceptTime: number): number {
    return countBefore(this.#times.length, (at) => (this.#times[at] as number) < acceptTime) - 1;
  }

  #startOf(index: number): number {
    return index <= 0 ? 0 : (this.#ends[index - 1] as number);
  }

  #writesOf(index: number): readonly Write<Op>[] {
    const part = this.#parts[index];
    return typeof part === 'object' ? part : this.#read(index, true).writes;
  }

  #read(index: number, isKept: boolean): Page<Op> {
    const part = this.#parts[index] as Part<Op>;
    if (typeof part !== 'number') return { writes: part, bytes: 0 };
    return this.#store.read(this.#key, part, (this.#ends[index] as number) - this.#startOf(index), isKept);
  }
}

/** The write with this stamp; null if there is none. */
export function findIn<Op>(writes: readonly Write<Op>[], stamp: AcceptStamp): Write<Op> | null {
  // Binary search finds the write if the history is ordered by accept time.
  for (let at = countEarlier(writes, stamp.acceptTime); writes[at]?.acceptTime === stamp.acceptTime; at++) {
    if (writes[at]?.origin === stamp.origin) return writes[at] as Write<Op>;
  }
  return writes.find((write) => hasSameStamp(write, stamp)) ?? null;
}

/** Like `Array.splice`, for more items than a call takes as arguments. */
export function spliceAll<T>(items: T[], position: number, count: number, added: readonly T[]): T[] {
  if (added.length === 0) return items.splice(position, count);
  if (added.length === 1 && count === 1 && position < items.length) {
    const removed = [items[position] as T];
    items[position] = added[0] as T;
    return removed;
  }
  if (added.length === 1 && position === items.length) {
    items.push(added[0] as T);
    return [];
  }
  if (added.length === 1) return items.splice(position, count, added[0] as T);
  const rest = items.splice(position);
  for (const item of added) items.push(item);
  for (let at = count; at < rest.length; at++) items.push(rest[at] as T);
  return rest.slice(0, count);
}

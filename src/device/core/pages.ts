import { compareKeys } from '../../base/ids.js';
import type { Change, Entry } from '../protocol/messages.js';
import { digestOf, lengthOf, withDigest } from '../protocol/values.js';

/** A page is divided when it has twice as many keys or characters. */
const PAGE_KEYS = 256;
const PAGE_LENGTH = 128 * 1024;
/** The total length of the pages that stay in memory between reads. */
const CACHE_LENGTH_MAX = 32 * 1024 * 1024;

/** A page holds the keys from `from` on, and before those of the next. `digest` leaves out the entries that expire. */
export type PageName = readonly [from: string, id: string, digest: number];

/** Keys from `from` on and before `before`; null where there is no bound. */
export interface Range {
  readonly from: string;
  readonly before: string | null;
}

/** Thrown by a read that needs pages from the storage. The caller loads them, and repeats the read. */
export class PagesMissing {
  readonly ids: readonly string[];

  constructor(ids: readonly string[]) {
    this.ids = ids;
  }
}

/** Like `items.map(read)`, but throws for the missing pages of all items at once. */
export function gathered<T, R>(items: readonly T[], read: (item: T) => R): R[] {
  const missing = new Set<string>();
  const results = items.map((item) => {
    try {
      return read(item);
    } catch (thrown) {
      if (!(thrown instanceof PagesMissing)) throw thrown;
      for (const id of thrown.ids) missing.add(id);
      return undefined as R;
    }
  });
  if (missing.size > 0) throw new PagesMissing([...missing]);
  return results;
}

export function isIn({ from, before }: Range, key: string): boolean {
  return compareKeys(key, from) >= 0 && (before === null || compareKeys(key, before) < 0);
}

export function isEntry(change: Change | undefined): change is Entry {
  return change !== undefined && change.length > 1;
}

export function sizeOf(change: Change): number {
  return 32 + change[0].length + lengthOf(change[1]);
}

/** The last position whose key is at or before `key`; -1 if there is none. */
export function positionOf(sorted: readonly (readonly [string, ...unknown[]])[], key: string): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (compareKeys((sorted[middle] as readonly [string])[0], key) <= 0) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

export function byKey(a: readonly [string, ...unknown[]], b: readonly [string, ...unknown[]]): number {
  return compareKeys(a[0], b[0]);
}

/** Applies changes to entries. Both are sorted. */
export function merged(entries: readonly Entry[], changes: readonly Change[]): Entry[] {
  const all: Entry[] = [];
  let at = 0;
  for (const change of changes) {
    for (let entry = entries[at]; entry !== undefined && byKey(entry, change) <= 0; entry = entries[++at]) {
      if (entry[0] !== change[0]) all.push(entry);
    }
    if (isEntry(change)) all.push(change);
  }
  return at === entries.length ? all : all.concat(entries.slice(at));
}

export function lastingDigest(change: Change | undefined): number {
  return isEntry(change) && change[3] === undefined ? digestOf(change) : 0;
}

/** A server's state: sorted pages that are read on demand, and the changes since they were written. */
export class Pages {
  names: readonly PageName[] = [];
  overlay = new Map<string, Change>();
  /** Least recently loaded first. */
  readonly #cache = new Map<string, { readonly entries: readonly Entry[]; readonly length: number }>();
  #cached = 0;

  /** Replaces all pages and changes. */
  reset(names: readonly PageName[]): void {
    this.names = names;
    this.overlay = new Map();
    const ids = new Set(names.map(([, id]) => id));
    for (const id of this.#cache.keys()) if (!ids.has(id)) this.#evict(id);
  }

  cache(id: string, entries: readonly Entry[], length: number): void {
    this.#evict(id);
    this.#cache.set(id, { entries, length });
    this.#cached += length;
  }

  /** Frees memory. No read may be waiting for pages. */
  trim(): void {
    for (const id of this.#cache.keys()) {
      if (this.#cached <= CACHE_LENGTH_MAX) return;
      this.#evict(id);
    }
  }

  /** Throws at once for all missing pages that `get` needs for these keys. */
  need(keys: Iterable<string>): void {
    this.#needAll([...keys].filter((key) => !this.overlay.has(key)));
  }

  /** The entries of the pages with these IDs, without the overlay. */
  entriesOf(ids: readonly string[]): (readonly Entry[])[] {
    return gathered(ids, (id) => this.#entriesOf(id));
  }

  get(key: string): Entry | undefined {
    const change = this.overlay.get(key) ?? this.#inPage(key);
    return isEntry(change) ? change : undefined;
  }

  /** The entries of a range in ascending order: all, or at least `count` from the start, or from the end if negative. */
  range(range: Range, count = Number.POSITIVE_INFINITY): { readonly entries: Entry[]; readonly covered: Range } {
    const { names } = this;
    let first = Math.max(positionOf(names, range.from), 0);
    let last = range.before === null ? names.length - 1 : positionOf(names, range.before);
    const covered = { ...range };
    // The first page may have no key of the range.
    const pages = 1 + Math.ceil(Math.abs(count) / PAGE_KEYS);
    if (last - first >= pages && count > 0) {
      last = first + pages - 1;
      covered.before = (names[last + 1] as PageName)[0];
    } else if (last - first >= pages) {
      first = last - pages + 1;
      covered.from = (names[first] as PageName)[0];
    }
    const positions = Array.from({ length: Math.max(last - first + 1, 0) }, (_, i) => first + i);
    this.#need(positions);
    const stored = positions.flatMap((at) =>
      at === first || at === last ? this.#page(at).filter(([key]) => isIn(covered, key)) : this.#page(at),
    );
    const changes = [...this.overlay.values()].filter(([key]) => isIn(covered, key));
    return { entries: merged(stored, changes.sort(byKey)), covered };
  }

  /** The digest of the entries that never expire, without those of the keys in `except`. */
  digestWithout(except: ReadonlyMap<string, unknown>): number {
    const keys = new Set([...this.overlay.keys(), ...except.keys()]);
    this.#needAll(keys);
    let sum = this.names.reduce((all, [, , digest]) => withDigest(all, digest), 0);
    for (const key of keys) {
      sum = withDigest(sum, -lastingDigest(this.#inPage(key)));
      if (!except.has(key)) sum = withDigest(sum, lastingDigest(this.overlay.get(key)));
    }
    return sum;
  }

  /** Builds the pages that result from the overlay and further changes. Entries that expired by `now` are dropped. */
  rewritten(
    changes: ReadonlyMap<string, Change>,
    now: number,
    newId: () => string,
  ): { readonly names: PageName[]; readonly added: ReadonlyMap<string, readonly Entry[]> } {
    const all = this.overlay.size === 0 ? changes : new Map([...this.overlay, ...changes]);
    this.#needAll(all.keys());
    const sorted = [...all.values()].sort(byKey);
    const names: PageName[] = [];
    const added = new Map<string, readonly Entry[]>();
    let next = 0;
    for (let at = 0; at < Math.max(this.names.length, 1); at++) {
      const name = this.names[at];
      const end = this.names[at + 1];
      const start = next;
      while (next < sorted.length && (end === undefined || byKey(sorted[next] as Change, end) < 0)) next++;
      if (name !== undefined && start === next) {
        names.push(name);
        continue;
      }
      const entries = merged(this.#page(at), sorted.slice(start, next)).filter((it) => (it[3] ?? now + 1) > now);
      for (const [i, page] of divided(entries).entries()) {
        const id = newId();
        added.set(id, page);
        const from = i === 0 ? (name?.[0] ?? '') : (page[0] as Entry)[0];
        names.push([from, id, page.reduce((sum, entry) => withDigest(sum, lastingDigest(entry)), 0)]);
      }
    }
    if (names[0] !== undefined) names[0] = ['', names[0][1], names[0][2]];
    return { names, added };
  }

  #inPage(key: string): Entry | undefined {
    const page = this.#page(positionOf(this.names, key));
    const entry = page[positionOf(page, key)];
    return entry?.[0] === key ? entry : undefined;
  }

  #page(position: number): readonly Entry[] {
    const id = this.names[position]?.[1];
    return id === undefined ? [] : this.#entriesOf(id);
  }

  #entriesOf(id: string): readonly Entry[] {
    const page = this.#cache.get(id);
    if (page === undefined) throw new PagesMissing([id]);
    return page.entries;
  }

  #needAll(keys: Iterable<string>): void {
    const positions = new Set<number>();
    if (this.names.length > 0) for (const key of keys) positions.add(positionOf(this.names, key));
    this.#need(positions);
  }

  #need(positions: Iterable<number>): void {
    const ids = [...positions].map((at) => (this.names[at] as PageName)[1]).filter((id) => !this.#cache.has(id));
    if (ids.length > 0) throw new PagesMissing(ids);
  }

  #evict(id: string): void {
    this.#cached -= this.#cache.get(id)?.length ?? 0;
    this.#cache.delete(id);
  }
}

function divided(entries: readonly Entry[]): readonly (readonly Entry[])[] {
  const length = entries.reduce((sum, entry) => sum + sizeOf(entry), 0);
  if (entries.length < 2 * PAGE_KEYS && length < 2 * PAGE_LENGTH) return entries.length === 0 ? [] : [entries];
  const pages: Entry[][] = [];
  let room = 0;
  for (const entry of entries) {
    if (room <= 0 || pages.at(-1)?.length === PAGE_KEYS) {
      pages.push([]);
      room = PAGE_LENGTH;
    }
    pages.at(-1)?.push(entry);
    room -= sizeOf(entry);
  }
  return pages;
}

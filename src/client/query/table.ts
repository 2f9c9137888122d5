import { sameBytes } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import { countBefore } from '../../base/maps.js';
import { keyOf, listingOf, type Runs, resorted } from './order.js';
import { type Extent, NO_VALUE, type State, type Stored } from './source.js';

/** The most keys that one index or query holds in memory. */
const KEYS_MAX = 1_000_000;
/** The most keys that one step loads, so that other work continues while an index is built. */
const STEP_KEYS = 8_192;
/** The most changed listings that a table remembers. */
const TOUCHED_MAX = 1_024;

/** Its `value` is a copy of its own, and the same object until the bytes change. */
interface Item extends Stored {
  /** A change that leaves the bytes as they were makes no new item. */
  changedAt: Stored['changedAt'];
  /** Its positions in the table's order; none if it is left out. */
  readonly listings: readonly string[];
}

/** The order of a table. */
export interface Ordering {
  /** Returns the distinct listings of an entry. It throws a `BaristaError` for an invalid one. */
  list(key: string, value: Uint8Array): readonly string[];
  /** True if an entry may have several listings. */
  readonly isMulti: boolean;
  /** The name of an index that may be stored, and a text that changes with its declaration. */
  readonly stored?: readonly [name: string, declaration: string] | undefined;
}

/** The ordering of a table that is only counted. It keeps neither values nor listings. */
export const UNORDERED: Ordering = { list: () => NO_LISTINGS, isMulti: false };

const NO_LISTINGS: readonly string[] = [];

const ascending = (a: string, b: string): number => (a < b ? -1 : a === b ? 0 : 1);
const byExpiry = (a: Item, b: Item): number => Number(a.expiresAt) - Number(b.expiresAt) || compareKeys(a.key, b.key);

/** A sorted copy of a key range in memory: an index, or the result of a query by key. It rereads only changed keys. */
export class Table {
  readonly extent: Extent;
  ordering: Ordering;
  /** The errors of the entries that could not be ranked. */
  readonly invalid = new Map<string, BaristaError>();
  /** Grows with each change. */
  version = 0;
  error: BaristaError | null = null;
  /** True if the table has been complete since it was last cleared. */
  wasLoaded = false;
  /** The listings, whose keys are without the extent's prefix. */
  #sorted: string[] = [];
  /** The items with a time to live, the next to expire first. */
  #expiring: Item[] = [];
  readonly #items = new Map<string, Item>();
  /** The keys that a counted table has loaded and that never expire, in order. They need no item. */
  #counted: string[] = [];
  readonly #changed = new Set<string>();
  /** The key at which loading continues; null when the table is complete. */
  #next: string | null;
  /** The version at which each listing last changed. It has all changes after the version `#touchedFrom`. */
  readonly #touched = new Map<string, number>();
  #touchedFrom = 0;
  /** The keys from before a reload that it has not met yet. */
  #unseen = new Set<string>();

  constructor(extent: Extent, ordering?: Ordering) {
    this.extent = extent;
    this.ordering = ordering ?? { list: (key) => [listingOf('', key.slice(extent.prefix.length))], isMulti: false };
    this.#next = extent.from;
  }

  get isLoading(): boolean {
    return this.#next !== null;
  }

  /** True if the next read continues the loading. */
  get hasStep(): boolean {
    return this.#next !== null;
  }

  get runs(): Runs {
    return [this.#sorted];
  }

  /** The number of keys. */
  get size(): number {
    return this.#items.size + this.#counted.length;
  }

  get #isCounted(): boolean {
    return this.ordering === UNORDERED;
  }

  /** When the next entry expires; infinity if none does. */
  get expiresAt(): number {
    return this.#expiring[0]?.expiresAt ?? Number.POSITIVE_INFINITY;
  }

  /** Returns the entries of listings. An unchanged value is the same object as in the `earlier` result. */
  entries(listings: readonly string[], _state: State, _earlier: readonly Stored[]): Stored[] {
    return listings.map((listing) => this.item(this.extent.prefix + keyOf(listing)) as Stored);
  }

  /** The listings whose entries have changed since a version; null if any may have. */
  touchedSince(version: number): ReadonlySet<string> | null {
    if (version < this.#touchedFrom) return null;
    return new Set([...this.#touched].filter(([, at]) => at > version).map(([listing]) => listing));
  }

  #forgetTouched(): void {
    this.#touched.clear();
    this.#touchedFrom = this.version + 1;
  }

  protected item(key: string): Stored | undefined {
    return this.#items.get(key);
  }

  /** Notes changed keys; null for all. */
  changed(keys: Iterable<string> | null): void {
    if (keys === null) return this.reload();
    const { from, before, limit } = this.extent;
    for (const key of keys) {
      if (compareKeys(key, from) < 0 || (before !== null && compareKeys(key, before) >= 0)) continue;
      // A key from beyond the limit may have to move up.
      if (limit < Number.POSITIVE_INFINITY) return this.reload();
      if (this.error === null) this.#changed.add(key);
    }
  }

  reload(): void {
    this.#forgetTouched();
    this.error = null;
    this.#next = this.extent.from;
    this.#unseen = new Set(this.#items.keys());
    // No result is read until the table has loaded, so these keys can be counted again.
    if (this.#counted.splice(0).length > 0) this.version += 1;
  }

  /** Frees the items. With an error, the table stays empty until `reload`. */
  clear(error: BaristaError | null, ordering = this.ordering): void {
    for (const all of [this.#items, this.#changed, this.invalid, this.#unseen]) all.clear();
    [this.#sorted, this.#expiring, this.wasLoaded, this.error, this.ordering] = [[], [], false, error, ordering];
    this.#counted = [];
    this.#next = error === null ? this.extent.from : null;
    this.#forgetTouched();
    this.version += 1;
  }

  /** Reads the changes and the next step of loading, without effects. Returns the function that applies them. */
  read(state: State): () => void {
    const { prefix, key: only, before, reverse, limit } = this.extent;
    const isLimited = limit < Number.POSITIVE_INFINITY;
    const keys = new Set(this.#changed);
    for (const { key, expiresAt } of this.#expiring) {
      if (Number(expiresAt) > state.now) break;
      keys.add(key);
    }
    const from = isLimited && keys.size > 0 ? this.extent.from : this.#next;
    if (from === null && keys.size === 0) return () => undefined;
    try {
      const count = isLimited ? limit : STEP_KEYS;
      let step: readonly Stored[] = [];
      if (only !== undefined) step = state.getMany([only]);
      else if (from !== null) step = state.scan(prefix, { from, before }, isLimited && reverse, count, this.#isCounted);
      const found = isLimited ? [] : state.getMany([...keys]);
      return () => {
        const gone = isLimited ? new Set(this.#items.keys()) : keys;
        const present = this.#isCounted && !isLimited ? this.#count(keys, found, step) : found.concat(step);
        for (const unmet of [gone, this.#unseen]) if (unmet.size > 0) for (const { key } of present) unmet.delete(key);
        this.#next = isLimited || step.length < count ? null : `${step.at(-1)?.key}\0`;
        if (this.#next === null) {
          for (const key of this.#unseen) gone.add(key);
          this.#unseen.clear();
          this.wasLoaded = true;
        }
        this.#changed.clear();
        this.#apply(gone, present);
      };
    } catch (thrown) {
      if (thrown instanceof BaristaError) return () => this.clear(thrown);
      throw thrown;
    }
  }

  /** Updates `#counted`, and returns the entries that need an item. `found` has the changed keys that are present. */
  #count(changed: ReadonlySet<string>, found: readonly Stored[], step: readonly Stored[]): Stored[] {
    const counted = this.#counted;
    const isListed = (key: string): boolean =>
      counted[countBefore(counted.length, (at) => compareKeys(counted[at] as string, key) < 0)] === key;
    const removed = new Set([...changed].filter(isListed));
    const others = found.filter(({ key, expiresAt }) => expiresAt !== null || !removed.delete(key));
    this.#counted = resorted(counted, compareKeys, [...removed], []);

    const { length } = this.#counted;
    const areNew = this.#items.size + changed.size === 0;
    for (const stored of step) {
      const { key, expiresAt } = stored;
      if (expiresAt === null && (areNew || !(this.#items.has(key) || changed.has(key)))) this.#counted.push(key);
      else others.push(stored);
    }
    if (removed.size > 0 || this.#counted.length > length) this.version += 1;
    return others;
  }

  #apply(gone: Iterable<string>, present: readonly Stored[]): void {
    const [removed, added]: [Item[], Item[]] = [[], []];
    for (const key of gone) {
      const old = this.#items.get(key);
      if (old !== undefined) removed.push(old);
      this.#items.delete(key);
      this.invalid.delete(key);
    }
    const isCounted = this.#isCounted;
    for (const stored of present) {
      const { key, expiresAt, changedAt } = stored;
      const isPending = stored.isPending && !isCounted;
      const old = this.#items.get(key);
      const kept = isCounted || sameBytes(old?.value, stored.value) ? old : undefined;
      if (kept !== undefined) kept.changedAt = changedAt;
      if (kept?.isPending === isPending && kept.expiresAt === expiresAt) continue;
      if (old !== undefined) removed.push(old);
      if (old !== kept) this.invalid.delete(key);
      const value = kept?.value ?? (isCounted ? NO_VALUE : new Uint8Array(stored.value));
      const item = { key, value, isPending, expiresAt, changedAt, listings: kept?.listings ?? this.#list(stored) };
      this.#items.set(key, item);
      added.push(item);
    }
    const listingsOf = (items: readonly Item[]): string[] => items.flatMap(({ listings }) => listings);
    const expires = ({ expiresAt }: Item): boolean => expiresAt !== null;
    if (!isCounted) this.#sorted = resorted(this.#sorted, ascending, listingsOf(removed), listingsOf(added));
    this.#expiring = resorted(this.#expiring, byExpiry, removed.filter(expires), added.filter(expires));
    if (this.#touched.size + removed.length + added.length > TOUCHED_MAX) this.#forgetTouched();
    else for (const listing of listingsOf([...removed, ...added])) this.#touched.set(listing, this.version + 1);
    if (removed.length + added.length > 0) this.version += 1;
    if (this.size <= KEYS_MAX) return;
    const advice = 'Use a narrower prefix, or a scan.';
    this.clear(new BaristaError('ERR_OVERLOADED', `an index or query holds at most ${KEYS_MAX} keys`, { advice }));
  }

  #list({ key, value }: Stored): readonly string[] {
    try {
      return this.ordering.list(key, value);
    } catch (error) {
      this.invalid.set(key, error as BaristaError);
      return [];
    }
  }
}

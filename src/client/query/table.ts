import { sameBytes } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import { resorted, sortable } from './order.js';
import type { Range, State, Stored } from './source.js';

/** The most keys that one index or query holds in memory. */
const KEYS_MAX = 1_000_000;
/** The most keys that one step loads, so that other work continues while an index is built. */
const STEP_KEYS = 8_192;

/** Its `value` is a copy of its own, and the same object until the bytes change. */
export interface Item extends Stored {
  /** Its position in the table's order; empty if it is left out. */
  readonly rank: string;
}

/** The keys of a table. With `key` it is only that one. With a finite limit they are the first or last of the range. */
export interface Extent extends Range {
  readonly prefix: string;
  readonly key?: string;
  readonly reverse: boolean;
  readonly limit: number;
}

/** Returns the rank of an entry, or the empty string to leave it out. It throws a `BaristaError` for an invalid one. */
export type Ranking = (stored: Stored) => string;

const byRank = (a: Item, b: Item): number => (a.rank < b.rank ? -1 : a.rank === b.rank ? 0 : 1);
const byExpiry = (a: Item, b: Item): number => Number(a.expiresAt) - Number(b.expiresAt) || compareKeys(a.key, b.key);

/** A sorted copy of a key range in memory: an index, or the result of a query by key. It rereads only changed keys. */
export class Table {
  readonly extent: Extent;
  sorted: Item[] = [];
  /** The items with a time to live, the next to expire first. */
  expiring: Item[] = [];
  /** The errors of the entries that could not be ranked. */
  readonly invalid = new Map<string, BaristaError>();
  /** Grows with each change. */
  version = 0;
  error: BaristaError | null = null;
  /** True if the table has been complete since it was last cleared. */
  wasLoaded = false;
  #ranking: Ranking;
  readonly #items = new Map<string, Item>();
  readonly #changed = new Set<string>();
  /** The key at which loading continues; null when the table is complete. */
  #next: string | null = null;
  /** The keys from before a reload that it has not met yet. */
  #unseen = new Set<string>();

  constructor(extent: Extent, ranking: Ranking = ({ key }) => sortable(key)) {
    this.extent = extent;
    this.#ranking = ranking;
    this.reload();
  }

  get isLoading(): boolean {
    return this.#next !== null;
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
    this.error = null;
    this.#next = this.extent.from;
    this.#unseen = new Set(this.#items.keys());
  }

  /** Frees the items. With an error, the table stays empty until `reload`. */
  clear(error: BaristaError | null, ranking = this.#ranking): void {
    for (const all of [this.#items, this.#changed, this.invalid, this.#unseen]) all.clear();
    [this.sorted, this.expiring, this.wasLoaded, this.error, this.#ranking] = [[], [], false, error, ranking];
    this.#next = error === null ? this.extent.from : null;
    this.version += 1;
  }

  /** Reads the changes and the next step of loading, without effects. Returns the function that applies them. */
  read(state: State): () => void {
    const { prefix, key: only, before, reverse, limit } = this.extent;
    const isLimited = limit < Number.POSITIVE_INFINITY;
    const keys = new Set(this.#changed);
    for (const { key, expiresAt } of this.expiring) {
      if (Number(expiresAt) > state.now) break;
      keys.add(key);
    }
    const from = isLimited && keys.size > 0 ? this.extent.from : this.#next;
    if (from === null && keys.size === 0) return () => undefined;
    try {
      const count = isLimited ? limit : STEP_KEYS;
      let step: readonly Stored[] = [];
      if (only !== undefined) step = state.getMany([only]);
      else if (from !== null) step = state.scan(prefix, { from, before }, isLimited && reverse, count);
      const found = isLimited ? [] : state.getMany([...keys]);
      return () => {
        const next = new Map<string, Stored | undefined>();
        for (const key of isLimited ? this.#items.keys() : keys) next.set(key, undefined);
        for (const stored of [...found, ...step]) next.set(stored.key, stored);
        for (const key of next.keys()) this.#unseen.delete(key);
        this.#next = isLimited || step.length < count ? null : `${step.at(-1)?.key}\0`;
        if (this.#next === null) {
          for (const key of this.#unseen) next.set(key, undefined);
          this.#unseen.clear();
          this.wasLoaded = true;
        }
        this.#changed.clear();
        this.#apply(next);
      };
    } catch (thrown) {
      if (thrown instanceof BaristaError) return () => this.clear(thrown);
      throw thrown;
    }
  }

  #apply(next: ReadonlyMap<string, Stored | undefined>): void {
    const [removed, added]: [Item[], Item[]] = [[], []];
    for (const [key, stored] of next) {
      const old = this.#items.get(key);
      const kept = sameBytes(old?.value, stored?.value) ? old : undefined;
      if (kept && kept.isPending === stored?.isPending && kept.expiresAt === stored.expiresAt) continue;
      if (old !== undefined) removed.push(old);
      if (kept === undefined) this.invalid.delete(key);
      if (stored === undefined) this.#items.delete(key);
      else {
        const { isPending, expiresAt } = stored;
        const item = {
          key,
          value: kept?.value ?? new Uint8Array(stored.value),
          isPending,
          expiresAt,
          rank: kept?.rank ?? this.#rank(stored),
        };
        this.#items.set(key, item);
        added.push(item);
      }
    }
    const isRanked = ({ rank }: Item): boolean => rank !== '';
    const expires = ({ expiresAt }: Item): boolean => expiresAt !== null;
    this.sorted = resorted(this.sorted, byRank, removed.filter(isRanked), added.filter(isRanked));
    this.expiring = resorted(this.expiring, byExpiry, removed.filter(expires), added.filter(expires));
    if (removed.length + added.length > 0) this.version += 1;
    if (this.#items.size <= KEYS_MAX) return;
    const advice = 'Use a narrower prefix, or a scan.';
    this.clear(new BaristaError('ERR_OVERLOADED', `an index or query holds at most ${KEYS_MAX} keys`, { advice }));
  }

  #rank(stored: Stored): string {
    try {
      return this.#ranking(stored);
    } catch (error) {
      this.invalid.set(stored.key, error as BaristaError);
      return '';
    }
  }
}

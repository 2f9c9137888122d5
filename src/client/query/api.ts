import type { BaristaError } from '../../base/errors.js';

/**
 * The value under which an index lists an entry. The order is null, false, true, numbers, strings by code point, and
 * arrays element by element, with a shorter one before those that start with it.
 */
export type IndexValue = null | boolean | number | string | readonly IndexValue[];

/** Returns the index value of an entry. Undefined, also within an array, leaves the entry out. It must be pure. */
export type IndexFunction<V> = (value: V, key: string) => IndexValue | undefined | readonly (IndexValue | undefined)[];

/** Selects a range of keys or index values. An entry must meet all bounds. */
export interface QueryRange<T> {
  /** The inclusive and the exclusive lower bound. */
  readonly from?: T | undefined;
  readonly after?: T | undefined;
  /** The inclusive and the exclusive upper bound. */
  readonly upTo?: T | undefined;
  readonly before?: T | undefined;
  /** True for descending order. It applies before `limit`. */
  readonly reverse?: boolean | undefined;
  readonly limit?: number | undefined;
  /**
   * What to do with an entry that the codec cannot read, or for which the index function throws: `fail`, skip it with a
   * warning (default), or skip it and call a function.
   */
  readonly onInvalid?: 'fail' | 'warn' | ((invalid: { readonly key: string; readonly error: BaristaError }) => void);
}

/** Selects entries in key order. Keys are without the collection's prefix. */
export interface KeyQuery extends QueryRange<string> {
  readonly index?: undefined;
  readonly prefix?: string | undefined;
}

/** Selects entries in the order of an index. Entries with equal index values are in key order. */
export interface IndexQuery extends QueryRange<IndexValue> {
  readonly index: string;
  readonly equals?: IndexValue;
  /** Selects the strings that start with a string, or the arrays that start with the elements of an array. */
  readonly prefix?: string | readonly IndexValue[] | undefined;
}

export type Query = KeyQuery | IndexQuery;

/** An entry in the result of a query. */
export interface Row<V> {
  /** Without the collection's prefix. */
  readonly key: string;
  readonly value: V;
  /** True if the value depends on a pending write of a device. It is always false on a replica. */
  readonly pending: boolean;
}

/** Limits the wait for a query, which then fails with ERR_TIMEOUT or ERR_ABORTED. */
export interface QueryOptions {
  /** Default: 10,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/** The options of a live query. */
export interface LiveOptions {
  /**
   * Called when there is no result, such as for ERR_NOT_LOADED or ERR_DENIED. The live query delivers a result again
   * once it can, except after ERR_CLOSED. Default: a warning on the console, except for ERR_CLOSED.
   */
  readonly onError?: (error: BaristaError) => void;
}

/** Indexes and queries over the local copy of a collection. `Absent` is the value of a key that does not exist. */
export interface Queryable<V, Absent = undefined> {
  /**
   * Declares an index, or replaces the one with this name. It belongs to the prefix at this device or replica, is built
   * in memory by its first query, and is then updated with each change.
   */
  index(name: string, indexValueOf: IndexFunction<V>): void;
  /** Reads from one state, which includes every write that has resolved. */
  query(query?: Query, options?: QueryOptions): Promise<Row<V>[]>;
  /**
   * Calls `show` soon with the result, and again whenever it has changed. Each result is of one state, with whole
   * batches only. Unchanged rows are the same objects, so do not modify them. Returns a function that stops it.
   */
  live(query: Query, show: (rows: readonly Row<V>[]) => void, options?: LiveOptions): () => void;
  /** The same for the value of one key. */
  live(key: string, show: (value: V | Absent) => void, options?: LiveOptions): () => void;
}

import type { BaristaError } from '../../base/errors.js';

/**
 * The value under which an index lists an entry. The order is null, false, true, numbers, strings by code point, and
 * arrays element by element, with a shorter one before those that start with it.
 */
export type IndexValue = null | boolean | number | string | readonly IndexValue[];

/** Returns the index value of an entry. Undefined, also within an array, leaves the entry out. It must be pure. */
export type IndexFunction<V> = (value: V, key: string) => IndexValue | undefined | readonly (IndexValue | undefined)[];

/** The options of `index`. */
export interface IndexOptions {
  /** If true, an array lists the entry under each of its elements. A query still returns the entry once. */
  readonly multiEntry?: boolean;
  /**
   * A device rebuilds a stored index if the source text of its function or this value has changed. Change it when
   * anything else alters the function's results, such as a function that it calls, or the schema.
   */
  readonly version?: string | number;
  /** If false, a device does not store the index, and builds it again after each start. Default: true. */
  readonly stored?: boolean;
}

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
  /** If true, a device that lacks some of the keys answers from those that it has, including its own writes. */
  readonly partial?: boolean | undefined;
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

/** Marks the rows of a query. */
export interface Completeness {
  /** False if the query is `partial`, and the device has not downloaded all of its keys. It is not enumerable. */
  readonly complete: boolean;
}

/** The state of a live query. It is the same object until it changes. */
export type Live<T> =
  /** `complete` is false if the query is `partial`, and the device has not downloaded all of its keys. */
  | { readonly data: T; readonly loading: false; readonly error: null; readonly complete: boolean }
  | { readonly data: undefined; readonly loading: true; readonly error: null; readonly complete: false }
  /** The query has failed, or a hook has skipped it and `error` is null. */
  | {
      readonly data: undefined;
      readonly loading: false;
      readonly error: BaristaError | null;
      readonly complete: false;
    };

/** A live query as a Svelte store. It runs while it has subscribers. */
export interface LiveStore<T> {
  /** Calls `run` immediately with the current state, and then with each new one. Returns a function that stops it. */
  subscribe(run: (state: Live<T>) => void): () => void;
}

/** The options for the value of one key. */
export interface KeyOptions {
  /** If true, a device that has not downloaded the key shows only its own writes to it. */
  readonly partial?: boolean | undefined;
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
   * by its first query, and is then updated with each change. A device stores it, and a replica keeps it in memory.
   */
  index(name: string, indexValueOf: IndexFunction<V>, options?: IndexOptions): void;
  /** Reads from one state, which includes every write that has resolved. */
  query(query?: Query, options?: QueryOptions): Promise<Row<V>[] & Completeness>;
  /** Counts the entries that a query selects. With an index, it reads no values. */
  count(query?: Query, options?: QueryOptions): Promise<number>;
  /**
   * Calls `show` soon with the result, and again whenever it has changed. Each result is of one state, with whole
   * batches only. Unchanged rows are the same objects, so do not modify them. Returns a function that stops it.
   */
  live(query: Query, show: (rows: readonly Row<V>[] & Completeness) => void, options?: LiveOptions): () => void;
  /** The same for the value of one key. Only with `partial` does `show` receive `complete`. */
  live(
    key: string,
    show: (value: V | Absent, complete?: boolean) => void,
    options?: LiveOptions & KeyOptions,
  ): () => void;
  /** Without a callback, returns the live query as a store. */
  live(query: Query): LiveStore<readonly Row<V>[]>;
  live(key: string, options?: KeyOptions): LiveStore<V | Absent>;
  /** Like `live`, for the result of `count`. */
  liveCount(query: Query, show: (count: number, complete?: boolean) => void, options?: LiveOptions): () => void;
  liveCount(query: Query): LiveStore<number>;
}

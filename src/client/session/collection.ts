import type {
  AcceptedWrite,
  BatchPart,
  CallOptions,
  Conflicts,
  ConflictsOptions,
  History,
  HistoryOptions,
  Lasting,
  MergeOptions,
  PutOptions,
  ReadManyOptions,
  Scan,
  ScanOptions,
  Stamp,
  Watch,
  WatchOptions,
} from './calls.js';

/**
 * Collection is a session's view of the keys that begin with one prefix, all with values of one type. Its calls take
 * and return keys without the prefix. They have the names and guarantees of the session's calls, and return the plain
 * value. A read or write that a session would answer with `missing` rejects with ERR_DEP instead. Calls that read
 * several values skip those that the codec cannot read, and report them as `onInvalid` says.
 */
export interface Collection<V> {
  /** The prefix of its keys in the store. */
  readonly prefix: string;
  /**
   * `part` makes parts for `session.batch`, which writes to several collections at once. Its calls write nothing by
   * themselves.
   */
  readonly part: CollectionParts<V>;
  /** Resolves to the value, or to `undefined` if there is none. */
  get(key: string, options?: CallOptions): Promise<V | undefined>;
  /** Reads up to 1,024 keys in one state. The map has the values that are there. */
  getMany(keys: readonly string[], options?: ReadManyOptions): Promise<ReadonlyMap<string, V>>;
  /** Goes through the entries in the order of their keys: all, or those that the options name. */
  scan(options?: ScanOptions): Scan<V>;
  /** Sets the value. With `ttlMs` it expires after so many milliseconds. */
  put(key: string, value: V, options?: PutOptions): Promise<AcceptedWrite>;
  /**
   * Sets the value if there is none. If replicas accept several such writes, the first in the order of all writes takes
   * effect.
   */
  putIfAbsent(key: string, value: V, options?: PutOptions): Promise<AcceptedWrite>;
  /** Removes the value. */
  delete(key: string, options?: CallOptions): Promise<AcceptedWrite>;
  /**
   * Changes the given fields of a JSON value, and removes those that are null. Concurrent changes to other fields stay.
   * With the name of another merge `procedure`, that procedure makes the new value from the present one and `value`.
   * `reads` names whole keys, with their prefix.
   */
  merge(key: string, value: V | FieldsOf<V>, procedure?: string, options?: MergeOptions<V>): Promise<AcceptedWrite>;
  /** Changes the given fields of a JSON value. With `{ create: false }` it leaves a deleted value deleted. */
  merge(key: string, value: V | FieldsOf<V>, options: MergeOptions<V>): Promise<AcceptedWrite>;
  /**
   * Tells of changes as they arrive, to all keys of the collection or to those that begin with `prefix`. With `from:
   * 'start'` it first tells every value that is there.
   */
  watch(options?: WatchOptions & { readonly prefix?: string }): Watch<V>;
  /** Returns the writes to the collection that lost, each with its value: all that are kept, or as `since` says. */
  conflicts(options?: ConflictsOptions): Conflicts<V>;
  /** Returns the writes on a key that the replica still holds, and the effect of each. */
  history(key: string, options?: HistoryOptions): Promise<History<V>>;
  /** Makes a lost write again. `stamp` names it, as `history` and `conflicts` report it. */
  restore(key: string, stamp: Stamp, options?: CallOptions): Promise<AcceptedWrite>;
  /** Removes the conflict of the losing write `stamp` from `conflicts`, at every replica. The value is unchanged. */
  dismiss(key: string, stamp: Stamp, options?: CallOptions): Promise<AcceptedWrite>;
}

/** FieldsOf is some of the fields of a V, or null in their place; and so for each object in it that is no array. */
export type FieldsOf<V> = { readonly [Field in keyof V]?: ChangeOf<V[Field]> | null };

/** ChangeOf is a new T; for an object that is no array it may be some of the fields. */
export type ChangeOf<T> = T extends readonly unknown[] ? T : T extends object ? T | FieldsOf<T> : T;

/** CollectionParts makes parts of a batch, by calls that are named as those of the collection. */
export interface CollectionParts<V> {
  /** Makes the part that sets a value. */
  put(key: string, value: V, options?: Pick<Lasting, 'ttlMs'>): BatchPart<never>;
  /** Makes the part that sets a value if there is none. */
  putIfAbsent(key: string, value: V, options?: Pick<Lasting, 'ttlMs'>): BatchPart<never>;
  /** Makes the part that removes a value. */
  delete(key: string): BatchPart<never>;
  /** Makes the part that changes some fields of a JSON value, or what another merge procedure does. */
  merge(
    key: string,
    value: V | FieldsOf<V>,
    procedure?: string,
    options?: Omit<MergeOptions<V>, keyof CallOptions>,
  ): BatchPart<never>;
  /** Makes the part that changes some fields of a JSON value, with options such as `{ create: false }`. */
  merge(key: string, value: V | FieldsOf<V>, options: Omit<MergeOptions<V>, keyof CallOptions>): BatchPart<never>;
}

/** Counters is a collection of whole numbers. Each increment counts once, wherever it is made. */
export interface Counters extends Collection<number> {
  readonly part: CounterParts;
  /** Resolves to the count; to 0 if there is none. */
  get(key: string, options?: CallOptions): Promise<number>;
  /** Adds to the count. Default: 1. */
  increment(key: string, by?: number, options?: CallOptions): Promise<AcceptedWrite>;
}

/** CounterParts makes parts of a batch that count. */
export interface CounterParts extends CollectionParts<number> {
  /** Makes the part that adds to a count. Default: 1. */
  increment(key: string, by?: number): BatchPart<never>;
}

/** Sets is a collection of sets of strings. A set is read as an array that has each member once. */
export interface Sets extends Collection<readonly string[]> {
  readonly part: SetParts;
  /** Resolves to the members; to an empty array if there is no set. */
  get(key: string, options?: CallOptions): Promise<readonly string[]>;
  /** Adds a member, of at most 4 KiB. */
  addToSet(key: string, member: string, options?: CallOptions): Promise<AcceptedWrite>;
  /** Removes a member. */
  removeFromSet(key: string, member: string, options?: CallOptions): Promise<AcceptedWrite>;
}

/** SetParts makes parts of a batch that change sets. */
export interface SetParts extends CollectionParts<readonly string[]> {
  /** Makes the part that adds a member. */
  addToSet(key: string, member: string): BatchPart<never>;
  /** Makes the part that removes a member. */
  removeFromSet(key: string, member: string): BatchPart<never>;
}

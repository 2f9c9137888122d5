import type { Guarantee } from '../../kv/core/session.js';
import type {
  Batch,
  BatchPart,
  CallOptions,
  Conflicts,
  ConflictsOptions,
  History,
  HistoryOptions,
  MergeOptions,
  Missing,
  Operation,
  PutOptions,
  Read,
  ReadMany,
  ReadManyOptions,
  Scan,
  ScanOptions,
  SessionOptions,
  SetOperation,
  Stamp,
  Watch,
  WatchOptions,
  Write,
} from './calls.js';
import type { Collection, Counters, Sets } from './collection.js';
import type { ValueCodec } from './value-codec.js';

/**
 * A program's view of the store. By default it sees its own writes, and never an older state than before, whichever
 * replica serves it. It is the same in the process of a replica and over the wire.
 *
 * Calls may overlap, and then take effect in any order. Expected outcomes, such as an absent key, are values.
 * Everything else rejects with a `BaristaError`.
 */
export interface Session<V = string> {
  readonly guarantees: readonly Guarantee[];
  /**
   * Returns the keys that begin with `prefix`, such as `order/`, as a collection with values of its own type. All
   * collections of a session share what it has seen and written.
   */
  collection(prefix: string): Collection<V>;
  /** Does the same with another codec: `session.collection('order/', json<Order>())`. */
  collection<W>(prefix: string, codec: ValueCodec<W>): Collection<W>;
  /** Returns the keys that begin with `prefix` as counters: whole numbers. */
  counters(prefix: string): Counters;
  /** Returns the keys that begin with `prefix` as sets of strings. */
  sets(prefix: string): Sets;
  /** Reads a key. */
  get(key: string, options?: CallOptions): Promise<Read<V>>;
  /**
   * Reads several keys from one state of the replica, which has all parts of a batch or none: at most 1,024 keys, and 8
   * MiB of values. Fails with ERR_BEHIND while the replica fetches writes that it missed; a client of several replicas
   * asks the others first.
   */
  getMany(keys: readonly string[], options?: ReadManyOptions): Promise<ReadMany<V>>;
  /**
   * Reads a range of keys. It is `missing` if the replica lacks writes that the session needs for any key of the range,
   * and fails with ERR_BEHIND as `getMany` does.
   */
  scan(options?: ScanOptions): Promise<Scan<V> | Missing>;
  /** Sets the key to a value. With `ttlMs` it expires after so many milliseconds. */
  put(key: string, value: V, options?: PutOptions): Promise<Write>;
  /** Makes the key absent. */
  delete(key: string, options?: CallOptions): Promise<Write>;
  /**
   * Adds `by` to the number under the key, by default 1. The number is stored as decimal digits: utf8 reads it as text,
   * json as a number.
   */
  increment(key: string, by?: number, options?: CallOptions): Promise<Write>;
  /** Appends a value to the one under the key. Only with utf8, binary, or another codec with `concatenates`. */
  append(key: string, value: V, options?: CallOptions): Promise<Write>;
  /** Adds a member to the set under the key. The set is stored as a JSON array of strings, ascending, each once. */
  addToSet(key: string, member: string, options?: CallOptions): Promise<Write>;
  /** Removes a member from the set under the key. */
  removeFromSet(key: string, member: string, options?: CallOptions): Promise<Write>;
  /**
   * Sets the key if it is absent, or its value has expired. If several replicas each accept such a write, the first in
   * the order of all writes takes effect: read the key once the write is stable.
   */
  putIfAbsent(key: string, value: V, options?: PutOptions): Promise<Write>;
  /**
   * Sets the key if it holds what `options` expect. Otherwise a merge procedure makes a new value from both, with the
   * same result at every replica: `first-wins@1`, `keep-both@1`, `highest@1`, `lowest@1`, `json-merge-patch@1`,
   * `json-merge-patch-existing@1`, `add-to-list@1`, `first-free-slot@1`, or one that the program has registered.
   * `if-there@1` and `unless-there@1` decide by other keys. Rejects with ERR_PROCEDURE if the replica lacks the
   * procedure. See docs/reference/guarantees.md, "Merge procedures".
   */
  merge(key: string, value: V, procedure: string, options?: MergeOptions<V>): Promise<Write>;
  /** Writes any operation. */
  write(key: string, operation: Operation<V> | SetOperation, options?: CallOptions): Promise<Write>;
  /**
   * Writes several keys as one atomic write: 1 to 128 operations, each on another key, of at most 1 MiB together with
   * their keys. Other batches fail with ERR_BATCH. `getMany` and `scan` show all of it or nothing, at every replica. If
   * a collection made one of the parts, a batch that would end as `missing` rejects with ERR_DEP.
   */
  batch(parts: readonly BatchPart<V>[], options?: CallOptions): Promise<Batch>;
  /**
   * Reports changes to keys that begin with `prefix`, from now on or as `from` says. The session counts them as read.
   */
  watch(prefix: string, options?: WatchOptions): Watch<V>;
  /**
   * Returns the writes on a key that the replica still holds, and the effect of each. Writes that their own client
   * overwrote, and writes that every member holds, may be gone. The session counts all of them as read.
   */
  history(key: string, options?: HistoryOptions): Promise<History<V> | Missing>;
  /**
   * Makes a lost write again, as the session's own. `stamp` names it, as `history` and `conflicts` report it. A write
   * that set a value becomes a put, without its condition. A JSON merge patch is applied again. An operation that
   * changes a value is made again, unless it still counts, as a `late` one does (ERR_OPTION). Rejects with ERR_GONE if
   * the write is neither in the log nor a conflict that is kept. The conflict stays listed until it is dismissed.
   */
  restore(key: string, stamp: Stamp, options?: CallOptions): Promise<Write>;
  /**
   * Removes the conflict of the losing write `stamp` from `conflicts`, at every replica. This is a write on the key
   * that leaves its value unchanged. Rejects with ERR_GONE if the replica no longer has the losing write.
   */
  dismiss(key: string, stamp: Stamp, options?: CallOptions): Promise<Write>;
  /**
   * Returns the writes that lost, and the writes that they lost to: all that are kept, or as `since` says. The session
   * counts them as read.
   */
  conflicts(options?: ConflictsOptions): Conflicts<V>;
  /**
   * Returns everything that the session has seen and written as a URL-safe string. `session({ token })` continues from
   * it, in this process or another, any number of times. It has at most about 1,400 characters, however many keys the
   * session touched, and for each replica whose writes it needs 30 more and 4/3 of the length of its id. It does not
   * include calls in progress.
   */
  token(): string;
}

/** Begins sessions: a replica in this process, or a client of several replicas. */
export interface Sessions {
  /** Begins a session, or continues from a token. Values are text. */
  session(options?: SessionOptions): Session;
  /** Does the same with the values of a codec. */
  session<V>(options: SessionOptions<V> & { readonly codec: ValueCodec<V> }): Session<V>;
  /** Reports changes to keys that begin with `prefix`, in a session of its own. Values are text. */
  watch(prefix: string, options?: WatchOptions): Watch<string>;
  /** Does the same with the values of a codec. */
  watch<V>(prefix: string, options: WatchOptions & { readonly codec: ValueCodec<V> }): Watch<V>;
  /** Returns the writes that lost, and the writes that they lost to, in a session of its own. Values are text. */
  conflicts(options?: ConflictsOptions): Conflicts<string>;
  /** Does the same with the values of a codec. */
  conflicts<V>(options: ConflictsOptions & { readonly codec: ValueCodec<V> }): Conflicts<V>;
}

import type { NodeFault } from '../../group/machine/nodes.js';
import type { ValueCodec } from '../session/value-codec.js';
import type { SqlDatabase, SqlDatabaseSize } from '../sql/sql.js';
import type { GroupCallOptions } from './call-options.js';

export interface GroupReadOptions extends GroupCallOptions {
  /**
   * - `current`, the default: the answer has all that was answered before, to anybody. It needs a majority.
   * - `leader`: the answer is as new as the leader has it, which does not make sure that it still leads. It is quicker.
   * - `here`: the answer is as new as the member that is asked has it. It also comes while no majority is in reach.
   */
  readonly read?: 'current' | 'leader' | 'here';
  /** @deprecated Use `read`. */
  readonly at?: 'current' | 'leader' | 'here';
}

export interface GroupListOptions extends GroupReadOptions {
  /** Lists only the names after this one: the `next` of a page, or the last name of an earlier list. */
  readonly after?: string | undefined;
  /** The most names or entries. Default: all names; with `values`, 1,000 entries. */
  readonly limit?: number;
  /** True to get a page of entries with their values instead of names. Default: false. */
  readonly values?: boolean;
}

/** A page of a list with values. It has at most 10,000 entries and about 4 MiB, so it may be shorter than `limit`. */
export interface GroupPage<V> {
  readonly entries: readonly GroupNode<V>[];
  /** The `after` of the next page; `undefined` on the last page. */
  readonly next: string | undefined;
  /** The log index at which the page was read. A watch `from` the first page's index reports all later changes. */
  readonly index: number;
}

export interface GroupChangeOptions extends GroupCallOptions {
  /** The version that the node or key must have; 0: it must be absent. Absent: any will do. */
  readonly version?: number;
}

export interface KeysPutOptions extends GroupChangeOptions {
  /**
   * The time to live in milliseconds. The group then removes the key, never earlier, unless it was written again. Absent:
   * the key does not expire, even if it did before.
   */
  readonly ttlMs?: number;
}

export interface CreateOptions extends GroupCallOptions {
  /** True for a node that ends with its session. Only the tree of a session creates such nodes. Default: false. */
  readonly ephemeral?: boolean;
  /** True to put the next number of the parent behind the path, in ten digits. Default: false. */
  readonly sequential?: boolean;
  /** @deprecated Use `sequential`. */
  readonly numbered?: boolean;
}

/** A change that the group has agreed on. */
export interface GroupChange {
  /** The path or the key; the path of a numbered node has its number. */
  readonly path: string;
  /** The version after the change; 0 if the node was removed. */
  readonly version: number;
  /** The place in the log of the group. Each later change has a higher one, so it serves as a fencing number. */
  readonly index: number;
}

/** A node of the tree, or a key. */
export interface GroupNode<V> {
  readonly path: string;
  readonly value: V;
  /** 1 when it was created, and one more with each change. */
  readonly version: number;
  /** The `index` of the change that created it. */
  readonly created: number;
  /** The `index` of its last change. */
  readonly changed: number;
  /** The id of the session that it ends with; null if it stays. */
  readonly session: string | null;
  /** The remaining time to live of a key in milliseconds; absent if it does not expire. */
  readonly ttlMs?: number;
}

/** A part of a batch. `version` is as in GroupChangeOptions, and `check` changes nothing. */
export type TreePart<V> =
  | {
      readonly kind: 'create';
      readonly path: string;
      readonly value?: V;
      readonly ephemeral?: boolean;
      readonly sequential?: boolean;
      /** @deprecated Use `sequential`. */
      readonly numbered?: boolean;
    }
  | { readonly kind: 'set' | 'put'; readonly path: string; readonly value: V; readonly version?: number }
  | { readonly kind: 'remove'; readonly path: string; readonly version?: number }
  | { readonly kind: 'check'; readonly path: string; readonly version: number };

/** A part of a batch of keys. `version` is as in GroupChangeOptions, and `check` changes nothing. */
export type KeysPart<V> =
  | {
      readonly kind: 'put';
      readonly key: string;
      readonly value: V;
      readonly version?: number;
      readonly ttlMs?: number;
    }
  | { readonly kind: 'delete'; readonly key: string; readonly version?: number }
  | { readonly kind: 'check'; readonly key: string; readonly version: number };

export interface GroupWatchOptions extends GroupCallOptions {
  /** True to be told of all nodes below the path too, or of all keys that begin with the text. Default: false. */
  readonly recursive?: boolean;
  /** @deprecated Use `recursive`. */
  readonly deep?: boolean;
  /**
   * - `now`, the default: changes from now on;
   * - `start`: first all that is there, parents first, and then changes;
   * - the `index` of a change, or the `cursor` of a watch: all changes after it.
   */
  readonly from?: 'now' | 'start' | number;
  /** Milliseconds without a member that can serve the watch, before it fails. Default: 60,000. */
  readonly timeoutMs?: number;
}

/** Says how a node or key is after a change. */
export interface GroupEvent<V> {
  readonly path: string;
  /** The present value; `undefined` if it was removed, or has none that the codec reads. */
  readonly value: V | undefined;
  /** The present version; 0 if it was removed. */
  readonly version: number;
  readonly index: number;
}

/**
 * The changes of nodes or keys, to be iterated once. It goes on at any member, and misses no change; of several that
 * follow each other at once it may tell only the last. Leaving the loop ends it.
 */
export interface GroupWatch<V> extends AsyncIterable<GroupEvent<V>>, AsyncDisposable {
  /** The place behind the last change that the loop got, from which another watch goes on; null until it has begun. */
  readonly cursor: number | null;
  /** @deprecated Use `cursor`. */
  readonly place: number | null;
  /** Resolves when the watch has begun: changes that are made from then on are told. */
  begun(): Promise<void>;
  /** Ends the watch: the loop ends. */
  close(): void;
}

/**
 * The tree that a group agrees on. Paths are written like `/locks/printer`. A change counts once a majority of the
 * members has it on disk. One that cannot be made rejects with a NodeError.
 */
export interface Tree<V = string> {
  /** Resolves to the node; to `undefined` if it is absent. */
  get(path: string, options?: GroupReadOptions): Promise<GroupNode<V> | undefined>;
  /** Resolves to the names of the nodes right below, in ascending order; to none if the node is absent. */
  list(path: string, options?: GroupListOptions & { readonly values?: false }): Promise<readonly string[]>;
  /** Resolves to a page of the nodes right below, with their values. */
  list(path: string, options: GroupListOptions & { readonly values: true }): Promise<GroupPage<V>>;
  /** Creates a node, without a value if `value` is undefined. Its parent must be there. */
  create(path: string, value?: V, options?: CreateOptions): Promise<GroupChange>;
  /** Sets the value of a node that is there. */
  set(path: string, value: V, options?: GroupChangeOptions): Promise<GroupChange>;
  /** Sets the value, and creates the node if it is absent. */
  put(path: string, value: V, options?: GroupChangeOptions): Promise<GroupChange>;
  /** Removes a node that has none below it. */
  remove(path: string, options?: GroupChangeOptions): Promise<GroupChange>;
  /** Makes 1 to 128 changes as one: all of them, or none. */
  batch(parts: readonly TreePart<V>[], options?: GroupCallOptions): Promise<readonly GroupChange[]>;
  watch(path: string, options?: GroupWatchOptions): GroupWatch<V>;
  /** Returns the same tree with values of another codec. */
  withCodec<W>(codec: ValueCodec<W>): Tree<W>;
}

/** The keys that a group agrees on. They have no parents, and are apart from the tree and from the store. */
export interface Keys<V = string> {
  /** Resolves to the key's value and version; to `undefined` if it is absent. */
  get(key: string, options?: GroupReadOptions): Promise<GroupNode<V> | undefined>;
  /** Resolves to the keys that begin with a text and are longer, in ascending order. */
  list(prefix: string, options?: GroupListOptions & { readonly values?: false }): Promise<readonly string[]>;
  /** Resolves to a page of the same keys, with their values. */
  list(prefix: string, options: GroupListOptions & { readonly values: true }): Promise<GroupPage<V>>;
  put(key: string, value: V, options?: KeysPutOptions): Promise<GroupChange>;
  /** Removes a key. Without a `version` an absent key is no failure. */
  delete(key: string, options?: GroupChangeOptions): Promise<GroupChange>;
  /**
   * Sets the value if the key has the version; 0: if it is absent. Resolves to `undefined`, with nothing changed, if it
   * has another one.
   */
  compareAndSet(
    key: string,
    version: number,
    value: V,
    options?: Omit<KeysPutOptions, 'version'>,
  ): Promise<GroupChange | undefined>;
  /** Makes 1 to 128 changes as one: all of them, or none. */
  batch(parts: readonly KeysPart<V>[], options?: GroupCallOptions): Promise<readonly GroupChange[]>;
  watch(key: string, options?: GroupWatchOptions): GroupWatch<V>;
  /** Returns the same keys with values of another codec. */
  withCodec<W>(codec: ValueCodec<W>): Keys<W>;
}

export interface GroupSessionOptions extends GroupCallOptions {
  /**
   * Milliseconds of silence after which the group ends the session, from 1,000 to an hour. A new leader takes about a
   * second to be found. Default: 10,000.
   */
  readonly ttlMs?: number;
  /** @deprecated Use `ttlMs`. */
  readonly silenceMs?: number;
}

/**
 * Says that this program lives. The nodes that its tree created with `ephemeral` are there until it is closed, or silent
 * for too long.
 */
export interface GroupSession extends AsyncDisposable {
  readonly id: string;
  readonly tree: Tree;
  readonly keys: Keys;
  /**
   * Fires when the session is lost, with a BaristaError (ERR_SESSION) as its reason. Its nodes are gone then, or will be
   * soon, and its calls fail. `close` does not fire it.
   */
  readonly signal: AbortSignal;
  /** Ends the session, and its nodes at once. If no majority is in reach, they end with its time-out. */
  close(): Promise<void>;
}

/** The data that the replicas of a group agree on, each change before it counts. */
export interface Group {
  readonly tree: Tree;
  readonly keys: Keys;
  /** Returns the SQL database with a name. It is there with the first change, if the members were started with `--sql`. */
  sql(name: string): SqlDatabase;
  /** Resolves to the SQL databases, in the order of their names. */
  databases(options?: GroupCallOptions): Promise<readonly SqlDatabaseSize[]>;
  /** Begins a session, which says by itself that this program lives. */
  session(options?: GroupSessionOptions): Promise<GroupSession>;
}

export type { NodeFault };

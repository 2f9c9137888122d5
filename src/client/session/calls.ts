import type { BaristaError } from '../../base/errors.js';
import type { Concurrent, LossRule } from '../../kv/core/messages/conflict.js';
import type { Fate, Stage } from '../../kv/core/messages/history.js';
import type { WriteState } from '../../kv/core/messages/read.js';
import type { Guarantee } from '../../kv/core/session.js';
import type { AcceptStamp } from '../../kv/core/write.js';
import type { ValueCodec } from './value-codec.js';

/** Identifies a write by the accept time that a replica gave it, and by that replica, as `id#incarnation`. */
export type Stamp = AcceptStamp;

/**
 * Says what to do if a replica lacks writes that the session has seen or made:
 *
 * - `wait` until they have arrived, for at most `waitMs`;
 * - `try-another`: ask the other replicas, nearest first (with a single replica, report);
 * - `report`: answer at once.
 *
 * If that does not help, the answer is of kind `missing`.
 */
export type OnMissing = 'wait' | 'try-another' | 'report';

/** Limits of one call. */
export interface CallOptions {
  /** Milliseconds that the call may take, at most an hour; then it fails with ERR_TIMEOUT. Default: 10,000. */
  readonly timeoutMs?: number;
  /** Ends the call with ERR_ABORTED when it fires. A write may take effect all the same. */
  readonly signal?: AbortSignal;
  readonly onMissing?: OnMissing;
  /** Milliseconds that `wait` waits, within `timeoutMs`. Default: 5,000. */
  readonly waitMs?: number;
}

/** A stored value that the codec cannot read. */
export interface InvalidValue {
  /** The key; in a collection, without its prefix. */
  readonly key: string;
  /** The write that the value comes from. */
  readonly stamp: Stamp;
  /** ERR_INVALID_VALUE, with the codec's error as its cause. */
  readonly error: BaristaError;
}

/**
 * The reaction to a value that the codec cannot read, in a call that reads several:
 *
 * - `fail`: the call fails with ERR_INVALID_VALUE;
 * - `warn`: the call skips the value, and emits a process warning that names the key;
 * - a function: the call skips the value, and calls the function. If the function throws, the call fails.
 */
export type OnInvalid = 'fail' | 'warn' | ((invalid: InvalidValue) => void);

/** Options of a call that reads several values. */
export interface ReadManyOptions extends CallOptions {
  /** Default: `warn` in a collection, `fail` in a session. */
  readonly onInvalid?: OnInvalid;
}

/** Says how a session begins. Its limits hold for every call that names none. */
export interface SessionOptions<V = string> extends Omit<CallOptions, 'signal'> {
  /**
   * The guarantees of the session; `causal` is all four. Default: read-your-writes and monotonic-reads. A session that
   * continues from a token keeps its guarantees.
   */
  readonly guarantees?: readonly (Guarantee | 'causal')[];
  /** A `session.token()` to continue from, with everything that its session had seen and written. */
  readonly token?: string;
  /** Turns values into the bytes of the store. Default: utf8. */
  readonly codec?: ValueCodec<V>;
}

/** The replica lacks writes that the session needs (ERR_DEP). */
export interface Missing {
  readonly kind: 'missing';
  readonly code: 'ERR_DEP';
  /** For each replica whose writes are lacking, the last one that the session needs. */
  readonly missing: readonly Stamp[];
}

/** How a read ended. */
export type Read<V> =
  | ({ readonly kind: 'found' } & Found<V>)
  /** The key is absent (ERR_KEY). */
  | { readonly kind: 'absent' }
  | Missing;

/** A value, and the write it comes from. */
export interface Found<V> {
  readonly value: V;
  readonly stamp: Stamp;
  /**
   * The accept time at which the value expires; absent if it stays. `millisecondsOf` converts it to a time if the
   * cluster has a hybrid clock.
   */
  readonly expires?: number;
}

/** How a read of several keys ended. All values are from one state of the replica. */
export type ReadMany<V> =
  /** By key, without the absent ones. */
  { readonly kind: 'found'; readonly values: ReadonlyMap<string, Found<V>> } | Missing;

/** Says which keys a scan goes through, in the order of their UTF-8 bytes. */
export interface ScanOptions extends ReadManyOptions {
  /** Limits the scan to keys with this prefix. */
  readonly prefix?: string;
  /** The first key. */
  readonly from?: string;
  /** Ends before this key. */
  readonly before?: string;
  /** True to begin with the last key. */
  readonly reverse?: boolean;
  /** The most entries to give. */
  readonly limit?: number;
  /**
   * A `scan.cursor` to continue from, with the range and the order of that scan. Only `limit` may be given beside it.
   */
  readonly cursor?: string;
  /**
   * True, the default: all pages show the state of the first. The replica keeps old values for that, for a minute after
   * each page. If it had to drop them the next page fails with ERR_SNAPSHOT. False: each page (4,096 entries, or about
   * 1 MiB) shows one state, no older than that of the page before.
   */
  readonly snapshot?: boolean;
}

export interface ScanEntry<V> extends Found<V> {
  readonly key: string;
}

/**
 * The entries of a range of keys, to be iterated once. The scan fetches one page at a time, so memory holds one page,
 * however many entries there are. Leaving the loop releases the snapshot at the replica. The limits of the call hold
 * for each page.
 */
export interface Scan<V> extends AsyncIterable<ScanEntry<V>> {
  readonly kind: 'scan';
  /** The position after the last entry that you received, for a scan that continues later or elsewhere. */
  readonly cursor: string;
  /** Resolves to all entries, in an array. With a `limit` it stays short. */
  toArray(): Promise<ScanEntry<V>[]>;
}

/** Says where a watch begins, and its limits. */
export interface WatchOptions extends ReadManyOptions {
  /**
   * - `now`, the default: changes that reach the replica from now on;
   * - `start`: first every key that is there, as one change each, and then changes;
   * - a stamp: writes after that one, and all that reach the replica from now on;
   * - `watch.cursor` of a watch of the same prefix: continues there, without a gap or a repeat;
   * - `session.token()`: changes from now on, at a replica that holds everything that its session has seen and written.
   */
  readonly from?: 'now' | 'start' | Stamp | string;
  /** Milliseconds without a replica that can serve the watch, before it fails. Default: 60,000. */
  readonly timeoutMs?: number;
  /** Milliseconds that `wait` waits for writes that a replica lacks. Default: `timeoutMs`. */
  readonly waitMs?: number;
}

/** A write that a watch reports. It reports each write once. */
export interface Change<V> {
  readonly key: string;
  /** The value of the key now; `undefined` if the key is absent. */
  readonly value: V | undefined;
  /** The accept time at which the value expires; absent if it stays. No change reports the expiry itself. */
  readonly expires?: number;
  /** The write that this change reports. */
  readonly stamp: Stamp;
  /** The client that wrote it. */
  readonly client: string;
  /** The write that set or deleted the value: `stamp`, unless a later one did. */
  readonly standing: Stamp;
  /** True if the value depends on this write; false if a later one overwrote it. */
  readonly stands: boolean;
  /**
   * True if the write arrived late and is ordered before a write on its key that was reported already or
   * compacted.
   */
  readonly reordered: boolean;
  /**
   * The value that the write set, if a later write overwrote it. `undefined` if it still counts, or deleted the key.
   */
  readonly lost: V | undefined;
}

/**
 * Changes under a prefix as they arrive, each reported once; to be iterated once. The watch requests more only when the
 * program has taken the last ones, so a slow program gets the newest values and delays nobody. Leaving the loop ends
 * the watch. So does `close`, which ends the loop, and the signal, which fails it with ERR_ABORTED. The watch fails
 * with ERR_FOLDED if it continues so late that deletes can no longer be reported, or if writes that it has reported are
 * lost. It fails with ERR_DEP, ERR_CONN and others if no replica can serve it in time. `cursor` stays valid even then.
 */
export interface Watch<V> extends AsyncIterable<Change<V>>, AsyncDisposable {
  /**
   * The position after the last change that you received, as a URL-safe string for `from`; null until the watch has
   * begun. It has at most about 60 characters, and for each replica of the cluster 36 more and 4/3 of the length of its
   * id. While the watch reports the keys that were there at the `start`, it has 4/3 of the length of a key more.
   */
  readonly cursor: string | null;
  /** Resolves when the watch has begun. It reports every write from then on. Rejects if the watch cannot begin. */
  begun(): Promise<void>;
  close(): void;
}

/**
 * Waits for a write to reach other replicas. Each call fails with ERR_TIMEOUT, by default after a minute, or with
 * ERR_ABORTED.
 */
export interface WriteProgress {
  /** Waits until `replicas` replicas, counting the one that accepted the write, are known to hold it on disk. */
  replicated(replicas: number, options?: StateOptions): Promise<WriteState>;
  /**
   * Waits until every member of the cluster holds the write. A member that is away delays that; a retired one does not.
   */
  stable(options?: StateOptions): Promise<WriteState>;
  /** Tells which replicas hold the write, as far as the replica that answers knows. */
  state(options?: StateOptions): Promise<WriteState>;
}

export type StateOptions = Pick<CallOptions, 'timeoutMs' | 'signal'>;

/** A write that a replica has accepted and has on disk. */
export interface AcceptedWrite extends WriteProgress {
  readonly kind: 'accepted';
  readonly key: string;
  readonly stamp: Stamp;
  /**
   * Tells what became of the write, as `history` does: an `increment` of a text has `no-effect`. Null if the write has
   * left the replica's log.
   */
  effect(options?: CallOptions): Promise<Fate | null>;
}

/**
 * A write that was not made, because the session has a write guarantee and the replica lacks earlier writes that it
 * requires. Waiting for the write fails with ERR_DEP.
 */
export interface RefusedWrite extends WriteProgress, Missing {
  readonly key: string;
  effect(options?: CallOptions): Promise<Fate | null>;
}

export type Write = AcceptedWrite | RefusedWrite;

/** A batch that a replica has accepted and has on disk. */
export interface AcceptedBatch extends WriteProgress {
  readonly kind: 'accepted';
  readonly keys: readonly string[];
  /** The stamp of all its writes. */
  readonly stamp: Stamp;
}

/** A batch of which nothing was written, for the reason of a `RefusedWrite`. */
export interface RefusedBatch extends WriteProgress, Missing {
  readonly keys: readonly string[];
}

export type Batch = AcceptedBatch | RefusedBatch;

/**
 * Says what a write does to its key. All operations but `put` and `delete` read the value at the write's place in the
 * order of all writes, so each counts once, and has the same result at every replica. An operation that does not apply
 * to the value is accepted, and has no effect. See docs/reference/guarantees.md, "Operations".
 */
export type Operation<V> =
  | ({ readonly kind: 'put'; readonly value: V } & Lasting)
  | { readonly kind: 'delete' }
  /** Adds to a decimal number; an absent key counts as 0. `by` is a whole number within 2^53 - 1. */
  | { readonly kind: 'increment'; readonly by: number }
  /** Appends the bytes of a value to those of the key. Only for codecs with `concatenates`. */
  | { readonly kind: 'append'; readonly value: V }
  /** Adds a member to a set of strings, at most 4 KiB each: a JSON array. An absent key counts as the empty set. */
  | { readonly kind: 'setAdd'; readonly member: string }
  | { readonly kind: 'setRemove'; readonly member: string }
  /** Sets the value if the key is absent. */
  | ({ readonly kind: 'putIfAbsent'; readonly value: V } & Lasting)
  /**
   * Sets the value if the key holds the expected value, or is absent as expected. Otherwise, or if nothing is expected,
   * the merge procedure, `name@version`, makes a new value from both. It also gets the values of the keys in `reads`.
   */
  | {
      readonly kind: 'merge';
      readonly value: V;
      readonly procedure: string;
      /** As in `MergeOptions`. */
      readonly create?: boolean;
      readonly expects?: V;
      readonly expectsAbsent?: boolean;
      readonly reads?: readonly string[];
    };

/**
 * A time to live. It begins at the first accept time of the write, at every replica, also if the write arrives late.
 */
export interface Lasting {
  /**
   * Milliseconds until the value expires, unless something else is written before: a whole number, at most ten years.
   */
  readonly ttlMs?: number;
  /**
   * The accept time at which the value expires, as `history` and `conflicts` report it. Ignored in operations that you
   * write.
   */
  readonly expires?: number;
}

/** Limits of a put, and the time to live of its value. */
export interface PutOptions extends CallOptions, Pick<Lasting, 'ttlMs'> {}

/** Says what a merge expects: a value, an absent key, or neither; and which other keys it reads. */
export interface MergeOptions<V> extends CallOptions {
  /**
   * False: a JSON merge patch has no effect if the key is absent at its place in the order of all writes, so it never
   * recreates a deleted value. The write then uses `json-merge-patch-existing@1`. Default: true.
   */
  readonly create?: boolean;
  readonly expects?: V;
  readonly expectsAbsent?: boolean;
  /**
   * Other keys, 1 to 16. The procedure gets their values at the write's place in the order of all writes, and runs
   * again when an earlier write to one of them arrives. Fails with ERR_PRUNED unless the cluster keeps its history
   * `whole`.
   */
  readonly reads?: readonly string[];
}

/** Says which writes of a key's history to give. */
export interface HistoryOptions extends ReadManyOptions {
  /** The `cursor` of the page before; this page begins after it. Default: begins with the first write. */
  readonly after?: Stamp;
  /** The most writes of a page, up to 4,096; a page also ends at about 1 MiB. Default: 1,024. */
  readonly limit?: number;
}

/** The write that `dismiss` makes. It never changes the value. */
export interface Dismissal {
  readonly kind: 'dismiss';
  /** The losing write whose conflict was dismissed. */
  readonly stamp: Stamp;
}

/** A write that the replica still holds. */
export interface PastWrite<V> {
  readonly stamp: Stamp;
  /** The client that wrote it. */
  readonly client: string;
  readonly operation: Operation<V> | Dismissal;
  /** The effect of the write, given all writes on its key that the replica holds. */
  readonly fate: Fate;
  /** `received` but not claimed yet, `accepted`, or `stable`, as far as the replica knows. */
  readonly stage: Stage;
  /** True if a replica of an earlier version accepted the write a second time, under this stamp. */
  readonly resubmitted: boolean;
  /**
   * Set if the write was a put whose value is gone, because a client that had seen it has overwritten it. `operation`
   * is then a delete without meaning.
   */
  readonly replaced?: true;
}

/** The value of the writes on a key that were compacted, and left the log. */
export interface PastBase<V> {
  /**
   * The value; `undefined` if these writes leave the key absent. An expired value is shown as long as the replica still
   * has it.
   */
  readonly value: V | undefined;
  /** The stamp of the last of these writes that contributed to the value. */
  readonly stamp: Stamp;
  readonly client: string;
  /** True if several writes contributed to the value. */
  readonly isTotal: boolean;
  readonly fate: Fate;
}

/** The writes on a key that a replica still holds, or a page of them, in the order of all writes. */
export interface History<V> {
  readonly kind: 'history';
  /** The value before all of them; null if there is none, and on later pages. */
  readonly base: PastBase<V> | null;
  readonly writes: readonly PastWrite<V>[];
  /** The `after` of the next page; null if no writes are left. */
  readonly cursor: Stamp | null;
}

/** A write, and the client that wrote it. */
export interface Author {
  readonly stamp: Stamp;
  readonly client: string;
}

/** A write that lost to another. See docs/reference/guarantees.md, "Conflicts". */
export interface Loss<V> {
  readonly key: string;
  readonly lost: Author;
  /** The operation that lost, with its value. `restore` puts it back. */
  readonly operation: Operation<V>;
  /** Set if a compacted value lost, which several writes had produced. `operation` is a put of that value. */
  readonly isTotal?: true;
  /**
   * - `overwritten`: by a put or a delete of another client, or by a patch that sets one of its fields differently;
   * - `inapplicable`: to the value that the winner had left;
   * - `late`: it arrived after later writes were compacted, and was applied after them. It still counts.
   */
  readonly rule: LossRule;
  /** The write that won. Null only if an operation did not apply to a key that nobody had ever written. */
  readonly winner: Author | null;
  /**
   * Says whether the two were written concurrently: `yes` if the replica that accepted the later one did not have the
   * other, `no` if it had accepted both, `unknown` if that cannot be told.
   */
  readonly concurrent: Concurrent;
}

/** Says which conflicts to give. */
export interface ConflictsOptions extends ReadManyOptions {
  /**
   * - `start`, the default: all that are kept;
   * - `now`: none, but after the loop `cursor` says where to continue;
   * - a stamp: conflicts of writes after that one, and of all that reach the replica from now on;
   * - `conflicts.cursor` or `watch.cursor` of the same prefix: continues there, without a gap or a repeat.
   */
  readonly since?: 'start' | 'now' | Stamp | string;
  /** Limits the conflicts to keys with this prefix. */
  readonly prefix?: string;
}

/**
 * The conflicts, in no particular order, to be iterated once; memory holds one page. A conflict is kept for 30 days, or
 * until it is dismissed. Fails with ERR_BEHIND while the replica fetches writes that it missed, and with ERR_DEP if no
 * replica that answers holds all writes that the cursor or the session needs.
 */
export interface Conflicts<V> extends AsyncIterable<Loss<V>> {
  /**
   * The position after the last conflict that you received, as a URL-safe string for `since`; null until the loop has
   * begun. It is as long as the cursor of a watch.
   */
  readonly cursor: string | null;
  /** Resolves to all conflicts, in an array. */
  toArray(): Promise<Loss<V>[]>;
}

/**
 * SetOperation is `setAdd` or `setRemove` under the name of the session's call. `history` and `conflicts` return the
 * other name.
 */
export type SetOperation =
  | { readonly kind: 'addToSet'; readonly member: string }
  | { readonly kind: 'removeFromSet'; readonly member: string };

/** One operation of a batch, and its key. */
export type BatchPart<V> = (Operation<V> | SetOperation) & { readonly key: string };

import type { Origin } from '../../../base/ids.js';
import type { Done } from '../../../base/outcome.js';
import type { History } from '../model/history.js';
import type { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';
import type { ReplicaState } from './state.js';
import type { StoredState } from './stored-state.js';

/**
 * Stores the writes and metadata of a replica. Reads are synchronous and see every earlier change. A crash atomically
 * rolls back the changes since the last successful `flush`. Implementations run `runStorageConformance`.
 */
export interface ReplicaStorage<Op> {
  /** The writes on `key` in the log, in stamp order. Callers must not keep or modify the array. */
  history(key: string): readonly Write<Op>[];
  /** Like `history`, at a cost that does not grow with its length. Any change invalidates it. */
  view(key: string): History<Op>;
  /** Adds a write at `position` of its key's history. The key must not have a write with its stamp. */
  insert(write: Write<Op>, position: number): void;
  /** Like repeated `insert` into a non-empty history, with ascending `positions`, but in linear time. */
  insertAll(key: string, writes: readonly Write<Op>[], positions: readonly number[]): void;
  /** Removes the write at `position` of the history of `key`, or `count` writes from there on. */
  remove(key: string, position: number, count?: number): void;
  /** Like `remove` and `insert`, for a write with the same stamp. */
  exchange(write: Write<Op>, position: number): void;
  /** The result of the compacted writes on `key`, as one write; null if they leave the key absent. */
  base(key: string): Write<Op> | null;
  /** Moves the first write of the history of `key` to its base. If `present` is false, the base is removed. */
  settle(key: string, present: boolean): void;
  /** Replaces the base of `key`; null removes it. */
  setBase(key: string, base: Write<Op> | null): void;
  /** The bases that expire by `upTo`, earliest first, from an index. Any change invalidates the iterator. */
  expiring(upTo: number): Iterator<Write<Op>>;
  /** The origins that have, or had, writes here. */
  origins(): Iterable<Origin>;
  /**
   * The writes of `origin` in `(after, upTo]`, by accept time and key, from an index. The iterator survives changes.
   */
  run(origin: Origin, after: number, upTo: number): Iterator<Write<Op>>;
  /** The approximate length of that run. */
  count(origin: Origin, after: number, upTo: number): number;
  /** The keys that have a history or a base, ascending by code point. If `after` is given, they begin after it. */
  keys(after?: string): Iterator<string>;
  /**
   * Visits the keys beyond `after` in either order, until `visit` returns false. `visit` must not change anything. With
   * `skimmed`, it may get `LASTING` for a key whose only write that vector covers.
   */
  walk(after: string | null, reverse: boolean, visit: Visit<Op>, skimmed?: VersionVector): void;
  /** The number of writes in the log, without the bases. */
  readonly size: number;
  /** About how many keys there are. */
  readonly keyCount: number;
  /** The highest accept time of any write that was ever inserted; 0 if none was. */
  readonly highestTime: number;
  /** The stored vector, as `saveSeen` and `lowerSeen` left it. Empty at first. */
  loadSeen(): VersionVector;
  saveSeen(origin: Origin, acceptTime: number): void;
  /** Lowers the entry of `origin`, since these writes were moved to another origin. */
  lowerSeen(origin: Origin, acceptTime: number): void;
  /** The state that `saveState` stored last; null at first. */
  loadState(): StoredState | null;
  saveState(state: ReplicaState): void;
}

/** A storage whose owner, the driver, makes the changes of the core durable. */
export interface FlushedStorage<Op> extends ReplicaStorage<Op> {
  /** True if there are changes for which no flush was requested. */
  readonly dirty: boolean;
  /** Set by the owner to observe each write or base that is added. It must not use the storage. */
  onStored?: ((write: Write<Op>) => void) | undefined;
  /** Makes all earlier changes durable. It may call `done` synchronously, and may block only if `isAwaited`. */
  flush(done: Done<void>, isAwaited?: boolean): void;
  /**
   * Returns to the durable state after a failed flush, whose changes stay only if all of them are durable. It fails
   * while that state is unreadable, and the caller retries.
   */
  recover(done: Done<void>): void;
  /** Calls `next` once background work may make more changes without stalling the flushes of clients. */
  throttle?(next: () => void): void;
  /** Rewrites the files, if there are any, so that none has the bytes of data that was removed before the call. */
  purge?(done: Done<void>): void;
}

/** The writes under a key. Callers neither keep nor change it. */
export interface KeyEntry<Op> {
  readonly base: Write<Op> | null;
  readonly history: readonly Write<Op>[];
  /** The same writes, if reading `history` is costly. */
  readonly view?: History<Op>;
}

/** Stands for an entry that was not decoded. Its key has a value that never expires. */
export const LASTING: KeyEntry<never> = { base: null, history: [] };

/** Receives a key and its entry. Returns true to continue. */
export type Visit<Op> = (key: string, entry: KeyEntry<Op>) => boolean;

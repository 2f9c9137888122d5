import type { Address } from '../../base/address.js';
import type { Origin, ReplicaId } from '../../base/ids.js';
import type { Done } from '../../base/outcome.js';
import type { Answering, Asking } from './calls.js';
import type { RetentionState } from './compaction/retention.js';
import type { Gap } from './membership/copies.js';
import type { LinkAsker } from './messages/admin.js';
import type { BundleOffer } from './messages/bundle.js';
import type { Correction, Resume, StoreCursor } from './messages/messages.js';
import type { VersionVector } from './version-vector.js';
import type { Write } from './write.js';

/**
 * Stores the writes and the state of a replica. Reads are synchronous and see every change made so far. Changes become
 * durable together, in the order made, when a later `flush` answers. A crash takes back every change since the last
 * flush that answered, and never a part of them. Implementations run `runStorageConformance` of tests/kv/storage.
 */
export interface ReplicaStorage<Op> {
  /**
   * The live writes on `key`, ascending in the total order; empty if none. Callers neither keep nor change the array.
   */
  history(key: string): readonly Write<Op>[];
  /** Adds a write at `position` of its key's history. The key must not have a write with its stamp. */
  insert(write: Write<Op>, position: number): void;
  /**
   * Adds writes to the history of `key`, which is not empty, as `insert` would one after the other. `positions` ascend.
   * The cost is in proportion to the history and the writes, not to the history for each write.
   */
  insertAll(key: string, writes: readonly Write<Op>[], positions: readonly number[]): void;
  /** Removes the write at `position` of the history of `key`, or `count` writes from there on. */
  remove(key: string, position: number, count?: number): void;
  /**
   * The base of `key`: the write that sets the value to which its folded writes came; null if they leave the key
   * absent.
   */
  base(key: string): Write<Op> | null;
  /**
   * Folds the first write of the history of `key`: it leaves the log and replaces the key's base. If `present` is false
   * the key has no base afterwards.
   */
  settle(key: string, present: boolean): void;
  /** Replaces the base of `key`; null removes it. */
  setBase(key: string, base: Write<Op> | null): void;
  /**
   * The bases that expire up to the accept time `upTo`, the earliest first. They are found by search. The caller
   * finishes with the iterator before the next change.
   */
  expiring(upTo: number): Iterator<Write<Op>>;
  /** The origins that have, or had, writes here. */
  origins(): Iterable<Origin>;
  /**
   * The live writes of `origin` with an accept time above `after` and at most `upTo`, ascending, and by key where the
   * accept time is the same. They are found by search, not by a pass. The iterator stays valid while writes are
   * inserted and removed.
   */
  run(origin: Origin, after: number, upTo: number): Iterator<Write<Op>>;
  /** About how many writes `run` would give. */
  count(origin: Origin, after: number, upTo: number): number;
  /** The keys that have a history or a base, ascending by code point. If `after` is given, they begin after it. */
  keys(after?: string): Iterator<string>;
  /**
   * Visits the keys that `keys` returns, with what is under them: ascending, or descending if `reverse` is true. It
   * begins beyond `after` if that is not null, and ends when `visit` returns false. `visit` must not change anything.
   */
  walk(after: string | null, reverse: boolean, visit: Visit<Op>): void;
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
  loadState(): ReplicaState | null;
  saveState(state: ReplicaState): void;
}

/** A storage whose owner, the driver, makes the changes of the core durable. */
export interface FlushedStorage<Op> extends ReplicaStorage<Op> {
  /** True if there are changes that no flush has been asked for. */
  readonly dirty: boolean;
  /**
   * Makes every change made before the call durable. It may call `done` before it returns. If `isAwaited` is false, it
   * must not keep the caller from other work while the disk is busy.
   */
  flush(done: Done<void>, isAwaited?: boolean): void;
  /**
   * Recovers from a failed flush. It forgets every change since the last flush that answered, and shows the durable
   * state. The changes of the failed flush stay if they turn out to be durable as a whole. It fails while the state
   * cannot be read, and the caller tries again.
   */
  recover(done: Done<void>): void;
}

/** The writes under a key. Callers neither keep nor change it. */
export interface KeyEntry<Op> {
  readonly base: Write<Op> | null;
  readonly history: readonly Write<Op>[];
}

/** Receives a key and what is under it. Returns true to receive the next one. */
export type Visit<Op> = (key: string, entry: KeyEntry<Op>) => boolean;

/** The state that a replica stores beside its writes and `seen`. */
export interface ReplicaState {
  /** Writes up to this accept time are folded into the base store; 0 if none are. */
  readonly baseTime: number;
  /** For each origin, the highest accept time that is folded into the base store. */
  readonly baseVector: VersionVector;
  /** For each origin, the accept time up to which its writes were claimed before some of them were moved. */
  readonly replaced: VersionVector;
  /** The origins that were retired. */
  readonly retired: readonly Origin[];
  /** The replica stamps nothing at or below this accept time any more. */
  readonly clock: number;
  /** The accept time up to which its own writes are known to have reached a peer; absent if that was not stored. */
  readonly delivered?: number;
  /** The members that are known to run edition 2 or later; absent: none. */
  readonly current?: readonly Origin[];
  /** The pull that was cut, or is under way; null if there is none. */
  readonly resume: Resume | null;
  /** The position in a peer's base store; null unless its pages are being taken. */
  readonly store: StoreCursor | null;
  /** Absent in the state of an earlier edition. */
  readonly compaction?: CompactionState;
}

export interface CompactionState {
  readonly retention: RetentionState;
  readonly tombstones: number;
  /** Covers every delete whose tombstone was dropped. */
  readonly forgotten: VersionVector;
  readonly pages: StoreProgress | null;
  readonly awaited: AwaitedStore | null;
  /** Covers the writes of the snapshots that were merged in full; null once all of them are claimed. */
  readonly snapshot: VersionVector | null;
  readonly corrections: readonly Correction[];
  /** The starts of the origin `of` since its writes last reached a peer. */
  readonly starts: { readonly of: Origin; readonly gaps: readonly Gap[] };
  /** True if a member may run an earlier edition. */
  readonly isMixed: boolean;
}

export interface StoreProgress extends StoreCursor {
  /** Covers the writes that all pages so far include. */
  readonly vector: VersionVector;
  /** The `seen` of the last reply. */
  readonly target: VersionVector;
}

/** Writes that came in the pages of `from`, and are not claimed yet. */
export interface AwaitedStore {
  readonly from: Origin;
  readonly vector: VersionVector;
  /** True if the replica serves no session meanwhile. */
  readonly isBehind: boolean;
}

/** The links that a replica remembers. */
export interface StoredLinks {
  readonly links: readonly { readonly peer: ReplicaId; readonly address: Address; readonly by: LinkAsker }[];
  /** Peers that an operator cut off. */
  readonly cut: readonly ReplicaId[];
}

/** Stores the links of a replica. */
export interface LinkStore {
  load(): StoredLinks;
  /** The links are durable when this returns. Throws ERR_STORAGE. */
  save(links: StoredLinks): void;
}

/** Connects a replica to its peers. */
export interface PeerDialer<Op> {
  /** Never fails by itself: if nobody listens at the address, the pulls fail. */
  dial(peer: ReplicaId, address: Address): LinkConnection<Op>;
}

/** The connection of a link. It also carries the pushes to a peer that cannot pull. */
export type LinkConnection<Op> = PeerConnection<Op> & ImportConnection<Op>;

/*
 * The connections by which others reach a replica, each with the calls that it makes. `close` ends the calls that are
 * under way with ERR_CLOSED.
 */

interface Closing {
  close(): void;
}

/** Connects a replica to one peer. */
export type PeerConnection<Op> = Asking<Op, never, 'pull' | 'news'> & Closing;

/** Connects a client to one replica. */
export type ClientConnection<Op, Value> = Asking<Op, Value, 'write' | 'read' | 'readMany'> & Closing;

/** Connects a program's sessions to one replica. */
export type SessionConnection<Op, Value> = ClientConnection<Op, Value> &
  Asking<Op, Value, 'scan' | 'holds' | 'writeState' | 'watch' | 'history' | 'conflicts'>;

/** Connects an operator, or the master, to one replica. */
export type AdminConnection<Op, Value> = Asking<
  Op,
  Value,
  'status' | 'link' | 'unlink' | 'stabilize' | 'store' | 'log' | 'retire' | 'digest' | 'shutdown'
> &
  Closing;

/** Makes bundles from a replica, and has it take them. */
export type BundleConnection<Op> = Asking<Op, never, 'exportBatch' | 'beginImport' | 'importBatch'>;

/** Brings a replica's writes to a peer that cannot ask for them. */
export type ImportConnection<Op> = Asking<Op, never, 'beginImport' | 'importBatch'> & Closing;

/** The calls that a replica answers, however it is reached. */
export interface ReplicaService<Op, Value> extends Answering<Op, Value> {
  /**
   * Notes that part of a large call has arrived. It may be the next part of an import, which takes a while over a slow
   * link.
   */
  arriving(): void;
}

/** The part of a replica that makes and takes bundles. */
export interface BundleService<Op> extends Answering<Op, never, 'exportBatch' | 'beginImport' | 'importBatch'> {
  arriving(): void;
  /**
   * Pulls the writes that a bundle offers through `way`, which answers as the maker of the bundle would. Calls `done`
   * when all of them are taken and durable. The caller closes `way`.
   */
  pullThrough(offer: BundleOffer, way: PeerConnection<Op>, done: Done<void>): void;
}

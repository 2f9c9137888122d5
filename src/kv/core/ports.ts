import type { Address } from '../../base/address.js';
import type { Origin, ReplicaId } from '../../base/ids.js';
import type { Done } from '../../base/outcome.js';
import type { Answering, Asking } from './calls.js';
import type { AcceptClockState } from './clock.js';
import type { RetentionState } from './compaction/retention.js';
import type { LinkAsker } from './messages/admin.js';
import type { BundleOffer } from './messages/bundle.js';
import type { ClockSkip, Correction, Fork, Gap, Resume, SnapshotCursor } from './messages/messages.js';
import type { TimeOfDayState } from './time-of-day.js';
import type { VersionVector } from './version-vector.js';
import type { Write } from './write.js';

/**
 * Stores the writes and metadata of a replica. Reads are synchronous and see every earlier change. A crash atomically
 * rolls back the changes since the last successful `flush`. Implementations run `runStorageConformance`.
 */
export interface ReplicaStorage<Op> {
  /** The writes on `key` in the log, in stamp order. Callers must not keep or modify the array. */
  history(key: string): readonly Write<Op>[];
  /** Adds a write at `position` of its key's history. The key must not have a write with its stamp. */
  insert(write: Write<Op>, position: number): void;
  /** Like repeated `insert` into a non-empty history, with ascending `positions`, but in linear time. */
  insertAll(key: string, writes: readonly Write<Op>[], positions: readonly number[]): void;
  /** Removes the write at `position` of the history of `key`, or `count` writes from there on. */
  remove(key: string, position: number, count?: number): void;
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
  /** Visits the keys beyond `after` in either order, until `visit` returns false. `visit` must not change anything. */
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
}

/** The writes under a key. Callers neither keep nor change it. */
export interface KeyEntry<Op> {
  readonly base: Write<Op> | null;
  readonly history: readonly Write<Op>[];
}

/** Receives a key and its entry. Returns true to continue. */
export type Visit<Op> = (key: string, entry: KeyEntry<Op>) => boolean;

/** The metadata that a replica stores beside its writes and `seen`. */
export interface ReplicaState {
  /** Writes up to this accept time are compacted; 0 if none are. */
  readonly baseTime: number;
  /** For each origin, the highest compacted accept time. */
  readonly baseVector: VersionVector;
  /** Covers the former stamps of moved writes. */
  readonly replaced: VersionVector;
  /** The origins that were retired. */
  readonly retired: readonly Origin[];
  /** The replica issues no more stamps at or below this accept time. */
  readonly clock: number;
  /** The accept time up to which its own writes are known to have reached a peer; absent if that was not stored. */
  readonly delivered?: number;
  /** The members that are known to run edition 2 or later; absent: none. */
  readonly current?: readonly Origin[];
  /** The active or interrupted pull; null if there is none. */
  readonly resume: Resume | null;
  /** The position in a peer's snapshot; null unless a snapshot transfer is in progress. */
  readonly store: SnapshotCursor | null;
  /** Absent in the state of an earlier edition. */
  readonly compaction?: CompactionState;
}

/** The optional fields are absent in the state of edition 3. */
export interface CompactionState extends Partial<ArchiveCounts> {
  readonly retention: RetentionState;
  /** The size of the trails that are kept for absent members. */
  readonly trailBytes?: number;
  /** Covers every delete whose tombstone was dropped. */
  readonly forgotten: VersionVector;
  readonly pages: SnapshotProgress | null;
  readonly awaited: AwaitedSnapshot | null;
  /** Covers the writes of the snapshots that were merged in full; null once all of them are claimed. */
  readonly snapshot: VersionVector | null;
  readonly corrections: readonly Correction[];
  readonly staged?: readonly StagedSnapshot[];
  readonly gaps?: readonly Gap[];
  readonly lineage?: LineageState;
  /** The last reading of the wall clock in edition 4 and the start of a doubted jump, with the offset of the skip. */
  readonly wall?: {
    readonly last?: number;
    readonly jump?: { readonly from: number } | null;
    readonly skip: ClockSkip | null;
  };
  /** Absent before edition 5. */
  readonly clocks?: ClocksState;
  /** See `ConflictIndex`. Absent before edition 5. */
  readonly judged?: VersionVector;
  /** True if a member may run edition 1 or 2. */
  readonly isMixed: boolean;
}

export interface ClocksState extends TimeOfDayState {
  readonly accept: AcceptClockState | null;
  /** See `DriftLimit.spentUpTo`. */
  readonly spentUpTo: number;
  /** See `Membership.undated`. */
  readonly undated: readonly Origin[];
}

/** The staged entries of one snapshot transfer. */
export interface StagedSnapshot {
  /** The sender of the last page, and its vector. */
  readonly from: Origin;
  readonly target: VersionVector;
  /** Covers the compacted writes that every page reflects. */
  readonly vector: VersionVector;
  /** The numbers of its records, from `first` up to before `end`. */
  readonly first: number;
  readonly end: number;
  /** True once the last page has arrived. */
  readonly isComplete: boolean;
}

/** The part of the lineage that is stored with the replica's state. The starts are in the archive. */
export interface LineageState {
  readonly forks: readonly Fork[];
  /** The entries of `Lineage.reach` that are beyond `seen`. */
  readonly reach: VersionVector;
}

/** The number of entries in the archive, without conflicts. */
export interface ArchiveCounts {
  readonly tombstones: number;
  /** The tombstones that are those of expired values. */
  readonly expiries: number;
  /** The entries that are neither tombstones nor conflicts. */
  readonly records: number;
}

export interface SnapshotProgress extends SnapshotCursor {
  /** Covers the writes that all pages so far include. */
  readonly vector: VersionVector;
  /** The `seen` of the last reply. */
  readonly target: VersionVector;
}

/** Writes that came in the pages of `from`, and are not claimed yet. */
export interface AwaitedSnapshot {
  readonly from: Origin;
  readonly vector: VersionVector;
  /** True if the replica serves no session meanwhile. */
  readonly isBehind: boolean;
}

/** The links that a replica remembers. */
export interface StoredLinks {
  readonly links: readonly { readonly peer: ReplicaId; readonly address: Address; readonly by: LinkAsker }[];
  /** The peers that an operator unlinked. */
  readonly cut: readonly ReplicaId[];
  /** The replicas that were last found at the peers that are configured only by address. */
  readonly met?: readonly { readonly peer: ReplicaId; readonly address: Address }[];
}

/** Stores the links of a replica. */
export interface LinkStore {
  load(): StoredLinks;
  /** The links are durable when this returns. Throws ERR_STORAGE. */
  save(links: StoredLinks): void;
}

/** Connects a replica to its peers. */
export interface PeerDialer<Op> {
  /** Never fails. If nothing listens at the address, the pulls fail. */
  dial(peer: ReplicaId, address: Address): LinkConnection<Op>;
}

/** The connection of a link. It also carries the pushes to a peer that cannot pull. */
export type LinkConnection<Op> = PeerConnection<Op> & ImportConnection<Op>;

/* The kinds of connection to a replica. `close` fails the calls in flight with ERR_CLOSED. */

interface Closing {
  close(): void;
}

/** Connects a replica to one peer. */
export type PeerConnection<Op> = Asking<Op, never, 'pull' | 'news'> & Closing;

/** Connects a client to one replica. */
export type ClientConnection<Op, Value> = Asking<Op, Value, 'write' | 'read' | 'readMany'> & Closing;

/** Connects a program's sessions to one replica. */
export type SessionConnection<Op, Value> = ClientConnection<Op, Value> &
  Asking<Op, Value, 'scan' | 'holds' | 'writeState' | 'watch' | 'history' | 'conflicts'> &
  Asking<Op, Value, 'writeAttachment' | 'readAttachment'>;

/** Connects an operator, or the master, to one replica. */
export type AdminConnection<Op, Value> = Asking<
  Op,
  Value,
  'status' | 'link' | 'unlink' | 'stabilize' | 'store' | 'log' | 'retire' | 'repairClock' | 'digest' | 'shutdown'
> &
  Closing;

/** Exports and imports bundles. */
export type BundleConnection<Op> = Asking<Op, never, 'exportBatch' | 'beginImport' | 'importBatch'>;

/** Pushes a replica's writes to a peer that cannot pull them. */
export type ImportConnection<Op> = Asking<Op, never, 'beginImport' | 'importBatch'> & Closing;

/** The calls that a replica answers, however it is reached. */
export interface ReplicaService<Op, Value> extends Answering<Op, Value> {
  /** Signals that part of a large call has arrived, so that a slow import does not time out. */
  arriving(): void;
}

/** The part of a replica that exports and imports bundles. */
export interface BundleService<Op> extends Answering<Op, never, 'exportBatch' | 'beginImport' | 'importBatch'> {
  arriving(): void;
  /** Pulls a bundle's writes through `way`, and calls `done` once they are durable. The caller closes `way`. */
  pullThrough(offer: BundleOffer, way: PeerConnection<Op>, done: Done<void>): void;
}

import { CHUNK_LENGTH_MAX, SLOTS_MIN } from '../base/maps.js';

/**
 * Thresholds at which storage switches strategy or splits its work. None affects results, so the simulator lowers them
 * to reach all of that code.
 */
export interface StorageLimits {
  /** The log growth that triggers a checkpoint. It bounds the startup time and the memory of the layers. */
  readonly checkpointLogBytes: number;
  /** The log growth during a checkpoint at which flushes start to wait for the checkpoint. */
  readonly checkpointLagBytes: number;
  /**
   * The number of changed keys, or of decoded writes in their entries, that also triggers a checkpoint. Entries copied
   * from the table count towards the log size.
   */
  readonly layerKeysMax: number;
  /** The maximum numbers of writes and of keys per checkpoint commit, which blocks the thread. */
  readonly commitWrites: number;
  readonly commitKeys: number;
  /** The size of the chunks of memory that hold encoded entries. */
  readonly arenaBytes: number;
  /** The maximum number of table entries in each half of the cache, and their size. */
  readonly cachedKeysMax: number;
  readonly cachedBytesMax: number;
  /** The number of keys whose first lookup the cache remembers, a power of two. */
  readonly rememberedKeys: number;
  /** An entry with this many writes is long: a checkpoint moves most of them into pages. */
  readonly longWritesMin: number;
  /** The maximum number of writes in a page. */
  readonly pageWritesMax: number;
  /** The memory of each of the three caches of long histories: their entries, their pages, and whole histories. */
  readonly longBytesMax: number;
  /** The initial number of slots of a `KeyTable`; a power of two. */
  readonly slotsMin: number;
  /** The number of removed keys that `SortedKeys` may retain, in addition to two per live key. */
  readonly removedKeysMax: number;
  /** The length above which a chunk of a sorted map is split. */
  readonly chunkLengthMax: number;
}

/** The default limits. */
export const STORAGE_LIMITS: StorageLimits = {
  checkpointLogBytes: 16 * 1024 * 1024,
  checkpointLagBytes: 64 * 1024 * 1024,
  layerKeysMax: 65_536,
  commitWrites: 16_384,
  commitKeys: 8_192,
  arenaBytes: 64 * 1024,
  cachedKeysMax: 16_384,
  cachedBytesMax: 4 * 1024 * 1024,
  rememberedKeys: 32_768,
  longWritesMin: 16,
  pageWritesMax: 32,
  longBytesMax: 32 * 1024 * 1024,
  slotsMin: SLOTS_MIN,
  removedKeysMax: 1_024,
  chunkLengthMax: CHUNK_LENGTH_MAX,
};

import { CHUNK_LENGTH_MAX, SLOTS_MIN } from '../base/maps.js';

/**
 * Sizes and counts at which storage does something else, or does it in parts. None of them changes what it returns, so
 * a simulation reaches all of that code with small ones.
 */
export interface StorageLimits {
  /**
   * The size of the log since the last checkpoint at which the next one begins. It limits the time that opening takes
   * and the memory of the layers.
   */
  readonly checkpointLogBytes: number;
  /**
   * The number of changed keys at which a checkpoint begins, too. Their entries that were copied from the table count
   * towards the size of the log.
   */
  readonly layerKeysMax: number;
  /** The numbers of writes and of keys that one commit of a checkpoint takes. It blocks the thread meanwhile. */
  readonly commitWrites: number;
  readonly commitKeys: number;
  /** The size of the pieces of memory that hold encoded entries. */
  readonly arenaBytes: number;
  /** The most entries of the table in each half of the cache. */
  readonly cachedKeysMax: number;
  /** The number of keys whose first lookup the cache remembers, a power of two. */
  readonly askedKeys: number;
  /** An entry with this many writes is long: to decode it again for each of them would take too much time. */
  readonly longWritesMin: number;
  /** The most long entries that are cached. */
  readonly longKeysMax: number;
  /** The number of slots of an empty table of keys, a power of two. */
  readonly slotsMin: number;
  /** The number of removed keys that sorted keys may hold, beside two for each that is there. */
  readonly removedKeysMax: number;
  /** The length beyond which a chunk of a sorted map is divided. */
  readonly chunkLengthMax: number;
}

/** The limits of a storage that is given no others. */
export const STORAGE_LIMITS: StorageLimits = {
  checkpointLogBytes: 16 * 1024 * 1024,
  layerKeysMax: 65_536,
  commitWrites: 16_384,
  commitKeys: 8_192,
  arenaBytes: 64 * 1024,
  cachedKeysMax: 16_384,
  askedKeys: 32_768,
  longWritesMin: 16,
  longKeysMax: 64,
  slotsMin: SLOTS_MIN,
  removedKeysMax: 1_024,
  chunkLengthMax: CHUNK_LENGTH_MAX,
};

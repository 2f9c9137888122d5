/**
 * Sizes and counts at which the core does something else, or does it in parts. A simulation reaches all of that code
 * with small ones.
 */
export interface CoreLimits {
  /** The longest log, in writes, of a replica that has met no other, or that waits for most of the members. */
  readonly aloneWritesMax: number;
  /** Values up to this many bytes stay until they are folded, even if a write that knew them has overwritten them. */
  readonly keptBytesMax: number;
  /** About how many writes one step of `compact` folds. */
  readonly foldWrites: number;
  /** The number of keys that one step prunes. */
  readonly pruneKeys: number;
  /** The most keys that wait to be pruned. Others cost space until they are folded. */
  readonly pruningKeysMax: number;
  /** A write came late if it stands at least this far from the end of its key's history. */
  readonly lateWritesMin: number;
  /** A history with this many writes is long. To fold a shorter one whole costs less than to keep anything of it. */
  readonly longWritesMin: number;
  /** The distance in writes between the last mark of a long history and the one before it. Earlier gaps double. */
  readonly markGap: number;
  /** If a client has more client times than this on one key, nobody searches for its first write there. */
  readonly clientTimesMax: number;
  /** About how many bytes the indexes of long histories may take. The one that was used least recently goes first. */
  readonly longBytesMax: number;
  /** The most keys whose value is kept, where several writes have a part in it. */
  readonly foldedKeysMax: number;
  /** About how many bytes all remembered readings of other keys may take. */
  readonly readingsBytesMax: number;
  /** The most keys that a responder looks at for one page of its base store, whether or not they have a base. */
  readonly basePageKeysMax: number;
  /** The most entries in such a page, whatever the requester asks for. */
  readonly basePageEntriesMax: number;
  /** The most tombstones that are kept after compaction. The oldest are dropped first. */
  readonly tombstonesMax: number;
  /** The most conflicts that are kept after compaction, their size in bytes, and for how many milliseconds of uptime. */
  readonly conflictsMax: number;
  readonly conflictBytesMax: number;
  readonly conflictMsMax: number;
  /** The number of keys that one pull compares. */
  readonly compareKeys: number;
  /** The most entries in a page of a scan, whatever the client asks for. */
  readonly scanEntriesMax: number;
  /** The most keys that a page of a scan looks at. */
  readonly scanKeysMax: number;
}

/** The limits of a replica that is given no others. */
export const CORE_LIMITS: CoreLimits = {
  aloneWritesMax: 65_536,
  keptBytesMax: 256,
  foldWrites: 1_024,
  pruneKeys: 1_024,
  pruningKeysMax: 262_144,
  lateWritesMin: 1_024,
  longWritesMin: 64,
  markGap: 64,
  clientTimesMax: 16,
  longBytesMax: 128 * 1024 * 1024,
  foldedKeysMax: 1_024,
  readingsBytesMax: 32 * 1024 * 1024,
  basePageKeysMax: 65_536,
  basePageEntriesMax: 16_384,
  tombstonesMax: 100_000,
  conflictsMax: 10_000,
  conflictBytesMax: 32 * 1024 * 1024,
  conflictMsMax: 30 * 86_400_000,
  compareKeys: 4_096,
  scanEntriesMax: 4_096,
  scanKeysMax: 8_192,
};

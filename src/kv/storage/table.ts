import type { BytesPart } from '../../base/byte-codec.js';
import { assert, type Done, succeed } from '../../base/outcome.js';

/**
 * The ordered, transactional table on disk that holds the checkpoints of a replica's storage. Reads are synchronous and
 * see the last commit. An iterator must be drained before the caller yields, so that no commit interleaves.
 */
export interface Table {
  /** The keys in ascending order of code points, after `after` if it is given. */
  keys(after?: string): Iterator<string>;
  /** The entry that was committed for `key`; undefined if there is none. It is valid until the next read. */
  entry(key: string): BytesPart | undefined;
  /**
   * Visits the keys beyond `after`, or all if it is null, with their entries; in descending order if `reverse` is true.
   * Each entry is valid until the next read. It ends after the last key, or when `visit` returns false.
   */
  walk(after: string | null, reverse: boolean, visit: (key: string, found: BytesPart) => boolean): void;
  /** The page of a long history; undefined if there is none. It is valid until the next read. */
  page(id: number): BytesPart | undefined;
  /** The highest ID of a page; 0 if there is none. */
  lastPage(): number;
  /** Returns the writes of an origin with accept times above `after`, up to `upTo`, several at a time. */
  run(ordinal: number, after: number, upTo: number): Iterator<RunWrites>;
  /** The approximate number of writes that `run` would return. */
  count(ordinal: number, after: number, upTo: number): number;
  /** The metadata of the last commit; undefined before the first. */
  meta(): Uint8Array | undefined;
  /** Atomically makes all changes durable. Only one commit may be in flight. */
  commit(changes: TableChanges, done: Done<void>): void;
  /** Removes the bytes of replaced and removed records from the file, if it keeps any. Commits wait meanwhile. */
  purge?(done: Done<void>): void;
  close(done: Done<void>): void;
}

/** An empty, read-only table. */
export const EMPTY_TABLE: Table = {
  entry: () => undefined,
  keys: () => [].values(),
  walk: () => undefined,
  page: () => undefined,
  lastPage: () => 0,
  run: () => [].values(),
  count: () => 0,
  meta: () => undefined,
  commit: () => assert(false, 'the empty table is read-only'),
  close: (done) => done(succeed(undefined)),
};

/** Puts the entry of a key; null if the key has no data any more. */
export type PutEntry = (key: string, entry: BytesPart | null) => void;

/** A new page, or null to remove one if it exists. */
export type PageChange = readonly [id: number, page: BytesPart | null];

export interface TableChanges {
  /** Puts each changed entry. The entries must stay valid until the commit completes. */
  readonly entries: (put: PutEntry) => void;
  /** The changed pages of those entries. */
  readonly pages?: readonly PageChange[];
  /** The changes to the runs of origins, by ordinal. */
  readonly runs: Iterable<readonly [ordinal: number, changes: RunChanges]>;
  readonly meta: Uint8Array;
}

/** Writes of one origin, ascending by accept time and key. Stored as parallel arrays, because there are many. */
export interface RunWrites {
  readonly times: readonly number[];
  readonly keys: readonly string[];
}

/** Changes to the run of one origin. */
export interface RunChanges extends RunWrites {
  /** For each write, true if it was added and false if it was removed. Null if all were added. */
  readonly present: readonly boolean[] | null;
}

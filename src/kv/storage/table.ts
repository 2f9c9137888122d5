import type { BytesPart } from '../../base/byte-codec.js';
import { assert, type Done, succeed } from '../../base/outcome.js';

/**
 * The ordered, transactional table on disk that holds the checkpoints of a replica's storage. Reads are synchronous and
 * see the last commit. An iterator must be used up before the caller gives up control, so that no commit comes in
 * between.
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
  /** Returns the writes of an origin with accept times above `after`, up to `upTo`, several at a time. */
  run(ordinal: number, after: number, upTo: number): Iterator<RunWrites>;
  /** The approximate number of writes that `run` would return. */
  count(ordinal: number, after: number, upTo: number): number;
  /** The description that the last commit stored; undefined before the first. */
  meta(): Uint8Array | undefined;
  /** Makes all changes durable, or none if it fails. Only one commit may be under way. */
  commit(changes: TableChanges, done: Done<void>): void;
  close(done: Done<void>): void;
}

/** A table to which nothing was ever committed, and nothing can be. */
export const EMPTY_TABLE: Table = {
  entry: () => undefined,
  keys: () => [].values(),
  walk: () => undefined,
  run: () => [].values(),
  count: () => 0,
  meta: () => undefined,
  commit: () => assert(false, 'an empty table is only read'),
  close: (done) => done(succeed(undefined)),
};

/** Puts the entry of a key; null if the key has no data any more. */
export type PutEntry = (key: string, entry: BytesPart | null) => void;

export interface TableChanges {
  /** Puts each changed entry. The entries must stay valid until the commit has answered. */
  readonly entries: (put: PutEntry) => void;
  /** The changes to the runs of origins, by ordinal. */
  readonly runs: Iterable<readonly [ordinal: number, changes: RunChanges]>;
  readonly meta: Uint8Array;
}

/**
 * Writes of one origin, ascending by accept time and key. There are many, so times and keys are in arrays of their own.
 */
export interface RunWrites {
  readonly times: readonly number[];
  readonly keys: readonly string[];
}

/** Changes to the run of one origin. */
export interface RunChanges extends RunWrites {
  /** For each write, true if it was added and false if it was removed. Null if all were added. */
  readonly present: readonly boolean[] | null;
}

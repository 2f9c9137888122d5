import { renameSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import type { Database } from 'lmdb';
import { flushFile } from '../../../disk/node/flush.js';
import { removeLeftover } from '../../../disk/node/remove-leftover.js';
import {
  DATA_FILE,
  LEAST_KEY,
  type LmdbEnvironment,
  openEnvironment,
  openHistories,
  openTails,
  putLast,
  spaceIn,
  type Tree,
  transact,
} from './lmdb-environment.js';

/** The size in bytes below which a file is not repacked. */
export const REPACKED_BYTES_MIN = 1024 * 1024;
/**
 * The ratio of file size to content size that triggers repacking: at a clean shutdown, and while in use. Both files
 * exist until the repacking is done.
 */
export const BLOAT_MAX_AT_END = 1.5;
export const BLOAT_MAX_IN_USE = 2.5;
/** The per-entry overhead in a page: a header and an offset. */
const NODE_BYTES = 10;
/** The minimum number of changes that is a representative sample of all entries. */
const SAMPLE_MIN = 1_000;
/**
 * The largest table, in entries, whose repacking a commit or a shutdown waits for: a second or two. For a larger table,
 * they abandon the repacking.
 */
export const AWAITED_ENTRIES_MAX = 500_000;
/** The same limit for the size of its contents. */
export const AWAITED_BYTES_MAX = 512 * 1024 * 1024;
/** The amount of free pages that triggers repacking regardless of how many entries changed. */
export const FREE_BYTES_MIN = 4 * 1024 * 1024;
/** The limits of one step, which blocks this thread. */
const STEP_ENTRIES = 1_000;
const STEP_BYTES_MAX = 1024 * 1024;

/** Counts the changes to a table since it was opened or repacked, to estimate the size of its entries. */
export class ChangedEntries {
  #written = 0;
  #bytes = 0;
  #removed = 0;

  /** `bytes` is the space that the entry takes in the file. */
  wrote(bytes: number): void {
    this.#written += 1;
    this.#bytes += bytes + NODE_BYTES;
  }

  removed(): void {
    this.#removed += 1;
  }

  /**
   * True if the file is more than `bloatMax` times as large as its contents, and about half of the entries changed
   * since counting began. LMDB never shrinks a file: split pages and pages whose entries shrank stay half empty, and
   * free pages stay in the file.
   */
  showBloat(environment: LmdbEnvironment, fileBytesMin: number, bloatMax: number): boolean {
    const changed = this.#written + this.#removed;
    if (changed < SAMPLE_MIN) return false;
    const { file, free } = spaceIn(environment);
    if (file < fileBytesMin) return false;
    const { entryCount } = environment.entries.getStats() as { entryCount: number };
    const { treeLeafPageCount } = environment.runs.getStats() as Tree;
    const histories = environment.histories?.getStats() as Tree | undefined;
    const otherPages = treeLeafPageCount + (histories ? histories.treeLeafPageCount + histories.overflowPages : 0);
    const isSampled = this.#written >= SAMPLE_MIN;
    const filled = (entryCount * this.#bytes) / this.#written + otherPages * environment.pageBytes;
    const needed = isSampled ? Math.min(filled, file - free) : file - free;
    return file > bloatMax * needed && changed * 2 > entryCount;
  }
}

/**
 * True if at least `freeBytesMin` bytes, and a third of the file, are free pages. Repacking then copies at most twice as
 * much as was freed.
 */
export function hasManyFreePages(environment: LmdbEnvironment, freeBytesMin: number): boolean {
  const { file, free } = spaceIn(environment);
  return free >= freeBytesMin && 3 * free > file;
}

/**
 * Repacks a table: writes its contents to a new file in order, so that every page is full, while the table stays in
 * use. The new file then replaces the old one. A commit meanwhile abandons the repacking.
 */
export class Repacking {
  readonly #path: string;
  readonly #folder: string;
  isAbandoned = false;

  /** `path` is the table's directory, and `name` that of a directory in it for the new file, which must not exist. */
  constructor(path: string, name: string) {
    this.#path = path;
    this.#folder = join(path, name);
  }

  /** Writes the new file. Unless the repacking was abandoned, the file is then synced and closed. */
  async copy(from: LmdbEnvironment): Promise<void> {
    const to = openEnvironment(this.#folder, { noSync: true });
    try {
      if (from.tails !== null) await this.#copyAll(to, from.tails, openTails(to.root));
      if (from.histories !== null) await this.#copyAll(to, from.histories, openHistories(to.root));
      await this.#copyAll(to, from.entries, to.entries);
      await this.#copyAll(to, from.runs, to.runs);
      await this.#copyAll(to, from.meta, to.meta);
    } finally {
      await to.root.close();
    }
    if (this.isAbandoned) return;
    const file = await open(join(this.#folder, DATA_FILE), 'r+');
    await flushFile(file).finally(() => file.close());
  }

  /**
   * Replaces the old file with the new one, which must have the same contents. The caller must close the old file
   * first, since Windows refuses to replace an open one, and sync the directory afterwards. Throws if there was a commit
   * since the copy.
   */
  replaceOriginal(): void {
    if (this.isAbandoned) throw new Error('the table has changed');
    renameSync(join(this.#folder, DATA_FILE), join(this.#path, DATA_FILE));
  }

  /** Removes the directory of the new file, and the file unless it has replaced the old one. */
  cleanUp(): void {
    removeLeftover(this.#folder);
  }

  async #copyAll<K extends string | Buffer>(
    { root }: LmdbEnvironment,
    from: Database<Buffer, K>,
    to: Database<Buffer, K>,
  ): Promise<void> {
    let last: K | undefined;
    do {
      const range = { limit: STEP_ENTRIES, start: last ?? (LEAST_KEY as K), exclusiveStart: last !== undefined };
      last = undefined;
      let bytes = 0;
      const step: { readonly key: K; readonly value: Buffer }[] = [];
      for (const entry of from.getRange(range)) {
        step.push(entry);
        last = entry.key;
        bytes += entry.value.length;
        if (bytes > STEP_BYTES_MAX) break;
      }
      if (step.length > 0) {
        await transact(root, () => {
          for (const { key, value } of step) putLast(to, key, value);
        });
      }
    } while (last !== undefined && !this.isAbandoned);
    // LMDB silently drops an append that is out of order. An incomplete copy must fail here, or it would replace the
    // only file that has the missing records.
    const [copied, there] = [to, from].map((database) => (database.getStats() as { entryCount: number }).entryCount);
    if (copied !== there && !this.isAbandoned) throw new Error(`copied only ${copied} of ${there} records`);
  }
}

import type { BytesPart } from '../../../base/byte-codec.js';
import { BaristaError } from '../../../base/errors.js';
import { SortedMap } from '../../../base/maps.js';
import { type Done, fail, succeed } from '../../../base/outcome.js';
import { afterTime, compareRunPositions, type RunPosition } from '../../../kv/core/model/write.js';
import { SortedKeys } from '../../../kv/storage/sorted-keys.js';
import type { RunWrites, Table, TableChanges } from '../../../kv/storage/table.js';

/**
 * A table in memory. Its commits are atomic, as the port requires. They complete immediately, or when a test releases
 * them.
 */
export class MemoryTable implements Table {
  readonly #entries = new Map<string, Uint8Array>();
  readonly #sortedKeys = new SortedKeys(this.#entries);
  /** The writes of each origin ordinal, by accept time and key. */
  readonly #runs = new Map<number, SortedMap<RunPosition, string>>();
  readonly pages = new Map<number, Uint8Array>();
  #meta: Uint8Array | undefined;
  /** Each function completes one held commit. */
  readonly held: (() => void)[] = [];
  holdCommits = false;
  /** Called for each commit that is held. */
  onHeld: () => void = () => undefined;
  failCommits = false;
  commits = 0;

  entry(key: string): BytesPart | undefined {
    return partOf(this.#entries.get(key));
  }

  page(id: number): BytesPart | undefined {
    return partOf(this.pages.get(id));
  }

  lastPage(): number {
    return [...this.pages.keys()].reduce((last, id) => Math.max(last, id), 0);
  }

  keys(after?: string): Iterator<string> {
    return this.#sortedKeys.after(after);
  }

  walk(after: string | null, reverse: boolean, visit: (key: string, found: BytesPart) => boolean): void {
    for (const key of this.#sortedKeys.beyond(after, reverse)) {
      const found = this.entry(key);
      if (found !== undefined && !visit(key, found)) return;
    }
  }

  *run(ordinal: number, after: number, upTo: number): Generator<RunWrites, undefined> {
    const cursor = this.#runs.get(ordinal)?.cursor(afterTime(after));
    for (let at = cursor?.key(); at !== undefined && at.acceptTime <= upTo; at = cursor?.key()) {
      yield { times: [at.acceptTime], keys: [cursor?.take() as string] };
    }
    return undefined;
  }

  count(ordinal: number, after: number, upTo: number): number {
    return this.#runs.get(ordinal)?.count(afterTime(after), afterTime(upTo)) ?? 0;
  }

  meta(): Uint8Array | undefined {
    return this.#meta;
  }

  commit({ entries, pages = [], runs, meta }: TableChanges, done: Done<void>): void {
    const copies: (readonly [string, Uint8Array | null])[] = [];
    entries((key, entry) => {
      copies.push([key, entry && copyOf(entry)]);
    });
    const changes = { entries: copies, runs: [...runs], meta: new Uint8Array(meta) };

    const end = (): void => {
      if (this.failCommits) return done(fail(new BaristaError('ERR_STORAGE', 'the disk is full')));
      this.commits += 1;
      for (const [key, entry] of changes.entries) this.#set(key, entry);
      for (const [id, page] of pages) {
        if (page === null) this.pages.delete(id);
        else this.pages.set(id, copyOf(page));
      }
      for (const [ordinal, { times, keys, present }] of changes.runs) {
        const run = this.#runs.get(ordinal) ?? new SortedMap<RunPosition, string>(compareRunPositions);
        this.#runs.set(ordinal, run);
        for (const [at, key] of keys.entries()) {
          const acceptTime = times[at] as number;
          if (present?.[at] === false) run.delete({ acceptTime, key });
          else run.set({ acceptTime, key }, key);
        }
      }
      this.#meta = changes.meta;
      done(succeed(undefined));
    };
    if (!this.holdCommits) return end();
    this.held.push(end);
    this.onHeld();
  }

  /** Drops the pending commits, as a crash does. */
  crash(): void {
    this.held.length = 0;
  }

  /** Returns a copy of this table. */
  copy(): MemoryTable {
    const copy = new MemoryTable();
    for (const [key, entry] of this.#entries) copy.#set(key, entry);
    for (const [ordinal, run] of this.#runs) {
      const writes = new SortedMap<RunPosition, string>(compareRunPositions);
      for (const [at, key] of run.entries()) writes.set(at, key);
      copy.#runs.set(ordinal, writes);
    }
    for (const [id, page] of this.pages) copy.pages.set(id, page);
    copy.#meta = this.#meta;
    return copy;
  }

  close(done: Done<void>): void {
    done(succeed(undefined));
  }

  #set(key: string, entry: Uint8Array | null): void {
    if (entry === null) {
      this.#entries.delete(key);
      return;
    }
    const isNew = !this.#entries.has(key);
    this.#entries.set(key, entry);
    if (isNew) this.#sortedKeys.add(key);
  }
}

function partOf(bytes: Uint8Array | undefined): BytesPart | undefined {
  return bytes && { bytes, start: 0, end: bytes.length };
}

function copyOf({ bytes, start, end }: BytesPart): Uint8Array {
  return new Uint8Array(bytes.subarray(start, end));
}

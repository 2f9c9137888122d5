import type { BaristaError } from '../../base/errors.js';
import { countBefore } from '../../base/maps.js';
import type { StorageLimits } from '../../disk/limits.js';
import { isEmpty } from '../core/keys/key-history.js';
import { type CheckpointMeta, encodeMeta, type StoredPart } from './checkpoint-meta.js';
import { EntryArena } from './entry-arena.js';
import type { Layer } from './layer.js';
import { PagedEntry } from './paged-entry.js';
import { noEntry, type OriginDictionary, type RecordFormat } from './record-format.js';
import type { PageChange, PutEntry, RunChanges, Table, TableChanges } from './table.js';

/**
 * The minimum number of parts. LMDB copies the pages that a part changes, and can reuse those replaced two parts
 * earlier. So more parts leave fewer free pages in the file.
 */
const PARTS_MIN = 8;

type OriginChanges = readonly [ordinal: number, changes: RunChanges];

/**
 * Commits a layer to the table in parts, each a key range. No part blocks this thread for long, and the copy-on-write
 * table can reuse the pages that earlier parts replaced.
 *
 * Between two parts, only some keys in the table have the layer's changes. The metadata includes all changes from the
 * first part on, and lists the stored parts (`StoredPart`). Recovery then replays only the changes that each key's part
 * is missing. Runs are stored first, because storing them is idempotent.
 */
export class Checkpoint<Op> {
  readonly #table: Table;
  readonly #format: RecordFormat<Op>;
  readonly #meta: CheckpointMeta;
  readonly #runs: OriginChanges[][];
  readonly #layer: Layer<Op>;
  readonly #keys: KeyRange[];
  /** The parts stored so far. */
  #parts: readonly StoredPart[];

  /**
   * `meta` describes the checkpoint including this layer, except that `from` and `parts` still have their previous
   * values.
   */
  constructor(
    table: Table,
    format: RecordFormat<Op>,
    dictionary: OriginDictionary,
    layer: Layer<Op>,
    meta: CheckpointMeta,
    { commitWrites, commitKeys }: StorageLimits,
  ) {
    this.#table = table;
    this.#format = format;
    this.#meta = meta;
    this.#parts = meta.parts;
    this.#runs = splitRuns(layer, dictionary, commitWrites);
    this.#layer = layer;
    this.#keys = splitKeys(layer.entries.keys(), Math.min(commitKeys, Math.ceil(layer.entries.size / PARTS_MIN)));
  }

  /** Stores the remaining parts. Completes with null, or with the error and the parts stored so far. */
  run(done: (failure: { readonly parts: readonly StoredPart[]; readonly error: BaristaError } | null) => void): void {
    const runs = this.#runs.shift() ?? [];
    // Keys wait for the last of the runs, because recovery skips the changes of stored keys. A crash would otherwise
    // leave writes that are in their key's history but in no run, where no pull finds them.
    const range = (this.#runs.length > 0 ? undefined : this.#keys.shift()) ?? NO_KEYS;
    const isLast = this.#runs.length === 0 && this.#keys.length === 0;
    const { segment } = this.#meta;
    // A part is identified by its last key in UTF-16 order.
    const keys = range.from === null ? range.keys.sort() : range.keys;
    const upTo = keys.at(-1);
    // An earlier checkpoint may have stored keys beyond `upTo` before it failed or the process crashed. Its part stays
    // listed until this checkpoint passes it. Otherwise another crash would replay the changes of those keys twice.
    const parts =
      upTo === undefined ? this.#parts : [...this.#parts.filter((part) => part.upTo > upTo), { segment, upTo }];
    const meta = isLast ? { ...this.#meta, from: segment, parts: [] } : { ...this.#meta, parts };
    const changes: TableChanges = {
      entries: (put) => this.#putAll(range, put),
      pages: this.#pagesOf(keys),
      runs,
      meta: encodeMeta(meta),
    };
    this.#table.commit(changes, (committed) => {
      if (!committed.ok) return done({ parts: this.#parts, error: committed.error });
      this.#parts = parts;
      if (isLast) done(null);
      else this.run(done);
    });
  }

  /** The changed pages of these keys. They share a commit with the entries that list them. */
  #pagesOf(keys: readonly string[]): readonly PageChange[] {
    const { pages } = this.#layer;
    if (pages.size === 0) return [];
    const encoded = new EntryArena();
    const changes: PageChange[] = [];
    for (const key of keys) {
      for (const [id, history] of pages.get(key) ?? [])
        changes.push([id, history && encoded.at(this.#format.encodeEntry({ base: null, history }, encoded))]);
    }
    return changes;
  }

  #putAll({ keys, from }: KeyRange, put: PutEntry): void {
    const { entries } = this.#layer;
    const encodedNow = new EntryArena();
    for (let at = 0; at < keys.length; at++) {
      const key = keys[at] as string;
      const entry = (from === null ? entries.get(key) : entries.valueAt(from + at)) ?? noEntry();
      if (typeof entry === 'number') put(key, this.#layer.encodedEntry(entry));
      else if (isEmpty(entry)) put(key, null);
      else
        put(
          key,
          encodedNow.at(this.#format.encodeEntry(entry instanceof PagedEntry ? entry.sealed : entry, encodedNow)),
        );
    }
  }
}

function splitRuns<Op>(layer: Layer<Op>, dictionary: OriginDictionary, writesMax: number): OriginChanges[][] {
  const parts: OriginChanges[][] = [];
  let left = 0;
  for (const [origin, run] of layer.runs) {
    const ordinal = dictionary.ordinalOf(origin);
    const { times, keys, present } = run.changes();
    for (let from = 0; from < times.length;) {
      if (left === 0) {
        parts.push([]);
        left = writesMax;
      }
      const to = Math.min(from + left, times.length);
      const part = {
        times: times.slice(from, to),
        keys: keys.slice(from, to),
        present: present?.slice(from, to) ?? null,
      };
      parts.at(-1)?.push([ordinal, part]);
      left -= to - from;
      from = to;
    }
  }
  return parts;
}

interface KeyRange {
  readonly keys: string[];
  /**
   * The index of the first key in the layer, if the layer's keys are sorted. Otherwise null, and `keys` is unsorted
   * too.
   */
  readonly from: number | null;
}

const NO_KEYS: KeyRange = { keys: [], from: null };

/** Splits keys into consecutive ranges of about `length` keys. */
function splitKeys(keys: readonly string[], length: number): KeyRange[] {
  const count = Math.ceil(keys.length / length);
  if (keys.every((key, at) => at === 0 || (keys[at - 1] as string) < key)) {
    return Array.from({ length: count }, (_, i) => ({
      keys: keys.slice(i * length, (i + 1) * length),
      from: i * length,
    }));
  }
  // Keys are in modification order, so every n-th one is as good as a random sample.
  const step = Math.max(1, Math.floor(keys.length / (16 * count)));
  const sample: string[] = [];
  for (let at = 0; at < keys.length; at += step) sample.push(keys[at] as string);
  sample.sort();
  const ends = Array.from({ length: Math.max(0, count - 1) }, (_, i) => {
    return sample[Math.floor(((i + 1) * sample.length) / count)] as string;
  });
  const parts: string[][] = Array.from({ length: count }, () => []);
  for (const key of keys) parts[countBefore(ends.length, (at) => (ends[at] as string) < key)]?.push(key);
  return parts.filter((part) => part.length > 0).map((part) => ({ keys: part, from: null }));
}

import { compareKeys } from '../../../base/ids.js';
import { ARCHIVE_KEYS } from '../../../base/limits.js';
import type { ReplicaStorage, Visit } from '../ports.js';
import type { VersionVector } from '../version-vector.js';
import type { Write } from '../write.js';

const TOMBSTONES = `${ARCHIVE_KEYS}t`;
const CONFLICTS = `${ARCHIVE_KEYS}c`;
const ARCHIVE_END = `${ARCHIVE_KEYS}z`;

/** Stores compacted tombstones and conflicts as bases under reserved keys, which scans skip. */
export class Archive<Op> {
  readonly #storage: ReplicaStorage<Op>;
  tombstones: number;
  /** Covers every delete whose tombstone was dropped. */
  readonly forgotten: VersionVector;
  /** The current sweep: its position, the accept time up to which it drops, and the oldest tombstone it kept. */
  #sweep = { after: null as string | null, upTo: 0, oldest: Number.POSITIVE_INFINITY };

  constructor(storage: ReplicaStorage<Op>, tombstones: number, forgotten: VersionVector) {
    this.#storage = storage;
    this.tombstones = tombstones;
    this.forgotten = forgotten.clone();
  }

  tombstone(key: string): Write<Op> | null {
    const kept = this.tombstones === 0 ? null : this.#storage.base(TOMBSTONES + key);
    return kept && { ...kept, key };
  }

  bury(tombstone: Write<Op>): void {
    const key = TOMBSTONES + tombstone.key;
    if (this.#storage.base(key) === null) this.tombstones += 1;
    this.#storage.setBase(key, { ...tombstone, key });
  }

  /** The deleted keys after `after`, ascending. */
  deleted(after: string | null): Generator<string, undefined> {
    return this.#under(TOMBSTONES, after);
  }

  /** Above `max` tombstones, examines `count` and drops those in the oldest quarter of time. True if more remain. */
  sweep(max: number, count: number, latest: number): boolean {
    const sweep = this.#sweep;
    if (this.tombstones <= max && sweep.after === null) return false;
    const keys: string[] = [];
    for (const key of this.deleted(sweep.after)) if (keys.push(key) === count) break;
    for (const key of keys) {
      const { origin, acceptTime } = this.tombstone(key) as Write<Op>;
      if (acceptTime > sweep.upTo || this.tombstones <= max / 2) sweep.oldest = Math.min(sweep.oldest, acceptTime);
      else {
        this.#storage.setBase(TOMBSTONES + key, null);
        this.forgotten.raise(origin, acceptTime);
        this.tombstones -= 1;
      }
    }
    sweep.after = keys.at(-1) ?? null;
    if (keys.length === count) return true;
    const oldest = Math.min(sweep.oldest, latest);
    this.#sweep = { after: null, upTo: oldest + (latest - oldest) / 4, oldest: Number.POSITIVE_INFINITY };
    return this.tombstones > max && sweep.oldest <= latest;
  }

  /** The losing writes, each with its label. */
  conflicts(): readonly (readonly [label: string, write: Write<Op>])[] {
    return Array.from(this.#under(CONFLICTS, null), (label) => [
      label,
      this.#storage.base(CONFLICTS + label) as Write<Op>,
    ]);
  }

  setConflict(label: string, write: Write<Op> | null): void {
    const key = CONFLICTS + label;
    this.#storage.setBase(key, write && { ...write, key });
  }

  /** As in `ReplicaStorage`, without the archive. */
  *keys(after?: string): Generator<string, undefined> {
    for (const key of iterable(this.#storage.keys(after))) {
      if (key.startsWith(ARCHIVE_KEYS)) return yield* iterable(this.#storage.keys(ARCHIVE_END));
      yield key;
    }
    return undefined;
  }

  /** As in `ReplicaStorage`, without the archive. */
  walk(after: string | null, reverse: boolean, visit: Visit<Op>): void {
    const isPast = after !== null && compareKeys(after, ARCHIVE_KEYS) > 0 !== reverse;
    if (isPast) return this.#storage.walk(after, reverse, visit);
    let isReached = false;
    this.#storage.walk(after, reverse, (key, entry) => {
      isReached = key.startsWith(ARCHIVE_KEYS);
      return !isReached && visit(key, entry);
    });
    if (isReached) this.#storage.walk(reverse ? ARCHIVE_KEYS : ARCHIVE_END, reverse, visit);
  }

  /** As in `ReplicaStorage`, without the archive. */
  *expiring(upTo: number): Generator<Write<Op>, undefined> {
    for (const base of iterable(this.#storage.expiring(upTo))) if (!base.key.startsWith(ARCHIVE_KEYS)) yield base;
    return undefined;
  }

  *#under(prefix: string, after: string | null): Generator<string, undefined> {
    for (const key of iterable(this.#storage.keys(prefix + (after ?? '')))) {
      if (!key.startsWith(prefix)) break;
      yield key.slice(prefix.length);
    }
    return undefined;
  }
}

export function iterable<T>(iterator: Iterator<T>): Iterable<T, undefined> {
  return { [Symbol.iterator]: () => iterator };
}

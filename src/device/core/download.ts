import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { Task } from '../../base/task.js';
import type { Clock } from '../../base/time.js';
import { RANGES_MAX, WROTE_MAX } from '../protocol/limits.js';
import type { Change, Entry, StateEnd, StatePage, SyncRequest, Welcome, WireConflict } from '../protocol/messages.js';
import { digestOf, isUnder, withDigest } from '../protocol/values.js';
import type { Update } from './journal.js';
import { type Meta, withRefusals } from './meta.js';
import { byKey, merged, positionOf, sizeOf } from './pages.js';
import { listedLosses, problemChanges, problemsOfState } from './state-problems.js';
import type { Store } from './store.js';
import { remembered } from './writers.js';

/** The maximum size of the changes from one state to the next, which stay in memory until they are complete. */
const STATE_BYTES_MAX = 512 * 1024 * 1024;
/** A download of this size reports its progress, and is worth a comparison of any size. */
const LARGE_BYTES = 32 * 1024;
/** The approximate size of a comparison, for each stored page of keys. */
const COMPARED_PAGE_BYTES = 1_024;
/** An incomplete download is stored after this many further bytes, or after `#repeatedBytesMax` and this time. */
const UNSAVED_BYTES_MAX = 512 * 1024;
const UNSAVED_MS_MAX = 1_000;
/** A comparison has ranges of at least this many keys, and at most this total length. */
const RANGE_KEYS_MIN = 16;
const RANGES_LENGTH_MAX = 256 * 1024;

type Ranges = NonNullable<SyncRequest['ranges']>;

/** How much of the next state a device has. */
export interface DownloadProgress {
  /** The keys that have arrived, and the size of their names and values. */
  readonly keys: number;
  readonly bytes: number;
  /** About how many keys there are; null until the server has counted them, and if only changes are sent. */
  readonly totalKeys: number | null;
}

/** Collects the pages of the next state, across connections and restarts, as changes to the stored one. */
export class Download {
  readonly #store: Store;
  readonly #clock: Clock;
  /** The `version` of the state that the changes apply to. */
  #version = '';
  #changes = new Map<string, Change>();
  #bytes = 0;
  /** The key of the last change that has arrived. */
  #lastKey = '';
  #lost: WireConflict[] = [];
  /** Those of the states that were not stored count too, since a server reports each change of a problem once. */
  #ends: StateEnd[] = [];
  /** True once the stored state was found to differ from the server's at its cursor. */
  #mustCompare = false;
  #ranges: Ranges | undefined;
  #isErasing = false;
  #total: number | null = null;
  /** The changes that only this instance has, their size, and when it last stored some. */
  #unsaved = { changes: [] as Change[], bytes: 0, since: 0 };
  /** False once the storage had no room for an incomplete download. */
  #maySave = true;

  constructor(store: Store, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /** Null unless a large state is incomplete. */
  get progress(): DownloadProgress | null {
    if (!this.isCurrent || this.#bytes < LARGE_BYTES) return null;
    const keys = this.#changes.size;
    return { keys, bytes: this.#bytes, totalKeys: this.#total === null ? null : Math.max(this.#total, keys) };
  }

  /** False if another tab has stored a state, or the storage has lost it. The server's pages then no longer apply. */
  get isCurrent(): boolean {
    return this.#version === `${this.#store.meta.store} ${this.#store.meta.version}`;
  }

  /**
   * An interrupted download is continued by a comparison. Up to this size it starts again, which costs less. A fixed size
   * would stop a device whose visits each carry less.
   */
  get #repeatedBytesMax(): number {
    return Math.min(LARGE_BYTES, COMPARED_PAGE_BYTES * this.#store.pages.names.length);
  }

  /** Builds the request of a new connection. */
  *request(): Task<SyncRequest> {
    if (!this.isCurrent || this.#bytes <= this.#repeatedBytesMax) {
      this.#reset(this.#mustCompare && this.isCurrent);
      // The comparison verifies these changes, so it does not matter which tab has stored them, or in which order.
      for (const changes of yield* this.#store.readPartial()) this.#add(changes);
      if (!this.isCurrent) this.#reset(false);
    }
    this.#lost = [];
    this.#ends = [];
    this.#unsaved.since = this.#clock.now();
    return yield* this.#store.read(() => {
      const { follow, loaded, cursor } = this.#store.meta;
      this.#ranges = this.#mustCompare || this.#bytes > 0 ? rangesOf(this.#entries(), this.#lastKey) : undefined;
      const wrote = this.#wroteOutside(loaded);
      const losses = listedLosses(this.#store);
      return {
        follow,
        loaded,
        cursor,
        ...(wrote.length > 0 && { wrote }),
        ...(losses.length > 0 && { losses }),
        ...(this.#ranges && { ranges: this.#ranges }),
      };
    });
  }

  /** Drops the keys that the server's pages do not build on. */
  *begin({ kept }: Welcome): Task<void> {
    if (this.#ranges === undefined && this.#store.meta.loaded.every((prefix) => isUnder(kept, prefix))) return;
    const entries = yield* this.#store.read(() => this.#entries());
    for (const [key] of entries) {
      if (isUnder(kept, key)) continue;
      this.#changes.set(key, [key]);
      this.#isErasing = true;
    }
  }

  /** Adds a page. False if the stored state differs from the server's, so that a new connection must compare them. */
  *take({ changes, differing = [], unchanged, lost = [], total, end }: StatePage): Task<boolean> {
    this.#total = total ?? this.#total;
    const ranges = this.#ranges;
    const dropped: Change[] = [];
    if (differing.length > 0 && ranges !== undefined) {
      const positions = new Set(differing);
      const entries = yield* this.#store.read(() => this.#entries());
      for (const [key] of entries) if (positions.has(positionOf(ranges, key))) dropped.push([key]);
    }
    for (const change of dropped) this.#changes.set(change[0], change);
    this.#add(changes);
    this.#lost.push(...lost);
    if (end !== undefined) this.#ends.push(end);
    if (this.#bytes > STATE_BYTES_MAX) {
      this.#reset(this.#mustCompare);
      yield* this.#dropSaved();
      const message = `the followed prefixes hold more than ${STATE_BYTES_MAX} bytes`;
      throw new BaristaError('ERR_FRAME_TOO_LARGE', message, { advice: 'Follow narrower prefixes.' });
    }
    // Without the dropped keys, a range with a delete would differ again after each restart.
    if (end === undefined) yield* this.#save([...dropped, ...changes]);
    if (unchanged === undefined) return true;
    const own = yield* this.#store.read(() => this.#store.pages.digestWithout(this.#changes));
    this.#mustCompare ||= own !== unchanged;
    return own === unchanged;
  }

  /** Stores the complete state, together with `more`. False if the pages no longer apply, or `more` returns null. */
  *finish(welcome: Welcome, end: StateEnd, more: () => Partial<Meta> | null): Task<boolean> {
    let next: Partial<Meta> | null = null;
    let isStored: boolean;
    try {
      isStored = yield* this.#store.update(() => {
        next = this.isCurrent ? more() : null;
        return next && this.#updateOf(welcome, end, next);
      });
    } catch (thrown) {
      // The storage may have room for only one copy of the keys.
      if (toBaristaError(thrown).code === 'ERR_STORAGE') yield* this.#dropSaved();
      throw thrown;
    }
    const { store, version } = this.#store.meta;
    // Another tab may have committed a newer state meanwhile, to which the server's next pages do not apply.
    if (next === null || (isStored && version !== (next as Partial<Meta>).version)) return false;
    this.#reset(false);
    this.#version = `${store} ${version}`;
    return true;
  }

  #updateOf(welcome: Welcome, end: StateEnd, more: Partial<Meta>): Update | null {
    const store = this.#store;
    const { meta, outbox } = store;
    const { cursor, mark, time, ahead, droppable = time } = end;
    const { prefixes: loaded, denied, cluster } = welcome;
    const added = problemsOfState(store, welcome, end, this.#lost).filter(({ id }) => !store.problems.has(id));
    const { problems, dismissed } = problemChanges(store, added, this.#ends);
    const facts = { cluster, loaded, denied, mark: mark.number, tag: mark.tag };
    const isSame = JSON.stringify([facts, cursor.seen]) === JSON.stringify([pick(meta, facts), meta.cursor?.seen]);
    // A stored state gets a new version, which makes every other tab that syncs reconnect and store a state of its own. If
    // a state without news were stored too, such tabs would interrupt each other for ever.
    if (isSame && this.#changes.size + problems.length + dismissed.length + meta.partial.length === 0) return null;
    const stable = meta.stable.filter(([number]) => number <= mark.number);
    const trimmed = outbox.trimmable({ ...meta, ...facts, stable }, time);
    const times = time === 0 ? {} : { contact: time, ahead, droppable };
    const counts = { confirmed: Math.max(meta.confirmed, mark.number), stable, trimmed, ...times };
    const numbers = added.flatMap(({ kind, number }) => (kind === 'refused' && number !== undefined ? number : []));
    const isUnchanged = numbers.length === 0 && (meta.refusals[0]?.[1] ?? trimmed + 1) > trimmed;
    const refusals = isUnchanged ? {} : { refusals: withRefusals(meta.refusals, numbers, trimmed) };
    return {
      meta: { ...facts, ...counts, ...refusals, ...remembered(store, trimmed), ...more, cursor },
      changes: this.#changes,
      pages: this.#isErasing ? 'rewrite' : undefined,
      problems,
      dismissed,
    };
  }

  #add(changes: readonly Change[]): void {
    for (const change of changes) {
      const earlier = this.#changes.get(change[0]);
      this.#bytes += sizeOf(change) - (earlier === undefined || earlier.length === 1 ? 0 : sizeOf(earlier));
      this.#changes.set(change[0], change);
      this.#lastKey = change[0];
    }
  }

  /** Stores the changes of an incomplete state from time to time, so that a restart does not lose them. */
  *#save(changes: readonly Change[]): Task<void> {
    if (!this.#maySave) return;
    const unsaved = this.#unsaved;
    const now = this.#clock.now();
    for (const change of changes) {
      unsaved.changes.push(change);
      unsaved.bytes += sizeOf(change);
    }
    const isDue = Math.abs(now - unsaved.since) >= UNSAVED_MS_MAX;
    if (unsaved.bytes <= (isDue ? this.#repeatedBytesMax : UNSAVED_BYTES_MAX)) return;
    this.#unsaved = { changes: [], bytes: 0, since: now };
    try {
      yield* this.#store.update(() => (this.isCurrent ? { meta: {}, partial: unsaved.changes } : null));
    } catch (thrown) {
      if (toBaristaError(thrown).code !== 'ERR_STORAGE') throw thrown;
      this.#maySave = false;
    }
  }

  *#dropSaved(): Task<void> {
    const store = this.#store;
    if (store.meta.partial.length === 0) return;
    this.#maySave = false;
    yield* store.update(() => ({ meta: { partial: [] } }));
  }

  /** True if the device has written keys that were under the prefixes `before`, and that it no longer has loaded. */
  hasLeft(before: readonly string[]): boolean {
    const { loaded } = this.#store.meta;
    if (before.every((prefix) => isUnder(loaded, prefix))) return false;
    return this.#wroteOutside(loaded).some((key) => isUnder(before, key) && !isUnder(loaded, key));
  }

  /** The keys of the latest writes that are not under the prefixes, and then those of the first pending writes. */
  #wroteOutside(prefixes: readonly string[]): readonly string[] {
    const { meta, outbox } = this.#store;
    const keys = new Set<string>();
    const add = (key: string): void => {
      if (keys.size < WROTE_MAX) keys.add(key);
    };
    const latestFirst = [...outbox.after(meta.first - 1)].reverse();
    for (const { parts } of latestFirst) {
      if (keys.size === WROTE_MAX) break;
      for (const [key] of parts) if (!isUnder(prefixes, key)) add(key);
    }
    // The server may deny a loaded prefix, after it has accepted these. It would then watch neither the key nor its prefix,
    // and a lost conflict would go unreported.
    for (const { parts } of outbox.after(meta.mark, WROTE_MAX)) for (const [key] of parts) add(key);
    return [...keys];
  }

  #reset(mustCompare: boolean): void {
    const { store, version } = this.#store.meta;
    this.#version = `${store} ${version}`;
    this.#changes = new Map();
    this.#bytes = 0;
    this.#lost = [];
    this.#ends = [];
    this.#total = null;
    this.#unsaved = { changes: [], bytes: 0, since: this.#clock.now() };
    this.#mustCompare = mustCompare;
    this.#ranges = undefined;
    this.#isErasing = false;
  }

  /** All stored entries with the changes so far. */
  #entries(): readonly Entry[] {
    return merged(this.#store.pages.range({ from: '', before: null }).entries, [...this.#changes.values()].sort(byKey));
  }
}

function pick<T extends object>(meta: T, like: Partial<T>): Partial<T> {
  return Object.fromEntries(Object.keys(like).map((name) => [name, meta[name as keyof T]])) as Partial<T>;
}

/**
 * Divides sorted entries into ranges. An empty one follows the last key, and the key `stoppedAt`. An interrupted download
 * continues there, and repeats neither the keys before it nor those after it.
 */
function rangesOf(
  entries: readonly Entry[],
  stoppedAt: string,
  // The stop and the end add three ranges, and a server takes two more than the maximum.
  size = Math.max(RANGE_KEYS_MIN, Math.ceil(entries.length / (RANGES_MAX - 1))),
): Ranges {
  const ranges: [string, number][] = [['', 0]];
  let length = 0;
  const begin = (from: string): void => {
    if (from === ranges.at(-1)?.[0]) return;
    ranges.push([from, 0]);
    length += from.length + 20;
  };
  for (const [i, entry] of entries.entries()) {
    const range = ranges.at(-1) as [string, number];
    range[1] = withDigest(range[1], digestOf(entry));
    const next = entries[i + 1];
    const isStop = !next || entry[0] === stoppedAt;
    if (isStop) begin(`${entry[0]}\0`);
    if (next && (isStop || (i + 1) % size === 0)) begin(next[0]);
  }
  return length > RANGES_LENGTH_MAX ? rangesOf(entries, stoppedAt, 2 * size) : ranges;
}

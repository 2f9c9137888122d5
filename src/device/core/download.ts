import { BaristaError } from '../../base/errors.js';
import type { Task } from '../../base/task.js';
import { RANGES_MAX, WROTE_MAX } from '../protocol/limits.js';
import type { Change, Entry, StateEnd, StatePage, SyncRequest, Welcome, WireConflict } from '../protocol/messages.js';
import { OUT_OF_ORDER } from '../protocol/messages.js';
import { digestOf, isUnder, withDigest } from '../protocol/values.js';
import type { Meta, StoredProblem } from './meta.js';
import { byKey, merged, positionOf, sizeOf } from './pages.js';
import { problemOf, type Store, type Update } from './store.js';

/** The maximum size of the changes from one state to the next, which stay in memory until they are complete. */
const STATE_BYTES_MAX = 512 * 1024 * 1024;
/** After an interruption, a download of this size is continued by a comparison. A smaller one starts again. */
const CONTINUED_BYTES_MIN = 32 * 1024;
/** A comparison has ranges of at least this many keys, and at most this total length. */
const RANGE_KEYS_MIN = 16;
const RANGES_LENGTH_MAX = 256 * 1024;

type Ranges = NonNullable<SyncRequest['ranges']>;

/** Collects the pages of the next state, across connections, as changes to the stored one. */
export class Download {
  readonly #store: Store;
  /** The `version` of the state that the changes apply to. */
  #version = '';
  #changes = new Map<string, Change>();
  #bytes = 0;
  #lost: WireConflict[] = [];
  /** True once the stored state was found to differ from the server's at its cursor. */
  #mustCompare = false;
  #ranges: Ranges | undefined;
  #isErasing = false;

  constructor(store: Store) {
    this.#store = store;
  }

  /** False if another tab has stored a state, or the storage has lost it. The server's pages then no longer apply. */
  get isCurrent(): boolean {
    return this.#version === `${this.#store.meta.store} ${this.#store.meta.version}`;
  }

  /** Builds the request of a new connection. */
  request(): Task<SyncRequest> {
    if (!this.isCurrent || this.#bytes < CONTINUED_BYTES_MIN) this.#reset(this.#mustCompare && this.isCurrent);
    this.#lost = [];
    return this.#store.read(() => {
      const { follow, loaded, cursor } = this.#store.meta;
      this.#ranges = this.#mustCompare || this.#bytes > 0 ? rangesOf(this.#entries()) : undefined;
      const wrote = this.#wroteOutside(loaded);
      return {
        follow,
        loaded,
        cursor,
        ...(wrote.length > 0 && { wrote }),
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
  *take({ changes, differing = [], unchanged, lost = [] }: StatePage): Task<boolean> {
    const ranges = this.#ranges;
    if (differing.length > 0 && ranges !== undefined) {
      const positions = new Set(differing);
      const entries = yield* this.#store.read(() => this.#entries());
      for (const [key] of entries) if (positions.has(positionOf(ranges, key))) this.#changes.set(key, [key]);
    }
    for (const change of changes) {
      const earlier = this.#changes.get(change[0]);
      this.#bytes += sizeOf(change) - (earlier === undefined || earlier.length === 1 ? 0 : sizeOf(earlier));
      this.#changes.set(change[0], change);
    }
    this.#lost.push(...lost);
    if (this.#bytes > STATE_BYTES_MAX) {
      this.#reset(this.#mustCompare);
      const message = `the followed prefixes hold more than ${STATE_BYTES_MAX} bytes`;
      throw new BaristaError('ERR_FRAME_TOO_LARGE', message, { advice: 'Follow narrower prefixes.' });
    }
    if (unchanged === undefined) return true;
    const own = yield* this.#store.read(() => this.#store.pages.digestWithout(this.#changes));
    this.#mustCompare ||= own !== unchanged;
    return own === unchanged;
  }

  /** Stores the complete state, together with `more`. False if the pages no longer apply. */
  *finish(welcome: Welcome, end: StateEnd, more: () => Partial<Meta> | null): Task<boolean> {
    let next: Partial<Meta> | null = null;
    const isStored = yield* this.#store.update((): Update | null => {
      next = this.isCurrent ? more() : null;
      if (next === null) return null;
      const { meta, outbox } = this.#store;
      const { cursor, mark, time, ahead } = end;
      const { prefixes: loaded, denied, cluster } = welcome;
      const problems = this.#problems(end, welcome).filter(({ id }) => meta.problems.every((known) => known.id !== id));
      const facts = { cluster, loaded, denied, mark: mark.number, tag: mark.tag };
      const isSame = JSON.stringify([facts, cursor.seen]) === JSON.stringify([pick(meta, facts), meta.cursor?.seen]);
      // Tabs that all sync would otherwise keep interrupting each other.
      if (isSame && this.#changes.size + problems.length === 0) return null;
      const stable = meta.stable.filter(([number]) => number <= mark.number);
      const trimmed = outbox.trimmable({ ...meta, ...facts, stable }, time);
      const counts = { confirmed: Math.max(meta.confirmed, mark.number), stable, trimmed, contact: time, ahead };
      const added = problems.length === 0 ? {} : { problems: [...meta.problems, ...problems] };
      const numbers = problems.flatMap(({ kind, number }) =>
        kind === 'refused' && number !== undefined ? number : [],
      );
      const isUnchanged = numbers.length === 0 && meta.refused.every((number) => number > trimmed);
      const refused = isUnchanged
        ? {}
        : { refused: [...meta.refused, ...numbers].filter((number) => number > trimmed) };
      const pages = this.#isErasing ? 'rewrite' : undefined;
      return { meta: { ...facts, ...counts, ...added, ...refused, ...next, cursor }, changes: this.#changes, pages };
    });
    const { store, version } = this.#store.meta;
    if (next === null || (isStored && version !== (next as Partial<Meta>).version)) return false;
    this.#reset(false);
    this.#version = `${store} ${version}`;
    return true;
  }

  #problems({ mark, refused, time }: StateEnd, { coverage }: Welcome): StoredProblem[] {
    const { meta, outbox } = this.#store;
    const problems = refused.flatMap(([number, code, message]) => {
      const write = number > meta.mark && !outbox.isRefused(number) ? outbox.find(number) : undefined;
      if (write === undefined) return [];
      if (code !== OUT_OF_ORDER) return [{ ...problemOf(write, 'refused', code, message), at: time }];
      // The rest of the batch has taken effect.
      const parts = write.parts.filter(([, { kind }]) => kind === 'setAdd' || kind === 'setRemove');
      return [{ ...problemOf({ ...write, parts }, 'unsure', code, message), at: time }];
    });
    for (const { key, stamp, operation, rule, wonBy } of this.#lost) {
      const what = rule === 'overwritten' ? 'lost to a later write' : 'did not apply to the value';
      const message = `the write on ${JSON.stringify(key)} ${what}`;
      const parts = [[key, operation] as const];
      problems.push({
        id: `${stamp} ${key}`,
        kind: 'lost',
        parts,
        code: 'ERR_CONFLICT',
        message,
        at: time,
        stamp,
        wonBy,
      });
    }
    const gone = Math.min(meta.mark, meta.trimmed) - Math.max(mark.number, meta.first - 1);
    // The writes of a former ID are not sent again, and a server without the current mark may lack them too.
    const former = coverage === 'rewound' && mark.number === 0 ? meta.first - 1 : 0;
    if (gone > 0 || former > 0) {
      const message = `the server has lost up to ${Math.max(gone, 0) + former} writes that the device no longer has`;
      problems.push({ id: `gone ${time}`, kind: 'lost', parts: [], code: 'ERR_GONE', message, at: time });
    }
    return problems;
  }

  /** The keys of the latest writes that are not under the prefixes. */
  #wroteOutside(prefixes: readonly string[]): readonly string[] {
    const { meta, outbox } = this.#store;
    const keys = new Set<string>();
    for (const { parts } of outbox
      .after(meta.first - 1)
      .slice()
      .reverse()) {
      for (const [key] of parts) if (!isUnder(prefixes, key) && keys.add(key).size === WROTE_MAX) return [...keys];
    }
    return [...keys];
  }

  #reset(mustCompare: boolean): void {
    const { store, version } = this.#store.meta;
    this.#version = `${store} ${version}`;
    [this.#changes, this.#bytes, this.#lost] = [new Map(), 0, []];
    [this.#mustCompare, this.#ranges, this.#isErasing] = [mustCompare, undefined, false];
  }

  /** All stored entries with the changes so far. */
  #entries(): readonly Entry[] {
    return merged(this.#store.pages.range({ from: '', before: null }).entries, [...this.#changes.values()].sort(byKey));
  }
}

function pick<T extends object>(meta: T, like: Partial<T>): Partial<T> {
  return Object.fromEntries(Object.keys(like).map((name) => [name, meta[name as keyof T]])) as Partial<T>;
}

/** Divides sorted entries into ranges. The last one is empty, so that an interrupted download continues there. */
function rangesOf(
  entries: readonly Entry[],
  size = Math.max(RANGE_KEYS_MIN, Math.ceil(entries.length / RANGES_MAX)),
): Ranges {
  const ranges: [string, number][] = [['', 0]];
  let length = 0;
  for (const [i, entry] of entries.entries()) {
    if (i > 0 && i % size === 0) {
      ranges.push([entry[0], 0]);
      length += entry[0].length + 20;
    }
    const range = ranges.at(-1) as [string, number];
    range[1] = withDigest(range[1], digestOf(entry));
  }
  if (length > RANGES_LENGTH_MAX) return rangesOf(entries, 2 * size);
  const last = entries.at(-1);
  return last === undefined ? ranges : [...ranges, [`${last[0]}\0`, 0]];
}

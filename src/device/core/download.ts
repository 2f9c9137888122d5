import { BaristaError, toBaristaError } from '../../base/errors.js';
import { hashText } from '../../base/hash.js';
import type { Task } from '../../base/task.js';
import type { Clock } from '../../base/time.js';
import { WROTE_MAX } from '../protocol/limits.js';
import type {
  Change,
  Entry,
  StateEnd,
  StatePage,
  SyncRequest,
  Walked,
  Welcome,
  WireConflict,
} from '../protocol/messages.js';
import { isUnder, outermost, withDigest } from '../protocol/values.js';
import { type Ranges, rangesOf } from './comparison.js';
import { countsOf, entriesNotHeld, fillingOf, isHeld, nextFilling } from './filling.js';
import type { Update } from './journal.js';
import { type Bookmark, type Meta, withRefusals, withServer } from './meta.js';
import { byKey, isEntry, lastingDigest, merged, positionOf, sizeOf } from './pages.js';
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
/** After this many connections that only repeat changes, a download continues by a comparison, which repeats none. */
const STALLS_MAX = 3;

/** What a page has done. `differs`: the stored state is not the server's, so that a new connection must compare them. */
type Taken = 'progress' | 'nothing new' | 'differs';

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
  /** The number of stored pages, if they and `#unsaved` have exactly the `#changes`; else null. */
  #savedPages: number | null = 0;
  /** Null if only a comparison can continue the changes. */
  #bookmark: Bookmark | null = null;
  /** The keys whose changes arrived on earlier connections, and have not arrived again on this one. */
  #carried = new Set<string>();
  /** The connection's `Bookmark.scope`, the `stalls` of a bookmark if it has nothing new, and what its pages have said. */
  #connection: { scope: number | null; stalls: number; walked: Partial<Walked> } = {
    scope: null,
    stalls: 0,
    walked: {},
  };
  /** The positions of the incomplete prefixes after the pages so far. */
  #filling = new Map<string, string | null>();
  /** The keys of those that had arrived before the connection. */
  #keysBefore = 0;
  /** False once the storage had no room for an incomplete download. */
  #maySave = true;

  constructor(store: Store, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /** Null unless a large download is incomplete. */
  get progress(): DownloadProgress | null {
    const stored = countsOf(this.#store.meta);
    const keys = stored.keys + (this.isCurrent ? this.#changes.size : 0);
    const bytes = stored.bytes + (this.isCurrent ? this.#bytes : 0);
    if (bytes < LARGE_BYTES) return null;
    return { keys, bytes, totalKeys: this.#total === null ? null : Math.max(this.#total, keys) };
  }

  /** True while the pages so far lack keys of new prefixes. */
  get isFilling(): boolean {
    return this.#filling.size > 0;
  }

  /** False if another tab has stored a state, or the storage has lost it. The server's pages then no longer apply. */
  get isCurrent(): boolean {
    return this.#version === `${this.#store.meta.store} ${this.#store.meta.version}`;
  }

  /**
   * Without a bookmark, a download is continued by a comparison. Up to this size it starts again, which costs less. A fixed size
   * would stop a device whose visits each carry less.
   */
  get #repeatedBytesMax(): number {
    if (this.#bookmark !== null) return 0;
    return Math.min(LARGE_BYTES, COMPARED_PAGE_BYTES * this.#store.pages.names.length);
  }

  /** Builds the request of a new connection. */
  *request(): Task<SyncRequest> {
    if (!this.isCurrent || this.#bytes <= this.#repeatedBytesMax) {
      this.#reset(this.#mustCompare && this.isCurrent);
      const { bookmark, version, partial } = this.#store.meta;
      // A comparison verifies these changes, so it does not matter which tab has stored them, or in which order.
      const pages = yield* this.#store.readPartial();
      for (const changes of pages) this.#add(changes);
      this.#savedPages = partial.length;
      const isAtBookmark = bookmark?.version === version && bookmark.pages === partial.length;
      if (isAtBookmark && pages.every((changes) => changes.length > 0)) this.#bookmark = bookmark;
      if (!this.isCurrent) this.#reset(false);
    }
    if (this.#mustCompare || (this.#bookmark?.stalls ?? 0) >= STALLS_MAX) this.#bookmark = null;
    const bookmark = this.#bookmark;
    const compares = this.#mustCompare || (this.#bytes > 0 && bookmark === null);
    this.#lost = [];
    this.#ends = [];
    this.#unsaved.since = this.#clock.now();
    return yield* this.#store.read(() => {
      const { follow, loaded, cursor } = this.#store.meta;
      this.#ranges = compares ? rangesOf(this.#entries(), this.#lastKey) : undefined;
      const wrote = this.#wroteOutside(loaded);
      const losses = listedLosses(this.#store);
      return {
        follow,
        loaded,
        cursor,
        ...(wrote.length > 0 && { wrote }),
        ...(losses.length > 0 && { losses }),
        resumes: true,
        ...(bookmark && { walked: { upTo: bookmark.upTo, since: bookmark.since, reached: bookmark.reached } }),
        ...(this.#maySave && { filling: fillingOf(this.#store.meta) }),
        ...(this.#ranges && { ranges: this.#ranges }),
      };
    });
  }

  /** Drops the keys that the server's pages do not build on. False if a new connection must compare the changes so far. */
  *begin({ prefixes, kept, filling = [], resumed }: Welcome): Task<boolean> {
    const store = this.#store;
    const bookmark = this.#bookmark;
    // The keys of a new prefix that is not filling are dropped below, so no bookmark covers them.
    const isCovered = filling.length > 0 || prefixes.every((prefix) => kept.includes(prefix));
    const scope = isCovered ? hashText(JSON.stringify([kept, filling.filter(([, upTo]) => upTo !== null)])) : null;
    if (bookmark !== null && (resumed !== true || bookmark.scope !== scope)) {
      this.#mustCompare = true;
      return false;
    }
    this.#connection = { scope, stalls: bookmark === null ? 0 : bookmark.stalls + 1, walked: {} };
    this.#filling = new Map(filling);
    this.#keysBefore = filling.length === 0 ? 0 : countsOf(store.meta).keys;
    const isAllKept = this.#ranges === undefined && store.meta.loaded.every((prefix) => isUnder(kept, prefix));
    const stored = yield* store.read(() => (isAllKept ? entriesNotHeld(store, kept, filling) : this.#entries()));
    for (const [key] of [...stored, ...this.#changes.values()]) {
      if (isHeld(kept, filling, key)) continue;
      this.#changes.set(key, [key]);
      this.#isErasing = true;
    }
    this.#carried = new Set(bookmark === null ? [] : this.#changes.keys());
    return true;
  }

  /** Adds a page. */
  *take({
    changes,
    differing = [],
    unchanged,
    lost = [],
    total,
    walked,
    filled = [],
    end,
  }: StatePage<Change>): Task<Taken> {
    if (total !== undefined) this.#total = this.#keysBefore + total;
    Object.assign(this.#connection.walked, walked);
    const ranges = this.#ranges;
    const dropped: Change[] = [];
    if (differing.length > 0 && ranges !== undefined) {
      const positions = new Set(differing);
      const entries = yield* this.#store.read(() => this.#entries());
      for (const [key] of entries) if (positions.has(positionOf(ranges, key))) dropped.push([key]);
    }
    for (const change of dropped) this.#changes.set(change[0], change);
    const isNew = this.#isNew(changes, walked);
    this.#add(changes);
    if (changes.length > 0 || end !== undefined) this.#setBookmark(walked, isNew);
    for (const [prefix, upTo] of filled) {
      if (upTo === true) this.#filling.delete(prefix);
      else this.#filling.set(prefix, upTo);
    }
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
    else this.#savedPages = null;
    if (unchanged !== undefined) {
      let own = yield* this.#store.read(() => this.#store.pages.digestWithout(this.#changes));
      for (const key of this.#carried) own = withDigest(own, lastingDigest(this.#changes.get(key)));
      this.#mustCompare ||= own !== unchanged;
      if (own !== unchanged) return 'differs';
    }
    return isNew ? 'progress' : 'nothing new';
  }

  /** Stores what has arrived, since the application may be closed before the next connection. */
  *interrupted(): Task<void> {
    if (this.#bookmark !== null) yield* this.#save([], true);
  }

  #isNew(changes: readonly Change[], walked: StatePage['walked']): boolean {
    const hasMoved = this.#bookmark !== null && (walked?.upTo ?? this.#bookmark.upTo) !== this.#bookmark.upTo;
    // A comparison drops the keys of a range before it sends them.
    const isMissing = (change: Change): boolean =>
      !this.#changes.has(change[0]) || (isEntry(change) && !isEntry(this.#changes.get(change[0])));
    return hasMoved || changes.some(isMissing);
  }

  #setBookmark(walked: StatePage['walked'], isNew: boolean): void {
    const connection = this.#connection;
    if (isNew) connection.stalls = 0;
    const { scope, stalls } = connection;
    this.#bookmark =
      walked === undefined || scope === null ? null : { ...(connection.walked as Walked), scope, stalls };
  }

  /** Stores the complete state, together with `more`. False if the pages no longer apply, or `more` returns null. */
  *finish(welcome: Welcome, server: string, end: StateEnd, more: () => Partial<Meta> | null): Task<boolean> {
    let next: Partial<Meta> | null = null;
    let isStored: boolean;
    try {
      isStored = yield* this.#store.update(() => {
        next = this.isCurrent ? more() : null;
        return next && this.#updateOf(welcome, server, end, next);
      });
    } catch (thrown) {
      // The storage may have room for only one copy of the keys.
      if (toBaristaError(thrown).code === 'ERR_STORAGE') yield* this.#makeRoom();
      throw thrown;
    }
    const { store, version } = this.#store.meta;
    // Another tab may have committed a newer state meanwhile, to which the server's next pages do not apply.
    if (next === null || (isStored && version !== (next as Partial<Meta>).version)) return false;
    const total = this.isFilling ? this.#total : null;
    this.#reset(false);
    this.#total = total;
    this.#version = `${store} ${version}`;
    return true;
  }

  #updateOf(welcome: Welcome, server: string, end: StateEnd, more: Partial<Meta>): Update | null {
    const store = this.#store;
    const { meta, outbox } = store;
    const { cursor, mark, time, ahead, droppable = time, disputed } = end;
    const { prefixes, kept, denied, cluster } = welcome;
    const loaded = outermost([...kept, ...prefixes.filter((prefix) => !this.#filling.has(prefix))]);
    const filling = nextFilling(meta, more.version as string, [...this.#filling], this.#changes.values());
    const added = problemsOfState(store, welcome, end, this.#lost).filter(({ id }) => !store.problems.has(id));
    const { problems, dismissed } = problemChanges(store, added, this.#ends);
    const facts = {
      cluster,
      servers: withServer(meta, server),
      loaded,
      denied,
      mark: mark.number,
      tag: mark.tag,
      disputed,
    };
    const before = [pick(meta, facts), meta.cursor?.seen, meta.filling?.prefixes];
    const isSame = JSON.stringify([facts, cursor.seen, filling?.prefixes]) === JSON.stringify(before);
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
      meta: {
        ...facts,
        ...counts,
        ...refusals,
        ...remembered(store, trimmed),
        ...more,
        cursor,
        ...((filling ?? meta.filling) && { filling }),
      },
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
      this.#carried.delete(change[0]);
      this.#lastKey = change[0];
    }
  }

  /** Stores the changes of an incomplete state from time to time, so that a restart does not lose them. */
  *#save(changes: readonly Change[], isUrgent = false): Task<void> {
    if (!this.#maySave) return;
    const unsaved = this.#unsaved;
    const now = this.#clock.now();
    for (const change of changes) {
      unsaved.changes.push(change);
      unsaved.bytes += sizeOf(change);
    }
    const isDue = isUrgent || Math.abs(now - unsaved.since) >= UNSAVED_MS_MAX;
    if (unsaved.bytes <= (isDue ? this.#repeatedBytesMax : UNSAVED_BYTES_MAX)) return;
    this.#unsaved = { changes: [], bytes: 0, since: now };
    const saved = this.#savedPages;
    this.#savedPages = null;
    const decide = (): Update | null => {
      const { version, partial } = this.#store.meta;
      // The bookmark does not describe the pages of another tab.
      const own = partial.length === saved ? this.#bookmark : null;
      const bookmark = own && { ...own, version, pages: partial.length + 1 };
      return this.isCurrent ? { meta: { bookmark }, partial: unsaved.changes } : null;
    };
    try {
      const isSaved = yield* this.#store.update(decide);
      if (isSaved && saved !== null) this.#savedPages = saved + 1;
    } catch (thrown) {
      if (toBaristaError(thrown).code !== 'ERR_STORAGE') throw thrown;
      this.#maySave = false;
    }
  }

  /** Moves the keys of incomplete prefixes from the storage to memory, so that one which does not fit blocks no write. */
  *#makeRoom(): Task<void> {
    const store = this.#store;
    yield* this.#dropSaved();
    if (this.isFilling) this.#maySave = false;
    if (!store.meta.filling) return;
    let entries: readonly Entry[] = [];
    this.#maySave = false;
    const isMoved = yield* store.update(() => {
      entries = entriesNotHeld(store, store.meta.loaded, []);
      const changes = new Map(entries.map(([key]): [string, Change] => [key, [key]]));
      return this.isCurrent
        ? { meta: { filling: null, version: `${store.meta.version}-` }, changes, pages: 'rewrite' }
        : null;
    });
    if (!isMoved) return;
    const arrived = [...this.#changes.values()];
    this.#reset(this.#mustCompare);
    this.#add([...entries, ...arrived]);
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
    this.#savedPages = 0;
    this.#bookmark = null;
    this.#carried = new Set();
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

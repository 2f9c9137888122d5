import { sameBytes, utf8Length } from '../../base/byte-codec.js';
import { checkKey, checkValue } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { BATCH_BYTES_MAX, BATCH_PARTS_MAX } from '../../base/limits.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import { stampsOf } from '../../kv/core/keys/summary.js';
import type { Entry } from '../engine.js';
import { LIST_BYTES_MAX, LIST_ENTRIES_MAX } from '../limits.js';
import { malformed, type Replies } from '../protocol.js';
import type { Downloads } from './downloads.js';
import {
  appliedOf,
  FOLLOWED_KEY,
  followedOf,
  followedPart,
  type Heads,
  isSameList,
  markerOf,
  markerPart,
  needsRecheck,
} from './feeds.js';
import { HUB_CLIENTS, type LocalStore, type Part } from './local-store.js';
import { numbersOf, REACHED_KEY, type Reached, reachedOf, recordReached } from './reached.js';

/** The room in a batch, beside the framing of its parts. */
const ENTRIES_BYTES_MAX = BATCH_BYTES_MAX - 8 * 1024;

/** The progress of an update in one feed. */
interface Reading {
  readonly feed: string;
  /** The number of its last entry when the update began. */
  readonly head: number;
  /** The site's marker: the sequence number of the last entry that it has applied. All numbers here are such positions. */
  applied: number;
  /** The entries up to this number were applied before, and are only compared. */
  readonly comparedUpTo: number;
  /** Up to here, the writes that applied the entries are at the site. A marker from a recovery may be beyond them. */
  heldUpTo: number;
  /** Numbers on which the site's values rely, and which the engine may have lost. They are checked one by one. */
  unchecked: number[];
  /** The numbers of unread entries that the pages of other feeds have relied on. */
  readonly needed: Set<number>;
  /** The numbers that stay unchecked while the site is ahead of the engine; null if it is not. */
  readonly ahead: readonly number[] | null;
  /** The next page begins after this number. */
  after: number;
  isDone: boolean;
}

interface Change extends Entry {
  /** True if the entry is not new to the site, so that it is written only if the key is outdated. */
  readonly isCompared: boolean;
  /** True if the site has the write that applied the entry before. */
  readonly isHeld: boolean;
}

/**
 * Downloads the new entries of a site's feeds, and then applies them in one tick. Scans, devices and peers therefore see
 * all of a list or none of it.
 */
export class FeedUpdate {
  readonly #store: LocalStore;
  readonly #feeds: readonly string[];
  readonly #followed: string | null;
  #reached: string | null;
  readonly #readings: readonly Reading[];
  readonly #changes = new Map<string, Change>();
  #bytes = 0;

  constructor(store: LocalStore, heads: Heads) {
    const followed = followedOf(store);
    const reached = reachedOf(store);
    const { feeds, before } = followed;
    // Release 0.2.0 applied several feeds in no order.
    const isRechecked = needsRecheck(followed, reached, heads) || (feeds === null && heads.size > 1);
    this.#store = store;
    this.#feeds = [...heads.keys()];
    this.#followed = store.text(FOLLOWED_KEY);
    this.#reached = store.text(REACHED_KEY);
    this.#readings = [...heads].map(([feed, head]) => {
      const applied = appliedOf(store, feed);
      const numbers = numbersOf(reached, feed);
      const comparedUpTo = feeds !== null && !feeds.includes(feed) ? 0 : applied;
      // While the site is ahead of a restored engine, it keeps its values, and the status reports that.
      const ahead = applied > head ? numbers : null;
      const known = new Set([applied, ...(ahead === null ? numbers : [])]);
      // Two replicas may have updated concurrently. The one that had read least may have written last, and so overwritten
      // later values, also through the entries of another feed. So the entries after its number are compared again.
      const after = isRechecked ? 0 : Math.min(...known);
      // A recheck compares all entries, but only a lost number makes it write equal values (see `#restart`).
      const unchecked = ahead === null ? [...known].filter((seq) => seq !== after) : [];
      const isDone = after >= head && unchecked.length === 0;
      const heldUpTo = new Map(before).get(markerOf(feed)) ?? applied;
      return { feed, head, applied, comparedUpTo, heldUpTo, unchecked, needed: new Set(), ahead, after, isDone };
    });
  }

  /** False if the site's feeds have changed, or another replica has applied entries meanwhile. */
  isValid(heads: Heads): boolean {
    const store = this.#store;
    const isUnmoved = this.#readings.every(({ feed, applied }) => appliedOf(store, feed) === applied);
    const isUnwritten = store.text(FOLLOWED_KEY) === this.#followed && store.text(REACHED_KEY) === this.#reached;
    return isUnmoved && isUnwritten && isSameList(this.#feeds, heads);
  }

  /** True if the next step makes no call. */
  get isDownloaded(): boolean {
    return this.#readings.every(({ isDone }) => isDone);
  }

  /** Downloads a page, or applies the entries. True once the update is complete. */
  async step(downloads: Downloads): Promise<boolean> {
    const reading = this.#readings.find(({ isDone }) => !isDone);
    const hasRoom = this.#changes.size <= LIST_ENTRIES_MAX && this.#bytes <= LIST_BYTES_MAX;
    if (reading !== undefined && hasRoom) {
      await this.#download(reading, downloads);
      return false;
    }
    this.#apply(reading === undefined);
    const reached = this.#store.text(REACHED_KEY);
    // A full disk undoes the writes. The update is then valid again, and retries without a second download.
    await this.#store.settle();
    this.#changes.clear();
    this.#bytes = 0;
    this.#reached = reached;
    for (const each of this.#readings) each.applied = Math.max(each.applied, each.after);
    return reading === undefined;
  }

  async #download(reading: Reading, downloads: Downloads): Promise<void> {
    const [unchecked] = reading.unchecked;
    const page = await downloads.feed(reading.feed, this.#feeds, unchecked ?? reading.after);
    if (page === 'pending') return;
    const { head, rows } = page;
    reading.unchecked.shift();
    if (head.isLost) this.#restart(reading);
    if (head.isLost || unchecked !== undefined) return;
    const bytesBefore = this.#bytes;
    this.#collect(reading, head, rows);
    const bytesLeft = ((this.#bytes - bytesBefore) / rows.length) * (reading.head - reading.after);
    if (head.isLast) downloads.expectNothing();
    else downloads.expect(reading.feed, this.#feeds, reading.after, bytesLeft);
    // The rest of the other feed's list must take effect together with the part that these values include.
    const needs = new Map(head.needs);
    for (const other of this.#readings) {
      const seq = needs.get(other.feed) ?? 0;
      if (seq <= other.after) continue;
      other.needed.add(seq);
      other.isDone = false;
    }
    if (!head.isLast) return;
    // A needed entry that has not come was replaced, or lost.
    reading.unchecked = [...reading.needed];
    reading.needed.clear();
    reading.isDone = reading.unchecked.length === 0;
  }

  /** Validates the entries of a page, and adds them to the changes. */
  #collect(reading: Reading, head: Replies['feed'], entries: readonly Entry[]): void {
    const overridden = new Set(head.overridden);
    for (const [i, entry] of entries.entries()) {
      const { key, value } = entry;
      const seq = head.seqs[i] ?? 0;
      if (seq <= reading.after || !isWritable(entry))
        throw malformed(`entry ${seq} of the feed ${reading.feed} is invalid`);
      // The value of another feed must not undo what the site has written since that feed's entry.
      const isOld = seq <= reading.comparedUpTo || overridden.has(i);
      const isCompared = isOld && this.#changes.get(key)?.isCompared !== false;
      // The copy keeps the log from retaining the whole message.
      const change = { key, value: value && new Uint8Array(value), isCompared, isHeld: seq <= reading.heldUpTo };
      this.#changes.set(key, change);
      this.#bytes += sizeOf(change);
      reading.after = seq;
      reading.needed.delete(seq);
    }
  }

  /** The engine was restored, and has lost entries that this site has applied. They may have hidden those of any feed. */
  #restart(lost: Reading): void {
    // The replica may have the number of the lost entries from the hub, without their writes. Its values then equal the
    // feed's, but those writes may still arrive from a peer, and win. So it writes the equal values too.
    const isRecovered = [REACHED_KEY, ...this.#feeds.map(markerOf)].some((key) => this.#isRecovered(key));
    for (const reading of this.#readings) {
      if (isRecovered) reading.heldUpTo = 0;
      if (reading.ahead !== null && reading !== lost) continue;
      Object.assign(reading, { after: 0, isDone: false, unchecked: [] });
      reading.needed.clear();
    }
  }

  /** True if the key has a write that the replica knows only from the hub, perhaps without those that came with it. */
  #isRecovered(key: string): boolean {
    const { exchange } = this.#store.core;
    const base = exchange.baseOf(key);
    return base !== null && !stampsOf(base).every((stamp) => exchange.holds(stamp));
  }

  #apply(isLast: boolean): void {
    const store = this.#store;
    const due = [...this.#changes.values()].filter((change) => !change.isCompared || this.#isOutdated(change));
    const moved = this.#readings.filter(({ applied, after }) => after > applied);
    const parts = moved.map(({ feed, applied, after }) => markerPart(feed, applied, after));
    const followed = { feeds: this.#feeds };
    if (isLast && this.#followed !== JSON.stringify(followed)) parts.push(followedPart(followed));
    // A restricted replica fails here, before it has applied the entries that it may write.
    if (parts.length > 0) writeMarkers(store, parts);
    for (const batch of batchesOf(due)) store.write(batch);
    const reached: Reached = this.#readings.map(({ feed, after, unchecked, needed, ahead }) => [
      feed,
      [...new Set([after, ...unchecked, ...needed, ...(ahead ?? [])])],
    ]);
    if (due.length > 0 || JSON.stringify(reached) !== this.#reached) recordReached(store, reached);
  }

  /** True if the key differs from an entry that was applied before, and not because the site has changed it. */
  #isOutdated({ key, value, isHeld }: Change): boolean {
    const { exchange, rules } = this.#store.core;
    // A recovered base may be later than the writes in the log.
    const logged = exchange.claimedOn(key).at(-1) ?? null;
    const base = exchange.baseOf(key);
    const last = logged === null || (base !== null && rules.order(base, logged) > 0) ? base : logged;
    if (last !== null && !last.client.startsWith(HUB_CLIENTS)) return false;
    // An equal value is not enough: without the entry's write, that of an earlier entry could still arrive and win.
    if (!isHeld && (last === null || exchange.holds(last))) return true;
    return !sameBytes(this.#store.value(key) ?? undefined, value ?? undefined);
  }
}

function isWritable({ key, value }: Entry): boolean {
  return checkKey(key) === null && !isReservedKey(key) && (value === null || checkValue(value) === null);
}

function writeMarkers(store: LocalStore, parts: readonly Part[]): void {
  try {
    store.write(parts);
  } catch (cause) {
    if (!(cause instanceof BaristaError) || cause.code !== 'ERR_DENIED') throw cause;
    const message = `replica ${store.core.id} cannot apply feeds, because its permissions are restricted`;
    throw new BaristaError('ERR_DENIED', message, { cause, advice: 'Run an unrestricted replica with --hub.' });
  }
}

function* batchesOf(entries: readonly Entry[]): Generator<readonly Part[]> {
  let batch: Part[] = [];
  let bytes = 0;
  for (const entry of entries) {
    if (batch.length === BATCH_PARTS_MAX || (batch.length > 0 && bytes + sizeOf(entry) > ENTRIES_BYTES_MAX)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    const { key, value } = entry;
    batch.push({ key, operation: value === null ? { kind: 'delete' } : { kind: 'put', value } });
    bytes += sizeOf(entry);
  }
  if (batch.length > 0) yield batch;
}

/** The size of an entry, as it counts towards LIST_BYTES_MAX. */
export function sizeOf({ key, value }: Entry): number {
  return utf8Length(key) + (value?.length ?? 0);
}

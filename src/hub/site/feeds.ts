import { bytesOf, sameBytes, utf8Length } from '../../base/byte-codec.js';
import { checkKey, checkValue } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { BATCH_BYTES_MAX, BATCH_PARTS_MAX } from '../../base/limits.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import { stampsOf } from '../../kv/core/compaction/summary.js';
import type { Entry, Report } from '../engine.js';
import { LIST_BYTES_MAX, LIST_ENTRIES_MAX } from '../limits.js';
import { malformed } from '../protocol.js';
import type { Downloads } from './downloads.js';
import { FEED_KEYS } from './hub-view.js';
import { HUB_CLIENTS, type LocalStore, type Part } from './local-store.js';

/** The room in a batch, beside the framing of its parts. */
const ENTRIES_BYTES_MAX = BATCH_BYTES_MAX - 8 * 1024;

/** Holds the names of the feeds that the site follows, as JSON. */
const FOLLOWED_KEY = `${FEED_KEYS}s`;

/** The feeds of a site in their order, each with its highest number. */
export type Heads = ReadonlyMap<string, number>;

type Markers = readonly (readonly [key: string, seq: number])[];

interface Followed {
  readonly feeds: readonly string[] | null;
  /** True if the site may lack entries before its markers. */
  readonly mustRecheck?: boolean;
  /** The markers from before they were recovered from the hub. The site may lack the writes of all later entries. */
  readonly before?: Markers;
}

export const markerOf = (feed: string): string => `${FEED_KEYS}/${feed}`;

/** The number of the last entry of a feed that the site has applied. It replicates with the entries. */
export function appliedOf(store: LocalStore, feed: string): number {
  return Number(store.text(markerOf(feed)) ?? 0);
}

/**
 * Two replicas may apply the same entries, one of them late, so that old values overwrite newer ones. The marker is
 * therefore a merge that expects its predecessor, and otherwise takes the lower number. A late update thus rewinds the
 * marker, and the newer entries are applied again.
 */
export function markerPart(feed: string, from: number, to: number): Part {
  const expects = from === 0 ? 'absent' : bytesOf(`${from}`);
  return { key: markerOf(feed), operation: { kind: 'merge', procedure: 'lowest@1', value: bytesOf(`${to}`), expects } };
}

const reachedKeyOf = (feed: string): string => `${FEED_KEYS}-reached/${feed}`;

/**
 * The last number that the site has applied, or after concurrent updates that of each, kept by `keep-both@1`. The engine
 * may have lost one of them, which the marker no longer shows.
 */
function reachedOf(store: LocalStore, feed: string): readonly number[] {
  const reached: number | { readonly kept: readonly string[] } = JSON.parse(
    store.text(reachedKeyOf(feed)) ?? '{"kept":[]}',
  );
  return typeof reached === 'number' ? [reached] : reached.kept.map(Number);
}

/** The present numbers of those keys that are markers of feeds. */
export function markersAmong(store: LocalStore, keys: readonly string[]): Markers {
  return keys.filter((key) => key.startsWith(markerOf(''))).map((key) => [key, Number(store.text(key) ?? 0)]);
}

/** Has the next update compare the site's keys with all entries of its feeds. */
export function requireRecheck(store: LocalStore, before: Markers = []): void {
  const followed = followedOf(store);
  const earliest = new Map([...before, ...(followed.before ?? [])]);
  store.write([followedPart({ ...followed, mustRecheck: true, before: [...earliest] })]);
}

/** Raises the markers after a recovery from release 63b92299, which does not send them, but reports them. */
export function adoptMarkers(store: LocalStore, reported: Report['applied']): void {
  const ahead = reported.filter(([feed, seq]) => seq > appliedOf(store, feed));
  if (ahead.length === 0) return;
  store.write(ahead.map(([feed, seq]) => markerPart(feed, appliedOf(store, feed), seq)));
  requireRecheck(store);
}

/** True if the site has entries to apply, or must compare its keys with its feeds. */
export function needsUpdate(store: LocalStore, heads: Heads): boolean {
  const { feeds, mustRecheck = false } = followedOf(store);
  // A site from release 63b92299 has markers, and has yet to record its feeds.
  const isChanged = feeds === null ? [...heads.values()].some((head) => head > 0) : !isSameList(feeds, heads);
  const isOpen = ([feed, head]: readonly [string, number]): boolean => {
    const applied = appliedOf(store, feed);
    return applied < head || (applied === head && reachedOf(store, feed).some((seq) => seq !== head));
  };
  return mustRecheck || isChanged || [...heads].some(isOpen);
}

/** The progress of an update in one feed. */
interface Reading {
  readonly feed: string;
  /** The site's marker. */
  applied: number;
  /** The entries up to this number were applied before, and are only compared. */
  readonly comparedUpTo: number;
  /** The site has the writes of the entries up to this number, if it has applied them. */
  heldUpTo: number;
  /** The reached numbers that this update accounts for, and those of them that are yet to be checked with the hub. */
  readonly known: Set<number>;
  readonly unchecked: number[];
  after: number;
  isDone: boolean;
}

interface Change extends Entry {
  readonly isCompared: boolean;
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
  readonly #readings: readonly Reading[];
  readonly #changes = new Map<string, Change>();
  #bytes = 0;

  constructor(store: LocalStore, heads: Heads) {
    const { feeds, mustRecheck = false, before } = followedOf(store);
    // A feed that the site no longer follows may have overwritten the keys of the others.
    const isRechecked = mustRecheck || (feeds !== null && !isSameList(feeds, heads));
    this.#store = store;
    this.#feeds = [...heads.keys()];
    this.#followed = store.text(FOLLOWED_KEY);
    this.#readings = [...heads].map(([feed, head]) => {
      const applied = appliedOf(store, feed);
      const isAdded = feeds !== null && !feeds.includes(feed);
      const after = isRechecked ? 0 : applied;
      // While the site is ahead of a restored engine, it keeps its values, and the status reports that.
      const known = new Set(applied > head ? [] : reachedOf(store, feed));
      const unchecked = after === 0 ? [] : [...known].filter((seq) => seq !== applied);
      const isDone = after >= head && unchecked.length === 0;
      const heldUpTo = new Map(before).get(markerOf(feed)) ?? applied;
      return { feed, applied, comparedUpTo: isAdded ? 0 : applied, heldUpTo, known, unchecked, after, isDone };
    });
  }

  /** False if the site's feeds have changed, or another replica has applied entries meanwhile. */
  isValid(heads: Heads): boolean {
    const isUnmoved = this.#readings.every(({ feed, applied }) => appliedOf(this.#store, feed) === applied);
    return isUnmoved && isSameList(this.#feeds, heads) && this.#store.text(FOLLOWED_KEY) === this.#followed;
  }

  /** Downloads a page, or applies the entries. True once the update is complete. */
  async step(downloads: Downloads): Promise<boolean> {
    const reading = this.#readings.find(({ isDone }) => !isDone);
    if (reading !== undefined && this.#changes.size <= LIST_ENTRIES_MAX && this.#bytes <= LIST_BYTES_MAX) {
      await this.#download(reading, downloads);
      return false;
    }
    this.#apply(reading === undefined);
    await this.#store.settle();
    return reading === undefined;
  }

  async #download(reading: Reading, downloads: Downloads): Promise<void> {
    const [unchecked] = reading.unchecked;
    const { head, rows } = await downloads.feed(reading.feed, unchecked ?? reading.after);
    reading.unchecked.shift();
    // The write of a lost entry may still arrive from a peer, and win against a value that equals the feed's now.
    if (head.isLost && [markerOf(reading.feed), reachedKeyOf(reading.feed)].some((key) => this.#isRecovered(key)))
      reading.heldUpTo = 0;
    // The engine was restored, and has lost entries that this site has applied and others have not.
    if (head.isLost) reading.after = 0;
    if (head.isLost || unchecked !== undefined) return;
    for (const [i, { key, value }] of rows.entries()) {
      const seq = head.seqs[i] ?? 0;
      if (seq <= reading.after || checkKey(key) !== null || isReservedKey(key) || (value && checkValue(value) !== null))
        throw malformed(`entry ${seq} of the feed ${reading.feed} is invalid`);
      const isCompared = seq <= reading.comparedUpTo && this.#changes.get(key)?.isCompared !== false;
      // The copy keeps the log from retaining the whole message.
      const change = { key, value: value && new Uint8Array(value), isCompared, isHeld: seq <= reading.heldUpTo };
      this.#changes.set(key, change);
      this.#bytes += sizeOf(change);
      reading.after = seq;
    }
    reading.isDone = head.isLast;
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
    this.#changes.clear();
    this.#bytes = 0;
    for (const reading of this.#readings) this.#recordReached(reading, moved.includes(reading));
    for (const reading of moved) reading.applied = reading.after;
  }

  /** Records the number that was reached. It replaces the others once they are checked, unless more arrive meanwhile. */
  #recordReached({ feed, known, after, isDone }: Reading, hasMoved: boolean): void {
    const [store, key] = [this.#store, reachedKeyOf(feed)];
    const reached = reachedOf(store, feed);
    const isChecked = isDone && reached.every((seq) => known.has(seq));
    if (!hasMoved && !(isChecked && reached.some((seq) => seq !== after))) return;
    const expects = (isChecked ? store.value(key) : null) ?? 'absent';
    store.write([{ key, operation: { kind: 'merge', procedure: 'keep-both@1', value: bytesOf(`${after}`), expects } }]);
    known.add(after);
  }

  /** True if the key differs from an entry that was applied before, and not because the site has changed it. */
  #isOutdated({ key, value, isHeld }: Change): boolean {
    const { exchange, rules } = this.#store.core;
    // A recovered base may be later than the writes in the log.
    const [logged = null, base] = [exchange.claimedOn(key).at(-1), exchange.baseOf(key)];
    const last = logged === null || (base !== null && rules.order(base, logged) > 0) ? base : logged;
    if (last !== null && !last.client.startsWith(HUB_CLIENTS)) return false;
    // An equal value is not enough: without the entry's write, that of an earlier entry could still arrive and win.
    if (!isHeld && (last === null || exchange.holds(last))) return true;
    return !sameBytes(this.#store.value(key) ?? undefined, value ?? undefined);
  }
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

function followedOf(store: LocalStore): Followed {
  return JSON.parse(store.text(FOLLOWED_KEY) ?? '{"feeds":null}');
}

function followedPart(followed: Followed): Part {
  return { key: FOLLOWED_KEY, operation: { kind: 'put', value: bytesOf(JSON.stringify(followed)) } };
}

function isSameList(feeds: readonly string[], heads: Heads): boolean {
  return JSON.stringify(feeds) === JSON.stringify([...heads.keys()]);
}

function* batchesOf(entries: readonly Entry[]): Generator<readonly Part[]> {
  let batch: Part[] = [];
  let bytes = 0;
  for (const entry of entries) {
    if (batch.length === BATCH_PARTS_MAX || (batch.length > 0 && bytes + sizeOf(entry) > ENTRIES_BYTES_MAX)) {
      yield batch;
      [batch, bytes] = [[], 0];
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

import { bytesOf } from '../../base/byte-codec.js';
import { FEED_KEYS } from './hub-view.js';
import type { LocalStore, Part } from './local-store.js';
import { numbersOf, type Reached, reachedOf } from './reached.js';

/* What a site stores about its feeds: their list, and a marker for each. feed-update.ts applies their entries. */

/** Holds the names of the feeds that the site follows, as JSON. */
export const FOLLOWED_KEY = `${FEED_KEYS}s`;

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

/** True if the site has entries to apply, or must compare its keys with its feeds. */
export function needsUpdate(store: LocalStore, heads: Heads): boolean {
  const followed = followedOf(store);
  const reached = reachedOf(store);
  // A site from release 0.2.0 has markers, and has yet to record its feeds.
  if (followed.feeds === null && [...heads.values()].some((head) => head > 0)) return true;
  const isOpen = ([feed, head]: readonly [string, number]): boolean => {
    const applied = appliedOf(store, feed);
    return applied < head || (applied === head && numbersOf(reached, feed).some((seq) => seq !== head));
  };
  return needsRecheck(followed, reached, heads) || [...heads].some(isOpen);
}

/** A feed that the site no longer follows, or follows at another place, may have overwritten the keys of the others. */
export function needsRecheck({ feeds, mustRecheck }: Followed, reached: readonly Reached[], heads: Heads): boolean {
  const lists = [...(feeds === null ? [] : [feeds]), ...reached.map((one) => one.map(([feed]) => feed))];
  return mustRecheck === true || lists.some((list) => !isSameList(list, heads));
}

export function followedOf(store: LocalStore): Followed {
  return JSON.parse(store.text(FOLLOWED_KEY) ?? '{"feeds":null}');
}

export function followedPart(followed: Followed): Part {
  return { key: FOLLOWED_KEY, operation: { kind: 'put', value: bytesOf(JSON.stringify(followed)) } };
}

export function isSameList(feeds: readonly string[], heads: Heads): boolean {
  return JSON.stringify(feeds) === JSON.stringify([...heads.keys()]);
}

import { bytesOf } from '../../base/byte-codec.js';
import { FEED_KEYS } from './hub-view.js';
import type { LocalStore } from './local-store.js';

/**
 * Records on which entries the last update of the feeds relied. `keep-both@1` keeps the records of concurrent updates,
 * whose writes may have overwritten each other. The markers do not show that, nor an entry that the engine has lost.
 */
export const REACHED_KEY = `${FEED_KEYS}-reached`;

/** The feeds of one update in their order, each with the last number that it read, and any that it did not check. */
export type Reached = readonly (readonly [feed: string, seqs: readonly number[]])[];

export function reachedOf(store: LocalStore): readonly Reached[] {
  const stored: Reached | { readonly kept: readonly string[] } = JSON.parse(store.text(REACHED_KEY) ?? '{"kept":[]}');
  return 'kept' in stored ? stored.kept.map((text) => JSON.parse(text)) : [stored];
}

/** The distinct numbers of a feed in these records. */
export function numbersOf(records: readonly Reached[], feed: string): readonly number[] {
  const ofFeed = records.flat().filter(([name]) => name === feed);
  return [...new Set(ofFeed.flatMap(([, seqs]) => seqs))];
}

/** Replaces the records that the replica has. Those that arrive later are kept. */
export function recordReached(store: LocalStore, reached: Reached): void {
  const value = bytesOf(JSON.stringify(reached));
  const expects = store.value(REACHED_KEY) ?? ('absent' as const);
  store.write([{ key: REACHED_KEY, operation: { kind: 'merge', procedure: 'keep-both@1', value, expects } }]);
}

import { compareKeys } from '../../base/ids.js';
import { endOfPrefix } from '../../base/key-prefix.js';
import type { Change, Entry, Filling } from '../protocol/messages.js';
import { isUnder } from '../protocol/values.js';
import type { Meta, StoredFilling } from './meta.js';
import { isEntry, sizeOf } from './pages.js';
import type { Store } from './store.js';

/* A state may have only the first keys of a new prefix. They are stored like any others, but the prefix is not `loaded`. */

/** Empty if an earlier release has stored a state since, which does not keep those keys up to date. */
export function fillingOf({ filling, version }: Meta): readonly Filling[] {
  return filling?.version === version ? filling.prefixes : [];
}

/** True if the key is under a prefix that is `kept`, or within the first keys of one that is `filling`. */
export function isHeld(kept: readonly string[], filling: readonly Filling[], key: string): boolean {
  const isWithin = ([prefix, upTo]: Filling): boolean =>
    upTo !== null && key.startsWith(prefix) && compareKeys(key, upTo) <= 0;
  return isUnder(kept, key) || filling.some(isWithin);
}

/** The stored entries of incomplete prefixes that are not held. It runs within a read. */
export function entriesNotHeld({ meta, pages }: Store, kept: readonly string[], filling: readonly Filling[]): Entry[] {
  const positions = new Map(filling);
  return (meta.filling?.prefixes ?? [])
    .filter(([prefix]) => !isUnder(kept, prefix))
    .flatMap(([prefix]) => pages.range({ from: positions.get(prefix) ?? prefix, before: endOfPrefix(prefix) }).entries)
    .filter(([key]) => !isHeld(kept, filling, key));
}

/** The `filling` of the state `version`, whose changes add to the counts of `before`. */
export function nextFilling(
  before: Meta,
  version: string,
  prefixes: readonly Filling[],
  changes: Iterable<Change> = [],
): StoredFilling | null {
  if (prefixes.length === 0) return null;
  let { keys, bytes } = countsOf(before);
  for (const change of changes) {
    if (!isEntry(change) || isUnder(before.loaded, change[0])) continue;
    keys += 1;
    bytes += sizeOf(change);
  }
  return { version, prefixes, keys, bytes };
}

/** What has arrived of new prefixes so far. */
export function countsOf({ filling, version }: Meta): Pick<StoredFilling, 'keys' | 'bytes'> {
  return filling?.version === version ? filling : { keys: 0, bytes: 0 };
}

import { compareKeys } from '../../base/ids.js';
import { endOfPrefix } from '../../base/key-prefix.js';
import type { KeyRange } from '../../kv/core/messages/read.js';

/* True if one of the prefixes covers the key. The empty prefix covers all keys. */

export function covers(prefixes: readonly string[], key: string): boolean {
  return prefixes.some((prefix) => key.startsWith(prefix));
}

/** True if a single prefix covers the whole range. */
export function coversRange(prefixes: readonly string[], { from, before }: KeyRange): boolean {
  return prefixes.some((prefix) => {
    if (prefix === '') return true;
    const end = endOfPrefix(prefix);
    if (from === null || !(from.startsWith(prefix) || (before !== null && compareKeys(before, from) <= 0)))
      return false;
    return end === null || (before !== null && compareKeys(before, end) <= 0);
  });
}

/** True if `wide` covers a strict superset of the keys of `narrow`. */
export function isWider(wide: readonly string[], narrow: readonly string[]): boolean {
  return narrow.every((prefix) => covers(wide, prefix)) && !wide.every((prefix) => covers(narrow, prefix));
}

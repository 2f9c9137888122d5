import { MARK_KEYS } from './device-id.js';
import { PERMISSION_KEYS } from './principal.js';

/** The prefix of a site's records about its hub. */
export const HUB_KEYS = '\u0000hub/';

/** The prefix of the revisions of kept history, and of its settings. */
export const HISTORY_KEYS = '\u0000barista-past/';

/** The prefixes of Barista's own records. They are reserved in the store and in the keys of a group alike. */
const PREFIXES: readonly string[] = [PERMISSION_KEYS, '\u0000postgres/', HUB_KEYS, MARK_KEYS, HISTORY_KEYS];

/** Returns the reserved prefix that a key starts with; undefined for an ordinary key. */
export function reservedPrefixOf(key: string): string | undefined {
  // Every key passes through here, and hardly any starts with NUL.
  return key.charCodeAt(0) === 0 ? PREFIXES.find((prefix) => key.startsWith(prefix)) : undefined;
}

export function isReservedKey(key: string): boolean {
  return reservedPrefixOf(key) !== undefined;
}

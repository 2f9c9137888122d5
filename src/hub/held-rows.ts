import { HUB_KEYS } from '../base/reserved-keys.js';
import type { Row } from './engine.js';

/*
 * A site ignores the late writes of a revoked replica. Before it replaces a row that has one, it copies that row to an
 * internal key, where it is held for the operator.
 */

export const HELD_KEYS = `${HUB_KEYS}held/`;

export function heldRowOf({ key, value, stamp, expires, state }: Row): Row {
  return { key: `${HELD_KEYS}${key}\0${stamp}`, value, stamp, expires, state };
}

/** The key that a held row stands for; null for the key of any other row. */
export function unwrappedKeyOf(key: string): string | null {
  const end = key.startsWith(HELD_KEYS) ? key.lastIndexOf('\0') : -1;
  return end > HELD_KEYS.length ? key.slice(HELD_KEYS.length, end) : null;
}

/** The row that a held row stands for. Any other row stands for itself. */
export function unwrapped(row: Row): Row {
  const key = unwrappedKeyOf(row.key);
  return key === null ? row : { ...row, key };
}

import { bytesOf } from '../../../src/base/byte-codec.js';
import type { BatchPart } from '../../../src/kv/core/messages/messages.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';

/*
 * An item is a write whose presence a value shows, however it was merged: a key of its own, a member of a set, or a
 * digit of a counter. The checks need no model of the store.
 */

/** Each increment of a counter adds another power of this base, so a digit says how often it has counted. */
const BASE = 4;
const DIGITS = 20;

export const ITEM_KINDS = ['sale', 'sale', 'count', 'count', 'set', 'short'] as const;
export type ItemKind = (typeof ITEM_KINDS)[number];

export interface Item {
  readonly kind: ItemKind;
  readonly key: string;
  /** Its number among the items of its kind. */
  readonly number: number;
}

export function itemOf(kind: ItemKind, number: number): Item {
  const isShared = kind === 'count' || kind === 'set';
  return { kind, number, key: `${kind}/${isShared ? Math.floor(number / DIGITS) : number}` };
}

export function partOf({ kind, key, number }: Item): BatchPart<KvOperation> {
  if (kind === 'count') return { key, operation: { kind: 'increment', by: BASE ** (number % DIGITS) } };
  if (kind === 'set') return { key, operation: { kind: 'setAdd', member: `m${number}` } };
  return {
    key,
    operation: { kind: 'put', value: bytesOf(`item ${number}`), ...(kind === 'short' && { ttlMs: 1_500 }) },
  };
}

/** How often the item has counted in the value of its key. */
export function timesIn({ kind, number }: Item, value: string | null): number {
  if (value === null) return 0;
  if (kind === 'count') return Math.floor(Number(value) / BASE ** (number % DIGITS)) % BASE;
  return Number(kind !== 'set' || value.includes(`"m${number}"`));
}

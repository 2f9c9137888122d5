import { BaristaError } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import { endOfPrefix } from '../../base/key-prefix.js';
import { countBefore } from '../../base/maps.js';
import { checkPrefix } from '../session/key-checks.js';
import { kindName } from '../session/kind-name.js';
import type { IndexQuery, KeyQuery } from './api.js';
import type { Range } from './source.js';

/** A sorted array is rebuilt for more changes than this, and otherwise changed in place. */
const SPLICES_MAX = 128;

const BITS = new DataView(new ArrayBuffer(8));
const HIGH = /[\ud800-\uffff]/g;
// biome-ignore-start lint/suspicious/noControlCharactersInRegex: the encoding reserves the first two characters
const SPECIAL = /[^\x02-\ud7ff]/;
const ESCAPE = /\x01./g;
// biome-ignore-end lint/suspicious/noControlCharactersInRegex: see above

/** Moves the surrogates above all other code units, so that `<` orders strings by code point. It is faster than `compareKeys`. */
function sortable(text: string): string {
  return text.replace(HIGH, (unit) => String.fromCharCode(unit.charCodeAt(0) + (unit < '\ue000' ? 0x2000 : -0x800)));
}

/** Keeps the order of strings, and has no NUL. */
function escaped(text: string): string {
  return SPECIAL.test(text) ? sortable(text).replaceAll('\x01', '\x01\x02').replaceAll('\0', '\x01\x01') : text;
}

/** A listing is the position of a key in a table: the rank of an index value, if any, and the key after the last NUL. */
export function listingOf(rank: string, key: string): string {
  return `${rank}${rank.endsWith('\0') ? '' : '\0'}${escaped(key)}`;
}

export function keyOf(listing: string): string {
  const key = listing.slice(listing.lastIndexOf('\0') + 1);
  if (!SPECIAL.test(key)) return key;
  return key
    .replace(ESCAPE, (pair) => String.fromCharCode(pair.charCodeAt(1) - 1))
    .replace(HIGH, (unit) => String.fromCharCode(unit.charCodeAt(0) + (unit < '\uf800' ? 0x800 : -0x2000)));
}

/**
 * Encodes an index value so that `<` orders it, and no encoding starts with another. A string or array ends
 * with a terminator. Returns undefined if the value is or contains undefined, and throws if it is no index value.
 */
export function rankOf(value: unknown): string | undefined {
  if (value === undefined) return undefined;
  if (value === null) return 'a';
  if (typeof value === 'boolean') return value ? 'c' : 'b';
  if (typeof value === 'string') return `e${escaped(value)}\0`;
  if (Array.isArray(value)) {
    const ranks = Array.from(value, rankOf);
    return ranks.includes(undefined) ? undefined : `f${ranks.join('')}\0`;
  }
  if (typeof value !== 'number' || Number.isNaN(value)) {
    const advice = 'Use null, a boolean, a number, a string, or an array of them.';
    const name = typeof value === 'number' ? 'NaN' : kindName(value);
    throw new BaristaError('ERR_OPTION', `${name} is not an index value`, { advice });
  }
  // The bits of a magnitude sort as it does. Those of a negative number are inverted, and -0 equals 0.
  BITS.setFloat64(0, Math.abs(value));
  const words = [0, 2, 4, 6].map((at) => BITS.getUint16(at) ^ (value < 0 ? 0xffff : 0));
  return `d${value < 0 ? 0 : 1}${words.map((word) => word.toString(16).padStart(4, '0')).join('')}`;
}

/** The range of full keys that a query selects in the collection with the prefix `base`. */
export function keyRangeOf(base: string, query: Omit<KeyQuery, 'onInvalid'>): Range {
  const { prefix = '', from = '', after, upTo, before } = query;
  for (const bound of [prefix, from, after, upTo, before]) if (bound !== undefined) checkPrefix(bound);
  const sorted = (...keys: (string | undefined)[]): string[] =>
    keys.flatMap((key) => (key === undefined ? [] : base + key)).sort(compareKeys);
  const next = (key: string | undefined): string | undefined => (key === undefined ? key : `${key}\0`);
  const [end, bound = null] = [endOfPrefix(base + prefix), ...sorted(before, next(upTo))];
  return {
    // The key that equals the prefix does not belong to the collection.
    from: sorted('\0', prefix, from, next(after)).at(-1) as string,
    before: bound !== null && (end === null || compareKeys(bound, end) < 0) ? bound : (end ?? null),
  };
}

/** Sorted arrays of listings. All listings of a key are in the same run. */
export type Runs = readonly (readonly string[])[];

/** Reads the range of a query from runs. With `isMulti`, a key may have several listings, of which the first counts. */
export interface Selector {
  listings(runs: Runs, isMulti: boolean): string[];
  count(runs: Runs, isMulti: boolean): number;
}

export function selectorOf(query: Omit<IndexQuery, 'index'>): Selector {
  const { reverse = false, limit = Number.POSITIVE_INFINITY } = query;
  const [equals, prefix, from, after, upTo, before] = (
    ['equals', 'prefix', 'from', 'after', 'upTo', 'before'] as const
  ).map((name) => {
    const rank = rankOf(query[name]);
    // An unset variable must not select everything.
    if (rank === undefined && (name === 'equals' ? name in query : query[name] !== undefined)) {
      throw new BaristaError('ERR_OPTION', `${name} is or contains undefined, which no index lists`);
    }
    return rank;
  });
  if (prefix !== undefined && prefix < 'e') throw new BaristaError('ERR_OPTION', 'prefix must be a string or an array');
  const open = prefix?.slice(0, -1);
  const spanOf = (run: readonly string[]): [start: number, end: number] => {
    const count = (bound: string | undefined, isInclusive: boolean, otherwise: number): number =>
      bound === undefined
        ? otherwise
        : countBefore(run.length, (at) => {
            const listing = run[at] as string;
            return listing < bound || (isInclusive && listing.startsWith(bound));
          });
    const all = run.length;
    const start = Math.max(
      count(equals, false, 0),
      count(open, false, 0),
      count(from, false, 0),
      count(after, true, 0),
    );
    const end = Math.min(
      count(equals, true, all),
      count(open, true, all),
      count(upTo, true, all),
      count(before, false, all),
    );
    return [start, Math.max(start, end)];
  };
  const best = (all: string[]): string[] => (reverse ? all.sort().reverse() : all.sort()).slice(0, limit);
  return {
    listings: (runs, isMulti) => {
      let found: string[] = [];
      // Once `limit` listings are known, those beyond the last of them cannot be in the result.
      let worst: string | undefined;
      for (const run of runs) {
        const [start, end] = spanOf(run);
        const [seen, full] = [new Set<string>(), found.length + limit];
        for (let i = 0; i < end - start && found.length < full; i++) {
          const listing = run[reverse ? end - 1 - i : start + i] as string;
          if (worst !== undefined && listing > worst !== reverse) break;
          if (!isMulti || seen.size < seen.add(keyOf(listing)).size) found.push(listing);
        }
        if (found.length < 2 * limit) continue;
        found = best(found);
        worst = found.at(-1);
      }
      return runs.length > 1 ? best(found) : found;
    },
    count: (runs, isMulti) => {
      let sum = 0;
      for (const run of runs) {
        const [start, end] = spanOf(run);
        sum += isMulti ? new Set(run.slice(start, end).map(keyOf)).size : end - start;
      }
      return Math.min(sum, limit);
    },
  };
}

/** Removes and adds items of a sorted array. No two may be equal. Returns the array, or its replacement. */
export function resorted<T>(
  items: T[],
  compare: (a: T, b: T) => number,
  removed: readonly T[],
  added: readonly T[],
): T[] {
  const positionOf = (item: T, among: readonly T[]): number =>
    countBefore(among.length, (at) => compare(among[at] as T, item) < 0);
  if (removed.length + added.length <= SPLICES_MAX) {
    for (const item of removed) items.splice(positionOf(item, items), 1);
    for (const item of added) items.splice(positionOf(item, items), 0, item);
    return items;
  }
  const gone = new Set(removed);
  const kept = gone.size === 0 ? items : items.filter((item) => !gone.has(item));
  const merged: T[] = [];
  let at = 0;
  for (const item of [...added].sort(compare)) {
    for (const end = positionOf(item, kept); at < end; at++) merged.push(kept[at] as T);
    merged.push(item);
  }
  return merged.concat(kept.slice(at));
}

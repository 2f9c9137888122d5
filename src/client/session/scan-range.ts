import { ByteWriter } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import { endOfPrefix } from '../../base/key-prefix.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import type { KeyRange } from '../../kv/core/messages/read.js';
import type { ScanOptions } from './calls.js';
import { fromChecksummedText, readText, toChecksummedText } from './checksummed-text.js';
import { checkText } from './key-checks.js';

export interface ScanPosition {
  readonly range: KeyRange;
  readonly reverse: boolean;
  /** The last key that the program received; null if none. */
  readonly after: string | null;
}

const VERSION = 1;
const REVERSE = 1;
const HAS_FROM = 2;
const HAS_BEFORE = 4;
const HAS_AFTER = 8;
const BOUND = 'a bound of the scan';

/**
 * Returns a scan's starting position. Throws ERR_OPTION for invalid options, ERR_INVALID_KEY for an invalid key, or
 * ERR_TOKEN for an invalid cursor.
 */
export function positionOf(options: ScanOptions): ScanPosition {
  const { prefix, from, before, reverse, cursor } = options;
  if (cursor !== undefined) {
    if ([prefix, from, before, reverse].some((option) => option !== undefined)) {
      throw new BaristaError(
        'ERR_OPTION',
        'cursor cannot be combined with prefix, from, before or reverse: it keeps the range and order of its scan',
      );
    }
    return decodeCursor(cursor);
  }
  for (const key of [prefix, from]) if (key !== undefined && key !== '') checkText(key, BOUND);
  if (before !== undefined) checkText(before, BOUND);
  const after = prefix === undefined || prefix === '' ? null : endOfPrefix(prefix);
  return {
    range: { from: highest([prefix, from]), before: lowest([after, before]) },
    reverse: reverse === true,
    after: null,
  };
}

/** Throws ERR_TOKEN if the range of a cursor includes keys without the prefix. */
export function cursorWithin(prefix: string, { range }: ScanPosition): void {
  const { from, before } = positionOf({ prefix }).range;
  const isBehind = from === null || (range.from !== null && compareKeys(range.from, from) >= 0);
  if (isBehind && (before === null || (range.before !== null && compareKeys(range.before, before) <= 0))) return;
  throw new BaristaError('ERR_TOKEN', `the cursor belongs to a scan outside the prefix ${JSON.stringify(prefix)}`);
}

export function isInRange({ from, before }: KeyRange, key: string): boolean {
  return (from === null || compareKeys(key, from) >= 0) && (before === null || compareKeys(key, before) < 0);
}

export function encodeCursor({ range, reverse, after }: ScanPosition): string {
  const bytes = new ByteWriter();
  bytes.number(VERSION);
  bytes.number(
    (reverse ? REVERSE : 0) +
      (range.from === null ? 0 : HAS_FROM) +
      (range.before === null ? 0 : HAS_BEFORE) +
      (after === null ? 0 : HAS_AFTER),
  );
  for (const key of [range.from, range.before, after]) if (key !== null) bytes.text(key);
  return toChecksummedText('cursor', bytes.take());
}

function decodeCursor(cursor: string): ScanPosition {
  return fromChecksummedText('cursor', cursor, (bytes) => {
    const version = bytes.number();
    if (version !== VERSION) throw new BaristaError('ERR_TOKEN', `the cursor has version ${version}, not ${VERSION}`);
    const flags = bytes.number();
    if (flags > 15) throw new RangeError('unknown flags');
    const key = (flag: number): string | null =>
      (flags & flag) === 0 ? null : readText(bytes, DEFAULT_LIMITS.keyBytesMax);
    const range = { from: key(HAS_FROM), before: key(HAS_BEFORE) };
    return { range, reverse: (flags & REVERSE) !== 0, after: key(HAS_AFTER) };
  });
}

function highest(keys: readonly (string | undefined)[]): string | null {
  const given = keys.filter((key) => key !== undefined && key !== '') as string[];
  return given.sort(compareKeys).at(-1) ?? null;
}

function lowest(keys: readonly (string | null | undefined)[]): string | null {
  const given = keys.filter((key) => key !== null && key !== undefined) as string[];
  return given.sort(compareKeys)[0] ?? null;
}

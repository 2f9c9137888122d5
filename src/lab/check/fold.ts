import { expiryOf } from './expiry.js';
import type { ChangeName, Reading } from './history.js';
import { carriedByMerge, type Merges } from './merge.js';
import type { StampedWrite } from './operation.js';

/** The size limit of a value in bytes. An operation whose result would exceed it has no effect. */
const VALUE_BYTES_MAX = 1024 * 1024;

type Change = Pick<StampedWrite, 'value' | 'change'>;

/** The value of a key (null if absent), and the accept time at which it expires (null if never). */
export interface Fold {
  readonly value: string | null;
  readonly expires: number | null;
}

/**
 * Applies the writes on one key in order. It is an independent, naive implementation of the operations in
 * docs/reference/guarantees.md.
 */
export function fold(writes: readonly StampedWrite[], merges: Merges): Fold {
  let folded = NOTHING;
  for (const write of writes) folded = foldOne(folded, write, merges);
  return folded;
}

export const NOTHING: Fold = { value: null, expires: null };

/**
 * Applies one more write. `heldBy` returns the value of another key at that point; without it no other keys are read.
 */
export function foldOne(
  before: Fold,
  write: StampedWrite,
  merges: Merges,
  heldBy?: (key: string) => string | null,
): Fold {
  const there = asOf(before, write.date ?? write.time);
  const next = after(there.value, write, merges, heldBy);
  if (next === undefined) return before;
  const isSet = write.change === null || write.change === 'total' || write.change === 'putIfAbsent';
  return { value: next, expires: isSet ? expiryOf(write) : there.expires };
}

/** Returns the value as it is at that time of day. */
export function asOf(fold: Fold, time: number): Fold {
  return fold.expires !== null && fold.expires <= time ? NOTHING : fold;
}

/**
 * Applies writes on several keys in order, where merges read other keys. Writes with one stamp read the values from
 * before that stamp.
 */
export function foldTogether(writes: readonly StampedWrite[], merges: Merges): ReadonlyMap<string, Fold> {
  const folds = new Map<string, Fold>();
  for (let at = 0; at < writes.length;) {
    const { origin, time } = writes[at] as StampedWrite;
    let end = at;
    while (writes[end]?.time === time && writes[end]?.origin === origin) end += 1;
    const batch = writes.slice(at, end);
    const next = batch.map((write) => {
      const heldBy = (key: string): string | null => asOf(folds.get(key) ?? NOTHING, write.date ?? time).value;
      return foldOne(folds.get(write.key) ?? NOTHING, write, merges, heldBy);
    });
    for (const [i, write] of batch.entries()) folds.set(write.key, next[i] as Fold);
    at = end;
  }
  return folds;
}

/** True if a replica whose writes give this result may show `shown` at that accept time. */
export function mayShow({ value, expires }: Fold, shown: string | null, [least, most]: Reading): boolean {
  if (expires !== null && expires <= most && shown === null) return true;
  return shown === value && (expires === null || expires > least);
}

/** Returns the value of the key after the write; undefined if the write has no effect. */
function after(
  before: string | null,
  { value, change }: Change,
  merges: Merges,
  heldBy: (key: string) => string | null = () => null,
): string | null | undefined {
  if (change === null || change === 'total') return value;
  const next = change === 'merge' ? merged(before, value ?? '', merges, heldBy) : changed(before, change, value ?? '');
  // No UTF-16 unit takes more than 3 bytes.
  return next !== null && (3 * next.length <= VALUE_BYTES_MAX || bytesOf(next) <= VALUE_BYTES_MAX) ? next : undefined;
}

/** Returns the result of a merge; null if it has no effect. */
function merged(
  before: string | null,
  carried: string,
  merges: Merges,
  heldBy: (key: string) => string | null,
): string | null {
  const merge = carriedByMerge(carried);
  if (merge === null) return null;
  const { procedure, value, expects, reads } = merge;
  if (expects === before) return value;
  const call = { value, expected: expects ?? undefined, current: before ?? undefined };
  const others = reads?.map((key) => heldBy(key) ?? undefined);
  const result = merges(procedure)?.(others === undefined ? call : { ...call, reads: others });
  return result === undefined || result === before ? null : result;
}

/** Returns the result of any other read-modify-write operation; null if it has no effect. */
function changed(before: string | null, change: Exclude<ChangeName, 'merge'>, carried: string): string | null {
  switch (change) {
    case 'putIfAbsent':
      return before === null ? carried : null;
    case 'append':
      return (before ?? '') + carried;
    case 'increment': {
      const number = before ?? '0';
      if (!isNumber(number)) return null;
      const sum = BigInt(number) + BigInt(carried);
      return isSafe(sum) ? `${sum}` : null;
    }
    case 'setAdd':
    case 'setRemove': {
      const members = before === null ? [] : membersOf(before);
      if (members === null || members.includes(carried) !== (change === 'setRemove')) return null;
      const left = change === 'setAdd' ? [...members, carried] : members.filter((member) => member !== carried);
      return JSON.stringify(left.sort(byCodePoint));
    }
  }
}

export function isNumber(text: string): boolean {
  return /^(0|-?[1-9]\d*)$/.test(text) && isSafe(BigInt(text));
}

function isSafe(number: bigint): boolean {
  return number >= BigInt(Number.MIN_SAFE_INTEGER) && number <= BigInt(Number.MAX_SAFE_INTEGER);
}

/** Returns the distinct members of a set; null if the text is not a set. */
export function membersOf(text: string): string[] | null {
  try {
    const array: unknown = JSON.parse(text);
    const isSet = Array.isArray(array) && array.every((member) => typeof member === 'string');
    return isSet ? [...new Set<string>(array)] : null;
  } catch {
    return null;
  }
}

function byCodePoint(a: string, b: string): number {
  const [left, right] = [Array.from(a), Array.from(b)];
  for (let i = 0; i < Math.min(left.length, right.length); i++) {
    const difference = (left[i]?.codePointAt(0) ?? 0) - (right[i]?.codePointAt(0) ?? 0);
    if (difference !== 0) return difference;
  }
  return left.length - right.length;
}

function bytesOf(text: string): number {
  let bytes = 0;
  for (const character of text) {
    const point = character.codePointAt(0) ?? 0;
    bytes += point < 0x80 ? 1 : point < 0x800 ? 2 : point < 0x10000 ? 3 : 4;
  }
  return bytes;
}

/** True if the result of the writes cannot be computed, because one needs an unknown merge procedure. */
export function isUnknown(writes: readonly Change[], merges: Merges): boolean {
  return writes.some(({ change, value }) => {
    return change === 'merge' && merges(carriedByMerge(value ?? '')?.procedure ?? '') === undefined;
  });
}

/** Returns the other keys that the write reads. */
export function readsOf({ change, value }: Change): readonly string[] {
  return (change === 'merge' ? carriedByMerge(value ?? '')?.reads : undefined) ?? [];
}

/**
 * Returns the writes on one key that take effect, in order. Within `retryDistance`, a write has no effect after a
 * duplicate of itself, and a put or delete has none after a later put or delete of its client.
 */
export function effective(writes: readonly StampedWrite[], retryDistance: number): StampedWrite[] {
  const taken: StampedWrite[] = [];
  for (const write of writes) {
    if (!taken.some((earlier) => yieldsTo(write, earlier, retryDistance))) taken.push(write);
  }
  return taken;
}

/** True if the write has no effect, provided that the `earlier` one on its key takes effect. */
export function yieldsTo(write: StampedWrite, earlier: StampedWrite, retryDistance: number): boolean {
  const [a, b] = [earlier.operation, write.operation];
  if (a === null || b === null || Math.abs(earlier.time - write.time) >= retryDistance) return false;
  const isChange = write.change !== null && write.change !== 'total';
  return a === b || (!isChange && earlier.change === null && a.client === b.client && a.clientTime > b.clientTime);
}

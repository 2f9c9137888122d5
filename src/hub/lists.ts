import { sameBytes } from '../base/byte-codec.js';
import { checkKey, checkValue } from '../base/checks.js';
import { BaristaError } from '../base/errors.js';
import { didYouMean } from '../base/nearest.js';
import { quoted } from '../base/printable.js';
import { isReservedKey } from '../base/reserved-keys.js';
import type { Engine, Entry } from './engine.js';
import { LIST_BYTES_MAX, LIST_ENTRIES_MAX } from './limits.js';
import { sizeOf } from './site/feed-update.js';

/** How often a list is compared again because another command has changed its feed. */
const ATTEMPTS_MAX = 10;

/** A key whose value a list changes; null stands for an absent key. */
export interface Difference extends Entry {
  readonly before: Uint8Array | null;
}

export interface ListOptions {
  /** True to delete the keys that the feed has and the list has not. */
  readonly isReplacing: boolean;
  readonly isDryRun: boolean;
  /** Called after each comparison, before anything is sent. */
  readonly onCompared?: (differences: readonly Difference[]) => void;
}

export interface LoadedList {
  readonly differences: readonly Difference[];
  /** The number of atomic steps that the differences need. */
  readonly steps: number;
}

/** Returns why a site could not apply an entry; null if every site can. */
export function checkEntry({ key, value }: Entry): BaristaError | null {
  const wrong = checkKey(key) ?? (value === null ? null : checkValue(value));
  if (wrong !== null || !isReservedKey(key)) return wrong;
  return new BaristaError('ERR_INVALID_KEY', `the key ${quoted(key)} is reserved`);
}

/** Appends entries with distinct keys to a feed, atomically. It admits only what every site can apply. */
export async function sendToFeed(engine: Engine, feed: string, entries: readonly Entry[]): Promise<void> {
  for (const entry of entries) {
    const wrong = checkEntry(entry);
    if (wrong !== null) throw wrong;
  }
  if (!(await engine.send(feed, entries))) throw noFeed(feed, await engine.heads());
}

/** Sends the entries of a valid list that differ from those of the feed. */
export async function loadList(
  engine: Engine,
  feed: string,
  list: ReadonlyMap<string, Uint8Array>,
  { isReplacing, isDryRun, onCompared }: ListOptions,
): Promise<LoadedList> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const heads = await engine.heads();
    if (!heads.has(feed)) throw noFeed(feed, heads);
    const { differences, head } = await compare(engine, feed, list, isReplacing);
    onCompared?.(differences);
    const [first = [], ...rest] = stepsOf(differences);
    const loaded = { differences, steps: 1 + rest.length };
    if (isDryRun || differences.length === 0) return loaded;
    if (!(await engine.send(feed, first, Math.max(head, heads.get(feed) ?? 0)))) continue;
    for (const step of rest) await sendToFeed(engine, feed, step);
    return loaded;
  }
  throw new BaristaError('ERR_HUB', `the feed ${feed} changes too fast to be compared with the list`, {
    advice: 'Nothing was sent. Try again.',
  });
}

/** Also returns the highest number that it has read. */
async function compare(
  engine: Engine,
  feed: string,
  list: ReadonlyMap<string, Uint8Array>,
  isReplacing: boolean,
): Promise<{ readonly differences: readonly Difference[]; readonly head: number }> {
  const current = new Map<string, Uint8Array | null>();
  let head = 0;
  for (let page = await engine.feed(feed, 0); page.length > 0; page = await engine.feed(feed, head)) {
    for (const { key, value, seq } of page) {
      if (isReplacing || list.has(key)) current.set(key, value);
      head = seq;
    }
  }
  const differences: Difference[] = [];
  for (const [key, value] of list) {
    const before = current.get(key) ?? null;
    if (before === null || !sameBytes(before, value)) differences.push({ key, value, before });
  }
  for (const [key, before] of current)
    if (before !== null && !list.has(key)) differences.push({ key, value: null, before });
  return { differences, head };
}

function stepsOf(entries: readonly Entry[]): readonly (readonly Entry[])[] {
  const steps: Entry[][] = [];
  let bytes = 0;
  for (const entry of entries) {
    const last = steps.at(-1);
    bytes += sizeOf(entry);
    if (last !== undefined && last.length < LIST_ENTRIES_MAX && bytes <= LIST_BYTES_MAX) last.push(entry);
    else {
      steps.push([entry]);
      bytes = sizeOf(entry);
    }
  }
  return steps;
}

function noFeed(feed: string, heads: ReadonlyMap<string, number>): BaristaError {
  const message = `the hub has no feed ${quoted(feed)}${didYouMean(feed, [...heads.keys()])}`;
  return new BaristaError('ERR_HUB', message, {
    advice: 'Create it with its first site: barista hub add SITE --feeds NAME',
  });
}

import { describe, expect, test } from 'vitest';
import { EntryCache, type Found } from '../../../src/kv/storage/entry-cache.js';

const KEYS_MAX = 2 * 16_384;
const BYTES_MAX = 2 * 4 * 1024 * 1024;

function found(key: string, bytes = 100): Found<null> {
  return { key, entry: { base: null, history: [] }, in: 'bytes', bytes };
}

/** Asks for the key as its owner does; true if it was there. */
function ask(cache: EntryCache<null>, key: string, bytes = 100): boolean {
  if (cache.get(key) !== undefined) return true;
  const answer = found(key, bytes);
  if (cache.wants(answer)) cache.keep(answer);
  return false;
}

function keys(count: number, prefix = 'key'): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}-${i}`);
}

/** Which of `keys` are cached. The lookups may evict some of them, if there are many. */
function held(cache: EntryCache<null>, keys: readonly string[]): string[] {
  return keys.filter((key) => cache.get(key) !== undefined);
}

describe('the cache of entries', () => {
  test('keeps what is asked for again', () => {
    const cache = new EntryCache<null>();
    expect([1, 2, 3, 4].map(() => ask(cache, 'a'))).toEqual([false, false, true, true]);
  });

  test('does not admit an entry that is read once, and evicts nothing for it', () => {
    const cache = new EntryCache<null>();
    const often = keys(1_000, 'often');
    for (const key of [...often, ...often]) ask(cache, key);
    const before = held(cache, often).length;
    expect(before).toBeGreaterThan(900);
    const once = keys(200_000, 'once');
    for (const key of once) ask(cache, key);
    expect(held(cache, often)).toHaveLength(before);
    expect(held(cache, once)).toHaveLength(0);
  });

  test('holds fewer entries if they have several writes, which take more memory than their encoding', () => {
    const cache = new EntryCache<null>();
    const all = keys(10_000);
    for (const key of all) cache.keep({ ...found(key), entry: { base: null, history: Array(10).fill(null) } });
    expect(held(cache, all).length).toBeLessThan(2_000);
    expect(cache.get('key-9999')).toBeDefined();
  });

  test('is bounded in keys, and evicts those not read recently', () => {
    const cache = new EntryCache<null>();
    const all = keys(100_000);
    for (const [i, key] of all.entries()) {
      cache.keep(found(key));
      if (i % 1_000 === 0) cache.get('key-0');
    }
    const left = held(cache, all);
    expect(left.length).toBeLessThanOrEqual(KEYS_MAX);
    expect(left.length).toBeGreaterThanOrEqual(KEYS_MAX / 2);
    expect(left).toContain('key-0');
    expect(left).toContain('key-99999');
    expect(left).not.toContain('key-1');
  });

  test('is bounded in bytes', () => {
    const cache = new EntryCache<null>();
    const all = keys(5_000);
    for (const key of all) cache.keep(found(key, 10_000));
    const left = held(cache, all).length;
    expect(left * 10_000).toBeLessThanOrEqual(BYTES_MAX);
    expect(left * 10_000).toBeGreaterThanOrEqual(BYTES_MAX / 2 - 10_000);
  });

  test('does not admit an entry that would displace many', () => {
    const cache = new EntryCache<null>();
    expect([1, 2, 3].map(() => ask(cache, 'a', 1_000_000))).toEqual([false, false, false]);
  });

  test.each([
    ['few', 10],
    ['many', 100_000],
  ])('invalidates only the changed entries, with %s changed keys', (_, others) => {
    const cache = new EntryCache<null>();
    const all = keys(20_000);
    for (const key of all) cache.keep(found(key, 300));
    const before = held(cache, all);
    const changed = new Set([...before.slice(5, 50), ...keys(others, 'other')]);
    cache.forget(changed);
    expect(held(cache, all)).toEqual(before.filter((key) => !changed.has(key)));
    // What was forgotten takes no room.
    for (let round = 0; round < 1_000; round++) {
      cache.keep(found('again', 10_000));
      cache.forget(new Set(['again']));
    }
    expect(held(cache, before.slice(50))).toHaveLength(before.length - 50);
  });
});

import { describe, expect, test } from 'vitest';
import { BloomFilter } from '../../../src/base/maps.js';

describe('the Bloom filter of the keys in a storage', () => {
  const keysFrom = (from: number, count: number): string[] =>
    Array.from({ length: count }, (_, i) => `key ${from + i}`);

  test('reports no added key as new, and most other keys as new', () => {
    const known = new BloomFilter(true);
    expect(known.isTableEmpty).toBe(true);
    known.initialize(keysFrom(0, 5_000));
    expect(known.isTableEmpty).toBe(false);
    for (const key of keysFrom(5_000, 5_000)) known.add(key);
    known.initialize(keysFrom(5_000, 5_000));
    expect(keysFrom(0, 10_000).filter((key) => known.isNew(key))).toEqual([]);
    expect(keysFrom(10_000, 10_000).filter((key) => known.isNew(key)).length).toBeGreaterThan(9_900);
  });

  test('gives no answer for a table that was not empty when opened, or with far too many keys', () => {
    const opened = new BloomFilter(false);
    opened.initialize(keysFrom(0, 10));
    const full = new BloomFilter(true);
    full.initialize(['the first']);
    for (const key of keysFrom(0, 100_000)) full.add(key);
    for (const known of [opened, full]) {
      expect([known.isTableEmpty, known.isNew('one that never came')]).toEqual([false, false]);
    }
  });
});

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { KeyTable } from '../../../src/base/maps.js';

describe('a table of keys', () => {
  test('behaves like a map', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.string({ maxLength: 3 }), fc.nat()), { maxLength: 3_000 }), (entries) => {
        const table = new KeyTable<number>();
        for (const [key, value] of entries) table.set(key, value);
        const map = new Map(entries);
        expect(table.size).toBe(map.size);
        expect(table.keys().map((key) => [key, table.get(key)])).toEqual([...map]);
        expect([table.has('four'), table.get('four')]).toEqual([false, undefined]);
      }),
      { numRuns: 50 },
    );
  });

  test('finds a hundred thousand keys, and each that was not there is absent', () => {
    const table = new KeyTable<number>();
    for (let i = 0; i < 100_000; i++) table.add(`key ${i}`, i);
    const found = Array.from({ length: 200_000 }, (_, i) => table.get(`key ${i}`) === (i < 100_000 ? i : undefined));
    expect(found.indexOf(false)).toBe(-1);
  });

  test('takes keys that all collide, and finds each at once', () => {
    // 31 * 'a' + 'b' equals 31 * 'b' + 'C', so all strings made of these two pairs collide.
    const keyOf = (i: number): string =>
      [...i.toString(2).padStart(14, '0')].map((bit) => (bit === '0' ? 'ba' : 'Cb')).join('');
    for (const count of [8, 16_384]) {
      const table = new KeyTable<number>();
      for (let i = 0; i < count; i++) table.add(keyOf(i), i);
      for (let i = 0; i < count; i++) expect(table.get(keyOf(i))).toBe(i);
      expect(table.get(keyOf(count))).toBe(undefined);
    }
  });
});

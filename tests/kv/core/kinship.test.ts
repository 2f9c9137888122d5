import { expect, test } from 'vitest';
import { kinship } from '../../../src/kv/core/membership/kinship.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { HYBRID_TICKS_PER_MS } from '../../../src/kv/core/time/clock.js';

const day = (number) => Date.UTC(2026, 0, number);
/** Each entry has an ID, the day of its creation, and that of its last write. */
const history = (...entries) =>
  new VersionVector(
    entries.map(([id, made, wrote]) => [`${id}#${made && day(made)}`, wrote ? day(wrote) * HYBRID_TICKS_PER_MS : 0]),
  );
const SHOP = history(['depot', 1, 10], ['till', 2, 8], ['van', 3]);

test.each([
  ['a backup from before any write', history(['depot', 1], ['depot', 20, 21]), 'same'],
  ['a cluster that has absorbed it', history(['office', 1, 30], ['till', 2, 5]), 'same'],
  ['a depot that was emptied later', history(['depot', 11, 12]), 'replacement'],
  ['that depot, once it has met the silent van', history(['depot', 11, 12], ['van', 3]), 'replacement'],
  ['an emptied depot that has lost the time', history(['depot', 0, 12]), 'replacement'],
  ['a depot that was created before the last write', history(['depot', 9, 12]), 'unrelated'],
  ['a depot with a till of its own', history(['depot', 11, 12], ['kiosk', 11]), 'unrelated'],
  ['an empty replica with another ID', history(['store', 11]), 'unrelated'],
])('%s', (_, found, expected) => {
  expect(kinship(SHOP, found, 'hybrid')).toBe(expected);
});

test('a history without writes is continued by any other', () => {
  expect(kinship(history(['new', 1]), SHOP, 'hybrid')).toBe('same');
});

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { formatUtc } from '../../src/base/utc.js';

test('a time is formatted as in ISO 8601, to the second', async () => {
  const examples = [[0], [Date.UTC(2028, 1, 29, 23, 59, 59, 999)], [Date.UTC(2100, 2, 1)]];
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: Date.UTC(2110, 0, 1) }), (ms) => {
      expect(formatUtc(ms)).toBe(new Date(ms).toISOString().replace(/\.\d+/, ''));
    }),
    { examples },
  );
});

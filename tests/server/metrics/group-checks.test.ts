import { expect, test } from 'vitest';
import { parseLag, roleFailure } from '../../../src/server/metrics/group-checks.js';

test('a lag limit has the units of PostgreSQL', () => {
  expect(['0', '1024', '1kB', '1.5MB', '2 GB'].map(parseLag)).toEqual([0, 1_024, 1_024, 1_572_864, 2_147_483_648]);
  for (const text of ['', '-1', '10s', '1M', 'MB']) expect(parseLag(text)).toBeNull();
});

test.for([
  [100, true, true],
  [99, true, false],
  [100, false, false],
  [null, false, true],
])(
  'a standby 100 bytes behind, with the limit %s, and a primary that responds (%s), passes: %s',
  ([limit, knows, passes]) => {
    const postgres = { state: () => ({ role: 'follows', behind: { bytes: 100 } }), knowsLag: () => knows };
    expect(roleFailure(postgres, 'follows', limit) === null).toBe(passes);
  },
);

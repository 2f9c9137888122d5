import { expect, test } from 'vitest';
import { Matches } from '../../src/cli/admin/erase-matches.js';

const KEY = { keys: ['customer/1'], prefix: null };
const PREFIX = { keys: [], prefix: 'customer/' };
const NOTHING = { present: [], deleted: [], tombstones: [] };

test.each([KEY, PREFIX])('an argument without a match names the unverified members: %j', (selection) => {
  const matches = new Matches(selection);
  matches.add(NOTHING);
  expect(matches.after(['van-3'])).toEqual([expect.stringContaining('van-3')]);
});

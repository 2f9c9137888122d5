import { expect, test } from 'vitest';
import { SnapshotPin } from '../../../src/kv/core/anti-entropy/snapshot-pin.js';

const MINUTE = 60_000;
const NOW = 1_800_000_000_000;

test.for([5, 59, 1e6])('a pause of compaction ends a minute after the clock is set back by %i minutes', (minutes) => {
  const pin = new SnapshotPin();
  pin.renew(NOW + minutes * MINUTE);
  expect([NOW, NOW + MINUTE - 1, NOW + MINUTE].map((now) => pin.holds(now))).toEqual([true, true, false]);
});

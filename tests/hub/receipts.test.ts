import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Receipt } from '../../src/hub/engine.js';
import { RECEIPTS_MAX } from '../../src/hub/limits.js';
import { receivedBefore, thinned } from '../../src/hub/worker/receipts.js';

const HOUR = 3_600_000;

/** The receipts that remain of pages at these times. Page number N brings the write N of one of two origins. */
function receiptsOf(times: readonly number[]): readonly Receipt[] {
  let kept: readonly Receipt[] = [];
  for (const [i, at] of times.entries()) kept = thinned([...kept, [at, [[i % 7 === 0 ? 'b#1' : 'a#1', i + 1]]]]);
  return kept;
}

test('receipts never date a write earlier than it arrived, and forget none', async () => {
  const pauses = fc.array(fc.nat(48 * HOUR), { minLength: 2, maxLength: 120, size: 'max' });
  await fc.assert(
    fc.property(pauses, (some) => {
      let now = 0;
      const times = some.map((pause) => (now += pause));
      const receipts = receiptsOf(times);
      const had = (time: number): number => Math.max(...['a#1', 'b#1'].map((it) => receivedBefore(receipts, it, time)));

      expect(receipts.length).toBeLessThanOrEqual(RECEIPTS_MAX);
      for (const time of times) expect(had(time)).toBeLessThanOrEqual(times.indexOf(time));
      expect(had(now + 1)).toBe(times.length);
    }),
  );
});

test("the last page of a year's sales is remembered, although a thief sends for an hour on the next day", () => {
  const sales = Array.from({ length: 365 * 20 }, (_, i) => Math.floor(i / 20) * 24 * HOUR + (i % 20) * 0.5 * HOUR);
  const theft = sales.at(-1);
  const forged = Array.from({ length: 720 }, (_, i) => theft + 14 * HOUR + i * 5_000);
  expect(receivedBefore(receiptsOf([...sales, ...forged]), 'a#1', theft + HOUR)).toBe(sales.length);
});

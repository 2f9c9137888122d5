import { describe, expect, test } from 'vitest';
import { Pace } from '../../../src/kv/driver/loop/pace.js';

const HEAD_BYTES = 250;

interface Pulled {
  readonly tookMs: number;
  readonly largest: number;
  readonly sent: number;
}

/** Pulls `total` bytes over a link, as a link does: one batch after the other, and as many ahead as the pace says. */
function pulled(
  total: number,
  perMs: number,
  delayMs: number,
  isFollowed: boolean,
  pace = new Pace(1024 * 1024),
): Pulled {
  const asked: { readonly askedAt: number; readonly at: number; readonly bytes: number }[] = [];
  let [now, free, left, largest, sent] = [0, 0, total, 0, 0];
  const ask = (): void => {
    const bytes = Math.min(pace.bytes, left);
    left -= bytes;
    free = Math.max(free, now + delayMs) + (bytes + HEAD_BYTES) / perMs;
    sent += bytes + HEAD_BYTES;
    largest = Math.max(largest, left > 0 ? bytes : 0);
    asked.push({ askedAt: now, at: free + delayMs, bytes });
  };
  pace.begin();
  ask();
  for (let next = asked.shift(); next !== undefined; next = asked.shift()) {
    now = next.at;
    pace.arrived({ ...next, origins: 2, isFollowed });
    while (left > 0 && asked.length < pace.ahead) ask();
  }
  return { tookMs: now, largest, sent };
}

describe('batches', () => {
  const rates = [2, 10, 20, 125, 1_000, 10_000];
  const delays = [0, 10, 100, 500, 2_000];

  // At most four of the largest batches are in flight.
  const links = rates.flatMap((perMs) => delays.map((delayMs) => [perMs, delayMs] as const));
  test.each(links.filter(([perMs, delayMs]) => 2 * delayMs * perMs < 4 * 1024 * 1024))(
    'saturate a link of %i kB/s with %i ms of delay, and are a small part of its traffic',
    (perMs, delayMs) => {
      const total = perMs * 400_000;
      const { tookMs, largest, sent } = pulled(total, perMs, delayMs, true);
      expect(tookMs).toBeLessThan(1.3 * (total / perMs));
      expect(sent).toBeLessThan(1.1 * total);
      const wayMs = 2 * delayMs;
      expect(largest / perMs).toBeLessThan(Math.max(5_500, 2 * wayMs));
    },
  );

  test('from a peer that does not support prefetching are larger, and fill most of the link', () => {
    for (const delayMs of delays) {
      expect(pulled(4_000_000, 10, delayMs, false).tookMs).toBeLessThan(1.6 * 400_000);
    }
  });

  test('shrink with each broken connection, but stay large enough to justify their headers', () => {
    const pace = new Pace(1024 * 1024);
    pulled(100_000_000, 10_000, 0, true, pace);
    expect(pace.bytes).toBe(1024 * 1024);
    for (let i = 0; i < 20; i++) pace.broke();
    expect(pace.bytes).toBe(4 * 1024);
  });

  test('continue after an empty one', () => {
    const pace = new Pace(1024 * 1024);
    for (const at of [1_000, 9_000]) {
      pace.begin();
      pace.arrived({ askedAt: at - 10, at, bytes: 0, origins: 2, isFollowed: true });
      expect(pace.bytes).toBeGreaterThan(0);
    }
  });

  test("never exceed the replica's limit", () => {
    const pace = new Pace(1_000);
    expect(pulled(100_000, 10_000, 10, true, pace).largest).toBe(1_000);
  });
});
